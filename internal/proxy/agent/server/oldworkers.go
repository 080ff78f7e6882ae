package server

import (
	"cmp"
	"context"
	"math"
	"slices"
	"time"

	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/haproxy"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/runtimeapi"
	"github.com/holdfast-project/holdfast/internal/util/backoff"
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
	// closeSessionsInterval is the minimum time between attempts to close one worker's sessions.
	closeSessionsInterval = time.Second
)

// makeRoomForReload reports whether a reload can run without exceeding the limit on old workers.
// At the limit it stops one of them, because serving new connections with a current
// configuration matters more than keeping old connections.
//
// It returns false while that worker has not exited, and while the master is unresponsive, since
// the number of workers is then unknown. An absent master has no workers.
func (a *agent) makeRoomForReload(ctx context.Context, seen haproxy.Observation) bool {
	var deadline time.Time
	for len(seen.Old) >= a.config.MaxOldWorkers {
		a.stopOldWorker(ctx, seen.Old)
		if deadline.IsZero() {
			deadline = time.Now().Add(oldWorkerExitWait)
		}
		if time.Now().After(deadline) || backoff.Sleep(ctx, haproxy.PollStart) != nil {
			return false
		}

		seen, _ = a.haproxy.Observe(ctx) // An unresponsive master lists no workers.
	}
	return seen.Master != api.MasterUnresponsive
}

// stopOldWorker closes the connections of one old worker. Later calls choose the same worker until it has exited.
func (a *agent) stopOldWorker(ctx context.Context, old []haproxy.OldWorker) {
	logger := klog.FromContext(ctx)
	stillStopping := slices.ContainsFunc(old, func(w haproxy.OldWorker) bool { return w.PID == a.lastStoppedPID })
	if !stillStopping {
		sessions := a.haproxy.OldSessions(ctx, old)
		a.lastStoppedPID = leastNeededWorker(old, sessions)
		open := len(sessions[a.lastStoppedPID])
		a.lastEviction = &api.Eviction{At: time.Now(), Sessions: open}
		a.metrics.oldWorkersStopped.Inc()
		logger.Info("Closing an old worker's connections because the limit on old workers is reached",
			"worker", a.lastStoppedPID, "sessions", open, "limit", a.config.MaxOldWorkers)
	} else if time.Since(a.lastStoppedAt) < closeSessionsInterval {
		return
	}

	a.lastStoppedAt = time.Now()
	if err := a.haproxy.CloseSessions(ctx, a.lastStoppedPID); err != nil {
		logger.Error(err, "Failed to close an old worker's connections", "worker", a.lastStoppedPID)
	}
}

// leastNeededWorker returns the PID of the old worker to close. Each owner of backends (a namespace, in the built-in
// template) has the same weight, divided among its sessions, so a tenant gains nothing from opening more of them.
// The worker with the least weight is chosen, and among equals the oldest. A worker whose sessions are
// unknown comes last, because it would not respond to the commands that close them either.
//
// For example, a worker with 10 of one namespace's 100 sessions (0.1) is closed before one with another's only session (1).
func leastNeededWorker(old []haproxy.OldWorker, sessions map[int64][]haproxy.Session) int64 {
	const ownerWeight = 1 << 40 // large, so that the integer division below loses little
	totals := map[string]int64{}
	for _, list := range sessions {
		for _, s := range list {
			totals[runtimeapi.OwnerOf(s.Backend)]++
		}
	}

	weight := func(worker haproxy.OldWorker) (sum int64) {
		list, known := sessions[worker.PID]
		if !known {
			return math.MaxInt64
		}

		for _, s := range list {
			sum += ownerWeight / totals[runtimeapi.OwnerOf(s.Backend)]
		}
		return sum
	}
	return slices.MinFunc(old, func(a, b haproxy.OldWorker) int { return cmp.Compare(weight(a), weight(b)) }).PID
}
