package fleet

import (
	"context"
	"errors"
	"fmt"
	"time"

	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/client"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/util/backoff"
	"github.com/holdfast-project/holdfast/internal/util/textutil"
	"github.com/holdfast-project/holdfast/internal/util/wakeup"
)

// Each pod has one goroutine, its podWorker, which calls syncPod in a loop. An attempt to apply the deployed output
// ends in one of three ways, from which recordResult derives the time of the next sync:
//
//   - Confirmed: the pod has returned a receipt. It is left alone until the next output or drift check.
//   - Scheduled: the pod will reload later. It is polled until it has.
//   - Failed: the attempt is repeated after the delay that countFailure chooses.
//
// Every apply carries a token: the term's epoch and the output's sequence number. epoch.go explains a pod's floor.

const (
	// maxAttempts limits the immediate attempts when a pod's state keeps changing between the read
	// and the apply.
	maxAttempts = 3
	// initialRetryDelay is the delay after the first failure. It doubles up to the drift interval.
	initialRetryDelay = time.Second
)

// These constants control when to poll a pod that has a scheduled reload. The reload time comes
// from the pod's clock, which may be ahead or behind.
const (
	// followUpDelay is the approximate duration of a reload.
	followUpDelay = 100 * time.Millisecond
	// minFollowUp is the polling interval for an overdue reload, which may be waiting for an old
	// worker to exit.
	minFollowUp = 500 * time.Millisecond
	// maxFollowUp is the longest polling interval. It keeps a pod whose clock is ahead from
	// delaying a drain.
	maxFollowUp = 2 * time.Second
)

// errDrained means that an apply was not sent because the term is stopping.
var errDrained = errors.New("the term has been drained")

// errWithdrawn means that an apply was not sent because its output is being reverted.
var errWithdrawn = errors.New("the configuration has been withdrawn")

// announcement tracks the delivery of the term's epoch to one pod.
type announcement struct {
	acceptedEpoch uint64
	failures      int
	retryAt       time.Time
}

// podWorker is the state of the goroutine that syncs one pod. No other goroutine uses it, so it needs no lock.
type podWorker struct {
	// member is shared, so its fields require Fleet.mu.
	member *member
	wake   wakeup.Signal

	announcement announcement
	// unconfirmed are the outputs that the pod may have received, but has neither confirmed nor rejected, oldest first.
	unconfirmed []*Prepared
	// version is the HAProxy version in the pod's last state.
	version string
	// predictedState is the pod's expected state after the last apply, or nil if the state must be read.
	predictedState *api.State
	// verifiedAt is when the agent last verified all files. Runtime operations verify only the files
	// that they change, so they do not postpone the next drift check.
	verifiedAt time.Time
	// check is the drift check whose result has not been used yet, or nil.
	check *driftCheck
	// repairAttempted is true if the output was applied again because the pod reported an invariant violation.
	repairAttempted bool
	// minSequence is the lowest sequence that the pod still accepts after a canary. It is zero before the first one.
	minSequence uint64
	// needsApply forces an apply even if the pod runs the output. The apply raises the pod's token above that of a
	// canary request that got no response, so the pod rejects that request if it arrives late.
	needsApply bool
}

// runPodWorker keeps one pod on the deployed output until ctx is canceled.
func (f *Fleet) runPodWorker(ctx context.Context, w *podWorker) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-w.wake:
		case <-timer.C:
		}

		timer.Reset(f.syncPod(ctx, w))
	}
}

// syncPod announces the epoch to one pod and applies the deployed output if necessary. It returns
// the time until the pod needs to be synced again.
func (f *Fleet) syncPod(ctx context.Context, w *podWorker) time.Duration {
	m := w.member

	// 1. Announce the epoch before any apply, so that the pod rejects requests from earlier terms.
	//    This is best effort, because an apply carries the epoch too.
	pod, agentChanged := f.refreshPod(w)
	untilAnnouncement := f.ensureAnnounced(ctx, w, pod)

	// 2. Run a canary that is due. Otherwise use the latest deployed output and skip any earlier ones.
	f.mu.Lock()
	o := f.deployed
	wait := time.Until(m.nextSync)
	alreadyAttempted := m.attempted == o && !agentChanged
	var rejected *Prepared
	if alreadyAttempted && m.hasRejectedOutput() {
		rejected = o
	}

	run := f.takeCanary(m)
	holdsCanary := f.holdsCanary(pod)
	hasValidReceipt := m.confirmed && !agentChanged && !w.needsApply
	f.mu.Unlock()
	if run != nil {
		w.cancelDriftCheck()
		f.runCanary(ctx, w, pod, run, rejected)
		return untilAnnouncement
	}
	if o == nil || holdsCanary {
		return untilAnnouncement
	}

	// 3. Check a pod that has a receipt for drift, in the background. Any other pod is read again when its retry is due.
	var finishedCheck *driftCheck
	if hasValidReceipt {
		finishedCheck, wait = f.syncDriftCheck(ctx, w, pod)
	} else {
		w.cancelDriftCheck()
	}
	if alreadyAttempted && wait > 0 {
		return min(untilAnnouncement, wait)
	}

	// 4. Apply the output if the pod does not run it.
	result, err := f.applyOutput(ctx, w, pod, o, finishedCheck)
	if errors.Is(err, errDrained) || errors.Is(err, errWithdrawn) {
		return f.settings.DriftInterval // not a failure of the pod, so there is nothing to report
	}

	// 5. Report the result together with the output it refers to.
	wait = f.reportAttempt(ctx, w, ApplyReport{Pod: pod, Output: o}, result, err)
	return min(untilAnnouncement, wait)
}

// refreshPod returns the pod as it was last discovered. agentChanged means that it has restarted or has a new address
// since the last call. The worker then discards its announcement, predicted state and drift check.
func (f *Fleet) refreshPod(w *podWorker) (pod Pod, agentChanged bool) {
	f.mu.Lock()
	pod = w.member.pod
	agentChanged = w.member.agentChanged
	w.member.agentChanged = false
	f.mu.Unlock()
	if agentChanged {
		w.announcement = announcement{}
		w.predictedState = nil
		w.cancelDriftCheck()
	}
	return pod, agentChanged
}

// reportAttempt records and reports the results of applyOutput, and returns the time until the next sync.
func (f *Fleet) reportAttempt(ctx context.Context, w *podWorker, report ApplyReport, result applyResult, err error) time.Duration {
	// Holding the lock ensures that a pod is not reported after the Sink was told of its removal.
	f.mu.Lock()
	if ctx.Err() != nil {
		f.mu.Unlock()
		return 0 // the pod was removed or the term ended, so discard the result
	}

	report, wait := f.recordResult(w, report, result, err)
	f.deps.Sink.OnReport(report)
	f.updateProgress()
	f.mu.Unlock()
	f.logReport(ctx, report)
	return wait
}

// ensureAnnounced announces the epoch unless the pod has already accepted it. If the pod reports a floor, it raises the
// term's epoch. It returns the time until the next announcement may be needed.
func (f *Fleet) ensureAnnounced(ctx context.Context, w *podWorker, pod Pod) time.Duration {
	a := &w.announcement
	for range maxAttempts {
		epoch := f.CurrentEpoch(ctx)
		if a.acceptedEpoch == epoch {
			return f.settings.DriftInterval
		}
		if wait := time.Until(a.retryAt); wait > 0 {
			return wait
		}

		floor, err := announce(ctx, f.deps.Agents, f.target(pod), epoch)
		if err == nil {
			a.acceptedEpoch = epoch
			a.failures = 0
			continue
		}
		if floor == 0 {
			break // the failure is not about the epoch
		}

		// If the term's epoch has passed the floor in the meantime, another pod's worker has raised it, and the next
		// iteration announces it. A floor that equals the refused epoch is from another term; see floorFromError.
		outranked := floor == epoch || floor > f.deps.Term.Epoch()
		if outranked && !f.raiseEpoch(ctx, floor) {
			break
		}
	}

	a.failures++
	delay := f.retryDelay(a.failures)
	a.retryAt = time.Now().Add(delay)
	return delay
}

// applyOutput makes one pod run the output. The result holds either a receipt or the time of a scheduled reload.
// finishedCheck is a drift check that has just read the pod, or nil.
func (f *Fleet) applyOutput(ctx context.Context, w *podWorker, pod Pod, o *Prepared, finishedCheck *driftCheck) (applyResult, error) {
	ctx, cancel := context.WithTimeout(ctx, f.settings.Timeout)
	defer cancel()
	target := f.target(pod)

	f.mu.Lock()
	previous := w.member.attempted
	awaitsReload := previous == o && w.member.scheduled
	f.mu.Unlock()

	hadCanary := w.minSequence > 0
	isFirstAttempt := previous == nil && !hadCanary
	state, err := w.takeKnownState(finishedCheck, previous == o)
	if inherited := f.inherited.Load(); inherited != nil && isFirstAttempt {
		previous = inherited
		state, err = f.readInheritedState(ctx, w, target, inherited)
	}
	if err != nil {
		return applyResult{}, err
	}

	var lastErr error
	var earlierResult *api.Result // the pod's last apply result before the previous attempt
	for range maxAttempts {
		if state == nil {
			state, err = f.readVerifiedState(ctx, w, target, o)
			if err != nil {
				return applyResult{}, errors.Join(lastErr, err)
			}
		}

		w.noteUnconfirmed(o)

		// 1. Send nothing if the pod already has the output, from an earlier term or from an apply whose response was
		//    lost. If it violates an invariant, repair it once.
		applied, found, err := o.resultFromState(pod, state)
		hasOutput := found && !w.needsApply
		if hasOutput && applied.isScheduled() {
			w.repairAttempted = false
			return applied, err
		}

		needsNewOwnerOrToken := isTakeover(state, target) || o.missedReplaced(state) // only an apply changes these
		isCurrent := hasOutput && !needsNewOwnerOrToken
		if isCurrent && state.InvariantViolation == "" {
			w.repairAttempted = false
			// Keeping the state saves a request before the next output. A high count of old workers must be read
			// again instead, because they may have exited by then.
			if err == nil && !hasManyOldWorkers(state) {
				w.predictedState = state
			}
			return applied, err
		}

		isRepair := isCurrent && state.InvariantViolation != ""
		if isRepair && w.repairAttempted {
			return applyResult{}, fmt.Errorf("%w %q", errInvariantViolated, state.InvariantViolation)
		}

		// 2. Send nothing if HAProxy has rejected the output since it was last sent, or if it has been withdrawn.
		wasSent := awaitsReload || lastErr != nil
		if rejection := o.rejectionFromState(state, earlierResult); wasSent && rejection != nil {
			return applyResult{}, rejection
		}
		if f.isWithdrawn(o) {
			return applyResult{}, errWithdrawn
		}

		w.repairAttempted = w.repairAttempted || isRepair

		// 3. Apply the output. The agent treats the request as a compare-and-swap on its state.
		request, err := f.prepareApply(ctx, w, target, state, previous, o)
		if err != nil {
			return applyResult{}, err
		}
		if w.check != nil {
			w.check.overlapped = true
		}

		response, err := f.sendApply(ctx, target, request)
		if err == nil {
			return w.noteApplied(pod, target, o, state, response)
		}

		// 4. If the pod's state changed in the meantime, read it again and retry.
		if !f.shouldRetryApply(ctx, err, request.Manifest.Token.LeaderEpoch) {
			return applyResult{}, err
		}

		klog.FromContext(ctx).V(2).Info("Pod state changed before the apply, retrying", "pod", pod.Name, "err", err)
		lastErr = err
		earlierResult = state.LastApply
		state = nil
	}
	return applyResult{}, fmt.Errorf("gave up after %d attempts: %w", maxAttempts, lastErr)
}

// prepareApply checks that the pod may receive o, and builds the request. It adds a patch and runtime operations if
// the pod can use them. previous is the output of the last attempt for this pod, or nil.
func (f *Fleet) prepareApply(
	ctx context.Context, w *podWorker, target client.Target, state *api.State, previous, o *Prepared,
) (client.ApplyRequest, error) {
	if err := f.verifyTakeover(ctx, state, target); err != nil {
		return client.ApplyRequest{}, err
	}

	request := f.newApplyRequest(o, state, f.CurrentEpoch(ctx))
	request.Manifest.Token.RenderSeq = max(o.Sequence, w.minSequence)
	request.Patch = o.patchFor(state, previous)
	f.addInPlaceOps(ctx, target, state, previous, o, &request.Manifest)
	return request, nil
}

// takeKnownState returns the pod's state from a drift check or from the last sync, which saves a request. It returns
// nil if the state must be read. A retry of the same output never uses the state from the last sync.
func (w *podWorker) takeKnownState(finishedCheck *driftCheck, isRetry bool) (*api.State, error) {
	predicted := w.predictedState
	w.predictedState = nil
	switch {
	case finishedCheck != nil:
		return finishedCheck.state, finishedCheck.err
	case isRetry:
		return nil, nil
	}
	return predicted, nil
}

// readVerifiedState reads and records the pod's state. The agent verifies everything, so this replaces a drift check.
func (f *Fleet) readVerifiedState(ctx context.Context, w *podWorker, target client.Target, o *Prepared) (*api.State, error) {
	w.cancelDriftCheck()
	state, err := f.deps.Agents.State(ctx, target, verifiedState)
	if err != nil {
		return nil, err
	}
	w.verifiedAt = time.Now()
	f.noteEarlierResults(w, o, state)
	f.noteState(w, state)
	return state, nil
}

// readInheritedState returns the pod's state if it runs the inherited output, and otherwise nil. To save time, the agent
// may reuse the previous term's last drift check. w.verifiedAt stays zero, so this term's first check follows at once.
func (f *Fleet) readInheritedState(ctx context.Context, w *podWorker, target client.Target, inherited *Prepared) (*api.State, error) {
	options := verifiedState
	options.MaxAge = f.settings.DriftInterval + callTimeout
	state, err := f.deps.Agents.State(ctx, target, options)
	if err != nil || !inherited.runsOn(state) {
		return nil, err
	}
	f.noteState(w, state)
	return state, nil
}

// noteApplied interprets the response to an apply, and predicts the pod's new state from the state before it.
func (w *podWorker) noteApplied(pod Pod, target client.Target, o *Prepared, state *api.State, response *api.Result) (applyResult, error) {
	w.needsApply = false
	if response.Mode != api.OutcomeRuntime {
		w.verifiedAt = time.Now()
	}

	applied, err := o.parseResponse(pod, response)
	if err == nil && !applied.isScheduled() {
		w.predictedState = o.stateAfter(state, response)
		w.predictedState.TemplateUID = target.TemplateUID
		if response.Mode == api.OutcomeReload {
			w.predictOldWorker()
		}
	}
	return applied, err
}

// isTakeover reports whether the pod belongs to a deleted template of the same name.
func isTakeover(state *api.State, target client.Target) bool {
	return state.TemplateUID != "" && state.TemplateUID != target.TemplateUID
}

// verifyTakeover checks the Leases before an apply that takes a pod over. The pod's floor cannot show that this term is
// outdated, because the epochs of two templates are unrelated.
func (f *Fleet) verifyTakeover(ctx context.Context, state *api.State, target client.Target) error {
	if !isTakeover(state, target) {
		return nil
	}
	if _, err := f.deps.Term.Intent(ctx); err != nil {
		return fmt.Errorf("verifying leadership before taking over the pod from template %s: %w", state.TemplateUID, err)
	}
	return nil
}

// sendApply sends an apply, unless the term has been drained.
func (f *Fleet) sendApply(ctx context.Context, target client.Target, request client.ApplyRequest) (*api.Result, error) {
	if err := f.applies.Acquire(ctx, 1); err != nil {
		return nil, err
	}
	defer f.applies.Release(1)
	if f.drained.Load() {
		return nil, errDrained
	}
	return f.deps.Agents.Apply(ctx, target, request)
}

// verifiedState makes the agent verify its state against its files and the HAProxy worker.
var verifiedState = client.StateOptions{Verify: true, WithoutPlan: true}

func (f *Fleet) target(pod Pod) client.Target {
	return targetOf(pod, f.deps.Term, f.settings.Template)
}

// newApplyRequest builds the request that moves a pod from its current state to the output.
func (f *Fleet) newApplyRequest(o *Prepared, current *api.State, epoch uint64) client.ApplyRequest {
	request := o.newRequest(current, api.Token{LeaderEpoch: epoch, RenderSeq: o.Sequence})
	request.MinReloadInterval = f.settings.MinReloadInterval
	return request
}

// shouldRetryApply reports whether to read the pod's state and retry immediately after an apply
// with the given epoch failed. It raises the term's epoch if the pod reported a floor.
func (f *Fleet) shouldRetryApply(ctx context.Context, err error, epoch uint64) bool {
	if _, unanswered := errors.AsType[*client.NoResponseError](err); unanswered {
		return true // the apply may have succeeded, which the state will show
	}
	if floor, outranked := f.floorFromError(err, epoch); outranked {
		// Either this term has been superseded, or the epoch counter was reset and must be raised.
		// Only the Lease shows which.
		return f.raiseEpoch(ctx, floor)
	}

	switch ConflictFromError(err).Reason {
	case api.ReasonPrevMismatch, api.ReasonUnknownBaseline, api.ReasonStaleEpoch, api.ReasonTokenReused:
		return true
	}
	return false
}

// recordResult stores the result of an attempt. It returns the completed report and the time
// until the next sync. The caller must hold f.mu.
func (f *Fleet) recordResult(w *podWorker, report ApplyReport, result applyResult, err error) (ApplyReport, time.Duration) {
	m := w.member
	isRetry := m.attempted == report.Output
	m.attempted = report.Output
	m.confirmed = err == nil && !result.isScheduled()
	m.scheduled = err == nil && result.isScheduled()
	if m.confirmed {
		m.progress.canaryBeganAt = time.Time{} // the pod is no longer on a canary
	}

	report.Entry = result.entry
	report.Receipt = m.confirmed
	report.Scheduled = m.scheduled
	_, report.Rejected = errors.AsType[*rejectedError](err)
	m.responded = err == nil || report.Rejected || errors.Is(err, errInvariantViolated)
	if !m.scheduled && !lacksEndpoints(err) {
		f.noteResult(w, report.Output, err)
	}

	var delay time.Duration
	switch {
	case m.confirmed:
		m.failures = 0
		m.lastReceipt = &report.Entry
		f.endDrift(report.Pod.UID)
		delay = f.untilDriftCheck(w)
	case m.scheduled:
		delay = nextFollowUp(time.Until(result.loadsAt))
	default:
		delay = f.countFailure(m, err, isRetry)
		report.Failures = m.failures
		report.Entry = m.entryAfterFailure(report, err)
		if m.responded && len(m.progress.unmet) == 0 {
			m.progress.expect(report.Output) // the pod has lost the output that it had loaded
		}
	}

	m.progress.lastError = report.Entry.LastError
	m.nextSync = time.Now().Add(delay)
	return report, delay
}

// entryAfterFailure returns the pod's last receipt, if it has one, with the error added. The caller must hold Fleet.mu.
func (m *member) entryAfterFailure(report ApplyReport, err error) checkpoint.PodEntry {
	entry := checkpoint.PodEntry{PodName: report.Pod.Name, PodUID: report.Pod.UID}
	if m.lastReceipt != nil {
		entry = *m.lastReceipt
	} else if report.Rejected {
		entry.Mode = string(api.OutcomeRejected)
	}
	entry.LastError = textutil.Truncate(report.Output.redactError(err, err.Error()), maxErrorBytes)
	return entry
}

// countFailure updates the pod's failures, and returns the time until the next attempt. The caller must hold f.mu.
func (f *Fleet) countFailure(m *member, err error, isRetry bool) time.Duration {
	// Every new output causes an immediate attempt. A burst of them counts as one failure, so that a pod that is just
	// starting does not look broken.
	isNewFailure := isRetry || time.Since(m.failedAt) >= initialRetryDelay
	if lacksEndpoints(err) {
		// The attempts do not back off in this case. The count must, because each change of it writes the pod's status.
		isNewFailure = time.Since(m.failedAt) >= f.retryDelay(m.failures)
	}
	if isNewFailure || m.failures == 0 {
		m.failures++
		m.failedAt = time.Now()
	}

	switch {
	case lacksEndpoints(err):
		return EndpointsRetryDelay
	case m.responded:
		// Do not retry a rejection or an invariant violation before the next drift check. The same
		// output would fail again and might cost a reload.
		return f.settings.DriftInterval
	}
	return f.retryDelay(m.failures)
}

// nextFollowUp returns how long to wait before polling a pod whose reload is due after the given duration.
func nextFollowUp(due time.Duration) time.Duration {
	if due <= 0 {
		return minFollowUp
	}
	return min(due+followUpDelay, maxFollowUp)
}

// retryDelay returns the backoff after the given number of consecutive failures.
func (f *Fleet) retryDelay(failures int) time.Duration {
	return backoff.Exponential{Initial: initialRetryDelay, Max: f.settings.DriftInterval}.Delay(failures)
}

func (f *Fleet) logReport(ctx context.Context, r ApplyReport) {
	logger := klog.LoggerWithValues(klog.FromContext(ctx), "pod", r.Pod.Name, "plan", r.Output.PlanID())
	switch {
	case r.Receipt:
		logger.V(2).Info("Pod runs the configuration", "mode", r.Entry.Mode)
	case r.Scheduled:
		logger.V(2).Info("Pod scheduled a reload for the configuration")
	case r.Rejected:
		logger.Error(errors.New(r.Entry.LastError), "Pod rejected the configuration")
	default:
		logger.Info("Could not apply the configuration to the pod, will retry", "err", r.Entry.LastError, "failures", r.Failures)
	}
}
