package served

import (
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/ingress/model"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
	"github.com/holdfast-project/holdfast/internal/views/inventory"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// A checkpoint lags behind the fleet. For example, it still shows a route as Authenticated just after an output without
// the password was deployed. A view must never claim a protection that a proxy may lack, so:
//
//  1. runningOutputs lists the outputs that Ready pods may run, starting from the evidence: what the leader last saw them run.
//  2. unverifiedAccess looks up in the intent's fencing.AccessTrail which Ingresses have changed their access since those
//     outputs, or since the checkpoint.
//  3. Entries withdraws the protections of those Ingresses, or of all Ingresses if the answer is not known.

const (
	askOperator = "if this lasts, ask the fleet's operator to run kubectl retained status"
	askToResume = "ask the fleet's operator to run kubectl retained resume"
)

// maxHistory and maxOutputs bound the history entries and the outputs that are read, because anyone who may write the
// Lease can add some.
const maxHistory, maxOutputs = 64, 512

// Live is the current state of a fleet, which may have changed since its checkpoint was stored.
type Live struct {
	Intent fencing.Intent
	// Report is the last report, even if it has expired. It may be nil.
	Report *fleetstatus.Report
	// Proxies has the pods as they are now. It may be nil.
	Proxies *views.Proxies
	// Pinned is true while the template has a pin.
	Pinned bool
	// UnverifiedReason is a reason code if the caller cannot verify the checkpoint, and otherwise empty.
	UnverifiedReason string
}

// LiveOf returns the state of an observed fleet.
func LiveOf(o *inventory.Observation) Live {
	live := Live{Intent: o.Intent, Proxies: o.Status.Proxies, Pinned: o.Status.Pin != nil}
	if o.Report != nil {
		// Prefer the DeploymentIntent's condition, which also turns False when the leader is gone.
		live.Report = new(*o.Report)
		live.Report.Rendering.Status = inventory.FindCondition(o.Status.Conditions, views.ConditionRendering).Status
	}
	return live
}

// Entries returns the Ingresses, sorted by namespace and name. They claim only the protections that the checkpoint, the
// intended output and the outputs of the pods have in common.
func (c *Checkpoint) Entries(live Live) []Entry {
	changed, reason, cause := c.unverifiedAccess(&live)
	// changed has names of the form "NAMESPACE/NAME", and "NAMESPACE/" for a whole namespace.
	hasChanged := func(name string) bool { return changed.Has(name) || changed.Has(name[:strings.IndexByte(name, '/')+1]) }
	isAffected := func(e *loadedEntry) bool {
		return e.dependsOnAll || hasChanged(e.Namespace+"/"+e.Name) || slices.ContainsFunc(e.dependencies, hasChanged)
	}
	empty := live.emptyBackends()

	entries := make([]Entry, len(c.entries))
	for i := range c.entries {
		e := &c.entries[i]
		entries[i] = e.Entry
		s := &entries[i].Status
		e.reportEmptyBackend(s, empty)
		switch {
		case reason != "": // the access of every Ingress is unknown
			withdrawProtections(s, views.AccessUnknown)
			prependProblem(s, views.IngressProblem{Reason: reason, Message: "access is unknown because " + cause, Fix: askOperator})
		case len(changed) > 0 && isAffected(e):
			mayBeProtected := s.Access != views.AccessPublic || s.OmittedRoutes > 0 || slices.ContainsFunc(s.Routes, isProtected)
			if mayBeProtected {
				appendProblem(s, accessChanging)
			}
			withdrawProtections(s, views.AccessPublic)
		}
		if live.Pinned {
			appendProblem(s, dependenciesPinned)
		} else if live.isBlocked() {
			appendProblem(s, dependenciesFrozen)
		}
	}
	return entries
}

// reportEmptyBackend marks s as Degraded if one of the entry's backends is among those without endpoints.
func (e *loadedEntry) reportEmptyBackend(s *views.IngressFleet, empty sets.Set[string]) {
	at := slices.IndexFunc(e.forwards, func(f forward) bool { return empty.Has(f.backend) })
	hasWorseProblem := s.State == views.IngressClosed || s.Reason == string(model.ReasonServiceNotFound)
	if at >= 0 && !hasWorseProblem {
		s.State = views.IngressDegraded
		prependProblem(s, e.forwards[at].noEndpoints())
	}
}

// noEndpoints returns the problem of a backend without ready endpoints.
func (f forward) noEndpoints() views.IngressProblem {
	p := views.IngressProblem{Reason: ReasonNoEndpoints, Fix: "check the Service's selector and the readiness of its pods"}
	switch {
	case !f.authenticates:
		p.Message = "Service " + f.service + " has no ready endpoints, so requests get 503 unless a canary or default-backend takes them"
	case f.service != "":
		p.Message = "Service " + f.service + " of auth-url has no ready endpoints, so requests that need it fail"
	default:
		p.Message = "the Service of auth-url has no ready endpoints, so requests that need it fail"
		p.Fix = "ask the owner of the authentication server to check its pods"
	}
	return p
}

// SameEntries reports whether Entries is certain to return the same result for a and b. It computes no entry.
func (c *Checkpoint) SameEntries(a, b Live) bool {
	changedA, reasonA, causeA := c.unverifiedAccess(&a)
	changedB, reasonB, causeB := c.unverifiedAccess(&b)
	sameFleetState := a.isBlocked() == b.isBlocked() && a.Pinned == b.Pinned
	return reasonA == reasonB && causeA == causeB && changedA.Equal(changedB) && a.emptyBackends().Equal(b.emptyBackends()) && sameFleetState
}

func (l Live) isBlocked() bool { return l.Report != nil && l.Report.Rendering.IsFalse() }

func (l Live) emptyBackends() sets.Set[string] {
	if l.Report == nil {
		return nil
	}
	return sets.New(l.Report.EmptyBackends...)
}

var accessChanging = views.IngressProblem{Reason: ReasonAccessChanging, Message: "a change of access is not yet verified for all proxies", Fix: askOperator}

// dependenciesFrozen applies to every Ingress of a blocked fleet, because the views cannot see changes of tenants' Secrets.
var dependenciesFrozen = views.IngressProblem{
	Reason: ReasonFleetBlocked, Message: "the fleet does not deploy changes, so it may still use Secrets that were edited or deleted", Fix: askOperator,
}

// dependenciesPinned replaces dependenciesFrozen while the fleet is pinned.
var dependenciesPinned = views.IngressProblem{
	Reason: ReasonPinned, Message: "the fleet is pinned to a checkpoint, so it may still use Secrets that were edited or deleted", Fix: askToResume,
}

func isProtected(r views.IngressRoute) bool {
	return r.Access != views.AccessPublic || len(r.Protections) > 0
}

// withdrawProtections removes the listed protections, and sets each access to Unknown unless it equals kept. Keeping
// AccessPublic is safe, because it claims no protection. With AccessUnknown, nothing is kept.
func withdrawProtections(s *views.IngressFleet, kept views.Access) {
	if s.Access != kept {
		s.Access = views.AccessUnknown
	}
	s.Routes = slices.Clone(s.Routes)
	for i := range s.Routes {
		s.Routes[i].Protections = nil
		s.Routes[i].AccessNote = ""
		if s.Routes[i].Access != kept {
			s.Routes[i].Access = views.AccessUnknown
		}
	}
}

// unverifiedAccess returns the Ingresses whose access the checkpoint may not describe, in the notation of fencing.AccessTrail.
// If that applies to all Ingresses, it returns a reason code and a cause instead.
func (c *Checkpoint) unverifiedAccess(live *Live) (changed sets.Set[string], reason, cause string) {
	names, known := live.Intent.AccessChangedSince(c.checksum)
	evidence := live.evidence()
	switch canary := live.Intent.Canary; {
	case live.UnverifiedReason != "":
		return nil, live.UnverifiedReason, "the fleet's checkpoint is not verified"
	case c.libraryModified:
		return nil, ReasonLibraryModified, "the fleet's rules differ from the Ingress library of its controller"
	case !known:
		return nil, accessChanging.Reason, "too much has changed since the fleet's last checkpoint"
	case canary != nil && !canary.IsRejected(), isAfterEvidence(evidence, live.Intent.CanaryEnded):
		return nil, accessChanging.Reason, "a proxy may be testing another configuration"
	case live.Report == nil:
		return nil, "ProxiesUnverified", "no controller has reported on the proxies"
	case slices.ContainsFunc(live.Report.Drift, func(d fleetstatus.Drift) bool { return d.Repaired.IsZero() }):
		return nil, "ProxiesUnverified", "a proxy differs from its configuration"
	}
	changed = sets.New(names...)
	for checksum := range live.runningOutputs(evidence) {
		names, known = live.Intent.AccessChangedSince(checksum)
		if !known {
			return nil, "ProxiesUnverified", "a proxy may not run the intended configuration"
		}
		changed.Insert(names...)
	}
	return changed, "", ""
}

// evidence returns what the last report says about the pods that may be Ready now: each runs one of Evidence.Checksums,
// or an output that was intended or tested since the time Evidence.Since.
func (l Live) evidence() fleetstatus.Evidence {
	if l.Report == nil {
		return fleetstatus.Evidence{}
	}
	evidence := l.Report.Evidence
	for _, pod := range l.Report.Pods {
		if pod.Ready || l.mayBeReady(pod.Name) {
			evidence = evidence.With(&pod)
		}
	}
	return evidence
}

// mayBeReady reports whether a pod is Ready now, or could be because the list of proxies is missing or truncated.
func (l Live) mayBeReady(pod string) bool {
	if l.Proxies == nil {
		return true
	}
	if at := slices.IndexFunc(l.Proxies.Pods, func(p views.Proxy) bool { return p.Name == pod }); at >= 0 {
		return l.Proxies.Pods[at].Ready
	}
	return l.Proxies.Omitted > 0
}

// runningOutputs returns the checksums of the outputs that Ready pods may run. "" stands for an unknown output.
func (l Live) runningOutputs(evidence fleetstatus.Evidence) sets.Set[string] {
	outputs := sets.New(evidence.Checksums...)
	// A pod may run any output that was intended after the pod was last observed. For example, if the intent went from
	// A to B and back to A, a pod that reported A may be stuck at B.
	// The history is sorted newest first. Read it back to the output that was intended at the time of the evidence.
	truncated := false
	for _, e := range l.Intent.History[:min(len(l.Intent.History), maxHistory)] {
		if e.Outcome == fencing.OutcomeRecovery {
			continue
		}
		outputs.Insert(e.Checksum)
		if !isAfterEvidence(evidence, e.First.Add(time.Second)) { // the history rounds times down
			return outputs
		}
		truncated = e.Change == nil || e.Change.Number > 1 // only change 1 is known to have no predecessor
	}
	if truncated {
		l.addOutputsFromTrail(outputs, evidence)
	}
	return outputs
}

// addOutputsFromTrail completes outputs if the history no longer reaches back to the evidence. The access trail lists more
// outputs, oldest first, but has no times. Pods may therefore run the first output that any pod has reported, or any later
// one. For example, the trail "c1;c2 shop/web;c3;" and a pod that reported c2 add c2 and c3. A pod that has reported no
// output may run an even older one, which is unknown.
func (l Live) addOutputsFromTrail(outputs sets.Set[string], evidence fleetstatus.Evidence) {
	reached := false
	for step := range strings.SplitSeq(string(l.Intent.AccessTrail), ";") {
		checksum, _, _ := strings.Cut(step, " ")
		reached = reached || slices.Contains(evidence.Checksums, checksum)
		if reached && checksum != "" && len(outputs) < maxOutputs {
			outputs.Insert(checksum)
		}
	}
	isUnknown := func(p fleetstatus.Pod) bool { return p.Checksum == "" && !p.Terminating && l.mayBeReady(p.Name) }
	if !reached || len(outputs) >= maxOutputs || slices.ContainsFunc(l.Report.Pods, isUnknown) {
		outputs.Insert("")
	}
}

// isAfterEvidence reports whether t is later than the evidence. It returns false if the evidence has no time, as in a
// backup without a report.
func isAfterEvidence(evidence fleetstatus.Evidence, t time.Time) bool {
	return !evidence.Since.IsZero() && t.After(evidence.Since)
}

// heldIngressPrefix precedes NAMESPACE/NAME in the input of a held or waiting change.
const heldIngressPrefix = "ingresses "

// MarkPending marks the Ingresses that the leader reports as held or waiting, and adds those without an entry. It is
// for callers that cannot read the Ingresses themselves.
func (l Live) MarkPending(entries []Entry) []Entry {
	if l.Report == nil {
		return entries
	}
	inputs := sets.New(l.Report.Waiting...)
	for _, held := range l.Report.Held {
		inputs.Insert(held.Input)
	}
	for _, input := range sets.List(inputs) {
		key, isIngress := strings.CutPrefix(input, heldIngressPrefix)
		key, isDeleted := strings.CutSuffix(key, " (deleted)")
		namespace, name, _ := strings.Cut(key, "/")
		if !isIngress || !isValidName(namespace, name) {
			continue
		}
		at := slices.IndexFunc(entries, func(e Entry) bool { return e.Namespace == namespace && e.Name == name })
		if at < 0 {
			at = len(entries)
			entries = append(entries, Entry{Namespace: namespace, Name: name})
			entries[at].Status.Access = views.AccessUnknown
		}
		entries[at].Status.State = views.IngressPending
		if isDeleted {
			entries[at].Status.State = views.IngressRemoving
		}
		prependProblem(&entries[at].Status, l.WhyPending(namespace, name))
	}
	return entries
}

// WhyPending says why the newest revision of an Ingress is not served. It quotes no error, because a rendering error may
// name other tenants.
func (l Live) WhyPending(namespace, name string) views.IngressProblem {
	if l.Pinned {
		return views.IngressProblem{Reason: ReasonPinned, Message: "the fleet is pinned to a checkpoint", Fix: askToResume}
	}
	if l.Report != nil {
		input := heldIngressPrefix + namespace + "/" + name
		at := slices.IndexFunc(l.Report.Held, func(h fleetstatus.HeldChange) bool { return h.Input == input })
		switch {
		case at >= 0 && l.Report.Held[at].Reason == string(model.ReasonCapacityExceeded):
			return views.IngressProblem{
				Reason: l.Report.Held[at].Reason, Message: "the namespace or the fleet has no room for this revision", Fix: "remove routes, or ask the fleet's operator for more",
			}
		case at >= 0:
			return views.IngressProblem{Reason: "ChangeHeld", Message: "this revision is held with the reason " + cleanReason(l.Report.Held[at].Reason), Fix: "see the ChangeHeld event of the Ingress"}
		case l.isBlocked():
			return views.IngressProblem{Reason: ReasonFleetBlocked, Message: "the fleet does not deploy changes", Fix: askOperator}
		}
	}
	return views.IngressProblem{Reason: "Progressing", Message: "no verified checkpoint has this change yet", Fix: "if this lasts, see the events of the Ingress"}
}
