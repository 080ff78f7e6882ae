package inventory

import (
	"fmt"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
	"github.com/holdfast-project/holdfast/internal/util/timeutil"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// This file derives the verdicts about a running fleet. The leader's report is the main source, but a leader cannot report
// its own death, so the Leases and the pods can overrule it. Without a fresh report, a verdict is Unknown unless they show
// a failure. HAPTIC writes no report, and has its own rules in haptic.go.

// storedPod holds the data extracted from a pod.
type storedPod struct {
	fleetstatus.Pod
	labels     labels.Set
	terminated bool
}

// selects reports whether a pod, which may be nil, belongs to the template's fleet.
func (t *Template) selects(pod *storedPod) bool {
	return pod != nil && !pod.terminated && len(t.PodSelector) > 0 && labels.SelectorFromValidatedSet(t.PodSelector).Matches(pod.labels)
}

// proxies are the pods of a fleet, in the order of fleetstatus.SortPods. omitted is the number of pods that the
// leader's report had no room to list. ready and total include them.
type proxies struct {
	pods                  []fleetstatus.Pod
	ready, total, omitted int
}

// proxiesOf returns the pods of a fleet, or nil if they are not known. The readiness comes from the pods themselves
// if the inventory has all of them, and otherwise from the leader's report. output may be nil.
func (n *Namespace) proxiesOf(in *leadership, output *OrdinaryCfg) *proxies {
	report := in.freshReport()
	var pods []fleetstatus.Pod
	for _, stored := range n.pods {
		if !in.Template.selects(stored) {
			continue
		}
		if in.controller() == views.ControllerHAPTIC {
			pods = append(pods, withHAPTICProgress(stored.Pod, output, &in.Intent.Value))
		} else {
			pods = append(pods, withReportedProgress(stored.Pod, report))
		}
	}

	podsAreReadable := n.absence(KindPod, "", nil) == checkpoint.Missing // only then does an absent pod not exist
	switch {
	case podsAreReadable && in.allPodsLabeled(len(pods)):
		fleetstatus.SortPods(pods)
		ready, total := fleetstatus.Count(pods)
		return &proxies{pods: pods, ready: ready, total: total}
	case report != nil:
		return &proxies{pods: report.Pods, ready: report.ReadyPods, total: report.TotalPods, omitted: report.OmittedPods}
	}
	return nil
}

// allPodsLabeled reports whether the fleet's pods have the proxy label. found is the number of its pods in the inventory.
// Only labeled pods are watched, so finding none does not always mean that there are none.
func (in *leadership) allPodsLabeled(found int) bool {
	if last := in.Leases.Report; last != nil {
		return !last.UnlabeledPods
	}
	return found > 0 || in.Template.PodSelector[fleetstatus.ProxyLabel] == fleetstatus.ProxyLabelValue
}

// withReportedProgress adds what a report, which may be nil, says about a pod.
func withReportedProgress(pod fleetstatus.Pod, report *fleetstatus.LeaderReport) fleetstatus.Pod {
	if report == nil {
		return pod
	}
	if i := slices.IndexFunc(report.Pods, func(p fleetstatus.Pod) bool { return p.UID == pod.UID }); i >= 0 {
		pod.Progress = report.Pods[i].Progress
		wasStarting := !report.Pods[i].Ready && pod.State == ""
		if wasStarting && pod.Ready {
			pod.Error = "" // it has loaded an output since the report
		}
		if !pod.Ready && pod.StartError == "" {
			pod.StartError = report.Pods[i].StartError // only the leader measures how long a pod has been Pending
		}
	}
	return pod
}

// view converts the pods. p may be nil.
func (p *proxies) view() *views.Proxies {
	if p == nil {
		return nil
	}

	listed := min(len(p.pods), fleetstatus.MaxListed)
	v := &views.Proxies{Ready: int32(p.ready), Total: int32(p.total), OmittedPods: int32(p.omitted + len(p.pods) - listed)}
	for _, pod := range p.pods[:listed] {
		v.Pods = append(v.Pods, views.Proxy{
			Name: pod.Name, Ready: pod.Ready, Terminating: pod.Terminating, State: proxyStates[pod.State], Checksum: pod.Checksum,
			Recovered: pod.Recovered, StartError: pod.StartError, ApplyError: pod.Error,
		})
	}
	return v
}

// freshReport returns the leader's report, or nil if it is missing or too old, or if the Leases are unconfirmed.
func (in *leadership) freshReport() *fleetstatus.LeaderReport {
	if !in.Leases.ReportExpired.IsZero() || in.Leases.Unconfirmed {
		return nil
	}
	return in.Leases.Report
}

// controller returns the product that manages the fleet, or "" if no controller has stored anything.
// A fleet that has moved between the products has data from both, so the order matters: a fresh report decides first,
// then HAPTIC's condition on the template, and only then the rest of the Leases.
func (in *leadership) controller() views.ControllerProduct {
	if in.freshReport() != nil {
		return views.ControllerHoldfast
	}

	intent := &in.Intent.Value
	election := &in.Leases.Election

	// Only Holdfast writes a report, names the template in the election Lease, and records the inputs of an intent.
	hasHoldfastData := in.Leases.Report != nil || election.Template.UID == in.Template.UID || intent.Inputs.Template != ""
	hasStandaloneHolder := in.Template.Standalone && intent.Holder != ""
	heldByHAPTIC := election.Holder != "" && election.Template.UID == ""
	switch {
	case in.Template.wasValidatedByHAPTIC():
		return views.ControllerHAPTIC
	case hasHoldfastData, hasStandaloneHolder:
		return views.ControllerHoldfast
	case in.Intent.Source != fencing.SourceNone, heldByHAPTIC:
		return views.ControllerHAPTIC
	}
	return ""
}

// unreported returns the Unknown verdict for a condition that needs a fresh report from the leader, when there is none.
func (in *leadership) unreported() fleetstatus.Verdict {
	l := &in.Leases
	switch {
	case in.controller() == views.ControllerHAPTIC && !l.Unconfirmed:
		const message = "HAPTIC has stored no failure, but it does not report whether its changes are deployed in time"
		return conditionUnknown(fleetstatus.ReasonNotReported, message, in.Template.Created)
	case l.Unreadable != nil:
		return l.Unreadable.At(in.Template.Created)
	}

	name := checkpoint.ReportLeaseName(in.Template.Name)
	message := fmt.Sprintf("no leader has written the Lease %s in the last %s", name, fleetstatus.MaxAge)
	return conditionUnknown(fleetstatus.ReasonReportMissing, message, timeutil.Latest(in.Template.Created, l.ReportExpired))
}

// rendering says whether a leader turns changes into deployments.
func (in *leadership) rendering() fleetstatus.Verdict {
	l := &in.Leases
	if failure := in.electionFailure(); failure.IsFalse() {
		return failure
	}

	switch report := in.freshReport(); {
	case !l.Expired.IsZero():
		message := fmt.Sprintf("no controller renews the Lease %s, so routes are not updated", l.ElectionName)
		return conditionFalse(fleetstatus.ReasonNoLeader, message, l.Expired)
	case l.Unconfirmed:
		return in.unreported()
	case in.controller() == views.ControllerHAPTIC:
		return in.hapticRendering()
	case in.lastLedByRecovery(), report == nil && l.Unreadable == nil && in.leaderless():
		message := fmt.Sprintf("no controller holds the Lease %s, so routes are not updated", l.ElectionName)
		return conditionFalse(fleetstatus.ReasonNoLeader, message, in.lastChanged())
	case report == nil:
		return in.unreported()
	case report.Rendering.IsTrue() && in.isFormerLeader(report.Holder):
		const message = "the last report is from a controller that no longer leads"
		return conditionUnknown(fleetstatus.ReasonProgressing, message, in.lastChanged())
	default:
		return report.Rendering
	}
}

// isFormerLeader reports whether a controller no longer holds the leader-election Lease. A standalone controller needs none.
func (in *leadership) isFormerLeader(holder string) bool {
	return !in.Template.Standalone && holder != in.Leases.Election.Holder
}

// serving says whether a proxy is Ready, and whether all Ready proxies follow the intent.
func (in *leadership) serving() fleetstatus.Verdict {
	if in.Proxies == nil {
		return in.unreported()
	}

	serving := fleetstatus.Serving(in.Proxies.pods).At(in.Template.Created)
	if report := in.freshReport(); report != nil {
		if in.Proxies.omitted > 0 {
			return report.Serving // only the leader has seen all pods
		}
		return serving.At(report.Serving.Since)
	}

	// Without a report, the pods can prove only a failure. HAPTIC's pod entries can also prove success.
	confirmedByHAPTIC := serving.IsTrue() && in.controller() == views.ControllerHAPTIC && !in.Leases.Unconfirmed
	if serving.IsFalse() || confirmedByHAPTIC {
		return serving
	}
	return in.unreported()
}

// inUse says whether the proxies run the template's current generation.
func (in *leadership) inUse() fleetstatus.Verdict {
	switch report := in.freshReport(); {
	case in.controller() == views.ControllerHAPTIC:
		return in.hapticInUse()
	case report == nil:
		return in.unreported()
	case report.Generation < in.Template.Generation:
		message := fmt.Sprintf("the leader has not reported on generation %d yet", in.Template.Generation)
		return conditionUnknown(fleetstatus.ReasonProgressing, message, report.InUse.Since)
	case report.Pin.Value != in.pin():
		const message = "the leader has not reported on the change of the pin yet"
		return conditionUnknown(fleetstatus.ReasonProgressing, message, report.InUse.Since)
	default:
		return in.Template.withError(report.InUse)
	}
}

// withError replaces the message of v with that of the template's own condition, if both have the same reason.
// Only that condition has the error of a rejected template, because the leader's report omits it.
func (t *Template) withError(v fleetstatus.Verdict) fleetstatus.Verdict {
	for _, conditionType := range []string{v1alpha1.ConditionReady, v1alpha1.ConditionStalled} {
		if c := FindCondition(t.Conditions, conditionType); c.Reason == string(v.Reason) && c.ObservedGeneration == t.Generation {
			v.Message = c.Message
		}
	}
	return v
}

// startObstacle returns why a replacement pod would not start although its checkpoint is intact. found is false if
// neither the pods nor HAPTIC show such an obstacle.
func (in *leadership) startObstacle() (_ fleetstatus.Verdict, found bool) {
	if in.Proxies != nil {
		if failure, found := fleetstatus.StartFailure(in.Proxies.pods); found {
			return failure, true
		}
	}
	if in.Template != nil && in.controller() == views.ControllerHAPTIC {
		return in.hapticObstacle()
	}
	return fleetstatus.Verdict{}, false
}

// leaderName returns the identity of the leader, or "" if no controller is known to lead.
func (in *leadership) leaderName() string {
	if in.leaderless() || in.Leases.Unconfirmed {
		return ""
	}
	if in.Template.Standalone {
		return in.Intent.Value.Holder
	}
	return in.Leases.Election.Holder
}

// describeFleet fills in the facts about the controller and the proxies.
func (in *leadership) describeFleet(status *views.DeploymentIntentStatus) {
	status.Controller = in.controller()
	status.Proxies = in.Proxies.view()
	status.Override = in.Template.Override
	status.Leader = in.leaderName()
	status.Pin = in.pinView()
	if r := in.recoveryRehearsal(); r != nil {
		status.IgnoredPods, status.OmittedIgnoredPods = parseIgnoredPods(r.Ignored)
	}

	report := in.Leases.Report
	if report == nil || status.Controller == views.ControllerHAPTIC {
		status.ObservedGeneration = in.Template.validated().ObservedGeneration
		return
	}

	status.ObservedGeneration = report.Generation
	pinnedByRecovery := status.Pin != nil && in.lastLedByRecovery() && report.Pin.Checksum != in.Intent.Value.Checksum
	if pinnedByRecovery {
		return // the report may describe the output that the pin has replaced
	}

	in.describeReport(status, report)
}

// describeReport copies the facts of the leader's report. Most describe the intended output, which the proxies keep when
// the report expires. Only the ignored pods need a fresh report from the current term.
func (in *leadership) describeReport(status *views.DeploymentIntentStatus, report *fleetstatus.LeaderReport) {
	status.Routing = (*views.Routing)(report.Routing)
	status.Waiting = report.Waiting
	status.OmittedWaiting = int32(report.OmittedWaiting)
	status.OmittedHeld = int32(report.OmittedHeld)
	for _, held := range report.Held {
		status.Held = append(status.Held, views.HeldChange{
			Input: parseInput(held.Input), Reason: held.Reason, Since: metav1.NewTime(held.Since), EarlierRevision: held.EarlierRevision,
		})
	}

	r := report.Rehearsal
	leaderReports := in.freshReport() != nil && !in.leaderless()
	if r == nil || !leaderReports || r.Epoch < in.Intent.Value.Epoch {
		return
	}

	status.IgnoredPods, status.OmittedIgnoredPods = parseIgnoredPods(r.Ignored)
}

// startFrom returns where a new pod would get its output, or "" if that is unknown or no pod would start.
func (in *leadership) startFrom(recoverable fleetstatus.Verdict) fleetstatus.Source {
	if in.recoveryRehearsal() != nil && recoverable.IsTrue() {
		return fleetstatus.SourceCheckpoint
	}

	var source fleetstatus.Source
	if report := in.freshReport(); report != nil {
		source = report.Source
	} else if in.controller() == views.ControllerHAPTIC {
		source = in.hapticSource()
	}

	preventsEveryStart := slices.Contains([]checkpoint.Reason{
		fleetstatus.ReasonLoadFailed, fleetstatus.ReasonPodsCannotStart, fleetstatus.ReasonEndpointsUnavailable,
	}, recoverable.Reason)
	lacksCheckpoint := source == fleetstatus.SourceCheckpoint && !recoverable.IsTrue()
	if in.leaderless() || in.Leases.Unconfirmed || preventsEveryStart || lacksCheckpoint {
		return ""
	}
	return source
}
