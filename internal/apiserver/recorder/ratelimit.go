package recorder

import (
	"time"
)

const (
	// A namespace may write weakenedAllowance records, and regains one per weakenedInterval. It thus needs weeks to push
	// the records of others out of the log. The first weakenedBurst records are written at once. Later ones are at least
	// mergePeriod apart, and each combines the weakenings since the previous one.
	weakenedAllowance = 100
	weakenedBurst     = 10
	weakenedInterval  = 15 * time.Minute
	mergePeriod       = 45 * time.Second
)

// rateLimit is a token bucket that is stored as a time.
type rateLimit struct {
	// fullAt is when the whole allowance is available again. Each record moves it ahead by weakenedInterval, so it is
	// three intervals away if three records of the allowance are used.
	fullAt time.Time
	// chargedAt is the time of the last record.
	chargedAt time.Time
}

// charge counts one record against the rate limit.
func (l *rateLimit) charge(now time.Time) {
	l.fullAt = now.Add(max(0, l.fullAt.Sub(now)) + weakenedInterval)
	l.chargedAt = now
}

// delay returns how long the next record has to wait. The result can be negative.
func (l *rateLimit) delay(now time.Time) time.Duration {
	used := l.fullAt.Sub(now)
	if used <= (weakenedBurst-1)*weakenedInterval {
		return 0
	}
	untilMerged := mergePeriod - now.Sub(l.chargedAt)
	untilAllowed := used - (weakenedAllowance-1)*weakenedInterval
	return max(untilMerged, untilAllowed)
}

func (l *rateLimit) isFull(now time.Time) bool { return l.fullAt.Before(now) }
