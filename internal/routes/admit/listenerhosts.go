package admit

import (
	"strings"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/routes/model"
)

// A route without hostnames takes them from its listeners. While the Gateway is being reinstalled, no object names those
// hosts, so the output records them. Otherwise another namespace could claim them, and keep them after the repair.

// hostsOfListeners returns model.Owners.OfListeners, given the owners of this output. It omits the listeners of tenants,
// who could have any number, and wildcards, which are catch-alls.
func (h *Hosts) hostsOfListeners(owners map[string]model.Owner) sets.Set[string] {
	hosts := sets.New[string]()
	for _, c := range h.claims {
		host := c.Claim()
		isExact := !strings.HasPrefix(host, "*")
		if c.IsOfListener && c.isRendered && c.Tenant == "" && isExact && owners[host] == model.RoutesOf(c.namespace()) {
			hosts.Insert(host)
		}
	}

	for host := range h.served.OfListeners {
		if h.hasLostListener(host) && owners[host] == h.served.Hosts[host] {
			hosts.Insert(host)
		}
	}
	return hosts
}

// hasLostListener reports whether the owner of a host has taken it from a listener that is no longer served.
func (h *Hosts) hasLostListener(host string) bool {
	isServed := func(scheme string) bool {
		return h.gateways.Listeners[model.Listener{Scheme: scheme, Host: host}] != ""
	}
	return h.served.OfListeners.Has(host) && !isServed(model.HTTP) && !isServed(model.HTTPS)
}
