package core

import (
	"cmp"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/internal/util/backoff"
	"github.com/holdfast-project/holdfast/pkg/controller/build"
)

// step is the next thing that a candidate has to pass.
type step int

const (
	stepRender step = iota
	stepCheck
	stepGate
	stepPod
)

// postponeBackoff paces a batch that cannot be tried, for example because no pod is available for its canary.
var postponeBackoff = backoff.Exponential{Initial: 250 * time.Millisecond, Max: 10 * time.Second}

// flight is a batch while it is being tried.
type flight struct {
	batch
	started time.Time
	step    step
	// pending means that the result of step has been asked for.
	pending bool
	// job and attempt are those of the last render, and output is its result.
	job     JobID
	attempt build.Attempt
	output  *build.Output
	// omitted are the objects that were taken out of the candidate. They are held if it passes.
	omitted map[Key]omission
	// guesses counts the unverified objects that were left out although no error named them.
	guesses int
	// overridden means that the operator's override has lifted a refusal of the gate.
	overridden bool
	// overtaken means that newer inputs were observed during the flight.
	overtaken bool
	// suspect is set if the flight tries the base alone, to find out whether that change is at fault.
	suspect *suspect
}

func (f *flight) is(job JobID) bool { return f != nil && f.job == job }

// isOnPod reports whether a pod is trying the candidate. f may be nil.
func (f *flight) isOnPod() bool { return f != nil && f.step == stepPod && f.pending }

func (f *flight) moveTo(next step) {
	f.step = next
	f.pending = false
}

func (m *Machine) start(b batch) {
	f := &flight{batch: b, started: m.now, omitted: map[Key]omission{}}
	f.onPod = b.onPod || m.rejected
	for _, key := range b.keys {
		if c := m.changes[key]; c != nil {
			f.onPod = f.onPod || c.hold.hasReason(ReasonLoadFailed)
		}
	}
	if b.hasTemplate() {
		m.template.begin()
	}
	m.flight = f
}

// endFlight ends the flight after a result.
func (m *Machine) endFlight() {
	f := m.flight
	m.flight = nil
	m.record = max(m.record, recordWhenIdle)
	if f.overtaken && len(m.queue) == 0 {
		m.observeAgain(m.now.Sub(f.started))
	}
}

// abandonFlight ends the flight and the rescue, if there is one, without a verdict.
func (m *Machine) abandonFlight() {
	f := m.flight
	m.flight = nil
	m.rescues = nil
	m.cause = nil
	switch {
	case f == nil:
		return
	case f.step == stepCheck:
		m.emit(CancelCheck{Job: f.job})
	case f.step == stepPod:
		m.record = recordNow // releases the pod
	}
	if f.onPod {
		m.requeue(f)
	}
}

// requeue returns the changes of a flight to the queue. Call syncChanges afterwards.
func (m *Machine) requeue(f *flight) {
	switch {
	case f.suspect != nil:
		m.enqueue(f.suspect.owner(), f.suspect.batch)
	case f.kind != rescue:
		m.enqueue(f.owner(), f.batch)
	}
}

// postpone ends a flight that cannot get a verdict now, through no fault of its changes.
func (m *Machine) postpone(f *flight, why string) {
	if f.kind == rescue {
		m.fail(f, &build.Failure{Undecided: true, Reason: build.ReasonCheckUnfinished, Message: why})
		return
	}
	m.endFlight()
	f.waits++
	f.notBefore = m.now.Add(postponeBackoff.Delay(f.waits))
	m.requeue(f)
	m.syncChanges()
}

func (m *Machine) runStep(f *flight) {
	switch f.step {
	case stepRender:
		m.render(f)
	case stepCheck:
		f.pending = true
		m.emit(Check{Job: f.job, Attempt: f.attempt, Output: f.output})
	case stepGate:
		m.runGate(f)
	case stepPod:
		m.runOnPod(f)
	}
}

func (m *Machine) render(f *flight) {
	source := m.source(cmp.Or(f.template, m.base.Template))
	if !source.loaded() {
		m.abandonFlight()
		m.syncChanges()
		m.observeAgain(0)
		return
	}
	objects := m.candidate(f, source.Objects)
	if m.currentlyServed() == nil && m.needsServed(objects) {
		m.await(ReadServed{Canary: m.canary})
		return
	}
	f.attempt = m.attempt(source.Template, objects)
	f.attempt.Changes = m.changesToCount(objects)
	f.attempt.Searching = f.kind == ordinary && f.size() > 1
	if !m.doubtsChecks(f) {
		f.attempt.Validated = []*build.Output{m.base.output, m.checked}
	}
	m.jobs++
	f.job = m.jobs
	f.pending = true
	m.await(Render{Job: f.job, Attempt: f.attempt})
}

// changesToCount returns the differences between the base and a candidate that need room. An unverified Ingress counts
// as new. Other unverified objects do not count, so that a full fleet loses no renewed certificate.
func (m *Machine) changesToCount(objects render.Snapshot) (changes []render.Change) {
	for _, c := range objects.Diff(m.base.Objects) {
		if IsStub(c.Old) && c.New != nil {
			if m.changes[c.Key] == nil && c.New.GetKind() != "Ingress" {
				continue
			}
			c.Old = nil
		}
		changes = append(changes, c)
	}
	return changes
}

// needsServed reports whether a render needs to know what the fleet serves, because the base is lost, or because
// a held Secret may have a served certificate.
func (m *Machine) needsServed(objects render.Snapshot) bool {
	for _, kind := range objects {
		if slices.ContainsFunc(slices.Concat(kind.Held, kind.Waiting), func(o *Object) bool { return o.GetKind() == "Secret" }) {
			return true
		}
	}
	return m.isBaseLost()
}

// doubtsChecks reports whether the flight has to show that checks finish, and therefore must not skip its own.
func (m *Machine) doubtsChecks(f *flight) bool {
	return f.suspect != nil && f.suspect.failure.Undecided || m.blocked.hasReason(build.ReasonCheckUnfinished)
}

func (m *Machine) changesKnownTemplate(f *flight) bool {
	return f.hasTemplate() && m.base.Template != ""
}

// attempt adds what the machine knows about the fleet to a set of inputs.
func (m *Machine) attempt(template string, objects render.Snapshot) build.Attempt {
	attempt := build.Attempt{Template: template, Objects: objects, Intended: m.intended(), Served: m.currentlyServed(), Reserved: m.in.Reserved}
	if attempt.Served != nil {
		attempt.Certificates = attempt.Served.Certificates
	}
	return attempt
}

// candidate returns the base plus a batch. It is built by undoing all other changes in the cluster's objects, so it
// never has a stub, or an Ingress or a Secret that is known to be deleted.
func (m *Machine) candidate(f *flight, cluster render.Snapshot) render.Snapshot {
	undone := map[Key]*Object{}
	held := sets.KeySet(f.omitted)
	tried := sets.New(f.keys...).Difference(held)
	for key, c := range m.changes {
		switch {
		case m.base.Objects == nil: // any object may be served
		case c.Old == nil && render.IsCritical(c.New):
		case !tried.Has(key):
			undone[key] = c.Old
		case f.kind == removal:
			undone[key] = nil
		}
		if c.hold != nil {
			held.Insert(key)
		}
	}
	for key, o := range f.omitted {
		if o.extent != onlyChange {
			undone[key] = nil
		}
	}
	objects := cluster.With(undone)
	for resource, kind := range objects {
		kind.Waiting, kind.Held = partition(kind.Held, func(o *Object) bool { return held.Has(render.KeyOf(resource, o)) })
		objects[resource] = kind
	}
	return objects
}

// onBuilt handles the result of a render or of a check.
func (m *Machine) onBuilt(job JobID, result build.Result) {
	f := m.flight
	if !f.is(job) {
		return
	}
	f.output = result.Output
	f.moveTo(stepRender)
	switch {
	case result.NeedsServed:
		m.await(ReadServed{Canary: m.canary})
	case result.Failure != nil:
		if !m.omit(f, result.Failure) {
			m.fail(f, m.offerOverride(f, result.Failure))
		}
	case f.output.Check == nil:
		f.moveTo(stepCheck)
	default:
		m.checked = f.output
		f.moveTo(stepGate)
	}
}
