package inventory

import (
	"slices"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// Deltas live too briefly to be watched, so the inventory verifies only their parents. It learns about the delta itself
// from rehearsals, and from a caller that has read it.

// Delta describes the delta from which a recovery would rebuild the intended output.
type Delta struct {
	// Reference is the SHA-256 of the delta, and Output the intended output.
	Reference string
	Output    checkpoint.OutputID
	Parent    *views.RetainedCheckpoint
}

// NeededDelta returns the delta on which a template's last view relies, or nil.
func (n *Namespace) NeededDelta(template string) *Delta { return n.intents[template].neededDelta }

// SetDeltaProblem reports that the result of NeededDelta is damaged (False) or could not be read (Unknown). It is meant
// for an inventory whose objects no longer change.
func (n *Namespace) SetDeltaProblem(template string, problem fleetstatus.Verdict) {
	n.deltaProblems[template] = &problem
	n.staleTemplates.Insert(template)
}

// AwaitsCheckpoint reports whether a working leader is storing the checkpoint of a template's intent, and is not late.
func (n *Namespace) AwaitsCheckpoint(template string) bool {
	return n.intents[template].awaitsCheckpoint
}

// neededDelta returns nil unless the intent has a signed delta with a promoted parent, and no checkpoint of its own.
func (in *intentInput) neededDelta() *Delta {
	intent := &in.Intent.Value
	hasDelta := intent.Origin.Delta != "" && intent.Origin.HMAC != "" && !in.Template.Strict
	hasPointers := in.Output != nil && !in.Output.Terminating
	if !hasDelta || !hasPointers || !in.Leases.readable() || slices.ContainsFunc(in.Output.Pointers, in.supersedesDelta) {
		return nil
	}
	for _, v := range in.Checkpoints {
		id := checkpoint.OutputID{PlanID: v.Status.PlanID, Checksum: v.Status.Checksum}
		if id == intent.Origin.Parent && v.Status.Position != views.PositionUnpromoted {
			return &Delta{Reference: intent.Origin.Delta, Output: intent.Output(), Parent: v}
		}
	}
	return nil
}

// supersedesDelta reports whether a pointer's checkpoint decides the verdict, as it does even if it is damaged or missing.
// The delta still counts while that checkpoint is being verified.
func (in *intentInput) supersedesDelta(p checkpoint.Pointer) bool {
	if p.Checksum != in.Intent.Value.Checksum {
		return false
	}
	for _, v := range in.Checkpoints {
		if v.Status.StoredName == p.Name {
			hasOtherPlan := v.Status.PlanID != "" && v.Status.PlanID != in.Intent.Value.PlanID
			isVerifying := FindCondition(v.Status.Conditions, views.ConditionVerified).Reason == string(checkpoint.ReasonVerifying)
			return !hasOtherPlan && !isVerifying
		}
	}
	return true
}

// recoverableFromDelta returns the Recoverable condition of an intent that relies on a delta.
func (in *intentInput) recoverableFromDelta(d *Delta) fleetstatus.Verdict {
	since := in.recordedAt()
	ofParent := func(conditionType string) fleetstatus.Verdict {
		c := FindCondition(d.Parent.Status.Conditions, conditionType)
		return fleetstatus.Verdict{Status: c.Status, Reason: checkpoint.Reason(c.Reason), Message: c.Message, Since: c.LastTransitionTime.Time}
	}
	parent := "checkpoint " + d.Parent.Name + ", the parent of the delta"
	requirements := []requirement{
		{ofParent(views.ConditionVerified), fleetstatus.ReasonNotVerified, parent},
		{ofParent(views.ConditionAcknowledged), checkpoint.ReasonReceiptMissing, parent},
	}
	const onlyDelta = "the intended output has only a delta"
	if in.DeltaProblem != nil {
		requirements = append(requirements, requirement{in.DeltaProblem.At(since), fleetstatus.ReasonNotVerified, onlyDelta})
	}
	requirements = append(requirements, requirement{in.hasLeader(since), fleetstatus.ReasonNoLeader, "no leader"})
	if rehearsed, current := in.rehearsed(since); current || !in.isBeforeCheckpointDue() {
		requirements = append(requirements, requirement{rehearsed, rehearsed.Reason, onlyDelta})
	}
	message := "the intended output would be rebuilt from checkpoint " + d.Parent.Name + " and a delta"
	return combineRequirements(requirements, fleetstatus.ReasonDeltaStored, message+in.leaderCaveat())
}
