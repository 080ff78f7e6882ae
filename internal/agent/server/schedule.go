package server

import (
	"context"
	"fmt"
	"slices"
	"time"

	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/internal/agent/api"
	"github.com/holdfast-project/holdfast/internal/agent/filestore"
	"github.com/holdfast-project/holdfast/internal/agent/haproxy"
	"github.com/holdfast-project/holdfast/internal/plan"
)

// minWatchDelay prevents a busy loop when a reload is due but cannot run yet.
const minWatchDelay = 100 * time.Millisecond

// nextReloadTime returns the earliest time for the next reload. An already scheduled reload keeps
// its time, so a stream of newer applies cannot postpone it.
func (a *agent) nextReloadTime(interval time.Duration) time.Time {
	if s := a.journal.Scheduled; s != nil {
		return s.Due
	}
	if due := a.lastReload.Add(interval); due.After(time.Now()) {
		return due
	}
	return time.Now()
}

// untilDue returns the time remaining until a scheduled reload. A due time further away than
// api.MaxReloadInterval means that the clock was set back, so the reload is due now.
func untilDue(due, now time.Time) time.Duration {
	left := due.Sub(now)
	if left > api.MaxReloadInterval {
		return 0
	}
	return left
}

// nextWatchDelay returns how long the watch loop may sleep.
func (a *agent) nextWatchDelay() time.Duration {
	at := a.published.Load().state.ReloadPendingAt
	if at == nil {
		return watchInterval
	}
	return max(minWatchDelay, min(watchInterval, untilDue(*at, time.Now())))
}

// reloadOrSchedule reloads HAProxy with a complete set now if possible, and otherwise schedules
// the reload. Until a scheduled reload runs, the last verified set remains current.
func (a *agent) reloadOrSchedule(ctx context.Context, act *activation, ops []plan.Operation) (*api.Result, error) {
	if !act.due.After(time.Now()) && a.makeRoomForReload(ctx, a.observed) {
		return a.activate(ctx, act)
	}
	staged := act.staged
	j := a.journal
	before := *a.journal
	due := act.due.UTC().Truncate(time.Millisecond)
	j.Scheduled = &scheduledApply{
		Set: staged.ID, Plan: staged.Ref(), Token: act.pending.Token, Manifest: act.pending.Manifest, NewTemplateUID: act.pending.NewTemplateUID, Due: due,
	}
	result := a.recordResult(staged.PlanID, api.OutcomeScheduled)
	result.OpResults = act.ops
	result.ReloadPendingAt = &due
	if err := a.persistJournal(); err != nil {
		*j = before
		return nil, err
	}
	a.scheduled = staged
	a.metrics.applies.WithLabelValues(string(api.OutcomeScheduled)).Inc()
	a.wake.Raise()
	klog.FromContext(ctx).V(2).Info("Scheduled a reload", "plan", staged.PlanID, "token", act.pending.Token, "due", due)
	a.removeUnusedSets(ctx)
	if before.Scheduled != nil {
		a.applyOpsEarly(ctx, staged, ops)
		return result, nil
	}
	a.metrics.reloadsScheduled.Inc()
	a.opsAppliedEarly = false
	return result, nil
}

// earlyOps returns the server and backend operations that can run before a scheduled reload. Maps
// wait, because a new route may depend on a certificate or a protection that only the reload loads.
// A removed backend therefore stays, with its servers.
func earlyOps(ops []plan.Operation) []plan.Operation {
	removed := removedBackends(ops)
	return slices.DeleteFunc(slices.Clone(ops), func(op plan.Operation) bool { return op.Backend == "" || removed[op.Backend] })
}

func removedBackends(ops []plan.Operation) map[string]bool {
	removed := map[string]bool{}
	for _, op := range ops {
		if op.Kind == plan.OpBackendDelete {
			removed[op.Backend] = true
		}
	}
	return removed
}

// applyOpsEarly runs the earlyOps of an output that replaced a scheduled one, without waiting for
// the reload. Failures are harmless because the reload loads the whole output. Until then, the
// worker matches neither set and is not compared.
func (a *agent) applyOpsEarly(ctx context.Context, staged *filestore.Set, ops []plan.Operation) {
	// Like a route, a reference takes effect with the reload. Until then, its backend keeps its source of servers.
	ops = slices.DeleteFunc(earlyOps(ops), func(op plan.Operation) bool {
		return a.outputOf(a.current).Has(op.Backend) || a.outputOf(staged).Has(op.Backend)
	})
	if len(ops) == 0 || a.workerStatus() != api.WorkerOwned {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), inPlaceTimeout)
	defer cancel()
	logger := klog.FromContext(ctx)
	c, err := a.newRuntimeClient(staged, a.haproxy.WorkerSocket, "")
	if err != nil {
		logger.Error(err, "Failed to open the scheduled file set", "plan", staged.PlanID)
		return
	}
	defer c.Close()
	defer a.recordDraining(c.Draining)
	a.opsAppliedEarly = true
	for _, op := range ops {
		if err := c.RunOp(ctx, op); err != nil {
			logger.V(2).Info("Runtime operation failed; the scheduled reload will apply the change", "operation", op.Kind, "reason", err)
		}
	}
}

// hasEarlyOps reports whether the worker already has parts of the scheduled set.
func (a *agent) hasEarlyOps() bool { return a.opsAppliedEarly && a.scheduled != nil }

// runScheduledReload runs the scheduled reload, unless it has been fenced or has to wait for an
// old worker.
func (a *agent) runScheduledReload(ctx context.Context, s *scheduledApply) {
	if a.cancelFencedReload(ctx) {
		return
	}
	if err := filestore.VerifySetFiles(a.layout, a.scheduled); err != nil {
		a.metrics.violations.WithLabelValues(violationScheduled).Inc()
		a.cancelScheduledReload(ctx, &api.ErrorDetail{Stage: api.StageFiles, Message: sanitizeMessage(err.Error())})
		return
	}
	seen, _ := a.haproxy.Observe(ctx) // The reload can proceed without a current worker.
	if seen.Info.Stopping != 0 || !a.makeRoomForReload(ctx, seen) {
		return
	}
	act := &activation{staged: a.scheduled, pending: pendingApply{Token: s.Token, Manifest: s.Manifest, NewTemplateUID: s.NewTemplateUID}}
	if _, err := a.activate(ctx, act); err != nil {
		// Nothing was loaded. A disk write error may be temporary, so retry after watchInterval.
		klog.FromContext(ctx).Error(err, "Scheduled reload failed, will retry", "set", s.Set)
		again := *s // Copy, because published snapshots share s.
		again.Due = time.Now().Add(watchInterval).UTC()
		a.journal.Scheduled = &again
	}
}

// cancelFencedReload cancels a scheduled reload from an earlier term and reports whether it did.
// Once the pod has seen a later epoch, it must not load outputs from earlier ones.
func (a *agent) cancelFencedReload(ctx context.Context) bool {
	s := a.journal.Scheduled
	if s == nil || s.Token.LeaderEpoch >= a.journal.Fence.LeaderEpoch {
		return false
	}
	a.cancelScheduledReload(ctx, &api.ErrorDetail{Stage: api.StageFenced,
		Message: fmt.Sprintf("epoch %d started before the scheduled reload from epoch %d was due", a.journal.Fence.LeaderEpoch, s.Token.LeaderEpoch)})
	return true
}

// cancelScheduledReload discards the scheduled set and records it as rejected.
func (a *agent) cancelScheduledReload(ctx context.Context, detail *api.ErrorDetail) {
	plan := a.journal.Scheduled.Plan.ID
	if a.hasEarlyOps() {
		a.journal.RollbackWorker = &haproxy.WorkerID{}
	}
	a.journal.Scheduled = nil
	a.scheduled = nil
	a.finishApply(ctx, a.reject(plan, detail))
}

// loadScheduled restores a reload that a previous agent process scheduled.
func (a *agent) loadScheduled(ctx context.Context) {
	s := a.journal.Scheduled
	if s == nil {
		return
	}
	var err error
	a.scheduled, err = filestore.LoadSet(a.layout, s.Set)
	if err != nil {
		klog.FromContext(ctx).Error(err, "Failed to load the scheduled file set, dropping its reload", "set", s.Set)
		a.metrics.violations.WithLabelValues(violationScheduled).Inc()
		a.journal.Scheduled = nil
	}
}
