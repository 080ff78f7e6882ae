package core

import (
	"time"

	"github.com/holdfast-project/holdfast/internal/checkpoint"
	"github.com/holdfast-project/holdfast/internal/ingress"
	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/pkg/controller/build"
)

// Machine holds the state of one leadership term. It is not safe for concurrent use.
type Machine struct {
	// now, in and effects belong to the current call of Step.
	now     time.Time
	in      Observed
	effects []Effect

	// stored is the previous leader's state. It is nil once restore has processed it.
	stored *Stored
	// proven and intended are never nil. Until the term has an output, both are the stored state.
	proven, intended *deployment
	// unproven are the deployments since the proven one, oldest first. The last one is intended, unless
	// the pods have rejected it and the term has no other output.
	unproven []*deployment
	// served is what the fleet served before the term had an output. It is nil until it has been read.
	served *build.Served
	// counter is the source of job IDs, and sequence that of the outputs' sequence numbers.
	counter, sequence uint64

	// round is the evaluation of one snapshot of the inputs, or nil.
	round  *round
	canary canary

	// retries schedules the next attempt of each quarantined object.
	retries map[Key]*retry
	// templateFailure is the failure of a newest template that is not the intended one.
	templateFailure *setback
	// blocked is set while the newest objects have no usable output.
	blocked *setback
	// podFailure is set while pods reject an output. See pods.go.
	podFailure *setback

	schedule schedule
}

// schedule says which effect may be next.
type schedule struct {
	// waiting means that a blocking effect has not been answered yet.
	waiting bool
	// inputsOutdated means that no round may start before the next Observed event.
	inputsOutdated bool
	// nothingToTry means that planRound has found no work, and that nothing has changed since. Planning compares
	// all objects, so it is not repeated for every receipt.
	nothingToTry bool
	// retriesSkipped means that the last round postponed due retries for other changes.
	retriesSkipped bool
	record         recordState
	// unrecordedSince is when work began on the oldest output that is not recorded, or zero if there is none.
	unrecordedSince time.Time
}

type recordState int

const (
	// recordWhenIdle means that the stored inputs or the canary may have changed.
	recordWhenIdle recordState = iota
	// recordNow means that there is a new intended output.
	recordNow
	recorded
	recordFailed
)

// deployment is a set of inputs with its output. It is never modified.
type deployment struct {
	// template is the hash of the template revision. It is empty if that is not known.
	template string
	objects  render.Snapshot
	// versions has, for each watched resource, the resourceVersion up to which every object is either
	// accepted or quarantined. It is nil if it is not known which objects the fleet serves. versioned
	// are the objects that it was computed from.
	versions    map[string]uint64
	versioned   render.Snapshot
	quarantined map[Key]Entry
	// override is the last value of the override annotation that was used.
	override string

	// output is nil for the state that was restored from the previous leader. id is set even then.
	output *build.Output
	id     checkpoint.OutputID
	// sequence is the sequence number of output. A receipt for it or a later number proves these inputs.
	sequence uint64
}

// job is one output while it is being built.
type job struct {
	id      JobID
	attempt build.Attempt
	started time.Time
	// output is set once the attempt has been rendered.
	output *build.Output
}

// New returns a machine that continues from a predecessor's state. Pass the zero value if there is none.
func New(stored Stored) *Machine {
	restored := &deployment{
		template: stored.Template, versions: stored.ResourceVersions, quarantined: map[Key]Entry{},
		override: stored.Override, id: stored.Output,
	}
	for _, e := range stored.Quarantined {
		restored.quarantined[e.Key] = e
	}
	return &Machine{
		stored: &stored, proven: restored, intended: restored, canary: restoreCanary(stored.Canary),
		retries: map[Key]*retry{},
	}
}

// Step advances the machine by one event, and returns the effects to run, in order.
func (m *Machine) Step(now time.Time, event Event) []Effect {
	m.now = now
	m.effects = nil
	switch event.(type) {
	case Recorded, PodsReported:
	default:
		m.schedule.nothingToTry = false
	}
	switch e := event.(type) {
	case Observed:
		m.onObserved(e)
	case Rendered:
		m.schedule.waiting = false
		m.onBuilt(e.Job, e.Result)
	case Checked:
		m.onBuilt(e.Job, e.Result)
	case TableRendered:
		m.schedule.waiting = false
		m.onTableRendered(e)
	case ServedRead:
		m.schedule.waiting = false
		m.onServedRead(e)
	case TrialStarted:
		m.schedule.waiting = false
		m.onTrialStarted(e)
	case TrialEnded:
		m.onTrialEnded(e.Result)
	case Recorded:
		m.schedule.waiting = false
		m.onRecorded(e.Err)
	case PodsReported:
		m.onPodsReported(e.Pods)
	}
	if !m.schedule.waiting {
		m.advance()
	}
	return m.effects
}

// advance emits the most urgent blocking effect, if there is one.
func (m *Machine) advance() {
	m.restore()
	if m.schedule.record != recordNow {
		m.advanceCandidate()
	}
	pending := m.schedule.record == recordWhenIdle || m.schedule.record == recordNow
	if pending && !m.schedule.waiting {
		m.record()
	}
}

func (m *Machine) emit(effect Effect) { m.effects = append(m.effects, effect) }

// await emits a blocking effect.
func (m *Machine) await(effect Effect) {
	m.schedule.waiting = true
	m.emit(effect)
}

func (m *Machine) onObserved(in Observed) {
	changed := in.Newest.Template != m.in.Newest.Template || in.Policy != m.in.Policy
	m.in = in
	m.schedule.inputsOutdated = false
	m.recordSoon()
	if changed {
		m.dropRound()
		m.templateFailure = nil
		m.blocked.retryNow()
		m.blocked.outdate()
		m.podFailure.outdate()
		m.canary.setRevision(in.Newest.Template, in.Policy)
	}
	if r := m.round; r != nil {
		r.overtaken = true
		m.yieldToNewChanges(r)
	}
}

// restore derives the accepted objects from the predecessor's state, as soon as objects are available.
func (m *Machine) restore() {
	source := m.in.Previous
	switch {
	case m.stored == nil, source != nil && source.Pending:
		return
	case source.loaded():
	case m.in.Newest.Template != "" && m.in.Newest.loaded():
		source = &m.in.Newest
	default:
		return
	}
	restored := *m.intended
	restored.objects = render.Snapshot{render.DocumentResource: {Objects: m.stored.HTTPResources}}
	for resource, kind := range source.Objects {
		accepted := restored.objects[resource]
		for _, o := range kind.Objects {
			version, numeric := resourceVersion(o)
			e, quarantined := restored.quarantined[render.KeyOf(resource, o)]
			if !quarantined && numeric && version <= restored.versions[resource] {
				accepted.Objects = append(accepted.Objects, o)
			} else if e.Accepted != nil {
				accepted.Objects = append(accepted.Objects, e.Accepted)
			}
		}
		restored.objects[resource] = accepted
	}
	m.proven = &restored
	m.intended = &restored
	m.stored = nil
}

// source returns the newest objects for a template revision, or nil if they are not available.
func (m *Machine) source(template string) *Source {
	for _, s := range []*Source{&m.in.Newest, m.in.Previous} {
		if s.loaded() && s.Template == template {
			return s
		}
	}
	return nil
}

// isCold reports whether the term has no output of its own.
func (m *Machine) isCold() bool { return m.intended.output == nil }

// currentlyServed returns the baseline of the gate, or nil if it has yet to be read. The intended output
// has itself passed the gate, so it can stand in for the proven one.
func (m *Machine) currentlyServed() *build.Served {
	if output := m.intended.output; output != nil {
		return &build.Served{Table: output.Table, Certificates: output.Ingresses.ServedCertificates}
	}
	return m.served
}

// newJob completes an attempt with what the machine knows about the fleet. validated are further
// outputs whose check the attempt may inherit.
func (m *Machine) newJob(attempt build.Attempt, validated ...*build.Output) *job {
	attempt.Intended = m.intended.output
	attempt.Served = m.currentlyServed()
	attempt.Reserved = m.in.Reserved
	attempt.Certificates = m.certificates()
	attempt.Validated = append([]*build.Output{m.intended.output}, validated...)
	m.counter++
	return &job{id: JobID(m.counter), attempt: attempt, started: m.now}
}

func (m *Machine) certificates() (certificates ingress.ServedCertificates) {
	if served := m.currentlyServed(); served != nil {
		return served.Certificates
	}
	return certificates
}

// onBuilt handles the result of a render or of a check.
func (m *Machine) onBuilt(id JobID, result build.Result) {
	r := m.round
	if r == nil || !r.candidate.job.is(id) {
		return
	}
	j := r.candidate.job
	checked := j.output
	j.output = result.Output
	if j.isChecking() {
		m.emit(Check{Job: j.id, Attempt: j.attempt, Output: j.output})
		return
	}
	r.onCandidateBuilt(checked, result)
}

func (j *job) is(id JobID) bool { return j != nil && j.id == id }

func (j *job) isChecking() bool { return j != nil && j.output != nil && j.output.Check == nil }

// recordSoon asks for a Record effect when there is nothing more urgent to do.
func (m *Machine) recordSoon() {
	if m.schedule.record != recordNow {
		m.schedule.record = recordWhenIdle
	}
}

func (m *Machine) record() {
	m.settleCanary()
	m.schedule.record = recorded
	m.await(Record{Output: m.intended.output, Sequence: m.intended.sequence, Inputs: m.Stored(), Objects: m.intended.objects, HoldsPod: m.holdsPod()})
}

func (m *Machine) onRecorded(err error) {
	s := &m.schedule
	if err == nil {
		s.unrecordedSince = time.Time{}
		return
	}
	s.unrecordedSince = earliest(s.unrecordedSince, m.now)
	if s.record == recorded {
		s.record = recordFailed
	}
}
