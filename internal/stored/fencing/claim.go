package fencing

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
)

// A term uses two Leases. It takes its epoch from the leader-election Lease, and then claims the retained-state Lease,
// which stores the intent. A legacy intent is one that HAPTIC 0.5 or 0.6 left on the leader-election Lease instead.
//
// A standalone term runs without leader election, so it has only the retained-state Lease. That Lease is orphaned if it
// has neither a controller owner reference nor a holder. A claim then writes it to restore the owner.

// Step is the next action required to claim the retained-state Lease.
type Step uint8

const (
	// StepDone means that the retained-state Lease already has the term's claim.
	StepDone Step = iota
	// StepCreate creates the retained-state Lease with the intent and with the template as its
	// owner.
	StepCreate
	// StepWrite writes the intent to the retained-state Lease, using the resourceVersion that was
	// read. It also sets the owner reference if that is missing.
	StepWrite
	// StepReplace deletes a retained-state Lease that belongs to an earlier template of the same
	// name, with UID and resourceVersion preconditions. The caller then reads both Leases again.
	StepReplace
	// StepRaiseEpoch raises the epoch on the leader-election Lease above ClaimStep.Floor. The
	// caller then reads both Leases again.
	StepRaiseEpoch
	// StepRemoveLegacyIntent removes the adopted legacy intent from the leader-election Lease by
	// compare-and-swap, but only if it still equals ClaimStep.Adopted. The caller then reads both
	// Leases again.
	StepRemoveLegacyIntent
)

// ClaimStep is one step towards claiming the retained-state Lease, with its arguments.
type ClaimStep struct {
	Step Step
	// Intent is the value to store for StepCreate and StepWrite, and the stored value for
	// StepDone.
	Intent Intent
	// Floor is the epoch that StepRaiseEpoch must exceed.
	Floor uint64
	// Adopted is the text of the legacy intent that was considered when computing Intent.
	Adopted string
}

// ClaimRetained returns the next step for a term to claim the retained-state Lease. A claim
// preserves the recorded output, adopts a legacy intent, and never uses an epoch below a stored
// one. The error wraps ErrFenced, ErrForeignTemplate, ErrTerminating, ErrUnreadable or
// ErrEpochExhausted, unless the intent has no room for the claim.
//
// The caller must read the retained-state Lease before the leader-election Lease. A successor
// raises the epoch before it claims, so a takeover that the first read missed is visible in the
// second.
func ClaimRetained(retained RetainedLease, election ElectionLease, t TermIdentity, existing ExistingTemplates) (ClaimStep, error) {
	if err := HoldsEpoch(election, t); err != nil {
		return ClaimStep{}, err
	}
	if err := checkElectionOwner(election, t, existing); err != nil {
		return ClaimStep{}, err
	}

	replace, err := checkRetainedOwner(retained, t, existing)
	if err != nil {
		return ClaimStep{}, err
	}

	// An epoch stored with another claim belongs to another term, even if it equals this term's
	// epoch. That happens when the leader-election Lease was recreated and its counter restarted.
	// Agents could not distinguish two terms with the same epoch.
	if floor := storedFloor(retained, election, t); !t.Standalone && floor >= t.Epoch {
		return ClaimStep{Step: StepRaiseEpoch, Floor: floor}, nil
	}
	if replace {
		return ClaimStep{Step: StepReplace}, nil
	}
	return claimWith(retained, election, t)
}

// claimWith builds the intent that carries the term's claim and returns the step that stores it.
func claimWith(retained RetainedLease, election ElectionLease, t TermIdentity) (ClaimStep, error) {
	stored := retained.Intent
	epoch := t.Epoch
	if t.Standalone {
		// In standalone mode only the retained-state Lease counts terms. If it already has this
		// term's claim, do not increment the epoch again.
		isClaimed := stored.isFor(t.TemplateUID) && stored.Value.Claim == t.Claim
		if isClaimed && !retained.Orphaned {
			return ClaimStep{Step: StepDone, Intent: stored.Value}, nil
		}

		next, err := nextEpoch(stored.Value.Epoch)
		if err != nil {
			return ClaimStep{}, err
		}

		epoch = next
	}

	// Active is not carried over, because the new term has not started a recovery yet.
	intent := Intent{UID: t.TemplateUID, Epoch: epoch, Claim: t.Claim, Holder: t.Holder}
	switch previous := stored.Value; {
	case previous.Claim == t.Claim:
		intent.LeaderSince = previous.LeaderSince
	case previous.Holder == t.Holder && previous.Epoch == t.Continues:
		intent.LeaderSince = cmp.Or(previous.LeaderSince, previous.Epoch)
	}

	// The fields that belong to an output come from last, which is the legacy intent if HAPTIC has deployed since.
	last, _ := inheritedIntent(stored, election.LegacyIntent, t.TemplateUID)
	intent.PlanID = last.PlanID
	intent.Checksum = last.Checksum
	intent.Inputs = last.Inputs
	intent.CheckpointInputs = last.CheckpointInputs
	intent.FormerReleases = last.FormerReleases
	intent.Recorded = last.Recorded
	intent.Origin = last.Origin
	intent.HMAC = last.HMAC // a claim never signs, so a forged intent stays invalid
	intent.Canary = last.Canary
	intent.RejectedCanaries = last.RejectedCanaries
	intent.AccessTrail = last.AccessTrail
	intent.RemovedProtections = last.RemovedProtections
	intent.CanaryEnded = last.CanaryEnded

	// These two logs span outputs. HAPTIC does not write them, so taking them from a legacy intent would erase them.
	if stored.isFor(t.TemplateUID) {
		intent.History = stored.Value.History
		intent.Weakenings = stored.Value.Weakenings
	}
	if err := intent.fit(maxIntentBytes); err != nil {
		return ClaimStep{}, err
	}

	step := ClaimStep{Step: StepWrite, Intent: intent, Adopted: election.LegacyIntent.Text}
	isStored := stored.Present && stored.Value.Encode() == intent.Encode()
	switch {
	case !retained.Exists:
		step.Step = StepCreate
	case isStored && !retained.Orphaned:
		step.Step = StepDone
		if election.LegacyIntent.Present {
			step.Step = StepRemoveLegacyIntent
		}
	}
	return step, nil
}

// checkRetainedOwner verifies that the term may claim the retained-state Lease. It returns replace
// = true if the owner is a deleted template of the same name. The two templates share a Lease
// name, because it is derived from the template name.
func checkRetainedOwner(retained RetainedLease, t TermIdentity, existing ExistingTemplates) (replace bool, err error) {
	switch {
	case !retained.Exists:
		return false, nil
	case retained.Terminating:
		return false, ErrTerminating
	case retained.Owner.UID != t.TemplateUID && !retained.Orphaned:
		if err := existing.checkForeign("retained-state lease", retained.Owner.UID, t); err != nil {
			return false, err
		}
		if retained.Owner.UID == "" || retained.Owner.Name != t.TemplateName {
			return false, &ForeignError{Lease: "retained-state lease", Template: retained.Owner}
		}
		return true, nil
	case retained.Intent.Err != nil:
		// Overwriting an unreadable intent would discard its epoch. A paused term with a higher
		// epoch might still exist.
		return false, retained.Intent.Err
	}
	return false, existing.checkForeign("retained-state lease", retained.Intent.Value.UID, t)
}

// storedFloor returns the highest epoch in the intents of other claims. It includes intents of
// other templates, because agents have seen those epochs too.
func storedFloor(retained RetainedLease, election ElectionLease, t TermIdentity) uint64 {
	floor := election.LegacyIntent.Value.Epoch // zero if the legacy intent is absent or unreadable
	if retained.Intent.Value.Claim != t.Claim {
		floor = max(floor, retained.Intent.Value.Epoch)
	}
	return floor
}

// MaxEpochRaise limits how far in total a term may raise its epoch above its first epoch in
// response to floors that pods report. A pod that demands more is broken or malicious.
//
// The limit is well below 1,000,000, the increase that agents reject as an epoch jump, so pods
// that missed a few such terms still accept the raised epoch. It is far above any epoch that a
// fleet reaches in normal operation, so a term can catch up with the pods after both Leases were
// deleted.
const MaxEpochRaise = 100_000

// ClaimEpoch returns the epoch that a new term must write to the leader-election Lease, by
// compare-and-swap, before it does anything else. This is the only function that treats a missing
// epoch as 0.
func ClaimEpoch(l ElectionLease, t TermIdentity, existing ExistingTemplates) (uint64, error) {
	if err := Leads(l, t); err != nil {
		return 0, err
	}
	if err := checkElectionOwner(l, t, existing); err != nil {
		return 0, err
	}
	if l.EpochErr != nil {
		return 0, fmt.Errorf("claiming an epoch: %w", l.EpochErr)
	}
	return nextEpoch(l.Epoch)
}

// Reclaim returns the epoch that puts a term above floor. Floors come from the retained-state
// Lease before the term has started, and from pods afterwards, when the counter on the
// leader-election Lease has regressed.
//
// MaxEpochRaise applies only after the term has started, because only controllers write the
// retained-state Lease. Exceeding it returns ErrEpochJump. Reclaim returns ErrFenced unless the
// leader-election Lease still has the term's holder and epoch.
func Reclaim(l ElectionLease, t TermIdentity, floor uint64) (uint64, error) {
	hasStarted := t.FirstEpoch > 0
	isJump := floor > t.FirstEpoch && floor-t.FirstEpoch >= MaxEpochRaise
	if hasStarted && isJump {
		return 0, fmt.Errorf("raising the epoch above %d in a term that started at epoch %d: %w", floor, t.FirstEpoch, ErrEpochJump)
	}
	if err := HoldsEpoch(l, t); err != nil {
		return 0, err
	}
	if floor < t.Epoch {
		return t.Epoch, nil
	}
	return nextEpoch(floor)
}

// ReclaimAboveHighest calls reclaim with the highest floor. If that returns ErrEpochJump it tries
// the next lower floor, so that one broken pod cannot hide the valid floor of another pod. It
// returns the error of the last call.
func ReclaimAboveHighest(floors []uint64, reclaim func(floor uint64) error) (err error) {
	for _, floor := range slices.Backward(slices.Sorted(slices.Values(floors))) {
		if err = reclaim(floor); !errors.Is(err, ErrEpochJump) {
			return err
		}
	}
	return err
}

func nextEpoch(epoch uint64) (uint64, error) {
	if epoch == math.MaxUint64 {
		return 0, ErrEpochExhausted
	}
	return epoch + 1, nil
}

func checkElectionOwner(l ElectionLease, t TermIdentity, existing ExistingTemplates) error {
	if err := existing.checkForeign("leader-election lease", l.Template.UID, t); err != nil {
		return err
	}
	return existing.checkForeign("legacy intent", l.LegacyIntent.Value.UID, t)
}
