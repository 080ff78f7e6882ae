// Package canary decides when a new revision of the template may be used.
//
// HAProxy's configuration check accepts templates that break traffic, for example by moving a
// listener. The output of a new revision therefore goes to one pod first, and the revision is used
// only after that pod's probes have passed. Until then, and after a failure, the controller renders
// the last known good template. See docs/concepts/canary.md.
//
// The package is pure: it performs no I/O, reads no clock and starts no goroutines.
package canary

import (
	"time"

	"github.com/holdfast-project/holdfast/internal/fencing"
	"github.com/holdfast-project/holdfast/internal/util/backoff"
)

// startBackoff paces the attempts to start a canary, each of which costs a render.
var startBackoff = backoff.Exponential{Initial: 250 * time.Millisecond, Max: 10 * time.Second}

// maxObjectWaits bounds how often a canary is postponed so that changed objects are deployed first. Without a limit, a
// canary would never start in a cluster whose objects keep changing.
const maxObjectWaits = 4

// Phase is the state of the newest revision.
type Phase int

const (
	// Untested means that the revision may be rendered, but an output needs a canary.
	Untested Phase = iota
	// Waiting means that the revision has a valid output, but no pod could run its canary yet.
	Waiting
	// Running means that a pod is testing the revision.
	Running
	// Passed means that the revision may be used. The canary pod keeps its output until the revision is deployed.
	Passed
	// Rejected means that the revision must not be used.
	Rejected
)

// Revision describes the newest revision of the template.
type Revision struct {
	// Hash identifies the revision.
	Hash string
	// Strict is spec.recovery.strict. It starts no canaries, but does not lift a rejection.
	Strict bool
	// Override is the operator's annotation. It skips the canary and lifts a rejection.
	Override bool
}

// Machine holds the canary state of one leadership term. It is not safe for concurrent use.
type Machine struct {
	revision Revision
	phase    Phase
	// record is the canary to store in the intent. It can outlive its revision or come from an earlier term, because
	// its pod may run the tested output until it receives another one.
	record *fencing.Canary
	detail string
	// attempts counts the canaries of the revision that did not start. retryAt is the earliest time of the next
	// attempt in the Waiting phase.
	attempts int
	retryAt  time.Time
}

// New returns a machine that continues from the canary in a predecessor's intent, which may be nil.
// A rejection stays in force. A canary without a result is repeated.
func New(stored *fencing.Canary) *Machine {
	m := &Machine{record: stored}
	if stored.IsRejected() {
		m.revision.Hash, m.phase = stored.Template, Rejected
	}
	return m
}

// Phase returns the phase of the newest revision.
func (m *Machine) Phase() Phase { return m.phase }

// Record returns the canary to store in the intent, or nil. The caller must not modify it.
func (m *Machine) Record() *fencing.Canary { return m.record }

// Detail returns the message of the last result. It is empty if the result was inherited from an earlier term.
func (m *Machine) Detail() string { return m.detail }

// SetRevision tells the machine about the newest revision. Call it before every attempt.
func (m *Machine) SetRevision(revision Revision) {
	if revision.Hash != m.revision.Hash || revision.Override || revision.Strict && m.phase != Rejected {
		*m = Machine{record: m.record}
	}
	m.revision = revision
}

// MayRender reports whether the newest revision may be rendered now.
func (m *Machine) MayRender(now time.Time) bool {
	return m.phase == Untested || m.phase == Passed || m.phase == Waiting && !now.Before(m.retryAt)
}

// MayDeploy reports whether a valid output of the newest revision may become the intent.
func (m *Machine) MayDeploy() bool {
	return m.phase == Passed || m.phase == Untested && (m.revision.Strict || m.revision.Override)
}

// MayWaitForObjects reports whether the canary may be postponed until changed objects are deployed.
func (m *Machine) MayWaitForObjects() bool { return m.attempts < maxObjectWaits }

// Wait postpones the canary, because no pod can take it now or because objects must be deployed first.
func (m *Machine) Wait(now time.Time) {
	m.attempts++
	m.phase, m.retryAt = Waiting, now.Add(startBackoff.Delay(m.attempts))
}

// Start notes that the canary has been recorded and handed to its pod.
func (m *Machine) Start(record fencing.Canary) {
	m.phase, m.record, m.detail = Running, &record, ""
}

// Observe records the result of the running canary. In any other phase it does nothing.
func (m *Machine) Observe(result fencing.CanaryResult, now time.Time) {
	if m.phase != Running {
		return
	}
	switch m.detail = result.Detail; result.Outcome {
	case fencing.CanaryPassed:
		m.phase = Passed
	case fencing.CanaryNotStarted:
		m.Wait(now)
	default:
		rejected := *m.record
		rejected.Reason, rejected.Probe = result.Reason, result.Probe
		m.phase, m.record = Rejected, &rejected
	}
}

// Status describes the caller's state after an attempt.
type Status struct {
	// Accepted means that the newest revision is the last known good one.
	Accepted bool
	// Invalid means that the newest revision has no valid output.
	Invalid bool
	// HasOutput means that the term has an output, which replaces the one on a canary pod.
	HasOutput bool
}

// Settle ends a canary that is no longer needed. Call it before the intent is written.
func (m *Machine) Settle(status Status) {
	if m.phase == Rejected && !status.Accepted || m.phase == Running {
		return
	}
	if status.Accepted || status.Invalid {
		// Reset the phase. If a revision passed its canary and then became invalid because objects changed, it needs a
		// new canary.
		*m = Machine{revision: m.revision, record: m.record}
	}
	if m.record != nil && status.HasOutput && (status.Accepted || status.Invalid || m.record.Template != m.revision.Hash) {
		m.record = nil
	}
}

// HoldsPod reports whether the canary pod must not receive the fleet's output.
func (m *Machine) HoldsPod() bool { return m.phase == Running || m.phase == Passed }

// IsInProgress reports whether the newest revision has a valid output and awaits a decision.
func (m *Machine) IsInProgress() bool { return m.phase == Waiting || m.HoldsPod() }

// NextAttempt returns when the newest revision should be tried again if nothing else changes. ok is
// false if there is no such time.
func (m *Machine) NextAttempt(now time.Time) (at time.Time, ok bool) {
	if at = now.Add(startBackoff.Initial); m.retryAt.After(at) {
		at = m.retryAt
	}
	return at, m.phase == Waiting || m.phase == Passed
}
