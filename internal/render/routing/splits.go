package routing

import (
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/ingress/rows"
)

// spareBackends returns the backends of before that can be empty or gone without failing a request. Only traffic
// splits (see model.Split) use such a backend, and in after, each of their routes has servers of its own or is
// closed.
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
