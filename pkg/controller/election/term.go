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

	"github.com/holdfast-project/holdfast/pkg/fencing"
	"github.com/holdfast-project/holdfast/pkg/record"
)

// allActs is more than can be under way at once.
const allActs = 1 << 20

// Term is one stretch of leadership, safe for concurrent use. Every error of
// its acts that is fencing.ErrFenced also ends it.
type Term struct {
	settings  Settings
	leases    LeaseClient
	templates TemplateClient
	metrics   *Metrics
	// candidate is nil in standalone mode.
	candidate *candidate
	end       context.CancelCauseFunc

	// acts lets a change of the epoch wait until no act is halfway between the
	// epoch it reads on the Lease and the one it compares with: an act takes one
	// of it, a change takes all. It is held over calls, so waits need a context.
	acts *semaphore.Weighted

	mu   sync.Mutex
	self fencing.Term
	// stamped is the epoch that R carries with the term's claim.
	stamped uint64
	// doubtful says that a write to R was not answered and may still land.
	doubtful bool
	// rehearsal is the term's newest, nil before the first.
	rehearsal *fencing.Rehearsal
}

// Epoch is the term's number, by which it may act: both Leases carry it. Only
// Reclaim raises it.
func (t *Term) Epoch() uint64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.stamped
}

// Claim tells the term from all others, even from one that had the same epoch because
// both Leases were deleted.
func (t *Term) Claim() string { return t.facts().Claim }

func (t *Term) facts() fencing.Term {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.self
}

// stamp makes the epoch on L the one to act by, once R carries it.
func (t *Term) stamp(epoch uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.stamped = epoch
}

// begin makes the epoch that was claimed the term's first, and the one to act by.
func (t *Term) begin() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.self.First, t.stamped = t.self.Epoch, t.self.Epoch
}

func (t *Term) setEpoch(epoch uint64) {
	t.mu.Lock()
	t.self.Epoch = epoch
	t.mu.Unlock()
	t.metrics.Epoch.Set(float64(epoch))
}

// observe ends the term if a Lease that the elector saw is not the term's.
func (t *Term) observe(lease *coordinationv1.Lease) {
	if err := fencing.Holds(record.ElectionLease(lease), t.facts()); err != nil {
		t.end(err)
	}
}

// Record makes an output the fleet's intent. It must succeed before the first
// apply of the output; after any error nothing may be applied, even though the
// intent may have been stored.
func (t *Term) Record(ctx context.Context, o fencing.Output) error {
	if o.PlanID == "" || o.Checksum == "" {
		return errors.New("record an intent: plan ID or checksum is empty")
	}
	err := t.amend(ctx, func(i *fencing.Intent) { i.Record(o) })
	switch {
	case err == nil:
		t.metrics.Records.WithLabelValues("recorded").Inc()
		return nil
	case errors.Is(err, fencing.ErrFenced):
		t.metrics.Records.WithLabelValues("fenced").Inc()
	default:
		t.metrics.Records.WithLabelValues("failed").Inc()
	}
	return fmt.Errorf("record intent for plan %s: %w", o.PlanID, err)
}

// Activate marks recovery from a checkpoint as in force, or with nil as over.
func (t *Term) Activate(ctx context.Context, active *fencing.Active) error {
	now := time.Now()
	if err := t.amend(ctx, func(i *fencing.Intent) { i.Activate(active, now) }); err != nil {
		return fmt.Errorf("mark recovery on the intent: %w", err)
	}
	return nil
}

// Rehearse makes the answer of a rehearsal known on R. A change is written at once,
// anything else of it goes with the next record.
func (t *Term) Rehearse(ctx context.Context, answer fencing.Rehearsal) error {
	answer.Epoch = t.Epoch()
	t.mu.Lock()
	t.rehearsal = &answer
	t.mu.Unlock()
	if err := t.amend(ctx, func(*fencing.Intent) {}); err != nil {
		return fmt.Errorf("write the rehearsal: %w", err)
	}
	return nil
}

// doubt takes how a write to R ended. A conflict settles what came before as well:
// R has moved on from the version that all of it was made for.
func (t *Term) doubt(err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.doubtful = err != nil && !apierrors.IsConflict(err)
}

// amend is write as an act of the term.
func (t *Term) amend(ctx context.Context, change func(*fencing.Intent)) error {
	if err := t.acts.Acquire(ctx, 1); err != nil {
		return err
	}
	defer t.acts.Release(1)
	return t.write(ctx, change)
}

// write reads L, changes R by compare-and-swap, and reads L again. The second
// read is not repeated when it fails: its caller must not act then.
func (t *Term) write(ctx context.Context, change func(*fencing.Intent)) error {
	err := retryConflicts(ctx, func(ctx context.Context) error {
		l, err := t.readElection(ctx)
		if err != nil {
			return err
		}
		lease, err := t.readRetained(ctx)
		if err != nil {
			return err
		}
		t.mu.Lock()
		rehearsal, doubtful := t.rehearsal, t.doubtful
		t.mu.Unlock()
		r := record.RetainedLease(lease)
		intent, write, err := fencing.Amend(l, r, t.facts(), change)
		write = write || rehearsal != nil && rehearsal.Differs(r.Rehearsal)
		if err != nil || !write && !doubtful {
			return err
		}
		next := record.WithIntent(lease, intent)
		if rehearsal != nil {
			next = record.WithRehearsal(next, rehearsal.Following(r.Rehearsal))
		}
		if !write {
			// R says so already, and so it must remain: an earlier write of another
			// output, made for this version of R, is to find a later one.
			next = record.Renumbered(next)
		}
		_, err = t.update(ctx, next)
		t.doubt(err)
		return err
	})
	if err == nil {
		var l fencing.ElectionLease
		if l, err = t.readElection(ctx); err == nil {
			err = fencing.HoldsEpoch(l, t.facts())
		}
	}
	return t.fence(err)
}

// Check requires that both Leases still are the term's.
func (t *Term) Check(ctx context.Context) error {
	_, err := t.Intent(ctx)
	return err
}

// Intent is the recorded intent, after a Check. It reads R before L: see fencing.Check.
func (t *Term) Intent(ctx context.Context) (fencing.Intent, error) {
	if err := t.acts.Acquire(ctx, 1); err != nil {
		return fencing.Intent{}, err
	}
	defer t.acts.Release(1)
	lease, err := t.readRetained(ctx)
	if err != nil {
		return fencing.Intent{}, fmt.Errorf("check the term: %w", err)
	}
	l, err := t.readElection(ctx)
	if err != nil {
		return fencing.Intent{}, fmt.Errorf("check the term: %w", err)
	}
	r := record.RetainedLease(lease)
	if err := t.fence(fencing.Check(r, l, t.facts())); err != nil {
		return fencing.Intent{}, err
	}
	return r.Intent.Intent, nil
}

// fence ends the term when an act found out that it is over.
func (t *Term) fence(err error) error {
	if errors.Is(err, fencing.ErrFenced) {
		t.end(err)
	}
	return err
}
