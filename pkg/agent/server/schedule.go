package server

import (
	"context"
	"fmt"
	"slices"
	"time"

	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/pkg/agent/api"
	"github.com/holdfast-project/holdfast/pkg/plan"
)

// leastWait keeps a reload that is due, and cannot be carried out yet, from
// being tried without a pause.
const leastWait = 100 * time.Millisecond

// dueAt is when the next reload may happen. A reload that is scheduled already
// keeps its time: newer applies join it and never push it back.
func (a *agent) dueAt(interval time.Duration) time.Time {
	if s := a.journal.Scheduled; s != nil {
		return s.Due
	}
	if due := a.lastReload.Add(interval); due.After(time.Now()) {
		return due
	}
	return time.Now()
}

// untilDue is how long until a scheduled reload. One that seems further away than any
// is put off is due: the clock was set back since.
func untilDue(due, now time.Time) time.Duration {
	left := due.Sub(now)
	if left > api.MaxReloadInterval {
		return 0
	}
	return left
}

// untilNext is how long the watch may sleep.
func (a *agent) untilNext() time.Duration {
	at := a.published.Load().state.ReloadPendingAt
	if at == nil {
		return watchInterval
	}
	return max(leastWait, min(watchInterval, untilDue(*at, time.Now())))
}

// load has HAProxy load a finished set, at once or when its time has come. Until then
// nothing is switched: the current set stays the one that a worker proved.
func (a *agent) load(ctx context.Context, act *activation, ops []plan.Operation) (*api.Result, error) {
	if !act.due.After(time.Now()) && a.hasRoom(ctx, a.seen) {
		return a.activate(ctx, act)
	}
	staged := act.staged
	j, before := a.journal, *a.journal
	due := act.due.UTC().Truncate(time.Millisecond)
	j.Scheduled = &scheduled{Set: staged.ID, Plan: staged.ref(), Token: act.pending.Token, Manifest: act.pending.Manifest, Due: due}
	result := a.result(staged.PlanID, api.OutcomeScheduled)
	result.OpResults, result.ReloadPendingAt = act.ops, &due
	if err := a.save(); err != nil {
		*j = before
		return nil, err
	}
	a.scheduled = staged
	a.metrics.applies.WithLabelValues(string(api.OutcomeScheduled)).Inc()
	select {
	case a.wake <- struct{}{}:
	default: // it was woken already
	}
	klog.FromContext(ctx).V(2).Info("Scheduled a reload", "plan", staged.PlanID, "token", act.pending.Token, "due", due)
	a.sweep(ctx)
	if before.Scheduled != nil {
		a.anticipate(ctx, staged, ops)
		return result, nil
	}
	a.metrics.reloadsScheduled.Inc()
	a.early = false
	return result, nil
}

// anticipate gives the worker at once what needs no reload, servers and single rows,
// of an output that joined a scheduled one. The reload makes the worker whole
// whatever becomes of this; until then it is between two sets and not compared.
func (a *agent) anticipate(ctx context.Context, staged *set, ops []plan.Operation) {
	ops = slices.DeleteFunc(slices.Clone(ops), func(op plan.Operation) bool { return op.Backend == "" && op.Key == "" })
	if len(ops) == 0 || a.workerStatus() != api.WorkerOwned {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), moveTimeout)
	defer cancel()
	logger := klog.FromContext(ctx)
	c, err := a.newRuntimeClient(staged, a.haproxy.worker, "")
	if err != nil {
		logger.Error(err, "Could not read an output that is scheduled", "plan", staged.PlanID)
		return
	}
	defer c.close()
	a.early = true
	for _, op := range ops {
		if err := c.do(ctx, op); err != nil {
			logger.V(2).Info("Left a change to the scheduled reload", "operation", op.Kind, "reason", err)
		}
	}
}

// isAhead reports that the worker has some of the scheduled set already.
func (a *agent) isAhead() bool { return a.early && a.scheduled != nil }

// fire carries out the scheduled reload.
func (a *agent) fire(ctx context.Context, s *scheduled) {
	if a.dropOutranked(ctx) {
		return
	}
	if err := verifyTree(a.layout, a.scheduled); err != nil {
		a.metrics.violations.WithLabelValues(violationScheduled).Inc()
		a.drop(ctx, &api.ErrorDetail{Stage: api.StageFiles, Message: clip(err.Error())})
		return
	}
	seen, _ := a.haproxy.observe(ctx) // its error is about the current worker
	if seen.Info.Stopping != 0 || !a.hasRoom(ctx, seen) {
		return
	}
	act := &activation{staged: a.scheduled, pending: pending{Token: s.Token, Manifest: s.Manifest}}
	if _, err := a.activate(ctx, act); err != nil {
		// Nothing was loaded. A disk that refuses to be written may be well
		// again soon, so the reload stays due; the watch interval paces it.
		klog.FromContext(ctx).Error(err, "Could not carry out the scheduled reload, will try again", "set", s.Set)
		again := *s // readers of the published state still hold the other
		again.Due = time.Now().Add(watchInterval).UTC()
		a.journal.Scheduled = &again
	}
}

// dropOutranked gives up the scheduled reload of a term that is over: after this
// pod heard of a later one it loads nothing from an earlier one.
func (a *agent) dropOutranked(ctx context.Context) bool {
	s := a.journal.Scheduled
	if s == nil || s.Token.LeaderEpoch >= a.journal.Fence.LeaderEpoch {
		return false
	}
	a.drop(ctx, &api.ErrorDetail{Stage: api.StageFenced,
		Message: fmt.Sprintf("epoch %d was heard of before the reload of epoch %d was due", a.journal.Fence.LeaderEpoch, s.Token.LeaderEpoch)})
	return true
}

// drop gives up the scheduled set and records why.
func (a *agent) drop(ctx context.Context, why *api.ErrorDetail) {
	plan := a.journal.Scheduled.Plan.ID
	if a.isAhead() {
		a.journal.Undone = &workerID{}
	}
	a.journal.Scheduled, a.scheduled = nil, nil
	a.settle(ctx, a.reject(plan, why))
}

// loadScheduled takes up a reload that an earlier process scheduled.
func (a *agent) loadScheduled(ctx context.Context) {
	s := a.journal.Scheduled
	if s == nil {
		return
	}
	var err error
	if a.scheduled, err = loadSet(a.layout, s.Set); err != nil {
		klog.FromContext(ctx).Error(err, "Lost a scheduled set", "set", s.Set)
		a.metrics.violations.WithLabelValues(violationScheduled).Inc()
		a.journal.Scheduled = nil
	}
}
