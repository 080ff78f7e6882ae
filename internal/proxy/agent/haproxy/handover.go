package haproxy

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/internal/util/backoff"
)

// ReplacedVariable is an HAProxy variable that tells a stopping worker whether it has a successor.
// A template that declares it can pass the requests of idle connections on to the current worker.
// HAProxy itself does not distinguish a reload from the termination of its pod.
const ReplacedVariable = "proc.replaced"

// setVariableTimeout limits how long a stalled worker delays a reload or a drain.
const setVariableTimeout = time.Second

// SetReplaced sets ReplacedVariable in the current worker, if its configuration declares it. The variable is set
// before the reload, because afterwards the old worker can exit in the middle of the command. A failure is only
// logged: the old worker then serves the requests of its remaining connections itself.
func (c *Client) SetReplaced(ctx context.Context, replaced bool) {
	c.setVariable(ctx, c.WorkerSocket, "", ReplacedVariable, replaced)
}

// setVariable sets a variable of a worker, if its configuration declares it, and reports whether the worker
// responded. prefix selects the worker if socket is the master's.
func (c *Client) setVariable(ctx context.Context, socket, prefix, name string, value bool) bool {
	ctx, cancel := context.WithTimeout(ctx, setVariableTimeout)
	defer cancel()
	response, err := c.CLI.Query(ctx, socket, prefix+"get var "+name)
	if err == nil && strings.HasPrefix(response, name+":") {
		_, err = c.CLI.Query(ctx, socket, fmt.Sprintf("experimental-mode on; %sset var %s bool(%t)", prefix, name, value))
	}
	if err != nil {
		klog.FromContext(ctx).V(2).Info("Could not set a variable of a worker", "variable", name, "err", err)
	}
	return err == nil
}

// handoverPoll is the delay before each check of a replaced worker. A worker without connections usually exits during
// the first delay and is then never queried.
const handoverPoll = 25 * time.Millisecond

// handoverQueryTimeout limits the first query of a replaced worker, and doubles after each timeout.
// The master may never respond if the worker exits during the query.
const handoverQueryTimeout = 200 * time.Millisecond

// AwaitHandover waits until a replaced worker has closed its listeners or exited, and reports
// whether it did. A worker with a "grace" period keeps its listeners on purpose, so at the timeout
// it is enough that the worker is stopping.
func (c *Client) AwaitHandover(ctx context.Context, pid int64, timeout time.Duration) bool {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	stopping := false
	queryTimeout := handoverQueryTimeout
	for backoff.Sleep(ctx, handoverPoll) == nil {
		seen, err := c.Observe(ctx)
		if err != nil {
			continue
		}
		if !slices.ContainsFunc(seen.Old, func(old OldWorker) bool { return old.PID == pid }) {
			return true
		}

		queryCtx, cancelQuery := context.WithTimeout(ctx, queryTimeout)
		info, err := c.QueryWorker(queryCtx, c.MasterSocket, fmt.Sprintf("@!%d ", pid), pid)
		if queryCtx.Err() != nil {
			queryTimeout *= 2
		}

		cancelQuery()
		if err != nil || info.Stopping == 0 {
			continue
		}

		stopping = true
		if info.Listeners <= info.UnstoppableJobs {
			break // only the listeners for the master remain
		}
	}
	return stopping
}
