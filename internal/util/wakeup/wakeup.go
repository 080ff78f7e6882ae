// Package wakeup tells a goroutine that it has work.
package wakeup

import (
	"context"
	"time"
)

// Signal holds at most one pending notification, so that any number of changes trigger only one
// reconciliation.
type Signal chan struct{}

// New returns a Signal with no pending notification.
func New() Signal { return make(Signal, 1) }

// Raise sends a notification unless one is already pending. It does not block.
func (s Signal) Raise() {
	select {
	case s <- struct{}{}:
	default:
	}
}

// Drain discards the pending notification of a Signal, which may be nil. It does not block.
func Drain(signal <-chan struct{}) {
	select {
	case <-signal:
	default:
	}
}

// Sleep waits for d, or until ctx ends or wake is raised. wake may be nil.
func Sleep(ctx context.Context, d time.Duration, wake Signal) {
	select {
	case <-ctx.Done():
	case <-wake:
	case <-time.After(d):
	}
}
