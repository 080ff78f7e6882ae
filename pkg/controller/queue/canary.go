package queue

import (
	"cmp"
	"slices"
	"time"

	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/pkg/controller/build"
)

// HAProxy's check accepts outputs that pods cannot load, and templates that break traffic. A new template, and any
// part of a batch that pods rejected, therefore go to one pod first. See docs/concepts/canary.md.
//
// Once a canary has ended, the next Record effect returns its pod to the intended output. m.record schedules that effect.
//
// A template that fails its canary stays rejected until the operator sets the override annotation to Canary.Refusal. It
// then gets another canary without probes, in which the pod only has to load the output.

// ReasonCanaryFailed means that Ready and Validated are False, because the newest template revision failed
// on the canary pod.
const ReasonCanaryFailed = "CanaryFailed"

// maxUndecidedCanaries is how many canaries of a revision may end without a result on pods that were not
// deleted. The template is then rejected, because it may be what makes the pods crash.
const maxUndecidedCanaries = 3

// runCanary starts the canary of a proposal, or merges it if it needs none.
//
// If the last known good template is lost, the leader cannot tell whether a probe is new. It therefore requires only
// those probes to pass that passed before the change.
// See docs/reference/limits.md#when-the-last-known-good-versions-are-lost.
func (m *Machine) runCanary(ev *evaluation) {
	changesOutput := ev.output.ID.PlanID != m.base.PlanID
	testsTemplate := ev.hasTemplate() && m.latest.Policy.Mode.RunsCanary() && changesOutput
	switch {
	case !testsTemplate && !ev.needsCanary:
		m.merge(ev)
		return
	case m.record == recordWhenIdle:
		m.startRecord() // the pod returns to the intended output afterwards, so that must be recorded
		return
	case m.record == recordFailed:
		m.postpone(ev, "cannot test the changes on a proxy pod: the intent cannot be recorded")
		return
	}

	record := m.newCanaryRecord(ev, testsTemplate)

	// An optional canary is skipped if no pod serves traffic. That is allowed for a new template while the term has no
	// other output to give the pods. For example, the stored inputs are lost and all pods are new.
	isNewTemplate := !slices.Contains(m.Templates(), record.Template)
	isNewTrialTemplate := m.isUpgrading() && len(m.unproven) == 0
	optional := (isNewTemplate || isNewTrialTemplate) && m.intended() == nil
	ev.pending = true
	m.sequence += 2 // the second number is for returning the pod to the intended output
	m.await(StartCanary{
		Job:      ev.job,
		Canary:   record,
		Output:   ev.output,
		Sequence: m.sequence - 1,
		Optional: optional,
		Upgrade:  m.isUpgrading(),
	})
}

// newCanaryRecord describes a proposal's canary for the intent, which has room for only one. A canary that tests only
// objects therefore keeps the template's last canary in Displaced, where OfTemplate finds it. A canary that tests a
// template continues from that revision's last canary, if there is one. During an upgrade, it displaces the canary of
// the other trial template.
func (m *Machine) newCanaryRecord(ev *evaluation, testsTemplate bool) fencing.CanaryRecord {
	record := fencing.CanaryRecord{
		Template:   ev.attempt.Template,
		Generation: m.latest.Policy.Generation,
		Since:      m.now.UTC().Truncate(time.Second),
	}
	record.Displaced = m.canaryOf(m.otherTrialTemplate(record.Template)).Alone()
	switch last := m.canaryOf(record.Template); {
	case !testsTemplate:
		record.OfObjects = true
		record.Displaced = m.canary.OfTemplate()
	case last.IsRejected() && last.Template != record.Template && m.isUpgrading():
		// The operator has overridden the rejection of an edit. The new built-in template is untested, so it still gets a full canary.
	case last.IsRejected():
		record.WithoutProbes = true // only the override gets a rejected template this far
	case last != nil:
		record.WithoutProbes = last.WithoutProbes
		record.Attempts = last.Attempts
		record.Lockout = last.Lockout
	}
	return record
}

func (m *Machine) onCanaryStarted(e CanaryStarted) {
	m.canary = cmp.Or(e.Canary, m.canary)
	switch ev := m.evaluation; {
	case !ev.is(e.Job): // the evaluation has ended in the meantime
		m.record = recordNow // returns the pod to the intended output
	case e.Err != nil:
		m.postpone(ev, "cannot test the changes on a proxy pod: "+e.Err.Error())
	case e.Canary == nil: // the canary was skipped
		m.merge(ev)
	}
}

// onCanaryEnded turns the result of a canary into a verdict. The first rule that applies decides:
//
//  1. If the canary has passed, the batch is merged. An upgrade also needs the pod to stay, because its rollout
//     deletes pods, which then get no traffic to refuse.
//  2. If it did not start or its pod was deleted, the batch is postponed.
//  3. If the pod cannot load the output, and runs the HAProxy branch that checked it, the batch fails.
//  4. Any other load failure postpones the batch. So does any other result of a canary that tests only objects.
//  5. The first trial in which the pod refuses its traffic is repeated, after the changes that have waited for it.
//  6. Any other undecided canary is repeated, up to maxUndecidedCanaries attempts in all.
//  7. Otherwise, the template is rejected.
func (m *Machine) onCanaryEnded(result fencing.CanaryResult) {
	ev := m.evaluation
	if !ev.isCanaryRunning() {
		return
	}

	m.record = recordNow
	noResult := "no result from pod " + m.canary.PodName + ": " + result.Detail
	switch {
	case result.PodDeleted && m.isUpgrading():
		m.postpone(ev, noResult)
	case result.Outcome == fencing.CanaryPassed:
		m.merge(ev)
	case result.Outcome == fencing.CanaryNotStarted, result.PodDeleted:
		m.postpone(ev, noResult)
	case result.Reason == fencing.CanaryLoadFailed && sameHAProxy(result.Version, ev.output):
		m.fail(ev, loadFailure(m.canary.PodName, result.Detail))
	case result.Reason == fencing.CanaryLoadFailed, m.canary.OfObjects:
		m.postpone(ev, noResult)
	case result.Outcome == fencing.CanaryUndecided && result.Reason == fencing.CanaryTrafficRefused:
		m.canary = new(*m.canary) // other goroutines may still read the old one
		m.canary.Lockout = result.Lockout
		m.postpone(ev, m.canary.Describe())
	case result.Outcome == fencing.CanaryUndecided:
		m.repeatOrRejectCanary(ev, result, noResult)
	default:
		m.endEvaluation()
		m.rejectCanary(result)
	}
}

// repeatOrRejectCanary counts an undecided canary, and rejects the template if that was its last attempt.
func (m *Machine) repeatOrRejectCanary(ev *evaluation, result fencing.CanaryResult, why string) {
	// Copy m.canary before changing it, because other goroutines may still read it through an earlier effect or report.
	m.canary = new(*m.canary)
	m.canary.Attempts++
	if m.canary.Attempts < maxUndecidedCanaries {
		m.postpone(ev, why)
		return
	}
	result.Reason = fencing.CanaryNoResult
	m.endEvaluation()
	m.rejectCanary(result)
}

// rejectCanary marks the template of the last canary as rejected. The rejection can be overridden unless that canary
// already ran without probes.
func (m *Machine) rejectCanary(result fencing.CanaryResult) {
	record := *m.canary.OfTemplate()
	record.Reason = result.Reason
	record.Probe = result.Probe
	record.Lockout = result.Lockout
	if !record.WithoutProbes {
		policy := m.latest.Policy
		record.Refusal = policy.overrideFor(policy.refusalID(m.base.Override, record.Template,
			"canary "+string(record.Reason)+" "+record.Probe))
	}

	m.canary = &record
	m.canaryDetail = map[string]string{record.Template: result.Detail}
}

// canaryOf returns the last canary of a template revision, or nil.
func (m *Machine) canaryOf(template string) *fencing.CanaryRecord {
	if template == m.latest.Newest.Template {
		return m.canary.OfRevision(template, m.latest.Newest.Spec)
	}
	return m.canary.OfRevision(template, "")
}

// canaryFailure returns the rejection of the newest template by its canary, or nil if none is in force.
func (m *Machine) canaryFailure() *build.Failure { return m.rejectionOf(m.latest.Newest.Template) }

// rejectionOf returns the rejection of a template revision by its canary, or nil if none is in force.
func (m *Machine) rejectionOf(template string) *build.Failure {
	record := m.canaryOf(template)
	if !record.IsRejected() || m.latest.Policy.overrides(record.Refusal) {
		return nil
	}
	failure := &build.Failure{Reason: ReasonCanaryFailed, Message: record.Describe(), Override: record.Refusal}
	if detail := m.canaryDetail[record.Template]; detail != "" {
		failure.Message += " (" + detail + ")"
	}
	return failure
}

// settleCanary drops m.canary unless it is running or concerns the newest template, which is not yet accepted. It
// runs before each Record, so that one write of the intent both accepts a template and ends its canary.
func (m *Machine) settleCanary() {
	if m.evaluation.isCanaryRunning() || m.intended() == nil {
		return // the pod may still run the canary
	}

	m.canary = m.canaryOf(m.latest.Newest.Template).Alone()

	// If the base works with the same built-in template, the edit is at fault. Its rejection then also applies to other releases.
	if base := m.source(m.base.Template); m.canary.IsRejected() && base != nil && base.Spec != "" {
		m.canary.Spec = m.latest.Newest.Spec
	}
	if m.latest.Newest.Template == m.base.Template {
		m.canary = nil
	}
}
