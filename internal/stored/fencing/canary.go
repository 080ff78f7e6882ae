package fencing

import (
	"fmt"
	"math"
	"slices"
	"time"
)

// MaxRejectedCanaries bounds Intent.RejectedCanaries, because every intent write repeats the list.
const MaxRejectedCanaries = 5

// CanaryReason says why a canary failed.
type CanaryReason string

const (
	// CanaryProbeFailed means that a probe passed before the pod loaded the configuration and failed
	// afterwards.
	CanaryProbeFailed CanaryReason = "ProbeFailed"
	// CanaryLoadFailed means that HAProxy in the pod did not load the configuration.
	CanaryLoadFailed CanaryReason = "LoadFailed"
	// CanaryTrafficRefused means that HAProxy refused more than half of the traffic that it forwarded before, in both
	// runs of the canary.
	CanaryTrafficRefused CanaryReason = "TrafficRefused"
	// CanaryNoResult means that several canaries in a row had no result, for example because the
	// agent restarted or the traffic stopped.
	CanaryNoResult CanaryReason = "NoResult"
)

// CanaryOutcome is the way in which a canary ended.
type CanaryOutcome string

// The outcomes are also the values of a metric label.
const (
	// CanaryPassed means that the pod proved that it runs the output and that the probes passed.
	CanaryPassed CanaryOutcome = "passed"
	// CanaryRejected means that HAProxy did not load the output, that a probe failed, or that traffic was refused again.
	CanaryRejected CanaryOutcome = "rejected"
	// CanaryUndecided means that the apply may have begun, but has no result, or that traffic was refused in a first trial.
	CanaryUndecided CanaryOutcome = "undecided"
	// CanaryNotStarted means that the apply provably never began, so another pod may be tried.
	CanaryNotStarted CanaryOutcome = "not_started"
)

// CanaryResult is the result of one canary.
type CanaryResult struct {
	Outcome CanaryOutcome
	// Reason and Probe are set for CanaryRejected. See CanaryRecord.
	Reason CanaryReason
	Probe  string
	// Lockout is set if the pod has refused its traffic. Reason is then set for CanaryUndecided too.
	Lockout Lockout
	// Detail is a redacted message for operators. It is not stored in the intent.
	Detail string
	// Version is the pod's HAProxy version. PodDeleted means that the pod is terminating or gone.
	Version    string
	PodDeleted bool
}

// Lockout describes a trial in which a pod refused most of its usual traffic.
type Lockout struct {
	PodUID string `json:"podUID"`
	// UsualShare and Share are the forwarded parts of the requests before and during the trial, from 0 to 1.
	UsualShare float64 `json:"usualShare"`
	Share      float64 `json:"share"`
	// UsualRate is the number of forwarded requests per second before the trial.
	UsualRate float64 `json:"usualRate"`
}

// IsZero reports whether no trial has failed.
func (l Lockout) IsZero() bool { return l == Lockout{} }

// percent converts a share. It limits the result, because the views show Leases that they cannot authenticate.
func percent(share float64) int { return int(math.Round(100 * min(max(share, 0), 1))) }

// CanaryRecord records the test of an output on one pod. It authorizes an apply of that
// plan to that pod only. It contains names and reason codes, but never quotes an input.
type CanaryRecord struct {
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
	// Displaced is the template's canary that this one has replaced, so that a rejection stays in force.
	Displaced *CanaryRecord `json:"displaced,omitempty"`

	// Observed means that the pod watches its traffic. Lockout is the revision's last trial that failed by that.
	Observed bool    `json:"observed,omitempty"`
	Lockout  Lockout `json:"lockout,omitzero"`

	// Release is the controller's version if the canary tests its built-in template, with the spec that was already in use.
	Release string `json:"release,omitempty"`
	// Spec is the hash of the user's spec if the rejection is known not to be the fault of a new built-in template.
	Spec string `json:"spec,omitempty"`
}

// OfTemplate returns the last canary of a template revision, or nil. c may be nil.
func (c *CanaryRecord) OfTemplate() *CanaryRecord {
	if c != nil && c.OfObjects {
		return c.Displaced
	}
	return c
}

// OfRevision returns the last canary of the revision with the hash template, or nil. Unless spec is empty, a rejection with
// that Spec counts too. c may be nil.
func (c *CanaryRecord) OfRevision(template, spec string) *CanaryRecord {
	for last := c.OfTemplate(); last != nil; last = last.Displaced {
		rejectsEdit := spec != "" && last.Spec == spec
		if last.Template == template || rejectsEdit {
			return last
		}
	}
	return nil
}

// Alone returns a copy of c without Displaced. c may be nil.
func (c *CanaryRecord) Alone() *CanaryRecord {
	if c == nil {
		return nil
	}
	alone := *c
	alone.Displaced = nil
	return &alone
}

// LastRejected returns the newest rejection among c and the canaries that it has displaced, or nil. c may be nil.
func (c *CanaryRecord) LastRejected() *CanaryRecord {
	if c == nil || c.IsRejected() {
		return c
	}
	return c.Displaced.LastRejected()
}

// includes reports whether c, which may be nil, or a canary that it has displaced is the given trial with the same result.
func (c *CanaryRecord) includes(trial CanaryRecord) bool {
	if c == nil {
		return false
	}
	trial.Spec = c.Spec // it can be set later
	return c.comparable() == trial.comparable() || c.Displaced.includes(trial)
}

// IsRejected reports whether the canary has failed. c may be nil.
func (c *CanaryRecord) IsRejected() bool { return c != nil && c.Reason != "" }

// Equal reports whether two records are the same. Either may be nil.
func (c *CanaryRecord) Equal(other *CanaryRecord) bool {
	if c == nil || other == nil {
		return c == other
	}
	return c.comparable() == other.comparable() && c.Displaced.Equal(other.Displaced)
}

func (c CanaryRecord) comparable() CanaryRecord {
	c.Since = c.Since.UTC()
	c.Displaced = nil
	return c
}

// Subject names what the canary tests, for the start of a sentence.
func (c *CanaryRecord) Subject() string {
	if c.Release != "" {
		return "The built-in template of release " + c.Release
	}
	return fmt.Sprintf("Generation %d", c.Generation)
}

// Describe returns one sentence, without a final period, for conditions and events.
func (c *CanaryRecord) Describe() string {
	cause := "its result is unknown after several attempts, so the template may be stopping the pods or their traffic"
	switch c.Reason {
	case "":
		return c.describeRunning()
	case CanaryTrafficRefused:
		cause = fmt.Sprintf("HAProxy forwarded %d%% of the requests instead of %d%%, and refused the others, so the change is not in force",
			percent(c.Lockout.Share), percent(c.Lockout.UsualShare))
	case CanaryProbeFailed:
		cause = fmt.Sprintf("probe %q failed", c.Probe)
	case CanaryLoadFailed:
		cause = "HAProxy did not load it"
	}
	return fmt.Sprintf("%s was rejected by its canary on pod %s: %s", c.Subject(), c.PodName, cause)
}

func (c *CanaryRecord) describeRunning() string {
	text := fmt.Sprintf("%s is being tested on pod %s", c.Subject(), c.PodName)
	if c.Observed {
		text += ", which observes its traffic"
	}
	if !c.Lockout.IsZero() {
		text += "; most requests were refused in the first run"
	}
	return text
}

// SetCanary replaces the canary, or removes it if canary is nil. A rejection is also added to
// RejectedCanaries. The recorded output does not change.
func (i *Intent) SetCanary(canary *CanaryRecord) {
	if canary.IsRejected() && !i.Canary.includes(*canary) {
		earlier := i.RejectedCanaries[:min(len(i.RejectedCanaries), MaxRejectedCanaries-1)]
		i.RejectedCanaries = slices.Concat([]CanaryRecord{*canary.Alone()}, earlier)
	}
	i.Canary = canary
}

// AcceptedTemplates returns the hashes of the revisions that are known to have been in force, except those that a canary
// has rejected by their traffic. The intent must be authentic. RejectedCanaries is not signed, but can only shorten the result.
func (i Intent) AcceptedTemplates() []string {
	return slices.DeleteFunc(i.Inputs.TemplatesBefore(""), func(hash string) bool {
		return slices.ContainsFunc(i.RejectedCanaries, func(c CanaryRecord) bool {
			return c.Template == hash && c.Reason == CanaryTrafficRefused
		})
	})
}
