package admit

import (
	"cmp"
	"maps"
	"slices"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/parse"
)

// A host's owner is, in order of precedence:
//
//  1. The assigned owner, which the operator names in Options.HostOwners.
//  2. The kept owner, which owns the host in the previous output (the one being served), and still has a rule for it.
//  3. The namespace of the oldest Ingress with a rule for the host.
//
// This file carries the owners from one output to the next, for the second case.

// keepOwners fills h.kept with the previous owners that still have a rule for exactly their host. For example, an older
// Ingress in staging that gains a rule for production's host does not get it.
//
// A rule of a pending (waiting or held) revision counts too, so that a host can move between two Ingresses. Its host must
// be in h.reserved, which takes only a limited number of pending hosts. Pending revisions are not charged for capacity, so
// they could otherwise grow the stored owners without a bound.
//
// If the owner has no such rule, the other routes on a Gateway's host come next, and then the owner's objects of the
// other kind. A site can therefore move from an Ingress to a route although a stranger's Ingress is older.
func (h *Hosts) keepOwners(ingresses []*Ingress, rendered []*parse.Declaration, previous model.Owners) {
	otherRoutes := model.Owners{}
	otherKind := model.Owners{}
	keep := func(namespace string, rule parse.Rule) {
		host := rule.Claim()
		switch tenant := model.TenantOf(namespace, rule.Host); {
		case !h.isContestable(namespace, rule):
		case tenant == previous[host]:
			h.kept[host] = tenant
		case model.SameOwner(tenant, previous[host]):
			otherRoutes[host] = cmp.Or(otherRoutes[host], tenant)
		case namespace == model.NamespaceOf(previous[host]):
			otherKind[host] = tenant
		}
	}

	for _, i := range rendered {
		for _, rule := range i.Rules {
			keep(i.Namespace, rule)
		}
	}
	for _, i := range ingresses {
		for _, rule := range i.pendingRules() {
			if h.reserved.Has(model.NamespaceHost{Namespace: i.Namespace, Host: rule.Host}) {
				keep(i.Namespace, rule)
			}
		}
	}

	for host, tenant := range otherKind {
		if otherRoutes[host] != "" {
			tenant = previous[host] // the namespace keeps its turn until those routes are gone too
		}
		h.kept[host] = cmp.Or(h.kept[host], tenant)
	}
	for host, tenant := range otherRoutes {
		h.kept[host] = cmp.Or(h.kept[host], tenant)
	}
}

// keepDetachedHosts lets routes keep the hosts that keepOwners has given to nobody. Otherwise a mistyped listener would
// give them to a stranger's Ingresses, and its repair would not bring them back.
func (h *Hosts) keepDetachedHosts(rendered []*parse.Declaration, previous model.Owners) {
	for _, route := range rendered {
		for _, host := range route.DetachedHosts {
			wasOwner := model.IsGatewayTenant(previous[host]) && model.NamespaceOf(previous[host]) == route.Namespace
			if wasOwner && h.kept[host] == "" && h.assignedOwner(host) == "" {
				h.kept[host] = previous[host]
			}
		}
	}
}

// keepHostsWithoutListener keeps the hosts of a deleted Gateway, so that its routes get them back when it returns. Those
// routes are no inputs meanwhile, so it is unknown whether they still exist.
//
// The stored owners must not grow with every Gateway that comes and goes. While the fleet has other listeners, it
// therefore keeps only the hosts that an Ingress is waiting for.
func (h *Hosts) keepHostsWithoutListener(rendered []*parse.Declaration, previous model.Owners) {
	if h.options.GatewayAPI == nil {
		return
	}

	keep := func(host string) {
		isLost := model.IsGatewayTenant(previous[host]) && h.kept[host] == ""
		if isLost && !h.hasListener(host) && h.assignedOwner(host) == "" {
			h.kept[host] = previous[host]
		}
	}

	if len(h.listeners) == 0 {
		for host := range previous {
			keep(host)
		}
	}
	for _, i := range rendered {
		for _, rule := range i.Rules {
			keep(rule.Claim())
		}
	}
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
	maps.Copy(owners, h.kept)
	for _, i := range ingresses {
		if !i.Served {
			continue // it has only a pending revision
		}
		for _, rule := range i.Rules {
			if host := rule.Claim(); host != "" && model.SameOwner(h.OwnerOf(host), model.TenantOf(i.Namespace, rule.Host)) {
				owners[host] = h.OwnerOf(host)
			}
		}
	}
	return owners
}

// DependsOnServed reports whether the owners in the previous output can affect this decision. Among Ingresses, they can only
// if a namespace has a rule for a host that it did not get, and that the operator has not assigned. owners is the result of Owners.
func (h *Hosts) DependsOnServed(owners model.Owners, revisions []*parse.Declaration) bool {
	if h.mayKeepHostsWithoutRule(revisions) {
		return true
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

// mayKeepHostsWithoutRule reports whether keepDetachedHosts or keepHostsWithoutListener could keep a host.
func (h *Hosts) mayKeepHostsWithoutRule(revisions []*parse.Declaration) bool {
	if h.options.GatewayAPI == nil {
		return false
	}

	lacksListener := func(rule parse.Rule) bool { return rule.Claim() != "" && !h.hasListener(rule.Claim()) }
	return len(h.listeners) == 0 || slices.ContainsFunc(revisions, func(i *parse.Declaration) bool {
		return len(i.DetachedHosts) > 0 || slices.ContainsFunc(i.Rules, lacksListener)
	})
}
