package admit

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/parse"
)

// Gateways describes the served listeners of the fleet's Gateways. IDs identifies the Gateway of each listener.
type Gateways struct {
	Listeners model.Listeners
	IDs       map[model.Listener]string
}

// gatewayOf returns the ID of the Gateway that serves a table, or "" for another site.
func (h *Hosts) gatewayOf(site string) string {
	if !model.IsTable(site) {
		return ""
	}
	listener, _ := h.listeners.For(model.SchemeOf(site), model.HostOf(site))
	return h.gatewayIDs[listener]
}

// Listeners returns the served listeners of the fleet's Gateways.
func (h *Hosts) Listeners() model.Listeners { return h.listeners }

// hasListener reports whether a served listener covers a host.
func (h *Hosts) hasListener(host string) bool {
	_, hasHTTP := h.listeners.For(model.HTTP, host)
	_, hasHTTPS := h.listeners.For(model.HTTPS, host)
	return hasHTTP || hasHTTPS
}

// mayClaim reports whether tenants.hostOwners lets a namespace have routes in a site. It also admits the Gateway's
// namespace, where cert-manager creates the routes of its solvers.
func (h *Hosts) mayClaim(namespace, site string) bool {
	host := model.HostOf(site)
	if assigned := h.assignedOwner(host); assigned == "" || assigned == namespace {
		return true
	}
	if !model.IsTable(site) {
		return h.options.IsShared(host)
	}
	listener, _ := h.listeners.For(model.SchemeOf(site), host)
	return h.listeners[listener] == namespace
}

// mayOwn is like mayClaim, but a Gateway's namespace cannot take a host from the Ingresses of its assigned owner.
func (h *Hosts) mayOwn(namespace, site string) bool {
	host := model.HostOf(site)
	assigned := h.assignedOwner(host)
	isGuest := model.IsTable(site) && assigned != "" && assigned != namespace
	if isGuest && h.withAssignedIngress.HasAny(host, model.WildcardOf(host)) {
		return false
	}
	return h.mayClaim(namespace, site)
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
	return h.mayClaim(namespace, table) && (strings.HasPrefix(table, "*") || !h.BelongsToIngresses(model.HostOf(table)))
}

// BelongsToIngresses reports whether a host has an owner other than the Gateways.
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
	listener, found := h.listeners.For(scheme, host)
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

// GatewayHosts returns the sorted hosts and wildcards whose requests the Gateways get. It must be called when all sites
// have their routes.
//
// Those are the hosts that routes claim. The hostname of a listener is added if no Ingress gets its requests, and it
// either has routes or must be isolated from a broader listener's.
func (h *Hosts) GatewayHosts(problems model.Problems) []model.GatewayHost {
	names := sets.New[string]()
	for listener := range h.listeners {
		names.Insert(listener.Host)
	}
	for _, site := range h.ordered {
		if model.IsTable(site.Host) {
			names.Insert(model.HostOf(site.Host))
		}
	}
	hasHostlessIngress := slices.ContainsFunc(h.sites[model.AnyHost].Routes, func(r *model.Route) bool { return r.From.Kind == model.KindIngress })

	hosts := map[string]model.GatewayHost{}
	broadestFirst := func(a, b string) int { return cmp.Or(len(a)-len(b), strings.Compare(a, b)) }
	for _, name := range slices.SortedFunc(maps.Keys(names), broadestFirst) {
		// An Ingress's wildcard is looked up first, so that of the Gateways gets only the deeper names.
		if !strings.HasPrefix(name, "*") && h.BelongsToIngresses(name) {
			continue
		}

		host := h.newGatewayHost(name, problems)
		isClaimed := model.IsGatewayTenant(h.OwnerOf(name))
		servesUnclaimed := !hasHostlessIngress && len(host.Tables[model.HTTP])+len(host.Tables[model.HTTPS]) > 0
		if isClaimed || servesUnclaimed || slices.ContainsFunc(model.Covering(name), func(broader string) bool { return hosts[broader].Host != "" }) {
			hosts[name] = host
		}
		if name == model.AnyHost && hasHostlessIngress {
			h.reportHostlessIngress(host, problems)
		}
	}
	return slices.SortedFunc(maps.Values(hosts), func(a, b model.GatewayHost) int { return strings.Compare(a.Host, b.Host) })
}

func (h *Hosts) newGatewayHost(name string, problems model.Problems) model.GatewayHost {
	host := model.GatewayHost{Host: name, Tables: map[string][]string{}, AssignedTo: h.assignedOwner(name)}
	for _, scheme := range []string{model.HTTP, model.HTTPS} {
		listener, found := h.listeners.For(scheme, name)
		if !found {
			continue
		}

		applies := func(r *model.Route) bool {
			return host.Admits(r, h.listeners[listener]) || host.Blocks(r, h.listeners[listener])
		}
		host.Tables[scheme] = []string{}
		for _, table := range h.tablesFor(scheme, name) {
			switch first := slices.IndexFunc(table.Routes, applies); {
			case first < 0:
			case len(host.Tables[scheme]) < model.MaxTables:
				host.Tables[scheme] = append(host.Tables[scheme], table.Host)
			default:
				problems.Add(model.NewProblem(table.Routes[first].From.At("spec.hostnames"), model.ReasonHostTaken,
					"some hosts do not reach this route, because routes with %d more specific hostnames come first; name those hosts", model.MaxTables).AsDifference())
			}
		}
	}
	return host
}

func (h *Hosts) reportHostlessIngress(anyHost model.GatewayHost, problems model.Problems) {
	for _, table := range slices.Concat(anyHost.Tables[model.HTTP], anyHost.Tables[model.HTTPS]) {
		for _, r := range h.sites[table].Routes {
			if r.Action.Kind == model.Forward {
				problems.Add(model.NewProblem(r.From.At("spec.hostnames"), model.ReasonHostTaken, "an Ingress without a host gets the requests for the hosts that no route names; set hostnames").AsDifference())
			}
		}
	}
}
