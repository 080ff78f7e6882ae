package admit

import (
	"cmp"
	"slices"
	"strings"

	"github.com/holdfast-project/holdfast/internal/routes/model"
)

// serveTenantListeners serves each listener whose tenant owns its hostname. It must follow the decision about all owners,
// so that no tenant's listener can influence who owns a host.
func (h *Hosts) serveTenantListeners() {
	for l := range h.gateways.TenantListeners {
		if h.OwnerOf(l.Host) == model.RoutesOf(l.Tenant) {
			h.tenants[l.Listener] = l.Tenant
		}
	}
}

// ListenerFor returns the most specific served listener that covers a host. Its Tenant is empty if it is a Gateway's own.
//
// A tenant's listener gets only the hosts of that tenant. For example, if shop owns a.x.org, that host skips the listener
// *.x.org of blog.
func (h *Hosts) ListenerFor(scheme, host string) (_ model.TenantListener, found bool) {
	var nearestOwner string
	for name := range model.CoveringSeq(host) {
		l := model.TenantListener{Listener: model.Listener{Scheme: scheme, Host: name}}
		if h.gateways.Listeners[l.Listener] != "" {
			return l, true
		}
		if len(h.tenants) == 0 {
			continue
		}

		nearestOwner = cmp.Or(nearestOwner, h.routesOwnerOf(name))
		l.Tenant = h.tenants[l.Listener]
		if l.Tenant != "" && l.Tenant == nearestOwner && h.mayListen(l.Tenant, host) {
			return l, true
		}
	}
	return model.TenantListener{}, false
}

// mayListen reports whether a tenant's wildcard listener may get a host that no other namespace's routes own.
func (h *Hosts) mayListen(tenant, host string) bool {
	return !h.options.IsShared(host) && !h.isRefused(tenant, host) && !h.BelongsToIngresses(host)
}

// isSharedByTenant reports whether a tenant's listener for a host admits a namespace with a selector.
func (h *Hosts) isSharedByTenant(namespace, host string) bool {
	return len(h.tenants) > 0 && slices.ContainsFunc([]string{model.HTTP, model.HTTPS}, func(scheme string) bool {
		l, _ := h.ListenerFor(scheme, host)
		return l.Tenant != "" && h.gateways.TenantShares(l, namespace)
	})
}

// httpsHostnames returns the hostname of the HTTPS listener for each of some hosts and wildcards. The most specific entry
// applies to a request. It has all served listeners, and the exceptions from the wildcard listeners of tenants.
func (h *Hosts) httpsHostnames() map[string]string {
	all := map[string]string{}
	for l := range h.gateways.Listeners {
		if l.Scheme == model.HTTPS {
			all[l.Host] = l.Host
		}
	}

	hasWildcard := false
	for l := range h.tenants {
		if l.Scheme == model.HTTPS {
			all[l.Host] = l.Host
			hasWildcard = hasWildcard || strings.HasPrefix(l.Host, "*")
		}
	}

	if !hasWildcard {
		return all
	}

	isOfTenant := func(name string) bool { return h.tenants[model.Listener{Scheme: model.HTTPS, Host: name}] != "" }
	for host := range h.sites {
		if all[host] == "" && slices.ContainsFunc(model.Covering(host), isOfTenant) {
			l, _ := h.ListenerFor(model.HTTPS, host)
			all[host] = cmp.Or(l.Host, host)
		}
	}
	return all
}

// isListening reports whether the requests of a table go to a listener of a tenant.
func (h *Hosts) isListening(tenant string, table model.SiteName) bool {
	l, _ := h.ListenerFor(table.Scheme, table.Host)
	return l.Tenant == tenant
}
