package access

import (
	"cmp"
	"maps"
	"slices"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/rows"
)

// A new object has no earlier access, so it is compared with the access that the fleet's defaults would have given it.
// For example, a new Ingress replaces the default allow list with 0.0.0.0/0.

// defaultAccess returns the access of a route without annotations, or nil if the defaults protect nothing.
func (t *Table) defaultAccess() *Access {
	a := newAccess("", rows.Route{Backend: rows.DefaultsID}, t.checks.DefaultChecks(), t.defaults)
	if a.Level == Public && a.clientCertStrictness == 0 && !a.dependsOnSource() {
		return nil
	}
	return a
}

// overridesDefaults reports whether a route admits a request that the current defaults would refuse.
func (c *comparison) overridesDefaults(a *Access) bool {
	return c.defaults != nil && a.reachesPods() && !a.isExempt && c.defaults.weakeningReason(a) != ""
}

// compareOverrides reports each object that begins to override the defaults, unless it has a weakening already.
// baselines are those of compareExposure.
func (c *comparison) compareOverrides(changed map[string]bool, baselines []Removed) {
	if c.defaults == nil {
		return
	}

	current := c.overridesOn(c.after, changed, func(o model.Object) bool { return o.Name != "" })
	for _, baseline := range baselines {
		if current[baseline.object] != nil && c.overridesDefaults(baseline.access) {
			delete(current, baseline.object)
		}
	}

	for _, w := range c.Weakened {
		if w.Before.isProtected() {
			delete(current, w.After.Object)
		}
	}

	// The baseline of an object is its most open route. If that is exempt, only the others show an earlier override.
	earlier := c.overridesOn(c.before, changed, func(o model.Object) bool { return current[o] != nil })
	for _, o := range slices.SortedFunc(maps.Keys(current), model.Object.Compare) {
		if earlier[o] == nil {
			inherited := *c.defaults
			inherited.Object = o
			c.Weakened = append(c.Weakened, Weakening{
				Before: &inherited, After: current[o], Reason: inherited.weakeningReason(current[o]), OverridesDefaults: true,
			})
		}
	}
}

// overridesOn returns the most open route with which each of some objects overrides the defaults on some hosts.
// compareExposure has already read these routes, and charged them to the budget.
func (c *comparison) overridesOn(t *Table, hosts map[string]bool, isWanted func(model.Object) bool) exposure {
	found := exposure{}
	judged := sets.New[*Access]()
	for _, host := range t.sortedByHost(maps.Keys(hosts)) {
		s := cmp.Or(t.sites[host], noSite)
		for _, row := range s.Rows() {
			o := rows.ReadRoute(row.Route).Object()
			if !isWanted(o) || slices.Contains(c.Skipped, o.Namespace) {
				continue
			}

			a := t.access(s, row.Route)
			if !judged.Has(a) && c.overridesDefaults(a) {
				found.add(a.Object, a)
			}

			judged.Insert(a)
		}
	}
	return found
}
