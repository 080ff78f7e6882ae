package quarantine

import (
	"time"

	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/internal/util/backoff"
)

// urgency says how likely a change is to have fixed an earlier failure.
type urgency int

const (
	// never means that nothing has changed, so a retry would fail in the same way.
	never urgency = iota
	// eventually means that an unrelated input has changed, usually endpoints.
	eventually
	// later means that nothing has changed, but the failure was transient.
	later
	// soon means that the failed input or a related input has changed.
	soon
)

// retryBackoff bounds the work that a persistent failure causes in a busy cluster. The maximum delay of the urgency
// soon bounds how long a corrected input waits, and how often a flapping object is tried.
var retryBackoff = map[urgency]backoff.Exponential{
	eventually: {Initial: time.Second, Max: 5 * time.Minute},
	later:      {Initial: time.Second, Max: time.Minute},
	soon:       {Initial: time.Second, Max: 5 * time.Second},
}

// retry schedules the next attempt of something that failed.
type retry struct {
	failures int
	// failedAt is zero if the retry is due at once.
	failedAt time.Time
	urgency  urgency
}

// immediately is a retry that is always due.
var immediately = retry{urgency: soon}

func (r *retry) fail(now time.Time) { *r = retry{failures: r.failures + 1, failedAt: now} }

func (r *retry) raise(u urgency) { r.urgency = max(r.urgency, u) }

// dueAt returns the time of the next attempt. ok is false if none is scheduled.
func (r *retry) dueAt() (at time.Time, ok bool) {
	return r.failedAt.Add(retryBackoff[r.urgency].Delay(r.failures)), r.urgency != never
}

func (r *retry) isDue(now time.Time) bool {
	at, ok := r.dueAt()
	return ok && !now.Before(at)
}

// rejection is the failure of a whole Source.
type rejection struct {
	retry
	failure *Failure
	// seen are the objects at the last call of observe.
	seen render.Snapshot
}

// unloadable returns the rejection of a Source that could not be loaded. Its retry is due as soon as the source loads.
func unloadable(failure *Failure) *rejection { return &rejection{retry: immediately, failure: failure} }

// reject returns the rejection for a new failure. previous is the source's last rejection, or nil.
func reject(previous *rejection, failure *Failure, objects render.Snapshot, now time.Time) *rejection {
	r := &rejection{failure: failure, seen: objects}
	if previous != nil {
		r.retry = previous.retry
	}
	r.fail(now)
	if failure.Transient {
		r.raise(later)
	}
	return r
}

// observe schedules a retry if objects have changed.
func (r *rejection) observe(objects render.Snapshot) {
	for _, change := range objects.Diff(r.seen) {
		if r.raise(eventually); !isEndpointChange(change) {
			r.raise(soon)
		}
	}
	r.seen = objects
}
