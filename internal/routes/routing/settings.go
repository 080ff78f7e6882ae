package routing

import (
	"slices"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/routes/rows"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
)

// reconfigured returns the routes that keep their backend, but whose other fields or settings differ.
func reconfigured(before, after *Table) (routes []Route) {
	changedIDs := changedSettings(before, after)
	for path, m := range after.maps {
		was := before.maps[path]
		if was == nil || len(m.backends) == 0 {
			continue // the map is new, or has no routes
		}
		if len(changedIDs) == 0 && slices.Equal(was.entries, m.entries) {
			continue
		}
		earlier := valuesOf(was.entries)
		for key, value := range valuesOf(m.entries) {
			backend := m.backends[key]
			keepsBackend := backend != "" && backend == was.backends[key]
			if keepsBackend && (value != earlier[key] || hasID(value, changedIDs)) {
				routes = append(routes, Route{path, key, backend})
			}
		}
	}
	return routes
}

// valuesOf returns the value of the first row with each key.
func valuesOf(entries []plan.MapEntry) map[string]string {
	values := make(map[string]string, len(entries))
	for _, entry := range slices.Backward(entries) {
		values[rows.ReadKey(entry.Key)] = entry.Value
	}
	return values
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
		was := before.plan.Maps[path].Entries
		is := after.plan.Maps[path].Entries
		if slices.Equal(was, is) {
			continue
		}
		for entry := range sets.New(was...).SymmetricDifference(sets.New(is...)) {
			ids.Insert(rows.ReadID(entry.Key))
		}
	}
	return ids
}
