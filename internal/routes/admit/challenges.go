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

// SeparateChallenges replaces each declaration with the result of its WithChallengesApart.
//
// Suppose that an Ingress redirects a whole host with a rule that has no paths, and cert-manager edits it in place. That
// rule now looks like one that was added for a challenge. It stays a site because its namespace has the host in the
// served output, and no other object explains why.
func SeparateChallenges(served model.Owners, rendered, waiting, held []*parse.Declaration) {
	asParsed := slices.Clone(rendered)
	names := sync.OnceValue(func() siteNames { return siteNamesOf(asParsed) })
	for _, group := range [][]*parse.Declaration{rendered, waiting, held} {
		for at, d := range group {
			group[at] = d.WithChallengesApart(func(rule parse.Rule) bool {
				isOwned := served.Hosts[rule.Site.Host] == model.IngressesOf(d.Namespace)
				return isOwned && (rule.ServesWithoutPaths() || protectsHost(d, rule)) && names().addUnlessExplained(d, rule)
			})
		}
	}
}

// protectsHost reports whether a rule may protect all paths of its host, including those of other objects. An object
// that was created with only challenges has never done so.
func protectsHost(d *parse.Declaration, rule parse.Rule) bool {
	isNewSolver := d.IsSolver && d.Generation <= 1
	return !isNewSolver && (len(rule.Snippets) > 0 || d.HostSources != "" || d.Client != nil || d.ClosesHosts)
}

// siteNames has the hosts that the namespaces serve with rules of Ingresses, and with redirects from or to "www.".
type siteNames struct {
	rules   map[namespaceHost][]model.Object
	aliases sets.Set[namespaceHost]
}

func siteNamesOf(rendered []*parse.Declaration) siteNames {
	names := siteNames{rules: map[namespaceHost][]model.Object{}, aliases: sets.New[namespaceHost]()}
	for _, d := range rendered {
		for _, rule := range d.Rules {
			if !rule.ListsOnlyChallenges && !d.Canary {
				names.add(d, rule.Site.Host)
			}
		}
	}
	return names
}

func (n siteNames) add(d *parse.Declaration, host string) {
	key := namespaceHost{d.Namespace, host}
	n.rules[key] = append(n.rules[key], d.Object)
	if d.RedirectsWWW {
		n.aliases.Insert(namespaceHost{d.Namespace, wwwAliasOf(host)})
	}
}

// addUnlessExplained adds the rule's host and returns true, unless it only redirects, or d is the solver of another object's
// site. If d may protect the whole host, the doubt is resolved in favor of that protection.
func (n siteNames) addUnlessExplained(d *parse.Declaration, rule parse.Rule) bool {
	host := rule.Site.Host
	key := namespaceHost{d.Namespace, host}
	onlyRedirects := len(n.rules[key]) == 0 && n.aliases.Has(key)
	isSolver := len(n.rules[key]) > 0 && !slices.Contains(n.rules[key], d.Object) && !protectsHost(d, rule)
	if onlyRedirects || isSolver {
		return false
	}

	n.add(d, host)
	return true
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
			switch host := rule.Site.Host; {
			case strings.HasPrefix(host, "*") && h.Site(rule.Site) == nil:
				problems.Report(rule.From, model.ReasonHostMissing, "an ACME challenge is for one host, and not for %s; name that host", host)
			case strings.HasPrefix(host, "*"), h.ownerByRule(host).Namespace != "":
				h.admitOrReport(m, rule, problems)
			case host != "":
				h.admitOnUnownedHost(m, rule, wildcards(), problems)
			}

			for _, draft := range m.Admitted[before:] {
				h.addChallenge(draft)
			}
		}
	}
}

// admitOnUnownedHost admits the challenges for a host that no namespace names, or reports why not.
func (h *Hosts) admitOnUnownedHost(m *Member, rule parse.Rule, wildcards wildcardIndex, problems model.Problems) {
	site := rule.Site
	c := claim{Rule: rule, member: m}
	if h.competes(c) {
		if wildcard := wildcards.above(c.bid()); wildcard != "" {
			h.barredChallenges[m.attemptAt(site.Host)] = wildcard
			problems.Add(overlapProblem(rule.From, site.Host, describe(wildcard, wildcards.owners[wildcard])))
			return
		}
		if name := h.earlierObstacleOfNamespace(c, wildcards); name != "" {
			h.barredChallenges[m.attemptAt(site.Host)] = name
			problems.Add(refusalProblem(rule.From, site.Host))
			return
		}
	}

	isThroughTenantListener := rule.Tenant != ""
	isOfOtherKind := !site.IsTable() && h.ownerByRule(site.Host) == model.AnyRoutes
	isStrangerToTenant := c.namespace() != m.Namespace && !h.isGuest(m.Namespace, site)
	assigned := cmp.Or(h.assignedOwner(site.Host), m.Namespace)
	isReserved := h.options.IsShared(site.Host) && assigned != m.Namespace && h.GatewayNamespaceOf(site) != m.Namespace
	switch {
	case isThroughTenantListener && !h.isListening(rule.Tenant, site):
		problems.Add(h.takenFromListener(rule))
	case isOfOtherKind, isStrangerToTenant, isReserved, !h.mayOwn(c.namespace(), site):
		problems.Add(h.Taken(rule.From, site))
	default:
		m.HasHost = true
		for at := range rule.Drafts {
			m.Admitted = append(m.Admitted, &rule.Drafts[at])
		}
	}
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
