package routing

import (
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/ingress/rows"
)

// spareBackends returns the backends of before that can be empty or gone without failing a request. A backend is spare if:
//
//   - only traffic splits use it (see model.Split), and
//   - in after, each route with such a split is closed, or has servers in its main backend.
//
// For example, the backend of a canary Ingress is spare while the Service of the main Ingress has servers.
func spareBackends(before, after *Table) sets.Set[string] {
	splits := rows.Maps(before.plan.Maps).Splits()
	if len(splits) == 0 {
		return nil
	}
	usedBySplits := sets.New[string]()
	needed := sets.New[string]()
	for path, m := range before.maps {
		for _, row := range m.entries {
			key := rows.ReadKey(row.Key)
			if m.backends[key] == "" {
				continue // the row is not a route
			}
			needed.Insert(m.backends[key])
			for _, split := range splits[rows.ReadRoute(row.Value).PathID] {
				usedBySplits.Insert(split.Backend)
				if mainBackend := after.backendOf(path, key); mainBackend != rows.ClosedBackend && after.servers(mainBackend) == 0 {
					needed.Insert(split.Backend)
				}
			}
		}
	}
	return usedBySplits.Difference(needed)
}
