package recoveryonly

import (
	"sync"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	"k8s.io/utils/ptr"
)

// leaseClock measures on the local clock how long the leader-election Lease has been unchanged. It outlives the
// elections, each of which would otherwise wait for a dead holder again. It is safe for concurrent use.
type leaseClock struct {
	mu sync.Mutex
	// lease is the last version that was read, or nil. since is when its first read returned.
	lease *coordinationv1.Lease
	since time.Time
}

func (c *leaseClock) observe(lease *coordinationv1.Lease) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !isSameVersion(c.lease, lease) {
		c.lease = lease
		c.since = time.Now()
	}
}

// hasExpired implements election.Settings.HasExpired.
func (c *leaseClock) hasExpired(lease *coordinationv1.Lease) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	duration := time.Duration(ptr.Deref(lease.Spec.LeaseDurationSeconds, 0)) * time.Second
	return isSameVersion(c.lease, lease) && time.Since(c.since) >= duration
}

// isSameVersion also compares the renewal, because a resourceVersion can repeat after etcd was restored. seen may be nil.
func isSameVersion(seen, lease *coordinationv1.Lease) bool {
	return seen != nil && seen.ResourceVersion == lease.ResourceVersion && seen.Spec.RenewTime.Equal(lease.Spec.RenewTime)
}
