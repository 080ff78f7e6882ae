package admit

import (
	"strings"
	"sync"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/parse"
)

// This file chooses the names of server-alias. Each gets a site, into which package protect copies the routes of its host.
// It runs once all rules have their hosts, and no alias is stored as an owner. An alias therefore never keeps a rule out.

// ServerAlias is a further name of a host.
type ServerAlias struct {
	Host string
	// Member is the oldest Ingress that asks for the name.
	Member *Member
}

// ServerAlias returns the alias with a name, or the zero value.
func (h *Hosts) ServerAlias(name string) ServerAlias { return h.serverAliases[name] }

// AliasesOf returns the served aliases of a host or a wildcard.
func (h *Hosts) AliasesOf(host string) []string {
	if site := h.sites[host]; site != nil {
		return site.Aliases
	}
	return nil
}

// addServerAliases gives a site to each alias whose name is free.
func (h *Hosts) addServerAliases(members []*Member, problems model.Problems) {
	protectedWildcards := sync.OnceValue(h.protectedWildcards)
	for _, m := range members {
		if !m.Served || len(m.ServerAliases.Names) == 0 {
			continue
		}

		owner := model.IngressesOf(m.Namespace)
		site := h.sites[m.ServerAliases.Host]
		if site == nil || site.Owner != owner || !m.Names(site.Name) || !h.MayUse(m.Namespace, site.Name) {
			continue // its rule reports that the host is taken
		}

		for _, name := range m.ServerAliases.Names {
			hasOwnRule := h.ownerByRule(name).Namespace == m.Namespace
			if hasOwnRule || h.serverAliases[name].Host == site.Name.Host {
				continue
			}
			if p, isRefused := h.refuseAlias(m, name, protectedWildcards()); isRefused {
				problems.Add(p)
				continue
			}

			h.serverAliases[name] = ServerAlias{Host: site.Name.Host, Member: m}
			h.addSite(name).Owner = owner
			site.Aliases = append(site.Aliases, name)
		}
	}
}

// reserveServerAliases gives an empty site to each exposed alias that a pending revision would get. For example, while an
// Ingress with a password and an alias is held, a hostless rule for the same Service must not serve the alias.
func (h *Hosts) reserveServerAliases(members []*Member) {
	protectedWildcards := sync.OnceValue(h.protectedWildcards)
	for _, m := range members {
		if len(m.exposedAliases) == 0 {
			continue
		}
		// Only a rule keeps the revision from its host. Another namespace's wildcard yields once it is served.
		if owner := h.ownerByRule(m.Pending.ServerAliases.Host); !owner.IsZero() && owner.Namespace != m.Namespace {
			continue
		}

		pending := &Member{Declaration: m.Pending}
		for _, name := range m.exposedAliases {
			_, isRefused := h.refuseAlias(pending, name, protectedWildcards())
			switch {
			case isRefused || h.sites[name] != nil:
			case h.reserved.Has(namespaceHostSite(m.Namespace, name)):
				h.addSite(name)
			default:
				m.UnreservedAliases = append(m.UnreservedAliases, name)
			}
		}
	}
}

// refuseAlias returns the problem of an alias that cannot have its name.
func (h *Hosts) refuseAlias(m *Member, name string, protectedWildcards sets.Set[string]) (p model.Problem, isRefused bool) {
	const noEffect = "server-alias has no effect for %s, "
	host := m.ServerAliases.Host
	owner := h.OwnerOf(name)
	wildcard := model.WildcardOf(name)
	hasListener := h.gateways.Listeners[model.Listener{Scheme: model.HTTP, Host: name}] != "" ||
		h.gateways.Listeners[model.Listener{Scheme: model.HTTPS, Host: name}] != ""

	switch {
	case h.serverAliases[name].Member != nil:
		return m.AliasProblem(noEffect+"which is already an alias of %s; remove one of the two", name, h.serverAliases[name].Member.Object).AsDependent(), true
	case !owner.IsZero() && owner != model.IngressesOf(m.Namespace), !h.ownerByRule(name).IsZero():
		return m.AliasProblem(noEffect+"which belongs to %s; use another name, or "+fixAssign, name, owner), true
	case h.obstacle(m.Namespace, model.HostSite(name)) != "":
		return m.AliasProblem(noEffect+"which another namespace had when this Ingress asked for it; "+fixRefused, name), true
	case hasListener:
		return m.AliasProblem(noEffect+"which is the hostname of a Gateway's listener; use another name, or a route", name), true
	case protectedWildcards.Has(wildcard) && wildcard != model.WildcardOf(host):
		// The routes of the host know nothing about the paths that this wildcard protects.
		return m.AliasProblem(noEffect+"which a wildcard with protections serves; add a rule for that name", name).AsDependent(), true
	case len(h.AliasesOf(host)) == parse.MaxServerAliases:
		return m.AliasProblem(noEffect+"because host %s already has %d aliases; add a rule for that name", name, host, parse.MaxServerAliases), true
	}
	return p, false
}

// protectedWildcards returns the wildcards on which a served or a pending revision has a protection.
func (h *Hosts) protectedWildcards() sets.Set[string] {
	wildcards := sets.New[string]()
	for _, c := range h.claims {
		revision := c.member.Declaration
		if !c.isRendered {
			revision = c.member.Pending
		}
		if strings.HasPrefix(c.Claim(), "*.") && revision.Protects() && h.MayUse(c.namespace(), c.Site) {
			wildcards.Insert(c.Claim())
		}
	}
	return wildcards
}
