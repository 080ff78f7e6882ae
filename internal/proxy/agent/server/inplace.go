package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/filestore"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/runtimeapi"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/runtimeops"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
	"github.com/holdfast-project/holdfast/internal/util/bounded"
)

// An in-place update changes the running HAProxy worker through the runtime API, without a reload. A set holds the files
// of one output. The committed set (agent.current) is in use, and the staged set is about to replace it.

// inPlaceTimeout limits the runtime operations of one apply and the comparison that follows them.
// Each operation extends it by timeoutPerOperation, up to maxInPlaceTimeout.
const (
	inPlaceTimeout      = 10 * time.Second
	timeoutPerOperation = 10 * time.Millisecond
	maxInPlaceTimeout   = 25 * time.Second
)

// errNeedsReload means that an in-place update was abandoned: an operation failed, its effect is unknown, or the worker
// does not match the set. The worker may be partially updated.
var errNeedsReload = errors.New("the configuration needs a reload")

// canUpdateInPlace reports whether the worker is known to run the plan that the operations start from.
// The caller has already checked that the committed plan is the one the sender
// expects, and manifest validation ensures that a manifest with operations names such a plan.
func (a *agent) canUpdateInPlace(m *api.Manifest) bool {
	return m.InPlaceOps && a.scheduled == nil && a.drift == nil && a.workerStatus() == api.WorkerOwned && a.opsCoverChanges(m)
}

// runningPlan returns the plan that the current worker loaded at its start. The worker must have
// the status api.WorkerOwned. After an in-place update, the result is older than the committed plan.
func (a *agent) runningPlan() api.PlanRef {
	committed := a.committedPlan()
	if committed != (api.PlanRef{}) && a.current.UpdatedWorker.Is(a.observed) {
		return a.current.UpdatedWorker.Loaded
	}
	return committed
}

// updateInPlace updates the worker to the staged set with runtime operations, and makes the set current:
//
//  1. Complete the set, and leave a marker from which a restarted agent learns that operations have begun.
//  2. Run the operations. They do not wait for the sync to disk, so that traffic sees the change sooner.
//  3. In parallel, sync the set and compare the worker with the changed files. Unchanged files are left to verified
//     reads and reloads.
//  4. Switch to the set, check that the worker is still the same, and commit.
//
// After errNeedsReload, the caller must reload. After any other error, repairWorker reloads the previous set.
func (a *agent) updateInPlace(ctx context.Context, act *activation, up *upload) (*api.Result, error) {
	staged := act.staged
	ctx = context.WithoutCancel(ctx)
	if err := a.prepareInPlace(up, staged); err != nil {
		return nil, err
	}

	a.sweepDraining(ctx) // A stream of applies can keep the watch loop from sweeping.

	// Use the worker's own socket, which is faster than going through the master.
	worker, err := a.newRuntimeClient(staged, a.haproxy.WorkerSocket, "")
	if err != nil {
		return nil, err
	}

	defer worker.Close()
	worker.Changed = a.changedPaths(&up.manifest)
	worker.ChangedBackends = a.changedBackends(worker, up.manifest.Ops)
	timeout := min(inPlaceTimeout+time.Duration(len(up.manifest.Ops))*timeoutPerOperation, maxInPlaceTimeout)
	opsCtx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	results, updateErr := a.runOps(opsCtx, worker, staged, up.manifest.Ops)
	act.ops = results[max(0, len(results)-api.MaxOpResults):]
	a.recordDraining(worker.Draining)

	var saving errgroup.Group
	saving.Go(func() error {
		if err := up.staging.Sync(staged); err != nil {
			return err
		}

		const workerModified = true
		return a.prepareSwitch(ctx, act, workerModified)
	})
	if updateErr == nil {
		updateErr = worker.VerifyUpdate(opsCtx)
	}
	if err := saving.Wait(); err != nil {
		a.distrustWorker()
		return nil, err
	}
	if drift, ok := errors.AsType[*runtimeapi.DriftError](updateErr); ok && drift.Invariant == runtimeapi.ViolationMaps {
		a.noteDrift(drift) // all operations succeeded, so someone else has changed the map
	}
	if updateErr != nil {
		klog.FromContext(ctx).Info("In-place update failed, falling back to a reload",
			"plan", staged.PlanID, "operations", len(up.manifest.Ops), "reason", updateErr)
		a.abandonSwitch(staged)
		return nil, errNeedsReload
	}
	return a.finishInPlace(ctx, act)
}

// prepareInPlace completes the staged set, and leaves the marker that operations have begun.
func (a *agent) prepareInPlace(up *upload, staged *filestore.Set) error {
	if err := a.reuseUnsentFiles(up); err != nil {
		return err
	}

	// Write the metadata first, to detect a full disk before the worker is changed.
	staged.Inherit(a.current, a.observed)
	staged.UpdatedWorker = &filestore.UpdatedWorker{WorkerID: a.observed.WorkerID(), Loaded: a.runningPlan()}
	if err := up.staging.WriteMetadata(staged); err != nil {
		return err
	}
	if err := a.disk.Symlink(staged.ID, a.layout.OpsMarker()); err != nil {
		return fmt.Errorf("recording the start of runtime operations: %w", err)
	}
	return nil
}

// abandonSwitch undoes prepareSwitch in memory. The journal is written once the set is reloaded or discarded.
func (a *agent) abandonSwitch(staged *filestore.Set) {
	a.journal.Pending = nil
	a.journalDirty = true
	a.slots.MarkStaged(staged.ID)
}

// finishInPlace switches to the set and commits it. It returns errNeedsReload if the updated worker was replaced.
func (a *agent) finishInPlace(ctx context.Context, act *activation) (*api.Result, error) {
	staged := act.staged
	if err := a.executeSwitch(); err != nil {
		return nil, err
	}

	// Check that HAProxy did not start a new worker during the update. It could have loaded the old or the new
	// set, and its nonce would not tell which, because the new set inherits the old one's. The worker socket always
	// leads to the newest worker. If that is unchanged, it received all operations and the comparison.
	if err := a.verifySameWorker(ctx, staged.UpdatedWorker); err != nil {
		klog.FromContext(ctx).Info("Worker was replaced during the in-place update, falling back to a reload",
			"plan", staged.PlanID, "reason", err)
		a.slots.MarkStaged(staged.ID)
		if err := a.switchBack(); err != nil {
			return nil, err
		}
		return nil, errNeedsReload
	}
	return a.commitWithoutReload(ctx, act, api.OutcomeRuntime), nil
}

// verifySameWorker checks that both the master socket and the worker socket still lead to the
// given worker.
func (a *agent) verifySameWorker(ctx context.Context, worker *filestore.UpdatedWorker) error {
	seen, err := a.haproxy.ObserveBoth(ctx)
	a.recordObservation(ctx, seen, err)
	if err == nil && !worker.Is(seen) {
		err = fmt.Errorf("current worker %d is not the worker that was updated", seen.Info.PID)
	}
	return err
}

// isFileOnlyChange reports whether the output differs from the committed set only in files that
// workers do not load: general files without ReloadOnChange.
func (a *agent) isFileOnlyChange(files []api.File) bool {
	neverLoaded := func(was, now api.File) bool { return !isLoadedByWorker(was) && !isLoadedByWorker(now) }
	return a.current != nil && a.allChangesMatch(files, neverLoaded) && !a.current.SameFiles(files)
}

// opsCoverChanges reports whether the runtime operations can cover every changed file. The agent
// checks this itself instead of trusting the sender, because other loaded files, such as CA
// bundles, cannot be compared with the worker afterwards.
func (a *agent) opsCoverChanges(m *api.Manifest) bool {
	has := func(kind runtimeops.OperationKind, path string) bool {
		return slices.Contains(m.Ops, runtimeops.Operation{Kind: kind, Path: path})
	}
	return a.allChangesMatch(m.Files, func(was, now api.File) bool {
		switch {
		case !isLoadedByWorker(was) && !isLoadedByWorker(now):
			return true
		case was.Kind == now.Kind && has(runtimeops.OpCRTListUpdate, now.Path):
			return true // The operation fails unless the worker uses the file only as a crt-list.
		case was.ReloadOnChange || now.ReloadOnChange:
			return false
		case was.Kind == "": // added
			return has(runtimeops.OpCertAdd, now.Path) || has(runtimeops.OpCAAdd, now.Path)
		case now.Kind == "": // removed
			deletesCertificate := was.Kind == plan.FileCert && has(runtimeops.OpCertDelete, was.Path)
			deletesCA := was.Kind == plan.FileCA && has(runtimeops.OpCADelete, was.Path)
			return deletesCertificate || deletesCA
		}
		return was.Kind == now.Kind && (now.Kind == plan.FileConfig || now.Kind == plan.FileMap || now.Kind == plan.FileCert)
	})
}

// changedPaths returns the paths to compare with the worker after the manifest's operations: the changed files, and
// the files that an operation names.
func (a *agent) changedPaths(m *api.Manifest) map[string]bool {
	changed := map[string]bool{}
	for was, now := range a.current.Changes(m.Files) {
		changed[cmp.Or(now.Path, was.Path)] = true
	}
	for _, op := range m.Ops {
		if op.Path != "" {
			changed[op.Path] = true
		}
	}
	return changed
}

// changedBackends returns the backends to compare with the worker after the operations: those whose
// text differs from the committed set's, and those that an operation names. It returns nil, which
// stands for all backends, if a configuration cannot be read.
func (a *agent) changedBackends(worker *runtimeapi.Client, ops []runtimeops.Operation) sets.Set[string] {
	committed, committedErr := a.committedConfig()
	staged, err := worker.Config()
	if err != nil || committedErr != nil {
		return nil
	}

	changed := runtimeapi.DifferingBackends(committed, staged)
	for _, op := range ops {
		if op.Backend != "" {
			changed.Insert(op.Backend)
		}
	}
	return changed
}

// committedConfig reads the configuration of the committed set, which must exist.
func (a *agent) committedConfig() (string, error) {
	text, err := bounded.ReadFile(a.layout.Config(a.current.ID), plan.LargeApplyBytes)
	return string(text), err
}

// isLoadedByWorker reports whether a worker reads the file when it starts and keeps the content in memory.
func isLoadedByWorker(file api.File) bool {
	return file.Kind != "" && (file.Kind != plan.FileGeneral || file.ReloadOnChange)
}

// allChangesMatch reports whether allowed is true for every file that differs from the committed
// set. was is the zero File for an added file, and now for a removed one.
func (a *agent) allChangesMatch(files []api.File, allowed func(was, now api.File) bool) bool {
	for was, now := range a.current.Changes(files) {
		if !allowed(was, now) {
			return false
		}
	}
	return true
}

// commitWithoutReload commits a set that became current while the worker kept running. The set
// inherited the previous set's nonce, so the agent recognizes both the running worker and one that
// starts from the new set.
func (a *agent) commitWithoutReload(ctx context.Context, act *activation, outcome api.Outcome) *api.Result {
	a.commit(act.staged, &act.pending)
	result := a.recordResult(act.staged.PlanID, outcome)
	result.OpResults = act.ops
	a.metrics.applies.WithLabelValues(string(outcome)).Inc()
	a.finishApply(ctx, result)
	return result
}

func (a *agent) newRuntimeClient(s *filestore.Set, socket, prefix string) (*runtimeapi.Client, error) {
	return runtimeapi.New(runtimeapi.Options{
		CLI: &a.haproxy.CLI, Socket: socket, Prefix: prefix, Layout: a.layout, Set: s, Output: a.outputOf(s),
		CommittedConfig: a.committedConfig, Draining: a.drainingObjects(), RoutingWait: a.routingWait,
	})
}
