package haproxy

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/util/backoff"
)

// terminatingVariable is an HAProxy variable that tells the current worker that its pod is being
// deleted. A template that declares it can fail health checks while it still accepts connections.
const terminatingVariable = "proc.terminating"

// masterGoneAfter is how long the master must be absent to count as exited. It is also briefly
// absent during a reload.
const masterGoneAfter = time.Second

// Drain waits until HAProxy has exited, for at most timeout, and tells the workers how far the
// termination is. It does not stop HAProxy. The agent's preStop hook calls it so that the agent
// keeps reporting the pod's state for as long as the pod serves traffic.
func (c *Client) Drain(ctx context.Context, timeout time.Duration) api.DrainReport {
	defer c.ClearTerminating(context.WithoutCancel(ctx))
	told := announcements{replaced: map[int64]bool{}}
	began := time.Now()
	for lastSeen := began; ; {
		seen, err := c.Observe(ctx)
		if err == nil || errors.Is(err, errNoWorker) {
			c.announceTermination(ctx, seen, &told)
		}
		if seen.Master != api.MasterAbsent {
			lastSeen = time.Now()
		}

		ended := time.Since(lastSeen) >= masterGoneAfter
		waited := time.Since(began)
		if ended || waited >= timeout || backoff.Sleep(ctx, PollMax) != nil {
			return api.DrainReport{Ended: ended, Waited: waited.Round(time.Millisecond).String(), Connections: seen.Info.Connections}
		}
	}
}

// announcements records the variables that Drain has set.
type announcements struct {
	// terminating is the PID of the worker whose terminatingVariable is true.
	terminating int64
	// replaced has the values of ReplacedVariable, by PID. That variable tells an old worker whether it has a successor.
	replaced map[int64]bool
}

// announceTermination updates the workers' variables. Old workers pass their requests on to the current worker,
// because their own servers and access rules are out of date. Once the current worker stops and closes its listeners,
// ReplacedVariable is cleared, so that they serve their last requests themselves.
func (c *Client) announceTermination(ctx context.Context, seen Observation, told *announcements) {
	set := func(pid int64, name string, value bool) bool {
		return c.setVariable(ctx, c.MasterSocket, fmt.Sprintf("@!%d ", pid), name, value)
	}
	accepting := seen.Worker != 0 && seen.Info.Stopping == 0
	if accepting && told.terminating != seen.Worker && set(seen.Worker, terminatingVariable, true) {
		told.terminating = seen.Worker
	}

	for _, old := range seen.Old {
		replaced, known := told.replaced[old.PID]
		if !known {
			replaced = true // set before the reload
		}
		if replaced != accepting && set(old.PID, ReplacedVariable, accepting) {
			told.replaced[old.PID] = accepting
		}
	}
}

// ClearTerminating resets terminatingVariable. The kubelet also runs the preStop hook when it
// restarts only the agent, and the pod must pass health checks again afterwards.
func (c *Client) ClearTerminating(ctx context.Context) {
	c.setVariable(ctx, c.WorkerSocket, "", terminatingVariable, false)
}
