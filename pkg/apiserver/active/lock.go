package active

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/leaderelection/resourcelock"
	"k8s.io/utils/ptr"

	"github.com/holdfast-project/holdfast/pkg/viewcache"
)

// stampAnnotation on the Lease says how far versions have come, in milliseconds
// since 1970. A new term begins above it.
const stampAnnotation = "retained.haproxy-haptic.org/versions-stamp"

// lastStamp is the highest that is believed. Versions have room until 2554, and
// a stamp close to that would leave none to those who come after.
var lastStamp = time.Date(2500, 1, 1, 0, 0, 0, 0, time.UTC).UnixMilli()

// LeaseClient is what is needed of the Leases of one namespace.
type LeaseClient interface {
	Get(ctx context.Context, name string, opts metav1.GetOptions) (*coordinationv1.Lease, error)
	Update(ctx context.Context, lease *coordinationv1.Lease, opts metav1.UpdateOptions) (*coordinationv1.Lease, error)
}

// lock is the Lease as the elector writes it. Unlike client-go's own lock it
// records the stamp in the very write that takes or renews the Lease, so that
// there is no moment in which a term has begun without a recorded stamp, and no
// second writer whose conflicts would cost renewals.
//
// It is used by one goroutine at a time: the elector's, then the one that
// waited for it to end.
type lock struct {
	*Config
	identity string
	// began is called within the write that took the Lease, with the versions of
	// the term, which are those of the last one if no other came in between.
	began func(*viewcache.Versions)

	// lease is the Lease as it was read or written last, and confirmed when that was.
	lease     *coordinationv1.Lease
	confirmed time.Time
	// seen is the highest stamp that was ever read. A Lease that was deleted, or
	// restored to an earlier state, no longer has it.
	seen int64
	// leading is true from the write that took the Lease until the elector ends.
	leading bool
	// versions are those of the present term or of the last one, and recorded is
	// the stamp that was last stored for them.
	versions *viewcache.Versions
	recorded int64
}

// Get reads the record for the elector.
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
		l.lease, l.confirmed, l.seen = lease, time.Now(), max(l.seen, stampOf(lease))
	}
	return lease, err
}

// Create makes a Lease again that was deleted. Until it would have run out that is for
// the active replica alone, whose versions go on; then for any that does not lead.
func (l *lock) Create(ctx context.Context, next resourcelock.LeaderElectionRecord) error {
	if valid := time.Since(l.confirmed) < leaseDuration; valid != l.leading {
		return errors.New("the Lease was deleted, and another replica may create it again first")
	}
	lease := &coordinationv1.Lease{ObjectMeta: metav1.ObjectMeta{Namespace: l.Namespace, Name: l.Lease}}
	if l.lease != nil {
		lease.Labels = l.lease.Labels
	}
	return l.write(ctx, lease, next)
}

// Update stores the elector's next record and the stamp that belongs to it.
func (l *lock) Update(ctx context.Context, next resourcelock.LeaderElectionRecord) error {
	return l.write(ctx, l.lease.DeepCopy(), next)
}

// write changes a Lease as it was read, or creates one that has no version: the
// cluster takes an update for that, and a right to it can be confined to a name.
func (l *lock) write(ctx context.Context, changed *coordinationv1.Lease, next resourcelock.LeaderElectionRecord) error {
	versions := l.versions
	if !l.leading {
		versions = l.termOver(changed, time.Now())
	}
	changed.Spec = resourcelock.LeaderElectionRecordToLeaseSpec(&next)
	stamp := l.stampFor(versions)
	setStamp(changed, stamp)
	stored, err := l.Leases.Update(ctx, changed, metav1.UpdateOptions{})
	if err != nil {
		return fmt.Errorf("writing the Lease of the active replica: %w", err)
	}
	l.lease, l.confirmed, l.versions, l.recorded = stored, time.Now(), versions, stamp
	if !l.leading {
		l.leading = true
		l.began(versions)
	}
	return nil
}

// termOver chooses the versions of a term that begins over a stored Lease. Stamps
// only rise from term to term, so finding the one that we stored last proves that
// no other replica has begun one since. Else it begins now, unless one of the stamps
// that were used before is as late as that.
func (l *lock) termOver(lease *coordinationv1.Lease, now time.Time) *viewcache.Versions {
	used := l.seen
	if l.versions != nil {
		if stampOf(lease) == l.recorded && l.seen <= l.recorded {
			return l.versions
		}
		used = l.stampFor(l.versions)
	}
	return viewcache.NewVersions(time.UnixMilli(max(now.UnixMilli(), used+1)))
}

// stampFor never goes back, not even behind what another replica has recorded.
func (l *lock) stampFor(versions *viewcache.Versions) int64 {
	return max(l.seen, versions.Latest().UnixMilli())
}

// release gives the Lease back if it is ours, so that no standby has to wait until it
// runs out. It does not use the elector's own release, which may clear the Lease
// of a successor. The elector must have ended.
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

// stampOf reads the recorded stamp, 0 if there is none. An impossible one counts as
// none: a spoiled annotation must not keep every replica from serving.
func stampOf(lease *coordinationv1.Lease) int64 {
	stamp, err := strconv.ParseInt(lease.Annotations[stampAnnotation], 10, 64)
	if err != nil || stamp < 0 || stamp > lastStamp {
		return 0
	}
	return stamp
}

func setStamp(lease *coordinationv1.Lease, stamp int64) {
	metav1.SetMetaDataAnnotation(&lease.ObjectMeta, stampAnnotation, strconv.FormatInt(stamp, 10))
}

// RecordEvent does nothing: terms are logged and counted instead.
func (l *lock) RecordEvent(string) {}

// Identity is the holder that the elector writes.
func (l *lock) Identity() string { return l.identity }

// Describe names the Lease in the elector's log.
func (l *lock) Describe() string { return l.Namespace + "/" + l.Lease }
