package core

import (
	"cmp"
	"slices"

	"github.com/holdfast-project/holdfast/internal/ingress/model"
	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/pkg/controller/build"
)

// Splitting a batch says something only if the base works. If it fails or is lost, the machine tries a short list of
// rescues instead. If none passes, it is blocked, which is the answer to every combination of faults.

const (
	// maxGated bounds the possibly served objects that one rescue leaves out. If more fail, the cause is elsewhere.
	maxGated = 16
	// maxGuesses bounds the unverified objects that one rescue leaves out without a hint. Each costs a check.
	maxGuesses = 64
)

// extent says how much of an object is taken out of a candidate. Higher values can do more harm.
type extent int

const (
	// onlyChange keeps the base's revision, if there is one.
	onlyChange extent = iota
	// excused leaves the object out. What that removes is the doing of its own namespace.
	excused
	// gated leaves the object out, provided that this removes nothing that is served.
	gated
)

// omission describes an object that was taken out of a candidate. It is never modified.
type omission struct {
	extent  extent
	tried   *Object
	failure *build.Failure
}

func (m *Machine) isBaseLost() bool { return m.base.Template == "" || m.base.Objects == nil }

// mayRenderBase reports whether the base's template is known and allowed.
func (m *Machine) mayRenderBase() bool {
	return m.base.Template == m.in.Newest.Template || m.base.Template != "" && m.in.Policy.holdsTemplate()
}

func (m *Machine) needsRescue() bool {
	switch {
	case len(m.rescues) > 0, m.blocked != nil, m.isBaseLost(), !m.mayRenderBase():
		return true
	}
	return !m.source(m.base.Template).loaded()
}

// planRescues returns the attempts to make, in order, without repetitions.
func (m *Machine) planRescues() (rescues []batch) {
	var first, newest string
	if m.in.Newest.Template != m.base.Template {
		newest = m.in.Newest.Template
	}
	if !m.mayRenderBase() {
		first = newest
	}
	add := func(template string, keys []Key) {
		if b := (batch{kind: rescue, template: template, keys: keys}); !slices.ContainsFunc(rescues, b.repeats) {
			rescues = append(rescues, b)
		}
	}
	untried := m.keysWhere((*change).isUntried)
	add(first, untried)
	if m.base.Objects != nil {
		add(first, nil)
	}
	add(newest, m.keysWhere(func(c *change) bool { return c.isUntried() || c.hold.isCheap() }))
	add(newest, untried)
	add(newest, m.keysWhere(func(c *change) bool { return c.isUntried() || !c.hold.hasReason(ReasonLoadFailed) }))
	return rescues
}

func (b batch) repeats(other batch) bool {
	return b.template == other.template && slices.Equal(b.keys, other.keys)
}

// startRescue starts the next rescue whose template can be rendered, unless a blocked leader has to wait.
func (m *Machine) startRescue() {
	if len(m.rescues) == 0 {
		if m.in.Newest.Pending || m.blocked != nil && !m.hasReached(m.blocked.rescueAt()) {
			return
		}
		m.blocked.begin()
		m.cause = nil
		m.rescues = m.planRescues()
	}
	for len(m.rescues) > 0 {
		b := m.rescues[0]
		source := m.source(cmp.Or(b.template, m.base.Template))
		failure := source.Failure
		if b.hasTemplate() {
			failure = cmp.Or(failure, m.canaryFailure())
		}
		switch {
		case source.Pending:
			return
		case failure == nil:
			m.start(b)
			return
		}
		m.dropRescue(b, failure)
	}
}

// failRescue handles the failure of a rescue, or of the base alone, which starts the rescues.
func (m *Machine) failRescue(f *flight, failure *build.Failure) {
	m.requeue(f)
	m.rejected = m.rejected || failure.Reason == ReasonLoadFailed
	if len(m.rescues) == 0 {
		m.cause = nil
		m.rescues = m.planRescues()
	}
	if f.hasTemplate() && !isCostly(failure) {
		m.template = m.template.after(failure, m.now)
	}
	m.dropRescue(f.batch, failure)
}

// dropRescue removes a failed rescue, and blocks the leader if it was the last.
func (m *Machine) dropRescue(b batch, failure *build.Failure) {
	m.cause = cmp.Or(m.cause, failure)
	m.rescues = slices.DeleteFunc(m.rescues, b.repeats)
	if len(m.rescues) == 0 {
		m.blocked = m.blocked.after(m.cause, m.now)
	}
}

// omit takes the objects that a failure is about out of the candidate. It returns false if it may take out none.
func (m *Machine) omit(f *flight, failure *build.Failure) bool {
	switch {
	case len(failure.NoRoom) > 0:
		return m.omitRefused(f, failure.NoRoom)
	// Leaving out the Ingresses that an outdated template cannot protect would close their routes.
	case failure.Undecided, failure.Reason == string(render.ReasonTemplateOutdated):
		return false
	case f.kind == rescue:
		return m.omitNamed(f, failure) || m.omitGuess(f, failure)
	case f.hasTemplate() && m.in.Policy.namesRefusal():
		return m.omitNamed(f, failure)
	}
	return false
}

// omitRefused takes out all changes for which there is no room.
func (m *Machine) omitRefused(f *flight, refusals map[Key]*build.Failure) bool {
	before := len(f.omitted)
	for _, c := range f.attempt.Changes {
		o := omission{extent: onlyChange, tried: c.New, failure: refusals[c.Key]}
		switch {
		case o.failure == nil:
			continue
		case m.base.Objects == nil:
			o.extent = gated
		case m.changes[c.Key] == nil:
			o.extent = excused // it is unverified, or only the new template sees it
		}
		f.omitted[c.Key] = o
	}
	return len(f.omitted) > before
}

// omitNamed takes out those of the named objects whose absence does the least harm.
func (m *Machine) omitNamed(f *flight, failure *build.Failure) bool {
	named := f.named(failure)
	for allowed := range m.maxExtent(f) + 1 {
		found := false
		for _, key := range named {
			o := omission{extent: m.extentOf(f, key), tried: find(f.attempt.Objects, key), failure: failure}
			if o.extent == allowed && m.mayOmit(key, o) {
				f.omitted[key] = o
				found = true
			}
		}
		if found {
			return true
		}
	}
	return false
}

// mayOmit returns false if the candidate would lack a critical HTTP resource.
func (m *Machine) mayOmit(key Key, o omission) bool {
	return !render.IsCritical(o.tried) || o.extent == onlyChange && m.changes[key].Old != nil
}

// named returns the objects of the candidate that a failure names.
func (f *flight) named(failure *build.Failure) []Key {
	_, named := partition(failure.Suspects, func(key Key) bool { return find(f.attempt.Objects, key) != nil })
	return named
}

// maxExtent returns how far the next omission may go.
func (m *Machine) maxExtent(f *flight) extent {
	switch {
	case m.changesKnownTemplate(f) && m.in.Policy.namesRefusal():
		return gated
	case m.changesKnownTemplate(f) && m.base.Objects != nil:
		return onlyChange // a typo must not remove every route
	}
	invalid, _ := partition(f.gatedKeys(), func(key Key) bool { return f.omitted[key].failure.Reason == string(model.ReasonCapacityExceeded) })
	if len(invalid) >= maxGated {
		return excused
	}
	return gated
}

// extentOf returns what it means to take an object of the candidate one step back.
func (m *Machine) extentOf(f *flight, key Key) extent {
	_, undone := f.omitted[key]
	switch {
	case m.base.Objects == nil:
		return gated
	case !undone && m.changes[key] != nil && slices.Contains(f.keys, key):
		return onlyChange
	case f.hasTemplate():
		return gated
	// Under a new release, the base may fail without the deletion too.
	case slices.Contains(m.unverified, key), !m.otherRelease && m.namespacesWithDeletions().Has(key.Namespace):
		return excused
	}
	return gated
}

// omitGuess leaves out the next unverified object instead of the previous one.
func (m *Machine) omitGuess(f *flight, failure *build.Failure) bool {
	if f.hasTemplate() {
		return false
	}
	for f.guesses < min(len(m.unverified), maxGuesses) {
		if f.guesses > 0 {
			delete(f.omitted, m.unverified[f.guesses-1])
		}
		key := m.unverified[f.guesses]
		f.guesses++
		if tried := find(f.attempt.Objects, key); tried != nil && !render.IsCritical(tried) {
			f.omitted[key] = omission{extent: excused, tried: tried, failure: failure}
			return true
		}
	}
	return false
}

// gatedKeys returns the sorted keys of the omissions that the gate must judge.
func (f *flight) gatedKeys() []Key {
	return slices.DeleteFunc(sortedKeys(f.omitted), func(key Key) bool { return f.omitted[key].extent != gated })
}
