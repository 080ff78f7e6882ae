package core

import (
	"cmp"
	"maps"
	"math/bits"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/internal/routing"
	"github.com/holdfast-project/holdfast/pkg/controller/build"
)

const (
	// maxRemovals bounds the attempts of the phase withoutSuspects.
	maxRemovals = 8
	// maxNewObjects bounds the attempts of the phases withoutNewest and withNewObject.
	maxNewObjects = 8
	// maxPasses bounds how often rejected revisions are searched. A later pass accepts an object that
	// depends on one created after it.
	maxPasses = 3
	// maxUnchangedCulprits ends a search among unchanged objects. If more of them fail, the cause is
	// elsewhere, for example in a new HAProxy version.
	maxUnchangedCulprits = 16
)

// MaxAttempts bounds the attempts of one search. objects
// is the number of objects that are searched, and rejected the number that fail.
func MaxAttempts(objects, rejected int) int {
	// Splits at a named object alternate with bisections, and each yields up to three
	// groups. No tree has more than twice as many nodes as leaves.
	perPass := min(2*objects, 6*(rejected+1)*(bits.Len(uint(objects))+1))
	return 9 + 2*maxRemovals + 2*maxNewObjects + maxPasses*perPass + rejected
}

// phase is the state of a round. It says what the next attempt contains.
type phase int

const (
	// control: the intended output itself. A search on a pod begins with it, to show that the pod works.
	control phase = iota
	// allChanges: all changes, except those of objects that stay quarantined.
	allChanges
	// withQuarantined: all changes, including those of quarantined objects. A new template or a blocked
	// fleet may need them.
	withQuarantined

	// The next phases look for a valid base, to which the search can add changes.

	// withoutNewest: all changes except one object and the newer ones that serve nothing. A leader that knows no
	// earlier revisions searches on a pod in this way first, because its baseline would lack routes that are being served.
	withoutNewest
	// baseline: no changes.
	baseline
	// withoutGains: the baseline, with each Ingress reduced to what it already serves. A deletion can hand a
	// host to a dormant Ingress of another namespace.
	withoutGains
	// withNeeded: the baseline plus the changed objects that others need.
	withNeeded
	// withoutNamespaces: the baseline without the namespaces in which objects were deleted, or without any
	// objects if anyObject is set.
	withoutNamespaces
	// withoutSuspects: all changes except those that errors have named. This finds a base for templates that
	// require some changed object.
	withoutSuspects
	// withNewObject: the baseline plus one new object. This finds a base if a required object was missing when
	// the term began and has been created again.
	withNewObject

	// bisect: the base plus one group of revisions.
	bisect
	// undoDeletions: the base plus the deleted and the broken objects of one namespace. It tests whether that
	// namespace's own deletions are the cause. It is never deployed.
	undoDeletions
	// confirm: all changes that the search accepted.
	confirm
	// succeeded and failed end the round.
	succeeded
	failed
)

// round takes one snapshot of the inputs from its first attempt to a decision. That snapshot never
// changes, so the round ends however fast objects change.
type round struct {
	conditions
	phase  phase
	source Source
	// candidate is the current attempt.
	candidate candidate
	// overtaken means that newer inputs were observed after the snapshot.
	overtaken bool

	// changes are the objects that differ from their accepted revision, or that the round has displaced. Old
	// is nil if there is no accepted revision.
	changes map[Key]render.Change
	// deleted are the accepted objects that no longer exist.
	deleted map[Key]*Object
	// suspects are the changes that this round tries.
	suspects []Key
	// held defines the base, the set of inputs to which the search adds changes. It maps each object whose
	// newest revision is not used to another revision, or to nil if the object is omitted.
	held map[Key]*Object
	// baselineHeld is the value of held at the start of the round.
	baselineHeld map[Key]*Object
	// displaced are the accepted revisions that the round has taken out of the base.
	displaced map[Key]*Object
	// anyObject lets the search displace the objects of all namespaces.
	anyObject bool
	// restoring means that a search on a pod is putting back displaced revisions. Its base is too small for a pod that
	// serves traffic, so these attempts are only checked. The suspects follow afterwards.
	restoring bool
	// waitingSince is when the first change began to wait for the round. It is zero while the round only retries
	// quarantined objects, because those are their owners' problem.
	waitingSince time.Time
	// rejectedByPod means that a pod could not load one of the attempts.
	rejectedByPod bool

	// failure is the error to report if the round fails.
	failure *build.Failure
	// failures has the last error of each rejected object.
	failures map[Key]*build.Failure
	search   search
	// removals counts the attempts of the phase withoutSuspects.
	removals int
	// queue has the objects left to try in the phases withoutNewest and withNewObject. The first one is being
	// tried.
	queue []revision
	// needed are the suspects without which the phase withoutNewest could not build an output.
	needed []Key
	// brokenNamespaces are the namespaces left to test in the phase undoDeletions. selfInflicted are those whose
	// own deletions have broken their objects.
	brokenNamespaces []string
	selfInflicted    sets.Set[string]
}

// conditions describe the situation in which a round started. They do not change.
type conditions struct {
	started time.Time
	// newTemplate: the round renders another template than the intended one. unknownTemplate: the intended one is
	// not known.
	newTemplate, unknownTemplate bool
	// mayOverride: the operator has named a refusal of this generation, so a new template may search too.
	mayOverride bool
	// wasBlocked: the previous round was Invalid.
	wasBlocked bool
	// resumesCanary: an earlier round has left its valid output to a canary.
	resumesCanary bool
	// cold: the earlier revisions of changed objects are unknown. unrecorded: it is not even known which
	// objects have changed.
	cold, unrecorded bool
	// onPod: each attempt is also loaded on one pod, because HAProxy's check does not find the fault.
	onPod bool
	// bisectsUndecided: these changes have timed out before, so they are searched if they do so again.
	bisectsUndecided bool
	// onlyUndecided: only Undecided changes are retried.
	onlyUndecided bool
	// stillQuarantined counts the quarantined objects that still need an entry.
	stillQuarantined int
}

func newRound(source Source, accepted render.Snapshot) *round {
	r := &round{
		phase: allChanges, source: source,
		changes: map[Key]render.Change{}, deleted: map[Key]*Object{}, held: map[Key]*Object{}, displaced: map[Key]*Object{},
		failures: map[Key]*build.Failure{}, selfInflicted: sets.New[string](),
	}
	for _, change := range source.Objects.Diff(accepted) {
		// A recreated object must not fall back to the revision of its deleted namesake.
		if change.Old != nil && (change.New == nil || change.New.GetUID() != change.Old.GetUID()) {
			r.deleted[change.Key] = change.Old
			change.Old = nil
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
	// Without an accepted revision, the base would leave the pod of the search without servers.
	for _, key := range r.suspects {
		if change := r.changes[key]; r.onPod && change.Old == nil && isEndpoints(change.New) {
			delete(r.held, key)
		}
	}
	r.suspects = slices.DeleteFunc(r.suspects, func(key Key) bool { return !r.isHeld(key) })
	r.baselineHeld = maps.Clone(r.held)
	r.anyObject = r.newTemplate && r.mayOverride
	if r.onPod && !r.cold {
		r.phase = control
	}
}

// changesObjects reports whether the round tries any change or deletion of an object.
func (r *round) changesObjects() bool { return len(r.suspects)+len(r.deleted) > 0 }

func (r *round) isHeld(key Key) bool {
	_, held := r.held[key]
	return held
}

func (r *round) searching() bool { return r.phase > withQuarantined }

// deploysIfValid reports whether a Valid attempt in this phase ends the round.
func (r *round) deploysIfValid() bool {
	return r.phase == allChanges || r.phase == withQuarantined || r.phase == confirm
}

// attemptHeld returns the replacements of the next attempt. See round.held.
func (r *round) attemptHeld() map[Key]*Object {
	held := maps.Clone(r.held)
	switch r.phase {
	case withQuarantined:
		clear(held)
	case withoutNewest:
		held[r.queue[0].key] = nil
	case undoDeletions:
		for _, revisions := range []map[Key]*Object{r.deleted, r.broken()} {
			for key, o := range revisions {
				if key.Namespace == r.brokenNamespaces[0] {
					held[key] = o
				}
			}
		}
	default:
		apply(held, r.tried())
	}
	return held
}

// tried returns the revisions that the next attempt adds to the base.
func (r *round) tried() []revision {
	switch r.phase {
	case allChanges:
		return r.suspectRevisions()
	case withNewObject:
		return r.queue[:1]
	case bisect:
		return r.search.next()
	}
	return nil
}

// attemptChanges returns the changes that the next attempt adds to the base.
func (r *round) attemptChanges() (changes []render.Change) {
	if r.phase == withQuarantined {
		return slices.Collect(maps.Values(r.changes))
	}
	for _, c := range r.tried() {
		if !c.accepted {
			changes = append(changes, render.Change{Key: c.key, Old: r.held[c.key], New: c.object})
		}
	}
	return changes
}

// observe advances the round by the result of its last attempt. failure is nil if that attempt was Valid.
// served is what the fleet serves. It may be nil only until the first failure.
func (r *round) observe(failure *build.Failure, served *routing.Table) {
	if r.endsRound(failure) {
		r.fail(failure)
		return
	}
	switch r.phase {
	case control:
		r.phase = allChanges
	case allChanges, withQuarantined:
		r.observeAllChanges(failure, served)
	case withoutNewest:
		r.observeWithoutNewest(failure, served)
	case baseline, withoutGains, withNeeded, withoutNamespaces, withoutSuspects:
		r.observeBase(failure, served)
	case withNewObject:
		r.observeNewObject(failure)
	case bisect:
		r.observeGroup(failure)
	case undoDeletions:
		if failure == nil {
			r.selfInflicted.Insert(r.brokenNamespaces[0])
		}
		r.brokenNamespaces = r.brokenNamespaces[1:]
		if len(r.brokenNamespaces) == 0 {
			r.endSearch()
		}
	case confirm:
		r.phase = succeeded
		if failure != nil {
			r.fail(r.explain(failure))
		}
	}
}

// endsRound reports whether a search cannot continue after a failure of the current attempt.
func (r *round) endsRound(failure *build.Failure) bool {
	switch failure.Outcome() {
	case build.Valid:
		return false
	case build.Undecided:
		// An object can make a check time out, so a round that bisects timeouts continues, unless the attempt had
		// none of the changes that are still in question.
		byCheck := r.candidate.step == stepBuild
		if r.phase == withQuarantined && byCheck {
			return false // the search continues with the failure of allChanges
		}
		triesChanges := slices.Contains([]phase{allChanges, withoutNewest, withNewObject, bisect}, r.phase)
		return !r.bisectsUndecided || !byCheck || !triesChanges
	}
	// A new template may leave out objects for lack of room, but for no other reason.
	return r.searching() && r.newTemplate && !r.mayOverride && failure.NoRoom == nil
}

func (r *round) fail(failure *build.Failure) {
	r.failure = failure
	r.phase = failed
}

func (r *round) observeAllChanges(failure *build.Failure, served *routing.Table) {
	if failure == nil {
		r.held = r.attemptHeld()
		r.phase = succeeded
		return
	}
	r.failure = cmp.Or(r.failure, failure)
	switch {
	case r.phase == allChanges && r.triesQuarantined() && len(r.held) > len(r.suspects):
		r.phase = withQuarantined
	case r.failure.Override != "", r.newTemplate && !r.searchesForNewTemplate():
		r.phase = failed // the template is at fault
	case len(r.suspects) == 0 && r.failure.Undecided:
		r.phase = failed
	case len(r.suspects) == 0:
		r.phase = baseline
		r.observeBase(r.failure, served) // the baseline is the attempt that just failed
	case r.onPod && r.cold:
		apply(r.held, r.suspectRevisions())
		r.queue = r.newestObjects()
		r.tryWithoutNewest()
	default:
		r.phase = baseline
	}
}

// searchesForNewTemplate reports whether the failure of a new template starts a search. An override is offered only
// for a failure that names objects. Any other override was meant for another refusal.
func (r *round) searchesForNewTemplate() bool {
	return r.failure.NoRoom != nil || r.mayOverride && len(r.failure.Suspects) > 0
}

// triesQuarantined reports whether the round has the phase withQuarantined. A round that resumes a canary needs it if
// the round before did, or it would fail and the canary would start again.
func (r *round) triesQuarantined() bool {
	return r.newTemplate || r.wasBlocked || r.unknownTemplate && (!r.onPod || r.resumesCanary)
}

func (r *round) tryWithoutNewest() {
	r.phase = withoutNewest
	if len(r.queue) == 0 {
		r.resetBase()
		r.phase = baseline
	}
}

// observeWithoutNewest keeps an object out of the base if it is at fault or serves nothing.
func (r *round) observeWithoutNewest(failure *build.Failure, served *routing.Table) {
	newest := r.queue[0]
	r.queue = r.queue[1:]
	output := r.candidate.job.output
	// All objects together have passed the check, so an attempt that fails it lacks an object that others need.
	needed := output == nil && r.failure.Reason == ReasonLoadFailed && failure.Outcome() == build.Invalid
	if needed {
		r.needed = append(r.needed, newest.key)
	} else if failure == nil || output == nil || routing.Lost(served, output.Table).IsEmpty() {
		r.held[newest.key] = nil
		r.search.pending = append(r.search.pending, newest)
	}
	if failure != nil {
		r.tryWithoutNewest()
		return
	}
	r.search.begin(r.search.pending)
	r.continueSearch()
}

// observeBase starts the search if the base is valid, and otherwise tries another base.
func (r *round) observeBase(failure *build.Failure, served *routing.Table) {
	switch {
	case failure == nil && r.phase == baseline:
		r.search.begin(r.suspectRevisions())
		r.phase = bisect
		r.observeGroup(r.failure) // all suspects together have already failed
	case failure == nil:
		r.search.begin(r.search.pending)
		r.continueSearch()
	case r.onPod && failure.Reason == ReasonWouldRemoveRoutes && r.phase == withoutNamespaces:
		r.restoring = true
		r.search.begin(slices.DeleteFunc(r.search.pending, func(c revision) bool { return !c.accepted }))
		r.continueSearch()
	case r.onPod && failure.Reason == ReasonWouldRemoveRoutes:
		r.phase = failed // a smaller base must not be loaded on a pod that serves traffic
	case r.phase == baseline && !r.anyObject && r.refuseGains(served):
		r.phase = withoutGains
	case r.phase <= withoutGains && len(r.needed) > 0:
		r.addNeeded()
		r.phase = withNeeded
	case r.phase <= withNeeded && r.omitNamespaces():
		r.phase = withoutNamespaces
	case r.phase != withoutSuspects:
		// Start again from all changes and remove only what the errors name.
		r.resetBase()
		apply(r.held, r.suspectRevisions())
		r.phase = withoutSuspects
		r.observeBase(r.failure, served)
	case r.removals < maxRemovals && r.omitSuspects(failure.Suspects):
		r.removals++
	case r.cold && len(r.suspects) > 1 && !r.anyObject:
		r.resetBase()
		r.queue = r.newestObjects()
		r.tryNewObject()
	default:
		r.searchUnchanged()
	}
}

// addNeeded returns to the baseline and adds the needed suspects to it. It leaves the others to the search.
func (r *round) addNeeded() {
	r.resetBase()
	for _, c := range r.suspectRevisions() {
		if slices.Contains(r.needed, c.key) {
			delete(r.held, c.key)
		} else {
			r.search.pending = append(r.search.pending, c)
		}
	}
}

// resetBase returns to the baseline.
func (r *round) resetBase() {
	r.held = maps.Clone(r.baselineHeld)
	r.search.pending = nil
	clear(r.displaced)
}

// searchUnchanged widens the search to all objects, or fails the round if that has been tried.
func (r *round) searchUnchanged() {
	r.phase = failed
	// Omitting the Ingresses that an outdated template cannot protect would close their routes.
	if r.anyObject || r.failure.Reason == string(render.ReasonTemplateOutdated) {
		return
	}
	r.anyObject = true
	r.removals = 0
	if r.omitNamespaces() {
		r.phase = withoutNamespaces
	}
}

// newestObjects returns up to maxNewObjects suspects that have no accepted revision, newest first.
func (r *round) newestObjects() []revision {
	objects := slices.DeleteFunc(r.suspectRevisions(), func(c revision) bool {
		return r.changes[c.key].Old != nil
	})
	slices.SortFunc(objects, func(a, b revision) int { return compareRevisions(b, a) })
	return objects[:min(len(objects), maxNewObjects)]
}

func (r *round) tryNewObject() {
	r.phase = withNewObject
	if len(r.queue) == 0 {
		r.searchUnchanged()
	}
}

// observeNewObject starts the search if the new object has made the base valid.
func (r *round) observeNewObject(failure *build.Failure) {
	if failure != nil {
		r.queue = r.queue[1:]
		r.tryNewObject()
		return
	}
	apply(r.held, r.queue[:1])
	r.search.begin(slices.DeleteFunc(r.suspectRevisions(), func(c revision) bool { return !r.isHeld(c.key) }))
	r.continueSearch()
}

// observeGroup adds a Valid group to the base, and splits any other.
func (r *round) observeGroup(failure *build.Failure) {
	group := r.search.next()
	if failure != nil && failure.Reason == ReasonWouldRemoveRoutes && r.cold && len(r.broken()) > 0 {
		// The base already lacks served objects, so the gate may refuse it with any group. Do not blame the group: a new
		// leader has no earlier revisions of its objects and would drop their routes. The confirm phase checks it again.
		failure = nil
	}
	if failure == nil {
		apply(r.held, group)
	}
	r.search.observe(failure, r.failures)
	if r.anyObject && !r.mayOverride && r.unchangedCulprits() > maxUnchangedCulprits {
		r.phase = failed
		return
	}
	r.continueSearch()
}

func (r *round) unchangedCulprits() (count int) {
	for key := range r.failures {
		if r.displaced[key] != nil && r.isHeld(key) {
			count++
		}
	}
	return count
}

func (r *round) suspectRevisions() []revision {
	revisions := make([]revision, len(r.suspects))
	for i, key := range r.suspects {
		revisions[i] = revision{key: key, object: r.changes[key].New}
	}
	return revisions
}

// disturbedNamespaces returns the namespaces in which the last accepted inputs cannot be rebuilt, because
// an object was deleted or the earlier revision of a changed object is unknown.
func (r *round) disturbedNamespaces() sets.Set[string] {
	namespaces := sets.New[string]()
	for key := range r.deleted {
		namespaces.Insert(key.Namespace)
	}
	for _, key := range r.suspects {
		if r.cold && r.changes[key].Old == nil {
			namespaces.Insert(key.Namespace)
		}
	}
	return namespaces.Delete("")
}

// refuseGains reduces each Ingress of the base to what it already serves. The search then treats the rest
// like any other growth. It returns false if the base did not change.
func (r *round) refuseGains(served *routing.Table) bool {
	for resource, kind := range r.source.Objects {
		for _, newest := range kind.Objects {
			key := render.KeyOf(resource, newest)
			accepted := r.acceptedRevision(key, newest)
			if accepted == nil {
				continue
			}
			part, complete := render.ServedPart(accepted, served)
			if complete {
				continue
			}
			gain := r.displace(key, newest, part)
			gain.accepted = false
			r.search.pending = append(r.search.pending, gain)
		}
	}
	return r.addSuspects()
}

// omitNamespaces returns to the baseline and removes the disturbed namespaces from it. It returns false if
// that removes nothing.
func (r *round) omitNamespaces() bool {
	r.resetBase()
	disturbed := r.disturbedNamespaces()
	for resource, kind := range r.source.Objects {
		for _, o := range kind.Objects {
			if r.anyObject || disturbed.Has(o.GetNamespace()) {
				r.omit(render.KeyOf(resource, o), o)
			}
		}
	}
	return r.addSuspects()
}

// addSuspects adds the suspects to the displaced revisions that wait for the search. It returns false if
// none was displaced.
func (r *round) addSuspects() bool {
	if len(r.search.pending) == 0 {
		return false
	}
	r.search.pending = append(r.search.pending, r.suspectRevisions()...)
	return true
}

// omitSuspects takes the named objects one step back: a changed object to its accepted revision, and an
// accepted revision in a disturbed namespace out of the base. It returns false if the base did not change.
func (r *round) omitSuspects(named []Key) bool {
	before := len(r.search.pending)
	disturbed := r.disturbedNamespaces()
	for _, key := range named {
		if !r.isHeld(key) && slices.Contains(r.suspects, key) {
			r.held[key] = r.changes[key].Old
			r.search.pending = append(r.search.pending, revision{key: key, object: r.changes[key].New})
		} else if o := find(r.source.Objects, key); o != nil && (r.anyObject || disturbed.Has(key.Namespace)) {
			r.omit(key, o)
		}
	}
	return len(r.search.pending) > before
}

// acceptedRevision returns the revision of an object that is in the base, or nil.
func (r *round) acceptedRevision(key Key, newest *Object) *Object {
	if accepted, held := r.held[key]; held {
		return accepted
	}
	return newest
}

// omit removes the accepted revision of an object from the base, and leaves it to the search.
func (r *round) omit(key Key, newest *Object) {
	if r.acceptedRevision(key, newest) != nil && !render.IsCritical(newest) {
		r.search.pending = append(r.search.pending, r.displace(key, newest, nil))
	}
}

// displace replaces the accepted revision of an object by part, which may be nil. It returns the revision that
// undoes this.
func (r *round) displace(key Key, newest, part *Object) revision {
	undo := revision{key: key, object: newest, accepted: true, replacement: r.held[key]}
	if _, changed := r.changes[key]; !changed {
		r.changes[key] = render.Change{Key: key, Old: newest, New: newest}
	}
	r.displaced[key] = r.acceptedRevision(key, newest)
	r.held[key] = part
	return undo
}

// broken returns the displaced revisions that the search could not put back.
func (r *round) broken() map[Key]*Object {
	broken := maps.Clone(r.displaced)
	maps.DeleteFunc(broken, func(key Key, accepted *Object) bool { return !r.isHeld(key) || r.held[key] == accepted })
	return broken
}

// continueSearch selects the phase that follows a step of the search.
func (r *round) continueSearch() {
	if r.search.hasNext(r.isHeld) {
		r.phase = bisect
		return
	}

	// A deletion explains the loss of an accepted object only if undoing the deletions in its own namespace
	// repairs it. An invalid neighbor proves nothing, because the cause may be elsewhere.
	deletions := sets.New[string]()
	for key := range r.deleted {
		deletions.Insert(key.Namespace)
	}
	broken := sets.New[string]()
	for key := range r.broken() {
		broken.Insert(key.Namespace)
	}
	r.brokenNamespaces = sets.List(broken.Intersection(deletions))
	if len(r.brokenNamespaces) > 0 && !r.newTemplate {
		r.phase = undoDeletions
		return
	}
	r.endSearch()
}

// endSearch confirms the result of the search, unless the suspects have yet to be tried on a pod.
func (r *round) endSearch() {
	r.phase = confirm
	if r.restoring && len(r.suspects) > 0 {
		r.search = search{nearlyFull: r.search.nearlyFull}
		r.search.begin(r.suspectRevisions())
		r.phase = bisect
	}
	r.restoring = false
}

// explain adds the first rejected object to the failure of the search's result, because fixing that object
// is what unblocks the fleet.
func (r *round) explain(failure *build.Failure) *build.Failure {
	for _, key := range slices.SortedFunc(maps.Keys(r.failures), Key.Compare) {
		if !r.isHeld(key) {
			continue
		}
		explained := *failure
		if isEndpoints(r.changes[key].New) {
			explained.Message += "; " + describeEndpointFailure(key, r.failures[key].Message)
		} else {
			explained.Message += "; " + key.String() + " is invalid: " + r.failures[key].Message
		}
		return &explained
	}
	return failure
}

func describeEndpointFailure(key Key, message string) string {
	return "the template cannot render " + key.String() + ": " + message
}
