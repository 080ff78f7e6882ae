package contents

import (
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/routes/rows"
)

// spareBackends returns the backends of before that can be empty or gone without failing a request. A backend is spare if:
//
//   - only traffic splits use it (see model.Split), or routes with the weight 0, and
//   - in after, each route with such a split is closed, or has servers in its main backend.
//
// For example, the backend of a canary Ingress is spare while the Service of the main Ingress has servers.
func spareBackends(before, after *Table) sets.Set[string] {
	splitsByPathID := rows.Maps(before.plan.Maps).Splits()
	if len(splitsByPathID) == 0 && len(before.gatewayRoutes().idle) == 0 {
		return nil
	}

	usedBySplits := sets.New[string]()
	needed := sets.New[string]()
	for mapPath, m := range before.maps {
		for key, choice := range m.choices(mapPath) {
			mainBackend := m.backends[key]
			getsWeight := after.backendOf(mapPath, key) == mainBackend && !after.gatewayRoutes().idle.Has(key)
			if m.idle.Has(key) && !getsWeight {
				usedBySplits.Insert(mainBackend)
				continue
			}

			needed.Insert(mainBackend)
			for _, split := range splitsByPathID[rows.ReadRoute(choice.Route).PathID] {
				usedBySplits.Insert(split.Backend)
				if after.isOpenWithoutServers(after.backendOf(mapPath, key)) {
					needed.Insert(split.Backend)
				}
			}
		}
	}
	return usedBySplits.Difference(needed)
}

func (t *Table) isOpenWithoutServers(backend string) bool {
	return backend != rows.ClosedBackend && t.serverCount(backend) == 0
}
