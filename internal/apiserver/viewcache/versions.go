package viewcache

import (
	"fmt"
	"strconv"
	"sync/atomic"
	"time"

	"k8s.io/apimachinery/pkg/util/resourceversion"
)

// versionsPerMillisecond is the factor by which the start time is multiplied.
const versionsPerMillisecond = 1000

// Versions issues resource versions for all caches of one process.
//
// A version is the start time in Unix milliseconds, multiplied by 1,000, plus a counter. It stays
// below 2^53 until the year 2255, because some clients compare versions as JavaScript numbers. The
// counter carries into the milliseconds. This is harmless as long as the process averages fewer
// than a million versions per second.
//
// A later process therefore starts above all versions of an earlier one, unless the clock went
// backwards. To be safe against that, pass NewVersions a time after the earlier counter's Latest.
type Versions struct {
	base uint64
	last atomic.Uint64
	// standby is true if clients must not resume from these versions.
	standby bool
}

// NewVersions returns a counter that starts at the given time. Times before 1970 are clamped,
// because versions are unsigned.
func NewVersions(start time.Time) *Versions {
	v := &Versions{base: uint64(max(start.UnixMilli(), 1)) * versionsPerMillisecond}
	v.last.Store(v.base)
	return v
}

// NewStandbyVersions returns a counter for a standby replica. It starts at 1, far below any
// time-based counter, so that a standby's response never looks newer than data from the active
// replica. All standbys use the same numbers, so caches reject requests that specify such a
// version.
func NewStandbyVersions() *Versions {
	v := &Versions{base: 1, standby: true}
	v.last.Store(v.base)
	return v
}

// Latest returns the time encoded in the most recent version. It is later than the start time once
// the counter has exceeded 1,000. A counter that starts in a later millisecond issues only
// higher versions.
func (v *Versions) Latest() time.Time {
	return time.UnixMilli(int64(v.last.Load() / versionsPerMillisecond))
}

func (v *Versions) next() uint64 {
	return v.last.Add(1)
}

func formatVersion(version uint64) string {
	return strconv.FormatUint(version, 10)
}

// parseVersion parses a resource version that is well-formed according to the API conventions: a
// positive decimal number without a sign or leading zeros. Numbers that exceed 64 bits are
// well-formed too, and are returned as the maximum uint64.
func parseVersion(text string) (uint64, error) {
	// Comparing the version with itself only checks its syntax.
	if _, err := resourceversion.CompareResourceVersion(text, text); err != nil {
		return 0, fmt.Errorf("invalid resource version %q", text)
	}
	version, _ := strconv.ParseUint(text, 10, 64) // returns the maximum value on overflow
	return version, nil
}
