package admit

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/routes/model"
)

// GatewayHosts returns the sorted hosts and wildcards whose requests the Gateways get. It must be called when all sites
// have their routes.
//
// Those are the hosts that routes claim. The hostname of a listener or an assigned wildcard is added if no Ingress gets its
// requests, and it either has routes or must be isolated from broader ones. Of any other host, they get only the
// requests for the challenges of routes. Challenges without hostnames have no such rows, so they get a wildcard only if
// nothing else serves it.
func (h *Hosts) GatewayHosts(problems model.Problems) []model.GatewayHost {
	if !h.gateways.hasListeners() {
		return nil
	}

	hasHostlessIngress := h.hasHostlessIngress()
	names := h.gatewayHostnames().UnsortedList()
	copies := tableCopies{copies: make(map[copyKey]*model.TableCopy, len(h.tables)), namespaces: map[*model.Site]sets.Set[string]{}}

	hosts := make(map[string]model.GatewayHost, len(names))
	// A wildcard is visited before the names below it, because isListed looks it up in hosts.
	slices.SortFunc(names, func(a, b string) int { return cmp.Or(len(a)-len(b), strings.Compare(a, b)) })
	for _, name := range names {
		// Skip the exact hosts of Ingresses. A wildcard can belong to both kinds: the Ingress's wildcard is looked up first
		// and matches one label, so the Gateways' wildcard still gets the deeper names.
		isWildcard := strings.HasPrefix(name, "*")
		if !isWildcard && h.BelongsToIngresses(name) {
			continue
		}

		host := h.newGatewayHost(name, copies, problems)
		isClaimed := h.OwnerOf(name).ByRoutes
		displacesNothing := isWildcard && len(h.sites[model.AnyHost].Routes) == 0
		needsHost := func(table *model.TableCopy) bool { return displacesNothing || !hasOnlyChallenges(table.Routes) }
		servesUnclaimed := func() bool {
			return !hasHostlessIngress && slices.ContainsFunc(slices.Concat(host.Tables[model.HTTP], host.Tables[model.HTTPS]), needsHost)
		}
		isListed := func(broader string) bool { return hosts[broader].Host != "" }
		if isClaimed || servesUnclaimed() || slices.ContainsFunc(model.Covering(name), isListed) {
			hosts[name] = host
		}
		if name == model.AnyHost && hasHostlessIngress {
			reportHostlessIngress(host, problems)
		}
	}

	for name, paths := range h.tableChallenges {
		if hosts[name].Host == "" && !strings.HasPrefix(name, "*") {
			host := h.newGatewayHost(name, copies, model.Problems{}) // the other routes are not meant to get its requests
			host.OnlyChallenges = paths
			hosts[name] = host
		}
	}

	h.reportUnreachedChallenges(hosts, problems)
	sorted := slices.AppendSeq(slices.Grow([]model.GatewayHost(nil), len(hosts)), maps.Values(hosts))
	slices.SortFunc(sorted, func(a, b model.GatewayHost) int { return strings.Compare(a.Host, b.Host) })
	return sorted
}

// reportUnreachedChallenges reports the routes that have only challenges and no hostnames, if no host leads to them.
func (h *Hosts) reportUnreachedChallenges(hosts map[string]model.GatewayHost, problems model.Problems) {
	unreached := map[model.Object]model.Origin{}
	for name, table := range h.tables {
		if name.Hostname == model.AnyHost && hasOnlyChallenges(table.Routes) {
			for _, r := range table.Routes {
				unreached[r.From.Object] = r.From.At("spec.hostnames")
			}
		}
	}
	if len(unreached) == 0 {
		return
	}

	for _, host := range hosts {
		for _, table := range slices.Concat(host.Tables[model.HTTP], host.Tables[model.HTTPS]) {
			if table.Name.Hostname == model.AnyHost {
				for _, r := range table.Routes {
					delete(unreached, r.From.Object)
				}
			}
		}
	}

	for _, from := range unreached {
		problems.Report(from, model.ReasonHostMissing, "a default backend or an Ingress gets the requests for the hosts that no route names, "+
			"so this ACME challenge gets none; set hostnames")
	}
}

func (h *Hosts) hasHostlessIngress() bool {
	return slices.ContainsFunc(h.sites[model.AnyHost].Routes, func(r *model.Route) bool { return r.From.Kind == model.KindIngress })
}

// gatewayHostnames returns the hosts and wildcards that may need tables of their own.
func (h *Hosts) gatewayHostnames() sets.Set[string] {
	names := make(sets.Set[string], len(h.tables))
	for listener := range h.gateways.Listeners {
		names.Insert(listener.Host)
	}

	for _, site := range h.ordered {
		isOwnedWildcard := strings.HasPrefix(site.Name.Host, "*.") && h.routesOwnerOf(site.Name.Host) != ""
		if site.Name.IsTable() && !hasOnlyChallenges(site.Routes) || isOwnedWildcard {
			names.Insert(site.Name.Host)
		}
	}
	return names
}

// newGatewayHost chooses the routes of a host. For example, if shop owns a.x.org, that host gets the whole table of a.x.org,
// but from the table of *.x.org only the routes of shop and of the Gateway's namespace.
func (h *Hosts) newGatewayHost(name string, copies tableCopies, problems model.Problems) model.GatewayHost {
	ownedHost, owner := h.nearestOwner(name)
	host := model.GatewayHost{Host: name, Tables: map[string][]*model.TableCopy{}}
	for _, scheme := range []string{model.HTTP, model.HTTPS} {
		listener, found := h.ListenerFor(scheme, name)
		if !found {
			continue
		}

		tables := []*model.TableCopy{}
		for _, site := range h.tablesFor(scheme, name) {
			key := copyKey{site: site}
			if isBroader := !model.Covers(ownedHost, site.Name.Host); isBroader {
				key.gatewayNamespace = h.GatewayNamespaceOf(listener.Table(name))
				key.owner = owner
			}

			switch table := copies.get(key); {
			case len(table.Routes) == 0:
			case len(tables) < model.MaxTables:
				tables = append(tables, table)
			default:
				problem := model.NewProblem(table.Routes[0].From.At("spec.hostnames"), model.ReasonHostTaken,
					"some hosts do not reach this route, because routes with %d more specific hostnames come first; name those hosts", model.MaxTables)
				problems.Add(problem.AsDifference())
			}
		}

		host.Tables[scheme] = tables
	}
	return host
}

// nearestOwner returns the host or wildcard whose owner decides which broader routes get a host's requests, and that owner,
// which may be empty. A host without an owner of its own, such as one with only a redirect, is treated like its nearest
// owned wildcard. A restricted host never gets the routes of a namespace that its listener refuses.
func (h *Hosts) nearestOwner(host string) (ownedHost, owner string) {
	for ownedHost = range model.CoveringSeq(host) {
		owner = h.routesOwnerOf(ownedHost)
		if owner != "" {
			break
		}
	}

	switch {
	case !h.isRestricted(host):
		return ownedHost, owner
	case owner == "", h.isRefused(owner, host):
		return host, h.gateways.Listeners[model.Listener{Scheme: model.HTTPS, Host: host}]
	}
	return host, owner
}

// copyKey selects the routes of two namespaces from a table, or all routes if owner is empty.
type copyKey struct {
	site                    *model.Site
	gatewayNamespace, owner string
}

func (k copyKey) selectsAllRoutes() bool { return k.owner == "" }

// tableCopies caches the copies of tables, and the namespaces that have routes in each table.
type tableCopies struct {
	copies     map[copyKey]*model.TableCopy
	namespaces map[*model.Site]sets.Set[string]
}

func (c tableCopies) get(key copyKey) *model.TableCopy {
	if !key.selectsAllRoutes() && !c.namespacesIn(key.site).Has(key.owner) {
		key.owner = key.gatewayNamespace // the owner has no route in this table, so all such hosts can share one copy
	}
	if table := c.copies[key]; table != nil {
		return table
	}

	table := &model.TableCopy{Name: key.site.Name, Shared: key.site.Shared}
	if key.selectsAllRoutes() {
		table.Routes = append(table.Routes, key.site.Routes...)
	} else {
		for _, r := range key.site.Routes {
			if r.From.Namespace == key.owner || r.From.Namespace == key.gatewayNamespace {
				table.Routes = append(table.Routes, r)
			}
		}
	}

	c.copies[key] = table
	return table
}

func (c tableCopies) namespacesIn(site *model.Site) sets.Set[string] {
	if c.namespaces[site] == nil {
		c.namespaces[site] = sets.New[string]()
		for _, r := range site.Routes {
			c.namespaces[site].Insert(r.From.Namespace)
		}
	}
	return c.namespaces[site]
}

func reportHostlessIngress(anyHost model.GatewayHost, problems model.Problems) {
	const message = "an Ingress without a host gets the requests for the hosts that no route names; set hostnames"
	for _, table := range slices.Concat(anyHost.Tables[model.HTTP], anyHost.Tables[model.HTTPS]) {
		for _, r := range table.Routes {
			if r.Action.Kind == model.Forward {
				problems.Add(model.NewProblem(r.From.At("spec.hostnames"), model.ReasonHostTaken, message).AsDifference())
			}
		}
	}
}
