package admit

import (
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/parse"
)

// Gateways describes the served listeners of the fleet's Gateways.
type Gateways struct {
	Listeners model.Listeners
	// Shares reports whether a listener for exactly this host has a selector that admits the namespace.
	Shares func(namespace, host string) bool
}

// Listeners returns the served listeners of the fleet's Gateways.
func (h *Hosts) Listeners() model.Listeners { return h.gateways.Listeners }

// gatewayNamespaceOf returns the namespace of the Gateway that serves a table, or "" for another site.
func (h *Hosts) gatewayNamespaceOf(site string) string {
	listener, _ := h.gateways.Listeners.For(model.SchemeOf(site), model.HostOf(site))
	return h.gateways.Listeners[listener]
}

// isGuest reports whether a namespace may have routes in a site whose host it does not own. That includes the Gateway's
// namespace, where cert-manager creates the routes of its solvers.
func (h *Hosts) isGuest(namespace, site string) bool {
	host := model.HostOf(site)
	switch {
	case h.options.IsShared(host):
		return true
	case !model.IsTable(site):
		return false
	case h.gatewayNamespaceOf(site) == namespace:
		return true
	}
	return h.assignedOwner(host) == "" && h.gateways.Shares(namespace, host)
}

// mayOwn reports whether tenants.hostOwners lets a namespace's rule compete for the host of a site. The routes of a guest
// cannot take a host from the Ingresses of its assigned owner.
func (h *Hosts) mayOwn(namespace, site string) bool {
	host := model.HostOf(site)
	if assigned := h.assignedOwner(host); assigned == "" || assigned == namespace {
		return true
	}

	wouldDisplaceOwner := model.IsTable(site) && h.withAssignedIngress.HasAny(host, model.WildcardOf(host))
	return h.isGuest(namespace, site) && !wouldDisplaceOwner
}

func (h *Hosts) findAssignedIngresses(rendered []*parse.Declaration) {
	h.withAssignedIngress = sets.New[string]()
	for _, i := range rendered {
		for _, rule := range i.Rules {
			if !model.IsTable(rule.Host) && h.assignedOwner(rule.Host) == i.Namespace {
				h.withAssignedIngress.Insert(rule.Host)
			}
		}
	}
}

// mayUseTable is MayUse for a table, whose listener has admitted the namespace. The table of a wildcard stays in use
// if an Ingress has that wildcard, because it also serves the Gateways' hosts below it.
func (h *Hosts) mayUseTable(namespace, table string) bool {
	host := model.HostOf(table)
	if !strings.HasPrefix(host, "*") && h.BelongsToIngresses(host) {
		return false
	}

	owner := h.routesOwnerOf(host)
	return owner == "" || owner == namespace || h.isGuest(namespace, table)
}

// routesOwnerOf returns the namespace whose routes own exactly this host, or to which it is assigned. It may be empty.
func (h *Hosts) routesOwnerOf(host string) string {
	owner := h.ownerByRule(host)
	if model.IsGatewayTenant(owner) {
		return model.NamespaceOf(owner)
	}
	return h.assignedOwner(host)
}

// BelongsToIngresses reports whether a host has an owner that does not serve it with routes.
func (h *Hosts) BelongsToIngresses(host string) bool {
	owner := h.OwnerOf(host)
	return owner != "" && !model.IsGatewayTenant(owner)
}

// SiteOf returns the name of the site that has a host's own routes for a scheme.
func (h *Hosts) SiteOf(scheme, host string) string {
	if tables := h.tablesFor(scheme, host); len(tables) > 0 && model.IsGatewayTenant(h.OwnerOf(host)) {
		return tables[0].Host
	}
	return host
}

// tablesFor returns the tables that a request for a host is looked up in, in order.
func (h *Hosts) tablesFor(scheme, host string) (tables []*model.Site) {
	listener, found := h.gateways.Listeners.For(scheme, host)
	if !found {
		return nil
	}
	for _, hostname := range model.Covering(host) {
		if table := h.sites[model.TableName(listener, hostname)]; table != nil {
			tables = append(tables, table)
		}
	}
	return tables
}

// Broader returns the sites that get the requests for which a site has no route. Only tables have such sites.
func (h *Hosts) Broader(site string) []*model.Site {
	if !model.IsTable(site) {
		return nil
	}
	tables := h.tablesFor(model.SchemeOf(site), model.HostOf(site))
	return tables[slices.Index(tables, h.sites[site])+1:]
}
