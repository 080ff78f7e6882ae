package core

import (
	"maps"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/pkg/controller/build"
)

// Upkeep is the intended inputs plus the newest endpoints, or minus deleted objects, or plus the edits that a
// long search keeps waiting. It is deployed beside the candidate, so that a slow or invalid change cannot delay
// it. It omits no object and keeps the template, so the gate allows whatever it loses.

// patience is how long a round may keep deletions and the edits of other namespaces waiting, and how long a retry of
// undecided changes may keep new changes waiting.
const patience = 10 * time.Second

// lane builds one kind of upkeep.
type lane struct {
	// job is nil unless an output is being built. next are the inputs of that output.
	job  *job
	next deployment
	// splitting means that the changes of several namespaces have failed together. The lane takes one namespace at
	// a time until it has found one that fails alone.
	splitting bool
	// stale means that endpoints were deployed after job was rendered. checked is such a job once it has passed its
	// check. It is rendered again and inherits that check, so that steady endpoint changes cannot starve the lane.
	stale   bool
	checked *job
}

func (m *Machine) lanes() []*lane { return []*lane{&m.endpoints, &m.deletions, &m.edits} }

// upkeepSource returns the newest objects for the intended template, or nil if the lane may not start.
func (m *Machine) upkeepSource(l *lane) *Source {
	if l.job != nil || m.isCold() || m.round.pausesUpkeep() {
		return nil
	}
	invalid := m.blocked != nil && !m.blocked.failure.Undecided
	if !m.in.Policy.allowsUpkeep(m.intended.template == m.in.Newest.Template, invalid) {
		return nil
	}
	return m.source(m.intended.template)
}

// selectUpkeep returns the changes that a lane may try now.
func (m *Machine) selectUpkeep(l *lane, changes []render.Change) []render.Change {
	changes = slices.DeleteFunc(slices.Clone(changes), func(c render.Change) bool {
		revision, failed := m.failedUpkeep[c.Key]
		return failed && render.SameRevision(revision, c.New)
	})
	if !l.splitting || len(changes) == 0 {
		l.splitting = false
		return changes
	}
	namespace := changes[0].Key.Namespace
	return slices.DeleteFunc(changes, func(c render.Change) bool { return c.Key.Namespace != namespace })
}

// startEndpoints starts a render if endpoints have changed. Every endpoint change of a leader that has
// an output takes this path, unless the output is not Valid.
func (m *Machine) startEndpoints() bool {
	source := m.upkeepSource(&m.endpoints)
	if source == nil {
		return false
	}
	newest := render.Snapshot{}
	for resource, kind := range source.Objects {
		if holdsEndpoints(kind) || holdsEndpoints(m.intended.objects[resource]) {
			newest[resource] = kind
		}
	}
	wanted := newest.With(m.intended.refreshedEndpoints(newest))
	pending := wanted.Diff(m.intended.objects)
	changes := m.selectUpkeep(&m.endpoints, pending)
	if len(changes) == 0 {
		return false
	}

	next := m.intended.copyForUpkeep(changes)
	if len(changes) == len(pending) {
		maps.Copy(next.objects, wanted)
		maps.Copy(next.versioned, newest)
		maps.Copy(next.versions, highestVersions(newest, m.intended.versioned, m.intended.versions))
	} else {
		next.objects = withChanges(next.objects, changes)
	}
	m.startUpkeep(&m.endpoints, next, changes)
	return true
}

// startDeletions starts a render if deleted objects are waiting behind other changes. Otherwise the next
// round removes them.
func (m *Machine) startDeletions() bool {
	slow := m.round != nil && len(m.round.suspects) > 0 && m.now.Sub(m.round.started) >= patience
	if m.blocked == nil && !slow {
		return false
	}
	source := m.upkeepSource(&m.deletions)
	if source == nil {
		return false
	}
	changes := m.selectUpkeep(&m.deletions, slices.DeleteFunc(source.Objects.Diff(m.intended.objects), func(c render.Change) bool {
		return c.New != nil || build.IsEndpointChange(c)
	}))
	return m.startChanges(&m.deletions, changes)
}

// startEdits starts a render if a long search keeps namespaces without a fault waiting. A search takes a few checks
// for each invalid object, and one tenant can create any number of those. Edits take turns with the search's attempts.
func (m *Machine) startEdits() bool {
	r := m.round
	if !r.yieldsToEdits() || m.now.Sub(r.started) < patience || m.blocked != nil || m.reloads.enforced || m.schedule.editsPaused {
		return false
	}
	if m.endpoints.job != nil || m.deletions.job != nil {
		return false // deploying an edit would cancel their checks
	}
	source := m.upkeepSource(&m.edits)
	if source == nil {
		return false
	}
	r.candidate.yielded = true
	return m.startChanges(&m.edits, m.selectUpkeep(&m.edits, m.waitingEdits(r, source)))
}

// yieldsToEdits reports whether the round is searching among changed objects, has found a fault, and has not yet
// yielded to other edits during this attempt. r may be nil.
func (r *round) yieldsToEdits() bool {
	return r != nil && r.phase == bisect && len(r.failures) > 0 && len(r.displaced) == 0 && !r.newTemplate && !r.onPod && !r.candidate.yielded
}

// waitingEdits returns the changes of the namespaces that need no round. It takes all changes of a namespace or none,
// because an Ingress must not be deployed without its new Service or Secret.
func (m *Machine) waitingEdits(r *round, source *Source) []render.Change {
	needsRound := sets.New("")
	for key := range r.failures {
		needsRound.Insert(key.Namespace)
	}
	for key := range m.failedUpkeep {
		needsRound.Insert(key.Namespace)
	}
	var edits []render.Change
	for _, change := range source.Objects.Diff(m.intended.objects) {
		e, quarantined := m.intended.quarantined[change.Key]
		switch {
		case build.IsEndpointChange(change):
		case !quarantined:
			edits = append(edits, change)
		case change.New == nil || e.isOutdatedBy(change.New):
			needsRound.Insert(change.Key.Namespace)
		}
	}
	return slices.DeleteFunc(edits, func(c render.Change) bool { return needsRound.Has(c.Key.Namespace) })
}

// repeatChecked renders a checked job again with the newest endpoints, if a lane has one.
func (m *Machine) repeatChecked() bool {
	for _, l := range m.lanes() {
		checked := l.checked
		l.checked = nil
		if checked != nil && m.upkeepSource(l) != nil {
			return m.startChanges(l, checked.attempt.Changes, checked.output)
		}
	}
	return false
}

// startChanges starts a render of the intended inputs with the changes, if there are any.
func (m *Machine) startChanges(l *lane, changes []render.Change, validated ...*build.Output) bool {
	if len(changes) == 0 {
		return false
	}
	next := m.intended.copyForUpkeep(changes)
	next.objects = withChanges(next.objects, changes)
	m.startUpkeep(l, next, changes, validated...)
	return true
}

func (m *Machine) startUpkeep(l *lane, next deployment, changes []render.Change, validated ...*build.Output) {
	l.next = next
	l.stale = false
	l.job = m.newJob(build.Attempt{Template: next.template, Objects: next.objects, Changes: changes}, validated...)
	m.await(Render{Job: l.job.id, Attempt: l.job.attempt})
}

// finishUpkeep makes the lane's output the intended one, or leaves its changes to a round.
func (m *Machine) finishUpkeep(l *lane, failure *build.Failure) {
	built := l.job
	changes := built.attempt.Changes
	l.job = nil
	if failure != nil {
		l.splitting = slices.ContainsFunc(changes, func(c render.Change) bool { return c.Key.Namespace != changes[0].Key.Namespace })
		if !l.splitting {
			m.leaveToRound(changes)
		}
		return
	}
	if l.stale {
		l.checked = built
		return
	}
	m.intend(l.next, built, l == &m.endpoints)
	m.scheduleRetries(changes)
	r := m.round
	if r == nil {
		return
	}
	if source := m.source(r.source.Template); source != nil {
		r.adopt(changes, source.Objects, m.intended)
	} else {
		m.dropRound()
	}
}

// leaveToRound keeps the lanes from trying these changes again. A round finds out why they fail.
func (m *Machine) leaveToRound(changes []render.Change) {
	for _, change := range changes {
		m.failedUpkeep[change.Key] = change.New
	}
}

// stopUpkeep abandons the outputs that the lanes are building. They start again from the intended inputs.
func (m *Machine) stopUpkeep() {
	for _, l := range m.lanes() {
		m.stopLane(l)
	}
}

func (m *Machine) stopLane(l *lane) {
	m.abandon(l.job)
	*l = lane{splitting: l.splitting}
}

// copyForUpkeep returns a copy of d whose maps may be modified, with the quarantine list after the changes.
func (d *deployment) copyForUpkeep(changes []render.Change) deployment {
	next := *d
	next.objects = maps.Clone(d.objects)
	next.versions = maps.Clone(d.versions)
	next.versioned = maps.Clone(d.versioned)
	next.quarantined = maps.Clone(d.quarantined)
	next.upkeepOnly = true
	for _, change := range changes {
		e, quarantined := next.quarantined[change.Key]
		if quarantined && change.New != nil && change.New.GetUID() == e.UID {
			e.Accepted = change.New
			next.quarantined[change.Key] = e
		} else {
			delete(next.quarantined, change.Key)
		}
	}
	return next
}

// refreshedEndpoints returns the revisions to render for the quarantined objects among newest. Their removed
// addresses are replaced by current ones.
func (d *deployment) refreshedEndpoints(newest render.Snapshot) map[Key]*Object {
	revisions := map[Key]*Object{}
	for key, e := range d.quarantined {
		if o := find(newest, key); o != nil && o.GetUID() == e.UID {
			revisions[key] = refreshEndpoints(e.Accepted, o)
		}
	}
	return revisions
}
