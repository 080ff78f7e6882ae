package admit

import (
	"cmp"
	"slices"
	"strings"
	"sync"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/parse"
)

// This file handles the rules that have only ACME challenges. They are admitted after all owners are known, so they
// change neither an owner nor the routes that get a host's other requests.

// maxPendingPathless bounds the entries of model.Owners.Pathless for pending revisions, which are not charged for capacity.
const maxPendingPathless, maxNamespacePendingPathless = 512, 64

// SeparateChallenges replaces each declaration with the result of its WithChallengesApart.
//
// A rule that has only challenges is a site if its Ingress had that rule without paths in the served output. For example,
// such a rule redirects a whole host, and cert-manager edits it in place. It then looks like a rule that was added for the
// challenge, which must not get the redirect.
func SeparateChallenges(served model.Owners, groups ...[]*parse.Declaration) {
	for _, group := range groups {
		for at, d := range group {
			group[at] = d.WithChallengesApart(func(rule parse.Rule) bool { return wasSite(served, d, rule) })
		}
	}
}

func wasSite(served model.Owners, d *parse.Declaration, rule parse.Rule) bool {
	if served.Pathless != nil {
		return served.Pathless.Has(pathlessEntry(d, rule))
	}

	// In an output without that record, every rule was a site. It remains one unless it is a plain solver's.
	isOwned := d.Kind == model.KindIngress && served.Hosts[rule.Site.Host] == model.IngressesOf(d.Namespace)
	return isOwned && (!d.IsACMEChallenge() || d.Protects())
}

// pathlessEntry omits the UID, so that an Ingress keeps its sites if it is replaced with a copy.
func pathlessEntry(d *parse.Declaration, rule parse.Rule) string {
	return model.Digest(d.Object.String(), rule.Site.Host)
}

// pathlessSites returns model.Owners.Pathless. It includes pending revisions, because their rules can close a host.
func pathlessSites(members []*Member) sets.Set[string] {
	all := sets.New[string]()
	pending := sets.New[string]()
	pendingByNamespace := map[string]int{}
	for _, m := range members {
		if m.Kind != model.KindIngress {
			continue
		}

		for _, rule := range m.Rules {
			if m.Served && rule.IsPathless() && !rule.Implicit {
				all.Insert(pathlessEntry(m.Declaration, rule))
			}
		}

		for _, rule := range m.pendingRules() {
			fits := len(pending) < maxPendingPathless && pendingByNamespace[m.Namespace] < maxNamespacePendingPathless
			if fits && rule.IsPathless() && !rule.Implicit {
				pending.Insert(pathlessEntry(m.Pending, rule))
				pendingByNamespace[m.Namespace]++
			}
		}
	}
	return all.Union(pending)
}

// admitChallenges admits the challenges whose namespace could have an ordinary path on their host now.
func (h *Hosts) admitChallenges(members []*Member, problems model.Problems) {
	wildcards := sync.OnceValue(func() wildcardIndex { return h.indexWildcards(members, h.owners(members)) })
	for _, m := range members {
		if !m.Served {
			continue
		}

		for _, rule := range m.Challenges {
			before := len(m.Admitted)
			host := rule.Site.Host
			namesWildcard := strings.HasPrefix(host, "*") && rule.Site.Hostname != model.AnyHost
			switch {
			case rule.Site.IsZero():
			case namesWildcard && h.Site(rule.Site) == nil:
				problems.Report(rule.From, model.ReasonHostMissing, "an ACME challenge is for one host, and not for %s; name that host", host)
			case h.isUnowned(host):
				h.admitOnUnownedHost(claim{Rule: &rule, member: m}, wildcards(), problems)
			case h.checkHost(m, rule, h.MayUse(m.Namespace, rule.Site), problems):
				h.admitRule(m, rule, problems)
			}

			for _, draft := range m.Admitted[before:] {
				h.addChallenge(draft)
			}
		}
	}
}

// isUnowned reports whether a namespace could own a host, but none names it or has it as an alias.
func (h *Hosts) isUnowned(host string) bool {
	return host != model.AnyHost && h.ownerByRule(host).Namespace == "" && h.serverAliases[host].Member == nil
}

// admitOnUnownedHost admits the challenges for a host that no namespace names, or reports why not.
func (h *Hosts) admitOnUnownedHost(c claim, wildcards wildcardIndex, problems model.Problems) {
	m := c.member
	switch name := h.obstacleOfChallenge(c, wildcards); {
	case name != "" && name == wildcards.above(c.bid()):
		problems.Add(h.overlapProblem(c.From, c.Site.Host, describe(name, wildcards.owners[name])))
	case name != "":
		problems.Add(refusalProblem(c.From, c.Site.Host))
	case h.checkHost(m, *c.Rule, h.couldGain(c), problems):
		m.HasHost = true
		for at := range c.Drafts {
			m.Admitted = append(m.Admitted, &c.Drafts[at])
		}
	}
}

// couldGain is MayUse for a challenge on an unowned host. It does not consider the result of obstacleOfChallenge.
func (h *Hosts) couldGain(c claim) bool {
	namespace := c.member.Namespace
	site := c.Site
	isOfOtherKind := !site.IsTable() && h.ownerByRule(site.Host) == model.AnyRoutes
	isStrangerToTenant := c.namespace() != namespace && !h.isGuest(namespace, site)
	assigned := cmp.Or(h.assignedOwner(site.Host), namespace)
	isReserved := h.options.IsShared(site.Host) && assigned != namespace && h.GatewayNamespaceOf(site) != namespace
	return !isOfOtherKind && !isStrangerToTenant && !isReserved && h.mayOwn(c.namespace(), site)
}

// obstacleOfChallenge returns the name that keeps an object from answering the challenges of an unowned host, or "".
func (h *Hosts) obstacleOfChallenge(c claim, wildcards wildcardIndex) string {
	if !h.isUnowned(c.Site.Host) || !h.competes(c) {
		return ""
	}
	return cmp.Or(wildcards.above(c.bid()), h.earlierObstacleOfNamespace(c, wildcards))
}

// earlierObstacleOfNamespace returns the name for which a challenge's object or namespace was refused its host, or "".
// While the host is free, the refusal of a wildcard above it counts too.
func (h *Hosts) earlierObstacleOfNamespace(c claim, wildcards wildcardIndex) string {
	host := c.Site.Host
	owner := h.OwnerOf(host)
	if earlier := h.earlierObstacle(c.member, host); earlier != "" && owner.Namespace != c.namespace() && !wildcards.mayOverlap(host, earlier, false) {
		return earlier
	}

	for _, name := range model.Covering(host) {
		if obstacle := h.refused[namespaceHost{c.namespace(), name}]; obstacle != "" && owner.IsZero() {
			return obstacle
		}
	}
	return ""
}

// addChallenge makes sure that an admitted challenge has a site or a table.
func (h *Hosts) addChallenge(draft *parse.Draft) {
	name := draft.Site
	switch {
	case name.IsTable():
		h.addTable(name)
		h.tableChallenges[name.Host] = append(h.tableChallenges[name.Host], draft.Path.Challenge())
	case h.sites[name.Host] == nil && h.challengeSites[name] == nil:
		h.challengeSites[name] = &model.Site{Name: name, OnlyChallenges: true}
		h.ordered = append(h.ordered, h.challengeSites[name])
	}
}

// hasOnlyChallenges reports whether there are routes, and each is for one challenge.
func hasOnlyChallenges(routes []*model.Route) bool {
	return len(routes) > 0 && !slices.ContainsFunc(routes, func(r *model.Route) bool { return r.Path.Challenge() == "" })
}
