package fencing

import (
	"errors"
	"fmt"
)

// Source identifies the Lease that an effective intent was read from.
type Source uint8

const (
	// SourceNone means that no usable intent is recorded.
	SourceNone Source = iota
	// SourceRetained is the retained-state Lease, where Holdfast records the intent.
	SourceRetained
	// SourceElection is the leader-election Lease, where HAPTIC 0.5 and 0.6 recorded it.
	SourceElection
)

// EffectiveIntent is the intent that recovery would use. It is meant for readers that are not the
// leader.
type EffectiveIntent struct {
	Value  Intent
	Source Source
	// Disagreement describes the difference if the legacy intent takes precedence and names a
	// different output than the retained-state Lease. Otherwise it is empty.
	Disagreement string
	// Problem reports an intent that is unreadable or belongs to another template. With SourceNone
	// it explains why there is no intent. Otherwise it refers to the Lease that was not used.
	Problem error
}

// Effective returns the intent that the next term would adopt when it claims the retained-state
// Lease. HAPTIC 0.7 and later recover from the same intent. If the claim would fail, there is no
// effective intent.
//
// There are two candidates: the intent on the retained-state Lease, and the legacy intent that HAPTIC 0.5
// and 0.6 wrote to the leader-election Lease. inheritedIntent chooses between them.
func Effective(election ElectionLease, retained RetainedLease, templateUID string) EffectiveIntent {
	problem := validateStoredIntent("retained-state lease", retained.Intent, templateUID)
	hasOtherOwner := retained.Exists && retained.Owner.UID != templateUID
	if problem == nil && hasOtherOwner {
		problem = &ForeignError{Lease: "retained-state lease", Template: retained.Owner}
	}

	effective := EffectiveIntent{
		Problem: errors.Join(problem,
			validateStoredIntent("legacy intent on the leader-election lease", election.LegacyIntent, templateUID)),
	}

	// A problem with the retained-state Lease makes the claim fail. The exception is an intent of another template: a
	// claim overwrites it if that template was deleted, so the legacy intent may still apply.
	if problem != nil && !retained.Intent.isForeign(templateUID) {
		return effective
	}

	effective.Value, effective.Source = inheritedIntent(retained.Intent, election.LegacyIntent, templateUID)
	recorded := effective.Value
	legacyPrevails := effective.Source == SourceElection && retained.Intent.isFor(templateUID)
	if legacyPrevails && !retained.Intent.Value.Matches(recorded.PlanID, recorded.Checksum) {
		effective.Disagreement = fmt.Sprintf(
			"the leader-election lease names plan %q with checksum %q, but the retained-state lease names plan %q with checksum %q",
			recorded.PlanID, recorded.Checksum, retained.Intent.Value.PlanID, retained.Intent.Value.Checksum)
	}
	return effective
}

// inheritedIntent returns the intent whose output a new term takes over. Every claim removes the
// legacy intent, so one that exists was written later, by a HAPTIC 0.5 or 0.6 leader. The output
// deployed by that leader takes precedence. If the legacy intent is unreadable, no output is
// inherited.
func inheritedIntent(retained, legacy StoredIntent, templateUID string) (Intent, Source) {
	sameTemplate := legacy.isReadable() && legacy.Value.UID == templateUID
	isClaimed := legacy.Value.Claim != "" && legacy.Value.Epoch > 0
	claimOnly := isClaimed && !legacy.Value.HasPlan() // that leader has deployed nothing
	switch {
	case legacy.Err != nil:
		return Intent{}, SourceNone
	case sameTemplate && !claimOnly:
		return legacy.Value, SourceElection
	case retained.isFor(templateUID):
		return retained.Value, SourceRetained
	}
	return Intent{}, SourceNone
}

// validateStoredIntent returns an error if the intent is unreadable or belongs to another
// template. where names its location in the error.
func validateStoredIntent(where string, stored StoredIntent, templateUID string) error {
	switch {
	case stored.Err != nil:
		return fmt.Errorf("%s: %w", where, stored.Err)
	case stored.isForeign(templateUID):
		return &ForeignError{Lease: where, Template: TemplateRef{UID: stored.Value.UID}}
	}
	return nil
}
