package served

import (
	"maps"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
	"github.com/holdfast-project/holdfast/internal/views/inventory"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

const (
	askOperator = "if this lasts, ask the fleet's operator to run kubectl retained status"
	askToResume = "ask the fleet's operator to run kubectl retained resume"
)

// Live is the current state of a fleet, which may have changed since its checkpoint was stored.
type Live struct {
	Intent fencing.Intent
	// Report is the last report, even if it has expired. It may be nil.
	Report        *fleetstatus.LeaderReport
	ReportExpired bool
	// Proxies has the pods as they are now. It may be nil.
	Proxies *views.Proxies
	// Pods says which outputs the proxies run.
	Pods []inventory.PodOutput
	// Pinned is true while the template has a pin.
	Pinned bool
	// UnverifiedReason is a reason code if the caller cannot verify the checkpoint, and otherwise empty.
	UnverifiedReason string
	// Now decides which certificates have expired. If it is zero, none has.
	Now time.Time
}

// LiveOf returns the state of an observed fleet.
func LiveOf(o *inventory.Observation) Live {
	live := Live{Intent: o.Intent, Proxies: o.Status.Proxies, Pinned: o.Status.Pin != nil, ReportExpired: o.ReportExpired}
	live.Pods = o.Pods
	if o.Report != nil {
		// Prefer the DeploymentIntent's condition, which also turns False when the leader is gone.
		live.Report = new(*o.Report)
		live.Report.Rendering.Status = inventory.FindCondition(o.Status.Conditions, views.ConditionRendering).Status
	}
	return live
}

// Entries returns the entries, sorted by model.ByRowName. They claim only the protections that the checkpoint, the
// intended output and the outputs of the pods have in common.
func (c *Checkpoint) Entries(live Live) []Entry {
	unverified := c.findUnverifiedAccess(&live)
	empty := live.emptyBackends()
	failures := live.connectionFailures()
	failing := live.applicationFailures()

	entries := make([]Entry, len(c.entries))
	for i := range c.entries {
		e := &c.entries[i]
		entries[i] = e.Entry
		s := &entries[i].Status
		s.State = e.currentState(empty, failures, live.Now)
		e.reportEmptyBackend(s, empty)
		e.reportUnreachable(s, failures, empty)
		unverified.withdrawFrom(s, e)
		e.reportExpired(s, live.Now)
		e.reportFailing(s, failing, empty)
		if live.Pinned {
			appendProblem(s, dependenciesPinned)
		} else if live.isBlocked() {
			appendProblem(s, dependenciesFrozen)
		}
	}
	return c.markBehind(entries, &live)
}

// reportEmptyBackend adds a problem if one of the entry's backends is among those without endpoints.
func (e *loadedEntry) reportEmptyBackend(s *views.RouteFleet, empty sets.Set[string]) {
	at := slices.IndexFunc(e.forwards, func(f forward) bool { return empty.Has(f.backend) })
	if at < 0 || reachesNoService(e.Status.State) {
		return
	}

	if s.Reason != string(model.ReasonServiceNotFound) { // that is the cause, and has a better fix
		prependProblem(s, e.forwards[at].noEndpoints())
	}
}

// noEndpoints returns the problem of a backend without ready endpoints.
func (f forward) noEndpoints() views.RouteProblem {
	p := views.RouteProblem{Reason: ReasonNoEndpoints, Fix: "check the Service's selector and the readiness of its pods"}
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
	sameAccess := c.findUnverifiedAccess(&a).equal(c.findUnverifiedAccess(&b))
	sameFleetState := a.isBlocked() == b.isBlocked() && a.Pinned == b.Pinned && a.Now.Equal(b.Now)
	sameBackends := a.emptyBackends().Equal(b.emptyBackends()) && maps.Equal(a.connectionFailures(), b.connectionFailures())
	sameApplications := maps.Equal(a.applicationFailures(), b.applicationFailures())
	sameRollouts := c.findBehind(&a).Equal(c.findBehind(&b))
	return sameAccess && sameBackends && sameApplications && sameFleetState && sameRollouts
}

func (l Live) isBlocked() bool { return l.Report != nil && l.Report.Rendering.IsFalse() }

func (l Live) emptyBackends() sets.Set[string] {
	if l.Report == nil {
		return nil
	}
	return sets.New(l.Report.EmptyBackends...)
}

// dependenciesFrozen applies to every object of a blocked fleet, because the views cannot see changes of tenants' Secrets.
var dependenciesFrozen = views.RouteProblem{
	Reason: ReasonFleetBlocked, Message: "the fleet does not deploy changes, so it may still use Secrets that were edited or deleted", Fix: askOperator,
}

// dependenciesPinned replaces dependenciesFrozen while the fleet is pinned.
var dependenciesPinned = views.RouteProblem{
	Reason: ReasonPinned, Message: "the fleet is pinned to a checkpoint, so it may still use Secrets that were edited or deleted",
	Fix: "if the site fails, check its Service, whose edits still apply; for a Secret, " + askToResume,
}
