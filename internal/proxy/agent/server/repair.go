package server

import (
	"context"
	"time"

	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/haproxy"
)

// A set holds the files of one output. To apply an output, the agent switches the "current" symlink to its set. If the
// apply then fails, the agent restores the committed set, which is the last one that succeeded. A restore changes only
// the files, so the HAProxy worker may still need a repair.

// distrustWorker makes repairWorker replace the current worker.
func (a *agent) distrustWorker() {
	a.journal.RestoreWorker = &haproxy.WorkerID{} // No worker has the zero ID.
	a.journalDirty = true
}

// repairWorker reloads HAProxy after a restore if the worker may not match the committed set.
// That is the case if runtime operations modified the worker, or if it started between the switch
// and the restore. HAProxy opens its files one by one, so such a worker may run all of the
// rejected set, or parts of it under the committed set's nonce.
//
// journal.RestoreWorker says what to do:
//
//   - nil: nothing needs repair.
//   - The current worker's ID: it predates the switch, so it needs no reload.
//   - Any other ID, including zero: reload.
func (a *agent) repairWorker(ctx context.Context) {
	if a.journal.RestoreWorker == nil || a.observeErr != nil || a.isStopping() {
		return
	}
	if a.workerAwaitsRepair() {
		if time.Since(a.lastRepair) < watchInterval {
			return // Rate-limit retries after a failed reload.
		}

		a.lastRepair = time.Now()
		klog.FromContext(ctx).Info("Reloading because a rejected file set may have affected the worker",
			"worker", a.observed.Info.PID, "set", a.journal.Current)
		outcome := a.reload(context.WithoutCancel(ctx), a.nonce())
		if outcome.Result != api.OutcomeReload {
			a.recordObservation(ctx, outcome.After, outcome.Err)
			return
		}

		a.observed = outcome.After
		a.lastRepair = time.Time{}
	}
	if a.observed.Info.Description != a.nonce() {
		return // The worker lacks the committed set's nonce, so it did not run that set even before the switch.
	}

	a.journal.RestoreWorker = nil
	a.journalDirty = true
	a.recordObservation(ctx, a.observed, nil)
}
