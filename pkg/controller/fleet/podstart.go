package fleet

import (
	"cmp"
	"context"
	"errors"
	"time"

	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/internal/agent/api"
	"github.com/holdfast-project/holdfast/internal/agent/client"
	"github.com/holdfast-project/holdfast/internal/checkpoint"
	"github.com/holdfast-project/holdfast/internal/selection"
)

const (
	// rejectedRetryDelay is the retry delay for a pod whose HAProxy rejected the checkpoint. An
	// immediate retry would be rejected again.
	rejectedRetryDelay = time.Minute
	// resolveInterval is the polling interval for a pod whose apply got no response or scheduled a
	// reload.
	resolveInterval = 500 * time.Millisecond
	// resolveTimeout limits that polling. It equals the client's timeout for an apply, after which
	// any work that the agent started has finished.
	resolveTimeout = client.ApplyTimeout
)

// podStart tracks the start of one pod from a checkpoint.
type podStart struct {
	// began is when the apply was sent, or zero if none is in flight.
	began time.Time
	// retryAfter is the earliest time for another attempt. It is cleared when one of the pod's
	// containers restarts.
	retryAfter time.Time
	// refusal is the reason why the last start failed. It is cleared once it has been reported.
	refusal *selection.Refusal
}

// errStateChanged means that the pod is not in the state that the apply expected, or that an apply
// without a response had no effect.
var errStateChanged = errors.New("the pod is not in the expected state")

// errReloadPending means that the pod accepted the output but has not loaded it yet.
var errReloadPending = errors.New("the reload is still pending")

// podsToStart returns the bootstrap pods that can be started now, and the time until the next one
// can be retried.
func (f *Fleet) podsToStart(bootstrap []observation) (due []observation, wait time.Duration) {
	f.mu.Lock()
	defer f.mu.Unlock()
	wait = idleInterval
	for _, o := range bootstrap {
		m := f.members[o.pod.UID]
		switch {
		case m == nil || !m.start.began.IsZero():
		case time.Until(m.start.retryAfter) > 0:
			wait = min(wait, time.Until(m.start.retryAfter))
		default:
			due = append(due, o)
		}
	}
	return due, wait
}

// takeStartFailures returns and clears the refusals of failed starts.
func (f *Fleet) takeStartFailures() (refusals []*selection.Refusal) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, m := range f.members {
		if m.start.refusal != nil {
			refusals = append(refusals, m.start.refusal)
			m.start.refusal = nil
		}
	}
	return refusals
}

// launchStart starts one pod in a new goroutine, unless recovery has been stopped. It reports
// whether it did. The apply is canceled only if the pod is removed or the term ends.
func (f *Fleet) launchStart(ctx context.Context, o observation, d *decision) bool {
	if !f.applies.TryAcquire(1) {
		return false // another attempt is triggered when an in-flight start finishes
	}
	f.mu.Lock()
	m := f.members[o.pod.UID]
	if m == nil || f.recoveryCtx.Err() != nil {
		f.mu.Unlock()
		f.applies.Release(1)
		return false
	}
	m.start.began = time.Now()
	f.mu.Unlock()
	f.workers.Go(func() {
		err := f.startPod(m.ctx, o, d)
		f.applies.Release(1)
		var refusal *selection.Refusal
		if m.ctx.Err() == nil {
			refusal = f.handleStartResult(ctx, o.pod, d, err)
		}
		f.mu.Lock()
		m.start = podStart{refusal: refusal}
		if refusal != nil {
			m.start.retryAfter = time.Now().Add(retryDelayFor(refusal))
		}
		f.mu.Unlock()
		f.Wake()
	})
	return true
}

// startPod applies the checkpoint to one bootstrap pod. The request requires the pod to have no
// plan and no token. It also requires the bootstrap phase, which distinguishes a new pod from one
// that lost its state.
//
// If the apply gets no response or schedules a reload, startPod polls the pod until the result is
// known, because no new intent may be recorded until then.
func (f *Fleet) startPod(ctx context.Context, observed observation, d *decision) error {
	if err := d.checkStreams(observed.state); err != nil {
		return err
	}
	request := f.newApplyRequest(d.Prepared, observed.state, d.epoch)
	request.Manifest.ExpectedPhase = api.PhaseBootstrap
	callCtx, cancel := context.WithTimeout(ctx, f.settings.Timeout)
	defer cancel()
	var applied applyResult
	response, err := f.deps.Agents.Apply(callCtx, f.target(observed.pod), request)
	if err == nil {
		applied, err = d.parseResponse(observed.pod, response)
	} else if callCtx.Err() != nil {
		// After a timeout the pod may have received the request, whatever error the client
		// returned.
		err = &client.NoResponseError{Pod: observed.pod.Name, Err: err}
	}
	first := err
	for began := time.Now(); ; {
		switch _, unanswered := errors.AsType[*client.NoResponseError](err); {
		case !unanswered && !applied.isScheduled():
			return err
		case ctx.Err() != nil, time.Since(began) >= resolveTimeout:
			return cmp.Or(first, err)
		}
		applied, err = f.resolveApply(ctx, observed, d.Prepared)
	}
}

// resolveApply reads the pod's state to determine the result of an apply. If the result is not known yet, it waits for
// resolveInterval and returns a client.NoResponseError.
func (f *Fleet) resolveApply(ctx context.Context, observed observation, o *Prepared) (applyResult, error) {
	callCtx, cancel := context.WithTimeout(ctx, f.settings.Timeout)
	defer cancel()
	state, err := f.deps.Agents.State(callCtx, f.target(observed.pod), verifiedState)
	if err == nil {
		result, found, err := o.resultFromState(observed.pod, state)
		switch refusal := o.rejectionFromState(state, observed.state.LastApply); {
		case found && !result.isScheduled():
			return result, err
		case !found && refusal != nil:
			return result, refusal
		case !found:
			return result, errStateChanged
		}
	}
	select {
	case <-ctx.Done():
	case <-time.After(resolveInterval):
	}
	return applyResult{}, &client.NoResponseError{Pod: observed.pod.Name, Err: cmp.Or(err, errReloadPending)}
}

// handleStartResult logs and counts the result of startPod and converts an error into a refusal.
// It raises the term's epoch if the pod reported a floor.
func (f *Fleet) handleStartResult(ctx context.Context, pod Pod, d *decision, err error) *selection.Refusal {
	logger := klog.LoggerWithValues(klog.FromContext(ctx), "pod", pod.Name, "plan", d.Plan.ID)
	if err == nil {
		f.metrics.Starts.WithLabelValues("started").Inc()
		logger.Info("Started a pod from a checkpoint", "checksum", d.Checksum())
		return nil
	}
	outcome := "failed"
	refusal := pod.newRefusal(checkpoint.ReasonPodNotStarted, "The controller retries automatically. Check the agent's log",
		"applying the checkpoint failed: %s", truncateDetail(d.redactError(err, describeError(err))))
	var rejected *rejectedError
	var unanswered *client.NoResponseError
	var conflict *client.ConflictError
	floor, outranked := f.floorFromError(err, d.epoch)
	switch {
	case errors.As(err, &rejected):
		outcome = "rejected"
		refusal = d.rejectionRefusal(pod, rejected)
	case lacksEndpoints(err):
		refusal.Reason = checkpoint.ReasonEndpointsUnavailable
		refusal.Remedy = remedyEndpoints
	case outranked:
		refusal = pod.newRefusal(checkpoint.ReasonEpochOutranked, "The controller retries with a higher epoch. If that does not help, delete the pod",
			"expected an epoch of at most %d, found %d", f.deps.Term.Epoch(), floor)
		refusal.Transient = f.raiseEpoch(ctx, floor)
	case errors.Is(err, errStateChanged), errors.As(err, &conflict):
		refusal = pod.newRefusal(checkpoint.ReasonPodMoved, "The controller reads its state again and retries automatically", "its state changed before the checkpoint was applied")
		refusal.Transient = true
	case errors.As(err, &unanswered):
		refusal = pod.newRefusal(checkpoint.ReasonPodNotStarted, pod.forceDeleteAdvice(),
			"no response to the request to apply the checkpoint: %s", describeError(unanswered.Err))
	}
	refusal.Checksum = d.Checksum()
	f.metrics.Starts.WithLabelValues(outcome).Inc()
	if refusal.Transient {
		logger.Info("Skipped starting a pod from a checkpoint", "reason", refusal.Reason, "err", refusal.Message)
	} else {
		logger.Error(refusal, "Could not start a pod from a checkpoint")
	}
	return refusal
}

// rejectionRefusal returns the refusal for a pod whose HAProxy rejected the checkpoint.
func (o *Prepared) rejectionRefusal(pod Pod, rejected *rejectedError) *selection.Refusal {
	r := pod.newRefusal(checkpoint.ReasonPodRejected, "Check the HAProxy log in the pod. The pod stays NotReady and is retried after a minute, or when it restarts",
		"HAProxy rejected the checkpoint: %s", Truncate(o.redact(selection.SummarizeAlerts(rejected.detail.Message)), maxVerdictBytes))
	r.Checksum = o.Checksum()
	r.Pods = []string{pod.Name}
	return r
}
