package server

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/filestore"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/haproxy"
	"github.com/holdfast-project/holdfast/internal/util/backoff"
)

// A file set holds the files of one output, and the "current" symlink selects the set that HAProxy loads. The journal is
// the agent's state on disk. It names the committed set (Current) and the apply in progress (Pending), so that a
// restarted agent can complete or undo that apply.

// startWait is how long a starting agent waits for HAProxy before it serves requests anyway.
// HAProxy may be unable to start with its current files and need a new output.
const startWait = 30 * time.Second

// start prepares the agent to serve requests. It restores the journal, resolves an interrupted
// apply, verifies the files and waits for HAProxy.
func (a *agent) start(ctx context.Context) error {
	if err := a.lock.Acquire(ctx, 1); err != nil {
		return err
	}

	defer a.lock.Release(1)
	a.restoreState(ctx)
	a.restoreOutputs(ctx)
	if a.journal.Pending != nil {
		if err := a.resolvePending(ctx); err != nil {
			return fmt.Errorf("resolving an interrupted apply: %w", err)
		}
	}

	a.setIncoming(ctx, nil)
	a.removeUnusedSets(ctx)
	a.removeTempFiles(ctx)
	if err := a.verifyFiles(ctx); err != nil {
		return err
	}

	seen, err := a.awaitHAProxy(ctx, startWait)
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if err := seen.Info.CheckVersion(); err != nil {
		return err
	}

	a.recordObservation(ctx, seen, err)
	a.repairWorker(ctx)
	a.haproxy.ClearTerminating(ctx)
	a.prepareSpareSlots(ctx)
	a.publishState()
	klog.FromContext(ctx).Info("Agent started", "phase", a.phase(), "set", a.journal.Current, "plan", a.appliedPlan().ID,
		"haproxy", a.observed.Info.FullVersion, "worker", a.observed.Info.PID)
	return nil
}

// restoreState loads the journal and the file sets that it references. A pod with files but no readable
// journal may be serving traffic, so it is marked as disowned (its files may not match the committed set)
// rather than treated as a bootstrap pod.
func (a *agent) restoreState(ctx context.Context) {
	j, err := loadJournal(a.layout)
	if err != nil {
		klog.FromContext(ctx).Error(err, "Failed to load the journal, marking the pod as disowned")
		a.metrics.violations.WithLabelValues(violationJournal).Inc()
		j = &journal{Disowned: true, Current: a.setIDOnDisk()}
	}

	a.journal = j

	// The marker exists while runtime operations update the worker, and names the set that they lead to.
	opsSetID, markerErr := os.Readlink(a.layout.OpsMarker())
	opsInterrupted := markerErr == nil && opsSetID != j.Current
	if opsInterrupted && j.Pending == nil && !j.Disowned {
		a.distrustWorker() // The previous process may have left it partly updated.
	}

	a.current, err = filestore.LoadSet(a.layout, j.Current)
	if err != nil {
		klog.FromContext(ctx).Error(err, "Failed to load the committed file set")
	} else if a.current.IsOutput() && len(a.current.Plan) == 0 {
		klog.FromContext(ctx).Info("Plan of the committed file set is missing or corrupt; the next change will need a reload",
			"set", j.Current, "plan", a.current.PlanID)
	}

	a.loadScheduled(ctx)
	if err := a.persistJournal(); err != nil {
		// HAProxy keeps serving on a full disk, so the agent must start too.
		klog.FromContext(ctx).Error(err, "Failed to write the journal, will retry")
	}
}

// setIDOnDisk returns the ID of the set that the "current" symlink points to. The journal needs an ID even if that is
// unreadable, so the result is then a random one, whose nonce no worker reports.
func (a *agent) setIDOnDisk() string {
	if target, err := os.Readlink(a.layout.Current()); err == nil {
		if found, err := filestore.ReadSlotMetadata(a.layout, filestore.SlotOfTarget(target)); err == nil {
			return found.ID
		}
	}
	return filestore.NewSetID("s0")
}

// resolvePending completes or undoes an apply that was interrupted by a crash. The worker's
// nonce shows whether HAProxy loaded the new set. If no worker appears within the reload timeout,
// the previous set is restored, which rescues a container that cannot start with the new one.
// A canary is always undone, because the result of its probes is unknown.
func (a *agent) resolvePending(ctx context.Context) error {
	interrupted := a.journal.Pending
	logger := klog.LoggerWithValues(klog.FromContext(ctx), "set", interrupted.Set)
	if interrupted.Canary {
		logger.Info("Restoring the previous file set after an interrupted canary")
		interrupted.Worker = haproxy.WorkerID{} // The canary's reload may still be in progress, so trust no worker.
		return a.switchBack()
	}

	seen, err := a.awaitHAProxy(ctx, a.haproxy.ReloadTimeout)
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}

	adopted, loadErr := filestore.LoadSet(a.layout, interrupted.Set)
	if err == nil && loadErr == nil && workerRuns(seen, adopted) {
		err := a.verifySet(adopted)
		if target, _ := os.Readlink(a.layout.Current()); err == nil && target == filestore.CurrentTarget(interrupted.Set) {
			logger.Info("Adopting an interrupted apply that HAProxy already loaded", "plan", adopted.PlanID)
			return a.adopt(ctx, adopted, interrupted, seen)
		}

		logger.Error(err, "Failed to adopt an interrupted apply")
	}

	logger.Info("Restoring the previous file set after an interrupted apply")
	return a.switchBack()
}

// workerRuns reports whether the observed worker has loaded a set, or was updated to it.
func workerRuns(seen haproxy.Observation, set *filestore.Set) bool {
	if seen.Info.Description != set.Nonce() {
		return false
	}
	// A set from an in-place update shares the previous set's nonce, so the worker must also be the updated one.
	return set.UpdatedWorker == nil || set.UpdatedWorker.Is(seen)
}

// adopt commits a set that a previous agent process switched to. A new worker with the set's nonce
// came either from that process's reload or from a container that started during the switch. The
// latter may have read files from both sets, so adopt reloads once more.
func (a *agent) adopt(ctx context.Context, adopted *filestore.Set, p *pendingApply, seen haproxy.Observation) error {
	outcome := api.OutcomeFileOnly
	switch {
	case adopted.UpdatedWorker != nil:
		outcome = api.OutcomeRuntime
	case seen.WorkerID() != p.Worker:
		if err := a.fill(adopted); err != nil {
			klog.FromContext(ctx).Error(err, "Failed to update the servers in HAProxy's files, will retry")
		}

		again := a.reload(ctx, adopted.Nonce())
		if again.Result != api.OutcomeReload {
			return errors.Join(again.Err, a.switchBack())
		}

		outcome = api.OutcomeReload
		seen = again.After
	}

	a.commit(adopted, p)
	a.recordObservation(ctx, seen, nil)
	a.recordResult(adopted.PlanID, outcome)
	return a.persistJournal()
}

// awaitHAProxy waits until the master lists a current worker and that worker responds.
func (a *agent) awaitHAProxy(ctx context.Context, limit time.Duration) (haproxy.Observation, error) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for waited := false; ; waited = true {
		seen, err := a.haproxy.Observe(ctx)
		if err == nil {
			return seen, nil
		}
		if !waited {
			klog.FromContext(ctx).Info("Waiting for HAProxy", "reason", err)
		}
		if err := backoff.Sleep(ctx, haproxy.PollMax); err != nil {
			return seen, err
		}
	}
}
