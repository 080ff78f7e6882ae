package core

import (
	"maps"
	"slices"
	"time"

	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/pkg/controller/build"
)

// Upkeep is the intended inputs plus the newest endpoints, or minus deleted objects. It is deployed
// beside the candidate, so that a slow or invalid change cannot delay it. It omits no object and keeps
// the template, so the gate allows whatever it loses.

// patience is how long a round may keep deletions waiting, and how long a retry of undecided changes
// may keep new changes waiting.
const patience = 10 * time.Second

// lane builds one kind of upkeep.
type lane struct {
	// job is nil unless an output is being built. next are the inputs of that output.
	job  *job
	next deployment
	// suspended means that the lane's last output has failed. A round finds out why.
	suspended bool
}

// upkeepSource returns the newest objects for the intended template, or nil if the lane may not start.
func (m *Machine) upkeepSource(l *lane) *Source {
	if l.job != nil || l.suspended || m.isCold() || m.round.pausesUpkeep() {
		return nil
	}
	invalid := m.blocked != nil && !m.blocked.failure.Undecided
	if !m.in.Policy.allowsUpkeep(m.intended.template == m.in.Newest.Template, invalid) {
		return nil
	}
	return m.source(m.intended.template)
}

// startEndpoints starts a render if endpoints have changed. Every endpoint change of a leader that has
// an output takes this path, unless the output is not Valid.
func (m *Machine) startEndpoints() bool {
	source := m.upkeepSource(&m.endpoints)
	if source == nil {
		return false
	}
	next := m.intended.copyForUpkeep()
	var changes []render.Change
	for resource, kind := range source.Objects {
		if !holdsEndpoints(kind) && !holdsEndpoints(m.intended.objects[resource]) {
			continue
		}
		newest := render.Snapshot{resource: kind}
		current := newest.With(next.refreshQuarantinedEndpoints(resource, kind))
		if diff := current.Diff(m.intended.objects); len(diff) > 0 {
			changes = append(changes, diff...)
			next.objects[resource] = current[resource]
			next.versioned[resource] = kind
			next.versions[resource] = highestVersions(newest, nil, nil)[resource]
		}
	}
	return m.startUpkeep(&m.endpoints, next, changes)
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
	next := m.intended.copyForUpkeep()
	changes := slices.DeleteFunc(source.Objects.Diff(m.intended.objects), func(c render.Change) bool {
		return c.New != nil || build.IsEndpointChange(c)
	})
	next.objects = without(next.objects, changes)
	for _, change := range changes {
		delete(next.quarantined, change.Key)
	}
	return m.startUpkeep(&m.deletions, next, changes)
}

func (m *Machine) startUpkeep(l *lane, next deployment, changes []render.Change) bool {
	if len(changes) == 0 {
		return false
	}
	l.next = next
	l.job = m.newJob(build.Attempt{Template: next.template, Objects: next.objects, Changes: changes})
	m.await(Render{Job: l.job.id, Attempt: l.job.attempt})
	return true
}

// finishUpkeep makes the lane's output the intended one, or suspends the lane.
func (m *Machine) finishUpkeep(l *lane, failure *build.Failure) {
	finished := *l
	*l = lane{suspended: failure != nil}
	if failure != nil {
		return
	}
	changes := finished.job.attempt.Changes
	m.intend(finished.next, finished.job, l == &m.endpoints)
	m.scheduleRetries(changes)
	if r := m.round; r != nil {
		source := m.source(r.source.Template)
		if source == nil {
			m.dropRound()
			return
		}
		r.adopt(changes, source.Objects, m.intended.quarantined)
	}
}

// stopUpkeep abandons the outputs that the lanes are building. They start again from the intended inputs.
func (m *Machine) stopUpkeep() {
	for _, l := range []*lane{&m.endpoints, &m.deletions} {
		m.abandon(l.job)
		*l = lane{suspended: l.suspended}
	}
}

func (m *Machine) suspendUpkeep(suspended bool) {
	m.endpoints.suspended = suspended
	m.deletions.suspended = suspended
}

// copyForUpkeep returns a copy of d whose maps may be modified.
func (d *deployment) copyForUpkeep() deployment {
	next := *d
	next.objects = maps.Clone(d.objects)
	next.versions = maps.Clone(d.versions)
	next.versioned = maps.Clone(d.versioned)
	next.quarantined = maps.Clone(d.quarantined)
	next.upkeepOnly = true
	return next
}

// refreshQuarantinedEndpoints replaces the removed addresses of quarantined objects by current ones. It
// returns the revisions to render in place of the newest ones.
func (d *deployment) refreshQuarantinedEndpoints(resource string, newest render.Kind) map[Key]*Object {
	held := map[Key]*Object{}
	for key, e := range d.quarantined {
		if key.Resource != resource {
			continue
		}
		o := find(render.Snapshot{resource: newest}, key)
		if o == nil || o.GetUID() != e.UID {
			delete(d.quarantined, key)
			continue
		}
		e.Accepted = refreshEndpoints(e.Accepted, o)
		d.quarantined[key] = e
		held[key] = e.Accepted
	}
	return held
}
