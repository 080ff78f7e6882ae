package contents

import (
	"slices"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/routes/rows"
)

// reconfigured returns the routes that keep their backend, but whose other fields or settings differ.
func reconfigured(before, after *Table) (routes []Route) {
	changedIDs := changedSettings(before, after)
	for path, m := range after.maps {
		earlierMap := before.maps[path]
		if earlierMap == nil || len(m.backends) == 0 {
			continue // the map is new, or has no routes
		}
		if len(changedIDs) == 0 && slices.Equal(earlierMap.entries, m.entries) {
			continue
		}

		earlierChoices := earlierMap.choices(path)
		for key, choice := range m.choices(path) {
			backend := m.backends[key]
			keepsBackend := backend == earlierMap.backends[key]
			if keepsBackend && (choice != earlierChoices[key] || hasID(choice.Route, changedIDs)) {
				routes = append(routes, Route{path, key, backend})
			}
		}
	}
	return routes
}

// hasID reports whether the value of a route's row refers to settings under one of ids.
func hasID(value string, ids sets.Set[string]) bool {
	route := rows.ReadRoute(value)
	return route.ID != "" && ids.HasAny(route.ID, route.PathID)
}

// changedSettings returns the IDs whose rows in the settings and sources maps differ. An ID links a route to its
// settings; see rows.Route.
func changedSettings(before, after *Table) sets.Set[string] {
	ids := sets.New[string]()
	for _, path := range []string{rows.SettingsMap, rows.SourcesMap} {
		entriesBefore := before.plan.Maps[path].Entries
		entriesAfter := after.plan.Maps[path].Entries
		if slices.Equal(entriesBefore, entriesAfter) {
			continue
		}

		for entry := range sets.New(entriesBefore...).SymmetricDifference(sets.New(entriesAfter...)) {
			ids.Insert(rows.ReadID(entry.Key))
		}
	}
	return ids
}
