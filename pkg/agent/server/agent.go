package server

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"
	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/pkg/agent/api"
)

// Names of what must always hold.
const (
	violationForeignWorker = "foreign_worker"
	violationTree          = "disk_is_the_desired_set"
	violationJournal       = "journal_readable"
	violationScheduled     = "scheduled_set_is_whole"
)

// watchInterval is how often the worker is read when nothing happens, to
// notice a restarted master or a worker that is not ours.
const watchInterval = time.Second

// agent is the state machine. Everything below lock is changed only while lock
// is held; reports are read from the published snapshot.
type agent struct {
	config  Config
	layout  layout
	disk    *disk
	slots   *slots
	haproxy *haproxy
	metrics *metrics

	// lock serialises applies, announcements, verified reads and the watch.
	// A semaphore, so that waiting for it can be cancelled.
	lock *semaphore.Weighted

	journal *journal
	amended time.Time // when a worker was last loaded again after a rollback
	dirty   bool      // the journal in memory is ahead of the one on disk
	current *set      // nil when the committed set's description is unreadable
	tree    error
	seen    observation
	seenErr error
	master  lineage // the last one that answered
	// lastReload paces reloads, whatever their outcome.
	lastReload time.Time
	scheduled  *set          // what journal.Scheduled names
	early      bool          // the worker was given some of it already
	wake       chan struct{} // tells the watch that a reload was scheduled
	stopped    int64         // the last old worker that was asked to end
	stoppedAt  time.Time
	flags      []string    // how the master was started, nil when that is not seen
	masterPeer int64       // the master's PID as it is seen from here
	refreshes  uint64      // of the watch
	drift      *driftError // what the last comparison with the worker found
	uncured    *driftError // what was found right after the current set was loaded

	published atomic.Pointer[snapshot]
}

func newAgent(config Config, l layout, d *disk) *agent {
	return &agent{
		config: config, layout: l, disk: d, slots: newSlots(d, l),
		haproxy: &haproxy{master: l.masterSocket(), worker: l.workerSocket(), wait: reloadWait},
		metrics: newMetrics(config.Registry),
		lock:    semaphore.NewWeighted(1), wake: make(chan struct{}, 1),
	}
}

// ready reports that recovery is done and HAProxy answered.
func (a *agent) ready() bool { return a.published.Load() != nil }

// watch reads the worker from time to time, and carries out the scheduled
// reload when it is due, until the context ends.
func (a *agent) watch(ctx context.Context) {
	timer := time.NewTimer(watchInterval)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-a.wake:
		case <-timer.C:
			if !a.lock.TryAcquire(1) {
				break // an apply reads the worker itself
			}
			if s := a.journal.Scheduled; s != nil && untilDue(s.Due, time.Now()) <= 0 {
				a.fire(ctx, s)
			} else {
				a.refresh(ctx)
			}
			a.publish()
			a.lock.Release(1)
		}
		timer.Reset(a.untilNext())
	}
}

// refresh reads the state of master and worker. A worker with the committed
// set's nonce and verified files is ours, whatever started it; any other is
// foreign.
func (a *agent) refresh(ctx context.Context) {
	before := a.master
	a.observe(ctx)
	if before.MasterPID != 0 && a.master != before && a.workerStatus() == api.WorkerOwned {
		// Not a reload of ours, since those are recorded under the same lock.
		if err := a.verify(ctx); err != nil {
			klog.FromContext(ctx).Error(err, "Could not record what a restarted master was loaded from")
		}
	}
	a.measureMemory()
	if a.dirty {
		if err := a.save(); err != nil {
			klog.FromContext(ctx).Error(err, "Could not write the journal, will try again")
		}
	}
}

// observe reads master and worker, and reloads a worker that may be between two sets.
func (a *agent) observe(ctx context.Context) {
	seen, err := a.haproxy.observe(ctx)
	a.record(ctx, seen, err)
	a.amend(ctx)
}

// lineage tells one master's life from the next. In a container of its own
// every master has the same PID, and counts its reloads from zero.
type lineage struct {
	MasterPID, Reloads, Worker, WorkerStart int64
}

// restarted reports that another master answers than the one before.
func (l lineage) restarted(before lineage) bool {
	return before.MasterPID != 0 &&
		(l.MasterPID != before.MasterPID || l.Reloads < before.Reloads || l.Reloads == before.Reloads && l != before)
}

func (a *agent) record(ctx context.Context, seen observation, err error) {
	before := a.workerStatus()
	pid := a.seen.Info.PID
	a.seen, a.seenErr = seen, err
	after := a.workerStatus()
	logger := klog.FromContext(ctx)
	if err == nil {
		next := lineage{MasterPID: seen.MasterPID, Reloads: seen.Reloads, Worker: seen.Info.PID, WorkerStart: seen.Info.StartTime}
		if next.restarted(a.master) {
			a.metrics.masterRestarts.Inc()
			logger.Info("HAProxy's master has restarted", "master", next.MasterPID, "worker", next.Worker)
		}
		if next != a.master {
			a.drift = nil // it was another worker's
			a.masterPeer = a.haproxy.peer(ctx)
			a.flags = startFlags(a.masterPeer)
		}
		a.master = next
	}
	old := len(seen.Old)
	if seen.MasterPID == 0 {
		old = -1
	}
	a.metrics.oldWorkers.Set(float64(old))
	switch {
	case before != after && after == api.WorkerForeign:
		a.metrics.violations.WithLabelValues(violationForeignWorker).Inc()
		logger.Info("Found a worker that was not loaded with the committed set", "worker", seen.Info.PID, "set", a.journal.Current)
	case before != after && after == api.WorkerAbsent:
		logger.Info("Lost the worker", "masterStatus", seen.Master, "reason", err)
	case after == api.WorkerOwned && pid != seen.Info.PID:
		logger.Info("Recognised a worker of the committed set", "worker", seen.Info.PID, "set", a.journal.Current)
	}
}

// nonce is what a worker of the committed set carries.
func (a *agent) nonce() string {
	if a.current == nil {
		return nonceOf(a.journal.Current)
	}
	return a.current.nonce()
}

func (a *agent) workerStatus() api.WorkerStatus {
	switch {
	case a.seenErr != nil || a.seen.Info.PID == 0:
		return api.WorkerAbsent
	case a.seen.Info.Description != a.nonce(), a.journal.Undone != nil && a.seen.worker() != *a.journal.Undone:
		return api.WorkerForeign
	}
	return api.WorkerOwned
}

func (a *agent) phase() api.Phase {
	switch {
	case a.journal.Disowned || a.current == nil || a.tree != nil || a.workerStatus() == api.WorkerForeign:
		return api.PhaseDisowned
	case a.current.isOutput() || a.journal.Scheduled != nil:
		return api.PhaseConfigured
	}
	return api.PhaseBootstrap
}

// committed is the plan of the current set, empty when that is unknown.
func (a *agent) committed() planRef {
	if a.phase() != api.PhaseConfigured {
		return planRef{}
	}
	return a.current.ref()
}

// applied is the plan this pod has taken, empty when that is unknown. A
// scheduled one is known whatever runs meanwhile: its reload makes it so.
func (a *agent) applied() planRef {
	if a.journal.Scheduled != nil {
		return a.journal.Scheduled.Plan
	}
	return a.committed()
}

// save writes the journal; a failure leaves it to be written later.
func (a *agent) save() error {
	a.dirty = true
	if err := saveJournal(a.disk, a.layout, a.journal); err != nil {
		return err
	}
	a.dirty = false
	return nil
}

// verify hashes the committed set again. What it finds is remembered: files
// that were changed once may have been loaded in between.
func (a *agent) verify(ctx context.Context) error {
	before := a.tree
	a.tree = a.checkTree()
	if a.tree == nil || before != nil {
		return nil
	}
	a.metrics.violations.WithLabelValues(violationTree).Inc()
	klog.FromContext(ctx).Error(a.tree, "The files on disk are not the committed set", "set", a.journal.Current)
	a.journal.Disowned = true
	return a.save()
}

func (a *agent) checkTree() error {
	target, err := os.Readlink(a.layout.current())
	if err != nil {
		return err
	}
	if target != currentTarget(a.journal.Current) {
		return fmt.Errorf("current leads to %q, committed is %q", target, currentTarget(a.journal.Current))
	}
	if a.current == nil {
		return errors.New("the committed set's description is unreadable")
	}
	return verifyTree(a.layout, a.current)
}
