package core

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/pkg/controller/build"
)

// This file starts and ends rounds, and schedules the retries of quarantined objects.

// maxRetriesPerRound bounds how many quarantined objects are retried together, and therefore how long
// their search can delay a valid change.
const maxRetriesPerRound = 16

// bisectEvery makes the 2nd, 6th, 10th and so on of consecutive Undecided rounds search for the change that times
// out. If the first search has not helped, probably every check hangs, and a search only adds timeouts.
const bisectEvery = 4

// patience is how long a retry of Undecided changes may keep new changes waiting.
const patience = 10 * time.Second

// selectSource returns the template revision to render, or nil if none can be tried now.
func (m *Machine) selectSource() *Source {
	source := m.newestSource()
	if template := m.intended.template; template != "" && source.Template != template {
		if source.Failure != nil {
			m.templateFailure = unloadable(source.Failure)
		} else if source.loaded() && m.templateFailure.isDueWith(source.Objects, m.now) {
			return source
		}
		if !m.hasFallback() {
			if m.templateFailure != nil {
				m.blocked = &setback{failure: m.templateFailure.failure}
			}
			return nil
		}
		source = m.in.Previous
	}
	if source.Failure != nil {
		m.blocked = unloadable(source.Failure)
	}
	if source.loaded() && m.blocked.isDueWith(source.Objects, m.now) {
		return source
	}
	return nil
}

// hasFallback reports whether the intended template may be rendered in place of another newest one.
func (m *Machine) hasFallback() bool {
	return m.in.Policy.AllowsFallback() && m.in.Previous != nil && m.in.Previous.Template == m.intended.template
}

// planRound returns the next round, or nil if there is nothing to try.
func (m *Machine) planRound() *round {
	if m.schedule.inputsOutdated || m.in.Newest.Template == "" || m.stored != nil && m.in.Previous != nil && m.in.Previous.Pending {
		return nil
	}
	source := m.selectSource()
	if source == nil {
		return nil
	}
	return m.planRoundFor(*source)
}

// planRoundFor returns a round for the source's changes and the due retries, or nil if there are none.
func (m *Machine) planRoundFor(source Source) *round {
	r := newRound(source, m.intended.objects)
	r.started = m.now
	r.unknownTemplate = m.intended.template == ""
	r.newTemplate = !r.unknownTemplate && source.Template != m.intended.template
	r.mayOverride = m.in.Policy.namesRefusal() && source.Template == m.in.Newest.Template
	r.wasBlocked = m.blocked != nil && !m.blocked.isUndecided()
	r.resumesCanary = m.canary.phase.IsInProgress()
	r.cold = m.isCold()
	r.unrecorded = m.intended.versions == nil
	r.bisectsUndecided = m.blocked.isUndecided() && m.blocked.failures%bisectEvery == 1 && !r.newTemplate
	// A new template is tried on a pod anyway, unless the policy has no canaries.
	r.onPod = m.podFailure.needsSearch() && !(r.newTemplate && m.in.Policy.runsCanary())

	// New changes are tried before quarantined objects are retried, but they postpone a retry by at most one round.
	due, undecided := m.sortChanges(r)
	urgent := r.cold || r.newTemplate || m.blocked != nil || r.onPod || m.isOutputExpired()
	changed := r.changesObjects()
	if urgent || changed {
		r.waitingSince = m.now
	}
	skipRetries := urgent || changed && !m.schedule.retriesSkipped
	retries := due
	switch {
	case skipRetries:
		retries = nil
	case len(due) > 0 || len(undecided) == 0:
	case changed:
		// It is the turn of the Undecided objects. They are retried on the last round's snapshot, which has no other changes.
		m.schedule.retriesSkipped = false
		if retry := m.planRoundFor(Source{Template: source.Template, Objects: m.intended.versioned}); retry != nil {
			retry.waitingSince = m.now
			return retry
		}
	default:
		// Such a retry may take a whole timeout, so it never shares a round with other changes or namespaces.
		retries = m.oldestNamespace(undecided)
		r.onlyUndecided = true
		r.bisectsUndecided = true
	}
	for _, e := range retries {
		r.suspects = append(r.suspects, e.Key)
		r.onPod = r.onPod || e.Reason == ReasonLoadFailed
		r.bisectsUndecided = r.bisectsUndecided || m.retryOf(e).timedOut
	}

	released := r.stillQuarantined < len(m.intended.quarantined)
	if !r.changesObjects() && !urgent && !released {
		return nil
	}
	m.schedule.retriesSkipped = skipRetries && len(due)+len(undecided) > 0
	r.start()
	return r
}

// oldestNamespace returns the entries of the namespace whose retry has been due for the longest time.
func (m *Machine) oldestNamespace(entries []Entry) []Entry {
	oldest := slices.MinFunc(entries, func(a, b Entry) int {
		return cmp.Or(m.retryOf(a).failedAt.Compare(m.retryOf(b).failedAt), a.Key.Compare(b.Key))
	})
	return slices.DeleteFunc(entries, func(e Entry) bool { return e.Key.Namespace != oldest.Key.Namespace })
}

// renderAgainAt returns the time at which the same inputs would give another output, because a certificate
// becomes valid or expires. ok is false if there is none.
func (m *Machine) renderAgainAt() (at time.Time, ok bool) {
	if m.isCold() {
		return time.Time{}, false
	}
	at = m.intended.output.Ingresses.RenderAgainAt
	return at, !at.IsZero()
}

// isOutputExpired reports whether the same objects may give another output now.
func (m *Machine) isOutputExpired() bool {
	if o := m.intended.output; o != nil && len(o.Services) > 0 && !maps.Equal(o.Reserved, m.in.Reserved) {
		return true
	}
	at, ok := m.renderAgainAt()
	return ok && !m.now.Before(at)
}

// sortChanges adds the changes of objects that are not quarantined to the round's suspects. It returns the
// quarantined objects whose retry is due, most urgent first, with the Undecided ones apart.
func (m *Machine) sortChanges(r *round) (due, undecided []Entry) {
	var noRoom []Entry
	for key, change := range r.changes {
		e, quarantined := m.intended.quarantined[key]
		if !quarantined || e.UID != change.New.GetUID() {
			r.suspects = append(r.suspects, key)
			continue
		}
		r.stillQuarantined++
		retry := m.retryOf(e)
		if retry.compared != change.New && e.isOutdatedBy(change.New) {
			retry.raise(soon)
		}
		retry.compared = change.New
		switch {
		case e.Reason == build.ReasonCapacityExceeded && r.cold && e.Accepted == nil && !e.Unserved:
			// A served revision may have been too large to store. See build.Attempt.Intended.
			r.suspects = append(r.suspects, key)
		case e.Reason == build.ReasonCapacityExceeded:
			noRoom = append(noRoom, e)
		case !retry.isDue(m.now):
		case e.Reason == ReasonLoadFailed && m.canary.phase.IsInProgress():
			// Only one trial can run at a time.
		case e.Undecided():
			undecided = append(undecided, e)
		default:
			due = append(due, e)
		}
	}

	// An owner's fix is retried first.
	unchanged := func(e Entry) int {
		if e.isOutdatedBy(r.changes[e.Key].New) {
			return 0
		}
		return 1
	}
	slices.SortFunc(due, func(a, b Entry) int {
		aAt, _ := m.retryOf(a).dueAt()
		bAt, _ := m.retryOf(b).dueAt()
		return cmp.Or(cmp.Compare(unchanged(a), unchanged(b)), aAt.Compare(bAt), a.Key.Compare(b.Key))
	})
	due = due[:min(len(due), maxRetriesPerRound)]
	// Objects that wait for room are retried together, so that the oldest gets it.
	if slices.ContainsFunc(noRoom, func(e Entry) bool { return m.retryOf(e).isDue(m.now) }) {
		due = append(due, noRoom...)
	}
	return due, undecided
}

// retryOf returns the retry of a quarantined object. One that the machine has not tried itself is due at once,
// unless pods have rejected it with the intended template: each such retry can pause a pod.
func (m *Machine) retryOf(e Entry) *retry {
	if m.retries[e.Key] == nil {
		m.retries[e.Key] = new(immediately)
		if e.Reason == ReasonLoadFailed && !e.RetryDue {
			m.retries[e.Key] = &retry{}
		}
	}
	return m.retries[e.Key]
}

// scheduleRetries notes accepted changes that may have fixed quarantined objects.
func (m *Machine) scheduleRetries(changes []render.Change) {
	namespaces := map[string]bool{}
	deletion := false
	for _, change := range changes {
		if !build.IsEndpointChange(change) {
			namespaces[change.Key.Namespace] = true
			deletion = deletion || change.New == nil
		}
	}
	for key, e := range m.intended.quarantined {
		switch {
		case e.Reason == ReasonLoadFailed, e.Undecided():
			// These retries are expensive, so changes of other objects do not cause them.
		// Cluster-scoped objects and HTTP resources have no namespace and can affect all.
		case namespaces[key.Namespace], namespaces[""], deletion && e.Reason == build.ReasonCapacityExceeded:
			m.retryOf(e).raise(soon)
		case len(changes) > 0:
			m.retryOf(e).raise(eventually)
		}
	}
}

// yieldToNewChanges notes that other changes wait for a round of retries. It abandons a retry of Undecided changes
// that keeps them waiting, unless they are only EndpointSlices, whose steady changes would interrupt every retry.
func (m *Machine) yieldToNewChanges(r *round) {
	source := m.source(r.source.Template)
	if source == nil {
		return
	}
	changes := source.Objects.Diff(r.source.Objects)
	if len(changes) > 0 {
		r.waitingSince = earliest(r.waitingSince, m.now)
	}
	edits := slices.DeleteFunc(changes, build.IsEndpointChange)
	if r.onlyUndecided && m.now.Sub(r.started) >= patience && len(edits) > 0 {
		m.postponeRetries(r)
		m.dropRound()
	}
}

// postponeRetries backs off the quarantined objects that a round has tried without a verdict.
func (m *Machine) postponeRetries(r *round) {
	for _, key := range r.suspects {
		if retry := m.retries[key]; retry != nil {
			retry.fail(m.now)
			retry.raise(later)
			retry.timedOut = true
		}
	}
}

// dropRound abandons the round, if there is one, without a verdict.
func (m *Machine) dropRound() {
	if r := m.round; r != nil {
		if j := r.candidate.job; j.isChecking() {
			m.emit(CancelCheck{Job: j.id})
		}
		m.round = nil
		m.recordSoon() // a trial may have ended
	}
}

// endRound ends the round after a verdict.
func (m *Machine) endRound(r *round) {
	m.dropRound()
	if r.overtaken {
		m.schedule.inputsOutdated = true
		m.emit(Observe{Quiet: m.now.Sub(r.started)})
	}
}

// rejectRound handles a round that has found no usable output.
func (m *Machine) rejectRound(r *round) {
	m.endRound(r)
	if r.failure.Undecided {
		m.postponeRetries(r)
	}
	if r.newTemplate {
		m.templateFailure = m.templateFailure.next(m.offerOverride(r), r, m.now)
		return
	}
	m.blocked = m.blocked.next(r.failure, r, m.now)
	m.emit(Decided{Outcome: r.failure.Outcome(), Took: m.now.Sub(r.started)})
	if r.rejectedByPod {
		m.blocked.raise(later) // another pod may load the output
	}
	if !r.wasBlocked && r.stillQuarantined > 0 && !r.failure.Undecided {
		// The next round also tries the newest revisions of quarantined objects, which this one did not.
		m.blocked.raise(soon)
	}
}

// acceptRound makes the result of a round the intended output.
func (m *Machine) acceptRound(r *round) {
	before := m.intended
	built := r.candidate.job
	versioned := r.source.Objects
	next := deployment{
		template: r.source.Template, objects: built.attempt.Objects, quarantined: m.entriesOf(r), override: before.override,
		versions: highestVersions(versioned, before.versioned, before.versions), versioned: versioned,
	}
	if r.candidate.overridden != "" {
		next.override = m.in.Policy.Override
	}
	m.scheduleRetries(next.objects.Diff(before.objects))
	m.noteFailures(r, next.quarantined)
	if r.newTemplate {
		m.templateFailure = nil
	}
	if r.onPod {
		m.podFailure = nil
	}
	m.blocked = nil
	m.endRound(r)
	m.intend(next, built)
}

// entriesOf returns the quarantine list that results from a round.
func (m *Machine) entriesOf(r *round) map[Key]Entry {
	entries := make(map[Key]Entry, len(r.held))
	for key, accepted := range r.held {
		e := m.intended.quarantined[key]
		if failure := r.failures[key]; failure != nil {
			newest := r.changes[key].New
			e = Entry{Key: key, UID: newest.GetUID(), Hash: ContentHash(newest), Reason: failure.Reason, Rejected: newest, Message: failure.Message}
		} else if r.newTemplate && e.Reason == ReasonLoadFailed {
			e.RetryDue = true
		}
		e.Accepted = accepted
		e.Unserved = accepted == nil
		entries[key] = e
	}
	return entries
}

// noteFailures schedules the retries of the quarantine list that replaces the intended one.
func (m *Machine) noteFailures(r *round, entries map[Key]Entry) {
	for key := range m.intended.quarantined {
		if _, stays := entries[key]; !stays {
			delete(m.retries, key)
			m.templateFailure.retrySoon() // the newest template may have failed on the earlier revision
		}
	}
	for key, e := range entries {
		before, wasQuarantined := m.intended.quarantined[key]
		wasQuarantined = wasQuarantined && before.UID == e.UID
		switch {
		case r.failures[key] == nil && r.newTemplate, r.failures[key] != nil && wasQuarantined && !slices.Contains(r.suspects, key):
			m.retries[key] = new(immediately) // this template has not been tried with the newest revision
		case r.failures[key] != nil:
			if !wasQuarantined {
				m.retries[key] = &retry{}
			}
			retry := m.retryOf(e)
			if retry.failures == 0 {
				m.templateFailure.retrySoon() // this object may be what the newest template failed on
			}
			retry.fail(m.now)
			if e.Undecided() {
				retry.raise(later)
			}
			if e.Undecided() && retry.failures == 1 && m.blocked != nil {
				retry.firstFailedAt = m.blocked.firstFailedAt // it has been Undecided since before the search
			}
		}
	}
}

// NextWake returns the next time at which the machine needs an Observed event even if no input changes. ok is
// false if there is none.
func (m *Machine) NextWake() (next time.Time, ok bool) {
	consider := func(at time.Time, scheduled bool) {
		if scheduled && at.After(m.now) && (!ok || at.Before(next)) {
			next = at
			ok = true
		}
	}
	for _, s := range []*setback{m.templateFailure, m.blocked, m.podFailure} {
		if s != nil {
			consider(s.dueAt())
			consider(s.reportAt(), s.failure.Undecided)
		}
	}
	for key, e := range m.intended.quarantined {
		if retry := m.retries[key]; retry != nil {
			consider(retry.dueAt())
			consider(retry.reportAt(), e.Undecided())
		}
	}
	if r := m.round; r != nil {
		consider(r.started.Add(patience), r.onlyUndecided)
	}
	consider(m.renderAgainAt())
	consider(m.canary.retryAt, m.canary.phase == CanaryWaiting)
	return next, ok
}
