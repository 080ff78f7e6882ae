package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/filestore"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/haproxy"
)

// isStopping reports whether HAProxy is shutting down and must not be reloaded. During a soft stop, a reload would start
// a worker that never receives the stop signal. After it, a reload would wait for a master that does not return.
func (a *agent) isStopping() bool {
	hasExited := a.terminating.Load() && a.workerStatus() == api.WorkerAbsent
	return a.observed.Info.Stopping != 0 || hasExited
}

// activation is a staged file set that is about to become current, and the apply that delivered it.
type activation struct {
	staged  *filestore.Set
	pending pendingApply
	due     time.Time      // earliest time for a reload
	ops     []api.OpResult // results of the runtime operations that were attempted
	canary  *canary        // nil unless the commit depends on probes
}

// activate makes a complete file set current and reloads HAProxy. It commits the set if the reload
// succeeds and a canary's probes pass, and restores the previous set otherwise. It ignores cancellation of ctx so
// that an apply never stops halfway.
//
//  1. switchToSet records the set in the journal as pending, and points the "current" symlink to it.
//  2. load reloads HAProxy, and testCanary runs the probes and the observation, if any.
//  3. commit accepts the set, or switchBack points the symlink to the previous one.
//  4. finishApply writes the result to the journal. After a crash between steps 1 and 4, resolvePending takes over.
//
// A rejected output is a Result. An error means that no reload was attempted.
func (a *agent) activate(ctx context.Context, act *activation) (*api.Result, error) {
	if a.isStopping() {
		return nil, errStopping
	}

	ctx = context.WithoutCancel(ctx)
	if err := a.switchToSet(ctx, act); err != nil {
		return nil, err
	}

	outcome := a.load(ctx, act.staged)
	var result *api.Result
	if outcome.Result != api.OutcomeReload {
		result = a.rejectReload(ctx, act.staged, outcome)
	} else if failure := a.testCanary(ctx, act.canary, outcome); failure != nil {
		result = a.restoreAfterCanary(ctx, act.staged, failure)
	} else {
		a.commit(act.staged, &act.pending)
		a.recordObservation(ctx, outcome.After, nil)
		a.verifyLoadedMaps(ctx)
		result = a.recordResult(act.staged.PlanID, api.OutcomeReload)
	}

	result.OpResults = act.ops
	if act.canary != nil {
		result.Observation = act.canary.trialResult
	}

	a.metrics.applies.WithLabelValues(string(result.Mode)).Inc()
	a.finishApply(ctx, result)
	if result.OK {
		a.prepareSpareSlots(ctx)
	}
	return result, nil
}

// prepareSpareSlots links the committed files into free slots. The caller must have verified all of them.
// A failure only slows the next updates down.
func (a *agent) prepareSpareSlots(ctx context.Context) {
	if a.phase() != api.PhaseConfigured {
		return
	}
	if err := a.slots.PrepareSpares(a.current); err != nil {
		klog.FromContext(ctx).V(2).Info("Could not prepare directories for the next updates", "err", err)
	}
}

// load reloads HAProxy with the staged set, unless one of the set's addresses cannot be bound.
func (a *agent) load(ctx context.Context, staged *filestore.Set) haproxy.ReloadResult {
	if err := a.checkNewListeners(staged); err != nil {
		return haproxy.ReloadResult{Result: api.OutcomeRejected, Before: a.observed, After: a.observed, Log: err.Error()}
	}
	return a.reload(ctx, staged.Nonce())
}

// reload makes HAProxy load the current set. Failed reloads also count toward the minimum reload interval.
func (a *agent) reload(ctx context.Context, nonce string) haproxy.ReloadResult {
	a.trackOutputs(ctx)
	if nonce == a.nonce() {
		// The committed set is loaded again, so update its streamed servers. prepareSwitch does that for a new set.
		a.refill(ctx)
	}

	began := time.Now()
	a.haproxy.SetReplaced(ctx, true)
	outcome := a.haproxy.Reload(ctx, nonce)
	if outcome.Result == api.OutcomeReload {
		a.correctNewWorker(ctx, outcome.After)
	} else {
		a.haproxy.SetReplaced(ctx, false)
	}

	a.lastReload = time.Now()
	a.metrics.reloads.WithLabelValues(string(outcome.Result)).Inc()
	klog.FromContext(ctx).Info("Requested an HAProxy reload", "result", outcome.Result, "reloadSeconds", a.lastReload.Sub(began).Seconds())
	return outcome
}

// finishApply persists the result of an apply and cleans up. If the journal cannot be written, the watch loop retries.
// If the agent restarts first, resolvePending derives the same result from the pending entry on disk, except that it
// always restores the set from before a canary.
func (a *agent) finishApply(ctx context.Context, result *api.Result) {
	logger := klog.FromContext(ctx)
	if err := a.persistJournal(); err != nil {
		logger.Error(err, "Failed to record the apply result, will retry")
	} else {
		a.removeUnusedSets(ctx)
		a.removeTempFiles(ctx)
	}
	if result.OK {
		a.lastApplied = time.Now()
		logger.Info("Applied configuration", "outcome", result.Mode, "plan", result.PlanID, "token", result.AppliedToken,
			"worker", result.HAProxy.WorkerPID)
		return
	}

	logger.Info("Rejected configuration", "plan", result.PlanID, "stage", result.Error.Stage, "worker", result.HAProxy.WorkerPID)
}

// removeUnusedSets deletes the sets that the journal no longer references. Failures are only
// logged, because a leftover set merely wastes disk space.
func (a *agent) removeUnusedSets(ctx context.Context) {
	if err := a.slots.Reconcile(a.journal.slots(), a.journal.Current); err != nil {
		klog.FromContext(ctx).Error(err, "Failed to remove unused file sets")
	}
}

// removeTempFiles deletes the temporary files and symlinks of a finished apply. The restore link stays, because
// holdfast-auth follows it.
func (a *agent) removeTempFiles(ctx context.Context) {
	if a.journal.Pending != nil {
		return
	}
	l := a.layout
	for _, leftover := range []string{l.Journal() + ".tmp", l.Nonce() + ".tmp", l.ForwardLink(), l.OpsMarker()} {
		if err := a.disk.Remove(leftover); err != nil {
			klog.FromContext(ctx).Error(err, "Failed to remove a temporary file")
		}
	}
}

// switchToSet makes the staged set current on disk.
func (a *agent) switchToSet(ctx context.Context, act *activation) error {
	workerModified := len(act.ops) > 0 || a.journal.workerModified()
	if err := a.prepareSwitch(ctx, act, workerModified); err != nil {
		return err
	}
	return a.executeSwitch()
}

// prepareSwitch inserts the streamed servers into the set, and records the upcoming switch in the journal. It first creates
// the symlinks for both the switch and the restore, so that a full disk cannot block the restore.
//
// workerModified means that runtime operations have changed the worker. Such a worker may hold a
// mix of both sets, so a restore must replace it.
func (a *agent) prepareSwitch(ctx context.Context, act *activation, workerModified bool) error {
	previous, err := os.Readlink(a.layout.Current())
	if err != nil {
		return fmt.Errorf("reading the current symlink: %w", err)
	}
	if err := a.fill(act.staged); err != nil {
		return err
	}

	pending := act.pending
	pending.Set = act.staged.ID
	pending.Previous = previous
	if !workerModified {
		pending.Worker = a.observed.WorkerID()
	}
	if err := a.disk.Symlink(previous, a.layout.RestoreLink()); err != nil {
		return fmt.Errorf("preparing the restore: %w", err)
	}
	if err := a.disk.Symlink(filestore.CurrentTarget(pending.Set), a.layout.ForwardLink()); err != nil {
		return fmt.Errorf("preparing the switch: %w", err)
	}

	a.journal.Pending = &pending
	if err := a.persistJournal(); err != nil {
		a.journal.Pending = nil
		return err
	}

	a.removeUnusedSets(ctx)
	return nil
}

// executeSwitch performs the switch that prepareSwitch recorded.
func (a *agent) executeSwitch() error {
	if err := a.disk.Rename(a.layout.ForwardLink(), a.layout.Current()); err != nil {
		// The rename may have succeeded and only the fsync failed.
		return errors.Join(fmt.Errorf("switching to the new set: %w", err), a.switchBack())
	}
	return nil
}

// switchBack makes the previous set current again. Only the worker from before the switch is
// known to run that set; repairWorker replaces any other worker.
func (a *agent) switchBack() error {
	pending := a.journal.Pending
	if err := a.disk.Relink(pending.Previous, a.layout.RestoreLink(), a.layout.Current()); err != nil {
		return fmt.Errorf("restoring the previous set: %w", err)
	}
	a.metrics.restores.Inc()
	a.journal.Pending = nil
	a.journal.RestoreWorker = &pending.Worker
	return a.persistJournal()
}

// commit records that the worker is verified to run the given set.
func (a *agent) commit(verified *filestore.Set, pending *pendingApply) {
	j := a.journal
	j.Current = verified.ID
	j.Pending = nil
	j.RestoreWorker = nil
	j.Disowned = false
	j.Scheduled = nil
	a.scheduled = nil // The scheduled set was this one or an older one.
	j.AppliedToken = pending.Token
	j.LastManifest = pending.Manifest
	j.TemplateUID = cmp.Or(pending.NewTemplateUID, j.TemplateUID)
	j.Generation++
	j.addGood(verified)
	a.current = verified
	a.filesErr = nil
}

// rejectReload restores the previous set and returns a result that explains why the new set was rejected.
func (a *agent) rejectReload(ctx context.Context, staged *filestore.Set, outcome haproxy.ReloadResult) *api.Result {
	detail := &api.ErrorDetail{Stage: api.StageReload}
	switch {
	case outcome.Result == api.StageUnresolved:
		detail.Stage = api.StageUnresolved
		const format = "could not determine within %s whether HAProxy loaded or rejected the configuration: %v"
		detail.Message = sanitizeMessage(fmt.Sprintf(format, a.haproxy.ReloadTimeout, outcome.Err))
	case outcome.Log != "":
		detail.Message = extractAlerts(outcome.Log)
	default:
		detail.Message = "HAProxy rejected the reload without giving a reason; see the log of its container"
	}

	a.journal.Scheduled = nil
	a.scheduled = nil // The scheduled set was this one or an older one.
	a.restorePreviousSet(ctx)
	a.observe(ctx)
	return a.reject(staged.PlanID, detail)
}

// restorePreviousSet undoes the switch of an apply that is being rejected.
func (a *agent) restorePreviousSet(ctx context.Context) {
	if err := a.switchBack(); err != nil {
		// The pending entry remains, so a restarted agent retries the restore. Until then, report
		// that the "current" symlink does not point to the committed set.
		klog.FromContext(ctx).Error(err, "Failed to restore the previous file set")
		a.filesErr = a.checkFiles()
	}
}

// reject records and returns the result for a rejected output.
func (a *agent) reject(planID string, detail *api.ErrorDetail) *api.Result {
	a.metrics.rejections.WithLabelValues(detail.Stage).Inc()
	result := a.recordResult(planID, api.OutcomeRejected)
	result.Error = detail
	return result
}
