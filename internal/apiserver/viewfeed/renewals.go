package viewfeed

import (
	"context"
	"time"

	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
	"github.com/holdfast-project/holdfast/internal/util/backoff"
	"github.com/holdfast-project/holdfast/internal/views/inventory"
)

// A Lease is overdue if its watch has delivered no renewal in time. Either its holder has stopped, or the watch has. A
// live read decides which:
//   - It finds a newer renewal, so the Lease is valid.
//   - It finds the same renewal, so the Lease has expired.
//   - It keeps failing, for example because etcd hangs. The Lease is then unconfirmed, and its views are Unknown. The
//     watches stay open and silent in such an outage, so nothing else reveals it.

const (
	// leaseReadTimeout limits one read of an overdue Lease.
	leaseReadTimeout = 8 * time.Second
	// leaseReadGrace is the minimum time that the reads of an overdue Lease get. It allows for a retry after a timeout.
	leaseReadGrace = 12 * time.Second
	// overdueCheckInterval is how often the feed looks for unconfirmed Leases.
	overdueCheckInterval = 2 * time.Second
)

// minLeaseTimeout is the minimum time without a renewal before a Lease counts as expired. A
// released Lease has a duration of one second, and should not be reported as expired while the
// next leader takes over.
const minLeaseTimeout = 15 * time.Second

// renewal is the last observed renewal of a Lease.
type renewal struct {
	at      time.Time
	timeout time.Duration
	// observedAt is the local time at which the renewal arrived. The holder's clock may be wrong.
	observedAt time.Time
	state      leaseState
}

// leaseState says what is known about a Lease since its last observed renewal.
type leaseState int

const (
	leaseValid leaseState = iota
	leaseExpired
	leaseUnconfirmed
)

// trackRenewal records a Lease's renewal and schedules an expiry check. It returns o, or a copy
// marked as expired or unconfirmed if this renewal has already timed out. Other kinds are returned unchanged.
func (f *Feed) trackRenewal(o *inventory.Object) *inventory.Object {
	if o.Kind != inventory.KindLease || o.Renewed.IsZero() {
		return o
	}

	t := task{o.Namespace, inventory.File{Kind: o.Kind, Name: o.Name}}
	last := f.renewals[t]
	if last == nil || !last.at.Equal(o.Renewed) {
		// When a Lease with a leader's report is first seen, count the timeout from the time of that report. Otherwise
		// a restart of this server would make a stale report look fresh.
		var age time.Duration
		if last == nil && !o.Reported.IsZero() {
			age = max(0, time.Since(o.Reported))
		}

		timeout := max(o.Duration, minLeaseTimeout)
		last = &renewal{at: o.Renewed, timeout: timeout, observedAt: time.Now().Add(-age)}
		if age >= timeout {
			last.state = leaseExpired
		}

		f.renewals[t] = last
		f.tasks.AddAfter(t, timeout-age)
	}

	switch last.state {
	case leaseExpired:
		return o.Expired()
	case leaseUnconfirmed:
		return o.Unconfirmed() // kube-apiserver can repeat a list from its cache while etcd hangs
	default:
		return o
	}
}

// checkLeaseExpiry marks a Lease as expired if it was not renewed in time. It fetches the Lease
// first, because the watch may have stalled.
func (f *Feed) checkLeaseExpiry(ctx context.Context, t task) error {
	f.mu.Lock()
	last := f.renewals[t]
	f.mu.Unlock()
	if last == nil {
		return nil // the Lease was deleted
	}
	if remaining := last.timeout - time.Since(last.observedAt); remaining > 0 {
		f.tasks.AddAfter(t, remaining)
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, leaseReadTimeout)
	defer cancel()
	current, err := f.fetchObject(ctx, t)
	if err != nil {
		return err
	}

	f.withInventory(t.namespace, func(stored *inventory.Namespace) {
		if f.renewals[t] != last {
			return // the stream has delivered a renewal or the deletion in the meantime
		}

		last.state = leaseExpired // trackRenewal replaces last if the Lease has a newer renewal
		stored.Put(f.trackRenewal(current))
	})
	return nil
}

// unconfirmedAt returns when the Lease becomes unconfirmed, unless it is renewed or read before. Like a report, a renewal
// counts as evidence for at least fleetstatus.MaxAge, so a short restart of kube-apiserver changes no view.
func (r *renewal) unconfirmedAt() time.Time {
	return r.observedAt.Add(max(r.timeout+leaseReadGrace, fleetstatus.MaxAge))
}

// runOverdueChecks marks Leases as unconfirmed until ctx is done. It is no task, because reads that hang can occupy all workers.
func (f *Feed) runOverdueChecks(ctx context.Context) {
	for backoff.Sleep(ctx, overdueCheckInterval) == nil {
		f.markUnconfirmed()
	}
}

func (f *Feed) markUnconfirmed() {
	f.mu.Lock()
	defer f.mu.Unlock()
	for t, r := range f.renewals {
		if r.state == leaseValid && !time.Now().Before(r.unconfirmedAt()) {
			r.state = leaseUnconfirmed
			f.inventoryFor(t.namespace).MarkUnconfirmed(t.Name)
			f.flush(t.namespace)
		}
	}
}
