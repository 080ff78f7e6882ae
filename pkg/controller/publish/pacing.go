package publish

import (
	"time"

	"github.com/holdfast-project/holdfast/internal/checkpoint"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

const (
	// maxPacedAge is how long the ordinary output may be outdated while servers keep changing.
	maxPacedAge = 5 * time.Minute
	// entryAgePerPod extends maxPacedAge for the pod entries of larger fleets. Each entry is a write
	// of the whole ordinary output, so this keeps their rate independent of the number of pods.
	entryAgePerPod = 2 * time.Minute
)

// serverSeries is the latest series of consecutive accepted outputs that are known to differ only in their servers.
// That is known only from server deltas, which strict mode disables. In strict mode every output therefore starts a
// new series, and no write is deferred.
type serverSeries struct {
	// first is the sequence of the first output. It is 0 before any output was accepted.
	first uint64
	// base is the checkpoint that differs from the last output at most in servers. It is zero if
	// none is known.
	base checkpoint.OutputID
	// pausesAt is the time at which the series counts as paused and deferred writes become due. Each accepted output
	// moves it forward.
	pausesAt time.Time
}

// add extends the series with an accepted output, or starts a new series. bases must describe the
// intent for that output.
func (s *serverSeries) add(sequence uint64, key checkpoint.OutputID, bases *baseState, pausesAt time.Time) {
	var base checkpoint.OutputID
	continues := false
	if bases.base != nil && (bases.delta != nil || bases.base.ID == key) {
		base = bases.base.ID
		continues = base == s.base || bases.newest != nil && base == bases.newest.ID && s.contains(bases.newestSequence)
	}
	if !continues {
		s.first = sequence
	}
	s.base = base
	s.pausesAt = pausesAt
}

func (s *serverSeries) contains(sequence uint64) bool { return s.first > 0 && sequence >= s.first }

// deferUntil returns the time until which an object may keep showing an outdated output. shown is the sequence of that
// output, and shownAt is when it was written to the object. The result is zero if the newest output may differ from it
// in more than servers.
func (s *serverSeries) deferUntil(shown uint64, shownAt time.Time, maxAge time.Duration) time.Time {
	if !s.contains(shown) {
		return time.Time{}
	}
	if expires := shownAt.Add(maxAge); expires.Before(s.pausesAt) {
		return expires
	}
	return s.pausesAt
}

// queuedEntry is a pod entry that the podStatusTracker has not taken yet.
type queuedEntry struct {
	status v1alpha1.PodDeploymentStatus
	// sequence is the render sequence of the output that the entry acknowledges, or 0 if the entry is not a receipt.
	sequence uint64
}

// takenEntry is the entry that the podStatusTracker last took for a pod, and when it did so.
type takenEntry struct {
	queuedEntry
	at time.Time
}

// deferEntryUntil returns the time until which writing the entry next, in place of the entry shown, may be deferred.
// It is zero unless both are receipts of the same HAProxy worker for different outputs of the series.
func (s *serverSeries) deferEntryUntil(shown *takenEntry, next *queuedEntry, pods int) time.Time {
	if next.sequence <= shown.sequence || next.status.PodUID != shown.status.PodUID || next.status.PodRuntimeID != shown.status.PodRuntimeID {
		return time.Time{}
	}
	return s.deferUntil(shown.sequence, shown.at, max(maxPacedAge, time.Duration(pods)*entryAgePerPod))
}
