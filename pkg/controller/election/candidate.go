package election

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/leaderelection"
	"k8s.io/client-go/tools/leaderelection/resourcelock"
	"k8s.io/utils/ptr"

	"github.com/holdfast-project/holdfast/pkg/fencing"
	"github.com/holdfast-project/holdfast/pkg/record"
)

// candidate is one life of the elector, from the start of leader election to the end of the
// term that it won, if it won one, and the leader-election Lease as the elector
// writes it. Beside client-go's own lock it does two things: every Lease that is
// read or comes back is judged, so that a term ends on the first sign of another
// holder; and the term's few writes go through it too, one call at a time, so that
// they never make a renewal conflict.
type candidate struct {
	*Election
	// slot is held to call the API and to use the rest, so that observations come in
	// order.
	slot  chan struct{}
	lease *coordinationv1.Lease
	term  *Term
	rival rival
	// failing is since when no write of the Lease succeeded that was tried.
	failing time.Time
}

var _ resourcelock.Interface = (*candidate)(nil)

// lock waits for the slot. A caller whose context ends first may not call.
func (c *candidate) lock(ctx context.Context) error {
	select {
	case c.slot <- struct{}{}:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func (c *candidate) unlock() { <-c.slot }

func (c *candidate) observe(lease *coordinationv1.Lease) {
	c.lease = lease
	if c.term != nil {
		c.term.observe(lease)
	}
	if settled, trouble := c.judgeRival(); settled {
		c.failing = time.Time{}
		c.reportRefusal(trouble)
	}
}

// report passes on how a call of the elector ended, which only logs it. A term whose
// renewals are refused ends, and the next attempt tells why. What might pass is reported once
// it lasts: a webhook that does not answer refuses each write with 500.
func (c *candidate) report(err error) error {
	if err == nil || apierrors.IsNotFound(err) || apierrors.IsConflict(err) || apierrors.IsAlreadyExists(err) {
		return err
	}
	if c.failing.IsZero() {
		c.failing = time.Now()
	}
	if c.term == nil && (isRefusal(err) || time.Since(c.failing) > c.settings.LeaseDuration) {
		c.reportRefusal(fmt.Errorf("take the leader-election lease: %w", err))
	}
	return err
}

// wrote observes and reports how a write of the elector ended.
func (c *candidate) wrote(lease *coordinationv1.Lease, err error) error {
	if err == nil {
		c.observe(lease)
		c.failing = time.Time{}
	}
	return c.report(err)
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

// Get reads the record for the elector.
func (c *candidate) Get(ctx context.Context) (*resourcelock.LeaderElectionRecord, []byte, error) {
	if err := c.lock(ctx); err != nil {
		return nil, nil, err
	}
	defer c.unlock()
	if err := c.report(c.get(ctx)); err != nil {
		return nil, nil, err
	}
	found := resourcelock.LeaseSpecToLeaderElectionRecord(&c.lease.Spec)
	raw, err := json.Marshal(found)
	return found, raw, err
}

// Create stores the elector's first record.
func (c *candidate) Create(ctx context.Context, first resourcelock.LeaderElectionRecord) error {
	if err := c.lock(ctx); err != nil {
		return err
	}
	defer c.unlock()
	return c.wrote(c.leases.Create(ctx, &coordinationv1.Lease{
		ObjectMeta: metav1.ObjectMeta{Namespace: c.settings.Namespace, Name: c.settings.LeaseName},
		Spec:       resourcelock.LeaderElectionRecordToLeaseSpec(&first),
	}, metav1.CreateOptions{}))
}

// Update stores the elector's next record over the Lease last seen. Annotations
// stay as they are.
func (c *candidate) Update(ctx context.Context, next resourcelock.LeaderElectionRecord) error {
	if err := c.lock(ctx); err != nil {
		return err
	}
	defer c.unlock()
	if c.lease == nil {
		return errors.New("lease was not read or created yet")
	}
	changed := c.lease.DeepCopy()
	changed.Spec = resourcelock.LeaderElectionRecordToLeaseSpec(&next)
	return c.wrote(c.leases.Update(ctx, changed, metav1.UpdateOptions{}))
}

// change lets a term read the Lease and write it with the resourceVersion it
// read. Returning nil from decide writes nothing. done runs after a successful
// write, before the elector can see it.
func (c *candidate) change(ctx context.Context, decide func(*coordinationv1.Lease) (*coordinationv1.Lease, error), done func()) error {
	if err := c.lock(ctx); err != nil {
		return err
	}
	defer c.unlock()
	if err := c.get(ctx); err != nil && !apierrors.IsNotFound(err) {
		return err
	}
	changed, err := decide(c.lease)
	if err != nil || changed == nil {
		return err
	}
	stored, err := c.leases.Update(ctx, changed, metav1.UpdateOptions{})
	if err != nil {
		return err
	}
	done()
	c.observe(stored)
	return nil
}

// RecordEvent does nothing: terms are logged and counted instead.
func (c *candidate) RecordEvent(string) {}

// Identity is the holder that the elector writes.
func (c *candidate) Identity() string { return c.settings.Identity }

// Describe names the Lease in the elector's log.
func (c *candidate) Describe() string { return c.settings.Namespace + "/" + c.settings.LeaseName }

// rival is another holder of the Lease. The Lease's own time is by the holder's clock,
// and only tells that it was renewed.
type rival struct {
	holder         string
	transitions    int32
	renewTime      *metav1.MicroTime
	since, renewed time.Time
}

// judgeRival reports whether another process has held the Lease for longer than one that
// died or was refused would. It leads then, or keeps the Lease without renewing it.
func (c *candidate) judgeRival() (settled bool, trouble error) {
	lease, l, now, settings := c.lease, record.ElectionLease(c.lease), time.Now(), c.settings
	if !l.Exists || l.Holder == "" || l.Holder == settings.Identity {
		c.rival = rival{}
		return false, nil
	}
	if l.Holder != c.rival.holder || l.Transitions != c.rival.transitions {
		c.rival = rival{holder: l.Holder, transitions: l.Transitions, renewTime: lease.Spec.RenewTime, since: now, renewed: now}
	}
	if !lease.Spec.RenewTime.Equal(c.rival.renewTime) {
		c.rival.renewTime, c.rival.renewed = lease.Spec.RenewTime, now
	}
	kept := time.Duration(ptr.Deref(lease.Spec.LeaseDurationSeconds, 0)) * time.Second
	silent := now.Sub(c.rival.renewed)
	switch {
	case now.Sub(c.rival.since) <= 2*settings.LeaseDuration:
		return false, nil
	case silent < settings.LeaseDuration && (!l.EpochPresent || !IsIdentity(l.Holder)):
		// HAPTIC claims epochs too, and one of ours stays on a Lease that was taken over.
		return true, fmt.Errorf("lease %s/%s is held and renewed by %q, which is no controller of this project", settings.Namespace, settings.LeaseName, l.Holder)
	case silent < settings.LeaseDuration && l.Template.UID != "" && l.Template.UID != settings.Template.UID:
		return true, fmt.Errorf("lease %s/%s: %w, which %q leads: give each its own leaseName",
			settings.Namespace, settings.LeaseName, &fencing.ForeignError{Lease: "leader-election lease", Template: l.Template}, l.Holder)
	case silent < settings.LeaseDuration:
		return true, nil
	case silent > 2*settings.LeaseDuration && silent < kept:
		return true, fmt.Errorf("lease %s/%s is kept by %q, which does not renew it, for the %s that it gives as its duration",
			settings.Namespace, settings.LeaseName, l.Holder, kept)
	}
	return false, nil
}

// begin makes the Lease last seen the one that the term is held by, if it still
// names this process. From here on every Lease seen is judged by it.
func (c *candidate) begin(end context.CancelCauseFunc) *Term {
	c.slot <- struct{}{}
	defer c.unlock()
	won := record.ElectionLease(c.lease)
	c.term = newTerm(c.Election, c, won, end)
	if err := fencing.Leads(won, c.term.facts()); err != nil {
		end(err)
	}
	return c.term
}

// campaign runs the elector until it has lost, or until ctx ends and the term
// is drained. The elector has its own context: it must renew through a drain.
func (e *Election) campaign(ctx context.Context) (led bool, err error) {
	c := &candidate{Election: e, slot: make(chan struct{}, 1)}
	electorCtx, stop := context.WithCancel(context.WithoutCancel(ctx))
	defer stop()
	defer context.AfterFunc(e.leases.restored, stop)()
	won := make(chan context.Context, 1)
	elector, err := leaderelection.NewLeaderElector(leaderelection.LeaderElectionConfig{
		Lock:          c,
		LeaseDuration: e.settings.LeaseDuration,
		RenewDeadline: e.settings.RenewDeadline,
		RetryPeriod:   e.settings.RetryPeriod,
		// The elector would free the Lease before the work has stopped, and even
		// one that another process holds by then.
		ReleaseOnCancel: false,
		Name:            e.settings.LeaseName,
		Callbacks: leaderelection.LeaderCallbacks{
			OnStartedLeading: func(leading context.Context) { won <- leading },
			OnStoppedLeading: func() {},
		},
	})
	if err != nil {
		return false, fmt.Errorf("make an elector: %w", err)
	}
	var running sync.WaitGroup
	running.Go(func() { elector.Run(electorCtx) })
	halt := func() { stop(); running.Wait() }

	select {
	case <-ctx.Done():
		halt()
		// The Lease may have been won in the moment of the stop.
		held := true
		if t := c.begin(func(error) { held = false }); held {
			c.release(ctx, t)
		}
		return false, nil
	case <-e.leases.restored.Done():
		halt()
		return false, context.Cause(e.leases.restored)
	case leading := <-won:
		termCtx, end := context.WithCancelCause(leading)
		defer end(errOver)
		t := c.begin(end)
		led, err = e.serve(ctx, termCtx, t)
		halt() // before the release, or the elector would take the Lease again
		if ctx.Err() != nil || !led {
			c.release(ctx, t)
		}
		return led, err
	}
}
