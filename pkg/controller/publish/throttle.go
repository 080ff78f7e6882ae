package publish

import (
	"errors"
	"time"

	"github.com/holdfast-project/holdfast/internal/util/backoff"
	"github.com/holdfast-project/holdfast/internal/util/timeutil"
)

var (
	// retryBackoff is the delay after a failed attempt.
	retryBackoff = backoff.Exponential{Initial: time.Second, Max: time.Minute}
	// verifyBackoff replaces retryBackoff if a retry fails verification, for example
	// because the CRD prunes a field. It is slower because each attempt writes the
	// whole checkpoint again.
	verifyBackoff = backoff.Exponential{Initial: time.Minute, Max: 10 * time.Minute}
)

// throttle schedules the attempts of one kind of publication.
type throttle struct {
	// last is when the last attempt ended. next is the earliest time of the next attempt, regardless of any interval.
	last, next time.Time
	failures   int
	// failingSince is the time of the first of the consecutive failures.
	failingSince time.Time
}

// due returns the earliest time of an attempt that must follow the last one by at least interval.
func (s *throttle) due(interval time.Duration) time.Time {
	return timeutil.Latest(s.next, s.last.Add(interval))
}

// record notes the end of an attempt. After a failure, it delays the next one with exponential backoff.
func (s *throttle) record(now time.Time, err error) {
	if errors.Is(err, errBlocked) {
		return // publishing is suspended while rendering fails, which does not count as an attempt
	}

	s.last = now
	if err == nil {
		s.failures = 0
		s.next = now
		return
	}
	if errors.Is(err, errMadeRoom) {
		s.failures = 0 // the attempt has made progress
	}

	delay := retryBackoff.Delay(s.failures + 1)
	switch {
	case s.failures == 0:
		s.failingSince = now
	case errors.Is(err, errNotVerified):
		// Take two doubling steps per failure, so that the delay quadruples.
		delay = verifyBackoff.Delay(2*s.failures - 1)
	}

	s.failures++
	s.next = now.Add(delay)
}

// runIfDue calls the function do if it is due, and returns the delay until the next call. New work
// is due after interval. Without new work, the function only verifies the stored objects, which is
// due after verifyAfter.
func (s *throttle) runIfDue(hasNewWork bool, interval, verifyAfter time.Duration, do func() error) time.Duration {
	if !hasNewWork {
		interval = max(interval, verifyAfter)
	}
	if wait := time.Until(s.due(interval)); wait > 0 {
		return wait
	}

	err := do()
	if errors.Is(err, errRejected) {
		err = nil // The publication will not be retried, so no backoff is needed.
	}

	s.record(time.Now(), err)
	if err == nil {
		return verifyAfter
	}
	return time.Until(s.next)
}
