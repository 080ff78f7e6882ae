package fencing

import (
	"fmt"
	"slices"
	"time"
)

// MaxRejectedCanaries bounds Intent.RejectedCanaries, because every intent write repeats the list.
const MaxRejectedCanaries = 5

// CanaryReason says why a canary failed.
type CanaryReason string

const (
	// CanaryProbeFailed means that a probe passed before the pod loaded the output and failed afterwards.
	CanaryProbeFailed CanaryReason = "ProbeFailed"
	// CanaryLoadFailed means that HAProxy in the pod did not load the output.
	CanaryLoadFailed CanaryReason = "LoadFailed"
	// CanaryNoResult means that several canaries in a row had no result, for example because the
	// agent restarted.
	CanaryNoResult CanaryReason = "NoResult"
)

// CanaryOutcome is the way in which a canary ended.
type CanaryOutcome string

// The outcomes are also the values of a metric label.
const (
	// CanaryPassed means that the pod proved that it runs the output and that the probes passed.
	CanaryPassed CanaryOutcome = "passed"
	// CanaryRejected means that HAProxy did not load the output, or that a probe failed.
	CanaryRejected CanaryOutcome = "rejected"
	// CanaryUndecided means that the apply may have begun, but has no result.
	CanaryUndecided CanaryOutcome = "undecided"
	// CanaryNotStarted means that the apply provably never began, so another pod may be tried.
	CanaryNotStarted CanaryOutcome = "not_started"
)

// CanaryResult is the result of one canary.
type CanaryResult struct {
	Outcome CanaryOutcome
	// Reason and Probe are set for CanaryRejected. See Canary.
	Reason CanaryReason
	Probe  string
	// Detail is a redacted message for operators. It is not stored in the intent.
	Detail string
	// Version is the pod's HAProxy version. PodDeleted means that the pod is terminating or gone.
	Version    string
	PodDeleted bool
}

// Canary records the test of an output on one pod. It authorizes an apply of that
// plan to that pod only. It contains names and reason codes, but never quotes an input.
type Canary struct {
	// Template is the hash of the template revision, and Generation the template's generation at the start.
	Template   string `json:"template"`
	Generation int64  `json:"generation"`
	PlanID     string `json:"planID"`
	PodName    string `json:"podName"`
	PodUID     string `json:"podUID"`
	// Since is the time at which the canary started.
	Since time.Time `json:"since"`
	// Reason is empty while the canary runs. Otherwise the revision is rejected.
	Reason CanaryReason `json:"reason,omitempty"`
	// Probe is the name of the probe that failed. It is set only for CanaryProbeFailed.
	Probe string `json:"probe,omitempty"`
	// Attempts counts the attempts so far that ended without a decision.
	Attempts int `json:"attempts,omitempty"`
	// Refusal is the value of the override annotation that lifts the rejection.
	Refusal string `json:"refusal,omitempty"`
	// WithoutProbes means that the pod only has to load the output.
	WithoutProbes bool `json:"withoutProbes,omitempty"`
	// OfObjects marks a canary of changed objects, rather than of a new template.
	OfObjects bool `json:"search,omitempty"`
	// Displaced is the template's canary that a canary of objects has replaced, so that a rejection stays in force.
	Displaced *Canary `json:"displaced,omitempty"`
}

// OfTemplate returns the last canary of a template revision, or nil. c may be nil.
func (c *Canary) OfTemplate() *Canary {
	if c != nil && c.OfObjects {
		return c.Displaced
	}
	return c
}

// IsRejected reports whether the canary has failed. c may be nil.
func (c *Canary) IsRejected() bool { return c != nil && c.Reason != "" }

// Equal reports whether two records are the same. Either may be nil.
func (c *Canary) Equal(other *Canary) bool {
	if c == nil || other == nil {
		return c == other
	}
	return c.comparable() == other.comparable() && c.Displaced.Equal(other.Displaced)
}

func (c Canary) comparable() Canary {
	c.Since = c.Since.UTC()
	c.Displaced = nil
	return c
}

// Describe returns one sentence, without a final period, for conditions and events.
func (c *Canary) Describe() string {
	cause := "its result is unknown after several attempts, so the template may be stopping the pods"
	switch c.Reason {
	case "":
		return fmt.Sprintf("Generation %d is being tested on pod %s", c.Generation, c.PodName)
	case CanaryProbeFailed:
		cause = fmt.Sprintf("probe %q failed", c.Probe)
	case CanaryLoadFailed:
		cause = "HAProxy did not load it"
	}
	return fmt.Sprintf("Generation %d was rejected by its canary on pod %s: %s", c.Generation, c.PodName, cause)
}

// SetCanary replaces the canary, or removes it if canary is nil. A rejection is also added to
// RejectedCanaries. The recorded output does not change.
func (i *Intent) SetCanary(canary *Canary) {
	if canary.IsRejected() && !canary.Equal(i.Canary.OfTemplate()) {
		earlier := i.RejectedCanaries[:min(len(i.RejectedCanaries), MaxRejectedCanaries-1)]
		i.RejectedCanaries = slices.Concat([]Canary{*canary}, earlier)
	}
	i.Canary = canary
}
