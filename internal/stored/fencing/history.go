package fencing

import (
	"cmp"
	"encoding/json"
	"slices"
	"time"
)

const (
	// maxEntries and maxHistoryBytes limit the history, because it is rewritten with every intent.
	maxEntries      = 50
	maxHistoryBytes = 16 << 10
)

// DeploymentOutcome records how far the deployment of an output got. A higher value supersedes a
// lower one.
type DeploymentOutcome uint8

// These values are stored as numbers, so their order must not change.
const (
	// OutcomeUnknown means that no leader received a response from a pod.
	OutcomeUnknown DeploymentOutcome = iota
	// OutcomeRefused means that pods rejected the output and none acknowledged it.
	OutcomeRefused
	// OutcomeAcknowledged means that at least one pod acknowledged the output.
	OutcomeAcknowledged
	// OutcomeRetained means that a checkpoint of the output was promoted.
	OutcomeRetained
	// OutcomeRecovery marks an entry that describes a recovery rather than a rendered output: a
	// period during which pods were started from a checkpoint.
	OutcomeRecovery
)

// IntentUpdate names an output to record as the intent, with the details kept in the history.
type IntentUpdate struct {
	PlanID, Checksum string
	// Position is the output's render sequence, with the epoch that the term sends to pods.
	Position Position
	// Origin needs no HMAC.
	Origin Origin
	// Change describes how the output differs from the one with the checksum Previous. It is nil if they differ only
	// in servers, and no routed Service has changed. The history sets its Number and Checksum.
	Change   *Change
	Previous string
	Time     time.Time
	// Weakenings lists where the output weakens access. The caller need not set their Number, Time or Checksum.
	Weakenings []Weakening
	// AccessChanged has the objects of each namespace whose access differs from that in Previous. It is nil if that is unknown.
	AccessChanged map[string][]string
	// RemovedProtections replaces that of the intent.
	RemovedProtections string
	// Outcomes holds the outcomes of earlier outputs that the term knows about, by checksum.
	Outcomes map[string]DeploymentOutcome
	// Inputs references the last known good inputs that the output was rendered from.
	Inputs InputRefs
	// CheckpointInputs replaces the list of the intent. It must be authentic.
	CheckpointInputs OutputInputsList
	// Canary is the canary to record with the output, or nil.
	Canary *CanaryRecord
}

// HistoryEntry describes one recorded output, or a series of outputs that differ only in their
// servers. For a series it identifies the last output and keeps the highest outcome.
type HistoryEntry struct {
	PlanID, Checksum string
	// First and Last are the times at which the first and last output were recorded.
	First, Last time.Time
	// Epoch is the epoch of the term that recorded the last output.
	Epoch   uint64
	Outcome DeploymentOutcome
	// Cause is the render error that made a recovery necessary.
	Cause string
	// Change is nil for a recovery.
	Change *Change
}

// row returns the fields in their stored order. Entries are stored as JSON arrays without field
// names to save space.
func (e *HistoryEntry) row() []any {
	return []any{&e.PlanID, &e.Checksum, &e.First, &e.Last, &e.Epoch, &e.Outcome, &e.Cause, &e.Change}
}

// MarshalJSON implements json.Marshaler.
func (e HistoryEntry) MarshalJSON() ([]byte, error) {
	row := e.row()
	if e.Change == nil {
		row = row[:len(row)-1]
	}
	return json.Marshal(row)
}

// UnmarshalJSON implements json.Unmarshaler.
func (e *HistoryEntry) UnmarshalJSON(raw []byte) error {
	row := e.row()
	return json.Unmarshal(raw, &row)
}

// History lists the outputs that were recently deployed to the fleet, newest first. It is only the buffer from which the
// API server fills the change log: anyone who may write the Lease can rewrite it.
type History []HistoryEntry

// UnmarshalJSON implements json.Unmarshaler. A malformed history decodes as empty, so that the
// rest of the intent remains usable.
func (h *History) UnmarshalJSON(raw []byte) error {
	var entries []HistoryEntry
	if json.Unmarshal(raw, &entries) != nil {
		entries = nil
	}
	*h = entries
	return nil
}

// Undone returns the rendered outputs that a rollback has undone, newest first. It returns nil unless a rollback
// recorded the intent. The history is not signed, so use the result only to choose among verified checkpoints.
//
// For example, if A, B and C were rendered and the fleet was then rolled back to A, the result is C and B.
func (i Intent) Undone() (undone History) {
	outputs := slices.DeleteFunc(slices.Clone(i.History), func(e HistoryEntry) bool { return e.Outcome == OutcomeRecovery })
	wasRendered := i.Inputs.Release != ""
	newestIsRollback := len(outputs) > 0 && outputs[0].Change.isRollback()
	if wasRendered || !newestIsRollback {
		return nil
	}

	for _, e := range outputs {
		if e.Change.isRollback() {
			continue
		}
		if e.Checksum == i.Checksum {
			break
		}

		undone = append(undone, e)
	}
	return undone
}

// withOutput returns the history after recording o in the given epoch. It does not modify h.
//
// There are three cases:
//
//  1. o is already the newest entry, and has no new causes. Nothing changes.
//  2. o follows the newest output, and differs only in servers. It extends that output's entry.
//  3. Otherwise o gets a new entry with the next change number. If o was compared with another output than the newest
//     one, the change is marked Incomplete.
func (h History) withOutput(o IntentUpdate, epoch uint64) History {
	same := len(h) > 0 && h[0].PlanID == o.PlanID && h[0].Checksum == o.Checksum
	if same && !o.addsCausesTo(h[0].Change) {
		return h // the same output was recorded again, possibly by the next term
	}

	now := o.Time.UTC().Truncate(time.Second)
	next := HistoryEntry{PlanID: o.PlanID, Checksum: o.Checksum, First: now, Last: now, Epoch: epoch}
	earlier := h.refreshed(o.Outcomes, now)
	newest := slices.IndexFunc(earlier, func(e HistoryEntry) bool { return e.Outcome != OutcomeRecovery })

	// If a write succeeded but its response was lost, the leader has compared o with an older output than the newest.
	followsNewest := newest >= 0 && earlier[newest].Checksum == o.Previous

	// Case 2: extend the newest entry.
	if followsNewest && o.Change == nil {
		next.First = earlier[newest].First
		next.Outcome = earlier[newest].Outcome
		next.Change = earlier[newest].Change
		return append(History{next}, slices.Delete(earlier, newest, newest+1)...).truncate()
	}

	// Case 3: add an entry.
	if followsNewest && o.Checksum == o.Previous {
		next.Outcome = earlier[newest].Outcome
	}

	next.Change = new(*cmp.Or(o.Change, &Change{}))
	next.Change.Checksum = o.Checksum
	next.Change.Number = 1
	if newest >= 0 {
		next.Change.Incomplete = next.Change.Incomplete || !followsNewest
		if last := earlier[newest].Change; last != nil {
			next.Change.Number = last.Number + 1
		}
	}
	return append(History{next}, earlier...).truncate()
}

// refreshed returns a copy of h with the latest outcomes, and without the details of changes older than changeDetailsFor.
func (h History) refreshed(outcomes map[string]DeploymentOutcome, now time.Time) History {
	entries := slices.Clone(h)
	for i := range entries {
		e := &entries[i]
		e.Outcome = max(e.Outcome, outcomes[e.Checksum])
		if now.Sub(e.First) > changeDetailsFor {
			e.Change = e.Change.withoutDetails()
		}
	}
	return entries
}

// addsCausesTo reports whether o has a change that left the output as it was, and that is not the recorded one.
// For example, a new selector of a Service sends requests to other pods.
func (o IntentUpdate) addsCausesTo(recorded *Change) bool {
	if o.Change == nil || o.Checksum != o.Previous {
		return false
	}
	return recorded == nil || !slices.Equal(recorded.Causes, o.Change.Causes)
}

// withRecovery returns the history after the active recovery changes from previous to current. It
// ends the entry for previous and adds one for current. Either may be nil.
func (h History) withRecovery(previous, current *ActiveRecovery, epoch uint64, now time.Time) History {
	continues := previous != nil && current != nil && previous.Since.Equal(current.Since)
	if previous == current || continues {
		return h
	}

	h = slices.Clone(h)
	for i := range h {
		if previous != nil && h[i].Outcome == OutcomeRecovery && h[i].First.Equal(previous.Since) {
			h[i].Last = now.UTC().Truncate(time.Second)
		}
	}

	if current == nil {
		return h
	}

	next := HistoryEntry{
		Checksum: current.Checksum,
		First:    current.Since,
		Last:     current.Since,
		Epoch:    epoch,
		Outcome:  OutcomeRecovery,
		Cause:    current.Cause,
	}
	if i := slices.IndexFunc(h, func(e HistoryEntry) bool { return e.Checksum == current.Checksum }); i >= 0 {
		next.PlanID = h[i].PlanID
		if !current.Rebuilt {
			h[i].Outcome = max(h[i].Outcome, OutcomeRetained)
		}
	}
	return append(History{next}, h...).truncate()
}

// truncate drops the oldest entries that exceed maxEntries or maxHistoryBytes. The newest one stays.
func (h History) truncate() History {
	size := len("[]")
	for i, e := range h {
		raw, err := json.Marshal(e)
		size += len(raw) + len(",")
		isTooLarge := i > 0 && size > maxHistoryBytes
		if err != nil || i == maxEntries || isTooLarge {
			return h[:i]
		}
	}
	return h
}
