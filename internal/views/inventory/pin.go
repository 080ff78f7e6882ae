package inventory

import (
	"cmp"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/holdfast-project/holdfast/internal/stored/fleetmode"
	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
	"github.com/holdfast-project/holdfast/internal/util/textutil"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// ModeOf returns the mode of a template.
func ModeOf(template *unstructured.Unstructured) fleetmode.Mode {
	strict, _, _ := unstructured.NestedBool(template.Object, "spec", "recovery", "strict")
	return fleetmode.Mode(strict)
}

func readAnnotation(template *unstructured.Unstructured, key string) string {
	return textutil.Truncate(template.GetAnnotations()[key], maxMessageBytes)
}

// pin returns the pin that is in force, or "". Strict mode and HAPTIC ignore the annotation.
func (in *leadership) pin() string {
	if in.Template == nil || !in.Template.Mode.HonorsPins() || in.controller() == views.ControllerHAPTIC {
		return ""
	}
	return in.Template.Pin
}

// pinView returns the pin with the result that the responsible controller has reported, or nil if there is no pin.
func (in *leadership) pinView() *views.Pin {
	if in.pin() == "" {
		return nil
	}

	v := &views.Pin{Value: in.pin(), Reason: in.Template.PinReason, State: views.PinPending}
	v.Message = "the leader has not reported on the pin yet"
	var result fleetstatus.Pin
	if in.leaderless() {
		result = in.Leases.RecoveryPin
		v.Message = "waiting for a controller or the recovery controller to lead"
	} else if report := in.freshReport(); report != nil {
		result = report.Pin
	}

	outdated := result.State == fleetstatus.PinApplied && result.Checksum != in.Intent.Value.Checksum
	if result.Value == v.Value && !outdated {
		v.State = cmp.Or(pinStates[result.State], views.PinPending)
		v.Message = result.Message
	}
	return v
}
