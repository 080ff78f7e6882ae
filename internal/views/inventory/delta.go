package inventory

import (
	"slices"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// Until the intended output has a checkpoint, a recovery rebuilds it from an earlier checkpoint (the parent) and a delta.
// The inventory verifies only the parent, because the delta's Secret exists for seconds and is not watched. A damaged
// delta shows up as a failed rehearsal, or is reported by a caller that has read it (SetDeltaProblem).

// Delta describes the delta from which a recovery would rebuild the intended output.
type Delta struct {
	// Reference is the SHA-256 of the delta. Applying the delta to Parent yields Output.
	Reference string
	Output    checkpoint.OutputID
	Parent    *views.RetainedCheckpoint
}

// NeededDelta returns the delta that a recovery of the template's fleet needs, as of the last Update, or nil.
func (n *Namespace) NeededDelta(template string) *Delta { return n.intents[template].neededDelta }

// SetDeltaProblem records that the result of NeededDelta is damaged (False) or could not be read (Unknown). The problem
// is never cleared, so use it only if the objects no longer change, as in a backup.
func (n *Namespace) SetDeltaProblem(template string, problem fleetstatus.Verdict) {
	n.deltaProblems[template] = &problem
	n.staleTemplates.Insert(template)
}

// AwaitsCheckpoint reports whether a working leader is storing the checkpoint of a template's intent, and is not late.
func (n *Namespace) AwaitsCheckpoint(template string) bool {
	return n.intents[template].awaitsCheckpoint
}

// keepsFleetRecoverable reports whether a Superseded checkpoint is the parent from which a recovery would rebuild the
// intended output. Its row says so, because no row is Recoverable until that output has a checkpoint of its own.
func (n *Namespace) keepsFleetRecoverable(l *leadership, v *views.RetainedCheckpoint) bool {
	if v.Status.State != views.CheckpointSuperseded || v.Status.Checksum != l.Intent.Value.Origin.Parent.Checksum {
		return false
	}

	in := n.intentInputOf(l, v)
	d := in.neededDelta()
	return d != nil && d.Parent == v && in.recoverable(in.intendedCheckpoint()).IsTrue()
}

// updateDeltaBase evaluates the parent of a template's delta again if the result of keepsFleetRecoverable has changed.
// Nothing else would trigger that, because the result can change with the time or with another checkpoint.
func (n *Namespace) updateDeltaBase(template string, setCheckpoint func(*Evaluation) *views.RetainedCheckpoint) {
	if n.intentOf(template).Origin.Delta == "" {
		return
	}

	l := n.leadershipOf(template)
	for name := range n.checkpointsByTemplate[template] {
		v := n.checkpoints[name].view
		if v != nil && n.keepsFleetRecoverable(&l, v) != (v.Status.Reason == string(fleetstatus.ReasonFleetRecoverable)) {
			n.updateCheckpoint(name, setCheckpoint)
		}
	}
}

// neededDelta returns nil unless the intent has a signed delta with a promoted parent, and no checkpoint of its own.
func (in *intentInput) neededDelta() *Delta {
	intent := &in.Intent.Value
	hasSignedDelta := intent.Origin.Delta != "" && intent.Origin.HMAC != ""
	if !hasSignedDelta || !in.Template.Mode.UsesDeltas() || in.Leases.Unreadable != nil {
		return nil
	}
	if in.Output == nil || in.Output.Terminating || slices.ContainsFunc(in.Output.Pointers, in.supersedesDelta) {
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

// supersedesDelta reports whether p points to the checkpoint of the intended output. A recovery then ignores the delta,
// even if that checkpoint is damaged or missing. Until its verification has ended, the view still relies on the delta.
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
		return verdictOf(FindCondition(d.Parent.Status.Conditions, conditionType))
	}
	parent := "checkpoint " + d.Parent.Name + ", the base of the stored difference"
	requirements := []requirement{
		{ofParent(views.ConditionVerified), fleetstatus.ReasonNotVerified, parent},
		{ofParent(views.ConditionAcknowledged), checkpoint.ReasonReceiptMissing, parent},
	}
	const onlyDelta = "the intended configuration is stored only as a difference from an earlier checkpoint"
	if in.DeltaProblem != nil {
		requirements = append(requirements, requirement{in.DeltaProblem.At(since), fleetstatus.ReasonNotVerified, onlyDelta})
	}

	requirements = append(requirements, in.leaderRequirement(since))

	// A delta may lack a rehearsal only until its checkpoint is due.
	if rehearsed, isBinding := in.rehearsed(since); isBinding || !in.isBeforeCheckpointDue() {
		requirements = append(requirements, requirement{rehearsed, rehearsed.Reason, onlyDelta})
	}

	message := "the intended configuration would be rebuilt from checkpoint " + d.Parent.Name + " and the stored difference"
	return combineRequirements(requirements, fleetstatus.ReasonDeltaStored, message+in.leaderCaveat())
}
