package access

import (
	"cmp"
	"maps"
	"slices"

	"github.com/holdfast-project/holdfast/internal/ingress/model"
	"github.com/holdfast-project/holdfast/internal/ingress/rows"
)

// This file fills Difference.Changed.

// noteCanaries notes the canaries that have joined or left a route, because they have the access of their routes.
func (c *comparison) noteCanaries(before, after map[string][]rows.Split) {
	// Look in both directions, for a canary that pair[0] has and pair[1] lacks.
	for _, pair := range [][2]map[string][]rows.Split{{before, after}, {after, before}} {
		for _, id := range slices.Sorted(maps.Keys(pair[0])) {
			for _, split := range pair[0][id] {
				if split.IsCanary() && !slices.ContainsFunc(pair[1][id], func(other rows.Split) bool { return other.Ingress == split.Ingress }) {
					c.noteChanged(split.Namespace, split.Ingress)
				}
			}
		}
	}
}

// noteRows adds an Ingress to Changed if one of its rows was added, was removed or has other protections. If all is true, it
// adds every Ingress of the host.
func (c *comparison) noteRows(before, after *Table, host string, all bool) {
	type judged struct {
		model.Key
		namespace, ingress, access string
		redirects                  bool
	}
	// sides has one bit for each table that has the row.
	const inBoth = 0b11
	sides := map[judged]int{}
	for side, t := range []*Table{before, after} {
		s := cmp.Or(t.sites[host], noSite)
		for _, row := range s.Rows() {
			route := rows.ReadRoute(row.Route)
			if all {
				c.noteChanged(route.Namespace, route.Ingress)
			} else {
				a := t.access(s, row.Route)
				sides[judged{row.Key, route.Namespace, route.Ingress, a.String(), a.Redirects}] |= 1 << side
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
