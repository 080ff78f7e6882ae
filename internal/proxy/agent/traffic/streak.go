package traffic

import "time"

const (
	// A streak is reported once it has minFailures requests that began over at least minFailureSpread. A pod that restarts
	// or one burst of requests is therefore not enough.
	minFailures      = 3
	minFailureSpread = 5 * time.Second
	// failureMemory is the time after its last failure at which a streak ends.
	failureMemory = time.Minute
)

// streak counts failed requests with no success in between. The zero value is empty.
type streak struct {
	count int
	// earliest and latest are times at which requests began. seen is when the last failure was counted.
	earliest, latest, seen time.Time
}

func (s *streak) add(began time.Time) {
	if s.isOver() {
		*s = streak{earliest: began}
	}

	s.count++
	s.seen = time.Now()
	if began.Before(s.earliest) {
		s.earliest = began
	}
	if began.After(s.latest) {
		s.latest = began
	}
}

// isOver reports whether the streak is empty or forgotten.
func (s *streak) isOver() bool { return s.count == 0 || time.Since(s.seen) >= failureMemory }

// isLong reports whether the streak is long enough to be reported.
func (s *streak) isLong() bool {
	return !s.isOver() && s.count >= minFailures && s.latest.Sub(s.earliest) >= minFailureSpread
}
