package admit

import (
	"maps"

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
func (h *Hosts) keepOwners(rendered []*parse.Declaration, previous model.Owners) {
	keep := func(namespace, host string) {
		if previous[host] == namespace && h.assignedOwner(host) == "" {
			h.kept[host] = namespace
		}
	}
	for _, i := range rendered {
		for _, rule := range i.Rules {
			keep(i.Namespace, rule.Host)
		}
	}
	for reservation := range h.reserved {
		keep(reservation.Namespace, reservation.Host)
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
			if isNamed(rule.Host) && h.OwnerOf(rule.Host) == i.Namespace {
				owners[rule.Host] = i.Namespace
			}
		}
	}
	return owners
}

// DependsOnServed reports whether the owners in the previous output can affect this decision. They can only if a
// namespace has a rule for a host that it did not get, and that the operator has not assigned. owners is the result of Owners.
func (h *Hosts) DependsOnServed(owners model.Owners, revisions []*parse.Declaration) bool {
	for _, i := range revisions {
		for _, rule := range i.Rules {
			lacksHost := isNamed(rule.Host) && owners[rule.Host] != i.Namespace
			if lacksHost && h.assignedOwner(rule.Host) == "" {
				return true
			}
		}
	}
	return false
}

// isNamed is false for an invalid host and for a rule without a host, which have no owner.
func isNamed(host string) bool { return host != "" && host != model.AnyHost }
