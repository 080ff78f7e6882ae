package routing

import (
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/ingress/rows"
)

// spareBackends returns the backends of before that only splits use, and whose routes all have servers of their own in
// after. No request fails if such a backend is empty or gone.
func spareBackends(before, after *Table) sets.Set[string] {
	splits := rows.Maps(before.plan.Maps).Splits()
	if len(splits) == 0 {
		return nil
	}
	spare := sets.New[string]()
	needed := sets.New[string]()
	for path, m := range before.maps {
		for _, row := range m.entries {
			key := rows.ReadKey(row.Key)
			if m.backends[key] == "" {
				continue
			}
			needed.Insert(m.backends[key])
			for _, split := range splits[rows.ReadRoute(row.Value).PathID] {
				spare.Insert(split.Backend)
				if own := after.backendOf(path, key); own != rows.ClosedBackend && after.servers(own) == 0 {
					needed.Insert(split.Backend)
				}
			}
		}
	}
	return spare.Difference(needed)
}
