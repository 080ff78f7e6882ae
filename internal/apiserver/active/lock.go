package active

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/leaderelection/resourcelock"
	"k8s.io/utils/ptr"

	"github.com/holdfast-project/holdfast/internal/apiserver/viewcache"
)

// Resource versions of views must keep increasing when another replica takes over, even if its clock is behind. They begin
// with a timestamp, so the active replica stores that timestamp in the Lease, and its successor starts above it.

// stampAnnotation is the Lease annotation that holds the version timestamp: the time part of the
// latest resource version, in Unix milliseconds. A new term starts above it.
const stampAnnotation = "retained.haproxy-haptic.org/versions-stamp"

// maxStamp is the highest version timestamp that is accepted. Resource versions reach 2^53 in 2255,
// and a timestamp close to that would leave no versions for later terms.
var maxStamp = time.Date(2200, 1, 1, 0, 0, 0, 0, time.UTC).UnixMilli()

// stampMargin is how far a new term starts above the version timestamp, in milliseconds. It leaves room for a million
// versions that the previous term issued after its last renewal.
const stampMargin = 1000

// LeaseClient is the subset of a namespaced Lease client that this package uses.
type LeaseClient interface {
	Get(ctx context.Context, name string, opts metav1.GetOptions) (*coordinationv1.Lease, error)
	Update(ctx context.Context, lease *coordinationv1.Lease, opts metav1.UpdateOptions) (*coordinationv1.Lease, error)
}

// lock implements resourcelock.Interface. Unlike client-go's LeaseLock, it stores the version
// timestamp in the same request that acquires or renews the Lease. A term therefore never starts
// without a stored timestamp, and no second writer causes conflicts with renewals.
//
// It is not safe for concurrent use. The elector uses it first, and HandOver after the elector has
// stopped.
type lock struct {
	*Config
	owner    *owner
	identity string
	// onAcquired is called synchronously after the write that acquires the Lease. It receives the
	// term's version counter, which is the previous term's counter if no other replica led in
	// between.
	onAcquired func(*viewcache.Versions)

	// lease is the Lease as last read or written, and confirmed is the time of that request.
	lease     *coordinationv1.Lease
	confirmed time.Time
	// written is when this replica last acquired or renewed the Lease.
	written time.Time
	// highestSeen is the highest version timestamp ever read. It survives the deletion of the
	// Lease or its restore from a backup.
	highestSeen int64
	// leading is true from acquiring the Lease until the elector stops.
	leading bool
	// versions is the counter of the current or most recent term, and recorded is the timestamp
	// last stored for it.
	versions *viewcache.Versions
	recorded int64
	// releasedVersion is the resource version of a released Lease that this replica has not
	// acquired because it is still verifying checkpoints. releasedAt is when it first saw that
	// version.
	releasedVersion string
	releasedAt      time.Time
}

// Get implements resourcelock.Interface.
func (l *lock) Get(ctx context.Context) (*resourcelock.LeaderElectionRecord, []byte, error) {
	lease, err := l.read(ctx)
	if err != nil {
		return nil, nil, err
	}
	record := resourcelock.LeaseSpecToLeaderElectionRecord(&lease.Spec)
	raw, err := json.Marshal(record)
	return record, raw, err
}

func (l *lock) read(ctx context.Context) (*coordinationv1.Lease, error) {
	lease, err := l.readLease(ctx)
	if err == nil {
		l.lease = lease
		l.confirmed = time.Now()
		l.highestSeen = max(l.highestSeen, stampOf(lease))
	}
	return lease, err
}

// Create creates a missing Lease. Until a deleted Lease would have expired, only the active
// replica may do so, which lets it keep its resource versions. After that, only a replica that is
// not leading may.
func (l *lock) Create(ctx context.Context, next resourcelock.LeaderElectionRecord) error {
	expired := time.Since(l.confirmed) >= leaseDuration
	hasPriority := l.leading
	if expired {
		hasPriority = !l.leading
	}
	if !hasPriority {
		return errors.New("the Lease was deleted, and another replica has priority to recreate it")
	}
	lease := &coordinationv1.Lease{ObjectMeta: metav1.ObjectMeta{Namespace: l.Namespace, Name: l.Lease}}
	err := l.write(ctx, lease, next)
	if lacksResourceVersion(err) {
		return apierrors.NewAlreadyExists(coordinationv1.Resource("leases"), l.Lease)
	}
	return err
}

// lacksResourceVersion reports whether an update that was meant to create an object failed because the object exists.
func lacksResourceVersion(err error) bool {
	cause, isInvalid := apierrors.StatusCause(err, metav1.CauseTypeFieldValueInvalid)
	return isInvalid && cause.Field == "metadata.resourceVersion"
}

// Update stores the election record together with the version timestamp.
//
// The elector has one period for reads and renewals, so Update skips the renewals that are not due.
// The leader still gives up before the Lease expires: renewPeriod + RenewDeadline < leaseDuration.
func (l *lock) Update(ctx context.Context, next resourcelock.LeaderElectionRecord) error {
	if l.leading && time.Since(l.written) < renewPeriod {
		return nil
	}
	if err := l.checkHandOver(ctx); err != nil {
		return err
	}
	return l.write(ctx, l.lease.DeepCopy(), next)
}

// checkHandOver returns an error if this replica should not acquire a released Lease yet, because
// it is still verifying checkpoints and the previous holder still serves. It does so for at most verdictWait.
func (l *lock) checkHandOver(ctx context.Context) error {
	if l.leading || holder(l.lease) != "" {
		return nil // a renewal, or the holder has failed
	}

	unverified := l.Verified()
	if unverified == nil {
		return nil
	}
	if l.releasedVersion != l.lease.ResourceVersion {
		l.releasedVersion = l.lease.ResourceVersion
		l.releasedAt = time.Now()
	}
	if time.Since(l.releasedAt) >= verdictWait {
		return nil
	}

	slice, err := l.Slices.Get(ctx, l.sliceName(), metav1.GetOptions{})
	noOtherReplica := err == nil && (len(slice.Endpoints) == 0 || l.isTargetOf(slice))
	if apierrors.IsNotFound(err) || noOtherReplica {
		return nil
	}
	return fmt.Errorf("postponing the takeover while another replica serves: %w", unverified)
}

// write updates the Lease, or creates it if it has no resource version. It uses an update request
// in both cases, because RBAC can restrict update to one name, unlike create.
func (l *lock) write(ctx context.Context, changed *coordinationv1.Lease, next resourcelock.LeaderElectionRecord) error {
	versions := l.versions
	if !l.leading {
		versions = l.versionsForNewTerm(changed, time.Now())
	}

	changed.Spec = resourcelock.LeaderElectionRecordToLeaseSpec(&next)
	l.owner.adopt(changed)
	stamp := l.stampFor(versions)
	setStamp(changed, stamp)
	stored, err := l.Leases.Update(ctx, changed, metav1.UpdateOptions{})
	if err != nil {
		return fmt.Errorf("writing the Lease of the active replica: %w", err)
	}

	l.lease = stored
	l.confirmed = time.Now()
	l.written = l.confirmed
	l.versions = versions
	l.recorded = stamp
	if !l.leading {
		l.leading = true
		l.onAcquired(versions)
	}
	return nil
}

// versionsForNewTerm returns the version counter for a term that acquires the given Lease.
//
// Timestamps increase from term to term. If the Lease still has the timestamp that this replica
// stored, no other replica has led since, and the previous counter is reused. Otherwise the new
// counter starts at now or stampMargin above the highest known timestamp, whichever is later.
func (l *lock) versionsForNewTerm(lease *coordinationv1.Lease, now time.Time) *viewcache.Versions {
	used := l.highestSeen
	if l.versions != nil {
		if stampOf(lease) == l.recorded && l.highestSeen <= l.recorded {
			return l.versions
		}
		used = l.stampFor(l.versions)
	}
	return viewcache.NewVersions(time.UnixMilli(max(now.UnixMilli(), used+stampMargin)))
}

// stampFor returns the version timestamp to store. It is never lower than a timestamp that any
// replica stored before.
func (l *lock) stampFor(versions *viewcache.Versions) int64 {
	return max(l.highestSeen, versions.Latest().UnixMilli())
}

// release clears the Lease's holder if it is this replica, so that a standby can take over without
// waiting for expiry. It replaces the elector's ReleaseOnCancel, which can clear a successor's
// Lease. The elector must have stopped.
func (l *lock) release(ctx context.Context) error {
	lease, err := l.read(ctx)
	if err != nil {
		return err
	}
	if holder(lease) != l.identity || l.versions == nil {
		return nil
	}

	changed := lease.DeepCopy()
	changed.Spec.HolderIdentity = nil
	setStamp(changed, l.stampFor(l.versions))
	if _, err := l.Leases.Update(ctx, changed, metav1.UpdateOptions{}); err != nil {
		return fmt.Errorf("releasing the Lease: %w", err)
	}
	return nil
}

func (c *Config) readLease(ctx context.Context) (*coordinationv1.Lease, error) {
	lease, err := c.Leases.Get(ctx, c.Lease, metav1.GetOptions{})
	if err != nil {
		return nil, fmt.Errorf("reading the Lease of the active replica: %w", err)
	}
	return lease, nil
}

func holder(lease *coordinationv1.Lease) string { return ptr.Deref(lease.Spec.HolderIdentity, "") }

// stampOf returns the Lease's version timestamp, or 0 if it is missing or invalid. A corrupt
// annotation must not prevent all replicas from serving.
func stampOf(lease *coordinationv1.Lease) int64 {
	stamp, err := strconv.ParseInt(lease.Annotations[stampAnnotation], 10, 64)
	if err != nil || stamp < 0 || stamp > maxStamp {
		return 0
	}
	return stamp
}

func setStamp(lease *coordinationv1.Lease, stamp int64) {
	metav1.SetMetaDataAnnotation(&lease.ObjectMeta, stampAnnotation, strconv.FormatInt(stamp, 10))
}

// RecordEvent implements resourcelock.Interface. It does nothing, because logs and metrics already
// report leader changes.
func (l *lock) RecordEvent(string) {}

// Identity implements resourcelock.Interface.
func (l *lock) Identity() string { return l.identity }

// Describe implements resourcelock.Interface.
func (l *lock) Describe() string { return l.Namespace + "/" + l.Lease }
