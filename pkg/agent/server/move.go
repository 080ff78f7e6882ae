package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"
	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/pkg/agent/api"
	"github.com/holdfast-project/holdfast/pkg/plan"
)

// moveTimeout bounds all operations of one apply, with the comparison after
// them. A reload is quicker than anything that takes longer.
const moveTimeout = 10 * time.Second

// settleTimeout bounds how long a worker may show an address from before.
const settleTimeout = time.Second

// movedWorker is a worker that was brought to a set without a reload, and the
// plan it had been loaded with. Any other worker of the same nonce was loaded
// from the set itself.
type movedWorker struct {
	workerID
	Loaded planRef `json:"loaded"`
}

// is reports that the worker which was seen is this one.
func (m *movedWorker) is(seen observation) bool {
	return m != nil && m.workerID == seen.worker()
}

// movable reports that the worker is known to run the plan that the operations
// start from, and that its version has all of them. The baseline was compared
// before: what is committed here is what the sender expected, and it has to expect a plan.
func (a *agent) movable(m *api.Manifest) bool {
	if !m.InPlaceOps || a.scheduled != nil || a.drift != nil || a.workerStatus() != api.WorkerOwned || !a.isCovered(m.Files) {
		return false
	}
	known := opsOf(a.identity().Version)
	return !slices.ContainsFunc(m.Ops, func(op plan.Operation) bool { return !slices.Contains(known, string(op.Kind)) })
}

// loadedPlan is what the current worker was loaded with, if it is ours.
func (a *agent) loadedPlan() planRef {
	committed := a.committed()
	if committed != (planRef{}) && a.current.Moved.is(a.seen) {
		return a.current.Moved.Loaded
	}
	return committed
}

// operate brings the worker to the staged set by operations and makes the set
// current. Clients wait for the operations alone, which need no files but those that
// changed. After them the set is completed and made durable, and the worker compared
// with all of it. Without an outcome the caller has to reload: something was refused,
// is in doubt or is not what the set says, and the worker may be in between. After an
// error it is loaded again with the set before, see amend.
func (a *agent) operate(ctx context.Context, act *activation, up *upload) (*api.Result, error) {
	staged := act.staged
	ctx = context.WithoutCancel(ctx)
	// What a full disk does not take is found out before the worker is changed.
	staged.inherit(a.current, a.seen)
	staged.Moved = &movedWorker{workerID: a.seen.worker(), Loaded: a.loadedPlan()}
	if err := up.staging.describe(staged); err != nil {
		return nil, err
	}
	if err := a.disk.symlink(staged.ID, a.layout.operating()); err != nil {
		return nil, fmt.Errorf("noting that operations begin: %w", err)
	}
	// Its own socket, which led to it just now, is the shorter way.
	worker, err := a.newRuntimeClient(staged, a.haproxy.worker, "")
	if err != nil {
		return nil, err
	}
	defer worker.close()
	limited, cancel := context.WithTimeout(ctx, moveTimeout)
	defer cancel()
	var moved error
	act.ops, moved = worker.run(limited, up.manifest.Ops)
	err = a.complete(up)
	var saving errgroup.Group
	if err == nil {
		saving.Go(func() error {
			if err := up.staging.sync(); err != nil {
				return err
			}
			return a.prepareSwitch(ctx, act, true)
		})
	}
	if err == nil && moved == nil {
		moved = worker.confirm(limited, up.manifest.Ops)
	}
	if err := cmp.Or(err, saving.Wait()); err != nil {
		a.journal.Undone, a.dirty = &workerID{}, true
		return nil, err
	}
	if moved != nil {
		klog.FromContext(ctx).Info("Could not change the worker in place, will reload", "plan", staged.PlanID, "operations", len(up.manifest.Ops), "reason", moved)
		// The switch is not carried out. Its set will be loaded or discarded, and the
		// journal is written with what comes of that.
		a.journal.Pending, a.dirty = nil, true
		a.slots.hold(staged.ID)
		return nil, nil
	}
	if err := a.switchPrepared(); err != nil {
		return nil, err
	}
	// A worker that was started in the meantime was loaded from one set or the other,
	// and carries the nonce of both. Its socket leads to the newest worker, so if
	// that is still the one, no other was compared or changed.
	if err := a.stillThere(ctx, staged.Moved); err != nil {
		klog.FromContext(ctx).Info("Lost the worker that was changed in place, will reload", "plan", staged.PlanID, "reason", err)
		a.slots.hold(staged.ID)
		return nil, a.undo()
	}
	return a.exchanged(ctx, act, api.OutcomeRuntime), nil
}

// stillThere asks again, at both sockets, and requires that worker.
func (a *agent) stillThere(ctx context.Context, worker *movedWorker) error {
	seen, err := a.haproxy.observeBoth(ctx)
	a.record(ctx, seen, err)
	if err == nil && !worker.is(seen) {
		err = fmt.Errorf("worker %d is another one", seen.Info.PID)
	}
	return err
}

// confirm compares the changed worker with the set. HAProxy 3.0 answers an address
// and takes it up a moment later, so that one may be waited for.
func (c *runtimeClient) confirm(ctx context.Context, ops []plan.Operation) error {
	var deadline time.Time
	if slices.ContainsFunc(ops, func(op plan.Operation) bool { return op.Kind == plan.OpServerAddress }) {
		deadline = time.Now().Add(settleTimeout)
	}
	for wait := pollStart; ; wait *= 2 {
		err := c.compare(ctx, false)
		var drift *driftError
		if !errors.As(err, &drift) || drift.invariant != violationServers || time.Now().After(deadline) {
			return err
		}
		if err := pause(ctx, wait); err != nil {
			return err
		}
	}
}

// needsNoWorker reports that the output differs from the committed set in files
// alone that no worker loads: general ones that ask for no reload.
func (a *agent) needsNoWorker(files []api.File) bool {
	return a.current != nil && a.differsBy(files, func(was, now api.File) bool { return !isLoaded(was) && !isLoaded(now) }) &&
		!a.current.sameFiles(files)
}

// isCovered reports that there are operations for the output's files. Others that a
// worker loads, lists of certificates say, are not compared with it afterwards, so
// that it is not left to the sender whether they changed.
func (a *agent) isCovered(files []api.File) bool {
	return a.differsBy(files, func(was, now api.File) bool {
		operable := now.Kind == plan.FileConfig || now.Kind == plan.FileMap || now.Kind == plan.FileCert
		return !isLoaded(was) && !isLoaded(now) || operable && was.Kind == now.Kind && !was.ReloadOnChange && !now.ReloadOnChange
	})
}

// isLoaded reports that a worker holds what the file held when it was loaded.
func isLoaded(file api.File) bool {
	return file.Kind != "" && (file.Kind != plan.FileGeneral || file.ReloadOnChange)
}

// differsBy reports that each file that is not the committed set's is such a change,
// where a zero file stands for none.
func (a *agent) differsBy(files []api.File, such func(was, now api.File) bool) bool {
	was, now := byPath(a.current.Files), byPath(files)
	paths := slices.AppendSeq(slices.Collect(maps.Keys(was)), maps.Keys(now))
	return !slices.ContainsFunc(paths, func(path string) bool { return was[path] != now[path] && !such(was[path], now[path]) })
}

// exchanged records a set that was made current beneath a worker that is what the set
// asks for already. The set has the nonce of the one before, by which that worker stays
// known; a master that restarts meanwhile loads the set with that nonce.
func (a *agent) exchanged(ctx context.Context, act *activation, outcome api.Outcome) *api.Result {
	a.commit(act.staged, &act.pending)
	result := a.result(act.staged.PlanID, outcome)
	result.OpResults = act.ops
	a.metrics.applies.WithLabelValues(string(outcome)).Inc()
	a.settle(ctx, result)
	return result
}
