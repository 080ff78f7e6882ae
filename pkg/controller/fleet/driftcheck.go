package fleet

import (
	"context"
	"time"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/util/timeutil"
)

// firstDriftSpread is short, because a term's first apply may have relied on the previous term's check. An operator who
// rolls back expects a manual change in HAProxy to be undone too.
const firstDriftSpread = 2 * time.Second

// driftCheck asks an agent to verify that its files and HAProxy still match the output. It has its own goroutine, so
// that it delays no apply.
type driftCheck struct {
	cancel context.CancelFunc
	// overlapped is true if an apply was sent during the check. Only the pod's worker accesses it.
	overlapped bool

	// done is closed when the other fields in this group are set.
	done  chan struct{}
	state *api.State
	err   error
	// verifiedAt is the end of the check, but at most driftSpread after its start, so that a slow response does not
	// delay the next check.
	verifiedAt time.Time
}

// syncDriftCheck starts a drift check that is due, or collects a finished one. It returns the time until the pod
// must be synced, and the check if that sync can use its result.
//
// An apply that overlaps a check can make its result outdated. The first rule that applies decides:
//
//  1. If no apply overlapped, or the check saw the last one, the sync uses the check.
//  2. If the check did not pass, or the pod's state is unknown, the sync reads the pod again now.
//  3. Otherwise nothing is needed until the next check.
func (f *Fleet) syncDriftCheck(ctx context.Context, w *podWorker, pod Pod) (*driftCheck, time.Duration) {
	if check := w.takeFinishedCheck(); check != nil {
		if check.err == nil {
			w.verifiedAt = timeutil.Latest(w.verifiedAt, check.verifiedAt)
		}

		switch {
		case !check.overlapped && check.err != nil:
			return check, 0
		case !check.overlapped, check.sawLastApply(w.predictedState):
			f.noteState(w, check.state)
			return check, 0
		case !check.passed() || w.predictedState == nil:
			w.predictedState = nil // An apply may have repaired the pod since, so read it again.
			return nil, 0
		}

		// The check passed, but its state is older than the last receipt.
		f.noteState(w, check.state)
	}

	wait := f.untilDriftCheck(w)
	if wait > 0 {
		return nil, wait
	}

	f.startDriftCheck(ctx, w, pod)
	return nil, f.settings.DriftInterval
}

// untilDriftCheck returns the time until the next drift check must start, so that it ends one interval after the
// last verification.
func (f *Fleet) untilDriftCheck(w *podWorker) time.Duration {
	if w.check != nil {
		return f.settings.DriftInterval // the end of the check wakes the worker
	}
	return time.Until(w.verifiedAt.Add(f.settings.DriftInterval - f.driftSpread()))
}

// driftSpread returns the time over which an agent spreads one drift check.
func (f *Fleet) driftSpread() time.Duration {
	return min(f.settings.DriftInterval/2, api.MaxSpread)
}

func (f *Fleet) startDriftCheck(ctx context.Context, w *podWorker, pod Pod) {
	options := verifiedState
	options.Spread = f.driftSpread()
	if w.verifiedAt.IsZero() {
		options.Spread = min(options.Spread, firstDriftSpread)
	}

	ctx, cancel := context.WithTimeout(ctx, f.driftSpread()+f.settings.Timeout)
	check := &driftCheck{cancel: cancel, done: make(chan struct{})}
	w.check = check
	wake := w.wake
	f.workers.Go(func() {
		defer cancel()
		began := time.Now()
		check.state, check.err = f.deps.Agents.State(ctx, f.target(pod), options)
		check.verifiedAt = began.Add(min(time.Since(began), options.Spread))
		close(check.done)
		wake.Raise()
	})
}

// noteState records what a verified state says about the pod, apart from its output.
func (f *Fleet) noteState(w *podWorker, state *api.State) {
	w.version = state.HAProxy.Version
	f.mu.Lock()
	defer f.mu.Unlock()
	f.noteDrift(w.member, state)
	f.noteOldWorkers(w.member, state)
}

// sawLastApply reports whether the check's state is at least as new as predicted, the state after the last apply.
func (c *driftCheck) sawLastApply(predicted *api.State) bool {
	return c.err == nil && predicted != nil && !c.state.AppliedToken.Before(predicted.AppliedToken)
}

// passed reports whether the check succeeded and found no drift.
func (c *driftCheck) passed() bool {
	return c.err == nil && c.state.InvariantViolation == "" && ownsConfiguredWorker(c.state)
}

// takeFinishedCheck removes and returns the pod's drift check if it has finished.
func (w *podWorker) takeFinishedCheck() *driftCheck {
	check := w.check
	if check == nil {
		return nil
	}

	select {
	case <-check.done:
		w.check = nil
		return check
	default:
		return nil
	}
}

// cancelDriftCheck discards the pod's drift check, if there is one.
func (w *podWorker) cancelDriftCheck() {
	if w.check != nil {
		w.check.cancel()
		w.check = nil
	}
}
