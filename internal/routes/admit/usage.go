package admit

import (
	"maps"
	"slices"

	"github.com/holdfast-project/holdfast/internal/routes/parse"
	"github.com/holdfast-project/holdfast/internal/stored/fleetmode"
	"github.com/holdfast-project/holdfast/internal/stored/pack"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
)

// DefaultStoredBytes is the size limit of a stored object, for callers that cannot ask package publish.
const DefaultStoredBytes = 1_286_480

// Capacity is the size of a fleet.
type Capacity struct {
	// StoredBytes is the size limit of a stored object.
	StoredBytes int
	// IsLarge multiplies all limits of packed checkpoints by two and a half, except that of the HAProxyCfg.
	IsLarge bool
}

// Standard is the default capacity.
var Standard = Capacity{StoredBytes: DefaultStoredBytes}

// Strict mode counts against the limits of HAPTIC.
const (
	strictPlanBytes = 8 << 20
	strictFiles     = 4096
)

// Usage is the capacity that the objects of a fleet use, in total and by namespace.
//
// A fleet has several limits, such as stored bytes and the number of files. Its nearest limit is the one of which it uses
// the largest fraction.
type Usage struct {
	parse.Size
	Namespaces map[string]parse.Size
	// mode determines whether checkpoints are packed, and thus which limits apply.
	mode fleetmode.Mode
}

// Fullness returns how full the fleet is by its nearest limit, where 1 is full. The result
// includes the template, and a reserve for the hosts and closed paths of pending revisions.
func (u *Usage) Fullness(capacity Capacity) float64 {
	// The built-in template alone takes up to 46 KiB. The rest is a margin, because it can compress less well beside routes.
	const templateBytes = 47 << 10
	pendingBytes := capacity.StoredBytes / 20 // 5% of the limit
	reserve := parse.Size{StoredBytes: templateBytes + pendingBytes, PlanBytes: 512 << 10, SecretBytes: 64 * parse.FileBytes, Files: 64}
	// Each of the first certificates can start a pack.
	reserve.PackedBytes = reserve.StoredBytes + min(u.Files, pack.Buckets)*parse.PackReferenceBytes
	reserve.MainBytes = reserve.PackedBytes - pendingBytes // pending revisions add no backend
	return u.fractionOf(u.Add(reserve), capacity)
}

// Fits reports whether the fleet would still have its reserve for ACME challenges with another capacity.
func (u *Usage) Fits(capacity Capacity) bool { return u.Fullness(capacity) <= editMark.fullness }

// fractionOf returns the fraction of the fleet's nearest limit that a size takes.
func (u *Usage) fractionOf(s parse.Size, capacity Capacity) float64 {
	if !u.mode.PacksOutputs() {
		return max(float64(s.StoredBytes)/float64(capacity.StoredBytes), float64(s.PlanBytes)/strictPlanBytes, float64(s.Files)/strictFiles)
	}

	limits := plan.LimitsFor(capacity.IsLarge)
	stored := float64(s.PackedBytes) / float64(capacity.StoredBytes)
	if capacity.IsLarge {
		// Chunks could hold more than this, but the memory of the pods could not.
		stored = max(stored*2/5, float64(s.MainBytes+chunkReferenceBytes(s))/float64(capacity.StoredBytes))
	}

	// The plan describes the files that are not from Secrets, so its count stands in for their size.
	total := float64(s.SecretBytes+s.PlanBytes) / float64(limits.ApplyBytes)
	return max(stored, float64(s.PlanBytes)/float64(limits.PlanBytes), float64(s.Files)/float64(limits.Files), total)
}

// chunkReferenceBytes returns the space that the list of chunks takes in the HAProxyCfg. It allows for chunks that are
// only half full.
func chunkReferenceBytes(s parse.Size) int {
	return s.PlanBytes / (pack.MaxChunkBytes / 2 / parse.PackReferenceBytes)
}

// LargestNamespace returns the namespace that takes the most room, or "".
func (u *Usage) LargestNamespace(capacity Capacity) (largest string) {
	for _, namespace := range slices.Sorted(maps.Keys(u.Namespaces)) {
		if u.fractionOf(u.Namespaces[namespace], capacity) > u.fractionOf(u.Namespaces[largest], capacity) {
			largest = namespace
		}
	}

	return largest
}
