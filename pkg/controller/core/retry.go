package core

import (
	"time"

	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/internal/util/backoff"
	"github.com/holdfast-project/holdfast/pkg/controller/build"
)

// urgency says how likely a change is to have fixed an earlier failure.
type urgency int

const (
	// never means that nothing has changed, so a retry would fail in the same way.
	never urgency = iota
	// eventually means that an unrelated input has changed, such as an EndpointSlice.
	eventually
	// later means that no input has changed, but the outcome was Undecided or depends on streamed endpoints.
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

// reportUndecidedAfter is how long an outcome may be Undecided before it is reported.
const reportUndecidedAfter = 30 * time.Second

// retry schedules the next attempt of something that failed.
type retry struct {
	failures int
	// firstFailedAt and failedAt are the times of the first and the last failure. failedAt is zero if the
	// retry is due at once.
	firstFailedAt, failedAt time.Time
	urgency                 urgency
	// compared is the last revision of a quarantined object that was compared with the quarantined one.
	compared *Object
	// timedOut means that the last attempt was part of a round without a verdict.
	timedOut bool
}

// immediately is a retry that is always due.
var immediately = retry{urgency: soon}

func (r *retry) fail(now time.Time) {
	if r.failures == 0 {
		r.firstFailedAt = now
	}
	r.failures++
	r.failedAt = now
	r.urgency = never
	r.timedOut = false
}

func (r *retry) raise(u urgency) { r.urgency = max(r.urgency, u) }

// dueAt returns the time of the next attempt. ok is false if none is scheduled.
func (r *retry) dueAt() (at time.Time, ok bool) {
	if r.urgency != never {
		at = r.failedAt.Add(retryBackoff[r.urgency].Delay(r.failures))
	}
	return at, r.urgency != never
}

func (r *retry) isDue(now time.Time) bool {
	at, ok := r.dueAt()
	return ok && !now.Before(at)
}

// reportAt returns the time at which an Undecided outcome is reported.
func (r *retry) reportAt() time.Time { return r.firstFailedAt.Add(reportUndecidedAfter) }

// setback is the failure of a whole Source, with its retry.
type setback struct {
	retry
	failure *build.Failure
	// seen are the objects at the last call of isDueWith.
	seen render.Snapshot
	// outdated means that the template or the policy has changed since the failure.
	outdated bool
	// undecidedSince is the start of the first of the consecutive rounds without a verdict, or zero.
	undecidedSince time.Time
}

// unloadable returns the setback of a Source that could not be loaded. Its retry is due as soon as the source loads.
func unloadable(failure *build.Failure) *setback {
	return &setback{retry: immediately, failure: failure}
}

// next returns the setback for the failure of a round. s is the previous one, and may be nil.
func (s *setback) next(failure *build.Failure, r *round, now time.Time) *setback {
	next := &setback{failure: failure, seen: r.source.Objects}
	since := r.started
	if s != nil {
		next.retry = s.retry
		since = earliest(since, s.undecidedSince)
	}
	next.fail(now)
	if failure.Undecided {
		next.undecidedSince = since
	}
	if failure.Undecided || failure.DependsOnStreams {
		next.raise(later)
	}
	return next
}

// retryNow makes the retry due. s may be nil.
func (s *setback) retryNow() {
	if s != nil {
		s.retry = immediately
	}
}

// outdate notes that the failure was found with an earlier template or policy. s may be nil.
func (s *setback) outdate() {
	if s != nil {
		s.outdated = true
	}
}

// retrySoon notes a change that may have fixed the failure. s may be nil.
func (s *setback) retrySoon() {
	if s != nil {
		s.raise(soon)
	}
}

// isDueWith reports whether the source may be tried with these objects. s may be nil.
func (s *setback) isDueWith(objects render.Snapshot, now time.Time) bool {
	if s == nil {
		return true
	}
	for _, change := range objects.Diff(s.seen) {
		if build.IsEndpointChange(change) {
			s.raise(eventually)
		} else {
			s.raise(soon)
		}
	}
	s.seen = objects
	return s.isDue(now)
}

// isUndecided reports whether the last attempt of the source had no verdict. s may be nil.
func (s *setback) isUndecided() bool { return s != nil && s.failure.Undecided && s.failures > 0 }
