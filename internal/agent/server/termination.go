package server

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/holdfast-project/holdfast/internal/agent/api"
)

// terminatingVariable is an HAProxy variable that tells the current worker that its pod is being
// deleted. A template that declares it can fail health checks while it still accepts connections.
const terminatingVariable = "proc.terminating"

// masterGoneAfter is how long the master must be absent to count as exited. It is also briefly
// absent during a reload.
const masterGoneAfter = time.Second

// drain waits until HAProxy has exited, for at most timeout, and tells the workers how far the
// termination is. It does not stop HAProxy. The agent's preStop hook calls it so that the agent
// keeps reporting the pod's state for as long as the pod serves traffic.
func (s *haproxy) drain(ctx context.Context, timeout time.Duration) api.DrainReport {
	defer s.clearTerminating(context.WithoutCancel(ctx))
	told := announcements{replaced: map[int64]bool{}}
	began := time.Now()
	for lastSeen := began; ; {
		seen, err := s.observe(ctx)
		if err == nil || errors.Is(err, errNoWorker) {
			s.announceTermination(ctx, seen, &told)
		}
		if seen.Master != api.MasterAbsent {
			lastSeen = time.Now()
		}
		ended := time.Since(lastSeen) >= masterGoneAfter
		waited := time.Since(began)
		if ended || waited >= timeout || sleep(ctx, pollMax) != nil {
			return api.DrainReport{Ended: ended, Waited: waited.Round(time.Millisecond).String(), Connections: seen.Info.Connections}
		}
	}
}

// announcements records the variables that drain has set.
type announcements struct {
	// terminating is the PID of the worker whose terminatingVariable is true.
	terminating int64
	// replaced has the values of replacedVariable, by PID.
	replaced map[int64]bool
}

// announceTermination updates the workers' variables. A stopping worker closes its listeners, so
// the old workers must serve their last requests themselves from then on. They are not told earlier,
// because their servers and access rules are out of date.
func (s *haproxy) announceTermination(ctx context.Context, seen observation, told *announcements) {
	set := func(pid int64, name string, value bool) bool {
		return s.setVariable(ctx, s.master, fmt.Sprintf("@!%d ", pid), name, value)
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
		if replaced != accepting && set(old.PID, replacedVariable, accepting) {
			told.replaced[old.PID] = accepting
		}
	}
}

// clearTerminating resets terminatingVariable. The kubelet also runs the preStop hook when it
// restarts only the agent, and the pod must pass health checks again afterwards.
func (s *haproxy) clearTerminating(ctx context.Context) {
	s.setVariable(ctx, s.worker, "", terminatingVariable, false)
}
