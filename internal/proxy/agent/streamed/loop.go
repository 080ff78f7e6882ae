package streamed

import (
	"context"
	"fmt"
	"sync"
	"time"

	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/haproxy"
)

const (
	// tickInterval is how often an idle Updater looks for a new worker and for work that is due.
	tickInterval = time.Second
	// retryDelay is the delay before another batch runs, after one has failed or has reached a different worker. The old
	// and the new worker share the socket briefly during a reload, so that batch may have reached the old one.
	retryDelay = 50 * time.Millisecond
	// batchTime is the time after which a batch starts no further turn, so that newer changes join the queue.
	batchTime = 10 * time.Millisecond
)

// Run applies endpoint changes until ctx ends.
// After each event, it queues the backends whose endpoints have changed, and runs a batch: a series of turns, each of
// which does a bounded amount of work on one queued backend.
func (u *Updater) Run(ctx context.Context) {
	var group sync.WaitGroup
	defer group.Wait()
	group.Go(func() { u.follower.Run(ctx) })
	group.Go(func() { u.runChecks(ctx) })
	group.Go(func() { u.checkSuspects(ctx) })
	ticker := time.NewTicker(tickInterval)
	defer ticker.Stop()
	var retryTimer <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
			u.tick(ctx)
		case <-u.follower.Changed():
		case outcomes := <-u.outcomes:
			if !u.observe(ctx, outcomes) {
				continue
			}
		case <-u.wake:
		case <-retryTimer:
		}

		u.receive(ctx)
		workerBefore := u.worker // Only this goroutine replaces the worker.
		err := u.runBatch(ctx)
		u.publish(ctx, err)
		if err != nil || u.worker != workerBefore {
			retryTimer = time.After(retryDelay)
		}
	}
}

// runBatch gives queued backends their turns. It uses one connection, so all commands reach the same worker.
func (u *Updater) runBatch(ctx context.Context) error {
	if !u.hasReferences() {
		return nil
	}

	conn, err := u.config.HAProxy.Connect(ctx)
	if err != nil {
		return err
	}

	defer conn.Close()
	if err := u.identifyWorker(conn); err != nil {
		return err
	}

	for began := time.Now(); time.Since(began) < batchTime; {
		if idle, err := u.runTurn(ctx, conn); idle || err != nil {
			return err
		}
	}

	u.wake.Raise() // batchTime is used up, so continue in the next batch
	return nil
}

// hasReferences reports whether any tracked output has a backend that names a Service port.
func (u *Updater) hasReferences() bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	for _, o := range u.outputs {
		if o != nil {
			return true
		}
	}
	return false
}

// identifyWorker replaces u.worker if conn leads to a different HAProxy worker than the last connection did. The new
// state starts from the servers that this worker reports.
func (u *Updater) identifyWorker(conn *haproxy.Conn) error {
	u.mu.Lock()
	defer u.mu.Unlock()
	nextWorker := newWorker(&u.config, conn.Worker)
	trackedOutput, isTracked := u.outputs[nextWorker.nonce]
	if !isTracked {
		return fmt.Errorf("worker %d does not run any of the pod's configurations", nextWorker.id.PID)
	}
	if nextWorker.id == u.worker.id && nextWorker.nonce == u.worker.nonce {
		return nil
	}

	actualServers, err := conn.Servers("")
	if err != nil {
		return err
	}

	nextWorker.down = u.worker.down
	nextWorker.start(trackedOutput, u.answers, actualServers)
	u.worker = nextWorker
	return nil
}

// runTurn works on the next queued backend. idle is true if there is none.
func (u *Updater) runTurn(ctx context.Context, conn *haproxy.Conn) (idle bool, _ error) {
	u.mu.Lock()
	defer u.mu.Unlock()
	w := u.worker
	b := w.queue.pop()
	if b == nil {
		return true, nil
	}
	if !w.has(b) {
		return false, nil // The backend was removed or replaced after it was queued.
	}

	err := w.reconcile(ctx, conn, b)
	if err != nil {
		w.queue.push(b)
	}
	return false, err
}

// publish stores the result of a batch in u.report, and wakes the goroutines that wait on u.progress.
func (u *Updater) publish(ctx context.Context, err error) {
	u.mu.Lock()
	defer u.mu.Unlock()
	nextReport := *u.report.Load()
	if err == nil {
		nextReport.failingSince = time.Time{}
	} else if nextReport.failingSince.IsZero() && ctx.Err() == nil {
		nextReport.failingSince = time.Now()
		klog.FromContext(ctx).Info("Cannot update HAProxy's servers, will retry", "reason", err)
	}

	// unappliedSince is the earliest time since which batches fail, or a backend has an unapplied change.
	nextReport.unappliedSince = nextReport.failingSince
	nextReport.needsReload = false
	for b, since := range u.worker.unapplied {
		nextReport.needsReload = nextReport.needsReload || b.rejections >= maxRejections
		if nextReport.unappliedSince.IsZero() || since.Before(nextReport.unappliedSince) {
			nextReport.unappliedSince = since
		}
	}

	u.report.Store(&nextReport)
	close(u.progress)
	u.progress = make(chan struct{})
}

// tick does the work that depends on time, or on all backends.
func (u *Updater) tick(ctx context.Context) {
	status := u.Status()
	now := time.Now()
	u.mu.Lock()
	defer u.mu.Unlock()
	if status.Subscribed > 0 {
		if err := u.config.Files.Confirm(now.Add(-status.UnconfirmedFor)); err != nil {
			klog.FromContext(ctx).V(2).Info("Could not store the time of the last confirmation", "err", err)
		}
	}

	for key := range u.unsaved {
		u.save(ctx, key)
	}

	u.worker.limitDraining()
	u.worker.queueDue(now)
	nextReport := *u.report.Load()
	nextReport.limited = u.worker.limitedNamespaces()
	nextReport.avoided = u.worker.avoidedPods()
	nextReport.unreachable, nextReport.failing = u.config.Failures.List(u.worker.readyPods)
	u.report.Store(&nextReport)
}
