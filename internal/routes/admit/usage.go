package admit

import (
	"maps"
	"slices"

	"github.com/holdfast-project/holdfast/internal/routes/parse"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/fleetmode"
	"github.com/holdfast-project/holdfast/internal/stored/pack"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
)

// DefaultStoredBytes is the size limit of a checkpoint, for callers that cannot ask package publish.
const DefaultStoredBytes = 1_286_480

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

// Fullness returns how full the fleet is by its nearest limit, where 1 is full. storedLimit is in bytes. The result
// includes the template, and a reserve for the hosts and closed paths of pending revisions.
func (u *Usage) Fullness(storedLimit int) float64 {
	// The Ingress library alone takes up to 46 KiB. The rest is a margin, because it can compress less well beside routes.
	const templateBytes = 47 << 10
	pendingBytes := storedLimit / 20 // 5% of the limit
	reserve := parse.Size{StoredBytes: templateBytes + pendingBytes, PlanBytes: 512 << 10, SecretBytes: 64 * parse.FileBytes, Files: 64}
	// Each of the first certificates can start a pack.
	reserve.PackedBytes = reserve.StoredBytes + min(u.Files, pack.Buckets)*parse.PackReferenceBytes
	return u.fractionOf(u.Add(reserve), storedLimit)
}

// fractionOf returns the fraction of the fleet's nearest limit that a size takes.
func (u *Usage) fractionOf(s parse.Size, storedLimit int) float64 {
	if !u.mode.PacksOutputs() {
		return max(float64(s.StoredBytes)/float64(storedLimit), float64(s.PlanBytes)/strictPlanBytes, float64(s.Files)/strictFiles)
	}
	// The plan describes the files that are not from Secrets, so its count stands in for their size.
	total := float64(s.SecretBytes+s.PlanBytes) / checkpoint.MaxTotalBytes
	return max(float64(s.PackedBytes)/float64(storedLimit), float64(s.PlanBytes)/plan.MaxPlanBytes, float64(s.Files)/plan.MaxFiles, total)
}

// LargestNamespace returns the namespace that takes the most room, or "".
func (u *Usage) LargestNamespace(storedLimit int) (largest string) {
	for _, namespace := range slices.Sorted(maps.Keys(u.Namespaces)) {
		if u.fractionOf(u.Namespaces[namespace], storedLimit) > u.fractionOf(u.Namespaces[largest], storedLimit) {
			largest = namespace
		}
	}

	return largest
}
