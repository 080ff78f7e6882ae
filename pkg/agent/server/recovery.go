package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/pkg/agent/api"
)

// startWait is how long the agent answers no request for want of HAProxy. It may be
// that HAProxy cannot start with what it has, and needs another output.
const startWait = 30 * time.Second

// start brings the agent to where it may answer: state read, an interrupted
// apply resolved, files hashed, both sockets of HAProxy heard.
func (a *agent) start(ctx context.Context) error {
	if err := a.lock.Acquire(ctx, 1); err != nil {
		return err
	}
	defer a.lock.Release(1)
	a.remember(ctx)
	if a.journal.Pending != nil {
		if err := a.resolvePending(ctx); err != nil {
			return fmt.Errorf("resolving an interrupted apply: %w", err)
		}
	}
	a.sweep(ctx)
	a.sweepLinks(ctx)
	if err := a.verify(ctx); err != nil {
		return err
	}
	seen, err := a.awaitHAProxy(ctx, startWait)
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	a.record(ctx, seen, err)
	a.amend(ctx)
	a.metrics.generation.Set(float64(a.journal.Generation))
	a.publish()
	klog.FromContext(ctx).Info("Started", "phase", a.phase(), "set", a.journal.Current, "plan", a.applied().ID,
		"haproxy", a.seen.Info.FullVersion, "worker", a.seen.Info.PID)
	return nil
}

// remember reads the journal. A pod that has files and no journal lost its
// state: it may be serving, so it is disowned and never taken for untouched.
func (a *agent) remember(ctx context.Context) {
	j, err := loadJournal(a.layout)
	if err != nil {
		klog.FromContext(ctx).Error(err, "Lost the state of this pod")
		a.metrics.violations.WithLabelValues(violationJournal).Inc()
		// Without anything that could be restored a name is needed all the same, and no
		// worker will ever carry this one.
		j = &journal{Disowned: true, Current: newSetID("s0")}
		if target, err := os.Readlink(a.layout.current()); err == nil {
			if found, err := describeSlot(a.layout, slotOfTarget(target)); err == nil {
				j.Current = found.ID
			}
		}
	}
	a.journal = j
	if led, err := os.Readlink(a.layout.operating()); err == nil && led != j.Current && j.Pending == nil && !j.Disowned {
		j.Undone = &workerID{} // operations had begun
	}
	j.TemplateUID = cmp.Or(a.config.TemplateUID, j.TemplateUID)
	if a.current, err = loadSet(a.layout, j.Current); err != nil {
		klog.FromContext(ctx).Error(err, "Could not read the committed set")
	} else if a.current.isOutput() && len(a.current.plan) == 0 {
		klog.FromContext(ctx).Info("Lost the plan of the committed set, so that the next change is a reload", "set", j.Current, "plan", a.current.PlanID)
	}
	a.loadScheduled(ctx)
	if err := a.save(); err != nil {
		// On a full disk the pod serves on, and so does its agent.
		klog.FromContext(ctx).Error(err, "Could not record the state of this pod, will try again")
	}
}

// resolvePending finds out what became of an apply whose outcome the last
// process did not record: the worker's nonce says whether it was loaded.
// Without a worker, for as long as a reload may take, the set before comes back,
// so that a container that cannot start with the new one gets a way out.
func (a *agent) resolvePending(ctx context.Context) error {
	interrupted := a.journal.Pending
	logger := klog.LoggerWithValues(klog.FromContext(ctx), "set", interrupted.Set)
	seen, err := a.awaitHAProxy(ctx, a.haproxy.wait)
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	adopted, loadErr := loadSet(a.layout, interrupted.Set)
	if err == nil && loadErr == nil && seen.Info.Description == adopted.nonce() && (adopted.Moved == nil || adopted.Moved.is(seen)) {
		err := verifyTree(a.layout, adopted)
		if target, _ := os.Readlink(a.layout.current()); err == nil && target == currentTarget(interrupted.Set) {
			logger.Info("Adopted an apply that was interrupted after its reload", "plan", adopted.PlanID)
			return a.adopt(ctx, adopted, interrupted, seen)
		}
		logger.Error(err, "Could not adopt an interrupted apply")
	}
	logger.Info("Undid an apply that was interrupted before its end")
	return a.undo()
}

// adopt commits what an earlier process switched to. Whether a worker with its
// nonce came of that process's reload or of a container that started beside the
// switch is not known, and only the former must have read one whole set.
func (a *agent) adopt(ctx context.Context, adopted *set, p *pending, seen observation) error {
	outcome := api.OutcomeFileOnly
	switch {
	case adopted.Moved != nil:
		outcome = api.OutcomeRuntime
	case seen.worker() != p.Worker:
		again := a.reload(ctx, adopted.nonce())
		if again.Result != api.OutcomeReload {
			return errors.Join(again.Problem, a.undo())
		}
		outcome, seen = api.OutcomeReload, again.After
	}
	a.commit(adopted, p)
	a.record(ctx, seen, nil)
	a.result(adopted.PlanID, outcome)
	return a.save()
}

// amend has HAProxy reload when operations changed its worker for a switch that was
// undone, or when it was started between such a switch and its end: HAProxy opens its
// files one after the other, so that it may run all of the undone set, or some of it
// under the nonce of the committed one.
func (a *agent) amend(ctx context.Context) {
	u := a.journal.Undone
	if u == nil || a.seenErr != nil || a.isStopping() {
		return
	}
	if a.seen.worker() != *u {
		if time.Since(a.amended) < watchInterval {
			return // one that fails is not repeated without a pause
		}
		a.amended = time.Now()
		klog.FromContext(ctx).Info("Found a worker that may be between two sets, will reload", "worker", a.seen.Info.PID, "set", a.journal.Current)
		outcome := a.reload(context.WithoutCancel(ctx), a.nonce())
		if outcome.Result != api.OutcomeReload {
			a.record(ctx, outcome.After, outcome.Problem)
			return
		}
		a.seen, a.amended = outcome.After, time.Time{}
	}
	if a.seen.Info.Description != a.nonce() {
		return // it was another party's before the switch
	}
	a.journal.Undone, a.dirty = nil, true
	a.record(ctx, a.seen, nil)
}

// awaitHAProxy waits until the master lists a worker that answers.
func (a *agent) awaitHAProxy(ctx context.Context, limit time.Duration) (observation, error) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for waited := false; ; waited = true {
		seen, err := a.haproxy.observe(ctx)
		if err == nil {
			return seen, nil
		}
		if !waited {
			klog.FromContext(ctx).Info("Waiting for HAProxy", "reason", err)
		}
		if err := pause(ctx, pollMax); err != nil {
			return seen, err
		}
	}
}

// pause waits, unless the context ends first.
func pause(ctx context.Context, d time.Duration) error {
	select {
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-time.After(d):
		return nil
	}
}
