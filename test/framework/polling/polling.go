// Package polling provides the loop with which tests wait for a condition.
package polling

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"
)

// checkGrace is how long after the limit a check that hangs is canceled.
const checkGrace = 30 * time.Second

// Pace determines the delay between two checks.
type Pace struct {
	// Delay is the shortest delay.
	Delay time.Duration
	// MaxDelay, if set, lets the delay grow to three times the duration of the last check. An expensive
	// check, such as running kubectl, then does not take the CPU from the process that it waits for.
	MaxDelay time.Duration
	// Synctest calls synctest.Wait after each delay, so that a check sees all effects of the elapsed time.
	Synctest bool
}

// Fast suits cheap checks on the local machine.
var Fast = Pace{Delay: 10 * time.Millisecond}

// Until calls check until it returns nil. It returns the last error once a check that began at or after
// limit has failed, so the time that the check itself takes on a busy machine does not count. It
// prefers an error from before ctx was done, because that says more than a canceled call.
func (p Pace) Until(ctx context.Context, what string, limit time.Duration, check func(ctx context.Context) error) error {
	deadline := time.Now().Add(limit)
	ctx, cancel := context.WithDeadline(ctx, deadline.Add(checkGrace))
	defer cancel()

	var last error
	for {
		began := time.Now()
		err := check(ctx)
		if err == nil {
			return nil
		}
		if last == nil || ctx.Err() == nil {
			last = err
		}
		if !began.Before(deadline) {
			cancel()
		}

		select {
		case <-ctx.Done():
			return fmt.Errorf("%s: timed out after %s: %w", what, limit, last)
		case <-time.After(max(p.Delay, min(3*time.Since(began), p.MaxDelay))):
		}
		if p.Synctest {
			synctest.Wait()
		}
	}
}

// Eventually is like Until but fails the test on timeout. It returns the elapsed time, and also works in cleanup functions.
func (p Pace) Eventually(t testing.TB, what string, limit time.Duration, check func() error) time.Duration {
	t.Helper()
	began := time.Now()
	if err := p.Until(context.Background(), what, limit, func(context.Context) error { return check() }); err != nil {
		t.Fatal(err)
	}
	return time.Since(began)
}

// True is like Eventually, for a condition that has no details to report.
func (p Pace) True(t testing.TB, what string, limit time.Duration, holds func() bool) time.Duration {
	t.Helper()
	return p.Eventually(t, what, limit, func() error { return Expect(holds(), "the condition is not met") })
}

// Expect returns nil if ok is true, and the formatted error otherwise. It is the last statement of a typical check.
func Expect(ok bool, format string, args ...any) error {
	if ok {
		return nil
	}
	return fmt.Errorf(format, args...)
}
