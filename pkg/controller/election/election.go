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

	"github.com/holdfast-project/holdfast/internal/stored/convert"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
)

const (
	// announceTimeout limits one round of epoch announcements, so that an unreachable agent cannot
	// leave the fleet without a leader.
	announceTimeout = 5 * time.Second
	// maxAnnouncements limits the announcement rounds at the start of a term. Each round uses an
	// epoch above all floors reported in the previous round.
	maxAnnouncements = 4
	// maxRestartDelay caps the backoff between attempts when terms fail to start.
	maxRestartDelay = 30 * time.Second
)

// errTermEnded is the cancellation cause of a term that ended without a more specific error.
var errTermEnded = errors.New("the term has ended")

// Election runs leader election and starts a new term each time this process acquires the Lease.
type Election struct {
	settings  Settings
	leases    *restoreDetector
	templates TemplateClient
	leader    Leader
	metrics   *Metrics
}

// New returns an Election. leases must be a client for settings.Namespace.
func New(settings Settings, leases LeaseClient, templates TemplateClient, leader Leader, metrics *Metrics) *Election {
	return &Election{settings: settings, leases: newRestoreDetector(leases), templates: templates, leader: leader, metrics: metrics}
}

// Run takes part in leader election until ctx is canceled. It then drains the current term,
// releases the Lease, waits for its goroutines and returns nil. If a term is lost or fails to
// start, Run tries again with a backoff of up to 30 seconds.
//
// Run returns an error if etcd was restored from a snapshot, or if a standalone term fails to
// start or loses its claim. The process must then exit.
func (e *Election) Run(ctx context.Context) error {
	logger := klog.FromContext(ctx).WithValues("lease", e.settings.LeaseName, "holder", e.settings.Identity)
	ctx = klog.NewContext(ctx, logger)
	if e.settings.Standalone {
		return e.runStandalone(ctx)
	}

	backoff := e.restartBackoff()
	for {
		led, err := e.campaign(ctx)
		if ctx.Err() != nil {
			return nil
		}
		if restored := context.Cause(e.leases.restored); restored != nil {
			return restored
		}
		if led {
			backoff = e.restartBackoff()
		}

		delay := backoff.Step()
		logger.Info("Term ended, restarting leader election", "cause", err, "delay", delay)
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(delay):
		}
	}
}

// restartBackoff starts at the retry period, which is also how often followers poll the Lease.
func (e *Election) restartBackoff() wait.Backoff {
	return wait.Backoff{Duration: e.settings.RetryPeriod, Factor: 2, Jitter: 0.2, Steps: 1 << 10, Cap: maxRestartDelay}
}

// runTerm runs one term after the Lease was acquired: it claims both Leases, announces the epoch,
// leads, and drains on graceful shutdown. It returns after all of the term's work has stopped. led
// is false if the term failed to start.
//
// The end of ctx asks for a graceful shutdown. The end of termCtx stops the work at once, without a drain.
func (e *Election) runTerm(ctx, termCtx context.Context, t *Term) (led bool, err error) {
	defer e.metrics.Epoch.Set(0)
	stopped, err := e.startTerm(ctx, termCtx, t)
	if err != nil || stopped {
		e.metrics.Terms.WithLabelValues("refused").Inc()
		if ctx.Err() == nil && termCtx.Err() == nil {
			e.reportStartFailure(err)
		}

		t.end(errTermEnded)
		return false, err
	}

	logger := klog.FromContext(ctx)
	logger.Info("Started leadership term", "epoch", t.Epoch())
	e.metrics.Leading.Set(1)
	defer e.metrics.Leading.Set(0)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		e.leader.Lead(klog.NewContext(termCtx, logger.WithValues("epoch", t.Epoch())), t)
	}()
	outcome := "lost"
	select {
	case <-ctx.Done():
		drainCtx, cancel := context.WithTimeout(termCtx, DrainTimeout)
		e.leader.Drain(drainCtx, t)
		cancel()
		if termCtx.Err() == nil {
			outcome = "drained"
		}
	case <-termCtx.Done():
	case <-ended:
	}

	t.end(errTermEnded)
	<-ended
	e.metrics.Terms.WithLabelValues(outcome).Inc()
	return true, context.Cause(termCtx)
}

// startTerm claims the leader-election and retained-state Leases, and announces the epoch. The end of either context
// interrupts it. stopped means that ctx has ended, so the term must not lead even if err is nil.
func (e *Election) startTerm(ctx, termCtx context.Context, t *Term) (stopped bool, err error) {
	startCtx, cancel := context.WithCancel(termCtx)
	stopStart := context.AfterFunc(ctx, cancel)
	err = t.claimLeases(startCtx)
	if err == nil {
		err = e.announce(startCtx, t)
	}
	stopped = !stopStart()
	cancel()
	return stopped, err
}

// reportStartFailure calls Settings.OnStartFailure. A nil cause clears the failure. ErrFenced is
// not reported, because losing the Lease to another process is normal.
func (e *Election) reportStartFailure(cause error) {
	if e.settings.OnStartFailure != nil && !errors.Is(cause, fencing.ErrFenced) {
		e.settings.OnStartFailure(cause)
	}
}

// announce sends the term's epoch to all agents. An agent that has already seen this epoch from
// another term, or a higher one, reports that epoch (its floor). announce then raises the term's
// epoch above the highest floor that is within fencing.MaxEpochRaise, and tries again.
func (e *Election) announce(ctx context.Context, t *Term) error {
	for range maxAnnouncements {
		callCtx, cancel := context.WithTimeout(ctx, announceTimeout)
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

		err := fencing.ReclaimAboveHighest(floors, func(floor uint64) error {
			err := t.Reclaim(ctx, floor)
			if errors.Is(err, fencing.ErrEpochJump) {
				klog.FromContext(ctx).Info("Ignoring agent's epoch floor because it is too far ahead", "floor", floor, "epoch", epoch)
			}
			return err
		})
		if errors.Is(err, fencing.ErrEpochJump) {
			return nil // every reported floor was too high to raise the epoch above it
		}
		if err != nil {
			return err
		}
	}

	// Some agents may still have higher floors. They will reject applies, which triggers another
	// Reclaim. The remaining agents can be managed in the meantime.
	klog.FromContext(ctx).Info("Continuing although some agents may have a higher epoch floor", "epoch", t.Epoch())
	return nil
}

// runStandalone runs a single term without leader election. Only the claim on the retained-state
// Lease fences it.
func (e *Election) runStandalone(ctx context.Context) error {
	termCtx, end := context.WithCancelCause(context.WithoutCancel(ctx))
	defer end(errTermEnded)
	t := newTerm(e, nil, fencing.ElectionLease{}, end)
	_, err := e.runTerm(ctx, termCtx, t)
	if ctx.Err() != nil {
		return nil
	}
	return fmt.Errorf("standalone controller: %w", err)
}

// release clears the holder of the leader-election Lease. All of the term's work must have
// stopped. It does not modify a Lease that no longer belongs to the term.
func (c *candidate) release(ctx context.Context, t *Term) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), c.settings.requestTimeout())
	defer cancel()
	err := retryConflicts(ctx, func(ctx context.Context) error {
		return c.mutateLease(ctx, func(lease *coordinationv1.Lease) (*coordinationv1.Lease, error) {
			if err := fencing.Holds(convert.ElectionLease(lease), t.snapshot()); err != nil {
				return nil, err
			}
			return convert.WithoutHolder(lease), nil
		}, func() {})
	})
	switch {
	case errors.Is(err, fencing.ErrFenced):
		klog.FromContext(ctx).Info("Skipped releasing the lease because the term no longer holds it", "cause", err)
	case err != nil:
		klog.FromContext(ctx).Info("Could not release the lease, leaving it to expire", "cause", err)
	default:
		klog.FromContext(ctx).Info("Released the lease", "epoch", t.Epoch())
	}
}
