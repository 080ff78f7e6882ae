package recovery

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"syscall"
	"time"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/stored/fleetmode"
	"github.com/holdfast-project/holdfast/internal/stored/selection"
	"github.com/holdfast-project/holdfast/internal/util/textutil"
	"github.com/holdfast-project/holdfast/pkg/controller/fleet"
)

// startGrace is how long a newly discovered pod may be unreachable before that is reported. Its
// containers start one after another.
const startGrace = 10 * time.Second

// observation is the state that one pod's agent reported.
type observation struct {
	pod fleet.Pod
	// state is nil if the request failed with err.
	state *api.State
	err   error
	// age is the time since this term discovered the pod.
	age time.Duration
	// starting is true while the checkpoint is being applied to the pod.
	starting bool
	// notReadyFor is how long the pod has been marked not Ready.
	notReadyFor time.Duration
	// mode is the fleet's mode at the time of the observation.
	mode fleetmode.Mode
	// ignored is the reason why the pod does not block recovery, or empty. See ignore.go.
	ignored string
}

// validate returns nil if the pod is a bootstrap pod, or a configured pod whose reported state is
// reliable enough to compare with a checkpoint. Otherwise it returns the reason to refuse
// recovery.
func (o observation) validate(templateUID string) *selection.Refusal {
	if o.state == nil {
		if c := fleet.ConflictFromError(o.err); c.Reason == api.ReasonWrongTemplate {
			return o.foreignRefusal(templateUID, c.TemplateUID)
		}
		return o.unreachableRefusal()
	}

	st := o.state
	replace := fmt.Sprintf("Delete pod %s once the other pods can handle its traffic", o.pod.Name)
	switch {
	case st.TemplateUID != "" && st.TemplateUID != templateUID:
		refusal := o.foreignRefusal(templateUID, st.TemplateUID)
		if st.TemplateName != "" { // The agent responded, so its template has the same name as this one.
			refusal.Remedy = "Fix rendering. The template was recreated, and it takes over the pod with its first configuration"
		}
		return refusal
	case !st.Verified:
		return o.pod.NewRefusal(selection.CausePodUnverified, "Check the agent's log",
			"the agent did not verify its state against its files and the HAProxy worker")
	case st.InvariantViolation != "":
		return o.pod.NewRefusal(selection.CausePodViolating, replace,
			"the agent reports invariant violation %q", fleet.TruncateDetail(st.InvariantViolation))
	case st.Phase == api.PhaseDisowned:
		return o.pod.NewRefusal(selection.CausePodDisowned,
			fmt.Sprintf("Fix rendering, or delete pod %s once the other pods can handle its traffic", o.pod.Name),
			"expected phase %q or %q, found %q, so the configuration that its HAProxy worker runs is unknown", api.PhaseBootstrap, api.PhaseConfigured, st.Phase)
	case st.ReloadPendingAt != nil:
		return o.pod.NewRefusal(selection.CausePodPending, "Wait for the reload to finish", "it has a pending reload")
	case st.WorkerStatus != api.WorkerOwned || !st.HAProxy.HasWorker():
		r := o.pod.NewRefusal(selection.CausePodWorkerUnknown,
			fmt.Sprintf("Check why HAProxy is not running in pod %s, or delete the pod", o.pod.Name),
			"expected an identifiable HAProxy worker with status %q, found status %q", api.WorkerOwned, st.WorkerStatus)
		r.Transient = o.age < startGrace
		return r
	case st.Phase == api.PhaseConfigured && st.AppliedPlanID != "", st.IsBootstrap():
		return nil
	}
	return o.pod.NewRefusal(selection.CausePodContradictory, replace,
		"phase %q is inconsistent with applied plan %q, running plan %q and token %d/%d",
		st.Phase, st.AppliedPlanID, st.RunningPlanID, st.AppliedToken.LeaderEpoch, st.AppliedToken.RenderSeq)
}

// foreignRefusal returns the refusal for a pod that belongs to another template. Such an agent may
// not even report its state to this controller.
func (o observation) foreignRefusal(expected, found string) *selection.Refusal {
	return o.pod.NewRefusal(selection.CausePodForeign, "Delete the pod, or change the pod selectors so that only one template selects it",
		"expected template UID %q, found %q", expected, found)
}

// unreachableRefusal returns the refusal for a pod whose agent did not return its state.
func (o observation) unreachableRefusal() *selection.Refusal {
	refusal := &selection.Refusal{Cause: selection.CausePodUnreachable,
		Message: fmt.Sprintf("pod %s at %s: cannot read the agent's state: %s", o.pod.Name, o.pod.Address, fleet.DescribeError(o.err)),
		Remedy:  o.pod.ForceDeleteAdvice() + "; otherwise check the agent's log"}
	switch {
	case o.starting:
		// The agent responds once the apply has finished. Do not advise deleting the pod, because
		// that would undo the recovery.
		refusal.Cause = selection.CausePodStarting
		refusal.Remedy = "Wait for the pod to load the checkpoint"
	case o.age < startGrace:
		refusal.Cause = selection.CausePodStarting
		refusal.Transient = true
		refusal.Remedy = "Wait for the pod's agent to start"
	case o.mode.IgnoresHarmlessPods() && o.pod.Terminating && errors.Is(o.err, syscall.ECONNREFUSED):
		// The agent exits after HAProxy, and the kubelet takes a moment to report that.
		refusal.Transient = true
		refusal.Remedy = "Wait for the pod to terminate"
	case o.mode.IgnoresHarmlessPods() && o.pod.Status.NotReady:
		// Transient refusals are retried often, so recovery continues as soon as the pod is ignored.
		refusal.Transient = true
		refusal.Remedy = fmt.Sprintf("Wait until the pod has been not Ready for %s", notReadyGrace)
	}
	return refusal
}

// checkAgreement checks that every configured pod runs the target checkpoint. It returns the bootstrap pods, which may
// be started, and a refusal for every pod that blocks recovery, sorted by reason and then by pod name. Ignored pods do
// not block recovery.
//
// If there are no configured pods, the checkpoint's receipt alone proves that it works. If target is nil, it only
// checks that the reported states are reliable.
func checkAgreement(
	observed []observation, templateUID string, target *fleet.Prepared,
) (bootstrap []observation, refusals []*selection.Refusal) {
	sorted := slices.SortedFunc(slices.Values(observed), func(a, b observation) int { return cmp.Compare(a.pod.Name, b.pod.Name) })
	for _, o := range sorted {
		refusal := o.validate(templateUID)
		switch {
		case refusal == nil && o.state.IsBootstrap():
			bootstrap = append(bootstrap, o)
		case refusal == nil && target != nil:
			refusal = target.CheckMatches(o.pod, o.state)
		}

		if refusal != nil && o.ignored == "" {
			if image := o.pod.Status.MissingImage; image != "" {
				refusal.Remedy = fmt.Sprintf("The pod cannot pull image %s. Correct the image or its pull secret. For details, run: kubectl describe pod -n %s %s",
					image, o.pod.Namespace, o.pod.Name)
			}
			if target != nil {
				refusal.Checksum = target.Checksum()
			}

			refusal.Transient = refusal.Transient || o.starting
			refusal.Pods = []string{o.pod.Name}
			refusals = append(refusals, refusal)
		}
	}

	slices.SortStableFunc(refusals, func(a, b *selection.Refusal) int { return refusalRank(a) - refusalRank(b) })
	return bootstrap, refusals
}

// podCauses lists the pod refusal reasons in reporting order. Reasons that leave a pod's
// configuration unknown come first, then mismatches, then transient conditions.
var podCauses = []selection.Cause{
	selection.CausePodUnreachable, selection.CausePodForeign, selection.CausePodUnverified, selection.CausePodViolating,
	selection.CausePodDisowned,
	selection.CausePodContradictory, selection.CausePodOnAnotherPlan, selection.CausePodFilesDiffer, selection.CausePodWorkerUnknown,
	selection.CausePodPending,
	selection.CausePodStarting,
}

func refusalRank(refusal *selection.Refusal) int {
	position := slices.Index(podCauses, refusal.Cause)
	if refusal.Transient {
		position += len(podCauses)
	}
	return position
}

// mergeRefusals returns a copy of the first refusal that also lists the other pods. It returns nil
// if there are no refusals.
func mergeRefusals(refusals []*selection.Refusal) *selection.Refusal {
	if len(refusals) == 0 {
		return nil
	}

	first := *refusals[0]
	for i, refusal := range refusals[1:] {
		if !refusal.Transient && len(first.Pods) < maxListedPods {
			first.Pods = append(first.Pods, refusal.Pods...)
		}
		if i < maxDetailedPods {
			first.OtherPods = append(first.OtherPods, fmt.Sprintf("%s: %s", refusal.Reason(), refusal.Message))
		}
	}

	if more := len(refusals) - 1 - maxDetailedPods; more > 0 {
		first.OtherPods = append(first.OtherPods, textutil.AndMore(more))
	}
	return &first
}

const (
	// maxDetailedPods limits the additional pods whose messages a merged refusal includes.
	maxDetailedPods = 8
	// maxListedPods limits the pod names in a refusal or rehearsal.
	maxListedPods = 10
)
