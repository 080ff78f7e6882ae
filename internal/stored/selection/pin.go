package selection

import (
	"errors"
	"fmt"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/convert"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// ResolvePin returns the pointer that a pin names. pin is the name of a RetainedCheckpoint, the name of its HAProxyCfg,
// or v1alpha1.PinCurrent.
//
// PinCurrent names the intent's checkpoint only if its pointer is first. A pause is therefore never a rollback, even
// if it races with a change or someone has written an earlier output into the intent. A pointer has no plan ID, so
// a caller that deploys must also compare the checkpoint's plan ID with the intent's, as ChoosePinned does.
func ResolvePin(pin string, pointers []checkpoint.Pointer, intendedChecksum string) (checkpoint.Pointer, error) {
	if pin == v1alpha1.PinCurrent {
		if len(pointers) == 0 || pointers[0].Checksum != intendedChecksum {
			return checkpoint.Pointer{}, ErrNotCurrent
		}
		return pointers[0], nil
	}

	for _, pointer := range pointers {
		if pin == pointer.Name || pin == checkpoint.ViewName(pointer.Name) {
			return pointer, nil
		}
	}
	return checkpoint.Pointer{}, fmt.Errorf("the template has no checkpoint named %.253q", pin)
}

// ErrNotCurrent means that v1alpha1.PinCurrent names no checkpoint.
var ErrNotCurrent = errors.New("the newest checkpoint does not hold the intended configuration")

// PinnedPointer resolves a pin against the pointers of the template's ordinary HAProxyCfg, which may be nil.
func PinnedPointer(
	t checkpoint.TemplateRef, ordinary *v1alpha1.HAProxyCfg, pin string, intended checkpoint.OutputID,
) (checkpoint.Pointer, *Refusal) {
	if refusal := ValidateOrdinaryOutput(t, ordinary); refusal != nil {
		return checkpoint.Pointer{}, refusal
	}

	pointers, _ := convert.PointersAndPods(ordinary)
	pointer, err := ResolvePin(pin, pointers, intended.Checksum)
	if err != nil {
		return checkpoint.Pointer{}, &Refusal{Cause: CauseNoCheckpoint, Message: err.Error()}
	}
	return pointer, nil
}

// ChoosePinned is like Choose, for the checkpoint that a pin names.
func ChoosePinned(t checkpoint.TemplateRef, s Snapshot, pin string, intended checkpoint.OutputID) (*Choice, *Refusal) {
	pointer, refusal := PinnedPointer(t, s.Before, pin, intended)
	if refusal != nil {
		return nil, refusal
	}
	if refusal := checkUnchanged(s.Before, s.After); refusal != nil {
		return nil, refusal
	}

	verdict, output := verify(t, s, &pointer, true)
	if refusal := refusalFor(pointer.Name, &verdict); refusal != nil {
		return nil, refusal
	}
	if pin == v1alpha1.PinCurrent && verdict.PlanID != intended.PlanID {
		return nil, &Refusal{Cause: CauseIntentOutranCheckpoint, Message: ErrNotCurrent.Error()}
	}
	return &Choice{Name: pointer.Name, Output: output}, nil
}
