package server

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/endpointfiles"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/filestore"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/haproxy"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/runtimeapi"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/streamed"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/traffic"
	"github.com/holdfast-project/holdfast/internal/util/wakeup"
)

// Names of invariants, as reported in the state and in metrics.
const (
	violationForeignWorker = "foreign_worker"
	violationFiles         = "disk_is_the_desired_set"
	violationJournal       = "journal_readable"
	violationScheduled     = "scheduled_set_is_whole"
)

// watchInterval is how often an idle agent polls HAProxy to detect a restarted master or a foreign
// worker, which is one that is not known to run the committed files.
const watchInterval = time.Second

// agent is the state machine of one proxy pod. The fields below lock may be changed only while it
// is held. Readers without the lock use the published snapshot.
type agent struct {
	config  Config
	layout  filestore.Layout
	disk    *filestore.Disk
	slots   *filestore.SlotPool
	haproxy *haproxy.Client
	metrics *metrics
	traffic *traffic.Metrics
	// endpoints changes the streamed servers on its own goroutine, without the lock.
	endpoints *streamed.Updater
	// probeTimeout limits one attempt of a canary's probe. The canary's other timeouts are derived from it.
	probeTimeout time.Duration
	// maxDraining and routingWait are fields so that tests can change them.
	maxDraining int
	routingWait time.Duration
	// terminating is true while the preStop hook waits for HAProxy, and after it has seen HAProxy exit.
	terminating atomic.Bool

	// lock serializes applies, epoch announcements, verified reads and the watch loop. It is a
	// semaphore so that waiting for it can be canceled.
	lock *semaphore.Weighted

	// What is on disk. A set is a directory with the files of one output. It is committed once a worker is verified to run it.
	journal      *journal
	journalDirty bool           // the journal has changes that are not on disk yet
	current      *filestore.Set // the committed set; nil if its metadata is unreadable
	filesErr     error          // why the files do not match the committed set
	lastApplied  time.Time      // end of the last successful apply

	// What HAProxy last reported.
	observed   haproxy.Observation
	observeErr error
	master     masterState // the last master that responded

	// Reloads.
	lastReload time.Time      // time of the last attempt, successful or not
	lastRepair time.Time      // time of repairWorker's last attempt; zero after it succeeds
	scheduled  *filestore.Set // the set named by journal.Scheduled
	wake       wakeup.Signal  // tells the watch loop that a reload was scheduled

	// Old workers and removed servers that still have connections.
	lastStoppedPID int64 // the last old worker whose sessions were closed
	lastStoppedAt  time.Time
	lastEviction   *api.Eviction
	lastSweep      time.Time // start of the last sweepDraining

	// Drift.
	drift          *runtimeapi.DriftError // result of the last comparison with the worker
	lastDrift      *api.Drift             // last modification by someone else; it outlasts the repair
	driftAfterLoad *runtimeapi.DriftError // drift found right after the current set was loaded
	verifiedAt     time.Time              // end of the last verification of all files and the worker; zero if it was incomplete
	// matchedCertificates has the results of the last drift check, by group of files.
	matchedCertificates [fileGroups]sets.Set[certificateMatch]

	// Streamed endpoints. To fill a configuration is to insert the current endpoints as servers.
	incoming *filestore.Set                    // the set of the apply in progress, or of one that will be retried for its endpoints
	outputs  map[string]*streamed.ParsedOutput // by the proof of the configuration
	tracked  map[string]*streamed.ParsedOutput // the last argument of endpoints.Track
	filled   map[string]filledConfig           // by set ID
	lastFill time.Time

	published atomic.Pointer[snapshot]
}

func newAgent(config Config, layout filestore.Layout, disk *filestore.Disk) *agent {
	a := &agent{
		config: config,
		layout: layout,
		disk:   disk,
		slots:  filestore.NewSlotPool(disk, layout),
		haproxy: &haproxy.Client{
			MasterSocket:  layout.MasterSocket(),
			WorkerSocket:  layout.WorkerSocket(),
			ReloadTimeout: haproxy.ReloadTimeout,
		},
		metrics:      newMetrics(config.Registry),
		traffic:      traffic.NewMetrics(config.Registry),
		probeTimeout: probeTimeout,
		maxDraining:  maxDraining,
		routingWait:  runtimeapi.DefaultRoutingWait,
		lock:         semaphore.NewWeighted(1),
		wake:         wakeup.New(),
		outputs:      map[string]*streamed.ParsedOutput{},
		filled:       map[string]filledConfig{},
	}
	a.traffic.IsLargeFleet = config.LargeFleet
	a.endpoints = streamed.New(streamed.Config{
		Files: endpointfiles.In(layout.Dir), HAProxy: a.haproxy, MaxDraining: maxDraining, Failures: &a.traffic.Failures,
	})
	registerEndpointsStatus(config.Registry, a.endpoints.Status)
	return a
}

// ready reports whether start has finished.
func (a *agent) ready() bool { return a.published.Load() != nil }

// watch polls HAProxy and runs the scheduled reload when it is due, until ctx ends.
func (a *agent) watch(ctx context.Context) {
	timer := time.NewTimer(watchInterval)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-a.wake:
		case <-timer.C:
			a.watchOnce(ctx)
		}

		timer.Reset(a.nextWatchDelay())
	}
}

// watchOnce runs one round of the watch loop, unless the agent is busy.
func (a *agent) watchOnce(ctx context.Context) {
	if !a.lock.TryAcquire(1) {
		return // The request that holds the lock observes HAProxy itself.
	}

	defer a.lock.Release(1)
	if s := a.journal.Scheduled; s != nil && untilDue(s.Due, time.Now()) <= 0 {
		a.runScheduledReload(ctx, s)
	} else {
		a.refresh(ctx)
	}

	a.maintainEndpoints(ctx)
	a.publishState()
}

// refresh observes the master and the worker. A worker counts as owned if it reports the committed
// set's nonce, regardless of who started it. If the agent did not start it, refresh verifies the files.
func (a *agent) refresh(ctx context.Context) {
	before := a.master
	a.observe(ctx)
	hasReloadedOrRestarted := before.MasterPID != 0 && a.master != before
	if hasReloadedOrRestarted && a.workerStatus() == api.WorkerOwned {
		// Something else started this worker, because the agent records its own reloads under the
		// lock. The worker may have loaded modified files.
		if err := a.verifyFiles(ctx); err != nil {
			klog.FromContext(ctx).Error(err, "Failed to record the file check after an HAProxy restart")
		}
	}

	a.sweepDraining(ctx)
	if a.journalDirty {
		if err := a.persistJournal(); err != nil {
			klog.FromContext(ctx).Error(err, "Failed to write the journal, will retry")
		}
	}
}

// observe records the state of the master and the worker, and reloads a worker that may hold parts
// of a rejected set, or that has lost its Unix sockets.
func (a *agent) observe(ctx context.Context) {
	seen, err := a.haproxy.Observe(ctx)
	a.recordObservation(ctx, seen, err)
	if a.workerStatus() == api.WorkerOwned && a.haproxy.LostSockets(ctx, seen) {
		klog.FromContext(ctx).Info("A failed reload has replaced the worker's Unix sockets", "worker", seen.Info.PID)
		a.distrustWorker()
	}

	a.repairWorker(ctx)
}

// masterState is used to detect master restarts. The PID is not enough, because in a container
// every master has the same PID. A restarted master counts its reloads from zero.
type masterState struct {
	MasterPID, Reloads, Worker, WorkerStart int64
}

// restarted reports whether the master has restarted since before was observed.
func (s masterState) restarted(before masterState) bool {
	if before.MasterPID == 0 {
		return false
	}
	changedWithoutReload := s.Reloads == before.Reloads && s != before
	return s.MasterPID != before.MasterPID || s.Reloads < before.Reloads || changedWithoutReload
}

// recordObservation stores a result of haproxy.Client.Observe, and reports what has changed in logs and metrics.
func (a *agent) recordObservation(ctx context.Context, seen haproxy.Observation, err error) {
	before := a.workerStatus()
	previousPID := a.observed.Info.PID
	a.observed = seen
	a.observeErr = err
	after := a.workerStatus()
	logger := klog.FromContext(ctx)
	if err == nil {
		a.recordMaster(ctx, seen)
	}

	old := len(seen.Old)
	if seen.MasterPID == 0 {
		old = -1 // unknown
	}

	a.metrics.oldWorkers.Set(float64(old))
	switch {
	case before != after && after == api.WorkerForeign:
		a.metrics.violations.WithLabelValues(violationForeignWorker).Inc()
		logger.Info("Worker is not running the committed file set", "worker", seen.Info.PID, "set", a.journal.Current)
	case before != after && after == api.WorkerAbsent:
		logger.Info("No HAProxy worker is responding", "masterStatus", seen.Master, "reason", err)
	case after == api.WorkerOwned && previousPID != seen.Info.PID:
		logger.Info("Worker is running the committed file set", "worker", seen.Info.PID, "set", a.journal.Current)
	}
}

// recordMaster notices a restarted master or a new worker in a complete observation.
func (a *agent) recordMaster(ctx context.Context, seen haproxy.Observation) {
	next := masterState{MasterPID: seen.MasterPID, Reloads: seen.Reloads, Worker: seen.Info.PID, WorkerStart: seen.Info.StartTime}
	if next.restarted(a.master) {
		a.metrics.masterRestarts.Inc()
		klog.FromContext(ctx).Info("HAProxy master restarted", "master", next.MasterPID, "worker", next.Worker)
	}
	if next != a.master {
		a.drift = nil // The drift belonged to the previous worker.
	}
	a.master = next
}

// nonce returns the nonce that a worker running the committed set reports.
func (a *agent) nonce() string {
	if a.current == nil {
		return filestore.NonceOf(a.journal.Current)
	}
	return a.current.Nonce()
}

// workerAwaitsRepair reports whether the worker may hold parts of a rejected set, even if it has the right nonce. After a
// restore, only journal.RestoreWorker is trusted until repairWorker has run.
func (a *agent) workerAwaitsRepair() bool {
	return a.journal.RestoreWorker != nil && a.observed.WorkerID() != *a.journal.RestoreWorker
}

func (a *agent) workerStatus() api.WorkerStatus {
	switch {
	case a.observeErr != nil || a.observed.Info.PID == 0:
		return api.WorkerAbsent
	case a.observed.Info.Description != a.nonce(), a.workerAwaitsRepair():
		return api.WorkerForeign
	}
	return api.WorkerOwned
}

// phase returns the pod's phase. A pod is disowned if its files or its worker may not match the committed set.
func (a *agent) phase() api.Phase {
	switch {
	case a.journal.Disowned || a.current == nil || a.filesErr != nil || a.workerStatus() == api.WorkerForeign:
		return api.PhaseDisowned
	case a.current.IsOutput() || a.journal.Scheduled != nil:
		return api.PhaseConfigured
	}
	return api.PhaseBootstrap
}

// committedPlan returns the plan of the current set. It is empty unless the pod is configured.
func (a *agent) committedPlan() api.PlanRef {
	if a.phase() != api.PhaseConfigured {
		return api.PlanRef{}
	}
	return a.current.Ref()
}

// appliedPlan returns the last accepted plan, or an empty reference if that is unknown. A
// scheduled plan counts as applied even if the pod is otherwise disowned, because its reload
// replaces whatever is running.
func (a *agent) appliedPlan() api.PlanRef {
	if a.journal.Scheduled != nil {
		return a.journal.Scheduled.Plan
	}
	return a.committedPlan()
}

// persistJournal writes the journal. On failure the journal stays dirty, and the watch loop retries.
func (a *agent) persistJournal() error {
	a.journalDirty = true
	if err := saveJournal(a.disk, a.layout, a.journal); err != nil {
		return err
	}
	a.journalDirty = false
	return nil
}

// verifyFiles hashes the committed set and marks the pod as disowned on a mismatch. The mark
// remains even if the files are restored, because HAProxy may have loaded the modified ones. The
// error is from writing the journal.
func (a *agent) verifyFiles(ctx context.Context) error {
	before := a.filesErr
	a.filesErr = a.checkFiles()
	if a.filesErr == nil || before != nil {
		return nil
	}

	a.noteDrift(&runtimeapi.DriftError{Invariant: violationFiles, Detail: "the files on disk do not match their digests"})
	a.slots.Distrust()
	a.metrics.violations.WithLabelValues(violationFiles).Inc()
	klog.FromContext(ctx).Error(a.filesErr, "Files on disk do not match the committed file set", "set", a.journal.Current)
	a.journal.Disowned = true
	return a.persistJournal()
}

func (a *agent) checkFiles() error {
	if err := a.checkCurrentLink(); err != nil {
		return err
	}
	return a.verifySet(a.current)
}

func (a *agent) verifySet(s *filestore.Set) error {
	if err := filestore.VerifySetFiles(a.layout, s); err != nil {
		return err
	}
	return a.verifyFilled(s)
}

func (a *agent) checkCurrentLink() error {
	target, err := os.Readlink(a.layout.Current())
	if err != nil {
		return err
	}
	if target != filestore.CurrentTarget(a.journal.Current) {
		return fmt.Errorf("current symlink points to %q, want %q", target, filestore.CurrentTarget(a.journal.Current))
	}
	if a.current == nil {
		return errors.New("metadata of the committed set is unreadable")
	}
	return nil
}
