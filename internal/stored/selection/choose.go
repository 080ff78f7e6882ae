package selection

import (
	"fmt"
	"slices"
	"strings"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/convert"
	"github.com/holdfast-project/holdfast/internal/stored/pack"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// Snapshot holds the stored objects that were read for one recovery attempt.
type Snapshot struct {
	// Before and After are the template's ordinary (non-checkpoint) HAProxyCfg, which holds the
	// pointers. It is read once before and once after all other objects. They are nil if it did
	// not exist.
	Before, After *v1alpha1.HAProxyCfg
	// Checkpoints maps pointer names to checkpoints. A nil value means that the checkpoint does
	// not exist. A missing key means that it was not read.
	Checkpoints map[string]*v1alpha1.HAProxyCfg
	Children    []*checkpoint.StoredChild
	// Verify replaces pack.Restore for the intended checkpoint, unless it is nil. It must have the same results.
	Verify func(checkpoint.Bundle) (checkpoint.Verification, *checkpoint.Output)
}

// Choice is the checkpoint selected for recovery.
type Choice struct {
	Name string
	// Output is the intended output.
	Output *checkpoint.Output
	// Rebuilt means that Output comes from a delta, and that Name is its parent. No pod may have run such an output.
	Rebuilt bool
	// Damaged lists the other checkpoints in the pointer list that are damaged, as "name
	// (reason)". They do not block this recovery but could block a later one.
	Damaged []string
}

// Choose returns the promoted checkpoint of an output, if it is verified and acknowledged.
// Damage to other checkpoints does not prevent this. If several checkpoints hold the output, it
// returns the first usable one. Exactly one of the results is non-nil.
func Choose(t checkpoint.TemplateRef, s Snapshot, want checkpoint.OutputID) (*Choice, *Refusal) {
	choice, refusal := findUsable(t, s, want)
	if refusal != nil {
		refusal.Checksum = want.Checksum
	}
	return choice, refusal
}

// findUsable implements Choose. It continues after a usable checkpoint, to complete Choice.Damaged.
func findUsable(t checkpoint.TemplateRef, s Snapshot, want checkpoint.OutputID) (*Choice, *Refusal) {
	if refusal := ValidateOrdinaryOutput(t, s.Before); refusal != nil {
		return nil, refusal
	}
	if refusal := checkUnchanged(s.Before, s.After); refusal != nil {
		return nil, refusal
	}

	choice := &Choice{}
	var firstRefusal *Refusal // of the checkpoints that hold the output
	pointers, _ := convert.PointersAndPods(s.Before)
	for i := range pointers {
		pointer := &pointers[i]
		if _, read := s.Checkpoints[pointer.Name]; !read {
			continue
		}

		intended := pointer.Checksum == want.Checksum
		verdict, output := verify(t, s, pointer, intended)
		if !intended && verdict.State == checkpoint.Damaged {
			choice.Damaged = append(choice.Damaged, fmt.Sprintf("%s (%s)", checkpoint.ViewName(pointer.Name), verdict.Reason))
		}

		// A checkpoint with an unreadable plan is not skipped, so that its damage is reported.
		hasOtherPlan := verdict.PlanID != want.PlanID && verdict.PlanID != ""
		if !intended || hasOtherPlan || choice.Output != nil {
			continue
		}
		if refusal := refusalFor(pointer.Name, &verdict); refusal == nil {
			choice.Name = pointer.Name
			choice.Output = output
		} else if firstRefusal == nil {
			firstRefusal = refusal
		}
	}

	switch {
	case choice.Output != nil:
		return choice, nil
	case firstRefusal != nil:
		return nil, firstRefusal
	case len(pointers) == 0:
		return nil, &Refusal{Cause: CauseNoCheckpoint, Remedy: RemedyFixRendering,
			Message: "status.retainedConfigs is empty: no checkpoint has been promoted"}
	}
	return nil, &Refusal{Cause: CauseIntentOutranCheckpoint,
		Message: fmt.Sprintf("the intent names plan %q with checksum %q, but none of the %d checkpoints holds that configuration", want.PlanID, want.Checksum, len(pointers)),
		Remedy:  "Fix rendering. Recovery never falls back to an older checkpoint, and there is no override"}
}

// refusalFor returns the reason why a checkpoint with this verdict cannot be used, or nil if it
// can.
func refusalFor(name string, v *checkpoint.Verification) *Refusal {
	problem := fmt.Sprintf("%s: %s", v.Reason, v.Message)
	switch {
	case v.State == checkpoint.Damaged:
		return &Refusal{Cause: CauseCheckpointDamaged, Message: problem, Remedy: "Restore the named object from a backup, or fix rendering"}
	case v.State != checkpoint.Verified:
		return &Refusal{Cause: CauseCheckpointUnknown, Message: problem, Remedy: RemedyFixRendering}
	case !v.Acknowledged:
		return &Refusal{Cause: CauseCheckpointUnacknowledged, Remedy: RemedyFixRendering,
			Message: v1alpha1.KindCfg + "/" + name + ": no receipt proves that a worker ran the checkpoint"}
	}
	return nil
}

// verify verifies the checkpoint that a pointer names. It only restores the output if the
// checkpoint is the intended one, because restoring copies the content.
func verify(
	t checkpoint.TemplateRef, s Snapshot, pointer *checkpoint.Pointer, intended bool,
) (checkpoint.Verification, *checkpoint.Output) {
	cfg := s.Checkpoints[pointer.Name]
	if cfg == nil {
		return checkpoint.Verification{
			State:    checkpoint.Damaged,
			Reason:   checkpoint.ReasonObjectMissing,
			Cause:    checkpoint.CauseChildMissing,
			Checksum: pointer.Checksum,
			Message:  fmt.Sprintf("%s/%s: expected an object with UID %q, found none", v1alpha1.KindCfg, pointer.Name, pointer.UID),
		}, nil
	}

	bundle := checkpoint.Bundle{Template: t, Checkpoint: convert.Checkpoint(cfg), Children: s.Children, Pointer: pointer}
	if !intended {
		return bundle.VerifyOnly(), nil
	}
	if s.Verify != nil {
		return s.Verify(bundle)
	}
	return pack.Restore(bundle)
}

// ValidateOrdinaryOutput checks that the HAProxyCfg that holds the pointers exists, is not being
// deleted and is owned by the template. It returns nil if so.
func ValidateOrdinaryOutput(t checkpoint.TemplateRef, ordinary *v1alpha1.HAProxyCfg) *Refusal {
	if ordinary == nil {
		return &Refusal{Cause: CauseNoCheckpoint,
			Message: fmt.Sprintf("%s/%s, which lists the checkpoints, does not exist",
				v1alpha1.KindCfg, checkpoint.OrdinaryName(t.Name)),
			Remedy: RemedyFixRendering}
	}

	object := v1alpha1.KindCfg + "/" + ordinary.Name
	if ordinary.DeletionTimestamp != nil {
		return &Refusal{Cause: CausePointerUntrusted, Message: object + ": the object is being deleted", Remedy: RemedyFixRendering}
	}
	if problem := t.OwnerProblem(convert.ControllerOwner(&ordinary.ObjectMeta), ordinary.Namespace); problem != "" {
		return &Refusal{Cause: CausePointerUntrusted, Message: object + ": " + problem, Remedy: RemedyFixRendering}
	}
	return nil
}

// checkUnchanged returns a refusal if the HAProxyCfg that holds the pointers changed while the
// checkpoints were being read, because the snapshot may then be inconsistent.
func checkUnchanged(before, after *v1alpha1.HAProxyCfg) *Refusal {
	object := v1alpha1.KindCfg + "/" + before.Name
	changed := func(what string) *Refusal {
		return &Refusal{Cause: CauseSnapshotChanged, Message: object + ": " + what + " changed while the checkpoints were being read",
			Remedy: "Recovery is retried automatically"}
	}
	if after == nil {
		return changed("existence")
	}

	pointersBefore, _ := convert.PointersAndPods(before)
	pointersAfter, _ := convert.PointersAndPods(after)
	switch {
	case after.UID != before.UID:
		return changed("UID")
	case (after.DeletionTimestamp == nil) != (before.DeletionTimestamp == nil):
		return changed("deletionTimestamp")
	case convert.ControllerOwner(&after.ObjectMeta) != convert.ControllerOwner(&before.ObjectMeta):
		return changed("owner")
	case !slices.Equal(pointersAfter, pointersBefore):
		return changed("status.retainedConfigs")
	}
	return nil
}

// RemedyFixRendering is the advice for refusals that only a successful render resolves.
const RemedyFixRendering = "Fix rendering; see the render error for the cause"

// Reasons of the events that report a recovery. ADR-0033 fixes their values.
const (
	// EventActive means that rendering fails, and new proxy pods are started from a checkpoint.
	EventActive = "RetainedConfigActive"
	// EventUnavailable means that rendering fails, and recovery from a checkpoint was refused. The
	// message has the reason.
	EventUnavailable = "RetainedConfigUnavailable"
)

// Refusal explains to an operator why a recovery cannot proceed. It never contains file content.
// It also omits values that vary between attempts, such as timestamps, so that repeated refusals
// are equal.
type Refusal struct {
	Cause Cause
	// Checksum is the content checksum of the affected checkpoint, or empty if there is none.
	Checksum string
	// Message names the pod or object and describes the problem.
	Message string
	// Remedy tells the operator what to do.
	Remedy string
	// Pods holds the names of the first few pods that block the recovery.
	Pods []string
	// OtherPods describes the refusals of other pods in the same attempt.
	OtherPods []string
	// Transient marks a refusal that is expected to resolve on its own. It is only reported by the
	// health endpoint.
	Transient bool
	// Unrestorable marks a refusal whose cause is a missing or damaged stored object.
	Unrestorable bool
}

// Reason returns the code that operators see.
func (r *Refusal) Reason() checkpoint.Reason { return r.Cause.Reason() }

// Error implements error, so that a check made while starting a pod can return a Refusal.
func (r *Refusal) Error() string { return string(r.Reason()) + ": " + r.Text() }

// Text returns the message followed by the remedy.
func (r *Refusal) Text() string {
	text := strings.TrimSuffix(r.Message, ".")
	if r.Remedy != "" {
		text += ". " + r.Remedy
	}
	return text
}
