package server

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/pkg/agent/api"
)

// isStopping reports that HAProxy serves open connections and accepts no new ones. A
// reload would start a new worker, which no signal stops.
func (a *agent) isStopping() bool { return a.seen.Info.Stopping != 0 }

// activation is a set on its way to the worker, with the apply that it came by.
type activation struct {
	staged  *set
	pending pending
	due     time.Time      // when a reload may happen
	ops     []api.OpResult // those that were tried
}

// activate makes a finished set current, has HAProxy load it, and either
// commits it or undoes the switch. From the switch on the end of the request no
// longer cancels it, so that no apply stops half-way.
func (a *agent) activate(ctx context.Context, act *activation) (*api.Result, error) {
	if a.isStopping() {
		return nil, errStopping
	}
	ctx = context.WithoutCancel(ctx)
	if err := a.switchForward(ctx, act); err != nil {
		return nil, err
	}
	outcome := a.reload(ctx, act.staged.nonce())
	var result *api.Result
	if outcome.Result == api.OutcomeReload {
		a.commit(act.staged, &act.pending)
		a.record(ctx, outcome.After, nil)
		a.proveMaps(ctx)
		result = a.result(act.staged.PlanID, api.OutcomeReload)
	} else {
		result = a.rollback(ctx, act.staged, outcome)
	}
	result.Reload = &api.Reload{PreviousPID: outcome.Before.Info.PID, WorkerPID: outcome.After.Info.PID, Log: clip(outcome.Log)}
	result.OpResults = act.ops
	a.metrics.applies.WithLabelValues(string(result.Mode)).Inc()
	a.settle(ctx, result)
	return result, nil
}

// reload has HAProxy load the current set. Whatever comes of it, it paces the next.
func (a *agent) reload(ctx context.Context, nonce string) reloadOutcome {
	began := time.Now()
	outcome := a.haproxy.reload(ctx, nonce)
	a.lastReload = time.Now()
	a.metrics.reloads.WithLabelValues(string(outcome.Result)).Inc()
	klog.FromContext(ctx).Info("Asked HAProxy to reload", "result", outcome.Result, "reloadSeconds", a.lastReload.Sub(began).Seconds())
	return outcome
}

// settle records the outcome. If that cannot be written now, the pending entry
// on disk leads a restarted agent to the same outcome, and the watch retries.
func (a *agent) settle(ctx context.Context, result *api.Result) {
	logger := klog.FromContext(ctx)
	if err := a.save(); err != nil {
		logger.Error(err, "Could not record the outcome of an apply, will try again")
	} else {
		a.sweep(ctx)
		a.sweepLinks(ctx)
	}
	if result.OK {
		logger.Info("Applied an output", "outcome", result.Mode, "plan", result.PlanID, "token", result.AppliedToken, "worker", result.HAProxy.WorkerPID)
		return
	}
	logger.Info("Rejected an output", "plan", result.PlanID, "stage", result.Error.Stage, "worker", result.HAProxy.WorkerPID)
}

// sweep removes what the journal no longer names. What cannot be removed takes up space
// and harms nothing else.
func (a *agent) sweep(ctx context.Context) {
	if err := a.slots.keep(a.journal); err != nil {
		klog.FromContext(ctx).Error(err, "Could not remove superseded sets")
	}
}

// sweepLinks removes what a change left beside the sets, once its outcome is recorded.
func (a *agent) sweepLinks(ctx context.Context) {
	if a.journal.Pending != nil {
		return
	}
	l := a.layout
	for _, leftover := range []string{l.journal() + ".tmp", l.nonce() + ".tmp", l.forward(), l.back(), l.operating()} {
		if err := a.disk.remove(leftover); err != nil {
			klog.FromContext(ctx).Error(err, "Could not remove a leftover")
		}
	}
}

// switchForward makes the set current on disk.
func (a *agent) switchForward(ctx context.Context, act *activation) error {
	if err := a.prepareSwitch(ctx, act, len(act.ops) > 0 || a.isAhead()); err != nil {
		return err
	}
	return a.switchPrepared()
}

// prepareSwitch records the switch to come. Links for both directions exist
// before anything changes, because a full disk must not block the rollback.
//
// A worker that operations have touched may be between two sets, so that no rollback ends at it.
func (a *agent) prepareSwitch(ctx context.Context, act *activation, touched bool) error {
	previous, err := os.Readlink(a.layout.current())
	if err != nil {
		return fmt.Errorf("reading the current set: %w", err)
	}
	p := act.pending
	p.Set, p.Previous = act.staged.ID, previous
	if !touched {
		p.Worker = a.seen.worker()
	}
	if err := a.disk.symlink(previous, a.layout.back()); err != nil {
		return fmt.Errorf("preparing the rollback: %w", err)
	}
	if err := a.disk.symlink(currentTarget(p.Set), a.layout.forward()); err != nil {
		return fmt.Errorf("preparing the switch: %w", err)
	}
	a.journal.Pending = &p
	if err := a.save(); err != nil {
		a.journal.Pending = nil
		return err
	}
	a.sweep(ctx)
	return nil
}

// switchPrepared carries out the switch that was recorded.
func (a *agent) switchPrepared() error {
	if err := a.disk.rename(a.layout.forward(), a.layout.current()); err != nil {
		// The rename may have happened and only its durability failed.
		return errors.Join(fmt.Errorf("switching to the new set: %w", err), a.undo())
	}
	return nil
}

// undo makes the set before the pending one current again. The worker from
// before the switch was loaded from that set; any other has yet to be, see amend.
func (a *agent) undo() error {
	p := a.journal.Pending
	if err := a.disk.relink(p.Previous, a.layout.back(), a.layout.current()); err != nil {
		return fmt.Errorf("restoring the set before: %w", err)
	}
	a.metrics.rollbacks.Inc()
	a.journal.Pending, a.journal.Undone = nil, &p.Worker
	return a.save()
}

// commit makes a set that a worker proved the pod's own.
func (a *agent) commit(proven *set, p *pending) {
	j := a.journal
	j.Current, j.Pending, j.Undone, j.Disowned = proven.ID, nil, nil, false
	j.Scheduled, a.scheduled = nil, nil // it was this set, or an older one
	j.AppliedToken, j.LastManifest = p.Token, p.Manifest
	j.Generation++
	j.addGood(proven)
	a.current, a.tree = proven, nil
	a.metrics.generation.Set(float64(j.Generation))
}

// rollback restores the set before and says why the new one does not run.
func (a *agent) rollback(ctx context.Context, staged *set, outcome reloadOutcome) *api.Result {
	detail := &api.ErrorDetail{Stage: api.StageReload}
	switch {
	case outcome.Result == api.StageUnresolved:
		detail.Stage = api.StageUnresolved
		detail.Message = clip(fmt.Sprintf("no worker was seen to run or refuse the output within %s: %v", a.haproxy.wait, outcome.Problem))
	case outcome.Log != "":
		detail.Message = alerts(outcome.Log)
	default:
		detail.Message = a.explain(ctx, staged.ID)
	}
	a.journal.Scheduled, a.scheduled = nil, nil // it was this set, or an older one
	if err := a.undo(); err != nil {
		// The pending entry stays, so a restart tries again; until then the
		// link is reported as what it is: not the committed set.
		klog.FromContext(ctx).Error(err, "Could not restore the set before")
		a.tree = a.checkTree()
	}
	a.observe(ctx)
	return a.reject(staged.PlanID, detail)
}

// reject is the result of an output that was given up.
func (a *agent) reject(planID string, why *api.ErrorDetail) *api.Result {
	a.metrics.rejections.WithLabelValues(why.Stage).Inc()
	result := a.result(planID, api.OutcomeRejected)
	result.Rollback, result.Error = true, why
	return result
}
