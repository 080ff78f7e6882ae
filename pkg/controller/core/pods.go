package core

import (
	"maps"
	"regexp"
	"slices"

	"github.com/holdfast-project/holdfast/internal/fencing"
	"github.com/holdfast-project/holdfast/pkg/controller/build"
	"github.com/holdfast-project/holdfast/pkg/controller/fleet"
)

// `haproxy -c` cannot tell whether a pod can load an output, for example because a port is in use. Inputs therefore
// become last known good only with a pod's receipt. If the pods reject an output instead, the machine returns to the
// proven inputs. The next round then loads each of its attempts on one pod, to find the object that is at fault.

// ReasonLoadFailed means that an input is quarantined, or that Validated is False, because the output passed
// `haproxy -c` but the proxy pods could not load it.
const ReasonLoadFailed = "LoadFailed"

// maxUnproven bounds the deployments that wait for a receipt. A receipt for a dropped one proves nothing.
const maxUnproven = 16

// maxAwaitedOutputs bounds the newer outputs whose answers a rejection waits for. Without a limit, steady changes
// would postpone the verdict forever.
const maxAwaitedOutputs = 8

// intend makes the output of a job the intended one. next are its inputs.
func (m *Machine) intend(next deployment, built *job) {
	m.schedule.record = recordNow
	m.schedule.unrecordedSince = earliest(m.schedule.unrecordedSince, built.started)
	m.emit(Decided{Outcome: build.Valid, Took: m.now.Sub(built.started)})
	before := m.intended
	if m.isCold() {
		m.unproven = nil // the pods have rejected them
	}
	sameOutput := before.output != nil && before.id == built.output.ID
	next.output = built.output
	next.id = built.output.ID
	next.sequence = before.sequence
	if !sameOutput {
		m.sequence++
		next.sequence = m.sequence
	}
	m.intended = &next

	switch last := len(m.unproven) - 1; {
	case last < 0 && sameOutput:
		m.proven = &next
	case sameOutput:
		m.unproven[last] = &next
	case len(m.unproven) == maxUnproven:
		// The oldest stays, so that steady changes cannot outrun the answers of slow pods.
		m.unproven = append(slices.Delete(m.unproven, 1, 2), &next)
	default:
		m.unproven = append(m.unproven, &next)
	}
}

func (m *Machine) onPodsReported(pods []fleet.PodResult) {
	// 1. Valid: a pod has returned a receipt.
	var loaded uint64
	for _, pod := range pods {
		loaded = max(loaded, pod.Loaded)
	}
	if m.isCold() && len(m.unproven) > 0 {
		if loaded < m.unproven[0].sequence {
			return
		}
		m.resumeRejected()
	}
	for len(m.unproven) > 0 && m.unproven[0].sequence <= loaded {
		m.proven = m.unproven[0]
		m.unproven = slices.Delete(m.unproven, 0, 1)
		m.recordSoon()
	}
	if len(m.unproven) == 0 {
		if !m.podFailure.needsSearch() {
			m.podFailure = nil
		}
		return
	}

	// 2. Undecided: a Ready pod has yet to answer, or the rejection may be due to another HAProxy version. A pod may
	//    be loading a newer output, which a return to the proven inputs would undo.
	first := m.unproven[0].sequence
	awaited := min(m.intended.sequence, first+maxAwaitedOutputs)
	var failure *build.Failure
	answered := true
	for _, pod := range pods {
		answered = answered && (!pod.Ready || pod.Answered >= awaited)
		if pod.Rejected >= first && (failure == nil || failure.Undecided) {
			failure = loadFailure(pod.Name+" (HAProxy "+pod.Version+")", pod.Message)
			failure.Undecided = !sameHAProxy(pod.Version, m.intended.output)
		}
	}
	if failure == nil {
		return
	}
	if failure.Undecided || !answered {
		failure.Undecided = true
		if m.podFailure == nil {
			m.podFailure = &setback{failure: failure, retry: retry{firstFailedAt: m.now}}
		}
		return
	}

	// 3. Invalid: no pod has loaded the output, and at least one has rejected its content.
	m.returnToProven(failure)
}

// returnToProven makes the proven inputs the intended ones. They get a new intent, like any other output.
func (m *Machine) returnToProven(failure *build.Failure) {
	m.dropRound()
	if !m.podFailure.needsSearch() {
		m.blocked.retryNow()
	}
	m.podFailure = &setback{failure: failure}
	if m.canary.phase.IsInProgress() {
		m.canary.reset(m.canary.template)
	}
	if m.proven.template != m.intended.template {
		m.schedule.inputsOutdated = true // they lack the proven template
		m.emit(Observe{})
	}
	proven := *m.proven
	proven.quarantined = m.quarantineAfterRejection()
	m.sequence++
	proven.sequence = m.sequence
	m.proven = &proven
	m.intended = &proven
	if !m.isCold() {
		m.unproven = nil
		m.emit(Withdraw{})
	}
	m.schedule.nothingToTry = false
	m.recordSoon()
}

// quarantineAfterRejection returns the proven quarantine list, with what the rejected output has shown.
func (m *Machine) quarantineAfterRejection() map[Key]Entry {
	entries := maps.Clone(m.proven.quarantined)
	// A released object may be what the pods cannot load, so its next retry goes to one pod first.
	for key, e := range entries {
		if _, stayed := m.intended.quarantined[key]; !stayed {
			e.Reason = ReasonLoadFailed
			e.RetryDue = true
			entries[key] = e
			m.retries[key] = new(immediately)
		}
	}
	// Omitted objects stay omitted, so that the search on the pod has only one kind of fault to find.
	for key, e := range m.intended.quarantined {
		if e.Accepted == nil && find(m.proven.objects, key) == nil {
			entries[key] = e
		}
	}
	return entries
}

// resumeRejected undoes returnToProven for a term that had no proven output of its own. The rejected output has
// stayed the intent, and a pod has loaded it after all.
func (m *Machine) resumeRejected() {
	m.dropRound()
	m.intended = m.unproven[len(m.unproven)-1]
	m.podFailure = nil
	m.blocked.retryNow()             // the newest template may still be invalid
	m.schedule.inputsOutdated = true // they may lack the intended template
	m.emit(Observe{})
}

// needsSearch reports whether the pods have found an output Invalid. s is Machine.podFailure, and may be nil.
func (s *setback) needsSearch() bool { return s != nil && !s.failure.Undecided }

// loadOnPod loads the candidate on one pod, if its round needs that.
func (m *Machine) loadOnPod(r *round) {
	c := &r.candidate
	if !r.onPod {
		c.step = stepCanary
		return
	}
	if m.canary.phase == CanaryRunning {
		m.canary.reset(m.canary.template) // only one trial can run at a time
	}
	m.startTrial(r, fencing.Canary{Search: true, Displaced: m.canary.record.OfTemplate()})
}

func (m *Machine) onLoadEnded(r *round, result fencing.CanaryResult) {
	c := &r.candidate
	c.waiting = false
	switch {
	case result.Outcome == fencing.CanaryPassed:
		c.step = stepCanary
	case result.Reason != fencing.CanaryLoadFailed || result.PodDeleted || !sameHAProxy(result.Version, c.job.output):
		c.failure = noVerdictFromPod(result.Detail)
	case r.phase == control:
		c.failure = noVerdictFromPod("pod " + m.canary.record.PodName + " cannot load the last known good configuration either: " + result.Detail)
	default:
		r.rejectedByPod = true
		c.failure = loadFailure(m.canary.record.PodName, result.Detail)
		c.needsServed = true
	}
}

func loadFailure(pod, detail string) *build.Failure {
	return &build.Failure{Reason: ReasonLoadFailed, Message: "pod " + pod + " cannot load the configuration: " + detail}
}

func noVerdictFromPod(detail string) *build.Failure {
	return &build.Failure{Undecided: true, Reason: build.ReasonCheckUnknown, Message: "cannot test the changes on a proxy pod: " + detail}
}

// branch matches the major and minor number of an HAProxy version.
var branch = regexp.MustCompile(`^\d+\.\d+`)

// sameHAProxy reports whether a pod's HAProxy is from the same branch as the one that checked an output. Only then
// does the pod's rejection show that an input is at fault.
func sameHAProxy(podVersion string, output *build.Output) bool {
	return branch.FindString(podVersion) == branch.FindString(output.Check.Version)
}
