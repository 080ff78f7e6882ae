package fencing

import (
	"errors"
	"fmt"
	"math"
	"slices"
)

// Step is what a claim on R must do next.
type Step uint8

const (
	// StepDone: R already carries the claim.
	StepDone Step = iota
	// StepCreate: create R, owned by the template, with the intent.
	StepCreate
	// StepWrite: write the intent to R with the resourceVersion that was read, and
	// the owner if R has none.
	StepWrite
	// StepReplace: delete R with UID and resourceVersion preconditions, then
	// read again. It belongs to an earlier template of the same name.
	StepReplace
	// StepLift: lift the epoch on L above Floor, which another term used, then
	// read again.
	StepLift
	// StepForget: remove the copy on L that the intent takes into account, by
	// compare-and-swap and only while it is still Adopted, then read again.
	StepForget
)

// ClaimStep is one step of a claim.
type ClaimStep struct {
	Step Step
	// Intent is what StepCreate and StepWrite store, and what StepDone found.
	Intent Intent
	// Floor is what StepLift must exceed.
	Floor uint64
	// Adopted is the text of the copy on L that Intent takes into account.
	Adopted string
}

// ClaimRetained decides the next step by which a term makes R its own. It keeps
// the recorded output, adopts the copy that an earlier release left on L, and
// refuses to go below an epoch that is stored. R must have been read before L: the
// epoch rises before R is claimed, so a claim that the first read missed shows in
// the second.
func ClaimRetained(r RetainedLease, l ElectionLease, t Term, living Living) (ClaimStep, error) {
	if err := HoldsEpoch(l, t); err != nil {
		return ClaimStep{}, err
	}
	if err := refuseForeignElection(l, t, living); err != nil {
		return ClaimStep{}, err
	}
	replace, err := judgeRetained(r, t, living)
	if err != nil {
		return ClaimStep{}, err
	}
	// An epoch that another claim holds was another term's, even if it equals
	// ours: L was recreated and counts it a second time. Agents could not tell
	// the two terms apart.
	if floor := storedFloor(r, l, t); !t.Standalone && floor >= t.Epoch {
		return ClaimStep{Step: StepLift, Floor: floor}, nil
	}
	if replace {
		return ClaimStep{Step: StepReplace}, nil
	}
	return claimWith(r, l, t)
}

// claimWith writes the term into the record that R holds.
func claimWith(r RetainedLease, l ElectionLease, t Term) (ClaimStep, error) {
	kept := r.Intent
	epoch := t.Epoch
	if t.Standalone {
		// Only R counts terms here, and a claim that is already ours stays.
		if kept.isFor(t.TemplateUID) && kept.Intent.Claim == t.Claim && !r.Orphaned {
			return ClaimStep{Step: StepDone, Intent: kept.Intent}, nil
		}
		next, err := after(kept.Intent.Epoch)
		if err != nil {
			return ClaimStep{}, err
		}
		epoch = next
	}
	// Active ends with the term that recovered: the new one has not recovered
	// anything yet.
	intent := Intent{UID: t.TemplateUID, Epoch: epoch, Claim: t.Claim, Holder: t.Holder}
	last, _ := inherited(kept, l.Copy, t.TemplateUID)
	intent.PlanID, intent.Checksum = last.PlanID, last.Checksum
	if kept.isFor(t.TemplateUID) {
		intent.History = kept.Intent.History
	}
	step := ClaimStep{Step: StepWrite, Intent: intent, Adopted: l.Copy.Text}
	switch {
	case !r.Exists:
		step.Step = StepCreate
	case kept.Present && kept.Intent.Encode() == step.Intent.Encode() && !r.Orphaned:
		step.Step = StepDone
		if l.Copy.Present {
			step.Step = StepForget
		}
	}
	return step, nil
}

// judgeRetained tells whose R is. An owner that exists no more is an earlier
// template of this name; R's name is made from the template's.
func judgeRetained(r RetainedLease, t Term, living Living) (replace bool, err error) {
	switch {
	case !r.Exists:
		return false, nil
	case r.Terminating:
		return false, ErrTerminating
	case r.Owner.UID != t.TemplateUID && !r.Orphaned:
		if err := living.refuse("retained-state lease", r.Owner.UID, t); err != nil {
			return false, err
		}
		if r.Owner.UID == "" || r.Owner.Name != t.TemplateName {
			return false, &ForeignError{Lease: "retained-state lease", Template: r.Owner}
		}
		return true, nil
	case r.Intent.Err != nil:
		// Overwriting it would forget an epoch that a paused term may be above.
		return false, r.Intent.Err
	}
	return false, living.refuse("retained-state lease", r.Intent.Intent.UID, t)
}

// storedFloor is the highest epoch that intents of other claims hold, whichever
// template wrote them: agents saw those epochs.
func storedFloor(r RetainedLease, l ElectionLease, t Term) uint64 {
	floor := l.Copy.Intent.Epoch // zero unless it can be read
	if r.Intent.Intent.Claim != t.Claim {
		floor = max(floor, r.Intent.Intent.Epoch)
	}
	return floor
}

// MaxLift bounds how far above its first epoch a term goes for floors that pods
// report, in all. A pod that asks for more is broken or forged. It is below the
// 1,000,000 that agents take for a jump, so that pods that missed some such terms
// accept the lifted epoch too, and far above what a fleet comes to by itself, whose
// floors have to be followed once its Leases were deleted.
const MaxLift = 100_000

// ClaimEpoch gives the epoch that a term must write to L, by compare-and-swap,
// before it does anything else. Here and only here an absent epoch counts as 0.
func ClaimEpoch(l ElectionLease, t Term, living Living) (uint64, error) {
	if err := Leads(l, t); err != nil {
		return 0, err
	}
	if err := refuseForeignElection(l, t, living); err != nil {
		return 0, err
	}
	if l.EpochErr != nil {
		return 0, fmt.Errorf("claim an epoch: %w", l.EpochErr)
	}
	return after(l.Epoch)
}

// Reclaim gives the epoch that lifts a term above a floor that another term left: on R,
// which terms alone write, until the term has begun, and then on a pod, because
// the counter on L regressed. It is refused unless L still names the holder at the
// epoch the term claimed.
func Reclaim(l ElectionLease, t Term, floor uint64) (uint64, error) {
	if t.First > 0 && floor > t.First && floor-t.First >= MaxLift {
		return 0, fmt.Errorf("reclaim above %d in a term that began with epoch %d: %w", floor, t.First, ErrEpochJump)
	}
	if err := HoldsEpoch(l, t); err != nil {
		return 0, err
	}
	if floor < t.Epoch {
		return t.Epoch, nil
	}
	return after(floor)
}

// Follow reclaims above the highest floor that may be followed. Those that lie
// too far ahead are passed over, so that one broken pod hides no honest one's.
func Follow(floors []uint64, reclaim func(floor uint64) error) (err error) {
	for _, floor := range slices.Backward(slices.Sorted(slices.Values(floors))) {
		if err = reclaim(floor); !errors.Is(err, ErrEpochJump) {
			return err
		}
	}
	return err
}

func after(epoch uint64) (uint64, error) {
	if epoch == math.MaxUint64 {
		return 0, ErrExhausted
	}
	return epoch + 1, nil
}

func refuseForeignElection(l ElectionLease, t Term, living Living) error {
	if err := living.refuse("leader-election lease", l.Template.UID, t); err != nil {
		return err
	}
	return living.refuse("copy of the intent", l.Copy.Intent.UID, t)
}
