package routes

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/holdfast-project/holdfast/internal/routes/admit"
	"github.com/holdfast-project/holdfast/internal/routes/gateway"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/parse"
	"github.com/holdfast-project/holdfast/internal/util/sliceutil"
)

// setChange is the creation or an edit of a tenant's ListenerSet, with the routes whose size it changes. A route counts
// once for each listener. For example, a second listener doubles the size of a route that matches both.
type setChange struct {
	set    admit.Replacement
	routes []admit.Replacement
	// routesOutsideBase are like routes, but look new although the proxies serve them, because the stored inputs are lost.
	routesOutsideBase []admit.Replacement
}

// separateSetChanges undoes the changes of tenants' ListenerSets in base, so that each can be checked on its own. For
// example, if a set has gained a listener, the returned base has the set and its routes as they were without that listener.
//
// base must have the new revisions of all Gateways and ListenerSets. The changes are returned oldest first.
func (d *Decider) separateSetChanges(
	in *Input, graph *gateway.Graph, changes Changes, base []*parse.Declaration, members []changedMember,
) ([]*parse.Declaration, []setChange) {
	changedSets, otherGateways := sliceutil.Partition(in.GatewayAPI.Gateways, func(g *gateway.Gateway) bool {
		return graph.IsTenantsSet(g) && changes.Changed.Has(g.Object())
	})
	if len(changedSets) == 0 {
		return base, nil
	}

	after := make(map[model.Object]*parse.Declaration, len(base))
	for _, decl := range base {
		after[decl.Object] = decl
	}

	// The base can lack routes that are served, if the stored inputs are lost.
	isOutsideBase := map[model.Object]bool{}
	for _, m := range members {
		if m.inBase == nil && changes.ServedRoutes[m.Object] > 0 {
			isOutsideBase[m.Object] = true
			after[m.Object] = m.Declaration
		}
	}

	// 1. Find the earlier revisions of the sets. A set that has left the fleet raises the cost of no route.
	bySet := map[model.Object]*setChange{}
	for _, g := range changedSets {
		if decl := after[g.Object()]; decl != nil {
			bySet[g.Object()] = &setChange{set: admit.Replacement{After: decl}}
		}
	}

	earlierInput := *in
	earlierSets, _ := sliceutil.Partition(changes.Before.GatewayAPI.Gateways, func(g *gateway.Gateway) bool { return bySet[g.Object()] != nil })
	earlierInput.GatewayAPI.Gateways = slices.Concat(otherGateways, earlierSets)
	earlierGraph := d.newGraph(&earlierInput)
	for _, decl := range earlierGraph.Gateways() {
		if change := bySet[decl.Object]; change != nil {
			change.set.Before = decl
		}
	}

	// 2. Declare their routes as they were with those revisions. A route with several such sets is charged to each.
	// A nil entry in before means that the object was not in the fleet then, so step 3 leaves it out.
	before := map[model.Object]*parse.Declaration{}
	isEditedOrNew := func(r *gateway.Route) bool { return changes.Changed.Has(r.Object()) && !isOutsideBase[r.Object()] }
	servedRoutes := slices.DeleteFunc(slices.Clone(in.GatewayAPI.Routes), isEditedOrNew)
	for _, r := range slices.Concat(servedRoutes, changes.Before.GatewayAPI.Routes) {
		for _, parent := range r.Link().Parents {
			change := bySet[parent]
			if change == nil || after[r.Object()] == nil {
				continue
			}
			// Any stranger's route can name the set. Its growth through the stranger's own set must not count against this one.
			if !graph.CanResize(parent, r) && !earlierGraph.CanResize(parent, r) {
				continue
			}
			if _, isDeclared := before[r.Object()]; !isDeclared {
				before[r.Object()] = nil
				if earlierGraph.Has(r) {
					before[r.Object()] = earlierGraph.Declare(r)
				}
			}

			resized := admit.Replacement{Before: before[r.Object()], After: after[r.Object()]}
			if isOutsideBase[r.Object()] {
				change.routesOutsideBase = append(change.routesOutsideBase, resized)
			} else {
				change.routes = append(change.routes, resized)
			}
		}
	}

	// 3. Put the earlier declarations into the base.
	var all []setChange
	for name, change := range bySet {
		before[name] = change.set.Before
		all = append(all, *change)
	}

	slices.SortFunc(all, func(a, b setChange) int { return parse.ByAge(a.set.After, b.set.After) })

	var revertedBase []*parse.Declaration
	for _, decl := range base {
		if earlierDecl, isChanged := before[decl.Object]; !isChanged {
			revertedBase = append(revertedBase, decl)
		} else if earlierDecl != nil {
			revertedBase = append(revertedBase, earlierDecl)
		}
	}
	return revertedBase, all
}

// withoutEdits replaces each edited member with its earlier revision, which stays in use if the edit is refused.
func withoutEdits(changed []changedMember) (all []changedMember) {
	for _, m := range changed {
		all = append(all, changedMember{Declaration: cmp.Or(m.inBase, m.Declaration)})
	}
	return all
}

// addSets counts the changes of tenants' ListenerSets, and returns a refusal for each that does not fit. members are the
// changed Ingresses, routes and policies. sizes are those that the served objects would have if all edits of routes
// were refused.
//
// The order matters when the stored inputs are lost, because all objects then look new. Suppose that the fleet is
// nearly full, and that a tenant has enlarged its set meanwhile. That edit must displace neither the unchanged sets nor
// the routes that the proxies serve. So those sets are counted first, and those routes get a reservation.
//
// For the limits that users notice, see docs/reference/limits.md#when-the-last-known-good-versions-are-lost.
func (a *admission) addSets(changes []setChange, members []changedMember, sizes map[string]servedSize) []Refusal {
	redeployed, others := sliceutil.Partition(changes, a.wasDeployed)

	// A route with several changed sets is counted only with the first set that fits.
	countedRoutes := map[model.Object]bool{}
	if refused := a.addEachSet(redeployed, sizes, countedRoutes); len(refused) > 0 || len(others) == 0 {
		return refused
	}

	// For example, a new listener makes a served route count twice. The reservation covers the first count, and the
	// ListenerSet must find room for the second.
	reserved := a.reserveServed(members, others)
	for at, change := range others {
		others[at].routes = slices.Concat(change.routes, change.routesOutsideBase)
	}

	refused := a.addEachSet(others, sizes, countedRoutes)
	a.release(reserved, countedRoutes)
	return refused
}

// wasDeployed reports whether a set looks new, although the fleet has already deployed this revision of it. If the deployed
// revisions are unknown, it returns true for every set that looks new, because refusing one could take a site down.
func (a *admission) wasDeployed(change setChange) bool {
	if change.set.Before != nil || len(a.changes.ServedRoutes) == 0 {
		return false
	}

	return len(a.changes.Deployed) == 0 || a.changes.hasDeployed(change.set.After)
}

// reservation has the objects that the ledger counts temporarily. For each of them, it counts Before at first, and After
// once a change of its ListenerSet has been accepted.
type reservation map[model.Object]admit.Replacement

// reserveServed counts the objects that look new although the proxies serve them, in their size before the changes of sets.
func (a *admission) reserveServed(members []changedMember, changes []setChange) reservation {
	reserved := reservation{}
	for _, m := range members {
		if a.isServedOutsideBase(m) && a.priorityOf(m) != priorityOutgrown {
			reserved[m.Object] = admit.Replacement{Before: m.Declaration, After: m.Declaration}
		}
	}

	for _, change := range changes {
		for _, r := range change.routesOutsideBase {
			reserved[r.After.Object] = r
		}
	}

	for _, r := range reserved {
		a.ledger.Replace(nil, r.Before)
	}
	return reserved
}

// release removes a reservation from the ledger, because addMembers counts its objects again. resized has the routes whose
// ListenerSet was accepted.
func (a *admission) release(reserved reservation, resized map[model.Object]bool) {
	for name, r := range reserved {
		if resized[name] {
			a.ledger.Replace(r.After, nil)
		} else {
			a.ledger.Replace(r.Before, nil)
		}
	}
}

// addEachSet counts changes in their order. It skips the routes in countedRoutes, and adds those that it counts.
func (a *admission) addEachSet(changes []setChange, sizes map[string]servedSize, countedRoutes map[model.Object]bool) (refused []Refusal) {
	for _, change := range changes {
		set := change.set.After
		var routes []admit.Replacement
		for _, r := range change.routes {
			if !countedRoutes[r.After.Object] {
				routes = append(routes, r)
				countedRoutes[r.After.Object] = true
			}
		}

		var err error
		if a.hasTooManyPaths(set.Namespace, sizes) {
			// Check this without the ledger, which does not know the served routes after the stored inputs are lost. It would
			// admit the set, and then refuse those routes.
			err = fmt.Errorf("the routes of namespace %s would exceed its limit; delete unused routes or listeners", set.Namespace)
		} else {
			err = a.ledger.AdmitSet(change.set, routes, a.roomFor)
		}
		if err == nil {
			continue
		}

		// The set is refused, so its routes were not counted, and a later set must count them.
		for _, r := range routes {
			delete(countedRoutes, r.After.Object)
		}

		refused = append(refused, Refusal{Outcome: overCapacity(set.Origin, err), Expendable: true})
	}
	return refused
}
