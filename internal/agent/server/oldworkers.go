package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/internal/agent/api"
)

// Limits on old workers. Each one keeps a whole configuration in memory until its last connection
// closes.
const (
	defaultMaxOldWorkers = 16
	// maxOldWorkersLimit is the highest allowed setting. The "show proc" response must fit in one
	// buffer; beyond about 240 rows, HAProxy omits rows.
	maxOldWorkersLimit = 128
	// oldWorkerExitWait is how long a reload waits for an old worker to exit after its sessions
	// were closed. Most exit within milliseconds.
	oldWorkerExitWait = 300 * time.Millisecond
	// closeSessionsInterval is the minimum time between attempts to close one worker's sessions,
	// and the timeout of each attempt.
	closeSessionsInterval = time.Second
)

// makeRoomForReload reports whether a reload can run without exceeding the limit on old workers.
// At the limit it stops one of them, because serving new connections with a current
// configuration matters more than keeping old connections.
//
// It returns false while that worker has not exited, and while the master is unresponsive, since
// the number of workers is then unknown. An absent master has no workers.
func (a *agent) makeRoomForReload(ctx context.Context, seen observation) bool {
	if seen.Master == api.MasterUnresponsive {
		return false
	}
	var deadline time.Time
	for len(seen.Old) >= a.config.MaxOldWorkers {
		a.stopOldWorker(ctx, seen.Old)
		if deadline.IsZero() {
			deadline = time.Now().Add(oldWorkerExitWait)
		}
		if time.Now().After(deadline) || sleep(ctx, pollStart) != nil {
			return false
		}
		seen, _ = a.haproxy.observe(ctx)
	}
	return true
}

// stopOldWorker closes the connections of one old worker. It keeps to that worker until it has exited.
func (a *agent) stopOldWorker(ctx context.Context, old []oldWorker) {
	logger := klog.FromContext(ctx)
	if !slices.ContainsFunc(old, func(w oldWorker) bool { return w.PID == a.lastStoppedPID }) {
		sessions := a.haproxy.oldSessions(ctx, old)
		a.lastStoppedPID = leastNeededWorker(old, sessions)
		open := len(sessions[a.lastStoppedPID])
		a.lastEviction = &api.Eviction{At: time.Now(), Sessions: open}
		a.metrics.oldWorkersStopped.Inc()
		a.metrics.sessionsClosed.Add(float64(open))
		logger.Info("Closing an old worker's connections because the limit on old workers is reached", "worker", a.lastStoppedPID, "sessions", open, "limit", a.config.MaxOldWorkers)
	} else if time.Since(a.lastStoppedAt) < closeSessionsInterval {
		return
	}
	a.lastStoppedAt = time.Now()
	if err := a.haproxy.closeSessions(ctx, a.lastStoppedPID); err != nil {
		logger.Error(err, "Failed to close an old worker's connections", "worker", a.lastStoppedPID)
	}
}

// oldSessions returns the sessions of the old workers that respond in time, by PID.
func (s *haproxy) oldSessions(ctx context.Context, old []oldWorker) map[int64][]clientSession {
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	found := map[int64][]clientSession{}
	for _, worker := range slices.Backward(old) {
		queryCtx, cancelQuery := context.WithTimeout(ctx, closeSessionsInterval)
		if sessions, err := listSessions(queryCtx, &s.cli, s.master, fmt.Sprintf("@!%d ", worker.PID)); err == nil {
			found[worker.PID] = sessions
		}
		cancelQuery()
	}
	return found
}

// leastNeededWorker returns the PID of the old worker to close. All owners of backends have the same
// weight, which is divided among their sessions, so a tenant gains nothing from opening more of them.
// The worker with the least weight is chosen, and among equals the oldest. A worker whose sessions are
// unknown comes last, because it would not respond to the commands that close them either.
func leastNeededWorker(old []oldWorker, sessions map[int64][]clientSession) int64 {
	const ownerWeight = 1 << 40
	totals := map[string]int64{}
	for _, list := range sessions {
		for _, s := range list {
			totals[ownerOf(s.backend)]++
		}
	}
	weight := func(worker oldWorker) (sum int64) {
		list, known := sessions[worker.PID]
		if !known {
			return math.MaxInt64
		}
		for _, s := range list {
			sum += ownerWeight / totals[ownerOf(s.backend)]
		}
		return sum
	}
	return slices.MinFunc(old, func(a, b oldWorker) int { return cmp.Compare(weight(a), weight(b)) }).PID
}

// closeSessions closes all sessions of an old worker, which then exits. It uses the CLI because a
// signal would require a shared process namespace.
func (s *haproxy) closeSessions(ctx context.Context, pid int64) error {
	ctx, cancel := context.WithTimeout(ctx, closeSessionsInterval)
	defer cancel()
	prefix := fmt.Sprintf("@!%d ", pid)
	sessions, err := listSessions(ctx, &s.cli, s.master, prefix)
	if err != nil {
		return fmt.Errorf("listing sessions of worker %d: %w", pid, err)
	}
	if len(sessions) == 0 {
		// Idle connections keep the worker alive but are not listed as sessions, so make it exit
		// directly.
		_, err := s.cli.query(ctx, s.master, "expert-mode on; "+prefix+"debug dev exit 0")
		return err
	}
	var errs []error
	for _, session := range sessions {
		_, err := s.cli.query(ctx, s.master, prefix+"shutdown session "+session.id)
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}
