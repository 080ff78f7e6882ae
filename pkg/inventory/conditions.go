package inventory

import (
	"fmt"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/holdfast-project/holdfast/pkg/checkpoint"
	"github.com/holdfast-project/holdfast/pkg/intern"
)

// maxMessage is what the API conventions allow a condition's message to be.
const maxMessage = 32768

// finding is a condition in the making.
type finding struct {
	status  metav1.ConditionStatus
	reason  checkpoint.Reason
	message string
	since   time.Time
}

func isTrue(reason checkpoint.Reason, message string, since time.Time) finding {
	return finding{metav1.ConditionTrue, reason, message, since}
}

func isFalse(reason checkpoint.Reason, message string, since time.Time) finding {
	return finding{metav1.ConditionFalse, reason, message, since}
}

func isUnknown(reason checkpoint.Reason, message string, since time.Time) finding {
	return finding{metav1.ConditionUnknown, reason, message, since}
}

// notKnown says why something that was not put in cannot be judged.
func notKnown(absence checkpoint.Presence, what string, since time.Time) finding {
	reason, message := absence.Reason()
	return isUnknown(reason, what+": "+message, since)
}

// orTrue is the finding unless that is Unknown, which then stands in no one's way.
func (f finding) orTrue() finding {
	if f.status == metav1.ConditionUnknown {
		f.status = metav1.ConditionTrue
	}
	return f
}

func (f finding) condition(conditionType string) metav1.Condition {
	message := f.message
	if len(message) > maxMessage {
		message = strings.ToValidUTF8(message[:maxMessage-3], "") + "..."
	}
	return metav1.Condition{
		Type:   conditionType,
		Status: f.status,
		Reason: string(f.reason),
		// Thousands of views say the same of the same intent.
		Message:            intern.Text(message),
		LastTransitionTime: metav1.NewTime(f.since.UTC().Truncate(time.Second)),
	}
}

// requirement is one of several conditions that must all be true.
type requirement struct {
	finding
	// unmet is the reason of the whole if this one is false, and lacks says what
	// is missing then, before the requirement's own reason and message.
	unmet checkpoint.Reason
	lacks string
}

// all is true if every requirement is. Otherwise it is the first that is
// false, or else the first that is unknown: what is known to be wrong matters
// more than what is unknown.
func all(requirements []requirement, reason checkpoint.Reason, message string) finding {
	var newest time.Time
	for _, r := range requirements {
		newest = latest(newest, r.since)
		if r.status == metav1.ConditionFalse {
			return isFalse(r.unmet, r.explain(), r.since)
		}
	}
	for _, r := range requirements {
		if r.status != metav1.ConditionTrue {
			return isUnknown(r.reason, r.explain(), r.since)
		}
	}
	return isTrue(reason, message, newest)
}

func (r requirement) explain() string {
	return fmt.Sprintf("%s: %s", r.lacks, r.message)
}

// StoredConditions are those in the status of an object; none if that is nil.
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
		return nil // another controller's
	}
	return stored.Status.Conditions
}
