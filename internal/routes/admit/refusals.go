package admit

import (
	"cmp"
	"maps"
	"slices"
	"sync"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/parse"
)

// This file applies the rules 4 and 5 of doc.go, which keep a namespace from gaining a host that has no owner.

// claim is a host or wildcard that one revision of an object asks for.
type claim struct {
	*parse.Rule
	member *Member
	// isRendered is false for a pending revision. isAlias is true for a name of server-alias or from-to-www-redirect.
	isRendered, isAlias bool
	// isChallenge marks a result of challengesOf.
	isChallenge bool
}

// claimsOf returns the claims of the served and the pending revisions.
func claimsOf(members []*Member) []claim {
	all := make([]claim, 0, len(members))
	add := func(c claim) {
		if c.Claim() != "" {
			all = append(all, c)
		}
	}
	for _, m := range members {
		pending := m.pendingRules()
		for at := range pending {
			add(claim{Rule: &pending[at], member: m})
		}
		if !m.Served {
			continue
		}

		for _, name := range m.ServerAliases.Names {
			add(claim{Rule: &parse.Rule{Site: model.HostSite(name)}, member: m, isRendered: true, isAlias: true})
		}

		for at := range m.Rules {
			rule := &m.Rules[at]
			add(claim{Rule: rule, member: m, isRendered: true})
			if m.RedirectsWWW {
				add(claim{Rule: &parse.Rule{Site: model.HostSite(wwwAliasOf(rule.Site.Host))}, member: m, isRendered: true, isAlias: true})
			}
		}
	}
	return all
}

// challengesOf returns the served rules that have only challenges. They claim nothing, but their refusals last too.
// Otherwise a stranger's solver would wait until the host's owner reinstalls its site, and then obtain a certificate.
func challengesOf(members []*Member) (all []claim) {
	for _, m := range members {
		for _, rule := range m.Challenges {
			if m.Served && rule.Claim() != "" {
				all = append(all, claim{Rule: &rule, member: m, isRendered: true, isChallenge: true})
			}
		}
	}
	return all
}

func (c claim) namespace() string { return c.Claimant(c.member.Namespace) }

func (c claim) bid() bid { return bidOf(c.namespace(), c.Site) }

// canGain is false for the claims that only accompany a site, such as an error page.
func (c claim) canGain() bool {
	return c.isRendered && !c.isAlias && !c.KeepsOnly
}

func (m *Member) attemptAt(host string) model.Attempt {
	return model.Attempt{Object: model.Digest(m.Object.String(), string(m.Meta.UID)), Host: host}
}

// bid stands for all claims of one namespace and kind for a host.
type bid struct {
	owner model.Owner
	host  string
}

func bidOf(namespace string, site model.SiteName) bid {
	return bid{owner: model.Owner{Namespace: namespace, ByRoutes: site.IsTable()}, host: site.Host}
}

type namespaceHost struct{ namespace, host string }

// obstacle returns the host or wildcard of another namespace that bars a namespace from a site, or "".
func (h *Hosts) obstacle(namespace string, site model.SiteName) string {
	return cmp.Or(h.overlaps[bidOf(namespace, site)], h.refused[namespaceHost{namespace, site.Host}])
}

// isArranged reports whether the operator has assigned or shared a host.
func (h *Hosts) isArranged(host string) bool {
	return h.assignedOwner(host) != "" || h.options.IsShared(host)
}

// competes reports whether a claim needs to own its host, and the operator has left that open.
func (h *Hosts) competes(c claim) bool {
	return !h.isArranged(c.Claim()) && !h.isGuest(c.namespace(), c.Site)
}

// findObstacles fills h.overlaps and h.refused. It must follow keepOwners.
func (h *Hosts) findObstacles(members []*Member) {
	wildcards := h.indexWildcards(members, h.kept)
	overlaps := map[bid]string{}
	refused := map[namespaceHost]string{}
	allowed := sets.New[namespaceHost]()
	for _, c := range h.claims {
		host := c.Claim()
		isKept := h.kept[host].Namespace != ""
		isExclusive := h.namesExclusiveWildcard(c)
		if isKept && !isExclusive || !h.mayOwn(c.namespace(), c.Site) {
			continue
		}

		var overlapping, earlier string
		if isExclusive || h.competes(c) {
			overlapping = wildcards.overlapping(c.bid(), isExclusive)
			earlier = h.earlierObstacle(c.member, host)
		}

		staysRefused := earlier != "" && !wildcards.mayOverlap(host, earlier, isExclusive)
		switch key := (namespaceHost{c.namespace(), host}); {
		case overlapping != "":
			overlaps[c.bid()] = overlapping
		case staysRefused && isKept && wildcards.widens(c.bid()):
			overlaps[c.bid()] = earlier // only the route is barred, and not the namespace's Ingress
		case staysRefused && !isKept:
			refused[key] = earlier
		case c.canGain():
			allowed.Insert(key)
		}
	}

	// A new object gains the host for the refused objects of its namespace too.
	maps.DeleteFunc(refused, func(key namespaceHost, _ string) bool { return allowed.Has(key) })
	// A route that would take over the wildcard of its namespace's Ingress can overlap more than that Ingress did.
	maps.DeleteFunc(h.kept, func(host string, owner model.Owner) bool { return overlaps[bid{owner, host}] != "" })
	h.overlaps = overlaps
	h.refused = refused
}

// earlierObstacle returns the name for which an object was refused a host in the served output, or "".
func (h *Hosts) earlierObstacle(m *Member, host string) string {
	if len(h.served.Refused) == 0 {
		return "" // avoids the digest
	}
	return h.served.Refused[m.attemptAt(host)]
}

// onlyOperatorRemoves reports whether an obstacle is the claimed host itself, or a name below it. A wildcard above must not
// replace such an obstacle in a refusal, because tenants can turn it into a catch-all, which would end the refusal.
func (h *Hosts) onlyOperatorRemoves(obstacle string, c claim) bool {
	isBelow := obstacle != "" && model.Covers(c.Claim(), obstacle)
	return obstacle == c.Claim() || isBelow && h.namesExclusiveWildcard(c) && !h.isArranged(obstacle)
}

// obstacleOf returns the host or wildcard of another namespace that keeps a claim from its host now, or "".
func (h *Hosts) obstacleOf(c claim, wildcards wildcardIndex) string {
	host := c.Claim()
	if owner := wildcards.owners[host].Namespace; owner != "" && owner != c.namespace() && h.competes(c) {
		return host
	}

	name := h.obstacle(c.namespace(), c.Site)
	if c.isChallenge {
		return cmp.Or(h.obstacleOfChallenge(c, wildcards), name)
	}
	return name
}

// refusals returns model.Owners.Refused, given the index of the owners of this output.
//
// The entry of a rendered rule is part of its parse.Cost. Pending revisions are not charged, so the limits of their
// reserved hosts apply to their new entries. They also apply to the hosts that a detached route took from its listeners.
func (h *Hosts) refusals(members []*Member, wildcards wildcardIndex) map[model.Attempt]string {
	const entryBytes = 32
	refused := map[model.Attempt]string{}
	pendingBytes := 0
	bytesByNamespace := map[string]int{}
	spend := func(namespace, host, name string) (fits bool) {
		bytes := entryBytes + len(host) + len(name)
		if pendingBytes+bytes > maxPendingHostBytes || bytesByNamespace[namespace]+bytes > maxNamespacePendingHostBytes {
			return false
		}

		pendingBytes += bytes
		bytesByNamespace[namespace] += bytes
		return true
	}

	for _, c := range append(slices.Clip(h.claims), challengesOf(members)...) {
		host := c.Claim()
		name := h.obstacleOf(c, wildcards)
		if name == "" || c.KeepsOnly {
			continue // an error page must get its host back
		}

		earlier := h.earlierObstacle(c.member, host)
		if h.awaitsDeparture(c, name, wildcards) {
			continue
		}
		if name != host && h.onlyOperatorRemoves(earlier, c) {
			name = earlier
		}

		isUncharged := !c.isRendered && earlier == ""
		if isUncharged && (!c.member.Held || !spend(c.member.Namespace, host, name)) {
			continue
		}
		refused[c.member.attemptAt(host)] = name
	}

	// A refusal outlasts the absence of the object's Gateway, which may be uninstalled together with the host's owner.
	refusedHosts := sync.OnceValue(h.refusedHostsByObject)
	for _, m := range members {
		detached := slices.Concat(m.DetachedHosts, m.DetachedChallenges)
		if len(detached) == 0 {
			continue
		}

		for _, host := range refusedHosts()[m.attemptAt("").Object] {
			attempt, name := m.attemptAt(host), h.earlierObstacle(m, host)
			isNamed := slices.Contains(detached, host)
			if h.isArranged(host) || !isNamed && !mayReattach(m, host) {
				continue
			}
			if isNamed || spend(m.Namespace, host, name) {
				refused[attempt] = name
			}
		}
	}
	return refused
}

// mayReattach reports whether a detached route would take a host from a listener, if that listener returned.
func mayReattach(m *Member, host string) bool {
	covers := func(hostname string) bool { return model.Covers(hostname, host) }
	isClaimed := slices.ContainsFunc(m.Rules, func(r parse.Rule) bool { return r.Claim() == host })
	return !isClaimed && slices.ContainsFunc(m.DetachedHosts, covers)
}

// refusedHostsByObject returns the sorted hosts of the served refusals, by model.Attempt.Object.
func (h *Hosts) refusedHostsByObject() map[string][]string {
	byObject := map[string][]string{}
	for attempt := range h.served.Refused {
		byObject[attempt.Object] = append(byObject[attempt.Object], attempt.Host)
	}

	for _, hosts := range byObject {
		slices.Sort(hosts)
	}
	return byObject
}
