package core

import (
	"cmp"
	"slices"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/fencing"
	"github.com/holdfast-project/holdfast/pkg/controller/build"
)

// suspect is a batch of one change that has failed. It is never modified.
type suspect struct {
	batch
	failure *build.Failure
	// tried is the revision that has failed. It is nil for a deletion and for the template.
	tried *Object
}

// fail ends a flight whose candidate has failed a step.
func (m *Machine) fail(f *flight, failure *build.Failure) {
	defer m.syncChanges()
	m.endFlight()
	m.emit(Decided{Outcome: failure.Outcome(), Took: m.now.Sub(f.started)})
	if f.kind == rescue {
		m.failRescue(f, failure)
		return
	}
	m.cause = failure
	b := batch{template: f.template, onPod: f.onPod}
	_, b.keys = partition(f.keys, func(key Key) bool { return m.changes[key] != nil })
	switch {
	case f.kind == removal, b.size() == 0:
	case b.size() < f.size():
		m.enqueue(b.owner(), b) // the change at fault may have been undone
	case b.size() > 1:
		m.enqueue(b.owner(), m.split(b, failure.Suspects)...)
	default:
		s := &suspect{batch: b, failure: failure}
		if !b.hasTemplate() {
			s.tried = find(f.attempt.Objects, b.keys[0])
		}
		if m.isBaseChecked() && !isCostly(failure) {
			m.blame(s)
			return
		}
		m.start(batch{kind: rescue, onPod: failure.Reason == ReasonLoadFailed})
		m.flight.suspect = s
	}
}

// blame holds a change that has failed on a base that works.
func (m *Machine) blame(s *suspect) {
	switch {
	case !s.hasTemplate():
		m.holdChange(s.keys[0], s.tried, s.failure)
	case s.failure.Reason == ReasonLoadFailed && m.canaryOf(s.template) != nil:
		m.rejectCanary(fencing.CanaryResult{Reason: fencing.CanaryLoadFailed, Detail: s.failure.Message})
	default:
		m.template = m.template.after(s.failure, m.now)
	}
}

// holdChange holds the change of an object. Call syncChanges afterwards, which finds out if tried is outdated.
func (m *Machine) holdChange(key Key, tried *Object, failure *build.Failure) {
	c := cmp.Or(m.changes[key], &change{since: m.now})
	m.changes[key] = c
	if c.New != tried || c.isUntried() { // avoids hashing thousands of unchanged refusals again
		c.New = tried
		c.failed = ContentHash(tried)
	}
	c.hold.begin()
	c.hold = c.hold.after(failure, m.now)
	if tried != nil && isGone(c.Change) {
		m.enqueue(key.Namespace, batch{kind: removal, keys: []Key{key}})
	}
}

// merge makes a candidate that has passed all steps the base.
func (m *Machine) merge(f *flight) {
	m.endFlight()
	m.emit(Decided{Outcome: build.Valid, Took: m.now.Sub(f.started)})
	before := m.intended()
	next := &version{output: f.output, sequence: m.base.sequence, Inputs: Inputs{
		Template: f.attempt.Template, Objects: f.attempt.Objects, Override: m.base.Override, PlanID: f.output.ID.PlanID,
	}}
	if f.overridden {
		next.Override = m.in.Policy.Override
	}
	m.base = next
	m.rescues = nil
	m.cause = nil
	m.blocked = nil
	m.rejected = m.rejected && !f.isOnPod()
	m.otherRelease = false

	m.wakeHeld(f)
	for _, key := range f.keys {
		if _, omitted := f.omitted[key]; !omitted && f.kind != removal {
			delete(m.changes, key)
		}
	}
	for _, key := range sortedKeys(f.omitted) {
		m.holdChange(key, f.omitted[key].tried, f.omitted[key].failure)
	}
	switch {
	case f.suspect == nil:
	case len(f.omitted) > 0:
		m.requeue(f) // the base was at fault
	default:
		m.blame(f.suspect)
	}
	m.syncChanges()

	if len(m.queue) == 0 {
		m.mainTurns = 0
		m.installing = false
	}
	if !m.installing {
		m.unrecordedSince = earliest(m.unrecordedSince, f.started)
		m.intend(before)
	}
}

// wakeHeld schedules the retries of the held changes that a merged batch may have fixed.
func (m *Machine) wakeHeld(f *flight) {
	edited := sets.New[string]()
	for _, c := range f.attempt.Changes {
		if isEdit(c) {
			edited.Insert(c.Key.Namespace)
			m.template.wakeIfCheap()
		}
	}
	if f.hasTemplate() {
		m.template = nil
		m.queue = slices.DeleteFunc(m.queue, batch.hasTemplate)
	}
	for key, c := range m.changes {
		switch {
		case f.hasTemplate():
			c.edit()
		// Cluster-scoped objects and HTTP resources have no namespace, and can affect all.
		case edited.HasAny(key.Namespace, ""), len(edited) > 0 && c.hold.lacksRoom():
			c.hold.wakeIfCheap()
		}
	}
}
