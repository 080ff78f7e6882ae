package admit

import (
	"maps"

	"github.com/holdfast-project/holdfast/internal/ingress/model"
	"github.com/holdfast-project/holdfast/internal/ingress/parse"
)

// keepOwners lets a namespace keep a served host while it has a rule for exactly that host. For example, an older Ingress
// in staging that gains a rule for production's host does not get it.
//
// A rule of a pending revision counts too, so that a host can move between two Ingresses. It must be within the limits of
// reserveHosts, because the owners are stored and pending revisions are not charged for capacity.
func (h *Hosts) keepOwners(rendered []*parse.Ingress, served model.Owners) {
	keep := func(namespace, host string) {
		if served[host] == namespace && h.assignedOwner(host) == "" {
			h.kept[host] = namespace
		}
	}
	for _, i := range rendered {
		for _, rule := range i.Rules {
			keep(i.Namespace, rule.Host)
		}
	}
	for claim := range h.reserved {
		keep(claim.Namespace, claim.Host)
	}
}

// Owners returns the owner of each host, to be stored with the output and passed to the next decision. A namespace
// becomes an owner only through a served rule: not through a pending revision, a canary Ingress or a redirect from
// "www.".
func (h *Hosts) Owners(ingresses []*Ingress) model.Owners {
	owners := make(model.Owners, len(h.sites))
	maps.Copy(owners, h.kept)
	for _, i := range ingresses {
		if !i.Served {
			continue
		}
		for _, rule := range i.Rules {
			if isNamed(rule.Host) && h.OwnerOf(rule.Host) == i.Namespace {
				owners[rule.Host] = i.Namespace
			}
		}
	}
	return owners
}

// DependsOnServed reports whether the owners in the served output can affect this decision. They can only if a
// namespace has a rule for a host that it did not get, and that the operator has not assigned.
func (h *Hosts) DependsOnServed(owners model.Owners, revisions []*parse.Ingress) bool {
	for _, i := range revisions {
		for _, rule := range i.Rules {
			isUnmet := isNamed(rule.Host) && owners[rule.Host] != i.Namespace
			if isUnmet && h.assignedOwner(rule.Host) == "" {
				return true
			}
		}
	}
	return false
}

// isNamed is false for an invalid host and for a rule without a host, which have no owner.
func isNamed(host string) bool { return host != "" && host != model.AnyHost }
