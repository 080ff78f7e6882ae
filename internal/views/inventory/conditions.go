package inventory

import (
	"fmt"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
	"github.com/holdfast-project/holdfast/internal/util/intern"
	"github.com/holdfast-project/holdfast/internal/util/textutil"
	"github.com/holdfast-project/holdfast/internal/util/timeutil"
)

// The limits that Kubernetes sets on the message and the reason of a condition.
const (
	maxMessageBytes = 32768
	maxReasonBytes  = 1024
)

func conditionTrue(reason checkpoint.Reason, message string, since time.Time) fleetstatus.Verdict {
	return fleetstatus.Verdict{Status: metav1.ConditionTrue, Reason: reason, Message: message, Since: since}
}

func conditionFalse(reason checkpoint.Reason, message string, since time.Time) fleetstatus.Verdict {
	return fleetstatus.Verdict{Status: metav1.ConditionFalse, Reason: reason, Message: message, Since: since}
}

func conditionUnknown(reason checkpoint.Reason, message string, since time.Time) fleetstatus.Verdict {
	return fleetstatus.Verdict{Status: metav1.ConditionUnknown, Reason: reason, Message: message, Since: since}
}

// unreadable returns an Unknown verdict that explains why the inventory lacks an object, or nil if the object does not
// exist. what names the object in the message.
func unreadable(absence checkpoint.Presence, what string) *fleetstatus.Verdict {
	if absence == checkpoint.Missing {
		return nil
	}
	reason, message := absence.Reason()
	return new(fleetstatus.Unknown(reason, "%s: %s", what, message))
}

func verdictOf(c metav1.Condition) fleetstatus.Verdict {
	return fleetstatus.Verdict{Status: c.Status, Reason: checkpoint.Reason(c.Reason), Message: c.Message, Since: c.LastTransitionTime.Time}
}

// unknownAsTrue is for requirements that block only when they are known to be False.
func unknownAsTrue(v fleetstatus.Verdict) fleetstatus.Verdict {
	if v.Status == metav1.ConditionUnknown {
		v.Status = metav1.ConditionTrue
	}
	return v
}

func newCondition(conditionType string, v fleetstatus.Verdict) metav1.Condition {
	return metav1.Condition{
		Type:   conditionType,
		Status: v.Status,
		Reason: string(v.Reason),
		// Thousands of views have the same message, so store it once.
		Message:            intern.String(textutil.Truncate(v.Message, maxMessageBytes)),
		LastTransitionTime: transitionTime(v.Since),
	}
}

func transitionTime(t time.Time) metav1.Time { return metav1.NewTime(t.UTC().Truncate(time.Second)) }

// maxWatchDelay is how long a write may take to reach the inventory, including the rounding of its timestamp.
const maxWatchDelay = 3 * time.Second

// keepTransitionTimes corrects the transition times that were derived from stored objects, using the conditions
// of the previous view. A transition time changes only when the condition's status does, and never decreases.
//
// A recent derived time is kept, because other replicas and a restarted server derive it too. An older one
// means that the cause has no timestamp, like a deletion, so the transition gets the time now.
func keepTransitionTimes(conditions, before []metav1.Condition, now time.Time) {
	for i := range conditions {
		c := &conditions[i]
		previous := FindCondition(before, c.Type)
		at := c.LastTransitionTime.Time
		existed := previous.Type != ""
		// The end of a verification changes no stored object, so the derived time is kept even if it is old.
		wasVerifying := previous.Reason == string(checkpoint.ReasonVerifying)
		lacksTimestamp := !now.IsZero() && now.Sub(at).Abs() > maxWatchDelay
		if existed && previous.Status == c.Status {
			at = previous.LastTransitionTime.Time
		} else if existed && !wasVerifying && lacksTimestamp {
			at = now
		}

		c.LastTransitionTime = transitionTime(timeutil.Latest(at, previous.LastTransitionTime.Time))
	}
}

// requirement is one of several conditions that must all be True.
type requirement struct {
	fleetstatus.Verdict
	// If this requirement is False, unmetReason becomes the reason of the combined condition.
	// messagePrefix precedes the requirement's own message.
	unmetReason   checkpoint.Reason
	messagePrefix string
}

// combineRequirements returns True, with the given reason and message, if all requirements are
// True. Otherwise it reports the first False requirement, or the first Unknown one if none is
// False.
func combineRequirements(requirements []requirement, reason checkpoint.Reason, message string) fleetstatus.Verdict {
	var newest time.Time
	for _, r := range requirements {
		newest = timeutil.Latest(newest, r.Since)
		if r.Status == metav1.ConditionFalse {
			return conditionFalse(r.unmetReason, r.explain(), r.Since)
		}
	}

	for _, r := range requirements {
		if r.Status != metav1.ConditionTrue {
			return conditionUnknown(r.Reason, r.explain(), r.Since)
		}
	}
	return conditionTrue(reason, message, newest)
}

func (r requirement) explain() string {
	return fmt.Sprintf("%s: %s", r.messagePrefix, r.Message)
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
