package server

import (
	"context"
	"fmt"
	"time"

	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/filestore"
	"github.com/holdfast-project/holdfast/internal/util/timeutil"
)

// minWatchDelay prevents a busy loop when a reload is due but cannot run yet.
const minWatchDelay = 100 * time.Millisecond

// nextReloadTime returns the earliest time for the next reload. An already scheduled reload keeps
// its time, so a stream of newer applies cannot postpone it.
func (a *agent) nextReloadTime(interval time.Duration) time.Time {
	if s := a.journal.Scheduled; s != nil {
		return s.Due
	}
	return timeutil.Latest(a.lastReload.Add(interval), time.Now())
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

// reloadOrSchedule reloads HAProxy with a complete file set now if possible, and otherwise schedules
// the reload. Until a scheduled reload runs, the last verified set remains current.
func (a *agent) reloadOrSchedule(ctx context.Context, act *activation) (*api.Result, error) {
	isDue := !act.due.After(time.Now())
	if isDue && a.makeRoomForReload(ctx, a.observed) {
		return a.activate(ctx, act)
	}

	staged := act.staged
	j := a.journal
	before := *a.journal
	due := act.due.UTC().Truncate(time.Millisecond)
	j.Scheduled = &scheduledApply{
		Set:            staged.ID,
		Plan:           staged.Ref(),
		Token:          act.pending.Token,
		Manifest:       act.pending.Manifest,
		NewTemplateUID: act.pending.NewTemplateUID,
		Due:            due,
		WorkerModified: len(act.ops) > 0 || j.workerModified(),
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
	if before.Scheduled == nil {
		a.metrics.reloadsScheduled.Inc()
	}
	return result, nil
}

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
	if s == nil || s.Token.LeaderEpoch >= a.journal.Fence.Floor() {
		return false
	}
	const format = "epoch %d started before the scheduled reload from epoch %d was due"
	message := fmt.Sprintf(format, a.journal.Fence.Floor(), s.Token.LeaderEpoch)
	a.cancelScheduledReload(ctx, &api.ErrorDetail{Stage: api.StageFenced, Message: message})
	return true
}

// cancelScheduledReload discards the scheduled set and records it as rejected.
func (a *agent) cancelScheduledReload(ctx context.Context, detail *api.ErrorDetail) {
	plan := a.journal.Scheduled.Plan.ID
	if a.journal.workerModified() {
		a.distrustWorker() // Runtime operations have changed the worker, so it must be replaced anyway.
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
