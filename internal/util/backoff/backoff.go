// Package backoff computes the delay between retries. It has no state and reads
// no clock, so pure packages can use it.
package backoff

import "time"

// Exponential is a delay that doubles after every consecutive failure.
type Exponential struct {
	// Initial is the delay after the first failure. It must be positive.
	Initial time.Duration
	// Max is the upper bound of the delay.
	Max time.Duration
}

// Delay returns the delay after the given number of consecutive failures.
// Counts below 1 are treated as 1.
func (e Exponential) Delay(failures int) time.Duration {
	delay := e.Initial
	for ; failures > 1 && delay < e.Max; failures-- {
		delay *= 2
	}
	return min(delay, e.Max)
}
