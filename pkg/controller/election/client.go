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

	"github.com/holdfast-project/holdfast/internal/stored/convert"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
)

// requestTimeout limits one API request, so that a hanging request cannot outlive the Lease that
// authorized it. It leaves a margin above slowWrite.
func (s Settings) requestTimeout() time.Duration { return s.RenewDeadline * 3 / 4 }

// slowWrite is the longest duration of a Lease write that still guarantees that a term can start. A renewal may have
// to wait for one other write, and both must finish within the renew deadline.
func (s Settings) slowWrite() time.Duration { return s.RenewDeadline / 2 }

// slowWriteError explains slow writes. Its text is constant, so that it causes only one event.
func (s Settings) slowWriteError() error {
	return fmt.Errorf("writing a Lease takes longer than %s, half of renewDeadline. The usual cause is an admission webhook that covers Leases "+
		"and does not respond, even with failurePolicy: Ignore. Repair the webhook, or exclude Leases from it", s.slowWrite())
}

func (t *Term) readElection(ctx context.Context) (fencing.ElectionLease, error) {
	if t.settings.Standalone {
		return fencing.ElectionLease{}, nil
	}
	lease, err := t.getLease(ctx, t.settings.LeaseName)
	return convert.ElectionLease(lease), err
}

func (t *Term) readRetained(ctx context.Context) (*coordinationv1.Lease, error) {
	return t.getLease(ctx, t.settings.retainedLeaseName())
}

// getLease returns nil without an error if the Lease does not exist. The caller decides what that
// means.
func (t *Term) getLease(ctx context.Context, name string) (*coordinationv1.Lease, error) {
	ctx, cancel := context.WithTimeout(ctx, t.settings.requestTimeout())
	defer cancel()
	lease, err := t.leases.Get(ctx, name, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("getting lease %s: %w", name, err)
	}
	return lease, nil
}

func (t *Term) updateLease(ctx context.Context, lease *coordinationv1.Lease) (*coordinationv1.Lease, error) {
	writeCtx, cancel := context.WithTimeout(ctx, t.settings.requestTimeout())
	defer cancel()
	stored, err := t.leases.Update(writeCtx, lease, metav1.UpdateOptions{})
	timedOut := err != nil && writeCtx.Err() != nil && ctx.Err() == nil
	if timedOut {
		err = fmt.Errorf("%w: %w", err, t.settings.slowWriteError())
	}
	if err != nil {
		return nil, fmt.Errorf("updating lease %s: %w", lease.Name, err)
	}
	return stored, nil
}

// retryConflicts calls do up to six times while it returns a conflict. do must read the object
// again on every call. Other errors are returned immediately.
func retryConflicts(ctx context.Context, do func(context.Context) error) error {
	return retryWithBackoff(ctx, 20*time.Millisecond, 6, apierrors.IsConflict, do)
}

// retryTransient calls do up to eight times while it returns a conflict or another transient
// error. It is used while a term is starting, when waiting is harmless because the term has not
// done anything yet.
func (t *Term) retryTransient(ctx context.Context, do func(context.Context) error) error {
	return retryWithBackoff(ctx, 50*time.Millisecond, 8, func(err error) bool {
		return !isPermanent(err)
	}, func(ctx context.Context) error {
		// An attempt may have to wait for a renewal before it can write.
		ctx, cancel := context.WithTimeout(ctx, 2*t.settings.requestTimeout())
		defer cancel()
		return do(ctx)
	})
}

func retryWithBackoff(
	ctx context.Context, initialDelay time.Duration, steps int, retriable func(error) bool, do func(context.Context) error,
) error {
	var last error
	backoff := wait.Backoff{Duration: initialDelay, Factor: 2, Jitter: 0.2, Steps: steps}
	err := wait.ExponentialBackoffWithContext(ctx, backoff, func(ctx context.Context) (bool, error) {
		if last = do(ctx); last != nil && retriable(last) {
			return false, nil
		}
		return true, last
	})
	return cmp.Or(last, err)
}

// isPermanent reports whether retrying cannot fix err.
func isPermanent(err error) bool {
	permanent := []error{fencing.ErrFenced, fencing.ErrUnreadable, fencing.ErrForeignTemplate, fencing.ErrEpochExhausted}
	return isRequestRejected(err) || slices.ContainsFunc(permanent, func(target error) bool { return errors.Is(err, target) })
}

// isRequestRejected reports whether the API server rejected the request itself, for example
// because of a missing RBAC permission or an invalid name or value.
func isRequestRejected(err error) bool {
	return apierrors.IsForbidden(err) || apierrors.IsInvalid(err) || apierrors.IsBadRequest(err)
}

// errRestored means that etcd was restored from a snapshot. After a restore, this process's
// watches receive no events and its caches hold objects that no longer exist. The process must not
// act on them and has to restart.
var errRestored = fmt.Errorf("%w: the API server's storage was restored to an earlier state", fencing.ErrFenced)

// restoreDetector is a LeaseClient that detects an etcd restore by a decreasing resourceVersion.
// After that, every Get, Create and Update fails with errRestored.
type restoreDetector struct {
	LeaseClient
	// restored is canceled when a restore is detected. Its cause wraps errRestored.
	restored context.Context
	cancel   context.CancelCauseFunc

	mu sync.Mutex
	// versions holds the highest resourceVersion seen for each Lease name.
	versions map[string]string
}

// DetectRestore returns a client whose requests fail with fencing.ErrFenced once it has seen that etcd was restored.
func DetectRestore(leases LeaseClient) LeaseClient { return newRestoreDetector(leases) }

func newRestoreDetector(leases LeaseClient) *restoreDetector {
	r := &restoreDetector{LeaseClient: leases, versions: map[string]string{}}
	r.restored, r.cancel = context.WithCancelCause(context.Background())
	return r
}

// Get implements LeaseClient.
func (r *restoreDetector) Get(ctx context.Context, name string, opts metav1.GetOptions) (*coordinationv1.Lease, error) {
	return r.call(name, func() (*coordinationv1.Lease, error) { return r.LeaseClient.Get(ctx, name, opts) })
}

// Create implements LeaseClient.
func (r *restoreDetector) Create(
	ctx context.Context, lease *coordinationv1.Lease, opts metav1.CreateOptions,
) (*coordinationv1.Lease, error) {
	return r.call(lease.Name, func() (*coordinationv1.Lease, error) { return r.LeaseClient.Create(ctx, lease, opts) })
}

// Update implements LeaseClient.
func (r *restoreDetector) Update(
	ctx context.Context, lease *coordinationv1.Lease, opts metav1.UpdateOptions,
) (*coordinationv1.Lease, error) {
	return r.call(lease.Name, func() (*coordinationv1.Lease, error) { return r.LeaseClient.Update(ctx, lease, opts) })
}

// call runs a request and checks the resourceVersion of the response. It compares with the version
// known before the request was sent, because responses to concurrent requests can arrive in any
// order.
func (r *restoreDetector) call(name string, do func() (*coordinationv1.Lease, error)) (*coordinationv1.Lease, error) {
	if restored := context.Cause(r.restored); restored != nil {
		return nil, restored
	}

	r.mu.Lock()
	before := r.versions[name]
	r.mu.Unlock()
	lease, err := do()
	if err == nil && convert.ResourceVersionDecreased(before, lease.ResourceVersion) {
		r.cancel(fmt.Errorf("%w: the resourceVersion of lease %s went back from %s to %s", errRestored, name, before,
			lease.ResourceVersion))
	}
	if restored := context.Cause(r.restored); restored != nil {
		return nil, restored
	}
	if err != nil {
		return nil, err
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	if !convert.ResourceVersionDecreased(r.versions[name], lease.ResourceVersion) {
		r.versions[name] = lease.ResourceVersion
	}
	return lease, nil
}
