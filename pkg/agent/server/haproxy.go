package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/holdfast-project/holdfast/pkg/agent/api"
)

// reloadWait bounds how long the outcome of one reload is looked for.
const reloadWait = 60 * time.Second

const (
	pollStart = 5 * time.Millisecond
	pollMax   = 100 * time.Millisecond
)

// haproxy is HAProxy's master and its current worker, as their sockets show them.
// It keeps nothing between two questions.
type haproxy struct {
	master string
	worker string
	wait   time.Duration
}

// observation is one consistent reading of both.
type observation struct {
	processes
	Info   workerInfo
	Master api.MasterStatus
}

// worker is the current worker, zero when none was seen.
func (o observation) worker() workerID {
	return workerID{PID: o.Info.PID, Start: o.Info.StartTime}
}

// observe asks the master which worker is current, and that worker, through the
// master, who it is. The worker's own socket would not do: during a reload the
// old worker may still answer there.
func (s *haproxy) observe(ctx context.Context) (observation, error) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	answer, err := ask(ctx, s.master, "show proc")
	switch {
	case errors.Is(err, errNotSent):
		return observation{Master: api.MasterAbsent}, fmt.Errorf("asking the master for its workers: %w", err)
	case err != nil:
		return observation{Master: api.MasterSilent}, fmt.Errorf("asking the master for its workers: %w", err)
	}
	seen := observation{Master: api.MasterAnswering}
	if seen.processes, err = parseProcesses(answer); err != nil {
		// Neither a worker nor the absence of one was read.
		return observation{Master: api.MasterSilent}, err
	}
	if seen.Worker == 0 {
		return seen, errNoWorker
	}
	info, err := identify(ctx, s.master, fmt.Sprintf("@!%d ", seen.Worker), seen.Worker)
	if err != nil {
		return seen, err
	}
	if seen.replaced(info) {
		seen.Worker, seen.Old = 0, append(seen.Old, seen.Presumed)
		return seen, errNoWorker
	}
	seen.Info = info
	return seen, nil
}

var errNoWorker = errors.New("the master lists no current worker")

// identify asks at a socket which worker answers there, and requires that one.
func identify(ctx context.Context, socket, prefix string, pid int64) (workerInfo, error) {
	answer, err := ask(ctx, socket, prefix+"show info")
	if err != nil {
		return workerInfo{}, fmt.Errorf("asking worker %d who it is: %w", pid, err)
	}
	info, err := parseInfo(answer)
	if err == nil && info.PID != pid {
		err = fmt.Errorf("worker %d answered in place of %d", info.PID, pid)
	}
	return info, err
}

// observeBoth also requires that the worker's own socket leads to that worker. It
// may not: 3.2 takes the socket away from a worker that goes on after another one
// could not have its ports, until the next load.
func (s *haproxy) observeBoth(ctx context.Context) (observation, error) {
	seen, err := s.observe(ctx)
	if err != nil {
		return seen, err
	}
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	if _, err := identify(ctx, s.worker, "", seen.Worker); err != nil {
		return seen, fmt.Errorf("at the worker's own socket: %w", err)
	}
	return seen, nil
}

// reloadOutcome is what became of a reload.
type reloadOutcome struct {
	Result api.Outcome // reload, rejected or unresolved
	Before observation
	After  observation
	// Log is HAProxy's start-up log, where the version gives one.
	Log string
	// Problem is the last reason why nothing could be read, if so.
	Problem error
}

// reload makes the master load what is on disk and finds out, by its effect,
// whether a worker runs it. The nonce decides, on a worker that this reload
// brought about: HAProxy opens one file after the other, so that a master which
// was just starting when the set became current may have read files of both
// sets, the nonce among them. The master's counters tell a reload that was
// carried out from one that was not.
func (s *haproxy) reload(ctx context.Context, nonce string) (o reloadOutcome) {
	ctx, cancel := context.WithTimeout(ctx, s.wait)
	defer cancel()
	for wait := pollStart; !o.step(ctx, s, nonce); wait = min(wait*3/2, pollMax) {
		if err := pause(ctx, wait); err != nil {
			o.Result, o.Problem = api.StageUnresolved, cmp.Or(o.Problem, err)
			break
		}
	}
	return o
}

// step observes once and sends the command when it is certain that the master has
// not carried it out. It reports whether the outcome is known.
func (o *reloadOutcome) step(ctx context.Context, s *haproxy, nonce string) bool {
	seen, err := s.observe(ctx)
	switch {
	case seen.MasterPID == 0:
		// Just after a reload the master re-executes itself and its socket
		// may refuse or reset. That says nothing about the outcome.
		o.Problem = err
		return false
	case seen.MasterPID != o.Before.MasterPID || seen.Reloads < o.Before.Reloads:
		// The first observation, or another master, which may have begun to read
		// at any time. In a container of its own every master has the same PID.
		o.Before = seen
	case err == nil && seen.Info.Description == nonce && seen.Reloads > o.Before.Reloads && seen.worker() != o.Before.worker():
		o.After, o.Problem, o.Result = seen, nil, api.OutcomeReload
		return true
	}
	o.After, o.Problem = seen, err
	switch {
	case seen.Reloads == o.Before.Reloads:
		return o.send(ctx, s)
	case seen.Failed > 0 && err == nil:
		o.Result = api.OutcomeRejected
		return true
	}
	// Carried out and not refused: the new worker is on its way.
	return false
}

// send gives the command. Only a version that answers "refused" ends it here.
func (o *reloadOutcome) send(ctx context.Context, s *haproxy) bool {
	answer, err := ask(ctx, s.master, "reload")
	if err != nil {
		o.Problem = err
		return false
	}
	var refused bool
	if refused, o.Log = parseReload(answer); !refused {
		return false
	}
	// The master is in its old configuration again; read who serves now.
	seen, err := s.observe(ctx)
	if before := o.Before; seen.MasterPID == before.MasterPID && seen.Reloads == before.Reloads {
		// Not tried at all: another load is under way, a container's first one say.
		return false
	}
	if err == nil {
		o.After = seen
	}
	o.Result = api.OutcomeRejected
	return true
}

// drainGone is how long the master is absent until it has ended: after a reload it is
// for a moment.
const drainGone = time.Second

// drain waits until HAProxy has ended, at most for the bound. It stops nothing itself: it
// is what the agent's preStop hook waits in, so that a pod which still serves can be asked
// what it runs.
func (s *haproxy) drain(ctx context.Context, bound time.Duration) api.DrainReport {
	began := time.Now()
	for lastSeen := began; ; {
		seen, _ := s.observe(ctx)
		if seen.Master != api.MasterAbsent {
			lastSeen = time.Now()
		}
		ended, waited := time.Since(lastSeen) >= drainGone, time.Since(began)
		if ended || waited >= bound || pause(ctx, pollMax) != nil {
			return api.DrainReport{Ended: ended, Waited: waited.Round(time.Millisecond).String(), Connections: seen.Info.Connections}
		}
	}
}
