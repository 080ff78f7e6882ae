package fleet

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/client"
	"github.com/holdfast-project/holdfast/internal/stored/selection"
	"github.com/holdfast-project/holdfast/internal/util/textutil"
	"github.com/holdfast-project/holdfast/internal/util/wakeup"
)

// This file starts bootstrap pods from a checkpoint that package recovery has chosen:
//
//  1. LaunchStart takes a slot of Fleet.applies, so that StopRecovery waits for the start.
//  2. startPod sends the checkpoint, and polls the pod if the response does not show the result.
//  3. handleStartResult turns a failure into a refusal, which recovery collects with TakeStartFailures.

const (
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

// RecoveryContext returns a context that StopRecovery cancels.
func (f *Fleet) RecoveryContext() context.Context { return f.recoveryCtx }

// LastDeployment returns the time of the last Deploy, or zero, and whether all pods have ever run one deployed output.
func (f *Fleet) LastDeployment() (at time.Time, converged bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.deployedAt, f.converged != nil
}

// Member describes a discovered pod.
type Member struct {
	Pod Pod
	// Age is the time since the term discovered the pod, and NotReadyFor the time since it was marked not Ready.
	Age, NotReadyFor time.Duration
	// StartBegan is zero unless a start is in flight. RetryAfter is the earliest time for another one.
	StartBegan, RetryAfter time.Time
}

// Members returns the discovered pods by UID.
func (f *Fleet) Members() map[string]Member {
	f.mu.Lock()
	defer f.mu.Unlock()
	all := make(map[string]Member, len(f.members))
	for uid, m := range f.members {
		all[uid] = Member{
			Pod:         m.pod,
			Age:         time.Since(m.discoveredAt),
			NotReadyFor: m.notReadyFor(),
			StartBegan:  m.start.began,
			RetryAfter:  m.start.retryAfter,
		}
	}
	return all
}

// Start is a request to apply a checkpoint to a bootstrap pod, provided that the pod's state has not changed since
// State was read.
type Start struct {
	Pod    Pod
	State  *api.State
	Output *Prepared
	// Epoch is the result of CurrentEpoch from before State was read.
	Epoch uint64
	// Done receives nil or the reason for a failure, unless the pod is gone. It returns the delay before another start.
	Done func(*selection.Refusal) time.Duration
}

// TakeStartFailures returns and clears the refusals of failed starts.
func (f *Fleet) TakeStartFailures() (refusals []*selection.Refusal) {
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

// LaunchStart starts one pod in a new goroutine, unless recovery has been stopped. It reports
// whether it did. The apply is canceled only if the pod is removed or the term ends.
func (f *Fleet) LaunchStart(ctx context.Context, s Start) bool {
	if !f.applies.TryAcquire(1) {
		return false // another attempt is triggered when an in-flight start finishes
	}

	f.mu.Lock()
	m := f.members[s.Pod.UID]
	if m == nil || f.recoveryCtx.Err() != nil {
		f.mu.Unlock()
		f.applies.Release(1)
		return false
	}

	m.start.began = time.Now()
	podCtx := m.ctx
	f.mu.Unlock()
	f.workers.Go(func() {
		err := f.startPod(podCtx, s)
		f.applies.Release(1)
		var ended podStart
		if podCtx.Err() == nil {
			ended.refusal = f.handleStartResult(ctx, s, err)
			ended.retryAfter = time.Now().Add(s.Done(ended.refusal))
		}

		f.mu.Lock()
		m.start = ended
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
func (f *Fleet) startPod(ctx context.Context, s Start) error {
	request := f.newApplyRequest(s.Output, s.State, s.Epoch)
	request.Manifest.ExpectedPhase = api.PhaseBootstrap
	callCtx, cancel := context.WithTimeout(ctx, f.settings.Timeout)
	defer cancel()
	var applied applyResult
	response, err := f.deps.Agents.Apply(callCtx, f.target(s.Pod), request)
	if err == nil {
		applied, err = s.Output.parseResponse(s.Pod, response)
	} else if callCtx.Err() != nil {
		// After a timeout the pod may have received the request, whatever error the client
		// returned.
		err = &client.NoResponseError{Pod: s.Pod.Name, Err: err}
	}

	applyErr := err
	began := time.Now()
	for isUnresolved(applied, err) {
		if ctx.Err() != nil || time.Since(began) >= resolveTimeout {
			return cmp.Or(applyErr, err)
		}

		applied, err = f.resolveApply(ctx, s)
	}
	return err
}

// isUnresolved reports whether an apply may still take effect, because it got no response or scheduled a reload.
func isUnresolved(applied applyResult, err error) bool {
	_, unanswered := errors.AsType[*client.NoResponseError](err)
	return unanswered || applied.isScheduled()
}

// resolveApply reads the pod's state to determine the result of an apply. If the result is not known yet, it waits for
// resolveInterval and returns a client.NoResponseError.
func (f *Fleet) resolveApply(ctx context.Context, s Start) (applyResult, error) {
	callCtx, cancel := context.WithTimeout(ctx, f.settings.Timeout)
	defer cancel()
	state, err := f.deps.Agents.State(callCtx, f.target(s.Pod), verifiedState)
	if err == nil {
		result, found, err := s.Output.resultFromState(s.Pod, state)
		if !found {
			rejection := s.Output.rejectionFromState(state, s.State.LastApply)
			return result, cmp.Or(rejection, errStateChanged)
		}
		if !result.isScheduled() {
			return result, err
		}
	}

	wakeup.Sleep(ctx, resolveInterval, nil)
	return applyResult{}, &client.NoResponseError{Pod: s.Pod.Name, Err: cmp.Or(err, errReloadPending)}
}

// handleStartResult logs the result of startPod and converts an error into a refusal.
// If the pod refused the apply because it requires a higher epoch, it raises the term's epoch.
func (f *Fleet) handleStartResult(ctx context.Context, s Start, err error) *selection.Refusal {
	pod := s.Pod
	logger := klog.LoggerWithValues(klog.FromContext(ctx), "pod", pod.Name, "plan", s.Output.PlanID())
	if err == nil {
		logger.Info("Started a pod from a checkpoint", "checksum", s.Output.Checksum())
		return nil
	}

	refusal := pod.NewRefusal(selection.CausePodNotStarted, "The controller retries automatically. Check the agent's log",
		"applying the checkpoint failed: %s", TruncateDetail(s.Output.redactError(err, DescribeError(err))))
	var rejected *rejectedError
	var unanswered *client.NoResponseError
	var conflict *client.ConflictError
	floor, outranked := f.floorFromError(err, s.Epoch)
	switch {
	case errors.As(err, &rejected):
		refusal = s.Output.rejectionRefusal(pod, rejected)
	case lacksEndpoints(err):
		refusal.Cause = selection.CauseEndpointsUnavailable
		refusal.Remedy = RemedyEndpoints
	case outranked:
		const remedy = "The controller retries with a higher epoch. If that does not help, delete the pod"
		refusal = pod.NewRefusal(selection.CauseEpochOutranked, remedy,
			"expected an epoch of at most %d, found %d", f.deps.Term.Epoch(), floor)
		refusal.Transient = f.raiseEpoch(ctx, floor)
	case errors.Is(err, errStateChanged), errors.As(err, &conflict):
		refusal = pod.NewRefusal(selection.CausePodMoved, "The controller reads its state again and retries automatically",
			"its state changed before the checkpoint was applied")
		refusal.Transient = true
	case errors.As(err, &unanswered):
		refusal = pod.NewRefusal(selection.CausePodNotStarted, pod.ForceDeleteAdvice(),
			"no response to the request to apply the checkpoint: %s", DescribeError(unanswered.Err))
	}

	refusal.Checksum = s.Output.Checksum()
	if refusal.Transient {
		logger.Info("Skipped starting a pod from a checkpoint", "reason", refusal.Reason(), "err", refusal.Message)
	} else {
		logger.Error(refusal, "Could not start a pod from a checkpoint")
	}
	return refusal
}

// rejectionRefusal returns the refusal for a pod whose HAProxy rejected the checkpoint.
func (o *Prepared) rejectionRefusal(pod Pod, rejected *rejectedError) *selection.Refusal {
	const remedy = "Check the HAProxy log in the pod. The pod stays NotReady and is retried after a minute, or when it restarts"
	alerts := textutil.Truncate(o.redact(selection.SummarizeAlerts(rejected.detail.Message)), MaxVerdictBytes)
	r := pod.NewRefusal(selection.CausePodRejected, remedy, "HAProxy rejected the checkpoint: %s", alerts)
	r.Checksum = o.Checksum()
	r.Pods = []string{pod.Name}
	return r
}

// NewRefusal returns a refusal whose message starts with the pod's name.
func (p Pod) NewRefusal(cause selection.Cause, remedy, format string, args ...any) *selection.Refusal {
	return &selection.Refusal{Cause: cause, Remedy: remedy, Message: "pod " + p.Name + ": " + fmt.Sprintf(format, args...)}
}

// CheckMatches returns a refusal unless the configured pod runs exactly this output.
func (o *Prepared) CheckMatches(pod Pod, s *api.State) *selection.Refusal {
	if diff := o.PlanIdentity().difference(s); diff != "" {
		return pod.NewRefusal(selection.CausePodOnAnotherPlan,
			fmt.Sprintf("Fix rendering. Delete pod %s only if you know that its configuration is wrong", pod.Name), "%s", diff)
	}
	if diff := o.fileDifference(s.Files); diff != "" {
		return pod.NewRefusal(selection.CausePodFilesDiffer,
			fmt.Sprintf("Fix rendering, or delete pod %s once the other pods can handle its traffic", pod.Name), "%s", diff)
	}
	return nil
}

// CheckNotRejected returns a refusal if the pod's last apply is a rejection of this output.
func (o *Prepared) CheckNotRejected(pod Pod, s *api.State) *selection.Refusal {
	if rejected, ok := errors.AsType[*rejectedError](o.rejectionFromState(s, nil)); ok {
		return o.rejectionRefusal(pod, rejected)
	}
	return nil
}
