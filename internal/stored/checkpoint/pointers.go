package checkpoint

import (
	"math"
	"slices"
	"time"
)

const (
	// maxRequired limits the pointers that are kept regardless of History. HAPTIC has no such limit, so stale pod
	// entries make its list grow.
	maxRequired = 16
	// maxEarlier is the upper bound of History.Limit.
	maxEarlier = 16
	// MaxPointers limits the length of the pointer list.
	MaxPointers = maxRequired + maxEarlier
	// minKept is the number of pointers that are kept by default: the newest and its predecessor.
	minKept = 2
)

// History selects the earlier checkpoints that are kept only for rollbacks. If either field is zero, it selects none.
//
// If the HAProxyCfg CRD lacks status.retainedConfigs[].replacedAt, no earlier checkpoint is kept. If it lacks the field
// change, the column CHANGE is empty. The remedy for both is to upgrade the CRDs.
type History struct {
	Limit int
	// MaxAge is measured from Pointer.ReplacedAt.
	MaxAge time.Duration
}

// RetentionPolicy selects the pointers to keep in addition to the newest two.
type RetentionPolicy struct {
	// IntendedChecksum is the content checksum in the effective intent, or empty.
	IntendedChecksum string
	// Reported holds the checksums that pods report in the status of the template's ordinary
	// (non-checkpoint) HAProxyCfg.
	Reported map[string]bool
	// Pinned reports whether the template pins a checkpoint. It may be nil.
	Pinned func(Pointer) bool
	// Parents holds the checksums of the checkpoints that a delta needs, or may be about to.
	Parents []string
	// DropPredecessor keeps the second pointer only if another field selects it.
	DropPredecessor bool
	// History is applied as of Now.
	History History
	Now     time.Time
}

// NextPointers returns the pointer list after newest is promoted. kept starts with newest, without its ReplacedAt,
// followed by two groups of pointers in their existing order:
//
//   - Required pointers, up to maxRequired: the predecessor, and those that are intended, pinned, parents or reported by a pod.
//   - Earlier pointers, up to History.Limit: other recent ones, which are kept only for rollbacks. See thin.
//
// dropped holds the required pointers for which there is no room. The oldest are dropped first, and intended or
// pinned ones last. Other pointers that are not kept are in neither list.
//
// If an older output is checkpointed late, the caller must insert its pointer into previous,
// because only the caller knows the render order. The usual rules then decide whether it is kept.
func NextPointers(newest Pointer, previous []Pointer, policy RetentionPolicy) (kept, dropped []Pointer) {
	newest.ReplacedAt = time.Time{}
	previous = slices.DeleteFunc(slices.Clone(previous), func(p Pointer) bool { return p.Name == newest.Name })
	required, earlier := policy.classify(newest, previous)
	for len(required) > maxRequired {
		i := policy.nextToDrop(required)
		dropped = append(dropped, required[i])
		required = slices.Delete(required, i, i+1)
	}

	selected := slices.Concat(required, thin(earlier, min(policy.History.Limit, maxEarlier), policy.Now))

	// Restore the original order.
	kept = []Pointer{newest}
	for _, p := range previous {
		if slices.Contains(selected, p) && !slices.Contains(kept, p) {
			kept = append(kept, p)
		}
	}
	return kept, dropped
}

// WithoutOldest returns a copy of pointers without the oldest one that only a rollback could need. It never removes the
// first pointer, or one that is protected or reported by a pod.
func WithoutOldest(pointers []Pointer, policy RetentionPolicy) []Pointer {
	kept := slices.Clone(pointers)
	for i, p := range slices.Backward(pointers) {
		isNeeded := i == 0 || policy.protects(p) || policy.Reported[p.Checksum]
		if !isNeeded {
			return slices.Delete(kept, i, i+1)
		}
	}
	return kept
}

// classify returns the two groups of NextPointers, before their limits are applied. required starts with newest.
func (r RetentionPolicy) classify(newest Pointer, previous []Pointer) (required, earlier []Pointer) {
	required = []Pointer{newest}
	for i, p := range previous {
		keptAsPredecessor := i == 0 && (!r.DropPredecessor || r.isRecent(p))
		if keptAsPredecessor || r.Reported[p.Checksum] || r.protects(p) {
			required = append(required, p)
		} else if r.isRecent(p) {
			earlier = append(earlier, p)
		}
	}
	return required, earlier
}

// protects reports whether a pointer is pinned, or may be a parent or the intended one. Pointers have no plan ID, so that is any
// pointer with such a checksum.
func (r RetentionPolicy) protects(p Pointer) bool {
	if r.Pinned != nil && r.Pinned(p) {
		return true
	}
	if slices.Contains(r.Parents, p.Checksum) {
		return true
	}
	return r.IntendedChecksum != "" && p.Checksum == r.IntendedChecksum
}

// isRecent reports whether History may keep a pointer. A time far in the future does not count as recent, so that a
// leader with a wrong clock cannot keep a private key for years.
func (r RetentionPolicy) isRecent(p Pointer) bool {
	return r.History.Limit > 0 && !p.ReplacedAt.IsZero() && r.Now.Sub(p.ReplacedAt).Abs() < r.History.MaxAge
}

// nextToDrop returns the index of the next pointer to drop. A protected pointer is only dropped if no other remains.
func (r RetentionPolicy) nextToDrop(kept []Pointer) int {
	for i := len(kept) - 1; i >= minKept; i-- {
		if !r.protects(kept[i]) {
			return i
		}
	}
	return len(kept) - 1
}

// thin reduces pointers, which are sorted newest first, to limit. It repeatedly drops the pointer whose distance in time to the
// next older one is smallest in relation to its age, but never the oldest. For example, a checkpoint that was served for an hour
// outlasts those of a later burst of changes, each of which was served for seconds.
func thin(pointers []Pointer, limit int, now time.Time) []Pointer {
	pointers = slices.Clone(pointers)
	for len(pointers) > max(limit, 0) {
		drop := 0
		smallest := math.Inf(1)
		for i, p := range pointers[:len(pointers)-1] {
			span := p.ReplacedAt.Sub(pointers[i+1].ReplacedAt)
			age := max(now.Sub(p.ReplacedAt), time.Second)
			if ratio := span.Seconds() / age.Seconds(); ratio < smallest {
				drop = i
				smallest = ratio
			}
		}

		pointers = slices.Delete(pointers, drop, drop+1)
	}
	return pointers
}
