package check

import (
	"context"
	"slices"
	"sync"
)

// Priority orders waiting checks. Lower values run first, and equal values run in order of
// arrival.
type Priority int

const (
	// Recovery is for a checkpoint that pods are about to be started from.
	Recovery Priority = iota
	// NewOutput is for an output rendered from the latest inputs, and for a leader's rollback.
	NewOutput
	// Isolation is for an output rendered to find out which input is invalid.
	Isolation
	// Rehearsal is for a dry run of recovery.
	Rehearsal
	// PeriodicRehearsal is for the occasional complete check while a leader deploys. It loads certificates in batches,
	// which takes less memory, but leaves no verdict in the cache for a recovery.
	PeriodicRehearsal
	// Standby is for the newest checkpoint, in a process that does not lead. It is checked like a NewOutput, so that the
	// first check of a term can skip its certificates. The Checker keeps only their digests, and not the output.
	Standby
)

// queue runs one check at a time. A running check is normally not interrupted, because it has a
// timeout and its verdict is cached. The exceptions are rehearsals and Standby checks, which are canceled when
// a more urgent check arrives, unless that is a recovery of the same plan, which needs its verdict.
type queue struct {
	mu sync.Mutex
	// slots holds the running check, followed by the waiting checks in order.
	slots []*slot
}

type slot struct {
	priority Priority
	planID   string
	// ready is closed when the check may run. cancel cancels its context.
	ready  chan struct{}
	cancel context.CancelFunc
}

// acquire blocks until it is the caller's turn or ctx is canceled. The caller must run the check
// with the returned context and then call release.
func (q *queue) acquire(ctx context.Context, priority Priority, planID string) (running context.Context, release func(), err error) {
	running, cancel := context.WithCancel(ctx)
	s := &slot{priority: priority, planID: planID, ready: make(chan struct{}), cancel: cancel}
	release = func() {
		cancel()
		q.remove(s)
	}
	q.mu.Lock()
	at := len(q.slots)
	for at > 1 && q.slots[at-1].priority > priority {
		at--
	}

	q.slots = slices.Insert(q.slots, at, s)
	first := q.slots[0]
	needsVerdictOfFirst := priority == Recovery && first.priority == Rehearsal && planID == first.planID
	if at == 0 {
		close(s.ready)
	} else if first.priority >= Rehearsal && priority < Rehearsal && !needsVerdictOfFirst {
		first.cancel()
	}

	q.mu.Unlock()
	select {
	case <-s.ready:
		return running, release, nil
	case <-ctx.Done():
		release()
		return nil, nil, ctx.Err()
	}
}

// remove deletes s from the queue. If s was running, it starts the next check.
func (q *queue) remove(s *slot) {
	q.mu.Lock()
	defer q.mu.Unlock()
	at := slices.Index(q.slots, s)
	q.slots = slices.Delete(q.slots, at, at+1)
	if at == 0 && len(q.slots) > 0 {
		close(q.slots[0].ready)
	}
}
