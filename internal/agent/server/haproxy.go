package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/holdfast-project/holdfast/internal/agent/api"
)

// reloadTimeout limits how long the agent waits for the result of a reload.
const reloadTimeout = 60 * time.Second

// The initial and maximum delay when polling HAProxy.
const (
	pollStart = 5 * time.Millisecond
	pollMax   = 100 * time.Millisecond
)

// haproxy controls HAProxy's master and current worker through their CLI sockets. It caches
// nothing about them.
type haproxy struct {
	master        string
	worker        string
	reloadTimeout time.Duration
	cli           cliClient
}

// observation is a consistent view of the master and its current worker.
type observation struct {
	processTable
	Info   workerInfo
	Master api.MasterStatus
}

// worker returns the ID of the current worker, or zero if none responded.
func (o observation) worker() workerID {
	return workerID{PID: o.Info.PID, Start: o.Info.StartTime}
}

// observe gets the current worker's PID from the master and then queries that worker through the
// master. It avoids the worker socket, where the old worker may still respond during a reload.
func (s *haproxy) observe(ctx context.Context) (observation, error) {
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	response, err := s.cli.query(ctx, s.master, "show proc")
	switch {
	case errors.Is(err, errNotSent):
		return observation{Master: api.MasterAbsent}, fmt.Errorf("listing HAProxy processes: %w", err)
	case err != nil:
		return observation{Master: api.MasterUnresponsive}, fmt.Errorf("listing HAProxy processes: %w", err)
	}
	seen := observation{Master: api.MasterResponsive}
	seen.processTable, err = parseProcesses(response)
	if err != nil {
		// An unparsable table does not show whether a worker exists.
		return observation{Master: api.MasterUnresponsive}, err
	}
	if seen.Worker == 0 {
		return seen, errNoWorker
	}
	info, err := s.queryWorker(ctx, s.master, fmt.Sprintf("@!%d ", seen.Worker), seen.Worker)
	if err != nil {
		return seen, err
	}
	if seen.inferredWorkerWasReplaced(info) {
		seen.Worker = 0
		seen.Old = append(seen.Old, seen.Inferred)
		return seen, errNoWorker
	}
	seen.Info = info
	return seen, nil
}

var errNoWorker = errors.New("the master lists no current worker")

// queryWorker runs "show info" and checks that the worker with the given PID responded.
func (s *haproxy) queryWorker(ctx context.Context, socket, prefix string, pid int64) (workerInfo, error) {
	response, err := s.cli.query(ctx, socket, prefix+"show info")
	if err != nil {
		return workerInfo{}, fmt.Errorf("querying worker %d: %w", pid, err)
	}
	info, err := parseInfo(response)
	if err == nil && info.PID != pid {
		err = fmt.Errorf("got a response from worker %d, want worker %d", info.PID, pid)
	}
	return info, err
}

// observeBoth is like observe, but also checks that the worker socket leads to the current worker.
// After a reload that failed to bind a port, HAProxy 3.2 leaves the serving worker without its
// socket until the next reload.
func (s *haproxy) observeBoth(ctx context.Context) (observation, error) {
	seen, err := s.observe(ctx)
	if err != nil {
		return seen, err
	}
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	if _, err := s.queryWorker(ctx, s.worker, "", seen.Worker); err != nil {
		return seen, fmt.Errorf("checking the worker socket: %w", err)
	}
	return seen, nil
}

// reloadResult is the result of a reload, with the observations before and after it.
type reloadResult struct {
	Result api.Outcome // reload, rejected or unresolved
	Before observation
	After  observation
	// Log is HAProxy's startup log. It is empty before HAProxy 2.7.
	Log string
	// Err is the last error from querying HAProxy, if any.
	Err error
}

// reload makes the master load the files on disk and determines the result by observing HAProxy.
//
// A reload has succeeded if a worker started by this reload reports the nonce. The nonce alone is
// not enough: HAProxy opens its files one by one, so a master that started during the switch may
// combine the new nonce with files from the old set. The master's counters show whether it has
// executed the reload.
func (s *haproxy) reload(ctx context.Context, nonce string) (o reloadResult) {
	ctx, cancel := context.WithTimeout(ctx, s.reloadTimeout)
	defer cancel()
	for wait := pollStart; !o.step(ctx, s, nonce); wait = min(wait*3/2, pollMax) {
		if err := sleep(ctx, wait); err != nil {
			o.Err = cmp.Or(o.Err, err)
			o.Result = api.StageUnresolved
			break
		}
	}
	return o
}

// step observes HAProxy once, and sends "reload" if the master has certainly not executed it yet.
// It reports whether the result is known.
func (o *reloadResult) step(ctx context.Context, s *haproxy, nonce string) bool {
	seen, err := s.observe(ctx)
	switch {
	case seen.MasterPID == 0:
		// The master re-executes itself during a reload and may refuse or reset connections. That
		// says nothing about the result.
		o.Err = err
		return false
	case seen.MasterPID != o.Before.MasterPID || seen.Reloads < o.Before.Reloads:
		// This is the first observation, or the master has restarted and may have read its files
		// at any time. In a container every master has the same PID, so the reload counter is
		// checked too.
		o.Before = seen
	case err == nil && seen.Info.Description == nonce && seen.Reloads > o.Before.Reloads && seen.worker() != o.Before.worker():
		o.After = seen
		o.Err = nil
		o.Result = api.OutcomeReload
		return true
	}
	o.After = seen
	o.Err = err
	switch {
	case seen.Reloads == o.Before.Reloads:
		return o.send(ctx, s)
	case seen.Failed > 0 && err == nil:
		o.Result = api.OutcomeRejected
		return true
	}
	// The reload was executed and has not failed, so the new worker is still starting.
	return false
}

// send sends "reload". It returns true only if the response reports a failed reload, which
// requires HAProxy 2.7 or later.
func (o *reloadResult) send(ctx context.Context, s *haproxy) bool {
	response, err := s.cli.query(ctx, s.master, "reload")
	if err != nil {
		o.Err = err
		return false
	}
	var failed bool
	failed, o.Log = parseReload(response)
	if !failed {
		return false
	}
	// The master is back on its previous configuration. Find out which worker is serving.
	seen, err := s.observe(ctx)
	if before := o.Before; seen.MasterPID == before.MasterPID && seen.Reloads == before.Reloads {
		// The master did not attempt the reload because it is still loading, for example at
		// container start.
		return false
	}
	if err == nil {
		o.After = seen
	}
	o.Result = api.OutcomeRejected
	return true
}
