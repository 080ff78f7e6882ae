package fleet

import (
	"context"
	"errors"
	"fmt"
	"time"

	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/pkg/agent/api"
	"github.com/holdfast-project/holdfast/pkg/agent/client"
	"github.com/holdfast-project/holdfast/pkg/checkpoint"
)

const (
	// maxAttempts bounds how often a pod that moved meanwhile is read again at
	// once.
	maxAttempts = 3
	// firstRetry is the first pause after a failure; it doubles up to the drift
	// interval.
	firstRetry = time.Second
)

// A scheduled reload is due by the pod's clock, which may be wrong either way.
const (
	// followUpDelay is about the time that a reload takes once it is due.
	followUpDelay = 100 * time.Millisecond
	// minFollowUp is the least time until the pod is asked again, when the reload
	// has to wait for an old worker to end.
	minFollowUp = 500 * time.Millisecond
	// maxFollowUp is the longest, so that a drain does not wait for a clock that
	// is ahead.
	maxFollowUp = 2 * time.Second
)

// greeting is the announcement of the epoch to one pod.
type greeting struct {
	heard    uint64
	failures int
	due      time.Time
}

// serve keeps one pod at the deployed output until ctx ends.
func (f *Fleet) serve(ctx context.Context, m *member) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-m.wake:
		case <-timer.C:
		}
		timer.Reset(f.attend(ctx, m))
	}
}

// attend is the policy for pods in a term that has an output: it does what is due
// for one pod and returns how long nothing will be.
func (f *Fleet) attend(ctx context.Context, m *member) time.Duration {
	// 1. The pod hears the epoch ahead of every apply, so that no earlier term
	// comes in between. That is an effort and no condition: an apply carries the
	// epoch as well.
	f.mu.Lock()
	pod, changed := m.pod, m.changed
	m.changed = false
	f.mu.Unlock()
	if changed {
		m.greeting, m.left = greeting{}, nil
	}
	pause := f.greet(ctx, m, pod)

	// 2. The newest deployed output is the one that counts, whatever came before.
	f.mu.Lock()
	o, wait := f.deployed, time.Until(m.due)
	renewed := changed || m.output != o
	f.mu.Unlock()
	if o == nil {
		return pause
	}
	if !renewed && wait > 0 {
		return min(pause, wait)
	}

	// 3. The pod is read, and changed if it does not run exactly that.
	a, err := f.bring(ctx, m, pod, o)

	// 4. What came of it is reported with the output that it is about. The lock
	// keeps a pod that is gone from being reported behind those that are left.
	f.mu.Lock()
	if ctx.Err() != nil {
		f.mu.Unlock()
		return 0 // the pod is gone or the term is over, and what was found out counts no more
	}
	report, wait := f.settle(m, Report{Pod: pod, Output: o}, a, err)
	f.parts.Sink.Served(report)
	f.advance()
	f.mu.Unlock()
	f.log(ctx, report)
	return min(pause, wait)
}

// greet announces the epoch unless the pod heard it, and returns how long that
// need not be tried again. It goes above a floor that the pod reports.
func (f *Fleet) greet(ctx context.Context, m *member, pod Pod) time.Duration {
	g := &m.greeting
	for range maxAttempts {
		epoch := f.epoch(ctx)
		if g.heard == epoch {
			return f.settings.DriftInterval
		}
		if wait := time.Until(g.due); wait > 0 {
			return wait
		}
		floor, err := announce(ctx, f.parts.Agents, f.target(pod), epoch)
		if err == nil {
			g.heard, g.failures = epoch, 0
			continue
		}
		// The floor may be the term's own by now, which rose because of another pod.
		if floor == 0 || (floor == epoch || floor > f.parts.Term.Epoch()) && !f.raise(ctx, floor) {
			break
		}
	}
	g.failures++
	pause := backoff(g.failures, f.settings.DriftInterval)
	g.due = time.Now().Add(pause)
	return pause
}

// bring takes one pod to the output and returns its proof of running it, or when
// it will load it.
func (f *Fleet) bring(ctx context.Context, m *member, pod Pod, o *Prepared) (answer, error) {
	ctx, cancel := context.WithTimeout(ctx, f.settings.Timeout)
	defer cancel()
	target := f.target(pod)
	// After an apply it is known where the pod is, until it is time to look again.
	state := m.left
	if m.left = nil; m.output == o {
		state = nil
	}
	var last error
	var before *api.Result // what the pod had said ahead of the last attempt
	for range maxAttempts {
		// 1. The pod may have the output: from an earlier term, or by an apply whose
		// answer was lost.
		if state == nil {
			var err error
			if state, err = f.parts.Agents.State(ctx, target, verified); err != nil {
				return answer{}, errors.Join(last, err)
			}
		}
		a, found, err := o.find(pod, state)
		violated := found && !a.isScheduled() && state.InvariantViolation != ""
		switch {
		case found && !violated:
			m.repaired = false
			return a, err
		case violated && m.repaired:
			return answer{}, fmt.Errorf("%w %q", errViolated, state.InvariantViolation)
		case m.output == o && m.scheduled, last != nil:
			if refusal := o.refusalIn(state, before); refusal != nil {
				return answer{}, refusal
			}
		}
		m.repaired = m.repaired || violated

		// 2. The change is a compare-and-swap at the agent.
		request := f.request(o, state, f.epoch(ctx))
		f.extend(ctx, target, state, o, &request.Manifest)
		if err := f.applies.Acquire(ctx, 1); err != nil {
			return answer{}, err
		}
		result, err := f.parts.Agents.Apply(ctx, target, request)
		f.applies.Release(1)
		if err == nil {
			a, err := o.judge(pod, result)
			if err == nil && !a.isScheduled() {
				m.left = o.after(state, result)
			}
			return a, err
		}

		// 3. A pod that moved in between is read again.
		if !f.mayRepeat(ctx, err, request.Manifest.Token.LeaderEpoch) {
			return answer{}, err
		}
		klog.FromContext(ctx).V(2).Info("Pod had changed before the apply, will repeat it", "pod", pod.Name, "err", err)
		last, before, state = err, state.LastApply, nil
	}
	return answer{}, fmt.Errorf("gave up after %d attempts: %w", maxAttempts, last)
}

// verified asks for a state that was compared with files and worker.
var verified = client.StateOptions{Verify: true, WithoutPlan: true}

func (f *Fleet) target(pod Pod) client.Target {
	return targetOf(pod, f.parts.Term, f.settings.Template.UID)
}

// request is the apply in an epoch that brings a pod from where it is to the
// output.
func (f *Fleet) request(o *Prepared, at *api.State, epoch uint64) client.ApplyRequest {
	request := o.request(at, api.Token{LeaderEpoch: epoch, RenderSeq: o.Sequence})
	request.MinReloadInterval = f.settings.MinReloadInterval
	return request
}

// mayRepeat decides whether the pod is worth reading again after an apply in the
// epoch that had no result.
func (f *Fleet) mayRepeat(ctx context.Context, err error, epoch uint64) bool {
	if _, unanswered := errors.AsType[*client.UnansweredError](err); unanswered {
		return true // it may have been carried out, and the state tells
	}
	if floor, outranked := f.floorIn(err, epoch); outranked {
		// Either our term is over, or the counter was lost and must be raised. Only
		// the Lease can tell.
		return f.raise(ctx, floor)
	}
	switch conflictIn(err).Reason {
	case api.ReasonPrevMismatch, api.ReasonUnknownBaseline, api.ReasonStaleEpoch, api.ReasonTokenReused:
		return true
	}
	return false
}

// settle notes how an attempt ended. It returns the whole report, and the time
// until the pod is to be read again. The fleet's lock is held.
func (f *Fleet) settle(m *member, report Report, a answer, err error) (Report, time.Duration) {
	if m.output != report.Output {
		m.output, m.failures = report.Output, 0
	}
	m.settled, m.scheduled = err == nil && !a.isScheduled(), err == nil && a.isScheduled()
	report.Entry, report.Receipt, report.Scheduled = a.entry, m.settled, m.scheduled
	pause := f.settings.DriftInterval
	switch {
	case m.settled:
		m.failures, m.lastGood = 0, &report.Entry
	case m.scheduled:
		m.failures, pause = 0, followUp(time.Until(a.loadsAt))
	default:
		m.failures++
		_, report.Rejected = errors.AsType[*rejectedError](err)
		// The same bytes at once would end the same way, perhaps at the cost of a
		// reload.
		if !report.Rejected && !errors.Is(err, errViolated) {
			pause = backoff(m.failures, f.settings.DriftInterval)
		}
		report.Failures = m.failures
		// The entry keeps what the pod last proved, and adds the error.
		report.Entry = checkpoint.PodEntry{PodName: report.Pod.Name, PodUID: report.Pod.UID}
		if m.lastGood != nil {
			report.Entry = *m.lastGood
		} else if report.Rejected {
			report.Entry.Mode = string(api.OutcomeRejected)
		}
		report.Entry.LastError = Cut(report.Output.redact(err.Error()), maxErrorBytes)
	}
	m.due = time.Now().Add(pause)
	return report, pause
}

// followUp is the time until a pod is asked again whose reload is due in that
// time.
func followUp(due time.Duration) time.Duration {
	if due <= 0 {
		return minFollowUp
	}
	return min(due+followUpDelay, maxFollowUp)
}

func backoff(failures int, longest time.Duration) time.Duration {
	return min(firstRetry<<min(failures-1, 20), longest)
}

func (f *Fleet) log(ctx context.Context, r Report) {
	logger := klog.LoggerWithValues(klog.FromContext(ctx), "pod", r.Pod.Name, "plan", r.Output.Plan.ID)
	switch {
	case r.Receipt:
		logger.V(2).Info("Pod runs the output", "mode", r.Entry.Mode)
	case r.Scheduled:
		logger.V(2).Info("Pod took the output and will load it")
	case r.Rejected:
		logger.Error(errors.New(r.Entry.LastError), "Pod rejected the output")
	default:
		logger.Info("Could not serve pod, will try again", "err", r.Entry.LastError, "failures", r.Failures)
	}
}
