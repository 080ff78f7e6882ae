package server

import (
	"context"
	"errors"
	"fmt"
	"time"

	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/runtimeapi"
)

// verifyLoadedMaps compares the maps and ACLs of a new worker with their files. HAProxy splits a
// row that exceeds its buffer into two, so a successful reload does not prove that they match.
// Another reload would not fix drift that is found here.
func (a *agent) verifyLoadedMaps(ctx context.Context) {
	if err := a.compareCurrent(ctx, true); err != nil {
		klog.FromContext(ctx).Error(err, "Failed to compare the new worker's maps; the next verified read will retry")
	}
	a.driftAfterLoad = a.drift
}

// reloadMayFixDrift reports whether the worker differs from its files in a way that a reload may fix. A difference
// that already existed right after the worker loaded the files would reappear after a reload.
func (a *agent) reloadMayFixDrift() bool {
	return a.drift != nil && (a.driftAfterLoad == nil || *a.drift != *a.driftAfterLoad)
}

// compareCurrent compares the worker with the committed file set and stores the result in a.drift. It skips a worker
// that does not report the set's nonce. If justLoaded is true, it compares only maps and ACLs.
// It returns an error only if the worker could not be read.
func (a *agent) compareCurrent(ctx context.Context, justLoaded bool) error {
	if a.workerStatus() != api.WorkerOwned || a.current == nil || a.filesErr != nil {
		a.drift = nil
		return nil
	}

	// Query through the master, which can address the current worker by PID.
	c, err := a.newRuntimeClient(a.current, a.haproxy.MasterSocket, fmt.Sprintf("@!%d ", a.observed.Info.PID))
	if err != nil {
		return err
	}

	defer c.Close()
	err = c.Compare(ctx, justLoaded)
	var drift *runtimeapi.DriftError
	if err != nil && !errors.As(err, &drift) {
		return fmt.Errorf("comparing worker %d with its files: %w", a.observed.Info.PID, err)
	}
	// Count and log only the start of a drift, and not each comparison that finds it again.
	if drift != nil && a.drift == nil {
		a.metrics.violations.WithLabelValues(drift.Invariant).Inc()
		klog.FromContext(ctx).Error(drift, "Worker state does not match its files",
			"invariant", drift.Invariant, "worker", a.observed.Info.PID)
	}

	isNewDrift := drift != nil && (a.drift == nil || *a.drift != *drift)
	if isNewDrift && !justLoaded {
		a.noteDrift(drift)
	}

	a.drift = drift
	return nil
}

// noteDrift remembers a finding for the controller, which may read the state only after a reload has repaired it.
func (a *agent) noteDrift(drift *runtimeapi.DriftError) {
	a.lastDrift = &api.Drift{Invariant: drift.Invariant, Detail: drift.Detail, At: time.Now()}
}
