package quarantine

import (
	"maps"
	"slices"

	"github.com/holdfast-project/holdfast/internal/render"
)

// endpointUpdate is the accepted inputs plus the newest endpoints. It is deployed ahead of
// slower work, such as validating a new route or searching for an invalid object.
type endpointUpdate struct {
	objects render.Snapshot
	changes []render.Change
	// resources are the watched resources that the update replaces.
	resources map[string]endpointResource
}

// endpointResource is the newest state of one watched resource that holds endpoints.
type endpointResource struct {
	newest render.Kind
	// held has the accepted revisions of its quarantined objects.
	held map[Key]*Object
}

// planEndpointUpdate returns the update to try ahead of the next attempt of r, or nil.
func (m *Machine) planEndpointUpdate(in Inputs, r *round) *endpointUpdate {
	switch {
	case m.endpointsTried:
		return nil
	case m.round == nil && r.onlyEndpoints && !r.newTemplate:
		return nil // the round itself is an endpoint update
	case m.round != nil && (r.newTemplate || !r.searching() || r.phase == confirm):
		return nil // the round's next attempt could deploy older endpoints
	}
	return m.newEndpointUpdate(in)
}

// UpdateEndpoints deploys endpoint changes while the caller waits for the result of an attempt. Call
// it between Next and Observe, with the same templates as Next.
//
// If endpoints have changed, it calls validate with the accepted inputs plus the newest endpoints. If validate returns
// true, UpdateEndpoints returns true and the caller must deploy that output. The waiting attempt is then repeated with
// those endpoints before it is accepted. There are no updates during the repeat, so that steady changes cannot
// postpone it forever.
func (m *Machine) UpdateEndpoints(in Inputs, validate func(Attempt) bool) bool {
	r := m.round
	if m.endpoints != nil || r.repeating || r.newTemplate && !in.Newest.loaded() {
		return false
	}
	update := m.newEndpointUpdate(in)
	if update == nil || !validate(Attempt{Template: m.template, Objects: update.objects, Changes: update.changes}) {
		return false
	}
	if r.newTemplate {
		update.resources = m.endpointResources(&in.Newest) // the newest template's watches may select other objects
	}
	m.acceptEndpoints(update)
	return true
}

// newEndpointUpdate returns nil if no endpoints have changed, or if they may not be deployed.
func (m *Machine) newEndpointUpdate(in Inputs) *endpointUpdate {
	source := &in.Newest
	if source.Template != m.template {
		source = in.LastKnownGood
	}
	switch {
	case !m.deployed || m.blocked != nil || !source.loaded():
		return nil
	case in.Strict && source != &in.Newest:
		return nil
	}

	update := &endpointUpdate{objects: maps.Clone(m.accepted), resources: map[string]endpointResource{}}
	for resource, newer := range m.endpointResources(source) {
		next := render.Snapshot{resource: newer.newest}.With(newer.held)
		if changes := next.Diff(m.accepted); len(changes) > 0 {
			update.objects[resource], update.resources[resource] = next[resource], newer
			update.changes = append(update.changes, changes...)
		}
	}
	if len(update.changes) == 0 {
		return nil
	}
	return update
}

// endpointResources returns the watched resources of source that hold endpoints.
func (m *Machine) endpointResources(source *Source) map[string]endpointResource {
	resources := map[string]endpointResource{}
	for resource, kind := range source.Objects {
		if len(kind.Objects) == 0 || !isEndpoints(kind.Objects[0]) {
			continue
		}
		held := map[Key]*Object{}
		for _, o := range kind.Objects {
			if e := m.quarantined[render.KeyOf(resource, o)]; e != nil && e.UID == o.GetUID() {
				held[e.Key] = e.Accepted
			}
		}
		resources[resource] = endpointResource{kind, held}
	}
	return resources
}

// acceptEndpoints makes an update the accepted state.
func (m *Machine) acceptEndpoints(update *endpointUpdate) {
	m.accepted = update.objects
	m.scheduleRetries(update.changes)
	if r := m.round; r != nil {
		maps.Copy(r.newerEndpoints, update.resources)
		r.staleEndpoints = true
	}
}

// adoptNewerEndpoints replaces the round's endpoints with those that were deployed while
// it ran, so that its result does not roll them back.
func (r *round) adoptNewerEndpoints() {
	r.source.Objects, r.staleEndpoints = maps.Clone(r.source.Objects), false
	for resource, newer := range r.newerEndpoints {
		r.source.Objects[resource] = newer.newest
		maps.DeleteFunc(r.held, func(key Key, _ *Object) bool { return key.Resource == resource })
		maps.Copy(r.held, newer.held)
		r.suspects = slices.DeleteFunc(r.suspects, func(key Key) bool { return key.Resource == resource && !r.isHeld(key) })
	}
}
