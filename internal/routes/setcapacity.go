package routes

import (
	"cmp"
	"fmt"
	"slices"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/routes/admit"
	"github.com/holdfast-project/holdfast/internal/routes/gateway"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/parse"
	"github.com/holdfast-project/holdfast/internal/util/sliceutil"
)

// setChange is the creation or an edit of a tenant's ListenerSet. A route counts once for each listener, so such a
// change also resizes the routes of the base that name the set.
type setChange struct {
	set    admit.Replacement
	routes []admit.Replacement
}

// separateSetChanges takes a base that counts the new revisions of all Gateways and ListenerSets. It returns that base
// without the changes of tenants' sets, and those changes, oldest first.
func (d *Decider) separateSetChanges(
	in *Input, graph *gateway.Graph, changes Changes, base []*parse.Declaration,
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
	isChangedRoute := func(r *gateway.Route) bool { return changes.Changed.Has(r.Object()) }
	unchangedRoutes := slices.DeleteFunc(slices.Clone(in.GatewayAPI.Routes), isChangedRoute)
	for _, r := range slices.Concat(unchangedRoutes, changes.Before.GatewayAPI.Routes) {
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

			change.routes = append(change.routes, admit.Replacement{Before: before[r.Object()], After: after[r.Object()]})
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

// addSets counts the changes of tenants' ListenerSets, and returns a refusal for each that does not fit. outgrown has the
// namespaces whose served routes would exceed their limit even if all edits of routes were refused.
//
// The base can lack objects that are served, for example after a rollback. The served sets among them come first. All
// other changes of sets must leave room for the served members, which are admitted later.
func (a *admission) addSets(changes []setChange, members []changedMember, outgrown sets.Set[string]) []Refusal {
	served, others := sliceutil.Partition(changes, func(c setChange) bool {
		mayBeServed := a.changes.ServedObjects == nil || a.changes.ServedObjects.Has(c.set.After.Object)
		return c.set.Before == nil && len(a.changes.ServedRoutes) > 0 && mayBeServed
	})

	// A route with several changed sets is counted only with the first set that fits.
	countedRoutes := map[model.Object]bool{}
	if refused := a.addEachSet(served, outgrown, countedRoutes); len(refused) > 0 || len(others) == 0 {
		return refused
	}

	for _, m := range members {
		if a.priorityOf(m) == priorityServed {
			release := a.ledger.Reserve(m.Declaration)
			defer release()
		}
	}
	return a.addEachSet(others, outgrown, countedRoutes)
}

// addEachSet counts changes in their order. It skips the routes in countedRoutes, and adds those that it counts.
func (a *admission) addEachSet(changes []setChange, outgrown sets.Set[string], countedRoutes map[model.Object]bool) (refused []Refusal) {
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
		if outgrown.Has(set.Namespace) {
			// The ledger may lack the served routes, for example after a rollback. They would then be refused instead of the set.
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
