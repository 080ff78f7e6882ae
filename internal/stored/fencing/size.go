package fencing

import (
	"errors"
	"fmt"
	"slices"
)

const (
	// maxIntentBytes limits the size of an encoded intent, for readers and writers.
	maxIntentBytes = 64 << 10
	// claimReserveBytes stay free for the next term, whose holder and epoch may be longer.
	claimReserveBytes = 1 << 10
	// protectionsDropped replaces Intent.RemovedProtections. It is malformed, so a leader that inherits it reports a gap.
	protectionsDropped = "dropped"
)

// fit shortens an intent to at most limit bytes, and returns an error if it is still too large or has only one of
// planID and checksum. Writing an intent that ParseIntent rejects would keep every later term from starting.
func (i *Intent) fit(limit int) error {
	if i.hasPartialOutput() {
		return errors.New("intent would have only one of planID and checksum")
	}

	for {
		size := len(i.Encode())
		if size <= limit {
			return nil
		}
		if !i.shorten() {
			return fmt.Errorf("intent would be %d bytes, the limit is %d", size, limit)
		}
	}
}

// shorten drops the least important detail that a leader can do without. It returns false if none is
// left. The newest change and weakening stay, because readers detect dropped entries from the gap in the numbering.
// History and RejectedCanaries are ordered newest first, so they are shortened from the end.
func (i *Intent) shorten() bool {
	for at, e := range slices.Backward(i.History) {
		if e.Change.hasDetails() {
			i.History = slices.Clone(i.History)
			i.History[at].Change = e.Change.withoutDetails()
			return true
		}
	}

	newestChange := slices.IndexFunc(i.History, func(e HistoryEntry) bool { return e.Change != nil })
	switch {
	case i.AccessTrail != "":
		i.AccessTrail = ""
	case len(i.History) > newestChange+1:
		i.History = i.History[:len(i.History)-1]
	case len(i.RejectedCanaries) > 0:
		i.RejectedCanaries = i.RejectedCanaries[:len(i.RejectedCanaries)-1]
	case len(i.RemovedProtections) > len(protectionsDropped):
		i.RemovedProtections = protectionsDropped
	case len(i.Weakenings) > 1:
		i.Weakenings = slices.Clone(i.Weakenings).dropOne()
	case len(i.FormerReleases) > 0:
		i.FormerReleases = nil
	case len(i.CheckpointInputs.Outputs) > 0:
		i.CheckpointInputs = CheckpointInputs{}
	default:
		return false
	}
	return true
}
