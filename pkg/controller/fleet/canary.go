package fleet

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/utils/ptr"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/client"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/internal/util/textutil"
)

// A canary passes between the leader's loop and the goroutine of one pod, its podWorker:
//
//  1. The loop calls ChooseCanaryPod, records the canary in the intent, and calls StartCanary.
//  2. The worker picks it up (takeCanary), sends it to the agent (runCanary), and raises CanaryEnded.
//  3. The loop reads CanaryResult. A pod that has passed keeps the canary's output meanwhile (holdsCanary).
//  4. The loop calls EndCanary, and the worker applies the deployed output, which may now be the canary's.

// canaryStateTimeout limits a state request before a canary. It is short, because another pod can
// be tried.
const canaryStateTimeout = 3 * time.Second

// firstResponseWait limits how long the choice of a canary's pod waits for the Ready pods to respond to a new leader.
// It is short, because the leader's loop is blocked meanwhile. The wait polls, because Fleet.podSynced allows only one reader.
const (
	firstResponseWait = time.Second
	firstResponsePoll = 10 * time.Millisecond
)

// errNoCanaryPod means that no pod can test an output now. The caller should try again later.
var errNoCanaryPod = errors.New("no proxy pod is available for a canary")

// Canary is the trial of an output on one pod.
type Canary struct {
	Pod Pod
	// Output.Sequence must be above that of the deployed output, and the next number is reserved. For example, if the
	// canary has 7, the pod returns to the deployed output with 8, and the next output has at least 9.
	Output *Prepared
	Probes []api.Probe
	// Unobserved says why the pod must not observe its traffic. If it is empty, a busy pod does.
	Unobserved string
	// Earlier is the template's failed trial, or zero.
	Earlier fencing.Lockout
}

// canaryRun is a Canary that has been handed to its pod's worker. Fleet.mu guards observationEnded, interrupt and result.
type canaryRun struct {
	Canary
	// leaderKnewReceipt means that the leader's loop knew of a receipt in this term when it started the canary. See isOvertaken.
	leaderKnewReceipt bool
	// reloadWasPending means that the pod had a scheduled reload when the canary was sent. Only the pod's worker accesses it.
	reloadWasPending bool
	// reverted means that the pod has rejected the output and is intact. Only the pod's worker accesses it.
	reverted bool
	// observationEnded is closed when an apply that observes traffic has ended, and interrupt ends it. Both are nil without one.
	observationEnded <-chan struct{}
	interrupt        context.CancelFunc
	// result is nil until the canary has ended.
	result *fencing.CanaryResult
}

// ChooseCanaryPod returns the pod for the next canary. It prefers pods that are Ready, run the deployed
// output, and have had no inconclusive canary, in that order. Among those it takes the newest, which
// has the newest image during an upgrade. After an error, try again later.
//
// If the term has deployed an output, only pods that have responded to it qualify. A bootstrap pod,
// or the canary pod of an earlier term, therefore runs that output before it is probed.
func (f *Fleet) ChooseCanaryPod(ctx context.Context) (Pod, error) {
	// The first pod to respond may have no traffic, so it could not detect a template that rejects visitors.
	// Pods that have not responded by the timeout are not considered.
	_ = wait.PollUntilContextTimeout(ctx, firstResponsePoll, firstResponseWait, true, func(context.Context) (bool, error) {
		pods, _ := f.deps.Pods()
		f.mu.Lock()
		defer f.mu.Unlock()
		return !f.awaitsReadyPod(pods), nil
	})
	ranked, hasDeployed := f.rankCanaryPods()
	for _, c := range ranked {
		if hasDeployed {
			return c.pod, nil
		}

		// A bootstrap pod has no configuration that the canary could be compared with, so ask the pod what it runs.
		if state, err := f.stateForCanary(ctx, c.pod); err == nil && state.Phase != api.PhaseBootstrap {
			return c.pod, nil
		}
	}
	return Pod{}, errNoCanaryPod
}

// ServesNothing reports whether it is certain that no Ready pod has a configuration of this template. A canary then has
// nothing to compare with, and no traffic to protect.
func (f *Fleet) ServesNothing(ctx context.Context) bool {
	pods, _ := f.deps.Pods()
	return !slices.ContainsFunc(pods, func(pod Pod) bool {
		if pod.Terminating || pod.Status.NotReady {
			return false
		}

		state, err := f.stateForCanary(ctx, pod)
		if err != nil {
			return ConflictFromError(err).Reason != api.ReasonWrongTemplate
		}
		return state.Phase != api.PhaseBootstrap
	})
}

// rankCanaryPods returns the pods to consider, best first. hasDeployed reports whether the term has deployed an output.
// If it has, the pods that have responded to it qualify. Otherwise the Ready pods do. Terminating pods never qualify.
func (f *Fleet) rankCanaryPods() (ranked []rankedPod, hasDeployed bool) {
	// Discovery is used instead of the members, which a new term may not have created yet.
	pods, _ := f.deps.Pods()
	f.mu.Lock()
	defer f.mu.Unlock()
	hasDeployed = f.deployed != nil
	awaitsReadyPod := f.awaitsReadyPod(pods)
	for _, pod := range pods {
		if pod.Terminating {
			continue // HAProxy will close its listeners, which would fail the probes
		}

		m := f.members[pod.UID]
		if m == nil {
			m = &member{}
		}

		qualifies := !pod.Status.NotReady
		if hasDeployed {
			qualifies = m.responded
		}
		if qualifies {
			failing := m.failures > 0 || m.lastReceipt == nil
			ranked = append(ranked, rankedPod{pod: pod, failing: failing, inconclusive: m.inconclusiveCanaries})
		}
	}

	slices.SortStableFunc(ranked, rankedPod.compare)

	// Skip pods that are not Ready while a Ready pod has yet to respond to the deployed output. On a pod that is
	// not Ready, most probes already fail before the canary and are ignored, so the canary would prove little.
	return slices.DeleteFunc(ranked, func(c rankedPod) bool { return c.pod.Status.NotReady && awaitsReadyPod }), hasDeployed
}

// awaitsReadyPod reports whether the term has deployed an output, and its first attempt on a Ready pod has not ended.
// The caller must hold f.mu.
func (f *Fleet) awaitsReadyPod(pods []Pod) bool {
	return f.deployed != nil && slices.ContainsFunc(pods, func(pod Pod) bool {
		m := f.members[pod.UID]
		untried := m == nil || !m.responded && m.failures == 0
		return untried && !pod.Terminating && !pod.Status.NotReady
	})
}

type rankedPod struct {
	pod Pod
	// failing means that the pod's applies fail, or that it has returned no receipt.
	failing bool
	// inconclusive is member.inconclusiveCanaries.
	inconclusive int
}

// compare sorts the better pod first.
func (c rankedPod) compare(other rankedPod) int {
	switch {
	case c.pod.Status.NotReady != other.pod.Status.NotReady:
		return lastIf(c.pod.Status.NotReady)
	case c.failing != other.failing:
		return lastIf(c.failing)
	}
	return cmp.Or(cmp.Compare(c.inconclusive, other.inconclusive), other.pod.Created.Compare(c.pod.Created))
}

func lastIf(worse bool) int {
	if worse {
		return 1
	}
	return -1
}

func (f *Fleet) stateForCanary(ctx context.Context, pod Pod) (*api.State, error) {
	ctx, cancel := context.WithTimeout(ctx, canaryStateTimeout)
	defer cancel()
	return f.deps.Agents.State(ctx, f.target(pod), client.StateOptions{WithoutPlan: true})
}

// StartCanary applies an output to one pod, without waiting for the result. The caller must first
// record the canary in the intent. CanaryEnded is raised when CanaryResult has the result.
//
// The pod returns no receipt for the output. If the canary passes, the pod receives no other output
// until EndCanary is called.
func (f *Fleet) StartCanary(c Canary) {
	f.plans.Add(c.Output.planProof, c.Output.Plan)
	f.mu.Lock()
	defer f.mu.Unlock()
	f.endCanary()
	f.canary = &canaryRun{Canary: c, leaderKnewReceipt: f.receiptReported}
	m := f.members[c.Pod.UID]
	if m == nil || f.draining {
		f.finishCanary(f.canary, notStarted(errNoCanaryPod))
		return
	}

	m.pendingCanary = f.canary
	m.wake.Raise()
}

// CanaryResult returns the result of the last canary. ok is false while it runs, and after EndCanary.
func (f *Fleet) CanaryResult() (result fencing.CanaryResult, ok bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.canary == nil || f.canary.result == nil {
		return fencing.CanaryResult{}, false
	}
	return *f.canary.result, true
}

// EndCanary returns the canary pod, if there is one, to the deployed output. An apply that has
// begun is completed first, but its observation of traffic is interrupted.
func (f *Fleet) EndCanary() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.endCanary()
}

// endCanary implements EndCanary. The caller must hold f.mu.
func (f *Fleet) endCanary() {
	if f.canary == nil {
		return
	}
	if f.canary.interrupt != nil {
		f.canary.interrupt()
	}
	if m := f.members[f.canary.Pod.UID]; m != nil {
		m.pendingCanary = nil
		// The time spent on a canary does not make a pod overdue. A pod whose applies fail is not excused, because
		// repeated canaries would hide it.
		if m.failures == 0 {
			m.progress.excusedAt = time.Now()
		}

		m.wake.Raise()
	}

	f.canary = nil
}

// isOvertaken reports whether the term's first receipt is newer than the decision to run a canary. The canary's
// output may then lack routes or certificates that are served now. For example, a slow pod loads the first output
// just after the leader has decided to try a smaller one. state is that of the canary pod.
func (f *Fleet) isOvertaken(run *canaryRun, w *podWorker, state *api.State) bool {
	if run.leaderKnewReceipt {
		return false
	}
	f.noteEarlierResults(w, run.Output, state)
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.lastLoaded > 0 // some pod has loaded an output of this term
}

// finishCanary stores the result of a canary. The caller must hold f.mu.
func (f *Fleet) finishCanary(run *canaryRun, result fencing.CanaryResult) {
	run.result = &result
	f.CanaryEnded.Raise()
}

// holdsCanary reports whether the pod must keep the output of a canary that passed. The caller must
// hold f.mu.
func (f *Fleet) holdsCanary(pod Pod) bool {
	c := f.canary
	passed := c != nil && c.result != nil && c.result.Outcome == fencing.CanaryPassed
	return passed && c.Pod.UID == pod.UID
}

// takeCanary returns the canary that the pod's worker must run now, or nil. A pending deployment of an earlier output
// runs first, because that output is the baseline for the probes. The caller must hold f.mu.
func (f *Fleet) takeCanary(m *member) *canaryRun {
	run := m.pendingCanary
	if run == nil {
		return nil
	}

	m.wake.Raise() // the worker needs another pass: for the postponed canary, or to sync the pod after the canary
	deploymentPending := f.deployed != nil && f.deployed != m.attempted
	if deploymentPending && f.deployed.Sequence < run.Output.Sequence {
		return nil
	}

	m.pendingCanary = nil

	// Forget what the pod runs, so that it is synced again after the canary.
	m.attempted = nil
	m.confirmed = false
	m.scheduled = false
	m.progress.canaryBeganAt = cmp.Or(m.progress.canaryBeganAt, time.Now())
	return run
}

// runCanary applies a canary and stores its result. Only the pod's worker calls it, so the pod has no
// other apply of this term in flight. rejected is the deployed output if the pod has just rejected it, and otherwise nil.
func (f *Fleet) runCanary(ctx context.Context, w *podWorker, pod Pod, run *canaryRun, rejected *Prepared) {
	w.predictedState = nil
	result := f.applyCanary(ctx, w, pod, run)
	if result.Outcome == fencing.CanaryNotStarted && run.reloadWasPending {
		// The agent runs a scheduled reload before a canary. If that reload fails, the pod's state changes, and it refuses
		// the canary. Try again now, because the next sync would schedule the same reload again.
		result = f.applyCanary(ctx, w, pod, run)
	}

	f.mu.Lock()
	defer f.mu.Unlock()
	result.Version = w.version
	result.PodDeleted = ctx.Err() != nil || w.member.pod.Terminating

	// A canary of the deployed output is a control experiment. If the pod rejects it, the pod itself is at fault.
	failedControl := result.Outcome == fencing.CanaryRejected && f.deployed != nil && f.deployed.OutputID() == run.Output.OutputID()
	wasObserved := run.observationEnded != nil
	wasInterrupted := wasObserved && f.canary != run // the leader has ended or replaced the canary
	passedOrLockedOut := result.Outcome == fencing.CanaryPassed || !result.Lockout.IsZero()

	// Count the canaries that this pod left without a verdict, so that ChooseCanaryPod prefers another pod next time.
	switch {
	case wasInterrupted: // that is not the pod's fault
	case wasObserved && passedOrLockedOut:
		w.member.inconclusiveCanaries = 0 // earlier faults must not keep trials away from a busy pod
	case result.Outcome == fencing.CanaryNotStarted, result.Outcome == fencing.CanaryUndecided, failedControl:
		w.member.inconclusiveCanaries++
	}

	if result.Outcome == fencing.CanaryNotStarted || run.reverted {
		// The pod is unchanged. If it had rejected the deployed output, remember that attempt, which takeCanary has
		// cleared. The output then waits for its retry instead of being sent again at once.
		w.member.attempted = rejected
	}

	f.finishCanary(run, result)
}

// applyCanary sends the canary once. Every attempt can harm traffic, so only the caller decides to repeat it.
func (f *Fleet) applyCanary(ctx context.Context, w *podWorker, pod Pod, run *canaryRun) fencing.CanaryResult {
	state, err := f.stateForCanary(ctx, pod)
	if err != nil {
		return notStarted(err)
	}
	if f.isOvertaken(run, w, state) {
		return notStarted(errors.New("a pod has loaded the intended configuration in the meantime"))
	}

	o := run.Output
	instructions := run.instructions(state)
	target := f.target(pod)
	applyCtx, cancel := f.canaryContext(ctx, run, instructions.Observe)
	defer cancel()
	if err := f.verifyTakeover(applyCtx, state, target); err != nil {
		return notStarted(err)
	}

	request := f.newApplyRequest(o, state, f.CurrentEpoch(applyCtx))
	request.Manifest.Canary = instructions
	run.reloadWasPending = state.ReloadPendingAt != nil
	w.version = state.HAProxy.Version

	// The agent refuses older tokens, so the apply that later resets the pod needs a higher sequence.
	w.minSequence = o.Sequence + 1
	response, err := f.sendApply(applyCtx, target, request)
	if err == nil {
		run.reverted = !response.OK && response.InvariantViolation == ""
		return run.resultOf(pod, response)
	}
	if lacksEndpoints(err) {
		return f.postponeCanary(pod, err)
	}
	if !mayHaveBegun(err) {
		if floor, outranked := f.floorFromError(err, request.Manifest.Token.LeaderEpoch); outranked {
			f.raiseEpoch(ctx, floor)
		}
		return notStarted(err)
	}

	if result, known := f.canaryResultFromState(ctx, pod, run, request.Manifest.Token, state, err); known {
		return result
	}

	w.needsApply = true // the request may still arrive
	return fencing.CanaryResult{Outcome: fencing.CanaryUndecided, Detail: DescribeError(err)}
}

// canaryResultFromState reads the pod to learn the result of a canary whose request ended with applyErr. token is that
// of the request, and before is the pod's state before it.
func (f *Fleet) canaryResultFromState(
	ctx context.Context, pod Pod, run *canaryRun, token api.Token, before *api.State, applyErr error,
) (_ fencing.CanaryResult, known bool) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	after, err := f.deps.Agents.State(ctx, f.target(pod), verifiedState)
	if err != nil {
		return fencing.CanaryResult{}, false
	}

	podUnchanged := after.HAProxy == before.HAProxy && after.AppliedToken == before.AppliedToken
	switch {
	case after.AppliedToken == token && run.Output.runsOn(after) && after.InvariantViolation == "":
		// The agent commits a canary only after it has passed.
		return run.passed(ptr.Deref(after.LastApply, api.Result{}).Observation), true
	case run.Output.rejectionFromState(after, before.LastApply) != nil:
		return run.resultOf(pod, after.LastApply), true
	case isStatusError(applyErr) && podUnchanged:
		return notStarted(applyErr), true // the agent failed before the reload, for example on a full disk
	}
	return fencing.CanaryResult{}, false
}

func notStarted(err error) fencing.CanaryResult {
	return fencing.CanaryResult{Outcome: fencing.CanaryNotStarted, Detail: DescribeError(err)}
}

// mayHaveBegun reports whether the agent may have started an apply that returned err.
func mayHaveBegun(err error) bool {
	if refused, ok := errors.AsType[*client.StatusError](err); ok {
		return refused.Status >= http.StatusInternalServerError && refused.Status != http.StatusServiceUnavailable
	}
	_, unanswered := errors.AsType[*client.NoResponseError](err)
	return unanswered
}

func isStatusError(err error) bool {
	_, ok := errors.AsType[*client.StatusError](err)
	return ok
}

// resultOf converts the agent's response to a canary.
func (c *Canary) resultOf(pod Pod, response *api.Result) fencing.CanaryResult {
	o := c.Output
	applied, err := o.parseResponse(pod, response)
	result := fencing.CanaryResult{Outcome: fencing.CanaryUndecided}
	if err == nil {
		if applied.isScheduled() { // no probe has run
			return result
		}
		return c.passed(response.Observation)
	}

	result.Detail = textutil.Truncate(o.redact(err.Error()), maxErrorBytes)
	detail := ptr.Deref(response.Error, api.ErrorDetail{})
	if detail.Stage == api.StageTraffic && response.Observation != nil {
		return c.lockedOut(response.Observation)
	}
	if detail.Stage == api.StageProbe {
		// The message is built from the probe and a status code, so it quotes no output.
		result.Outcome = fencing.CanaryRejected
		result.Reason = fencing.CanaryProbeFailed
		result.Probe = TruncateDetail(response.FailedProbe)
		result.Detail = textutil.Truncate(detail.Message, maxErrorBytes)
	} else if detail.Stage == api.StageReload || errors.Is(err, errInvariantViolated) {
		result.Outcome = fencing.CanaryRejected
		result.Reason = fencing.CanaryLoadFailed
	}
	return result
}
