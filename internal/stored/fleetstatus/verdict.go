package fleetstatus

import (
	"fmt"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
)

// Deadline is how long a change may wait for its deployment, and a pod for an output, before that is a failure.
const Deadline = 30 * time.Second

// Verdict is a condition without its type.
type Verdict struct {
	Status  metav1.ConditionStatus `json:"status"`
	Reason  checkpoint.Reason      `json:"reason"`
	Message string                 `json:"message,omitempty"`
	// Since is the time at which Status last changed. It is zero if that is not known.
	Since time.Time `json:"since,omitzero"`
}

// True returns a True verdict with a formatted message.
func True(reason checkpoint.Reason, format string, args ...any) Verdict {
	return Verdict{Status: metav1.ConditionTrue, Reason: reason, Message: fmt.Sprintf(format, args...)}
}

// False returns a False verdict with a formatted message.
func False(reason checkpoint.Reason, format string, args ...any) Verdict {
	return Verdict{Status: metav1.ConditionFalse, Reason: reason, Message: fmt.Sprintf(format, args...)}
}

// Unknown returns an Unknown verdict with a formatted message.
func Unknown(reason checkpoint.Reason, format string, args ...any) Verdict {
	return Verdict{Status: metav1.ConditionUnknown, Reason: reason, Message: fmt.Sprintf(format, args...)}
}

// IsTrue reports whether the status is True.
func (v Verdict) IsTrue() bool { return v.Status == metav1.ConditionTrue }

// IsFalse reports whether the status is False.
func (v Verdict) IsFalse() bool { return v.Status == metav1.ConditionFalse }

// At returns a copy of v with the given transition time.
func (v Verdict) At(since time.Time) Verdict {
	v.Since = since
	return v
}

// Ready is True if all three verdicts are True. Otherwise it returns the most severe False verdict, or else the Unknown
// one that explains the others. A pin stops rendering on purpose, so that does not count as a failure.
func Ready(rendering, serving, inUse Verdict) Verdict {
	ready := True(ReasonReady, "the proxies run the current template, and changes are deployed")
	if rendering.Reason == ReasonPinned {
		rendering.Status = metav1.ConditionTrue
		ready = True(ReasonPinned, "%s", inUse.Message)
	}

	for _, v := range []Verdict{serving, rendering, inUse} {
		if v.IsFalse() {
			return v
		}
	}

	for _, v := range []Verdict{rendering, serving, inUse} {
		if !v.IsTrue() {
			return v
		}
		if v.Since.After(ready.Since) {
			ready.Since = v.Since
		}
	}
	return ready
}
