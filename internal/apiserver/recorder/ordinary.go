package recorder

import (
	"fmt"
	"slices"
	"time"

	"github.com/holdfast-project/holdfast/internal/views/inventory"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// reasonNotIntended means that the current HAProxyCfg got a checksum that no intent had.
const reasonNotIntended = "NotIntended"

// checksumMonitor detects tampering with the ordinary (non-checkpoint) HAProxyCfg that also changed spec.checksum.
// Verification misses that, so each new checksum is compared with the history of intents.
//
// A version with a new checksum is first suspect. It is accepted as soon as the history can explain it, and counts as
// damage if that takes longer than streamLag.
type checksumMonitor struct {
	// accepted is the last version whose checksum was not found to be damage. The first version that the monitor sees is
	// always accepted, because it may be older than the history.
	accepted *inventory.Ordinary
	// suspect is a version whose checksum has matched no intent since foundAt, or nil. The Lease's watch may be lagging.
	suspect *inventory.Ordinary
	foundAt time.Time
}

// observe reports the suspect version as damage once no intent has explained it for streamLag. It does so even if that
// version has been replaced or deleted in the meantime.
func (d *checksumMonitor) observe(now time.Time, o *inventory.Observation) []inventory.Damage {
	if o.Ordinary != nil && d.suspect == nil {
		if d.accepted == nil {
			d.accepted = o.Ordinary
		} else if d.accepted.Checksum != o.Ordinary.Checksum {
			d.suspect = o.Ordinary
			d.foundAt = now
		}
	}
	if d.suspect != nil && mayBeIntended(d.suspect.Checksum, d.foundAt, o) {
		d.accepted = d.suspect
		d.suspect = nil
	}
	if d.suspect == nil || now.Sub(d.foundAt) < streamLag {
		return nil
	}

	damage := inventory.Damage{
		Object: d.suspect.Object, Within: d.suspect.Object.Name, Writers: d.suspect.Writers,
		Reason: reasonNotIntended, Message: fmt.Sprintf("no intent had spec.checksum %.80q", d.suspect.Checksum),
	}
	if o.Ordinary == nil || o.Ordinary.Checksum != d.suspect.Checksum {
		d.suspect = nil
	}
	return []inventory.Damage{damage}
}

// mayBeIntended reports whether an intent may have had the checksum at the given time. That is so if a checkpoint
// or the history of intents (o.Changes, oldest first) has the checksum, or if the history is incomplete around that time:
//
//   - One entry stands for a series of outputs that differ only in their servers. It has only the checksums of the
//     first (Change.Checksum, recorded at First) and of the last (Checksum, recorded at Last).
//   - Old entries are dropped.
//   - HAPTIC keeps no history at all.
func mayBeIntended(checksum string, at time.Time, o *inventory.Observation) bool {
	for i, e := range o.Changes {
		if e.Checksum == checksum || e.Change.Checksum == checksum {
			return true
		}

		isSeries := e.Checksum != e.Change.Checksum || e.Last.After(e.First)
		followsDroppedEntries := i == 0 && e.Change.Number > 1
		// An output can be published up to publishLag after it was replaced. The oldest entry also stands for the
		// dropped ones, so its start is not checked.
		mayStillBePublished := at.Sub(e.Last) < publishLag
		hadStarted := i == 0 || e.First.Sub(at) < streamLag
		if mayStillBePublished && hadStarted && (isSeries || followsDroppedEntries) {
			return true
		}
	}
	return len(o.Changes) == 0 ||
		slices.ContainsFunc(o.Checkpoints, func(c *views.RetainedCheckpoint) bool { return c.Status.Checksum == checksum })
}
