package election

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/pkg/fencing"
	"github.com/holdfast-project/holdfast/pkg/record"
)

const (
	// announceLimit bounds one announcement: an agent that is unreachable must
	// not keep the fleet without a leader.
	announceLimit = 5 * time.Second
	// maxAnnouncements bounds how often floors may raise the epoch at the start
	// of one term. Each round goes above all floors of the one before.
	maxAnnouncements = 4
	// maxRestartDelay bounds the wait after terms that were refused at once.
	maxRestartDelay = 30 * time.Second
)

// errOver ends a term's context when nothing else did.
var errOver = errors.New("the term is over")

// Election makes this process a leader again and again, until it is stopped.
type Election struct {
	settings  Settings
	leases    *remembering
	templates TemplateClient
	leader    Leader
	metrics   *Metrics
}

// New checks the settings. Leases must be those of the settings' namespace.
func New(settings Settings, leases LeaseClient, templates TemplateClient, leader Leader, metrics *Metrics) (*Election, error) {
	if err := settings.validate(); err != nil {
		return nil, err
	}
	return &Election{settings: settings, leases: remember(leases), templates: templates, leader: leader, metrics: metrics}, nil
}

// Run leads whenever it can. When ctx ends it drains, releases the Lease and
// returns nil; nothing it started runs on. A lost or refused term is followed
// by another attempt after a bounded wait. A process gets an error, and must exit,
// when the API server's store was restored, or when it is standalone and lost its claim.
func (e *Election) Run(ctx context.Context) error {
	logger := klog.FromContext(ctx).WithValues("lease", e.settings.LeaseName, "holder", e.settings.Identity)
	ctx = klog.NewContext(ctx, logger)
	if e.settings.Standalone {
		return e.runAlone(ctx)
	}
	delay := e.restartDelay()
	for {
		led, err := e.campaign(ctx)
		if ctx.Err() != nil {
			return nil
		}
		if restored := context.Cause(e.leases.restored); restored != nil {
			return restored
		}
		if led {
			delay = e.restartDelay()
		}
		pause := delay.Step()
		logger.Info("Ended a term, will restart leader election", "cause", err, "delay", pause)
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(pause):
		}
	}
}

// restartDelay starts at the retry period, at which followers ask as well.
func (e *Election) restartDelay() wait.Backoff {
	return wait.Backoff{Duration: e.settings.RetryPeriod, Factor: 2, Jitter: 0.2, Steps: 1 << 10, Cap: maxRestartDelay}
}

// serve runs one term that has been won: claim, announce, lead, and on a
// graceful stop drain. It returns when all of the term's work has ended. led is
// false when the term was refused before it began.
func (e *Election) serve(ctx, termCtx context.Context, t *Term) (led bool, err error) {
	defer e.metrics.Epoch.Set(0)
	startCtx, cancel := context.WithCancel(termCtx)
	stopStart := context.AfterFunc(ctx, cancel)
	err = t.start(startCtx)
	if err == nil {
		err = e.announce(startCtx, t)
	}
	stopped := !stopStart()
	cancel()
	if err != nil || stopped {
		e.metrics.Terms.WithLabelValues("refused").Inc()
		if ctx.Err() == nil && termCtx.Err() == nil {
			e.reportRefusal(err)
		}
		t.end(errOver)
		return false, err
	}

	logger := klog.FromContext(ctx)
	logger.Info("Started a term", "epoch", t.Epoch())
	e.metrics.Leading.Set(1)
	defer e.metrics.Leading.Set(0)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		e.leader.Lead(klog.NewContext(termCtx, logger.WithValues("epoch", t.Epoch())), t)
	}()
	end := "lost"
	select {
	case <-ctx.Done():
		drainCtx, cancel := context.WithTimeout(termCtx, DrainLimit)
		e.leader.Drain(drainCtx, t)
		cancel()
		if termCtx.Err() == nil {
			end = "drained"
		}
	case <-termCtx.Done():
	case <-ended:
	}
	t.end(errOver)
	<-ended
	e.metrics.Terms.WithLabelValues(end).Inc()
	return true, context.Cause(termCtx)
}

// reportRefusal reports what keeps terms from beginning, nil for nothing. A Lease that
// went to another process in the meantime does not.
func (e *Election) reportRefusal(cause error) {
	if e.settings.Refused != nil && !errors.Is(cause, fencing.ErrFenced) {
		e.settings.Refused(cause)
	}
}

// announce sends the epoch to the fleet, and goes above the highest floor there that an
// honest history reaches.
func (e *Election) announce(ctx context.Context, t *Term) error {
	for range maxAnnouncements {
		callCtx, cancel := context.WithTimeout(ctx, announceLimit)
		floors := e.leader.Announce(callCtx, t)
		cancel()
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		epoch := t.Epoch()
		floors = slices.DeleteFunc(slices.Clone(floors), func(floor uint64) bool { return floor < epoch })
		if len(floors) == 0 {
			return nil
		}
		err := fencing.Follow(floors, func(floor uint64) error {
			err := t.Reclaim(ctx, floor)
			if errors.Is(err, fencing.ErrEpochJump) {
				klog.FromContext(ctx).Info("Skipped an agent's floor that is too far above the epoch", "floor", floor, "epoch", epoch)
			}
			return err
		})
		if errors.Is(err, fencing.ErrEpochJump) {
			return nil // of all
		}
		if err != nil {
			return err
		}
	}
	// Agents still report higher floors. Applies to them will be refused and ask
	// for a Reclaim of their own; the others can be led.
	klog.FromContext(ctx).Info("Continued with an epoch below some agents' floors", "epoch", t.Epoch())
	return nil
}

// runAlone leads without an election: R's claim is the term.
func (e *Election) runAlone(ctx context.Context) error {
	termCtx, end := context.WithCancelCause(context.WithoutCancel(ctx))
	defer end(errOver)
	t := newTerm(e, nil, fencing.ElectionLease{}, end)
	_, err := e.serve(ctx, termCtx, t)
	if ctx.Err() != nil {
		return nil
	}
	return fmt.Errorf("standalone controller: %w", err)
}

// release frees the Lease, after everything that acted by it has stopped. It
// touches no Lease that moved on.
func (c *candidate) release(ctx context.Context, t *Term) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), c.settings.callLimit())
	defer cancel()
	err := retryConflicts(ctx, func(ctx context.Context) error {
		return c.change(ctx, func(lease *coordinationv1.Lease) (*coordinationv1.Lease, error) {
			if err := fencing.Holds(record.ElectionLease(lease), t.facts()); err != nil {
				return nil, err
			}
			return record.WithoutHolder(lease), nil
		}, func() {})
	})
	switch {
	case errors.Is(err, fencing.ErrFenced):
		klog.FromContext(ctx).Info("Left the lease to its new holder", "cause", err)
	case err != nil:
		klog.FromContext(ctx).Info("Left the lease to expire", "cause", err)
	default:
		klog.FromContext(ctx).Info("Released the lease", "epoch", t.Epoch())
	}
}
