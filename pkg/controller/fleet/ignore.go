package fleet

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"
	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/internal/agent/api"
	"github.com/holdfast-project/holdfast/internal/fencing"
	"github.com/holdfast-project/holdfast/internal/plan"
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
	ignoredUnreachable  = "unreachable and not Ready"
	ignoredLagging      = "runs an earlier output that differs only in servers"
	ignoredCanary       = "runs the output of a canary"
)

// isUnreachable reports whether the agent neither returned its state nor said that it belongs to
// another template.
func (o observation) isUnreachable() bool {
	return o.state == nil && conflictFromError(o.err).Reason != api.ReasonWrongTemplate
}

// reasonWithoutTraffic returns why a pod that serves no traffic is ignored, or "" if it is not.
func (o observation) reasonWithoutTraffic() string {
	switch {
	case o.strict:
		return ""
	// The pod's status can be out of date, so a worker that the agent reports takes precedence.
	case o.pod.Status.NeverStarted && (o.state == nil || !o.state.HAProxy.HasWorker()):
		return ignoredNeverStarted
	case o.isUnreachable() && o.pod.Status.NotReady && o.notReadyFor >= notReadyGrace:
		return ignoredUnreachable
	}
	return ""
}

// stateTimeout returns the timeout for the pod's state request. A request to a pod that is not
// Ready ends soon after the pod can be ignored.
func (o observation) stateTimeout() time.Duration {
	switch {
	case o.strict:
		return callTimeout
	case o.pod.Status.NeverStarted:
		return notReadyTimeout
	case o.pod.Status.NotReady:
		return max(notReadyGrace-o.notReadyFor, notReadyTimeout)
	}
	return callTimeout
}

// mayLag reports whether the pod is known to run a plan other than target's, and received that plan before the
// intent's output was recorded. A later token means that the intent was restored from a backup and that the pod runs a
// newer output, so the pod must block recovery.
func (o observation) mayLag(templateUID string, target *Prepared, recorded fencing.Position) bool {
	if o.strict || o.validate(templateUID) != nil || !runsAppliedPlan(o.state) || o.state.AppliedPlanID == target.Plan.ID {
		return false
	}
	token := o.state.AppliedToken
	return !token.IsZero() && token.Before(tokenAt(recorded))
}

func tokenAt(p fencing.Position) api.Token {
	return api.Token{LeaderEpoch: p.Epoch, RenderSeq: p.Sequence}
}

// differsOnlyInServers reports whether the pod's plan and files equal target's except for servers.
func (o observation) differsOnlyInServers(target *Prepared) bool {
	files := maps.Clone(o.state.Files)
	if _, exists := files[api.ConfigPath]; exists {
		files[api.ConfigPath] = target.states[api.ConfigPath] // the configuration is compared through the plans instead
	}
	return plan.DifferOnlyInServers(o.plan, target.Plan) && target.fileDifference(files) == ""
}

// ignoreLaggingPods marks the pods in fleet that have only missed server changes. recorded is the position of the
// intent that names target. A pod whose plan cannot be fetched keeps blocking recovery.
func (f *Fleet) ignoreLaggingPods(ctx context.Context, fleet []observation, target *Prepared, recorded fencing.Position) {
	var group errgroup.Group
	group.SetLimit(maxReads)
	for i := range fleet {
		o := &fleet[i]
		if !o.mayLag(f.settings.Template.UID, target, recorded) {
			continue
		}
		group.Go(func() error {
			if o.plan == nil {
				var err error
				o.plan, err = f.fetchPlan(ctx, f.target(o.pod), o.state)
				if err != nil {
					klog.FromContext(ctx).V(2).Info("Could not fetch the pod's plan to compare it with the checkpoint", "pod", o.pod.Name, "err", err)
					return nil
				}
			}
			if o.differsOnlyInServers(target) {
				o.ignored = ignoredLagging
			}
			return nil
		})
	}
	_ = group.Wait()
}

// describeIgnored returns the ignored pods as "name (reason)", sorted by name. After maxListedPods
// it only counts them.
func describeIgnored(fleet []observation) (pods []string) {
	for _, o := range fleet {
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
	if more := len(pods) - maxListedPods; more > 0 {
		return append(pods[:maxListedPods], fmt.Sprintf("and %d more", more))
	}
	return pods
}
