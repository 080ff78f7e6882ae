package access

import (
	"cmp"
	"maps"
	"slices"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/rows"
)

// This file fills Difference.Changed, which lists the objects whose access may have become weaker or stronger.

// noteCanaries adds the canary Ingresses that have joined or left a route to Changed. A canary gets the protections of
// that route, so its own access may have changed.
func (c *comparison) noteCanaries(before, after map[string][]rows.Split) {
	for _, direction := range []struct{ from, to map[string][]rows.Split }{{before, after}, {after, before}} {
		for _, id := range slices.Sorted(maps.Keys(direction.from)) {
			for _, split := range direction.from[id] {
				sameIngress := func(other rows.Split) bool { return other.Object().Name == split.Object().Name }
				if split.IsCanary() && !slices.ContainsFunc(direction.to[id], sameIngress) {
					c.Changed.Insert(split.Object())
				}
			}
		}
	}
}

// noteRows adds an object to Changed if one of its rows was added, was removed or has other protections. It adds every
// object of the skipped sites. It takes all changed sites at once, because an edited table has a new key.
func (c *comparison) noteRows(before, after *Table, changed, skipped map[string]bool) {
	type rowAccess struct {
		model.Key
		object    model.Object
		access    string
		when      rows.Conditions
		redirects bool
	}

	// sides has one bit for each table that has the row.
	const inBoth = 0b11
	sides := map[rowAccess]int{}
	for side, t := range []*Table{before, after} {
		for host := range changed {
			s := cmp.Or(t.sites[host], noSite)
			for _, row := range s.Rows() {
				object := rows.ReadRoute(row.Route).Object()
				if skipped[host] {
					c.Changed.Insert(object)
				} else {
					a := t.access(s, row.Route)
					sides[rowAccess{row.Key, object, a.String(), row.When, a.Redirects}] |= 1 << side
				}
			}
		}
	}

	for row, found := range sides {
		if found != inBoth {
			c.Changed.Insert(row.object)
		}
	}
}
