package record

import views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"

// Summaries of Gap records. Signed records differ only in these texts, so do not reword them.
const (
	GapRecorderStarted  = "the recorder restarted and may have missed changes"
	GapWatchFailed      = "the fleet could not be watched"
	GapCheckpointUnread = "a new checkpoint could not be read"
	GapOverloaded       = "the recorder could not keep up"
	GapTooMuchDrift     = "further drift is not recorded"
)

// CatchesUp reports whether the recorder compares the fleet with the log right after a Gap record's period. The log then
// describes later times correctly, although it may lack changes within the period.
func CatchesUp(gap *views.Change) bool {
	switch gap.Summary {
	case GapRecorderStarted, GapWatchFailed, GapOverloaded, GapTooMuchDrift:
		return true
	}
	return false
}

// MayHideWeakening reports whether a Gap record's period may have a loss of protection that the access chain lacks.
// A recorder that was only absent or busy misses none: it later copies the numbered entries from the Lease, and
// writes a separate Gap record if a number is missing.
func MayHideWeakening(gap *views.Change) bool {
	switch gap.Summary {
	case GapRecorderStarted, GapWatchFailed, GapCheckpointUnread, GapOverloaded, GapTooMuchDrift:
		return false
	}
	return true
}
