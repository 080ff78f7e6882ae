package recovery

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/util/wait"

	"github.com/holdfast-project/holdfast/internal/endpoints"
	"github.com/holdfast-project/holdfast/internal/haproxy/check"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
	"github.com/holdfast-project/holdfast/internal/stored/selection"
	"github.com/holdfast-project/holdfast/internal/util/textutil"
	"github.com/holdfast-project/holdfast/pkg/controller/fleet"
)

const (
	// minRehearsalInterval is the minimum time between two rehearsals, because each one lists all
	// stored objects. It is also the delay before a term's first rehearsal.
	minRehearsalInterval = 5 * time.Second
	// observeInterval is how often Observe discovers the pods.
	observeInterval = time.Second
	// checkpointGrace is the time that pods and the publisher may normally take from a deployment
	// to its checkpoint, in addition to Config.PublishInterval.
	checkpointGrace = 10 * time.Second
	// checkDelayFactor times the duration of a rehearsal's HAProxy check is the delay before the next one, up to
	// maxCheckDelay. Loading thousands of certificates takes seconds.
	checkDelayFactor = 200
	maxCheckDelay    = 15 * time.Minute
)

// rehearsed holds the results that a rehearsal passes to the next one.
type rehearsed struct {
	target *fleet.Prepared
	// verdict is that of the last check that was not preempted.
	verdict   check.Verdict
	nextCheck time.Time
}

func (s *rehearsed) prepare(output *checkpoint.Output) (_ *fleet.Prepared, err error) {
	if s.target == nil || s.target.Output != output {
		s.target, err = prepareCheckpoint(output, s.target)
	}
	return s.target, err
}

// checkAtBoundedRate is like Config.Check, but repeats a Valid verdict until the next check is due. It does so only
// while this term renders and deploys, because the term has then validated the intended output with the same HAProxy.
func (r *Recovery) checkAtBoundedRate(ctx context.Context, output *checkpoint.Output, priority check.Priority) (check.Verdict, error) {
	last := &r.rehearsed
	deployedAt, _ := r.fleet.LastDeployment()
	deploys := !deployedAt.IsZero() && !r.blocked.Load()
	began := time.Now()
	if deploys && last.verdict.Outcome == check.Valid && began.Before(last.nextCheck) {
		return last.verdict, nil
	}
	verdict, err := r.config.Check(ctx, output, priority)
	if err == nil {
		last.nextCheck = began.Add(min(checkDelayFactor*time.Since(began), maxCheckDelay))
		last.verdict = verdict
	}
	return verdict, err
}

// Rehearse runs dry runs of recovery until ctx is canceled at the end of the term. Each one
// determines whether a replacement pod would start if rendering failed now. Call it in a separate
// goroutine from Run, so that it never delays a deployment or a recovery.
func (r *Recovery) Rehearse(ctx context.Context) {
	defer r.metrics.Ready.Reset()
	delay := minRehearsalInterval // use a timer for the first rehearsal, because an empty fleet never changes
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(minRehearsalInterval):
		}
		select {
		case <-ctx.Done():
			return
		case <-r.changed:
		case <-r.config.Promoted:
		case <-time.After(delay - minRehearsalInterval):
		}
		delay = r.rehearseOnce(ctx)
	}
}

// Observe replaces Run and Rehearse for a read-only Fleet. It rehearses recovery until ctx is canceled, starting at once.
func (r *Recovery) Observe(ctx context.Context) {
	r.fleet.SyncMembers(ctx)
	var discovery sync.WaitGroup
	defer discovery.Wait()
	discovery.Go(func() { wait.Until(func() { r.fleet.SyncMembers(ctx) }, observeInterval, ctx.Done()) })
	r.rehearseOnce(ctx)
	r.Rehearse(ctx)
}

// rehearseOnce runs the recovery checks without applying anything and records the result. It
// returns the time until the next rehearsal if nothing changes.
func (r *Recovery) rehearseOnce(ctx context.Context) time.Duration {
	// 1. Determine what recovery would do with the current pods and stored objects.
	observed := r.observePods(ctx, r.maxStateAge())
	result, err := r.dryRunRecovery(ctx, observed)
	refusal, refused := errors.AsType[*selection.Refusal](err)
	inconclusive := err != nil && !refused
	if ctx.Err() != nil || inconclusive {
		return r.config.DriftInterval // a fenced term shuts itself down
	}

	// 2. Keep the previous result if the refusal is transient, for example because a pod is
	//    starting or the checkpoint of a recent deployment is not yet overdue.
	if !refused {
		r.refusedSince = time.Time{}
	} else if wait := r.untilOverdue(); wait > 0 || refusal.Transient || refusal.Cause == selection.CauseSnapshotChanged {
		return max(wait, minRehearsalInterval)
	}

	// 3. Record the result. A read error or an incomplete check makes it Unknown, because another
	//    leader might succeed.
	result.Ignored = describeIgnored(observed)
	result.Since = time.Now().UTC().Truncate(time.Second)
	result.Epoch = r.config.Term.Epoch()
	if refused {
		refusal.Remedy = r.rehearsalRemedy(refusal)
		result.Answer = fencing.RehearsalFalse
		result.Reason = string(refusal.Reason())
		result.Pods = refusal.Pods
		result.Checksum = refusal.Checksum
		result.Message = textutil.Truncate(refusal.Text()+formatOtherRefusals(refusal), fleet.MaxNoteBytes)
		switch refusal.Cause {
		case selection.CauseIntentUnreadable, selection.CauseStoreUnreadable, selection.CauseCheckUnfinished:
			result.Answer = fencing.RehearsalUnknown
		}
	}
	if refused && refusal.Unrestorable {
		r.config.Sink.OnStoredOutputChecked(refusal.Error())
	} else if result.Answer != fencing.RehearsalUnknown && result.Reason != string(fleetstatus.ReasonNoIntent) {
		r.config.Sink.OnStoredOutputChecked("") // pods and HAProxy are checked after the stored objects
	}
	switch result.Answer {
	case fencing.RehearsalTrue:
		r.metrics.Ready.WithLabelValues().Set(1)
	case fencing.RehearsalFalse:
		r.metrics.Ready.WithLabelValues().Set(0)
	default:
		r.metrics.Ready.Reset()
	}
	r.config.Sink.OnRehearsal(result)
	return r.config.DriftInterval
}

// maxStateAge lets the agents rely on their last drift check. Drift checks begin with the term's first deployment.
func (r *Recovery) maxStateAge() time.Duration {
	if deployedAt, _ := r.fleet.LastDeployment(); deployedAt.IsZero() {
		return 0
	}
	return r.config.DriftInterval + callTimeout // the next check may be about to end
}

// untilOverdue returns how much longer a refusal may be attributed to a deployment in progress instead of being
// reported. That period ends when the last deployment should have reached the pods and been stored as a checkpoint. If
// deployments keep arriving, it ends once rehearsals have been refused for the same length of time.
func (r *Recovery) untilOverdue() time.Duration {
	if r.refusedSince.IsZero() {
		r.refusedSince = time.Now()
	}
	deployedAt, _ := r.fleet.LastDeployment()
	grace := r.config.PublishInterval + checkpointGrace
	return min(time.Until(deployedAt.Add(grace)), time.Until(r.refusedSince.Add(grace)))
}

// dryRunRecovery returns a positive result if a replacement pod would start now. The message lists
// any caveats, such as objects that could not be read, after "; but ", which kubectl-retained
// looks for. The error is a *selection.Refusal or wraps fencing.ErrFenced.
func (r *Recovery) dryRunRecovery(ctx context.Context, observed []observation) (fencing.Rehearsal, error) {
	d, err := r.selectCheckpoint(ctx, observed, check.Rehearsal)
	if err != nil {
		return fencing.Rehearsal{}, err
	}
	if refusal := r.checkSenders(d.Prepared); refusal != nil {
		return fencing.Rehearsal{}, refusal
	}
	observed = slices.DeleteFunc(slices.Clone(observed), func(o observation) bool { return o.state == nil }) // ignored pods
	// Any pod can serve as a model for the replacement. Taking the last name keeps the message stable.
	samplePod := ""
	for _, o := range observed {
		// If a bootstrap pod has rejected the checkpoint, the next pod would reject it too.
		if refusal := d.CheckNotRejected(o.pod, o.state); refusal != nil && o.state.IsBootstrap() {
			return fencing.Rehearsal{}, refusal
		}
		samplePod = max(samplePod, o.pod.Name)
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	pending, readErr := r.checkPendingPods(ctx)
	refusal := pending
	if samplePod != "" {
		// While other pods are running, a pending pod is only a caveat. A replacement would get
		// the capacity of the pod it replaces.
		refusal, err = r.checkPodCreation(ctx, samplePod)
		readErr = errors.Join(readErr, err)
	}
	result := fencing.Rehearsal{Answer: fencing.RehearsalTrue, Reason: string(fleetstatus.ReasonRecoverable), Checksum: d.Checksum()}
	caveat := ""
	switch {
	case refusal != nil:
		refusal.Checksum = d.Checksum()
		return fencing.Rehearsal{}, refusal
	case pending != nil:
		result.Pods = pending.Pods
		caveat = "; but " + pending.Message
	case readErr != nil:
		caveat = "; but checking whether they can be created failed: " + fleet.TruncateDetail(readErr.Error())
	case samplePod == "":
		caveat = "; but no pod is running, so it is unknown whether pods can be created"
	}
	result.Message = "Replacement pods would be started from checkpoint " + checkpoint.ViewName(d.choice.Name) + caveat
	if pods, text := d.findVersionMismatch(observed); len(pods) > 0 {
		result.Reason = string(fleetstatus.ReasonHAProxyDiffers)
		result.Pods = pods
		result.Message = text + caveat
	}
	return result, nil
}

// findVersionMismatch returns up to maxListedPods pods whose HAProxy version differs from the
// controller's, and a message. Those pods may reject an output that passed the check. The build
// suffix of the controller's version is ignored.
func (d *decision) findVersionMismatch(observed []observation) (pods []string, text string) {
	controllerVersion, _, _ := strings.Cut(d.haproxyVersion, "-")
	podVersions := map[string]string{}
	for _, o := range observed {
		if version := o.state.HAProxy.Version; version != "" && version != controllerVersion {
			podVersions[o.pod.Name] = version
		}
	}
	if len(podVersions) == 0 {
		return nil, ""
	}
	pods = slices.Sorted(maps.Keys(podVersions))
	return pods[:min(len(pods), maxListedPods)], fmt.Sprintf("%d of %d pods run a different HAProxy version than the controller, which validates outputs with %s: %s runs %s",
		len(pods), len(observed), controllerVersion, pods[0], podVersions[pods[0]])
}

// SetBlocked reports whether rendering is blocked. Unlike SetRenderError, it also applies to a term that has
// deployed. A change triggers a rehearsal.
func (r *Recovery) SetBlocked(blocked bool) {
	if r.blocked.Swap(blocked) != blocked {
		r.changed.Raise()
	}
}

// rehearsalRemedy returns the advice for a refused rehearsal. The remedy of a refusal assumes that rendering fails.
// While rendering works, the leader resolves many refusals by itself.
func (r *Recovery) rehearsalRemedy(refusal *selection.Refusal) string {
	if r.blocked.Load() || r.cause() != nil {
		return refusal.Remedy
	}
	switch refusal.Cause {
	case selection.CauseNoIntent, selection.CauseNoCheckpoint, selection.CauseIntentOutranCheckpoint, selection.CauseCheckpointUnacknowledged:
		return "The leader stores a checkpoint after a pod has applied the output. If this persists, check that a proxy pod is running, and check the template's Retained condition"
	case selection.CauseCheckpointDamaged, selection.CauseCheckpointUnknown, selection.CausePointerUntrusted:
		return "The leader stores the checkpoint again. If this persists, check the template's Retained condition"
	case selection.CausePodOnAnotherPlan, selection.CausePodFilesDiffer, selection.CausePodDisowned:
		return "The leader applies the current output to the pod. If this persists, check the template's DeploymentFailed events"
	}
	return refusal.Remedy
}

// SetEndpointsProblem reports why no sender can read endpoints, or nil if one can. The beginning and the end of a
// problem trigger a rehearsal. Recovery itself ignores it, and lets each pod try.
func (r *Recovery) SetEndpointsProblem(problem error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	hadProblem := r.endpointsProblem != nil
	hasProblem := problem != nil
	if hasProblem != hadProblem {
		r.changed.Raise()
	}
	r.endpointsProblem = problem
}

// checkSenders returns a refusal if a new pod would get no endpoints for the output.
func (r *Recovery) checkSenders(o *fleet.Prepared) *selection.Refusal {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !endpoints.HasReferences(o.Configuration) || r.endpointsProblem == nil {
		return nil
	}
	return &selection.Refusal{Cause: selection.CauseEndpointsUnavailable, Checksum: o.Checksum(), Remedy: fleet.RemedyEndpoints,
		Message: "the output names Services, but no sender can read their endpoints: " + textutil.Truncate(r.endpointsProblem.Error(), fleet.MaxVerdictBytes)}
}
