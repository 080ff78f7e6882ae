//go:build integration

package outages

import (
	"context"
	"sync"
	"time"
)

const (
	// defaultChurnRate is the number of endpoint changes per second in the outage scenarios.
	defaultChurnRate = 0.5
	// churnGrace is how long a replaced endpoint keeps responding.
	churnGrace = 2 * moveLimit
)

// churn keeps replacing the endpoints of some sites, one site after the other.
type churn struct {
	// running is held during a change and during a pause.
	running sync.Mutex

	mu    sync.Mutex
	sites []*site
	// rate is the number of changes per second over all sites.
	rate    float64
	changes int
}

func (c *churn) add(sites ...*site) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.sites = append(c.sites, sites...)
}

// setRate takes effect after the next change.
func (c *churn) setRate(rate float64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.rate = rate
}

// pause skips all changes until resume is called. Pauses cannot be nested.
func (c *churn) pause() (resume func()) {
	c.running.Lock()
	return c.running.Unlock
}

// count returns the number of changes so far.
func (c *churn) count() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.changes
}

// next counts a change. It returns the application to change and the time until the next change.
func (c *churn) next() (*application, time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.changes++
	return c.sites[c.changes%len(c.sites)].app, time.Duration(float64(time.Second) / c.rate)
}

// run calls change at the current rate until ctx is done. After a slow call, it catches up to keep
// the average rate.
func (c *churn) run(ctx context.Context, change func(*application)) {
	for due := time.Now(); ctx.Err() == nil; {
		app, interval := c.next()
		if c.running.TryLock() {
			change(app)
			c.running.Unlock()
		}
		due = due.Add(interval)
		select {
		case <-ctx.Done():
		case <-time.After(time.Until(due)):
		}
	}
}
