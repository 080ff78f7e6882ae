package access

import (
	"cmp"
	"maps"
	"slices"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/rows"
)

const kindService = "Service"

// exposure maps each result of objectsOf to the access of its least protected route. The levels are ordered
// Public < Restricted < Authenticated < None. Closed routes have the level None, and do not count for a Service.
type exposure map[model.Object]*Access

func (e exposure) add(o model.Object, a *Access) {
	if o.Kind == kindService && a.Level == None {
		return
	}
	if known := e[o]; known == nil || isMoreOpen(a, known) {
		e[o] = a
	}
}

// isMoreOpen reports whether a is less protected than b. Of two closed routes, a suspended one is more open, because it
// is served as soon as its protections can be enforced.
func isMoreOpen(a, b *Access) bool {
	if a.Level == b.Level {
		return a.suspended && !b.suspended
	}
	return a.Level < b.Level
}

// compareExposure finds the losses of protection that comparing each path with itself would miss. For example, one edit
// renames a host and drops its allow list. removed has the last known protections that earlier comparisons remembered.
func (c *comparison) compareExposure(changed map[string]bool, removed []Removed) {
	before, after := c.exposures(changed)

	// Report each object at most once for each level to which its protection has dropped.
	type result struct {
		object model.Object
		level  Level
	}
	reported := map[result]bool{}
	for _, w := range c.Weakened {
		reported[result{object: w.After.Object, level: w.After.Level}] = true
	}

	baselines := baselinesOf(before, removed)
	for _, baseline := range baselines {
		earlier := baseline.access
		current := after[baseline.object]
		if slices.Contains(c.Skipped, earlier.Namespace) {
			continue
		}

		isUnserved := current == nil || current.Level == None
		if isUnserved {
			// An object that has left the output may return on another host. If it overrode the defaults, that is no news then.
			isService := baseline.object.Kind == kindService
			mayReturn := !isService && current == nil || mustRemember(earlier, before, after)
			if mayReturn && (earlier.isProtected() || !isService && c.overridesDefaults(earlier)) {
				c.Removed = append(c.Removed, baseline)
			}

			continue
		}

		if !earlier.isProtected() {
			continue
		}

		earlier = c.withEqualTrust(earlier, current)
		key := result{object: current.Object, level: current.Level}
		if reason := exposureReason(baseline.object, earlier, current); reason != "" && !reported[key] {
			reported[key] = true
			c.report(earlier, current, reason)
		}
	}

	c.compareOverrides(changed, baselines)
}

// exposures returns the exposure of the objects that have a route on a changed host, in both outputs.
func (c *comparison) exposures(changed map[string]bool) (before, after exposure) {
	before = c.exposureOn(c.before, changed)
	after = c.exposureOn(c.after, changed)
	isAffected := func(o model.Object) bool { return before[o] != nil || after[o] != nil }

	// These objects may also have routes on unchanged hosts. Those routes are the same in both outputs, so read them
	// once and add them to both results.
	output := c.after.checks.Maps
	splits := c.after.splits()
	unchanged := map[string]bool{}
	for host, route := range output.Routes {
		if !changed[host] && slices.ContainsFunc(objectsOf(route, splits), isAffected) {
			unchanged[host] = true
		}
	}

	if len(unchanged) == 0 {
		return before, after
	}

	rest := c.after.withoutChallenges(output.Sites(func(host string) bool { return unchanged[host] }))
	for o, a := range c.exposureOn(rest, unchanged) {
		if isAffected(o) {
			before.add(o, a)
			after.add(o, a)
		}
	}
	return before, after
}

// exposureOn returns the exposure that results from the routes of some hosts.
func (c *comparison) exposureOn(t *Table, hosts map[string]bool) exposure {
	e := exposure{}
	splits := t.splits()
	for _, host := range t.sortedByHost(maps.Keys(hosts)) {
		s := cmp.Or(t.sites[host], noSite)
		for _, row := range s.Rows() {
			route := rows.ReadRoute(row.Route)
			if c.budget.isExceeded(route.Namespace) {
				c.skip(route.Namespace)
				continue
			}

			stepsBefore := t.checks.Steps
			for _, o := range objectsOf(route, splits) {
				e.add(o, t.access(s, row.Route))
			}

			c.budget.spend(route.Namespace, t.checks.Steps-stepsBefore)
		}
	}
	return e
}

// objectsOf returns the object that declares a route, and its Services. A route that HAProxy answers, such as a
// redirect, exposes nothing.
func objectsOf(route rows.Route, splits map[string][]rows.Split) (objects []model.Object) {
	if route.Service == "" && route.Backend != rows.ClosedBackend {
		return nil
	}
	objects = []model.Object{route.Object(), route.ServiceObject()}
	for _, split := range splits[route.PathID] {
		objects = append(objects, split.ServiceObject())
	}
	return slices.DeleteFunc(objects, func(o model.Object) bool { return o.Name == "" })
}

// baselinesOf returns the earlier access of each object, either remembered or from the previous output.
func baselinesOf(before exposure, removed []Removed) []Removed {
	baselines := slices.DeleteFunc(slices.Clone(removed), Removed.isPath)
	// Ingresses and routes come first, because their reasons say more than those of Services.
	for _, o := range slices.SortedFunc(maps.Keys(before), model.Object.Compare) {
		baselines = append(baselines, Removed{object: o.Clone(), access: before[o]})
	}
	return baselines
}

// mustRemember reports whether the next comparison needs the earlier access of an object that is not served now.
func mustRemember(earlier *Access, before, after exposure) bool {
	object := earlier.Object
	current := after[object]
	if current == nil {
		objectIsGone := before[object] != nil // otherwise it has no route on a changed host
		return !objectIsGone
	}
	// A closed object whose rows no longer show the earlier access could reopen with less protection.
	return current.Level == None && !earlier.isClosedLike(current)
}

// exposureReason says why an object's most open route is weaker, or returns "". The routes of different objects
// normally have different lists and passwords, so only the level counts for a Service.
func exposureReason(o model.Object, earlier, current *Access) string {
	if o.Kind == kindService {
		if current.Level < earlier.Level {
			return serviceExposed
		}
		return ""
	}

	isEdited := current.Level == earlier.Level && current.revision != earlier.revision
	if current.Level < earlier.Level || isEdited {
		return earlier.weakeningReason(current)
	}
	return ""
}
