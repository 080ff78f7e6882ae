package quarantine

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/holdfast-project/holdfast/internal/render"
)

// maxRetriesPerRound bounds how many quarantined objects are retried together, and
// therefore how long their search can delay a valid change.
const maxRetriesPerRound = 16

// Machine holds the quarantine state of one leadership term. It is not safe for
// concurrent use.
type Machine struct {
	// stored is the previous leader's record. It is nil once restore has processed it.
	stored *Record
	// template, accepted and versions describe the last accepted output. versions is nil
	// while it is unknown which objects the fleet serves.
	template    string
	accepted    render.Snapshot
	versions    map[string]uint64
	quarantined map[Key]*entry
	// versioned are the objects that versions was computed from, or nil if it is the predecessor's.
	versioned render.Snapshot
	// deployed is true once this machine has returned Deploy.
	deployed bool

	// settings detects changes that invalidate a running round.
	settings settings
	// rejected is the failure of a newest template that is not the last known good one.
	rejected *rejection
	// blocked is set while there is no usable output.
	blocked *rejection

	// round is the evaluation of one snapshot of the inputs. It is nil if none is in progress.
	round *round
	// endpoints is the pending attempt that contains only endpoint changes, if any.
	endpoints *endpointUpdate
	// endpointsTried makes endpoint attempts alternate with other attempts.
	endpointsTried bool
	// retriesSkipped means that the last round postponed due retries for other changes.
	retriesSkipped bool
	// attempt and now are those of the last call of Next.
	attempt Attempt
	now     time.Time
}

type settings struct {
	template         string
	strict, override bool
}

type entry struct {
	Entry
	retry
}

// New returns a machine that continues from a predecessor's record. Pass the zero Record
// if there is none.
func New(stored Record) *Machine {
	m := &Machine{stored: &stored, template: stored.Template, versions: stored.ResourceVersions, quarantined: map[Key]*entry{}}
	for _, e := range stored.Quarantined {
		m.quarantined[e.Key] = &entry{Entry: e, retry: immediately}
	}
	return m
}

// Template returns the hash of the last known good template, or "" if there is none.
func (m *Machine) Template() string { return m.template }

// Next returns the attempt to make now. If ok is true, the caller must pass its result to
// Observe before calling Next again. If ok is false, there is nothing to do until the
// inputs change or NextRetry is reached.
func (m *Machine) Next(in Inputs) (attempt Attempt, ok bool) {
	m.now = in.Now
	if s := (settings{in.Newest.Template, in.Strict, in.Override}); s != m.settings {
		m.settings, m.round, m.rejected = s, nil, nil
		if m.blocked != nil {
			m.blocked.retry = immediately
		}
	}
	if !m.restore(in) {
		return Attempt{}, false
	}

	r := m.round
	if r == nil {
		if r = m.planRound(in); r == nil {
			m.endpointsTried = false
			return Attempt{}, false
		}
	}
	if m.endpoints = m.planEndpointUpdate(in, r); m.endpoints != nil {
		m.attempt, m.endpointsTried = Attempt{Template: m.template, Objects: m.endpoints.objects, Changes: m.endpoints.changes}, true
		return m.attempt, true
	}
	if m.round == nil {
		m.round, m.retriesSkipped = r, r.retriesSkipped
	}
	held := r.attemptHeld()
	m.endpointsTried, m.attempt = false, Attempt{
		Template:       r.source.Template,
		Objects:        r.source.Objects.With(held),
		Changes:        r.attemptChanges(),
		FirstOfTerm:    r.cold,
		Searching:      r.searching() && r.phase != confirm,
		MustKeepRoutes: r.phase == confirm && m.versions == nil && len(held) > 0 && !r.override,
	}
	return m.attempt, true
}

// Observe takes the result of the last attempt.
func (m *Machine) Observe(result Result) Decision {
	failure := cmp.Or(result.Failure, m.newlyUnusable(result.Unusable))
	if update := m.endpoints; update != nil {
		if failure != nil {
			return TryNext // the round finds the object that is at fault
		}
		m.acceptEndpoints(update)
		return Deploy
	}

	r := m.round
	if r.repeating = failure == nil && r.deploysIfValid() && r.staleEndpoints; r.repeating {
		r.adoptNewerEndpoints()
		return TryNext
	}
	if failure == nil {
		r.search.nearlyFull = result.NearlyFull
	}
	switch r.observe(failure); r.phase {
	case succeeded:
		m.accept(r)
		return Deploy
	case failed:
		m.round = nil
		if r.newTemplate {
			m.rejected = reject(m.rejected, r.failure, r.source.Objects, m.now)
			return TryNext
		}
		m.blocked = reject(m.blocked, r.failure, r.source.Objects, m.now)
		if !r.wasBlocked && r.stillQuarantined > 0 {
			// The next round also tries the newest revisions of quarantined objects, which this
			// one held back.
			m.blocked.raise(soon)
		}
		return Blocked
	}
	return TryNext
}

// WouldAccept reports whether Observe would accept the template and objects of the last attempt,
// given this result. It is false for an attempt that only updates endpoints or must be repeated.
func (m *Machine) WouldAccept(result Result) bool {
	if m.endpoints != nil || result.Failure != nil || m.newlyUnusable(result.Unusable) != nil {
		return false
	}
	return m.round.deploysIfValid() && !m.round.staleEndpoints
}

// ChangesObjects reports whether the last attempt also changes objects other than endpoints. Call it
// only if WouldAccept is true.
func (m *Machine) ChangesObjects() bool { return !m.round.onlyEndpoints }

// Postpone replaces Observe for an attempt that would be accepted, but whose template may not be
// used yet. The caller must then pass that template as Pending until it should be tried again.
func (m *Machine) Postpone() { m.round, m.rejected = nil, nil }

// restore derives the accepted objects from the predecessor's record, once. It returns
// false if it must wait for the objects of the last known good template.
func (m *Machine) restore(in Inputs) bool {
	source := in.LastKnownGood
	switch {
	case m.stored == nil:
		return true
	case source != nil && source.Pending:
		return false
	case source.loaded():
	case in.Newest.loaded():
		source = &in.Newest
	default:
		return true // planRound reports why nothing can be loaded
	}
	m.accepted = render.Snapshot{render.DocumentResource: {Objects: m.stored.HTTPResources}}
	for resource, kind := range source.Objects {
		accepted := m.accepted[resource]
		for _, o := range kind.Objects {
			version, ok := resourceVersion(o)
			if e := m.quarantined[render.KeyOf(resource, o)]; e == nil && ok && version <= m.versions[resource] {
				accepted.Objects = append(accepted.Objects, o)
			} else if e != nil && e.Accepted != nil {
				accepted.Objects = append(accepted.Objects, e.Accepted)
			}
		}
		m.accepted[resource] = accepted
	}
	m.stored = nil
	return true
}

// selectSource returns the template revision to render, or nil if none can be tried now.
func (m *Machine) selectSource(in Inputs) *Source {
	source := &in.Newest
	if m.template != "" && source.Template != m.template {
		if source.Failure != nil {
			m.rejected = unloadable(source.Failure)
		} else if source.loaded() && m.isDue(m.rejected, source) {
			return source
		}
		if in.Strict || in.LastKnownGood == nil {
			if m.rejected != nil {
				m.blocked = &rejection{failure: m.rejected.failure}
			}
			return nil
		}
		source = in.LastKnownGood
	}
	if source.Failure != nil {
		m.blocked = unloadable(source.Failure)
	}
	if source.loaded() && m.isDue(m.blocked, source) {
		return source
	}
	return nil
}

// isDue reports whether a source may be tried, given its last rejection, which may be nil.
func (m *Machine) isDue(r *rejection, source *Source) bool {
	if r == nil {
		return true
	}
	r.observe(source.Objects)
	return r.isDue(m.now)
}

// planRound returns the next round, or nil if there is nothing to try.
func (m *Machine) planRound(in Inputs) *round {
	source := m.selectSource(in)
	if source == nil {
		return nil
	}
	r := newRound(*source, m.accepted)
	r.newTemplate = m.template != "" && source.Template != m.template
	// The override ends when its template has been accepted with a complete record. The annotation usually stays.
	r.override = in.Override && source.Template == in.Newest.Template && (r.newTemplate || m.versions == nil)
	r.wasBlocked, r.cold = m.blocked != nil, !m.deployed

	// Sort the changes into those of quarantined objects and all others.
	var due, refused []*entry
	for key, change := range r.changes {
		e := m.quarantined[key]
		if e == nil || e.UID != change.New.GetUID() {
			r.suspects = append(r.suspects, key)
			r.onlyEndpoints = r.onlyEndpoints && isEndpointChange(change)
			continue
		}
		if e.Rejected != nil && !render.SameRevision(e.Rejected, change.New) {
			e.raise(soon)
		}
		r.stillQuarantined++
		switch {
		case e.Reason == ReasonCapacityExceeded && r.cold && e.Accepted == nil:
			// A served revision may have been too large for the record. See Attempt.FirstOfTerm.
			r.suspects, r.onlyEndpoints = append(r.suspects, key), false
		case e.Reason == ReasonCapacityExceeded:
			refused = append(refused, e)
		case e.isDue(m.now):
			due = append(due, e)
		}
	}

	// Objects that wait for room are retried together, so that the oldest gets it.
	if !slices.ContainsFunc(refused, func(e *entry) bool { return e.isDue(m.now) }) {
		refused = nil
	}

	// New changes are tried before quarantined objects are retried, but they postpone a retry by
	// at most one round.
	urgent := !m.deployed || r.newTemplate || r.wasBlocked
	if urgent || !r.onlyEndpoints && !m.retriesSkipped {
		r.retriesSkipped, due, refused = len(due)+len(refused) > 0, nil, nil
	}
	slices.SortFunc(due, func(a, b *entry) int {
		aAt, _ := a.dueAt()
		bAt, _ := b.dueAt()
		return cmp.Or(cmp.Compare(r.unchangedSince(a), r.unchangedSince(b)), aAt.Compare(bAt), a.Key.Compare(b.Key))
	})
	for _, e := range slices.Concat(due[:min(len(due), maxRetriesPerRound)], refused) {
		r.suspects, r.onlyEndpoints = append(r.suspects, e.Key), false
	}
	released := r.stillQuarantined < len(m.quarantined)
	if !urgent && !released && len(r.suspects) == 0 && len(r.deleted) == 0 {
		return nil
	}
	r.start()
	return r
}

// newlyUnusable returns a failure if the attempt replaces an accepted revision with an
// unusable one.
func (m *Machine) newlyUnusable(unusable map[Key]*Failure) *Failure {
	for _, key := range slices.SortedFunc(maps.Keys(unusable), Key.Compare) {
		before, after := find(m.accepted, key), find(m.attempt.Objects, key)
		if before != nil && after != nil && before.GetUID() == after.GetUID() && !render.SameRevision(before, after) {
			failure := *unusable[key]
			failure.Suspects = []Key{key}
			return &failure
		}
	}
	return nil
}

// accept makes the result of a round the accepted state.
func (m *Machine) accept(r *round) {
	m.scheduleRetries(m.attempt.Objects.Diff(m.accepted))
	quarantined := make(map[Key]*entry, len(r.held))
	for key, accepted := range r.held {
		e := m.quarantined[key]
		if failure := r.failures[key]; failure != nil {
			rejected := r.changes[key].New
			if e == nil || e.UID != rejected.GetUID() {
				e = &entry{}
			}
			e.Entry = Entry{
				Key: key, UID: rejected.GetUID(), Hash: ContentHash(rejected),
				Reason: failure.Reason, Rejected: rejected, Message: failure.Message,
			}
			if e.failures == 0 && m.rejected != nil {
				m.rejected.raise(soon) // this object may be what the newest template failed on
			}
			e.fail(m.now)
			if m.quarantined[key] == e && !slices.Contains(r.suspects, key) {
				// Only the object's last accepted revision has failed. Its newest one was not tried.
				e.retry = immediately
			}
		} else if r.newTemplate {
			e.retry = immediately
		}
		e.Accepted, quarantined[key] = accepted, e
	}
	if r.newTemplate {
		m.rejected = nil
	}
	for key := range m.quarantined {
		if quarantined[key] == nil && m.rejected != nil {
			m.rejected.raise(soon) // the newest template may have failed on the earlier revision
		}
	}
	m.template, m.accepted, m.quarantined = r.source.Template, m.attempt.Objects, quarantined
	m.versions, m.versioned = highestVersions(r.source.Objects, m.versioned, m.versions), r.source.Objects
	m.deployed, m.blocked, m.round = true, nil, nil
}

// scheduleRetries notes accepted changes that may have fixed quarantined objects.
func (m *Machine) scheduleRetries(changes []render.Change) {
	namespaces, deletion := map[string]bool{}, false
	for _, change := range changes {
		if !isEndpointChange(change) {
			namespaces[change.Key.Namespace], deletion = true, deletion || change.New == nil
		}
	}
	for key, e := range m.quarantined {
		// Cluster-scoped objects and HTTP resources have no namespace and can affect all.
		if namespaces[key.Namespace] || namespaces[""] || deletion && e.Reason == ReasonCapacityExceeded {
			e.raise(soon)
		} else if len(changes) > 0 {
			e.raise(eventually)
		}
	}
}

// NextRetry returns the earliest time after the last call of Next at which a retry is
// due. ok is false if no retry is scheduled.
func (m *Machine) NextRetry() (next time.Time, ok bool) {
	consider := func(r *retry) {
		if at, scheduled := r.dueAt(); scheduled && at.After(m.now) && (!ok || at.Before(next)) {
			next, ok = at, true
		}
	}
	for _, r := range []*rejection{m.rejected, m.blocked} {
		if r != nil {
			consider(&r.retry)
		}
	}
	for _, e := range m.quarantined {
		consider(&e.retry)
	}
	return next, ok
}

// Status returns the current failures.
func (m *Machine) Status() (s Status) {
	if m.rejected != nil {
		s.TemplateFailure = m.rejected.failure
	}
	if m.blocked != nil {
		s.Blocked = m.blocked.failure
	}
	if m.round != nil && m.round.searching() {
		s.Searching = m.round.failure
	}
	return s
}

// Record returns the state to store with the last accepted output.
func (m *Machine) Record() Record {
	record := Record{Template: m.template, ResourceVersions: m.versions, HTTPResources: m.accepted[render.DocumentResource].Objects}
	for _, key := range slices.SortedFunc(maps.Keys(m.quarantined), Key.Compare) {
		record.Quarantined = append(record.Quarantined, m.quarantined[key].Entry)
	}
	return record
}

// HasWork reports whether Next should be called again right after a Deploy decision, even
// if no input has changed.
func (m *Machine) HasWork() bool {
	if m.endpoints != nil || m.rejected != nil && m.rejected.isDue(m.now) {
		return true
	}
	for _, e := range m.quarantined {
		if e.isDue(m.now) {
			return true
		}
	}
	return false
}
