package inventory

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
)

// verdictSummary is the part of a checkpoint's verdict that affects whether HAPTIC loads the
// template's other checkpoints.
type verdictSummary struct {
	state checkpoint.State
	// form is the format of the checkpoint's stored set ID, the digest of its auxiliary files.
	// setIDs holds the set ID that these files have in each known format, and maps it to that
	// format.
	form   checkpoint.SetIDForm
	setIDs map[string]checkpoint.SetIDForm
	// acknowledged is true if the checkpoint has a receipt.
	acknowledged bool
}

// rejectedByHAPTIC reports whether every HAPTIC release rejects the checkpoint.
func (p verdictSummary) rejectedByHAPTIC() bool {
	lacksReceipt := p.state == checkpoint.Verified && !p.acknowledged
	return p.state == checkpoint.Damaged || lacksReceipt
}

// loadInput holds the data that decides whether the running HAPTIC release would load a
// checkpoint.
//
// The set ID is a digest of a checkpoint's auxiliary files, and its format differs between HAPTIC
// releases. A release accepts only its own format, and aborts recovery if it rejects any promoted
// checkpoint. An upgrade that changes the format therefore disables recovery until all promoted
// checkpoints have been replaced.
type loadInput struct {
	// writtenByHoldfast is true if Holdfast wrote the checkpoint. Holdfast accepts every format.
	writtenByHoldfast bool
	// pointers summarizes each promoted checkpoint. The state is empty for a checkpoint that has
	// not been evaluated yet.
	pointers []verdictSummary
	// setID is the set ID of the template's ordinary (non-checkpoint) HAProxyCfg. It reveals the
	// format of the release that last wrote that object.
	setID string
	// setIDFromLeader is true if the HAProxyCfg that setID comes from was written after the
	// current leader acquired the Lease.
	setIDFromLeader bool
}

const resolutionHint = "; this resolves once the running release has replaced all promoted checkpoints, normally after two different configurations"

// alsoFitsEarlyForm reports whether a checkpoint in the form SevenLists has the same set ID in SevenListsEarly, which is
// the case without secret files. setIDs then lists that ID only as SevenLists.
func (p verdictSummary) alsoFitsEarlyForm() bool {
	forms := slices.Collect(maps.Values(p.setIDs))
	return p.form == checkpoint.SevenLists && !slices.Contains(forms, checkpoint.SevenListsEarly)
}

// loadable computes the Loadable condition. For a checkpoint that HAPTIC wrote, the first matching rule applies:
//
//  1. False if a promoted checkpoint is damaged or has no receipt.
//  2. False if the promoted checkpoints have different formats, or another one than the running release.
//  3. True if all of them are verified, and the current leader has written an output in their format.
//  4. Unknown otherwise.
func (in *loadInput) loadable(since time.Time) fleetstatus.Verdict {
	if in.writtenByHoldfast {
		return conditionTrue(fleetstatus.ReasonAsExpected, "Holdfast wrote the checkpoint and accepts every set ID format", since)
	}

	var forms []checkpoint.SetIDForm
	const unknownForm = checkpoint.SetIDForm(0)
	runningForm := unknownForm // the format of the running release
	hasEarlyForm := slices.ContainsFunc(in.pointers, func(p verdictSummary) bool { return p.form == checkpoint.SevenListsEarly })
	for _, p := range in.pointers {
		if hasEarlyForm && p.alsoFitsEarlyForm() {
			p.form = checkpoint.SevenListsEarly
		}
		if p.rejectedByHAPTIC() {
			const message = "HAPTIC rejects all checkpoints while any promoted checkpoint is damaged or has no receipt"
			return conditionFalse(fleetstatus.ReasonNotLoadable, message, since)
		}

		// If set IDs were computed but form is zero, an unknown release wrote the checkpoint. That
		// counts as a format of its own.
		if len(p.setIDs) > 0 && !slices.Contains(forms, p.form) {
			forms = append(forms, p.form)
		}

		runningForm = cmp.Or(p.setIDs[in.setID], runningForm)
	}

	hasOneKnownForm := len(forms) == 1 && forms[0] != unknownForm
	isUncertain := func(p verdictSummary) bool { return p.form == unknownForm || p.state != checkpoint.Verified }
	switch {
	case len(forms) > 1:
		const format = "the promoted checkpoints were written by HAPTIC %s and HAPTIC %s, and no release loads both" + resolutionHint
		return fleetstatus.False(fleetstatus.ReasonNotLoadable, format, forms[0].Releases(), forms[1].Releases()).At(since)
	case runningForm != unknownForm && hasOneKnownForm && forms[0] != runningForm:
		const format = "the checkpoint was written by HAPTIC %s, and the running HAPTIC %s rejects it" + resolutionHint
		return fleetstatus.False(fleetstatus.ReasonNotLoadable, format, forms[0].Releases(), runningForm.Releases()).At(since)
	case runningForm != unknownForm && in.setIDFromLeader && !slices.ContainsFunc(in.pointers, isUncertain):
		const format = "the running HAPTIC uses the same set ID format (%s)"
		return fleetstatus.True(fleetstatus.ReasonAsExpected, format, runningForm.Releases()).At(since)
	}

	message := "the current HAPTIC leader has not written a configuration yet, so its release is unknown"
	if slices.ContainsFunc(in.pointers, func(p verdictSummary) bool { return p.state == checkpoint.Unknown }) {
		message = "a promoted checkpoint could not be verified, and HAPTIC rejects all checkpoints if it rejects one"
	}
	return conditionUnknown(fleetstatus.ReasonNotReported, message, since)
}
