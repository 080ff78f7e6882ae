package fleet

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"sync"
	"time"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
)

// The canary of a template also observes real traffic, if a pod has enough of it. See docs/concepts/canary.md.

// busyStateTimeout limits the search for a busy pod, so that an agent that hangs hardly delays a canary.
const busyStateTimeout = time.Second

// TimeToBecomeBusy is the period by which an agent judges whether it is busy.
const TimeToBecomeBusy = time.Minute

// errNoBusyPod means that it is too early to tell whether the fleet has traffic. The caller should try again later.
var errNoBusyPod = errors.New("no proxy pod has enough traffic, or has been Ready for a minute")

// PreferBusyPod returns the pod for a canary that should observe traffic. best is the result of ChooseCanaryPod, and
// earlier is the template's failed trial, or zero. observes is false if the pod is not expected to have enough traffic.
//
// A second trial goes to another busy pod if there is one, and otherwise to the same pod.
func (f *Fleet) PreferBusyPod(ctx context.Context, best Pod, earlier fencing.Lockout) (_ Pod, observes bool) {
	ranked, _ := f.rankCanaryPods()
	pods := substitutesFor(best, ranked)
	if pod, found := podToObserve(pods, f.readActivity(ctx, pods, busyStateTimeout), earlier); found {
		return pod, true
	}
	return best, !earlier.IsZero()
}

// ChooseUpgradePod is PreferBusyPod for a new built-in template. An upgrade also replaces the proxies, and the new ones are
// not busy yet. It therefore takes a pod with any images, and returns an error until one is busy or has been Ready for minReady.
func (f *Fleet) ChooseUpgradePod(ctx context.Context, earlier fencing.Lockout, minReady time.Duration) (_ Pod, observes bool, _ error) {
	ranked, _ := f.rankCanaryPods()
	pods := make([]Pod, len(ranked))
	for i, c := range ranked {
		pods[i] = c.pod
	}

	activities := f.readActivity(ctx, pods, canaryStateTimeout)
	if pod, found := podToObserve(pods, activities, earlier); found && activities[slices.Index(pods, pod)] != unknownActivity {
		return pod, true, nil
	}

	for i, pod := range pods {
		if activities[i] == idle && f.readyFor(pod) >= minReady {
			return pod, !earlier.IsZero(), nil
		}
	}
	return Pod{}, false, errNoBusyPod
}

// readyFor returns how long a pod has been Ready. The node's clock may be wrong, so the result is at least as long as this
// term has seen the pod's status, and otherwise at most the pod's age.
func (f *Fleet) readyFor(pod Pod) time.Duration {
	reported := min(time.Since(pod.Status.ReadySince), time.Since(pod.Created))

	f.mu.Lock()
	defer f.mu.Unlock()
	if m := f.members[pod.UID]; m != nil && m.pod.Status == pod.Status {
		return max(reported, time.Since(m.statusSeenAt))
	}
	return reported
}

// activity is what a pod reports about its traffic.
type activity int

const (
	unknownActivity activity = iota // the pod has not responded, or is marked Ready without a configuration
	idle
	busy
)

func (f *Fleet) readActivity(ctx context.Context, pods []Pod, timeout time.Duration) []activity {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	activities := make([]activity, len(pods))
	var reads sync.WaitGroup
	for i, pod := range pods {
		reads.Go(func() {
			switch state, err := f.stateForCanary(ctx, pod); {
			case err != nil:
				activities[i] = unknownActivity
			case state.Busy:
				activities[i] = busy
			case state.Phase != api.PhaseBootstrap || pod.Status.NotReady:
				activities[i] = idle
			}
		})
	}

	reads.Wait()
	return activities
}

// podToObserve returns the first busy pod that has not had the earlier trial, or else the pod that has.
func podToObserve(pods []Pod, activities []activity, earlier fencing.Lockout) (chosen Pod, found bool) {
	for i, pod := range pods {
		if pod.UID == earlier.PodUID {
			chosen = pod
			found = true
		} else if activities[i] == busy {
			return pod, true
		}
	}
	return chosen, found
}

// substitutesFor returns best and the pods that are about as suitable. They have its images, which a new template may
// need. One more inconclusive canary is tolerated, so that a brief fault does not move the trial to an idle pod.
func substitutesFor(best Pod, ranked []rankedPod) (pods []Pod) {
	index := slices.IndexFunc(ranked, func(c rankedPod) bool { return c.pod.UID == best.UID })
	if index < 0 {
		return nil
	}

	first := ranked[index]
	for _, c := range ranked[index:] {
		asHealthy := c.pod.Status.NotReady == first.pod.Status.NotReady && c.failing == first.failing
		if asHealthy && c.pod.Images == best.Images && c.inconclusive <= first.inconclusive+1 {
			pods = append(pods, c.pod)
		}
	}
	return pods
}

// proxyProtocolBind matches a TCP listener that expects the PROXY protocol.
var proxyProtocolBind = regexp.MustCompile(`bind[ \t]+\S*:\S+[^#\n]* accept-proxy`)

// ChangesProxyProtocol reports whether o turns the PROXY protocol on or off, compared with before, which may be nil.
// Such a change fails requests until the load balancer follows, and rejecting it would prolong that outage.
func (o *Prepared) ChangesProxyProtocol(before *Prepared) bool {
	return before != nil && proxyProtocolBind.Match(o.Configuration) != proxyProtocolBind.Match(before.Configuration)
}

// instructions returns the canary for the manifest. A second trial is observed even if the pod is no longer busy, because the
// first trial may have driven its clients away.
func (c *Canary) instructions(state *api.State) *api.Canary {
	instructions := &api.Canary{Probes: c.Probes}
	switch {
	case c.Unobserved != "":
	case c.Earlier.IsZero():
		instructions.Observe = state.Busy
	default:
		instructions.Observe = true
		instructions.Earlier = api.UsualTraffic{Share: c.Earlier.UsualShare, Rate: c.Earlier.UsualRate}
	}
	return instructions
}

// canaryContext returns the context for the apply of a canary. An observation gets extra time, and EndCanary cancels it,
// so that neither a rollback nor the next edit waits.
func (f *Fleet) canaryContext(ctx context.Context, run *canaryRun, observes bool) (context.Context, context.CancelFunc) {
	if !observes {
		return context.WithTimeout(ctx, f.settings.Timeout)
	}

	ctx, cancel := context.WithTimeout(ctx, f.settings.Timeout+api.ControlTime+api.ObservationTime)
	f.mu.Lock()
	defer f.mu.Unlock()
	run.observationEnded = ctx.Done()
	run.interrupt = cancel
	if f.canary != run {
		cancel()
	}
	return ctx, cancel
}

// AwaitObservation returns when the pod is not observing traffic for this term, or when ctx ends. Its agent does not
// verify its state during that time, so ReadState could time out.
func (f *Fleet) AwaitObservation(ctx context.Context, pod Pod) {
	var ended <-chan struct{}
	f.mu.Lock()
	if f.canary != nil && f.canary.Pod.UID == pod.UID {
		ended = f.canary.observationEnded
	}

	f.mu.Unlock()
	if ended == nil {
		return
	}

	select {
	case <-ended:
	case <-ctx.Done():
	}
}

// passed returns the result of a canary that the agent has committed. seen is nil if it has not observed traffic.
func (c *Canary) passed(seen *api.Observation) fencing.CanaryResult {
	slow := fmt.Sprintf("; responses that take longer than %s are not observed", api.MaxObservedLatency)
	result := fencing.CanaryResult{Outcome: fencing.CanaryPassed}
	switch {
	case seen != nil:
		result.Detail = fmt.Sprintf("%d requests were observed", seen.Requests) + slow
	case c.Unobserved != "":
		result.Detail = "no requests were observed, because " + c.Unobserved
	default:
		result.Detail = "no requests were observed, because the pod has reported too little traffic" + slow
	}
	return result
}

// lockedOut returns the result of a trial in which the pod refused its traffic. Only the second one rejects the template,
// because traffic can also change by chance.
func (c *Canary) lockedOut(seen *api.Observation) fencing.CanaryResult {
	result := fencing.CanaryResult{
		Outcome: fencing.CanaryRejected, Reason: fencing.CanaryTrafficRefused,
		Lockout: fencing.Lockout{PodUID: c.Pod.UID, UsualShare: seen.Usual.Share, UsualRate: seen.Usual.Rate, Share: seen.Share},
	}
	if c.Earlier.IsZero() {
		result.Outcome = fencing.CanaryUndecided
	}
	return result
}
