package fleet

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-project/holdfast/internal/agent/client"
	"github.com/holdfast-project/holdfast/internal/checkpoint"
	"github.com/holdfast-project/holdfast/internal/fencing"
	"github.com/holdfast-project/holdfast/internal/haproxycheck"
	"github.com/holdfast-project/holdfast/internal/selection"
)

const (
	// minRehearsalInterval is the minimum time between two rehearsals, because each one reads all
	// stored objects. It is also the delay before a term's first rehearsal.
	minRehearsalInterval = 5 * time.Second
	// checkpointGrace is the time that pods and the publisher may normally take from a deployment
	// to its checkpoint, in addition to Settings.PublishInterval.
	checkpointGrace = 10 * time.Second
)

// Rehearse runs dry runs of recovery until ctx is canceled at the end of the term. Each one
// determines whether a replacement pod would start if rendering failed now. Call it in a separate
// goroutine from Run, so that it never delays a deployment or a recovery.
func (f *Fleet) Rehearse(ctx context.Context) {
	defer f.metrics.Ready.Reset()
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
		case <-f.podsChanged:
		case <-f.deps.Promoted:
		case <-time.After(delay - minRehearsalInterval):
		}
		delay = f.rehearseOnce(ctx)
	}
}

// rehearseOnce runs the recovery checks without applying anything and records the result. It
// returns the time until the next rehearsal if nothing changes.
func (f *Fleet) rehearseOnce(ctx context.Context) time.Duration {
	// 1. Determine what recovery would do with the current pods and stored objects.
	fleet := f.observePods(ctx, f.rehearsalOptions())
	result, err := f.dryRunRecovery(ctx, fleet)
	refusal, refused := errors.AsType[*selection.Refusal](err)
	if ctx.Err() != nil || err != nil && !refused {
		return f.settings.DriftInterval // a fenced term shuts itself down
	}

	// 2. Keep the previous result if the refusal is transient, for example because a pod is
	//    starting or the checkpoint of a recent deployment is not yet overdue.
	if !refused {
		f.refusedSince = time.Time{}
	} else if wait := f.untilOverdue(); wait > 0 || refusal.Transient || refusal.Reason == checkpoint.ReasonSnapshotChanged {
		return max(wait, minRehearsalInterval)
	}

	// 3. Record the result. A read error or an incomplete check makes it Unknown, because another
	//    leader might succeed.
	result.Ignored = describeIgnored(fleet)
	result.Since = time.Now().UTC().Truncate(time.Second)
	result.Epoch = f.deps.Term.Epoch()
	if refused {
		refusal.Remedy = f.rehearsalRemedy(refusal)
		result.Answer = fencing.RehearsalFalse
		result.Reason = string(refusal.Reason)
		result.Pods = refusal.Pods
		result.Checksum = refusal.Checksum
		result.Message = Truncate(refusal.Text()+formatOtherRefusals(refusal), MaxNoteBytes)
		switch refusal.Reason {
		case checkpoint.ReasonIntentUnreadable, checkpoint.ReasonStoreUnreadable, checkpoint.ReasonGateUnknown:
			result.Answer = fencing.RehearsalUnknown
		}
	}
	if refused && refusal.Unrestorable {
		f.deps.Sink.OnStoredOutputChecked(refusal.Error())
	} else if result.Answer != fencing.RehearsalUnknown && result.Reason != string(checkpoint.ReasonNoIntent) {
		f.deps.Sink.OnStoredOutputChecked("") // pods and HAProxy are checked after the stored objects
	}
	switch result.Answer {
	case fencing.RehearsalTrue:
		f.metrics.Ready.WithLabelValues().Set(1)
	case fencing.RehearsalFalse:
		f.metrics.Ready.WithLabelValues().Set(0)
	default:
		f.metrics.Ready.Reset()
	}
	f.deps.Sink.OnRehearsal(result)
	return f.settings.DriftInterval
}

// rehearsalOptions lets the agents rely on their last drift check. Drift checks begin with the term's first deployment.
func (f *Fleet) rehearsalOptions() client.StateOptions {
	f.mu.Lock()
	defer f.mu.Unlock()
	options := verifiedState
	if f.deployed != nil {
		options.MaxAge = f.settings.DriftInterval + callTimeout // the next check may be about to end
	}
	return options
}

// untilOverdue returns how much longer a refusal may be attributed to a deployment in progress instead of being
// reported. That period ends when the last deployment should have reached the pods and been stored as a checkpoint. If
// deployments keep arriving, it ends once rehearsals have been refused for the same length of time.
func (f *Fleet) untilOverdue() time.Duration {
	if f.refusedSince.IsZero() {
		f.refusedSince = time.Now()
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	grace := f.settings.PublishInterval + checkpointGrace
	return min(time.Until(f.deployedAt.Add(grace)), time.Until(f.refusedSince.Add(grace)))
}

// dryRunRecovery returns a positive result if a replacement pod would start now. The message lists
// any caveats, such as objects that could not be read, after "; but ", which kubectl-retained
// looks for. The error is a *selection.Refusal or wraps fencing.ErrFenced.
func (f *Fleet) dryRunRecovery(ctx context.Context, fleet []observation) (fencing.Rehearsal, error) {
	d, err := f.selectCheckpoint(ctx, fleet, haproxycheck.Rehearsal)
	if err != nil {
		return fencing.Rehearsal{}, err
	}
	if refusal := f.checkSenders(d.Prepared); refusal != nil {
		return fencing.Rehearsal{}, refusal
	}
	fleet = slices.DeleteFunc(slices.Clone(fleet), func(o observation) bool { return o.state == nil }) // ignored pods
	samplePod := ""                                                                                    // any pod can serve as a model for the replacement
	for _, o := range fleet {
		// If a bootstrap pod has rejected the checkpoint, the next pod would reject it too.
		if rejected, ok := errors.AsType[*rejectedError](d.rejectionFromState(o.state, nil)); ok && o.state.IsBootstrap() {
			return fencing.Rehearsal{}, d.rejectionRefusal(o.pod, rejected)
		}
		samplePod = max(samplePod, o.pod.Name)
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	pending, readErr := f.checkPendingPods(ctx)
	refusal := pending
	if samplePod != "" {
		// While other pods are running, a pending pod is only a caveat. A replacement would get
		// the capacity of the pod it replaces.
		refusal, err = f.checkPodCreation(ctx, samplePod)
		readErr = errors.Join(readErr, err)
	}
	result := fencing.Rehearsal{Answer: fencing.RehearsalTrue, Reason: string(checkpoint.ReasonRecoverable), Checksum: d.Checksum()}
	caveat := ""
	switch {
	case refusal != nil:
		refusal.Checksum = d.Checksum()
		return fencing.Rehearsal{}, refusal
	case pending != nil:
		result.Pods = pending.Pods
		caveat = "; but " + pending.Message
	case readErr != nil:
		caveat = "; but checking whether they can be created failed: " + truncateDetail(readErr.Error())
	case samplePod == "":
		caveat = "; but no pod is running, so it is unknown whether pods can be created"
	}
	result.Message = "Replacement pods would be started from checkpoint " + checkpoint.ViewName(d.choice.Name) + caveat
	if pods, text := d.findVersionMismatch(fleet); len(pods) > 0 {
		result.Reason = string(checkpoint.ReasonHAProxyDiffers)
		result.Pods = pods
		result.Message = text + caveat
	}
	return result, nil
}

// findVersionMismatch returns up to maxListedPods pods whose HAProxy version differs from the
// controller's, and a message. Those pods may reject an output that passed the check. The build
// suffix of the controller's version is ignored.
func (d *decision) findVersionMismatch(fleet []observation) (pods []string, text string) {
	controllerVersion, _, _ := strings.Cut(d.haproxyVersion, "-")
	podVersions := map[string]string{}
	for _, o := range fleet {
		if version := o.state.HAProxy.Version; version != "" && version != controllerVersion {
			podVersions[o.pod.Name] = version
		}
	}
	if len(podVersions) == 0 {
		return nil, ""
	}
	pods = slices.Sorted(maps.Keys(podVersions))
	return pods[:min(len(pods), maxListedPods)], fmt.Sprintf("%d of %d pods run a different HAProxy version than the controller, which validates outputs with %s: %s runs %s",
		len(pods), len(fleet), controllerVersion, pods[0], podVersions[pods[0]])
}

// SetBlocked reports whether rendering is blocked. Unlike SetRenderError, it also applies to a term that has
// deployed. A change triggers a rehearsal.
func (f *Fleet) SetBlocked(blocked bool) {
	if f.blocked.Swap(blocked) != blocked {
		f.podsChanged.Raise()
	}
}

// isBlocked is also true while a new leader searches for an invalid input.
func (f *Fleet) isBlocked() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.blocked.Load() || f.renderErr != nil
}

// rehearsalRemedy returns the advice for a refused rehearsal. The remedy of a refusal assumes that rendering fails.
// While rendering works, the leader resolves many refusals by itself.
func (f *Fleet) rehearsalRemedy(refusal *selection.Refusal) string {
	if f.isBlocked() {
		return refusal.Remedy
	}
	switch refusal.Reason {
	case checkpoint.ReasonNoIntent, checkpoint.ReasonNoCheckpoint, checkpoint.ReasonIntentOutranCheckpoint, checkpoint.ReasonCheckpointUnacknowledged:
		return "The leader stores a checkpoint after a pod has applied the output. If this persists, check that a proxy pod is running, and check the template's Retained condition"
	case checkpoint.ReasonCheckpointDamaged, checkpoint.ReasonCheckpointUnknown, checkpoint.ReasonPointerUntrusted:
		return "The leader stores the checkpoint again. If this persists, check the template's Retained condition"
	case checkpoint.ReasonPodOnAnotherPlan, checkpoint.ReasonPodFilesDiffer, checkpoint.ReasonPodDisowned:
		return "The leader applies the current output to the pod. If this persists, check the template's DeploymentFailed events"
	}
	return refusal.Remedy
}
