package fencing

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
)

// Intent records the output that the fleet should run and the term that may replace it. See
// docs/design/stored-format.md for the stored format.
type Intent struct {
	// UID is the UID of the template.
	UID string `json:"uid"`
	// Epoch is the epoch of the term that last wrote the intent.
	Epoch uint64 `json:"epoch"`
	// Claim is the opaque random token of the term that may write the intent.
	Claim string `json:"claim"`
	// PlanID and Checksum identify the output. Either both are set or both are empty.
	PlanID   string `json:"planID,omitempty"`
	Checksum string `json:"checksum,omitempty"`
	// Holder is the identity of the leader process. It is optional, because HAPTIC 0.5 and 0.6 do
	// not write it.
	Holder string `json:"holder,omitempty"`
	// LeaderSince is the epoch in which Holder became the leader, if only changes of the pin have ended its terms since.
	// Otherwise it is zero. Only the change log reads it.
	LeaderSince uint64 `json:"leaderSince,omitempty"`
	// Active is set while recovery from a checkpoint is active.
	Active *ActiveRecovery `json:"active,omitempty"`
	// History is empty in intents that were not written by Holdfast.
	History History `json:"history,omitempty"`
	// Weakenings lists the recent losses of protection.
	Weakenings Weakenings `json:"weakenings,omitempty"`
	// AccessTrail tells readers which parts of an earlier checkpoint still describe the fleet.
	AccessTrail AccessTrail `json:"accessTrail,omitempty"`
	// RemovedProtections has the last protections of the paths that this output no longer serves, so that any later leader
	// can tell if they return with less. It is the text of an access.Memory, and only the change log depends on it.
	RemovedProtections string `json:"removedProtections,omitempty"`
	// Inputs is empty in records written by HAPTIC.
	Inputs InputRefs `json:"inputs,omitzero"`
	// CheckpointInputs must be authenticated before it is acted on.
	CheckpointInputs CheckpointInputs `json:"checkpointInputs,omitzero"`
	// FormerReleases are the releases that rendered before Inputs.Release, newest first. After a rollback, which has no
	// Inputs.Release, they begin with the release that rendered last. They are not signed, because the signed fields are frozen.
	FormerReleases []string `json:"formerReleases,omitempty"`
	// Recorded is the epoch and render sequence at which the output was last recorded. Unlike
	// Epoch, it does not change when a new term claims the Lease. It is zero in records written by
	// HAPTIC.
	Recorded Position `json:"recorded,omitzero"`
	// Origin must be authenticated before it is acted on.
	Origin Origin `json:"origin,omitzero"`
	// Canary is the running or rejected canary of the newest template revision, or nil.
	Canary *CanaryRecord `json:"canary,omitempty"`
	// CanaryEnded is when a canary was last rejected, replaced or removed. Its pod may run the tested output for longer.
	CanaryEnded time.Time `json:"canaryEnded,omitzero"`
	// RejectedCanaries lists the last MaxRejectedCanaries rejections, newest first. It includes a
	// rejected Canary, and is kept after the template has changed.
	RejectedCanaries []CanaryRecord `json:"rejectedCanaries,omitempty"`
	// HMAC authenticates UID, PlanID, Checksum, Inputs and Canary. Call Authenticate before
	// acting on Inputs or Canary.
	HMAC string `json:"hmac,omitempty"`
}

// Position is the epoch and render sequence of a recorded output. Positions are ordered like the
// fencing tokens that pods receive. No later output is applied with a token below this position, so
// a pod with a lower token runs an earlier output.
type Position struct {
	Epoch    uint64 `json:"epoch"`
	Sequence uint64 `json:"sequence"`
}

// ActiveRecovery identifies the checkpoint that new pods are started from while rendering fails.
type ActiveRecovery struct {
	Checksum string    `json:"checksum"`
	Since    time.Time `json:"since"`
	// Cause is the render error. It is stored only in the history.
	Cause string `json:"-"`
	// Rebuilt means that the output may have no checkpoint, so the history must not show it as retained.
	Rebuilt bool `json:"-"`
}

// HasPlan reports whether the intent records an output in addition to a claim.
func (i Intent) HasPlan() bool { return i.PlanID != "" && i.Checksum != "" }

func (i Intent) hasPartialOutput() bool { return (i.PlanID == "") != (i.Checksum == "") }

// Matches reports whether the intent records exactly this output.
func (i Intent) Matches(planID, checksum string) bool {
	return i.HasPlan() && i.PlanID == planID && i.Checksum == checksum
}

// Output returns the identity of the intended output.
func (i Intent) Output() checkpoint.OutputID {
	return checkpoint.OutputID{PlanID: i.PlanID, Checksum: i.Checksum}
}

// Encode returns the annotation value. Fields appear in the order documented in
// docs/design/stored-format.md.
func (i Intent) Encode() string {
	raw, err := json.Marshal(i)
	if err != nil {
		// Encoding can only fail for a year after 9999, which no real clock produces.
		panic(fmt.Sprintf("encoding an intent: %v", err))
	}
	return string(raw)
}

// ParseIntent parses an annotation value. Empty text means that no intent is present. Unknown
// fields are ignored, because later releases may add some. An intent with only one of plan ID and
// checksum is rejected, because it cannot identify a checkpoint. All errors wrap ErrUnreadable.
func ParseIntent(text string) (intent Intent, present bool, err error) {
	if text == "" {
		return Intent{}, false, nil
	}
	if len(text) > maxIntentBytes {
		return Intent{}, true, fmt.Errorf("%w: intent is %d bytes, the limit is %d", ErrUnreadable, len(text), maxIntentBytes)
	}

	// JSON null decodes without an error and would look like an empty intent.
	if !bytes.HasPrefix(bytes.TrimLeft([]byte(text), " \t\r\n"), []byte("{")) {
		return Intent{}, true, fmt.Errorf("%w: intent is not a JSON object", ErrUnreadable)
	}
	if err := json.Unmarshal([]byte(text), &intent); err != nil {
		return Intent{}, true, fmt.Errorf("%w: intent: %s", ErrUnreadable, describeJSONError(err))
	}
	if intent.hasPartialOutput() {
		return Intent{}, true, fmt.Errorf("%w: intent has only one of planID and checksum", ErrUnreadable)
	}
	return intent, true, nil
}

// describeJSONError summarizes a decoding error without quoting the stored text.
func describeJSONError(err error) string {
	if wrongType, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		return fmt.Sprintf("field %q has unexpected JSON type %s", wrongType.Field, wrongType.Value)
	}
	if syntax, ok := errors.AsType[*json.SyntaxError](err); ok {
		return fmt.Sprintf("invalid JSON at byte %d", syntax.Offset)
	}
	return "invalid field value"
}

// StoredIntent is the content of an intent annotation: absent, a valid intent, or text that cannot
// be parsed.
type StoredIntent struct {
	// Text is the raw annotation value. It is used to detect changes.
	Text    string
	Present bool
	Value   Intent
	// Err is set if Text cannot be parsed. It wraps ErrUnreadable.
	Err error
}

// ReadIntent calls ParseIntent and returns its results as one value.
func ReadIntent(text string) StoredIntent {
	intent, present, err := ParseIntent(text)
	return StoredIntent{Text: text, Present: present, Value: intent, Err: err}
}

// ReadLegacyIntent is like ReadIntent, for the annotation on the leader-election Lease. If that
// annotation is present but empty, the intent counts as unreadable rather than absent.
func ReadLegacyIntent(text string, present bool) StoredIntent {
	if present && text == "" {
		return StoredIntent{Present: true, Err: fmt.Errorf("%w: intent is empty", ErrUnreadable)}
	}
	return ReadIntent(text)
}

func (s StoredIntent) isReadable() bool { return s.Present && s.Err == nil }

// isFor reports whether the intent is readable and belongs to the template. As in earlier
// releases, an intent without a UID belongs to the template.
func (s StoredIntent) isFor(templateUID string) bool {
	return s.isReadable() && (s.Value.UID == "" || s.Value.UID == templateUID)
}

// isForeign reports whether the intent is readable and belongs to another template.
func (s StoredIntent) isForeign(templateUID string) bool {
	return s.isReadable() && s.Value.UID != "" && s.Value.UID != templateUID
}

// Amend applies change to the stored intent and returns the result to write to the retained-state
// Lease. write is false if the stored intent already equals the result. It returns ErrFenced if
// the term has lost either Lease, and another error if ParseIntent would reject the result.
//
// The caller must read the leader-election Lease before the write, read it again afterwards, and
// pass the second read to HoldsEpoch. The write can succeed after a successor has raised the
// epoch, and only the second read prevents the output from being applied in that case.
func Amend(election ElectionLease, retained RetainedLease, t TermIdentity, change func(*Intent)) (intent Intent, write bool, err error) {
	if err := HoldsEpoch(election, t); err != nil {
		return Intent{}, false, err
	}
	if err := holdsClaim(retained, t); err != nil {
		return Intent{}, false, err
	}

	intent = retained.Intent.Value
	intent.Epoch = t.Epoch
	intent.Holder = t.Holder
	change(&intent)
	if err := intent.fit(maxIntentBytes - claimReserveBytes); err != nil {
		return Intent{}, false, err
	}
	return intent, intent.Encode() != retained.Intent.Value.Encode(), nil
}

// Record sets the output that the fleet should run. The intent must be stored before the output is
// first applied.
func (i *Intent) Record(o IntentUpdate) {
	i.History = i.History.withOutput(o, i.Epoch)
	if !i.Matches(o.PlanID, o.Checksum) { // otherwise an earlier attempt was stored
		i.Weakenings = i.Weakenings.withOutput(o)
	}

	i.AccessTrail = i.AccessTrail.withOutput(o, i.Checksum)
	i.RemovedProtections = o.RemovedProtections
	i.PlanID = o.PlanID
	i.Checksum = o.Checksum
	i.FormerReleases = i.releasesBefore(o.Inputs.Release)
	i.Inputs = o.Inputs
	i.CheckpointInputs = CheckpointInputs{Outputs: o.CheckpointInputs}
	i.Recorded = o.Position
	i.Origin = o.Origin
	i.SetCanary(o.Canary)
}

// SetActiveRecovery marks a recovery as active, or as ended if active is nil. It does not change
// the recorded output.
func (i *Intent) SetActiveRecovery(active *ActiveRecovery, now time.Time) {
	i.History = i.History.withRecovery(i.Active, active, i.Epoch, now)
	i.Active = active
}

// Check returns ErrFenced unless the term holds both Leases.
//
// The caller must read the retained-state Lease before the leader-election Lease. A successor
// raises the epoch before it claims, so the two reads pass exactly when an atomic read of both
// Leases at the time of the second read would have passed.
func Check(retained RetainedLease, election ElectionLease, t TermIdentity) error {
	if err := holdsClaim(retained, t); err != nil {
		return err
	}
	return HoldsEpoch(election, t)
}
