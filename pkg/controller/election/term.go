package election

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"
	coordinationv1 "k8s.io/api/coordination/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/convert"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
)

// exclusiveWeight is the capacity of Term.epochLock. It exceeds any possible number of concurrent
// operations.
const exclusiveWeight = 1 << 20

// Term is one period of leadership. It is safe for concurrent use. When a method returns an error
// that wraps fencing.ErrFenced, it also ends the term.
//
// A term holds two Leases: the leader-election Lease, and the retained-state Lease, which stores the intent.
type Term struct {
	settings  Settings
	leases    LeaseClient
	templates TemplateClient
	metrics   *Metrics
	// candidate is nil in standalone mode.
	candidate *candidate
	end       context.CancelCauseFunc

	// epochLock is a read-write lock that prevents the epoch from changing between reading a Lease
	// and comparing it with the term. Ordinary operations acquire weight 1, and an epoch change
	// acquires exclusiveWeight. It is held during API requests, so it is a semaphore that can be
	// awaited with a context.
	epochLock *semaphore.Weighted

	mu    sync.Mutex
	state fencing.TermIdentity
	// committedEpoch is the epoch stored with the term's claim on the retained-state Lease.
	committedEpoch uint64
	// writeUnconfirmed is true if a write to the retained-state Lease failed in a way that means
	// it may still be applied, such as a timeout.
	writeUnconfirmed bool
	signer           fencing.Signer
}

// Epoch returns the term's epoch, which is stored on both Leases. Only Reclaim changes it.
func (t *Term) Epoch() uint64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.committedEpoch
}

// Claim returns the term's random token. Unlike the epoch, it stays unique even if both Leases are
// deleted and the epoch counter restarts.
func (t *Term) Claim() string { return t.snapshot().Claim }

func (t *Term) snapshot() fencing.TermIdentity {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.state
}

// commitEpoch makes Epoch return the new epoch. Call it once both Leases store that epoch.
func (t *Term) commitEpoch(epoch uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.committedEpoch = epoch
}

// markStarted commits the claimed epoch and records it as the term's first epoch.
func (t *Term) markStarted() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.state.FirstEpoch = t.state.Epoch
	t.committedEpoch = t.state.Epoch
}

func (t *Term) setEpoch(epoch uint64) {
	t.mu.Lock()
	t.state.Epoch = epoch
	t.mu.Unlock()
	t.metrics.Epoch.Set(float64(epoch))
}

// observe ends the term if the leader-election Lease no longer belongs to it.
func (t *Term) observe(lease *coordinationv1.Lease) {
	if err := fencing.Holds(convert.ElectionLease(lease), t.snapshot()); err != nil {
		t.end(err)
	}
}

// Record stores an output as the fleet's intent. It must succeed before the output is first
// applied. After any error the caller must not apply the output, even though the intent may have
// been stored.
func (t *Term) Record(ctx context.Context, o fencing.IntentUpdate) error {
	if o.PlanID == "" || o.Checksum == "" {
		return errors.New("recording intent: plan ID or checksum is empty")
	}

	err := t.amendSigned(ctx, func(i *fencing.Intent) { t.signer.Record(i, o) })
	switch {
	case err == nil:
		t.metrics.Records.WithLabelValues("recorded").Inc()
		return nil
	case errors.Is(err, fencing.ErrFenced):
		t.metrics.Records.WithLabelValues("fenced").Inc()
	default:
		t.metrics.Records.WithLabelValues("failed").Inc()
	}
	return fmt.Errorf("recording intent for plan %s: %w", o.PlanID, err)
}

// SetCanary stores a canary in the intent without changing the intended output, or removes it if canary is nil. It
// must succeed before the canary is applied.
func (t *Term) SetCanary(ctx context.Context, canary *fencing.CanaryRecord) error {
	if err := t.amendSigned(ctx, func(i *fencing.Intent) { t.signer.SetCanary(i, canary) }); err != nil {
		return fmt.Errorf("recording the canary in the intent: %w", err)
	}
	return nil
}

// DropDelta removes the reference to an output's delta from the intent. That output must have a promoted checkpoint.
func (t *Term) DropDelta(ctx context.Context, output checkpoint.OutputID) error {
	if err := t.amendSigned(ctx, func(i *fencing.Intent) { t.signer.DropDelta(i, output) }); err != nil {
		return fmt.Errorf("removing the stored difference from the intent: %w", err)
	}
	return nil
}

// Trust tells the term that an inherited intent is authentic, so that SetCanary and SignAgain keep its
// content even if the key has changed.
func (t *Term) Trust(intent fencing.Intent) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.signer.Trust(intent)
}

// SetKey sets the key with which Record and SetCanary sign the intent. Without one, they store it
// unsigned.
func (t *Term) SetKey(key []byte) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.signer.Key = key
}

// SignAgain signs the stored intent with the current key, if the term wrote or trusts it.
func (t *Term) SignAgain(ctx context.Context) error {
	if err := t.amendSigned(ctx, t.signer.SignAgain); err != nil {
		return fmt.Errorf("signing the intent: %w", err)
	}
	return nil
}

// SetActiveRecovery records in the intent that recovery from a checkpoint is active, or that it
// has ended if active is nil.
func (t *Term) SetActiveRecovery(ctx context.Context, active *fencing.ActiveRecovery) error {
	now := time.Now()
	if err := t.amend(ctx, func(i *fencing.Intent) { i.SetActiveRecovery(active, now) }); err != nil {
		return fmt.Errorf("recording the recovery state in the intent: %w", err)
	}
	return nil
}

// trackWriteResult updates writeUnconfirmed after a write to the retained-state Lease. A conflict
// also resolves earlier unconfirmed writes, because the resourceVersion that they were based on is
// outdated.
func (t *Term) trackWriteResult(err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.writeUnconfirmed = err != nil && !apierrors.IsConflict(err)
}

// amendSigned is like amend, for a change that uses t.signer. If the change ends a running canary, it also
// sets Intent.CanaryEnded.
func (t *Term) amendSigned(ctx context.Context, change func(*fencing.Intent)) error {
	return t.amend(ctx, func(i *fencing.Intent) {
		t.mu.Lock()
		defer t.mu.Unlock()
		before := i.Canary
		wasRunning := before != nil && !before.IsRejected()
		change(i)
		if wasRunning && !before.Equal(i.Canary) {
			i.CanaryEnded = time.Now().UTC()
		}
	})
}

// amend calls writeIntent while holding epochLock in shared mode.
func (t *Term) amend(ctx context.Context, change func(*fencing.Intent)) error {
	if err := t.epochLock.Acquire(ctx, 1); err != nil {
		return err
	}
	defer t.epochLock.Release(1)
	return t.writeIntent(ctx, change)
}

// writeIntent reads the leader-election Lease, updates the retained-state Lease by
// compare-and-swap, and reads the leader-election Lease again. The second read is not retried. If
// it fails, the caller must not act on the new intent.
func (t *Term) writeIntent(ctx context.Context, change func(*fencing.Intent)) error {
	err := retryConflicts(ctx, func(ctx context.Context) error {
		election, err := t.readElection(ctx)
		if err != nil {
			return err
		}

		lease, err := t.readRetained(ctx)
		if err != nil {
			return err
		}

		t.mu.Lock()
		unconfirmed := t.writeUnconfirmed
		t.mu.Unlock()
		retained := convert.RetainedLease(lease)
		intent, needsWrite, err := fencing.Amend(election, retained, t.snapshot(), change)
		if err != nil {
			return err
		}
		if !needsWrite && !unconfirmed {
			return nil
		}

		next := convert.WithIntent(lease, intent)
		if !needsWrite {
			// The stored intent is already correct, but an unconfirmed earlier write of a
			// different output could still be applied. Force a new resourceVersion so that it
			// fails with a conflict.
			next = convert.WithForcedChange(next)
		}

		_, err = t.updateLease(ctx, next)
		t.trackWriteResult(err)
		return err
	})
	if err == nil {
		var election fencing.ElectionLease
		if election, err = t.readElection(ctx); err == nil {
			err = fencing.HoldsEpoch(election, t.snapshot())
		}
	}
	return t.endIfFenced(err)
}

// Check returns an error unless the term still holds both Leases.
func (t *Term) Check(ctx context.Context) error {
	_, err := t.Intent(ctx)
	return err
}

// Intent verifies that the term holds both Leases and returns the recorded intent. The order of
// the two reads matters. See fencing.Check.
func (t *Term) Intent(ctx context.Context) (fencing.Intent, error) {
	if err := t.epochLock.Acquire(ctx, 1); err != nil {
		return fencing.Intent{}, err
	}

	defer t.epochLock.Release(1)
	lease, err := t.readRetained(ctx)
	if err != nil {
		return fencing.Intent{}, fmt.Errorf("verifying leadership: %w", err)
	}

	election, err := t.readElection(ctx)
	if err != nil {
		return fencing.Intent{}, fmt.Errorf("verifying leadership: %w", err)
	}

	retained := convert.RetainedLease(lease)
	if err := t.endIfFenced(fencing.Check(retained, election, t.snapshot())); err != nil {
		return fencing.Intent{}, err
	}
	return retained.Intent.Value, nil
}

// endIfFenced ends the term if err wraps fencing.ErrFenced. It returns err unchanged.
func (t *Term) endIfFenced(err error) error {
	if errors.Is(err, fencing.ErrFenced) {
		t.end(err)
	}
	return err
}
