package queue

import (
	"cmp"
	"slices"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/internal/util/sliceutil"
	"github.com/holdfast-project/holdfast/pkg/controller/build"
)

// This file acts on the result of an evaluation. A batch that passes is merged. One that fails is split until a single
// change is left, the suspect. That change is held once the base is known to work without it.

// suspect is a batch of one change that has failed. It is never modified.
type suspect struct {
	batch
	failure *build.Failure
	// tried is the revision that has failed. It is nil for a deletion and for the template.
	tried *Object
}

// fail ends an evaluation whose proposal has failed a step.
// An ordinary batch is narrowed down to the change at fault: it is retried if some of its changes no longer exist,
// split if it has several, and otherwise passed to failSingle. A fallback batch, which tests or repairs the base, is left
// to failFallback. A failed removal batch (see holdChange) is dropped, so the old object stays in the base.
func (m *Machine) fail(ev *evaluation, failure *build.Failure) {
	defer m.syncChanges()
	m.endEvaluation()
	m.emit(Decided{Outcome: failure.Outcome(), Took: m.now.Sub(ev.started)})
	if ev.kind == fallback {
		m.failFallback(ev, failure)
		return
	}

	m.cause = failure
	b := batch{template: ev.template, needsCanary: ev.needsCanary}
	b.keys, _ = sliceutil.Partition(ev.keys, func(key Key) bool { return m.changes[key] != nil })
	if ev.kind == removal || b.size() == 0 {
		return
	}

	switch {
	case b.size() < ev.size():
		m.enqueue(b.owner(), b) // the change at fault may have been undone
	case b.size() > 1:
		m.enqueue(b.owner(), m.split(b, failure.Suspects)...)
	default:
		m.failSingle(ev, b, failure)
	}
}

// failSingle holds the only change of a failed batch, or first tries the base alone if the change may not be at fault.
// That is the case if the base is not known to work, or if the failure is costly: a timeout or a failed reload. For
// example, every check times out on an overloaded node. If the base then passes, settleChanges holds the change.
func (m *Machine) failSingle(ev *evaluation, b batch, failure *build.Failure) {
	s := &suspect{batch: b, failure: failure}
	if !b.hasTemplate() {
		s.tried = find(ev.attempt.Objects, b.keys[0])
	}
	if m.isBaseChecked() && !isCostly(failure) {
		m.blame(s)
		return
	}
	m.start(batch{kind: fallback, needsCanary: failure.Reason == ReasonLoadFailed})
	m.evaluation.suspect = s
}

// blame holds a change that has failed on a base that works.
func (m *Machine) blame(s *suspect) {
	switch {
	case !s.hasTemplate():
		m.holdChange(s.keys[0], s.tried, s.failure)
	case s.failure.Reason == ReasonLoadFailed && m.canaryOf(s.template) != nil:
		m.rejectCanary(fencing.CanaryResult{Reason: fencing.CanaryLoadFailed, Detail: s.failure.Message})
	default:
		m.templateHold = m.templateHold.after(s.failure, m.now)
	}
}

// holdChange holds the change of an object, whose revision tried has failed. Call syncChanges afterwards, because the
// cluster may already have a newer revision.
//
// Held revisions add work to every render. Twenty edits of 2,000 paths each add about half to the CPU time of a change
// (BenchmarkHeldEdits). Protected routes of the Gateway API cost more, and only a ResourceQuota limits their number.
func (m *Machine) holdChange(key Key, tried *Object, failure *build.Failure) {
	c := cmp.Or(m.changes[key], &change{since: m.now})
	m.changes[key] = c
	if c.New != tried || c.isUntried() { // avoids hashing thousands of unchanged refusals again
		c.New = tried
		c.failedHash = ContentHash(tried)
	}

	c.hold.begin() // this attempt satisfies any earlier request for a retry; the hold may be nil
	c.hold = c.hold.after(failure, m.now)
	isRecreated := tried != nil && isGone(c.ObjectChange)
	if isRecreated {
		// The held object has taken the name of a deleted one, which must still leave the base.
		m.enqueue(key.Namespace, batch{kind: removal, keys: []Key{key}})
	}
}

// isRefusedAgain reports whether a batch has only held revisions, and all were refused before the render. The rest of the
// proposal would then give the intended output again.
func (m *Machine) isRefusedAgain(ev *evaluation) bool {
	isNews := func(key Key) bool {
		c := m.changes[key]
		o, isOmitted := ev.omitted[key]
		return !isOmitted || o.extent != revertEdit || c == nil || c.hold == nil || c.New != o.tried
	}
	isRetry := ev.kind == ordinary && !ev.hasTemplate() && len(ev.omitted) == len(ev.keys) && !slices.ContainsFunc(ev.keys, isNews)
	return isRetry && m.isOutputCurrent()
}

// keepHeld ends such a retry without a render. Any edit causes a retry, so each would otherwise cost two renders.
func (m *Machine) keepHeld(ev *evaluation) {
	m.endEvaluation()
	m.settleChanges(ev)
	m.syncChanges()
}

// merge makes a proposal that has passed all steps the base. Its output becomes the intended one, unless a first
// installation still has batches in the queue.
//
// At the first installation, the leader deploys nothing until it has merged or held each object of the first batch. The
// proxies therefore have all valid routes when they become Ready, unless they reject the first output.
func (m *Machine) merge(ev *evaluation) {
	m.endEvaluation()
	m.emit(Decided{Outcome: build.Valid, Took: m.now.Sub(ev.started)})
	before := m.intended()
	m.advanceBase(ev)
	m.wakeHeld(ev)
	m.settleChanges(ev)
	m.syncChanges()

	if len(m.queue) == 0 {
		m.mainTurns = 0
		m.installing = false
	}
	if !m.installing {
		m.unrecordedSince = earliest(m.unrecordedSince, ev.started)
		m.intend(before)
	}
}

// advanceBase makes a proposal the base, and forgets the failures that it has overcome.
func (m *Machine) advanceBase(ev *evaluation) {
	next := &version{output: ev.output, sequence: m.base.sequence, Inputs: Inputs{
		Template: ev.attempt.Template, Objects: ev.attempt.Objects, Override: m.base.Override, PlanID: ev.output.ID.PlanID,
	}}
	if ev.overridden {
		next.Override = m.latest.Policy.overrideHash()
	}

	m.base = next
	m.fallbacks = nil
	m.cause = nil
	m.blocked = nil

	// After pods have rejected an output, every batch needs a canary until one batch has passed it.
	m.rejected = m.rejected && !ev.isCanaryRunning()
	m.otherRelease = false
}

// settleChanges forgets the merged changes, and holds the objects that had to be omitted for the proposal to pass.
// If the proposal tested the base without a suspect, the suspect is held only if nothing had to be omitted.
func (m *Machine) settleChanges(ev *evaluation) {
	for _, key := range ev.keys {
		if _, omitted := ev.omitted[key]; !omitted && ev.kind != removal {
			delete(m.changes, key)
		}
	}

	for _, key := range sortedKeys(ev.omitted) {
		m.holdChange(key, ev.omitted[key].tried, ev.omitted[key].failure)
	}

	if ev.suspect != nil {
		if len(ev.omitted) > 0 {
			m.requeue(ev) // the base was at fault
		} else {
			m.blame(ev.suspect)
		}
	}
}

// wakeHeld schedules the retries of the held changes that a merged batch may have fixed. An edit may fix the template
// and the changes in its own namespace, and may free capacity for any namespace. It does not trigger a retry after a
// timeout or a failed reload, because those are costly to repeat (see wakeIfCheap).
func (m *Machine) wakeHeld(ev *evaluation) {
	edited := sets.New[string]()
	for _, c := range ev.attempt.Changes {
		if isEdit(c) {
			edited.Insert(c.Key.Namespace)
			m.templateHold.wakeIfCheap()
		}
	}

	if ev.hasTemplate() {
		m.templateHold = nil
		m.queue = slices.DeleteFunc(m.queue, batch.hasTemplate)
	}

	for key, c := range m.changes {
		// Cluster-scoped objects and HTTP resources have no namespace, and can affect all.
		mayBeFixed := edited.HasAny(key.Namespace, "")
		mayHaveRoom := len(edited) > 0 && c.hold.lacksRoom()
		switch {
		case ev.hasTemplate() && c.hold.breaksPath():
			c.hold.wake()
		case ev.hasTemplate():
			c.edit() // a new template may fix any change, so retry it as if it had been edited
		case mayBeFixed, mayHaveRoom:
			c.hold.wakeIfCheap()
		}
	}
}
