package quarantine

import (
	"cmp"
	"maps"
	"math/bits"
	"slices"

	"github.com/holdfast-project/holdfast/internal/render"
)

const (
	// maxRemovals bounds the attempts of the phase withoutSuspects.
	maxRemovals = 8
	// maxNewObjects bounds the attempts of the phase withNewObject.
	maxNewObjects = 8
	// maxPasses bounds how often rejected candidates are searched. A later pass accepts an
	// object that depends on one created after it.
	maxPasses = 3
)

// MaxAttempts bounds the attempts of one search, excluding endpoint updates and the up to three
// repeats that they cause. objects is the number of objects that are searched, and rejected the
// number that fail.
func MaxAttempts(objects, rejected int) int {
	// Splits at a named object alternate with bisections, and each yields up to three
	// groups. No tree has more than twice as many nodes as leaves.
	perPass := min(2*objects, 6*(rejected+1)*(bits.Len(uint(objects))+1))
	return 5 + maxRemovals + maxNewObjects + maxPasses*perPass + rejected
}

// phase is the state of a round. It says what the next attempt contains.
type phase int

const (
	// allChanges: all changes, except those of objects that stay quarantined.
	allChanges phase = iota
	// withQuarantined: all changes, including those of quarantined objects. A new template
	// or a blocked fleet may need them.
	withQuarantined
	// baseline: no changes. A search needs a valid base to add changes to.
	baseline
	// withoutNamespaces: the baseline without the namespaces in which objects were deleted.
	withoutNamespaces
	// withoutSuspects: all changes except those that errors have named. This finds a base
	// for templates that require some changed object.
	withoutSuspects
	// withNewObject: the baseline plus one new object. This finds a base if a required object was
	// missing when the term began and has been created again.
	withNewObject
	// bisect: the base plus one group of candidates.
	bisect
	// undoDeletions: the base plus the deleted and the broken objects of one namespace.
	// It tests whether that namespace's own deletions are the cause. It is never deployed.
	undoDeletions
	// confirm: all changes that the search accepted, validated once more before deployment.
	confirm
	// succeeded and failed end the round.
	succeeded
	failed
)

// round takes one fixed snapshot from its first attempt to a decision.
type round struct {
	phase  phase
	source Source
	// changes are the objects that differ from their accepted revision, or that the round
	// has omitted. Old is nil if there is no accepted revision.
	changes map[Key]render.Change
	// deleted are the accepted objects that no longer exist.
	deleted map[Key]*Object
	// suspects are the changes that this round tries.
	suspects []Key
	// held defines the base, the set of inputs to which the search adds changes. It maps each
	// object whose newest revision is not used to an earlier revision, or to nil if the object is
	// omitted.
	held map[Key]*Object
	// baselineHeld is the value of held at the start of the round.
	baselineHeld map[Key]*Object

	conditions
	// failure is the error to report if the round fails.
	failure *Failure
	// failures has the last error of each rejected object.
	failures map[Key]*Failure
	search   search
	// removals counts the attempts of the phase withoutSuspects.
	removals int
	// newObjects are the objects left to try in the phase withNewObject. The first one is being tried.
	newObjects []candidate
	// brokenNamespaces are the namespaces left to test in the phase undoDeletions.
	brokenNamespaces []string
	// newerEndpoints were deployed while the round ran.
	newerEndpoints map[string]endpointResource
	// staleEndpoints means that source lacks some of newerEndpoints.
	staleEndpoints bool
	// repeating means that the attempt repeats a valid one whose endpoints were stale.
	repeating bool
}

// conditions describe the situation in which a round started. They do not change.
type conditions struct {
	// newTemplate is true if the round renders a template other than the last known good one.
	newTemplate bool
	// override: any object may be quarantined.
	override bool
	// wasBlocked: the previous round failed.
	wasBlocked bool
	// cold is true if the earlier revisions of changed objects are unknown.
	cold bool
	// onlyEndpoints: no other changes are tried.
	onlyEndpoints bool
	// retriesSkipped: due retries were postponed.
	retriesSkipped bool
	// stillQuarantined counts the quarantined objects that still need an entry.
	stillQuarantined int
}

func newRound(source Source, accepted render.Snapshot) *round {
	r := &round{
		source: source, changes: map[Key]render.Change{}, deleted: map[Key]*Object{}, held: map[Key]*Object{},
		failures: map[Key]*Failure{}, newerEndpoints: map[string]endpointResource{}, conditions: conditions{onlyEndpoints: true},
	}
	for _, change := range source.Objects.Diff(accepted) {
		// A recreated object must not fall back to the revision of its deleted namesake.
		if change.Old != nil && (change.New == nil || change.New.GetUID() != change.Old.GetUID()) {
			r.onlyEndpoints = r.onlyEndpoints && isEndpoints(change.Old)
			r.deleted[change.Key], change.Old = change.Old, nil
		}
		if change.New != nil {
			r.changes[change.Key] = change
		}
	}
	return r
}

// start builds the base of the round, which contains no changes.
func (r *round) start() {
	for key, change := range r.changes {
		if change.Old != nil || !render.IsCritical(change.New) {
			r.held[key] = change.Old
		}
	}
	r.suspects = slices.DeleteFunc(r.suspects, func(key Key) bool { return !r.isHeld(key) })
	r.baselineHeld = maps.Clone(r.held)
}

func (r *round) isHeld(key Key) bool {
	_, held := r.held[key]
	return held
}

func (r *round) searching() bool { return r.phase >= baseline }

// deploysIfValid reports whether a valid attempt in this phase ends the round.
func (r *round) deploysIfValid() bool {
	return r.phase == allChanges || r.phase == withQuarantined || r.phase == confirm
}

// unchangedSince is 0 if an object has changed since it was rejected and 1 otherwise, so
// that an owner's fix is retried first.
func (r *round) unchangedSince(e *entry) int {
	if ContentHash(r.changes[e.Key].New) != e.Hash {
		return 0
	}
	return 1
}

// attemptHeld returns the replacements of the next attempt. See round.held.
func (r *round) attemptHeld() map[Key]*Object {
	held := maps.Clone(r.held)
	switch r.phase {
	case allChanges:
		apply(held, r.suspectCandidates())
	case withQuarantined:
		clear(held)
	case withNewObject:
		apply(held, r.newObjects[:1])
	case bisect:
		apply(held, r.search.next())
	case undoDeletions:
		for key, o := range r.deleted {
			if key.Namespace == r.brokenNamespaces[0] {
				held[key] = o
			}
		}
		for _, key := range r.broken() {
			if key.Namespace == r.brokenNamespaces[0] {
				held[key] = r.changes[key].Old
			}
		}
	}
	return held
}

// attemptChanges returns the changes that the next attempt adds to the base.
func (r *round) attemptChanges() (changes []render.Change) {
	var tried []candidate
	switch r.phase {
	case allChanges:
		tried = r.suspectCandidates()
	case withQuarantined:
		return slices.Collect(maps.Values(r.changes))
	case withNewObject:
		tried = r.newObjects[:1]
	case bisect:
		tried = r.search.next()
	}
	for _, c := range tried {
		if !c.accepted {
			changes = append(changes, r.changes[c.key])
		}
	}
	return changes
}

// observe advances the round by the result of its last attempt. failure is nil if that
// attempt was valid.
func (r *round) observe(failure *Failure) {
	// A template that was never accepted may refuse objects for lack of room, but for no other reason.
	if failure != nil && (failure.Transient || r.searching() && r.newTemplate && !r.override && failure.Refused == nil) {
		r.failure, r.phase = failure, failed
		return
	}
	switch r.phase {
	case allChanges, withQuarantined:
		r.observeAllChanges(failure)
	case baseline, withoutNamespaces, withoutSuspects:
		r.observeBase(failure)
	case withNewObject:
		r.observeNewObject(failure)
	case bisect:
		if failure == nil {
			apply(r.held, r.search.next())
		}
		r.search.observe(failure, r.failures)
		r.continueSearch()
	case undoDeletions:
		r.brokenNamespaces = r.brokenNamespaces[1:]
		if failure != nil {
			r.phase = failed
		} else if len(r.brokenNamespaces) == 0 {
			r.enterConfirm()
		}
	case confirm:
		r.phase = succeeded
		if failure != nil {
			r.failure, r.phase = r.explain(failure), failed
		}
	}
}

func (r *round) observeAllChanges(failure *Failure) {
	if failure == nil {
		r.held, r.phase = r.attemptHeld(), succeeded
		return
	}
	r.failure = cmp.Or(r.failure, failure)
	switch {
	case r.phase == allChanges && (r.newTemplate || r.wasBlocked) && len(r.held) > len(r.suspects):
		r.phase = withQuarantined
	case r.newTemplate && !r.override && r.failure.Refused == nil:
		r.phase = failed
	case len(r.suspects) == 0:
		r.phase = baseline
		r.observeBase(r.failure) // the baseline is the attempt that just failed
	default:
		r.phase = baseline
	}
}

// observeBase starts the search if the base is valid, and otherwise tries a smaller base.
func (r *round) observeBase(failure *Failure) {
	switch {
	case failure == nil && r.phase == baseline:
		r.search.begin(r.suspectCandidates())
		r.search.observe(r.failure, r.failures) // all suspects together have already failed
		r.continueSearch()
	case failure == nil:
		r.search.begin(r.search.pending)
		r.continueSearch()
	case r.phase == baseline && r.omitNamespaces():
		r.phase = withoutNamespaces
	case r.phase != withoutSuspects:
		// Start again from all changes and remove only what the errors name.
		apply(r.held, r.search.pending)
		apply(r.held, r.suspectCandidates())
		r.search.pending, r.phase = nil, withoutSuspects
		r.observeBase(r.failure)
	case r.removals < maxRemovals && r.omitSuspects(failure.Suspects):
		r.removals++
	case r.cold && len(r.suspects) > 1:
		r.held, r.newObjects = r.baselineHeld, r.newestObjects()
		r.tryNewObject()
	default:
		r.phase = failed
	}
}

// newestObjects returns up to maxNewObjects suspects that have no accepted revision, newest first.
func (r *round) newestObjects() []candidate {
	objects := slices.DeleteFunc(r.suspectCandidates(), func(c candidate) bool { return r.changes[c.key].Old != nil })
	slices.SortFunc(objects, func(a, b candidate) int { return compareCandidates(b, a) })
	return objects[:min(len(objects), maxNewObjects)]
}

func (r *round) tryNewObject() {
	if r.phase = withNewObject; len(r.newObjects) == 0 {
		r.phase = failed
	}
}

// observeNewObject starts the search if the new object has made the base valid.
func (r *round) observeNewObject(failure *Failure) {
	if failure != nil {
		r.newObjects = r.newObjects[1:]
		r.tryNewObject()
		return
	}
	apply(r.held, r.newObjects[:1])
	r.search.begin(slices.DeleteFunc(r.suspectCandidates(), func(c candidate) bool { return !r.isHeld(c.key) }))
	r.continueSearch()
}

func (r *round) suspectCandidates() []candidate {
	candidates := make([]candidate, len(r.suspects))
	for i, key := range r.suspects {
		candidates[i] = candidate{key: key, object: r.changes[key].New}
	}
	return candidates
}

// disturbedNamespaces returns the namespaces in which the last accepted inputs cannot be
// rebuilt, because an object was deleted or the earlier revision of a changed object is
// unknown.
func (r *round) disturbedNamespaces() map[string]bool {
	namespaces := map[string]bool{}
	for key := range r.deleted {
		namespaces[key.Namespace] = true
	}
	for _, key := range r.suspects {
		if r.cold && r.changes[key].Old == nil {
			namespaces[key.Namespace] = true
		}
	}
	delete(namespaces, "")
	return namespaces
}

// omitNamespaces removes the disturbed namespaces from the base and makes their objects
// candidates. It returns false if the base did not change.
func (r *round) omitNamespaces() bool {
	disturbed := r.disturbedNamespaces()
	for resource, kind := range r.source.Objects {
		for _, o := range kind.Objects {
			if disturbed[o.GetNamespace()] || r.override {
				r.omit(render.KeyOf(resource, o), o)
			}
		}
	}
	omitted := len(r.search.pending) > 0
	r.search.pending = append(r.search.pending, r.suspectCandidates()...)
	return omitted
}

// omitSuspects takes the named objects one step back: a changed object to its accepted
// revision, and an accepted revision in a disturbed namespace out of the base. It returns
// false if the base did not change.
func (r *round) omitSuspects(named []Key) bool {
	before, disturbed := len(r.search.pending), r.disturbedNamespaces()
	for _, key := range named {
		if !r.isHeld(key) && slices.Contains(r.suspects, key) {
			r.held[key] = r.changes[key].Old
			r.search.pending = append(r.search.pending, candidate{key: key, object: r.changes[key].New})
		} else if o := find(r.source.Objects, key); o != nil && (disturbed[key.Namespace] || r.override) {
			r.omit(key, o)
		}
	}
	return len(r.search.pending) > before
}

// omit removes the accepted revision of an object from the base and makes it a candidate.
func (r *round) omit(key Key, newest *Object) {
	accepted, held := r.held[key]
	if held && accepted == nil || render.IsCritical(newest) {
		return
	}
	if !held {
		r.changes[key] = render.Change{Key: key, Old: newest, New: newest}
	}
	r.held[key] = nil
	r.search.pending = append(r.search.pending, candidate{key: key, object: newest, accepted: true, replacement: accepted})
}

// broken returns the objects that were accepted before and that the base omits.
func (r *round) broken() (keys []Key) {
	for key, revision := range r.held {
		if revision == nil && r.changes[key].Old != nil {
			keys = append(keys, key)
		}
	}
	return keys
}

// continueSearch selects the phase that follows a step of the search.
func (r *round) continueSearch() {
	if r.search.hasNext(r.isHeld) {
		r.phase = bisect
		return
	}

	// An accepted object may be dropped only if undoing the deletions in its own namespace
	// repairs it. An invalid neighbor proves nothing, because the cause may be elsewhere.
	deletions := map[string]bool{}
	for key := range r.deleted {
		deletions[key.Namespace] = true
	}
	namespaces := map[string]bool{}
	for _, key := range r.broken() {
		switch {
		case r.override:
		case deletions[key.Namespace]:
			namespaces[key.Namespace] = true
		default:
			r.phase = failed
			return
		}
	}
	if r.brokenNamespaces = slices.Sorted(maps.Keys(namespaces)); len(r.brokenNamespaces) > 0 {
		r.phase = undoDeletions
		return
	}
	r.enterConfirm()
}

func (r *round) enterConfirm() {
	r.adoptNewerEndpoints()
	r.phase = confirm
}

// explain adds the first rejected object to the failure of the search's result, because
// fixing that object is what unblocks the fleet.
func (r *round) explain(failure *Failure) *Failure {
	for _, key := range slices.SortedFunc(maps.Keys(r.failures), Key.Compare) {
		if r.isHeld(key) {
			explained := *failure
			explained.Message += "; " + key.String() + " is invalid: " + r.failures[key].Message
			return &explained
		}
	}
	return failure
}
