package election

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/wait"

	"github.com/holdfast-project/holdfast/pkg/fencing"
	"github.com/holdfast-project/holdfast/pkg/record"
)

// callLimit bounds one call to the API server, so that a hanging one cannot
// outlive the Lease by which it was allowed.
func (s Settings) callLimit() time.Duration { return s.RenewDeadline / 2 }

func (t *Term) readElection(ctx context.Context) (fencing.ElectionLease, error) {
	if t.settings.Standalone {
		return fencing.ElectionLease{}, nil
	}
	lease, err := t.read(ctx, t.settings.LeaseName)
	return record.ElectionLease(lease), err
}

func (t *Term) readRetained(ctx context.Context) (*coordinationv1.Lease, error) {
	return t.read(ctx, t.settings.retainedLeaseName())
}

// read gives nil for a Lease that does not exist; what that means is decided by
// who needed it.
func (t *Term) read(ctx context.Context, name string) (*coordinationv1.Lease, error) {
	ctx, cancel := context.WithTimeout(ctx, t.settings.callLimit())
	defer cancel()
	lease, err := t.leases.Get(ctx, name, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read lease %s: %w", name, err)
	}
	return lease, nil
}

func (t *Term) update(ctx context.Context, lease *coordinationv1.Lease) (*coordinationv1.Lease, error) {
	ctx, cancel := context.WithTimeout(ctx, t.settings.callLimit())
	defer cancel()
	stored, err := t.leases.Update(ctx, lease, metav1.UpdateOptions{})
	if err != nil {
		return nil, fmt.Errorf("write lease %s: %w", lease.Name, err)
	}
	return stored, nil
}

// retryConflicts starts over at the read after a conflict, a bounded number of
// times. Any other error is the caller's.
func retryConflicts(ctx context.Context, do func(context.Context) error) error {
	return repeat(ctx, 20*time.Millisecond, 6, apierrors.IsConflict, do)
}

// persist repeats a step of the term's start after conflicts and errors that
// may pass. The term has done nothing yet, so waiting costs time only.
func (t *Term) persist(ctx context.Context, do func(context.Context) error) error {
	return repeat(ctx, 50*time.Millisecond, 8, func(err error) bool { return !final(err) }, func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, t.settings.callLimit())
		defer cancel()
		return do(ctx)
	})
}

func repeat(ctx context.Context, first time.Duration, steps int, passes func(error) bool, do func(context.Context) error) error {
	var last error
	backoff := wait.Backoff{Duration: first, Factor: 2, Jitter: 0.2, Steps: steps}
	err := wait.ExponentialBackoffWithContext(ctx, backoff, func(ctx context.Context) (bool, error) {
		if last = do(ctx); last != nil && passes(last) {
			return false, nil
		}
		return true, last
	})
	return cmp.Or(last, err)
}

// final tells the errors that no repetition cures.
func final(err error) bool {
	decided := []error{fencing.ErrFenced, fencing.ErrUnreadable, fencing.ErrForeignTemplate, fencing.ErrExhausted}
	return isRefusal(err) || slices.ContainsFunc(decided, func(target error) bool { return errors.Is(err, target) })
}

// isRefusal reports what the API server has against a request itself: a missing right, a
// name or a number that it does not allow.
func isRefusal(err error) bool {
	return apierrors.IsForbidden(err) || apierrors.IsInvalid(err) || apierrors.IsBadRequest(err)
}

// errRestored says that the API server's store was restored to an earlier state. All
// watches of this process stay silent then, and what they have read is not stored any
// more: nothing may be done by it, and only another process begins from the start.
var errRestored = fmt.Errorf("%w: the API server's store was restored to an earlier state", fencing.ErrFenced)

// remembering is a LeaseClient that notices a restored store. From then on each call
// fails.
type remembering struct {
	LeaseClient
	// restored ends when the store was, with an errRestored as its cause.
	restored context.Context
	end      context.CancelCauseFunc

	mu sync.Mutex
	// versions are the newest known ones of Leases, by name.
	versions map[string]string
}

func remember(leases LeaseClient) *remembering {
	r := &remembering{LeaseClient: leases, versions: map[string]string{}}
	r.restored, r.end = context.WithCancelCause(context.Background())
	return r
}

// Get implements LeaseClient.
func (r *remembering) Get(ctx context.Context, name string, opts metav1.GetOptions) (*coordinationv1.Lease, error) {
	return r.call(name, func() (*coordinationv1.Lease, error) { return r.LeaseClient.Get(ctx, name, opts) })
}

// Create implements LeaseClient.
func (r *remembering) Create(ctx context.Context, lease *coordinationv1.Lease, opts metav1.CreateOptions) (*coordinationv1.Lease, error) {
	return r.call(lease.Name, func() (*coordinationv1.Lease, error) { return r.LeaseClient.Create(ctx, lease, opts) })
}

// Update implements LeaseClient.
func (r *remembering) Update(ctx context.Context, lease *coordinationv1.Lease, opts metav1.UpdateOptions) (*coordinationv1.Lease, error) {
	return r.call(lease.Name, func() (*coordinationv1.Lease, error) { return r.LeaseClient.Update(ctx, lease, opts) })
}

// call compares an answer with what was known before the request: answers to requests
// side by side come in any order.
func (r *remembering) call(name string, do func() (*coordinationv1.Lease, error)) (*coordinationv1.Lease, error) {
	r.mu.Lock()
	before := r.versions[name]
	r.mu.Unlock()
	lease, err := do()
	if err == nil && record.WentBack(before, lease.ResourceVersion) {
		r.end(fmt.Errorf("%w: lease %s had version %s and has %s", errRestored, name, before, lease.ResourceVersion))
	}
	if restored := context.Cause(r.restored); restored != nil {
		return nil, restored
	}
	if err != nil {
		return nil, err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if !record.WentBack(r.versions[name], lease.ResourceVersion) {
		r.versions[name] = lease.ResourceVersion
	}
	return lease, nil
}
