package recovery

import (
	"slices"
	"time"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/internal/util/textutil"
	"github.com/holdfast-project/holdfast/pkg/controller/fleet"
)

// This file decides which pods do not block a recovery although they do not run the checkpoint. In strict mode no pod
// is ignored.

const (
	// notReadyGrace is how long a pod must have been marked not Ready before it is assumed to
	// receive no traffic.
	notReadyGrace = 10 * time.Second
	// notReadyTimeout limits the state request to a pod that is ignored if it does not respond. It is short, because a
	// pod on a lost node delays every recovery attempt by this time.
	notReadyTimeout = 3 * time.Second
)

// The reasons for ignoring a pod, as events and status show them.
const (
	ignoredNeverStarted = "HAProxy never started"
	ignoredStopped      = "terminating, and HAProxy has stopped"
	ignoredUnreachable  = "unreachable and not Ready"
	ignoredCanary       = "runs the configuration of a canary"
	ignoredBehind       = "behind the intent"
)

// isUnreachable reports whether the agent neither returned its state nor said that it belongs to
// another template.
func (o observation) isUnreachable() bool {
	return o.state == nil && fleet.ConflictFromError(o.err).Reason != api.ReasonWrongTemplate
}

// reasonWithoutTraffic returns why a pod that serves no traffic is ignored, or "" if it is not.
func (o observation) reasonWithoutTraffic() string {
	switch {
	case !o.mode.IgnoresHarmlessPods():
		return ""
	// The pod's status can be out of date, so a worker that the agent reports takes precedence.
	case o.pod.Status.NeverStarted && (o.state == nil || !o.state.HAProxy.HasWorker()):
		return ignoredNeverStarted
	case o.pod.Terminating && o.hasHAProxyStopped():
		return ignoredStopped
	case o.isUnreachable() && o.pod.Status.NotReady && o.notReadyFor >= notReadyGrace:
		return ignoredUnreachable
	}
	return ""
}

// hasHAProxyStopped asks the agent, or the pod's status once the agent has exited too. A worker that does not respond, or
// that drains, has not stopped.
func (o observation) hasHAProxyStopped() bool {
	if o.state == nil {
		return o.pod.Status.Exited
	}
	return o.state.MasterStatus == api.MasterAbsent && !o.state.HAProxy.HasWorker()
}

// stateTimeout returns the timeout for the pod's state request. A request to a pod that is not
// Ready ends soon after the pod can be ignored.
func (o observation) stateTimeout() time.Duration {
	switch {
	case !o.mode.IgnoresHarmlessPods():
		return callTimeout
	case o.pod.Status.NeverStarted, o.pod.Terminating && o.pod.Status.Exited:
		return notReadyTimeout
	case o.pod.Status.NotReady:
		return max(notReadyGrace-o.notReadyFor, notReadyTimeout)
	}
	return callTimeout
}

// describeIgnored returns the ignored pods as "name (reason)", sorted by name. After maxListedPods
// it only counts them.
func describeIgnored(observed []observation) (pods []string) {
	for _, o := range observed {
		if o.ignored == "" {
			continue
		}

		reason := o.ignored
		if image := o.pod.Status.MissingImage; image != "" {
			reason += ": cannot pull image " + image
		}

		pods = append(pods, o.pod.Name+" ("+reason+")")
	}

	slices.Sort(pods)
	return textutil.Abridge(pods, maxListedPods, len(pods))
}

// ignoreCanaryPod marks the canary pod as ignored if it still runs the output of the canary in the intent. That output
// was never deployed, so the pod must not block recovery by differing from the checkpoint. For example, the leader
// crashes during a canary, and its successor cannot render.
func ignoreCanaryPod(observed []observation, templateUID string, record *fencing.CanaryRecord) {
	for i := range observed {
		o := &observed[i]
		mayIgnore := record != nil && o.mode.IgnoresHarmlessPods() && o.pod.UID == record.PodUID
		if mayIgnore && o.validate(templateUID) == nil && o.state.AppliedPlanID == record.PlanID {
			o.ignored = ignoredCanary
		}
	}
}

// ignorePodsBehind marks the pods as ignored that the intended plan has not reached: they got another plan before
// position, which is the epoch and sequence at which the intent was recorded.
// A pod that got another plan at or after that position still blocks recovery, because the intent is then outdated.
// For example, etcd was restored, or someone has replayed an earlier intent.
//
// Pass the intent's position only if its signature is valid, because a forged high position would make every pod look
// behind. Otherwise pass zero. No token is before zero, so no pod is then ignored.
func ignorePodsBehind(observed []observation, templateUID, planID string, position fencing.Position) {
	recorded := api.Token{LeaderEpoch: position.Epoch, RenderSeq: position.Sequence}
	for i := range observed {
		o := &observed[i]
		if !o.mode.IgnoresHarmlessPods() || o.validate(templateUID) != nil {
			continue
		}

		runsOtherPlan := !o.state.IsBootstrap() && o.state.AppliedPlanID != planID
		if runsOtherPlan && o.state.AppliedToken.Before(recorded) {
			o.ignored = ignoredBehind
		}
	}
}
