package core

import (
	"errors"
	"time"

	"github.com/holdfast-project/holdfast/internal/fencing"
	"github.com/holdfast-project/holdfast/internal/routing"
	"github.com/holdfast-project/holdfast/pkg/controller/build"
	"github.com/holdfast-project/holdfast/pkg/controller/fleet"
)

// step is the next thing that a candidate has to pass. A candidate that fails a step skips the rest, and
// the round then chooses the next one.
type step int

const (
	// stepBuild renders the output and runs `haproxy -c`.
	stepBuild step = iota
	// stepGate compares the output with what is served. See gate.go.
	stepGate
	// stepLoad loads the output on one pod, in a search for an object that pods reject. See pods.go.
	stepLoad
	// stepCanary tries a new template on one pod. See canary.go.
	stepCanary
	// stepDone passes the outcome to the round.
	stepDone
)

// candidate is the current attempt of a round.
type candidate struct {
	step step
	// job is nil until the render has been requested.
	job *job
	// failure is set if step has failed.
	failure *build.Failure
	// waiting means that the result of step is pending. needsServed means that step needs Machine.served.
	waiting, needsServed bool
	// reference is the answer to the gate's RenderTable.
	reference *TableRendered
	// overridden is the ID of the refusal that the operator's override has lifted, if any.
	overridden string
	// validated is the round's last output that HAProxy accepted.
	validated *build.Output
	// timedOut is the output whose check has timed out, if the term has none of its own. The search may hold back a
	// Secret that the pods already serve, so its certificates are remembered.
	timedOut *build.Output
}

// advanceCandidate takes the candidate through its steps, and starts the next one when it ends. It stops at the
// first blocking effect.
func (m *Machine) advanceCandidate() {
	for !m.schedule.waiting {
		if m.round == nil && !m.schedule.nothingToTry {
			m.round = m.planRound()
			m.schedule.nothingToTry = m.round == nil
		}
		r := m.round
		if r == nil || r.candidate.waiting {
			break
		}
		c := &r.candidate
		switch {
		case c.needsServed && m.currentlyServed() == nil:
			m.await(ReadServed{Canary: m.canary.record})
		case c.failure != nil, c.step == stepDone:
			m.finishCandidate(r)
		case c.step == stepBuild:
			m.renderCandidate(r)
		case !r.deploysIfValid() && (!r.onPod || r.restoring || r.phase == undoDeletions):
			c.step = stepDone // no pod will see this output
		case c.step == stepGate:
			m.runGate(r)
		case c.step == stepLoad:
			m.loadOnPod(r)
		default:
			m.runCanary(r)
		}
		if m.schedule.record == recordNow && !m.schedule.waiting {
			m.record()
		}
	}
}

func (m *Machine) renderCandidate(r *round) {
	c := &r.candidate
	if r.phase == control {
		c.job = m.newJob(build.Attempt{Template: m.intended.template, Objects: m.intended.objects})
		c.job.output = m.intended.output
		c.step = stepLoad
		return
	}
	c.job = m.newJob(build.Attempt{
		Template:    r.source.Template,
		Objects:     r.source.Objects.With(r.attemptHeld()),
		Changes:     r.attemptChanges(),
		NewTemplate: r.newTemplate && (!r.cold || m.hasFallback()),
		Searching:   r.searching() && r.phase != confirm,
	}, c.validated, m.canary.output)
	c.waiting = true
	m.await(Render{Job: c.job.id, Attempt: c.job.attempt})
}

// onCandidateBuilt handles the result of stepBuild. checked is the output that was checked, or nil.
func (r *round) onCandidateBuilt(checked *build.Output, result build.Result) {
	c := &r.candidate
	c.waiting = false
	c.failure = result.Failure
	c.needsServed = result.NeedsServed
	switch {
	case result.Output != nil:
		c.validated = result.Output
		c.step = stepGate
	case result.Failure != nil && !r.newTemplate && !result.Failure.Undecided:
		c.needsServed = true // for the search
	case r.cold && r.bisectsUndecided && checked != nil:
		c.timedOut = checked
		c.needsServed = true
	}
}

func (m *Machine) onServedRead(e ServedRead) {
	if e.Err == nil {
		m.served = &e.Served
		return
	}
	if r := m.round; r != nil {
		r.fail(&build.Failure{Undecided: true, Reason: ReasonWouldRemoveRoutes, Message: "cannot tell which routes are being served: " + e.Err.Error()})
		m.rejectRound(r)
	}
}

func (m *Machine) onTableRendered(e TableRendered) {
	if r := m.round; r != nil && r.candidate.job.is(e.Job) {
		r.candidate.waiting = false
		r.candidate.reference = &e
	}
}

// runGate gathers what the gate needs, and then applies it.
func (m *Machine) runGate(r *round) {
	c := &r.candidate
	question := r.question()
	if question.isTrivial() {
		c.step = stepLoad
		return
	}
	served := m.currentlyServed()
	if served == nil {
		c.needsServed = true
		return
	}
	question.served = served.Table
	if reference, ok := m.referenceFor(r, question.withEndpoints(m.in.Endpoints)); ok && c.reference == nil {
		c.waiting = true
		m.await(RenderTable{Job: c.job.id, Attempt: m.newJob(reference).attempt})
		return
	}
	if c.reference != nil {
		question.reference = c.reference.Table
	}
	for _, refusal := range gate(question.withEndpoints(m.in.Endpoints), m.in.Policy) {
		id := m.in.Policy.refusalID(m.intended.override, refusal.subject)
		if !r.deploysIfValid() || !m.in.Policy.overrides(id) {
			c.failure = &build.Failure{Reason: ReasonWouldRemoveRoutes, Message: refusal.message, Override: m.in.Policy.overrideFor(id)}
			c.failure.DependsOnStreams = len(question.output.Services) > 0
			return
		}
		c.overridden = id
	}
	c.step = stepLoad
}

// referenceFor returns the attempt whose table the gate needs as question.reference. ok is false if it needs none.
func (m *Machine) referenceFor(r *round, q question) (_ build.Attempt, ok bool) {
	switch {
	case q.newTemplate:
		previous := m.source(m.intended.template)
		if previous == nil {
			return build.Attempt{}, false
		}
		return build.Attempt{Template: previous.Template, Objects: previous.Objects.With(r.attemptHeld())}, true
	case q.unrecorded || routing.Lost(q.served, q.output.Table).IsEmpty():
		return build.Attempt{}, false
	case q.cold:
		held := r.attemptHeld()
		for key := range q.omitted {
			held[key] = r.displaced[key]
			if held[key] == nil {
				delete(held, key)
			}
		}
		return build.Attempt{Template: r.source.Template, Objects: r.source.Objects.With(held)}, true
	}
	return build.Attempt{Template: m.intended.template, Objects: m.intended.objects.With(q.omitted)}, true
}

// startTrial asks to apply the candidate to one pod. The intent must be up to date first, because the pod goes
// back to the intended output afterwards.
func (m *Machine) startTrial(r *round, record fencing.Canary) {
	if m.schedule.record == recordWhenIdle {
		m.record()
		return
	}
	c := &r.candidate
	c.waiting = true
	if m.schedule.record == recordFailed {
		m.onTrialStarted(TrialStarted{Job: c.job.id, Err: errors.New("the intent cannot be recorded")})
		return
	}
	record.Template = c.job.attempt.Template
	record.Generation = m.in.Policy.Generation
	record.Since = m.now.UTC().Truncate(time.Second)
	// The second number is for returning the pod to the intended output.
	m.sequence += 2
	m.await(StartTrial{Job: c.job.id, Canary: record, Output: c.job.output, Sequence: m.sequence - 1})
}

func (m *Machine) onTrialStarted(e TrialStarted) {
	if e.Err == nil {
		m.canary.record = &e.Canary
	}
	r := m.round
	if r == nil || !r.candidate.job.is(e.Job) {
		m.recordSoon() // releases the pod
		return
	}
	c := &r.candidate
	switch {
	case c.step == stepLoad && e.Err != nil:
		c.waiting = false
		c.failure = noVerdictFromPod(e.Err.Error())
	case c.step == stepLoad:
	case errors.Is(e.Err, fleet.ErrNothingServed) && m.maySkipCanary():
		c.waiting = false
		c.step = stepDone
	default:
		m.leaveToCanary(r, e.Err == nil)
	}
}

func (m *Machine) onTrialEnded(result fencing.CanaryResult) {
	m.recordSoon()
	if r := m.round; r != nil && r.candidate.step == stepLoad && r.candidate.waiting {
		m.onLoadEnded(r, result)
	} else if m.canary.phase == CanaryRunning {
		m.onCanaryEnded(result)
	}
}

// finishCandidate passes the candidate's outcome to the round, which chooses the next attempt or ends.
func (m *Machine) finishCandidate(r *round) {
	c := &r.candidate
	if c.timedOut != nil {
		m.served = m.served.WithCertificatesOf(c.timedOut)
	}
	var served *routing.Table
	if s := m.currentlyServed(); s != nil {
		served = s.Table
	}
	if c.failure == nil {
		r.search.nearlyFull = c.job.output.NearlyFull
	}
	r.observe(c.failure, served)
	switch r.phase {
	case succeeded:
		m.acceptRound(r)
	case failed:
		m.rejectRound(r)
	default:
		*c = candidate{validated: c.validated}
	}
}

// question describes the candidate for the gate.
func (r *round) question() question {
	q := question{
		output: r.candidate.job.output, newTemplate: r.newTemplate, cold: r.cold, unrecorded: r.unrecorded,
		unknownTemplate: r.unknownTemplate, omitted: map[Key]*Object{},
	}
	for key, revision := range r.attemptHeld() {
		failure := r.failures[key]
		switch displaced := r.displaced[key]; {
		case r.newTemplate && failure != nil && failure.Reason != build.ReasonCapacityExceeded:
			q.rejected = append(q.rejected, key)
		case displaced != nil && revision != displaced && !r.selfInflicted.Has(key.Namespace):
			q.omitted[key] = revision
		case revision == nil && r.cold && r.mayBeServed(key, failure):
			q.omitted[key] = nil
		}
	}
	return q
}

// mayBeServed reports whether the gate must protect an unknown earlier revision of an omitted object. It need
// not if the object has changed and is at fault, because that harms only its owner. That includes an object whose
// check times out although the base's does not, which would otherwise freeze the fleet.
func (r *round) mayBeServed(key Key, failure *build.Failure) bool {
	if r.phase == withoutNewest {
		// A pod loads this attempt only if the object that is being tried is at fault.
		return r.unrecorded || key != r.queue[0].key
	}
	return r.unrecorded || failure != nil && isEndpoints(r.changes[key].New)
}
