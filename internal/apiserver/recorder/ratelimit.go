package recorder

import (
	"fmt"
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

	// The leader's terms, and each condition, may have healthAllowance records, and regain one per healthInterval.
	// A leader that crashes in a loop thus fills less than half of a chain within the default age limit.
	healthAllowance = 100
	healthInterval  = 3 * time.Hour
)

// rateLimit is a token bucket that is stored as a time.
type rateLimit struct {
	// fullAt is when the whole allowance is available again. Each record moves it ahead by one interval, so it is
	// three intervals away if three records of the allowance are used.
	fullAt time.Time
	// chargedAt is the time of the last record.
	chargedAt time.Time
}

// charge counts one record, which the limit regains after interval.
func (l *rateLimit) charge(now time.Time, interval time.Duration) {
	l.fullAt = now.Add(max(0, l.fullAt.Sub(now)) + interval)
	l.chargedAt = now
}

// allowedAt returns the time from which an allowance has room for another record.
func (l *rateLimit) allowedAt(allowance int, interval time.Duration) time.Time {
	return l.fullAt.Add(-time.Duration(allowance-1) * interval)
}

// weakenedDelay returns how long the next Weakened record has to wait. The result can be negative.
func (l *rateLimit) weakenedDelay(now time.Time) time.Duration {
	if !now.Before(l.allowedAt(weakenedBurst, weakenedInterval)) {
		return 0
	}

	untilMerged := mergePeriod - now.Sub(l.chargedAt)
	untilAllowed := l.allowedAt(weakenedAllowance, weakenedInterval).Sub(now)
	return max(untilMerged, untilAllowed)
}

func (l *rateLimit) isFull(now time.Time) bool { return l.fullAt.Before(now) }

// delayNotice is the message of a record that uses up an allowance.
func delayNotice(delay time.Duration) string {
	return fmt.Sprintf("the limit for such records is reached, so the next one is delayed by up to %s", delay.Round(time.Second))
}
