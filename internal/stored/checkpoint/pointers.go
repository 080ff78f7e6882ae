package checkpoint

// MaxPointers limits the length of the pointer list. HAPTIC has no such limit, so stale pod
// entries make its list grow.
const MaxPointers = 16

// minKept is the number of pointers that are kept by default: the newest and its predecessor.
const minKept = 2

// RetentionPolicy selects the pointers to keep in addition to the newest two.
type RetentionPolicy struct {
	// IntendedChecksum is the content checksum in the effective intent, or empty.
	IntendedChecksum string
	// Reported holds the checksums that pods report in the status of the template's ordinary
	// (non-checkpoint) HAProxyCfg.
	Reported map[string]bool
	// DropPredecessor keeps the second pointer only if another field selects it.
	DropPredecessor bool
}

// NextPointers returns the pointer list after newest is promoted. kept starts with newest,
// followed in their existing order by its predecessor and the pointers that the policy selects.
//
// dropped holds the pointers that the policy selects but that exceed MaxPointers. The oldest are
// dropped first, and those with the intended checksum last. Pointers that the policy does not
// select are in neither list.
//
// If an older output is checkpointed late, the caller must insert its pointer into previous,
// because only the caller knows the render order. The usual rules then decide whether it is kept.
func NextPointers(newest Pointer, previous []Pointer, policy RetentionPolicy) (kept, dropped []Pointer) {
	kept = []Pointer{newest}
	for _, p := range previous {
		if p.Name != newest.Name && (len(kept) < minKept && !policy.DropPredecessor || policy.Reported[p.Checksum] || policy.intends(p)) {
			kept = append(kept, p)
		}
	}
	for len(kept) > MaxPointers {
		i := policy.oldest(kept)
		dropped = append(dropped, kept[i])
		kept = append(kept[:i:i], kept[i+1:]...)
	}
	return kept, dropped
}

func (k RetentionPolicy) intends(p Pointer) bool {
	return k.IntendedChecksum != "" && p.Checksum == k.IntendedChecksum
}

// oldest returns the index of the next pointer to drop. Pointers have no plan ID, so any pointer
// with the intended checksum could be the intended one. Such a pointer is only dropped if no other
// candidate remains.
func (k RetentionPolicy) oldest(kept []Pointer) int {
	for i := len(kept) - 1; i >= minKept; i-- {
		if !k.intends(kept[i]) {
			return i
		}
	}
	return len(kept) - 1
}
