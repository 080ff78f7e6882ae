package access

import (
	"cmp"
	"maps"
	"slices"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/rows"
)

// This file fills Difference.Changed, which lists the Ingresses whose access may have become weaker or stronger.

// noteCanaries adds the canary Ingresses that have joined or left a route to Changed. A canary gets the protections of
// that route, so its own access may have changed.
func (c *comparison) noteCanaries(before, after map[string][]rows.Split) {
	for _, direction := range []struct{ from, to map[string][]rows.Split }{{before, after}, {after, before}} {
		for _, id := range slices.Sorted(maps.Keys(direction.from)) {
			for _, split := range direction.from[id] {
				sameIngress := func(other rows.Split) bool { return other.Ingress == split.Ingress }
				if split.IsCanary() && !slices.ContainsFunc(direction.to[id], sameIngress) {
					c.noteChanged(split.Namespace, split.Ingress)
				}
			}
		}
	}
}

// noteRows adds an Ingress to Changed if one of its rows was added, was removed or has other protections. It adds every
// Ingress of the skipped sites. It takes all changed sites at once, because an edited table has a new key.
func (c *comparison) noteRows(before, after *Table, changed, skipped map[string]bool) {
	type rowAccess struct {
		model.Key
		namespace, ingress, access string
		when                       rows.Conditions
		redirects                  bool
	}
	// sides has one bit for each table that has the row.
	const inBoth = 0b11
	sides := map[rowAccess]int{}
	for side, t := range []*Table{before, after} {
		for host := range changed {
			s := cmp.Or(t.sites[host], noSite)
			for _, row := range s.Rows() {
				route := rows.ReadRoute(row.Route)
				if skipped[host] {
					c.noteChanged(route.Namespace, route.Ingress)
				} else {
					a := t.access(s, row.Route)
					sides[rowAccess{row.Key, route.Namespace, route.Ingress, a.String(), row.When, a.Redirects}] |= 1 << side
				}
			}
		}
	}
	for row, found := range sides {
		if found != inBoth {
			c.noteChanged(row.namespace, row.ingress)
		}
	}
}

func (c *comparison) noteChanged(namespace, ingress string) {
	if at, found := slices.BinarySearch(c.Changed[namespace], ingress); !found {
		c.Changed[namespace] = slices.Insert(c.Changed[namespace], at, ingress)
	}
}
