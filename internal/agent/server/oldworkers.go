package server

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"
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
// At the limit it stops the oldest worker, because serving new connections with a current
// configuration matters more than keeping the oldest connections.
//
// It returns false while that worker has not exited, and while the master is unresponsive, since
// the number of workers is then unknown. An absent master has no workers.
func (a *agent) makeRoomForReload(ctx context.Context, seen observation) bool {
	if seen.Master == api.MasterUnresponsive {
		return false
	}
	for deadline := time.Now().Add(oldWorkerExitWait); len(seen.Old) >= a.config.MaxOldWorkers; {
		a.stopOldWorker(ctx, seen.Old[0])
		if time.Now().After(deadline) || sleep(ctx, pollStart) != nil {
			return false
		}
		seen, _ = a.haproxy.observe(ctx)
	}
	return true
}

func (a *agent) stopOldWorker(ctx context.Context, oldest oldWorker) {
	if a.lastStoppedPID == oldest.PID && time.Since(a.lastStoppedAt) < closeSessionsInterval {
		return
	}
	logger := klog.FromContext(ctx)
	if a.lastStoppedPID != oldest.PID {
		a.metrics.oldWorkersStopped.Inc()
		logger.Info("Closing the oldest worker's connections because the limit on old workers is reached", "worker", oldest.PID, "limit", a.config.MaxOldWorkers)
	}
	a.lastStoppedPID = oldest.PID
	a.lastStoppedAt = time.Now()
	if err := a.haproxy.closeSessions(ctx, oldest.PID); err != nil {
		logger.Error(err, "Failed to close the oldest worker's connections", "worker", oldest.PID)
	}
}

// closeSessions closes all sessions of an old worker, which then exits. It uses the CLI because a
// signal would require a shared process namespace.
func (s *haproxy) closeSessions(ctx context.Context, pid int64) error {
	ctx, cancel := context.WithTimeout(ctx, closeSessionsInterval)
	defer cancel()
	prefix := fmt.Sprintf("@!%d ", pid)
	response, err := s.cli.query(ctx, s.master, prefix+"show sess")
	if err != nil {
		return fmt.Errorf("listing sessions of worker %d: %w", pid, err)
	}
	sessions := parseSessions(response)
	if len(sessions) == 0 {
		// Idle connections keep the worker alive but are not listed as sessions, so make it exit
		// directly.
		_, err := s.cli.query(ctx, s.master, "expert-mode on; "+prefix+"debug dev exit 0")
		return err
	}
	var errs []error
	for _, session := range sessions {
		_, err := s.cli.query(ctx, s.master, prefix+"shutdown session "+session)
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// parseSessions returns the client session IDs in a "show sess" response. It omits CLI sessions,
// which include the agent's own.
func parseSessions(response string) []string {
	var sessions []string
	for _, session := range sessionLine.FindAllStringSubmatch(response, -1) {
		if !strings.Contains(session[2], " fe=GLOBAL ") {
			sessions = append(sessions, session[1])
		}
	}
	return sessions
}

// sessionLine accepts only hexadecimal IDs, so that no other text from a response ends up in a
// command.
var sessionLine = regexp.MustCompile(`(?m)^(0x[0-9a-f]+): (.*)$`)
