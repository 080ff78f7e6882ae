package admit

import (
	"cmp"
	"slices"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/parse"
)

// A host's owner is, in order of precedence:
//
//  1. The assigned owner, which the operator names in Options.HostOwners.
//  2. The kept owner, which owns the host in the previous output (the one being served), and still has a rule for it.
//     Routes also keep a host while their listener or their Gateway is missing.
//  3. The namespace of the oldest Ingress with a rule for the host.
//
// This file carries the owners from one output to the next, for the second case.

// keepOwners fills h.kept with the previous owners that still have a rule for exactly their host. For example, an older
// Ingress in staging that gains a rule for production's host does not get it.
//
// A rule of a pending (waiting or held) revision counts too, so that a host can move between two Ingresses. Its host must
// be in h.reserved, which takes only a limited number of pending hosts, or in a rendered rule of any namespace. Pending
// revisions are not charged for capacity, so they could otherwise grow the stored owners without a bound.
//
// If the owner has no such rule, the other routes on a Gateway's host come next, and then the owner's objects of the
// other kind. A site can therefore move from an Ingress to a route although a stranger's Ingress is older.
func (h *Hosts) keepOwners(ingresses []*Ingress, rendered []*parse.Declaration) {
	otherRoutes := model.Owners{}
	otherKind := model.Owners{}
	keep := func(namespace string, rule parse.Rule) {
		host := rule.Claim()
		switch tenant := model.TenantOf(namespace, rule.Host); {
		case !h.isContestable(namespace, rule):
		case tenant == h.previousTenant(host):
			h.kept[host] = tenant
		case model.SameOwner(tenant, h.previousTenant(host)):
			otherRoutes[host] = cmp.Or(otherRoutes[host], tenant)
		case namespace == model.NamespaceOf(h.previousTenant(host)):
			otherKind[host] = tenant
		}
	}

	renderedHosts := make(sets.Set[string], len(rendered))
	for _, i := range rendered {
		for _, rule := range i.Rules {
			renderedHosts.Insert(rule.Claim())
			keep(i.Namespace, rule)
		}
	}
	for _, i := range ingresses {
		for _, rule := range i.pendingRules() {
			if renderedHosts.Has(rule.Claim()) || h.reserved.Has(model.NamespaceHost{Namespace: i.Namespace, Host: rule.Host}) {
				keep(i.Namespace, rule)
			}
		}
	}

	for host, tenant := range otherKind {
		if otherRoutes[host] != "" {
			tenant = h.previousTenant(host) // the namespace keeps its turn until those routes are gone too
		}
		h.kept[host] = cmp.Or(h.kept[host], tenant)
	}
	for host, tenant := range otherRoutes {
		if h.lacksGateway(host) {
			tenant = h.previousTenant(host) // otherwise a stranger could release the host by adding and deleting a route
		}
		h.kept[host] = cmp.Or(h.kept[host], tenant)
	}
}

// keepDetachedHosts lets routes keep the hosts that keepOwners has given to nobody. Otherwise a mistyped listener would
// give them to a stranger's Ingresses, and its repair would not bring them back.
func (h *Hosts) keepDetachedHosts(rendered []*parse.Declaration) {
	for _, route := range rendered {
		for _, host := range route.DetachedHosts {
			if h.isLostByRoutes(host) && model.NamespaceOf(h.previousTenant(host)) == route.Namespace {
				h.kept[host] = h.previousTenant(host)
			}
		}
	}
}

// keepOrphanedHosts keeps the hosts of a deleted Gateway, so that its routes get them back when it returns. Those routes
// are not inputs meanwhile, so it is unknown whether they still exist.
//
// The stored owners must not grow with every Gateway that comes and goes. While the fleet has other listeners, the hosts
// that no Ingress names are therefore limited by fitHosts.
func (h *Hosts) keepOrphanedHosts(rendered []*parse.Declaration) {
	if h.options.GatewayAPI == nil {
		return
	}

	keep := func(host string) {
		h.kept[host] = h.previousTenant(host)
		h.orphaned.Insert(host)
	}
	for _, i := range rendered {
		for _, rule := range i.Rules {
			if host := rule.Claim(); h.isLostByRoutes(host) && (h.lacksGateway(host) || !h.hasListener(host)) {
				keep(host)
			}
		}
	}

	var uncontested []model.NamespaceHost
	for host := range h.previous {
		if !h.isLostByRoutes(host) {
			continue
		}
		if len(h.listeners) == 0 {
			keep(host)
		} else if h.lacksGateway(host) {
			uncontested = append(uncontested, model.NamespaceHost{Namespace: model.NamespaceOf(h.previousTenant(host)), Host: host})
		}
	}
	slices.SortFunc(uncontested, func(a, b model.NamespaceHost) int { return cmp.Compare(a.Host, b.Host) })
	for _, fitting := range fitHosts(uncontested) {
		keep(fitting.Host)
	}
}

// isLostByRoutes reports whether routes had a host in the served output, and it is neither kept nor assigned.
func (h *Hosts) isLostByRoutes(host string) bool {
	return model.IsGatewayTenant(h.previous[host]) && h.kept[host] == "" && h.assignedOwner(host) == ""
}

// lacksGateway reports whether the Gateway that had a host in the served output has no served listener now.
func (h *Hosts) lacksGateway(host string) bool {
	_, id := model.SplitGateway(h.previous[host])
	return id != "" && !h.servedGateways.Has(id)
}

func (h *Hosts) previousTenant(host string) string {
	tenant, _ := model.SplitGateway(h.previous[host])
	return tenant
}

// isContestable reports whether the previous output and the age of a rule decide if it gets its host. For an assigned
// host, they decide only between Ingresses and routes.
func (h *Hosts) isContestable(namespace string, rule parse.Rule) bool {
	switch assigned := h.assignedOwner(rule.Claim()); {
	case rule.Claim() == "":
		return false
	case model.IsTable(rule.Host):
		return h.mayOwn(namespace, rule.Host)
	default:
		return assigned == "" || assigned == namespace && len(h.listeners) > 0
	}
}

// Owners returns the owner of each host, to be stored with the output and passed to the next decision. A namespace
// becomes an owner only through a rule that is rendered into this output: not through a pending revision, a canary Ingress
// or a redirect from "www.".
func (h *Hosts) Owners(ingresses []*Ingress) model.Owners {
	owners := make(model.Owners, len(h.sites))
	for host, tenant := range h.kept {
		owners[host] = tenant
		if tenant == h.previousTenant(host) {
			owners[host] = h.previous[host] // its Gateway may be missing
		}
	}

	for _, i := range ingresses {
		if !i.Served {
			continue // it has only a pending revision
		}
		for _, rule := range i.Rules {
			host := rule.Claim()
			owner := h.OwnerOf(host)
			tenant := model.TenantOf(i.Namespace, rule.Host)
			isKeptForOther := tenant != owner && h.lacksGateway(host)
			if host != "" && model.SameOwner(owner, tenant) && !isKeptForOther {
				owners[host] = model.WithGateway(owner, h.gatewayOf(rule.Host))
			}
		}
	}
	return owners
}

// DependsOnServed reports whether the owners in the previous output can affect this decision. Among Ingresses, they can only
// if a namespace has a rule for a host that it did not get, and that the operator has not assigned. owners is the result of Owners.
func (h *Hosts) DependsOnServed(owners model.Owners, revisions []*parse.Declaration) bool {
	if h.options.GatewayAPI != nil {
		return true // only the previous output knows the hosts of a deleted Gateway, and the fleet's last addresses
	}

	for _, i := range revisions {
		for _, rule := range i.Rules {
			lacksHost := !model.SameOwner(owners[rule.Claim()], model.TenantOf(i.Namespace, rule.Host))
			if lacksHost && h.isContestable(i.Namespace, rule) {
				return true
			}
		}
	}
	return false
}
