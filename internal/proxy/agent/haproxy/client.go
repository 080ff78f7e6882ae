package haproxy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"syscall"
	"time"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/util/backoff"
)

// ReloadTimeout limits how long the agent waits for the result of a reload.
const ReloadTimeout = 60 * time.Second

// The initial and maximum delay when polling HAProxy.
const (
	PollStart = 5 * time.Millisecond
	PollMax   = 100 * time.Millisecond
)

// Client controls HAProxy's master and current worker through their CLI sockets. It caches
// nothing about them.
type Client struct {
	MasterSocket  string
	WorkerSocket  string
	ReloadTimeout time.Duration
	CLI           CLI
}

// WorkerID identifies a worker process by its PID and its start time in Unix seconds.
type WorkerID struct {
	PID   int64 `json:"pid"`
	Start int64 `json:"start"`
}

// Observation is a consistent view of the master and its current worker.
type Observation struct {
	ProcessTable
	Info   WorkerInfo
	Master api.MasterStatus
}

// WorkerID returns the ID of the current worker, or zero if none responded.
func (o Observation) WorkerID() WorkerID {
	return WorkerID{PID: o.Info.PID, Start: o.Info.StartTime}
}

// Observe gets the current worker's PID from the master and then queries that worker through the
// master. It avoids the worker socket, where the old worker may still respond during a reload.
// While a new worker is starting, the master can lose that query, and Observe then fails after CommandTimeout.
func (c *Client) Observe(ctx context.Context) (Observation, error) {
	ctx, cancel := context.WithTimeout(ctx, CommandTimeout)
	defer cancel()
	processes, err := c.listProcesses(ctx)
	switch {
	case errors.Is(err, errNotSent):
		return Observation{Master: api.MasterAbsent}, err
	case err != nil: // This includes an unparsable table, which does not show whether a worker exists.
		return Observation{Master: api.MasterUnresponsive}, err
	}

	seen := Observation{ProcessTable: processes, Master: api.MasterResponsive}
	if seen.Worker == 0 {
		return seen, errNoWorker
	}

	info, err := c.QueryWorker(ctx, c.MasterSocket, fmt.Sprintf("@!%d ", seen.Worker), seen.Worker)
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

// listProcesses asks the master for its workers.
func (c *Client) listProcesses(ctx context.Context) (ProcessTable, error) {
	ctx, cancel := context.WithTimeout(ctx, CommandTimeout)
	defer cancel()

	response, err := c.CLI.Query(ctx, c.MasterSocket, "show proc")
	if err != nil {
		return ProcessTable{}, fmt.Errorf("listing HAProxy processes: %w", err)
	}
	return parseProcesses(response)
}

var errNoWorker = errors.New("the master lists no current worker")

// QueryWorker runs "show info" and checks that the worker with the given PID responded.
// prefix is empty on the worker socket. On the master socket it is "@!PID ", which forwards the command to that worker.
func (c *Client) QueryWorker(ctx context.Context, socket, prefix string, pid int64) (WorkerInfo, error) {
	response, err := c.CLI.Query(ctx, socket, prefix+"show info")
	if err != nil {
		return WorkerInfo{}, fmt.Errorf("querying worker %d: %w", pid, err)
	}
	info, err := parseInfo(response)
	if err == nil && info.PID != pid {
		err = fmt.Errorf("got a response from worker %d, want worker %d", info.PID, pid)
	}
	return info, err
}

// ObserveBoth is like Observe, but also checks that the worker socket leads to the current worker.
// After a reload that failed to bind a port, HAProxy can leave the serving worker without its
// socket until the next reload.
func (c *Client) ObserveBoth(ctx context.Context) (Observation, error) {
	seen, err := c.Observe(ctx)
	if err != nil {
		return seen, err
	}
	ctx, cancel := context.WithTimeout(ctx, CommandTimeout)
	defer cancel()
	if _, err := c.QueryWorker(ctx, c.WorkerSocket, "", seen.Worker); err != nil {
		return seen, fmt.Errorf("checking the worker socket: %w", err)
	}
	return seen, nil
}

// LostSockets reports whether a failed reload has taken the Unix sockets from the worker that still serves. After one
// failed reload, the next new worker binds its own socket files. If it then cannot bind a port, nothing listens on them.
func (c *Client) LostSockets(ctx context.Context, seen Observation) bool {
	if seen.Failed == 0 || seen.Info.PID == 0 || seen.Info.Stopping != 0 {
		return false
	}

	ctx, cancel := context.WithTimeout(ctx, CommandTimeout)
	defer cancel()
	_, err := c.QueryWorker(ctx, c.WorkerSocket, "", seen.Worker)
	return errors.Is(err, syscall.ECONNREFUSED) || errors.Is(err, syscall.ENOENT)
}

// ReloadResult is the result of a reload, with the observations before and after it.
type ReloadResult struct {
	Result api.Outcome // reload, rejected or unresolved
	Before Observation
	After  Observation
	// Log is HAProxy's startup log.
	Log string
	// Err is the last error from querying HAProxy, if any.
	Err error
}

// Reload makes the master load the files on disk and determines the result by observing HAProxy.
//
// A reload has succeeded if a worker started by this reload reports the nonce, which identifies the file set.
// The nonce alone is not enough: HAProxy opens its files one by one, so a master that started during the switch may
// combine the new nonce with files from the old set. The master's counters show whether it has executed the reload.
func (c *Client) Reload(ctx context.Context, nonce string) (o ReloadResult) {
	ctx, cancel := context.WithTimeout(ctx, c.ReloadTimeout)
	defer cancel()
	for wait := PollStart; !o.step(ctx, c, nonce); wait = min(wait*3/2, PollMax) {
		if err := backoff.Sleep(ctx, wait); err != nil {
			o.Err = cmp.Or(o.Err, err)
			o.Result = api.StageUnresolved
			break
		}
	}
	return o
}

// step observes HAProxy once, and sends "reload" if the master has certainly not executed it yet.
// It reports whether the result is known.
//
// The response to "reload" can be lost, so step compares the master's count of reloads with the one in o.Before:
//
//   - The same count: the reload has not run, so it is sent.
//   - A higher count, and a new worker with the nonce: it has succeeded.
//   - A higher count, and the master reports a failure: it was rejected.
//   - A higher count, and neither: the new worker is still starting.
func (o *ReloadResult) step(ctx context.Context, c *Client, nonce string) (done bool) {
	seen, err := c.Observe(ctx)
	if seen.MasterPID == 0 {
		// The master re-executes itself during a reload and may refuse or reset connections. That
		// says nothing about the result.
		o.Err = err
		return false
	}
	if seen.MasterPID != o.Before.MasterPID || seen.Reloads < o.Before.Reloads {
		// Start over: this is the first observation, or the master has restarted and may have read its files at any
		// time. In a container every master has the same PID, so the reload counter is checked too.
		o.Before = seen
	}

	o.After = seen
	o.Err = err
	hasNewWorker := seen.WorkerID() != o.Before.WorkerID()
	switch {
	case seen.Reloads == o.Before.Reloads:
		return o.send(ctx, c)
	case err == nil && hasNewWorker && seen.Info.Description == nonce:
		o.Result = api.OutcomeReload
		return true
	case err == nil && seen.Failed > 0:
		// The response to "reload" was lost. The result does not depend on the log.
		log, _ := c.CLI.Query(ctx, c.MasterSocket, "show startup-logs")
		o.Log = strings.TrimSpace(log)
		o.Result = api.OutcomeRejected
		return true
	}

	// The reload was executed and has not failed, so the new worker is still starting.
	return false
}

// send sends "reload". It returns true only if the response reports a failed reload.
func (o *ReloadResult) send(ctx context.Context, c *Client) (rejected bool) {
	response, err := c.CLI.Query(ctx, c.MasterSocket, "reload")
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
	seen, err := c.Observe(ctx)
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
