package election

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/leaderelection"
	"k8s.io/client-go/tools/leaderelection/resourcelock"
	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/internal/stored/convert"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/internal/util/logging"
)

// maxRenewalAttempts limits how often one renewal is sent while it conflicts with edits of the Lease's metadata.
const maxRenewalAttempts = 3

// candidate is the resource lock for one run of the client-go elector, from the start of leader
// election to the end of the term, if one is won. It adds two things to client-go's LeaseLock:
//
//   - It checks every Lease that the API server returns, so a term ends at the first sign of
//     another holder.
//   - It serializes the term's own writes to the Lease with the elector's, so they never cause a
//     renewal conflict.
type candidate struct {
	*Election
	// slot is a mutex that can be awaited with a context. It guards the fields below and is held
	// during API requests, so that Leases are observed in order.
	slot  chan struct{}
	lease *coordinationv1.Lease
	term  *Term
	other otherHolder
	// failingSince is the time of the first failed request since the last successful write, or
	// zero.
	failingSince time.Time
	// slow is true if one of the elector's writes has taken longer than Settings.slowWrite.
	// It may be read without the slot.
	slow atomic.Bool
	// writes counts the elector's successful writes. The first acquires the Lease and the second
	// renews it, which closes renewed.
	writes  int
	renewed chan struct{}
}

var _ resourcelock.Interface = (*candidate)(nil)

// lock acquires the slot. If it returns an error, ctx was canceled and the caller must not send a
// request.
func (c *candidate) lock(ctx context.Context) error {
	select {
	case c.slot <- struct{}{}:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func (c *candidate) unlock() { <-c.slot }

// observe processes a Lease that the API server has returned, or nil if there is none. The caller must hold the slot.
func (c *candidate) observe(lease *coordinationv1.Lease) {
	c.lease = lease
	if c.term != nil {
		c.term.observe(lease)
	}
	if settled, problem := c.checkOtherHolder(); settled {
		c.failingSince = time.Time{}
		c.reportStartFailure(problem)
	}
}

// reportError passes an elector request's error to Settings.OnStartFailure, because the elector
// itself only logs it. It returns err unchanged.
//
// Errors during a term are not reported: failed renewals end the term, and the next attempt
// reports the cause. Errors that may be transient are reported once they have lasted for a lease
// duration. For example, an unreachable admission webhook fails every write with status 500.
func (c *candidate) reportError(err error) error {
	isRoutine := apierrors.IsNotFound(err) || apierrors.IsConflict(err) || apierrors.IsAlreadyExists(err)
	if err == nil || isRoutine {
		return err
	}
	if c.failingSince.IsZero() {
		c.failingSince = time.Now()
	}

	isLasting := isRequestRejected(err) || time.Since(c.failingSince) > c.settings.LeaseDuration
	if c.term == nil && isLasting {
		c.reportStartFailure(fmt.Errorf("acquiring the leader-election lease: %w", err))
	}
	return err
}

// write sends a write by the elector and processes the response.
func (c *candidate) write(send func() (*coordinationv1.Lease, error)) error {
	started := time.Now()
	lease, err := send()
	if time.Since(started) > c.settings.slowWrite() {
		c.slow.Store(true)
	}
	if err == nil {
		c.observe(lease)
		c.failingSince = time.Time{}
		c.writes++
		if c.writes == 2 {
			close(c.renewed)
		}
	}
	return c.reportError(err)
}

// awaitFirstRenewal waits for the elector's first renewal if Lease writes are slow. That renewal and the term's first
// write both start as soon as the Lease is acquired, and the renewal would miss its deadline if it had to wait for a
// slow write. It returns early if either context ends.
func (c *candidate) awaitFirstRenewal(ctx, leading context.Context) {
	if c.slow.Load() {
		select {
		case <-c.renewed:
		case <-ctx.Done():
		case <-leading.Done():
		}
	}
}

func (c *candidate) get(ctx context.Context) error {
	lease, err := c.leases.Get(ctx, c.settings.LeaseName, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		c.observe(nil)
	} else if err == nil {
		c.observe(lease)
	}
	return err
}

// Get implements resourcelock.Interface.
func (c *candidate) Get(ctx context.Context) (*resourcelock.LeaderElectionRecord, []byte, error) {
	if err := c.lock(ctx); err != nil {
		return nil, nil, err
	}

	defer c.unlock()
	if err := c.reportError(c.get(ctx)); err != nil {
		return nil, nil, err
	}

	found := resourcelock.LeaseSpecToLeaderElectionRecord(&c.lease.Spec)
	heldByOther := found.HolderIdentity != c.settings.Identity
	if heldByOther && c.settings.HasExpired != nil && c.settings.HasExpired(c.lease) {
		// The elector acquires a Lease without a holder at once. Its write conflicts with any later renewal.
		found.HolderIdentity = ""
	}

	raw, err := json.Marshal(found)
	return found, raw, err
}

// Create implements resourcelock.Interface.
func (c *candidate) Create(ctx context.Context, first resourcelock.LeaderElectionRecord) error {
	if err := c.lock(ctx); err != nil {
		return err
	}
	defer c.unlock()
	lease := &coordinationv1.Lease{
		ObjectMeta: metav1.ObjectMeta{Namespace: c.settings.Namespace, Name: c.settings.LeaseName},
		Spec:       resourcelock.LeaderElectionRecordToLeaseSpec(&first),
	}
	return c.write(func() (*coordinationv1.Lease, error) { return c.leases.Create(ctx, lease, metav1.CreateOptions{}) })
}

// Update implements resourcelock.Interface. It replaces the spec of the last observed Lease and
// preserves the annotations.
func (c *candidate) Update(ctx context.Context, next resourcelock.LeaderElectionRecord) error {
	if err := c.lock(ctx); err != nil {
		return err
	}
	defer c.unlock()
	if c.lease == nil {
		return errors.New("lease has not been read or created yet")
	}

	for attempt := 1; ; attempt++ {
		observed := c.lease
		changed := observed.DeepCopy()
		changed.Spec = resourcelock.LeaderElectionRecordToLeaseSpec(&next)
		err := c.write(func() (*coordinationv1.Lease, error) { return c.leases.Update(ctx, changed, metav1.UpdateOptions{}) })
		if !apierrors.IsConflict(err) || c.term == nil || attempt == maxRenewalAttempts {
			return err
		}

		// Another client may only have edited the metadata, for example by adding a label. The elector would wait for a
		// retry period, and a few such conflicts in a row would end the term.
		if c.get(ctx) != nil || c.lease.UID != observed.UID || !equality.Semantic.DeepEqual(c.lease.Spec, observed.Spec) {
			return err
		}
	}
}

// mutateLease reads the Lease, calls mutate, and writes the result with the resourceVersion that
// was read. If mutate returns nil, nothing is written. onWritten runs after a successful write,
// before the new Lease is checked or visible to the elector.
func (c *candidate) mutateLease(
	ctx context.Context, mutate func(*coordinationv1.Lease) (*coordinationv1.Lease, error), onWritten func(),
) error {
	if err := c.lock(ctx); err != nil {
		return err
	}

	defer c.unlock()

	// Start the timeout only after acquiring the slot. The wait for the slot is already bounded by the deadline of the
	// renewal that holds it.
	ctx, cancel := context.WithTimeout(ctx, c.settings.requestTimeout())
	defer cancel()
	if err := c.get(ctx); err != nil && !apierrors.IsNotFound(err) {
		return err
	}

	changed, err := mutate(c.lease)
	if err != nil || changed == nil {
		return err
	}

	stored, err := c.leases.Update(ctx, changed, metav1.UpdateOptions{})
	if err != nil {
		return err
	}

	onWritten()
	c.observe(stored)
	return nil
}

// RecordEvent implements resourcelock.Interface. It does nothing, because terms are reported
// through logs and metrics.
func (c *candidate) RecordEvent(string) {}

// Identity implements resourcelock.Interface.
func (c *candidate) Identity() string { return c.settings.Identity }

// Describe implements resourcelock.Interface.
func (c *candidate) Describe() string { return c.settings.Namespace + "/" + c.settings.LeaseName }

// beginTerm creates a term from the last observed Lease. It ends the term immediately if this
// process is no longer the holder. Every Lease observed afterwards is checked against the term.
func (c *candidate) beginTerm(end context.CancelCauseFunc) *Term {
	c.slot <- struct{}{}
	defer c.unlock()
	won := convert.ElectionLease(c.lease)
	c.term = newTerm(c.Election, c, won, end)
	if err := fencing.Leads(won, c.term.snapshot()); err != nil {
		end(err)
	}
	return c.term
}

// campaign runs the elector until leadership is lost, or until ctx is canceled and the term has
// drained. The elector gets a separate context, because it must keep renewing the Lease during the
// drain.
func (e *Election) campaign(ctx context.Context) (led bool, err error) {
	c := &candidate{Election: e, slot: make(chan struct{}, 1), renewed: make(chan struct{})}
	electorCtx, stop := context.WithCancel(context.WithoutCancel(ctx))
	defer stop()
	defer context.AfterFunc(e.leases.restored, stop)() // a restore of etcd ends the election
	won := make(chan context.Context, 1)
	elector, err := leaderelection.NewLeaderElector(leaderelection.LeaderElectionConfig{
		Lock:          c,
		LeaseDuration: e.settings.LeaseDuration,
		RenewDeadline: e.settings.RenewDeadline,
		RetryPeriod:   e.settings.RetryPeriod,
		// With ReleaseOnCancel the elector would release the Lease before the work has stopped,
		// even if another process holds it by then.
		ReleaseOnCancel: false,
		Name:            e.settings.LeaseName,
		Callbacks: leaderelection.LeaderCallbacks{
			OnStartedLeading: func(leading context.Context) { won <- leading },
			OnStoppedLeading: func() {},
		},
	})
	if err != nil {
		return false, fmt.Errorf("creating the leader elector: %w", err)
	}

	var running sync.WaitGroup
	running.Go(func() { elector.Run(logging.ForElector(electorCtx)) })
	stopElector := func() { stop(); running.Wait() }

	select {
	case <-ctx.Done():
		stopElector()
		// The elector may have acquired the Lease just before it was stopped.
		held := true
		t := c.beginTerm(func(error) { held = false }) // the term ends at once unless this process is the holder
		if held {
			c.release(ctx, t)
		}
		return false, nil
	case <-e.leases.restored.Done():
		stopElector()
		return false, context.Cause(e.leases.restored)
	case leading := <-won:
		leading = klog.NewContext(leading, klog.FromContext(ctx)) // the term must not inherit the elector's logger
		return c.lead(ctx, leading, stopElector)
	}
}

// lead runs a term after the elector has acquired the Lease, and then stops the elector. The elector cancels leading
// when it fails to renew the Lease. led is false if the term failed to start.
func (c *candidate) lead(ctx, leading context.Context, stopElector func()) (led bool, err error) {
	c.awaitFirstRenewal(ctx, leading)
	termCtx, end := context.WithCancelCause(leading)
	defer end(errTermEnded)
	t := c.beginTerm(end)
	led, err = c.runTerm(ctx, termCtx, t)
	renewalFailed := leading.Err() != nil
	stopElector() // must precede the release, or the elector would acquire the Lease again
	if !led && renewalFailed && c.slow.Load() {
		c.reportStartFailure(c.settings.slowWriteError())
	}
	if ctx.Err() != nil || !led {
		c.release(ctx, t)
	}
	return led, err
}
