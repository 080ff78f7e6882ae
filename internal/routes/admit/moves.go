package admit

import (
	"maps"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/routes/model"
)

// unmovedHosts returns the served owners, without the hosts that seem to have moved since outdated owners were recorded.
//
// For example, shop deletes its Ingress, blog takes the host, and shop creates an Ingress again, which is refused. If only
// the owners from before are left, shop must not get the host back. A host has moved if all of the owner's objects for it
// are new, and the oldest object that was not refused it belongs to another namespace. An owner that has only reinstalled
// its site therefore keeps the host.
func (h *Hosts) unmovedHosts() map[string]model.Owner {
	if h.served.KnownUIDs == nil {
		return h.served.Hosts
	}

	stillNamed := sets.New[string]()
	oldest := map[string]string{}
	for _, c := range h.claims {
		host := c.Claim()
		isOwner := c.namespace() == h.served.Hosts[host].Namespace
		if isOwner && h.served.KnownUIDs.Has(string(c.member.Meta.UID)) {
			stillNamed.Insert(host)
		}

		isRival := c.canGain() && h.competes(c) && h.mayOwn(c.namespace(), c.Site) && h.earlierObstacle(c.member, host) == ""
		if oldest[host] == "" && (isOwner || isRival) {
			oldest[host] = c.namespace()
		}
	}

	hosts := maps.Clone(h.served.Hosts)
	for _, c := range h.claims {
		host := c.Claim()
		if c.namespace() == h.served.Hosts[host].Namespace && oldest[host] != c.namespace() && !stillNamed.Has(host) {
			delete(hosts, host)
		}
	}
	return hosts
}
