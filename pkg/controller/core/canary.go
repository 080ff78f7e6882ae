package core

import (
	"time"

	"github.com/holdfast-project/holdfast/internal/fencing"
	"github.com/holdfast-project/holdfast/internal/util/backoff"
	"github.com/holdfast-project/holdfast/pkg/controller/build"
)

// HAProxy's check accepts templates that break traffic, for example by moving a listener. The output of a new
// template therefore goes to one pod first. Until that pod's probes have passed, and after a failure, rounds use
// the intended template. See docs/concepts/canary.md.

// ReasonCanaryFailed means that Ready and Validated are False, because the newest template revision failed
// on the canary pod.
const ReasonCanaryFailed = "CanaryFailed"

var (
	// startBackoff paces the attempts to start a canary, each of which costs a render.
	startBackoff = backoff.Exponential{Initial: 250 * time.Millisecond, Max: 10 * time.Second}
	// undecidedBackoff paces the canaries that follow an Undecided one, each of which costs a reload.
	undecidedBackoff = backoff.Exponential{Initial: time.Second, Max: time.Minute}
)

const (
	// maxObjectWaits bounds how often a canary is postponed so that changed objects are deployed first. Without a
	// limit, a canary would never start in a cluster whose objects keep changing.
	maxObjectWaits = 4
	// maxUndecidedCanaries is how many canaries of a revision may end without a result on pods that were not
	// deleted. The template may be killing them.
	maxUndecidedCanaries = 3
)

// CanaryPhase is the state of the newest template revision.
type CanaryPhase int

const (
	// CanaryUntested means that the revision may be rendered, but an output needs a canary.
	CanaryUntested CanaryPhase = iota
	// CanaryWaiting means that the revision has a valid output, and its next canary has not started yet.
	CanaryWaiting
	// CanaryRunning means that a pod is testing the revision.
	CanaryRunning
	// CanaryPassed means that the revision may be used. The pod keeps its output until the revision is deployed.
	CanaryPassed
	// CanaryRejected means that the revision must not be used.
	CanaryRejected
)

// IsInProgress reports whether the revision has a valid output, and is neither deployed nor rejected yet.
func (p CanaryPhase) IsInProgress() bool { return p != CanaryUntested && p != CanaryRejected }

type canary struct {
	// template is the revision that phase describes.
	template string
	phase    CanaryPhase
	// record is the last trial, which is stored in the intent. It can outlive its revision or come from an earlier
	// term, because its pod may run the tested output until it receives another one.
	record *fencing.Canary
	// detail is the message of the last result. It is not stored.
	detail string
	// output is the revision's last valid output.
	output *build.Output
	// waits counts how often the revision's canary was postponed. retryAt ends the phase CanaryWaiting.
	waits   int
	retryAt time.Time
}

// restoreCanary continues from a predecessor's record, which may be nil. A rejection stays in force, and a canary
// without a result is repeated.
func restoreCanary(record *fencing.Canary) canary {
	c := canary{record: record}
	if last := record.OfTemplate(); last.IsRejected() {
		c.template = last.Template
		c.phase = CanaryRejected
	}
	return c
}

// setRevision resets the phase for another revision or policy. Only the override lifts a rejection.
func (c *canary) setRevision(template string, policy Policy) {
	lifted := c.phase == CanaryRejected && policy.overrides(c.record.OfTemplate().Refusal)
	if template != c.template || lifted || c.phase != CanaryRejected && !policy.runsCanary() {
		c.reset(template)
	}
}

func (c *canary) reset(template string) { *c = canary{template: template, record: c.record} }

func (c *canary) wait(now time.Time, pace backoff.Exponential) {
	c.waits++
	c.phase = CanaryWaiting
	c.retryAt = now.Add(pace.Delay(c.waits))
}

// newestSource returns the newest template, or hides its objects while it may not be used.
func (m *Machine) newestSource() *Source {
	c := &m.canary
	switch {
	case m.in.Newest.Template == m.intended.template:
	case c.phase == CanaryRejected:
		record := c.record.OfTemplate()
		failure := &build.Failure{Reason: ReasonCanaryFailed, Message: record.Describe(), Override: record.Refusal}
		if c.detail != "" {
			failure.Message += " (" + c.detail + ")"
		}
		return &Source{Template: c.template, Failure: failure}
	case c.phase == CanaryRunning, c.phase == CanaryWaiting && m.now.Before(c.retryAt):
		return &Source{Template: c.template, Pending: true}
	}
	return &m.in.Newest
}

// runCanary lets a candidate pass, unless it is the output of a new template that no pod has tested yet.
func (m *Machine) runCanary(r *round) {
	c := &m.canary
	if !r.deploysIfValid() || r.source.Template == m.intended.template || r.candidate.job.output.ID == m.intended.id ||
		c.phase == CanaryPassed || !m.in.Policy.runsCanary() {
		r.candidate.step = stepDone
		return
	}
	// The canary must differ from the deployed output only in the template, or a changed object could fail its
	// probes. If the intended template renders, deploy the current objects with it first.
	changesObjects := r.changesObjects() && c.waits < maxObjectWaits
	if m.hasFallback() && m.blocked == nil && (r.cold || changesObjects || m.podFailure.needsSearch()) {
		m.leaveToCanary(r, false)
		return
	}
	var next fencing.Canary
	if last := c.record.OfTemplate(); last != nil && last.Template == r.source.Template {
		next.WithoutProbes = last.WithoutProbes && !last.IsRejected() || m.in.Policy.overrides(last.Refusal)
		if !last.IsRejected() {
			next.Attempts = last.Attempts
		}
	}
	m.startTrial(r, next)
}

// maySkipCanary reports whether a template may be deployed untested if no pod serves traffic. It may not while the
// intended template could still give a pod something to compare with.
func (m *Machine) maySkipCanary() bool {
	return !m.hasFallback() || m.blocked != nil && !m.blocked.isUndecided()
}

// leaveToCanary ends a round whose output is valid, because its canary has started or has to wait. Another round
// deploys the template once the canary has passed.
func (m *Machine) leaveToCanary(r *round, started bool) {
	m.canary.output = r.candidate.job.output
	m.canary.phase = CanaryRunning
	if !started {
		m.canary.wait(m.now, startBackoff)
	}
	m.templateFailure = nil
	// A failure belongs to an earlier attempt. A timeout stays, because it makes the next round search again.
	if !m.hasFallback() && !m.blocked.isUndecided() {
		m.blocked = nil
	}
	m.endRound(r)
}

func (m *Machine) onCanaryEnded(result fencing.CanaryResult) {
	c := &m.canary
	c.detail = result.Detail
	record := *c.record
	switch {
	case result.Outcome == fencing.CanaryPassed:
		c.phase = CanaryPassed
		return
	case result.Outcome == fencing.CanaryNotStarted:
		c.wait(m.now, startBackoff)
		return
	case result.PodDeleted, result.Reason == fencing.CanaryLoadFailed && !sameHAProxy(result.Version, c.output):
		c.wait(m.now, undecidedBackoff)
		return
	case result.Reason == fencing.CanaryLoadFailed && m.intended.template == "" && m.podFailure == nil:
		// Without an earlier template to compare with, an object may be at fault.
		m.podFailure = &setback{failure: loadFailure(record.PodName, result.Detail)}
		c.reset(c.template)
		return
	case result.Reason == fencing.CanaryLoadFailed && m.isCold() && m.podFailure.needsSearch() && m.blocked != nil:
		// The pods cannot load the earlier template either. An object may be at fault, so the failure is not final.
		m.templateFailure = &setback{failure: loadFailure(record.PodName, result.Detail), retry: m.blocked.retry, seen: m.in.Newest.Objects}
		m.templateFailure.fail(m.now)
		m.templateFailure.raise(later)
		c.reset(c.template)
		return
	case result.Outcome == fencing.CanaryUndecided:
		record.Attempts++
		c.record = &record
		if record.Attempts < maxUndecidedCanaries {
			c.wait(m.now, undecidedBackoff)
			return
		}
		record.Reason = fencing.CanaryNoResult
	default:
		record.Reason = result.Reason
		record.Probe = result.Probe
	}
	if !record.WithoutProbes {
		policy := m.in.Policy
		record.Refusal = policy.overrideFor(policy.refusalID(m.intended.override, "canary "+record.Template+" "+string(record.Reason)+" "+record.Probe))
	}
	c.phase = CanaryRejected
	c.record = &record
}

// settleCanary drops a record that is no longer needed. It runs before each Record effect, so that one write both
// accepts a revision and ends its canary.
func (m *Machine) settleCanary() {
	c := &m.canary
	if c.record != nil && c.record.Search && (m.round == nil || !m.round.onPod) && !m.isCold() {
		c.record = c.record.OfTemplate()
	}
	accepted := m.in.Newest.Template == m.intended.template
	if c.phase == CanaryRejected && !accepted || c.phase == CanaryRunning {
		return
	}
	// A revision that passed its canary and then became invalid, because objects changed, needs a new canary.
	ended := accepted || m.templateFailure != nil || m.intended.template == "" && m.blocked != nil && !m.blocked.isUndecided()
	if ended {
		c.reset(c.template)
	}
	if c.record != nil && !c.record.Search && !m.isCold() && (ended || c.record.Template != c.template) {
		c.record = nil
	}
}

// holdsPod reports whether the pod of the last trial must not receive the intended output yet.
func (m *Machine) holdsPod() bool {
	if r := m.round; r != nil && r.candidate.step == stepLoad && r.candidate.waiting {
		return true
	}
	return m.canary.phase == CanaryRunning || m.canary.phase == CanaryPassed
}
