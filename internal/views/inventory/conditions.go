package inventory

import (
	"fmt"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/holdfast-project/holdfast/internal/checkpoint"
	"github.com/holdfast-project/holdfast/internal/util/intern"
)

// maxMessageBytes is the limit that Kubernetes sets on the message of a condition.
const maxMessageBytes = 32768

// conditionState is a condition without its type. The condition method converts it to a
// metav1.Condition.
type conditionState struct {
	status  metav1.ConditionStatus
	reason  checkpoint.Reason
	message string
	since   time.Time
}

func conditionTrue(reason checkpoint.Reason, message string, since time.Time) conditionState {
	return conditionState{metav1.ConditionTrue, reason, message, since}
}

func conditionFalse(reason checkpoint.Reason, message string, since time.Time) conditionState {
	return conditionState{metav1.ConditionFalse, reason, message, since}
}

func conditionUnknown(reason checkpoint.Reason, message string, since time.Time) conditionState {
	return conditionState{metav1.ConditionUnknown, reason, message, since}
}

// unknownFromPresence returns an Unknown state that explains why an object is unavailable. The
// argument what names the object in the message.
func unknownFromPresence(absence checkpoint.Presence, what string, since time.Time) conditionState {
	reason, message := absence.Reason()
	return conditionUnknown(reason, what+": "+message, since)
}

// unknownAsTrue maps Unknown to True. It is used for requirements that block only when they are
// known to be False.
func (f conditionState) unknownAsTrue() conditionState {
	if f.status == metav1.ConditionUnknown {
		f.status = metav1.ConditionTrue
	}
	return f
}

func (f conditionState) condition(conditionType string) metav1.Condition {
	message := f.message
	if len(message) > maxMessageBytes {
		message = strings.ToValidUTF8(message[:maxMessageBytes-3], "") + "..."
	}
	return metav1.Condition{
		Type:   conditionType,
		Status: f.status,
		Reason: string(f.reason),
		// Thousands of views have the same message, so store it once.
		Message:            intern.String(message),
		LastTransitionTime: metav1.NewTime(f.since.UTC().Truncate(time.Second)),
	}
}

// requirement is one of several conditions that must all be True.
type requirement struct {
	conditionState
	// If this requirement is False, unmetReason becomes the reason of the combined condition.
	// messagePrefix precedes the requirement's own message.
	unmetReason   checkpoint.Reason
	messagePrefix string
}

// combineRequirements returns True, with the given reason and message, if all requirements are
// True. Otherwise it reports the first False requirement, or the first Unknown one if none is
// False.
func combineRequirements(requirements []requirement, reason checkpoint.Reason, message string) conditionState {
	var newest time.Time
	for _, r := range requirements {
		newest = latest(newest, r.since)
		if r.status == metav1.ConditionFalse {
			return conditionFalse(r.unmetReason, r.explain(), r.since)
		}
	}
	for _, r := range requirements {
		if r.status != metav1.ConditionTrue {
			return conditionUnknown(r.reason, r.explain(), r.since)
		}
	}
	return conditionTrue(reason, message, newest)
}

func (r requirement) explain() string {
	return fmt.Sprintf("%s: %s", r.messagePrefix, r.message)
}

// StoredConditions returns status.conditions of an object. It returns nil if the object is nil or
// its status cannot be decoded.
func StoredConditions(o *unstructured.Unstructured) []metav1.Condition {
	if o == nil {
		return nil
	}
	var stored struct {
		Status struct {
			Conditions []metav1.Condition `json:"conditions"`
		} `json:"status"`
	}
	if err := runtime.DefaultUnstructuredConverter.FromUnstructured(o.Object, &stored); err != nil {
		return nil // another controller may use a different status format
	}
	return stored.Status.Conditions
}
