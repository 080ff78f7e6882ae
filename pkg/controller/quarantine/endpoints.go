package quarantine

import (
	"maps"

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
	source := &in.Newest
	if source.Template != m.template {
		source = in.LastKnownGood
	}
	switch {
	case !m.deployed || m.blocked != nil || m.endpointsTried || !source.loaded():
		return nil
	case in.Strict && source != &in.Newest:
		return nil
	case m.round == nil && r.onlyEndpoints && !r.newTemplate:
		return nil // the round itself is an endpoint update
	case m.round != nil && (r.newTemplate || !r.searching() || r.phase == confirm):
		return nil // the round's next attempt could deploy older endpoints
	}

	update := &endpointUpdate{objects: maps.Clone(m.accepted), resources: map[string]endpointResource{}}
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
		next := render.Snapshot{resource: kind}.With(held)
		if changes := next.Diff(m.accepted); len(changes) > 0 {
			update.objects[resource], update.resources[resource] = next[resource], endpointResource{kind, held}
			update.changes = append(update.changes, changes...)
		}
	}
	if len(update.changes) == 0 {
		return nil
	}
	return update
}

// adoptNewerEndpoints replaces the round's endpoints with those that were deployed while
// it ran, so that its result does not roll them back.
func (r *round) adoptNewerEndpoints() {
	r.source.Objects = maps.Clone(r.source.Objects)
	for resource, newer := range r.newerEndpoints {
		r.source.Objects[resource] = newer.newest
		maps.DeleteFunc(r.held, func(key Key, _ *Object) bool { return key.Resource == resource })
		maps.Copy(r.held, newer.held)
	}
}
