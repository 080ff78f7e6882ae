package admit

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/routes/model"
)

// namesExclusiveWildcard reports whether a claim is for a wildcard that keeps other namespaces out, unless its history
// makes it a catch-all. A route without hostnames names no wildcard, or one forgetful route would lock out all teams.
func (h *Hosts) namesExclusiveWildcard(c claim) bool {
	namesNoHost := c.Site.Hostname == model.AnyHost && c.Tenant == ""
	if !strings.HasPrefix(c.Claim(), "*.") || namesNoHost {
		return false
	}

	isBesideGateway := c.member.Kind != model.KindTLSRoute && h.GatewayNamespaceOf(c.Site) == c.namespace()
	return !isBesideGateway && !h.isArranged(c.Claim()) && !h.options.Tenants.HostlessNamespaces.Has(c.namespace())
}

// wildcardIndex relates the owned names to the results of namesExclusiveWildcard.
type wildcardIndex struct {
	*Hosts
	owners map[string]model.Owner
	// isCatchAll is model.Owners.IsCatchAll.
	isCatchAll map[string]bool
	// ownedBelow has the owned names below each such wildcard, at any depth. It omits those that the operator has arranged.
	ownedBelow map[string][]string
}

func (h *Hosts) indexWildcards(members []*Member, owners map[string]model.Owner) wildcardIndex {
	w := wildcardIndex{Hosts: h, owners: owners, ownedBelow: map[string][]string{}}
	var owned []string
	for _, c := range h.claims {
		if h.namesExclusiveWildcard(c) {
			w.ownedBelow[c.Claim()] = nil
			if owners[c.Claim()].Namespace == c.namespace() {
				owned = append(owned, c.Claim())
			}
		}
	}

	for _, m := range members {
		for _, host := range m.DetachedHosts {
			if _, isKnown := h.served.IsCatchAll[host]; isKnown && owners[host].Namespace == m.Namespace {
				owned = append(owned, host)
			}
		}
	}

	if h.served.Stay {
		owned = slices.AppendSeq(owned, maps.Keys(h.served.IsCatchAll))
	}

	if len(w.ownedBelow)+len(owned) == 0 {
		return w // avoids building the wildcards of all hosts
	}

	for name := range owners {
		for _, wildcard := range model.Covering(name)[1:] {
			if below, isNamed := w.ownedBelow[wildcard]; isNamed && !h.isArranged(name) {
				w.ownedBelow[wildcard] = append(below, name)
			}
		}
	}

	// A wildcard's first output decides. A catch-all must stay one, so that its only foreign host can be reinstalled.
	// Any other must stay exclusive, so that one guest's host does not open it to all namespaces.
	w.isCatchAll = map[string]bool{}
	for _, wildcard := range owned {
		if _, isDone := w.isCatchAll[wildcard]; isDone {
			continue
		}

		isCatchAll, isKnown := h.served.IsCatchAll[wildcard]
		if !isKnown || h.served.Hosts[wildcard].Namespace != owners[wildcard].Namespace {
			isCatchAll = w.foreignBelow(bid{owners[wildcard], wildcard}, model.Owner{}) != ""
		}
		w.isCatchAll[wildcard] = isCatchAll
	}
	return w
}

func (w wildcardIndex) isExclusive(wildcard string) bool {
	isCatchAll, isNamed := w.isCatchAll[wildcard]
	return isNamed && !isCatchAll
}

// matches reports whether a wildcard would get the requests for a name below it. That of an Ingress matches only one label.
func (w wildcardIndex) matches(wildcard bid, name string) bool {
	if wildcard.owner.ByRoutes {
		return !w.isRefused(wildcard.owner.Namespace, name)
	}
	return !wildcard.owner.IsZero() && wildcard.host == model.WildcardOf(name)
}

// overlapping returns a name of another namespace that a bid would newly overlap, or "".
func (w wildcardIndex) overlapping(b bid, isExclusive bool) string {
	owner := w.owners[b.host]
	if owner.Namespace == "" {
		if wildcard := w.above(b); wildcard != "" || !isExclusive {
			return wildcard
		}
		return w.foreignBelow(b, model.Owner{})
	}

	switch {
	case !w.widens(b):
		return ""
	case owner.Namespace != b.owner.Namespace:
		return b.host
	}
	return w.foreignBelow(b, w.served.Hosts[b.host])
}

// widens reports whether a bid is a route's, for a wildcard that Ingresses have served. It would gain the deeper names.
func (w wildcardIndex) widens(b bid) bool {
	return b.owner.ByRoutes && !w.served.Hosts[b.host].ByRoutes
}

// above returns the wildcard that gets the requests for a bid's host, if it keeps the bidder out, and otherwise "".
func (w wildcardIndex) above(b bid) string {
	if len(w.isCatchAll) == 0 {
		return "" // avoids building the wildcards
	}

	for _, wildcard := range model.Covering(b.host)[1:] {
		owner := w.owners[wildcard]
		if owner.Namespace == "" || !w.matches(bid{owner, wildcard}, b.host) {
			continue
		}
		if owner.Namespace != b.owner.Namespace && w.isExclusive(wildcard) {
			return wildcard
		}
		break
	}
	return ""
}

// allForeignBelow returns the other namespaces' names that a wildcard matches. It skips those that the wildcard has matched
// for its previous owner, which may be nobody, or for the same namespace before a reinstall.
func (w wildcardIndex) allForeignBelow(wildcard bid, previous model.Owner) (names []string) {
	for _, name := range w.ownedBelow[wildcard.host] {
		earlier := w.earlierAbove(name)
		returns := earlier.Namespace == wildcard.owner.Namespace && model.Covers(earlier.Wildcard, wildcard.host)
		if w.matchesForeign(wildcard, name) && !returns && !w.matches(bid{previous, wildcard.host}, name) {
			names = append(names, name)
		}
	}
	return names
}

func (w wildcardIndex) matchesForeign(wildcard bid, name string) bool {
	return w.owners[name] != model.AnyRoutes && w.owners[name].Namespace != wildcard.owner.Namespace && w.matches(wildcard, name)
}

// earlierAbove returns the entry of the served output for a guest's name, unless that name has changed hands since.
func (w wildcardIndex) earlierAbove(name string) model.OwnedWildcard {
	if w.served.Hosts[name].Namespace != w.owners[name].Namespace {
		return model.OwnedWildcard{}
	}
	return w.served.Above[name]
}

// aboveGuests returns model.Owners.Above. Of several wildcards, it has the broadest.
func (w wildcardIndex) aboveGuests() map[string]model.OwnedWildcard {
	above := map[string]model.OwnedWildcard{}
	for name := range w.served.Above {
		if earlier := w.earlierAbove(name); earlier.Namespace != "" {
			above[name] = earlier
		}
	}

	narrowestFirst := func(a, b string) int { return cmp.Or(len(b)-len(a), strings.Compare(a, b)) }
	for _, wildcard := range slices.SortedFunc(maps.Keys(w.isCatchAll), narrowestFirst) {
		owner := w.owners[wildcard]
		for _, name := range w.ownedBelow[wildcard] {
			hasBroader := above[name].Namespace == owner.Namespace && model.Covers(above[name].Wildcard, wildcard)
			if w.isExclusive(wildcard) && w.matchesForeign(bid{owner, wildcard}, name) && !hasBroader {
				above[name] = model.OwnedWildcard{Namespace: owner.Namespace, Wildcard: wildcard}
			}
		}
	}
	return above
}

// foreignBelow returns the first, alphabetically, of allForeignBelow, or "".
func (w wildcardIndex) foreignBelow(wildcard bid, previous model.Owner) string {
	return firstOf(w.allForeignBelow(wildcard, previous))
}

func firstOf(names []string) string {
	if len(names) == 0 {
		return ""
	}
	return slices.Min(names)
}

// mayOverlap reports whether the operator now allows a host beside the name for which it was refused. The deletion of
// that name allows nothing.
func (w wildcardIndex) mayOverlap(host, obstacle string, isExclusive bool) bool {
	switch {
	case obstacle == host:
		return false
	case model.Covers(obstacle, host):
		return w.owners[obstacle].Namespace != "" && !w.isExclusive(obstacle)
	}
	return !isExclusive || w.isArranged(obstacle)
}

// reportExceptions tells the owner of a wildcard that its history has made it a catch-all, or that a guest has a host below it.
func (w wildcardIndex) reportExceptions(problems model.Problems) {
	reported := sets.New[string]()
	for _, c := range w.claims {
		wildcard := c.Claim()
		isCatchAll, isNamed := w.isCatchAll[wildcard]
		if !isNamed || !c.isRendered || w.owners[wildcard] != c.bid().owner || reported.Has(wildcard) {
			continue
		}
		reported.Insert(wildcard)

		const (
			open = "host %s has been served above %s, so any namespace can take the hosts below it; if that is intended, ask the operator to add " +
				"this namespace to spec.ingress.tenants.hostlessNamespaces, and otherwise to add the wildcard to spec.ingress.tenants.hostOwners"
			lost = "host %s does not get the requests for %s; if that is intended, ask the operator to assign that host with spec.ingress.tenants.hostOwners"
		)
		switch host := w.lostHost(c.bid()); {
		case isCatchAll:
			problems.Add(model.NewProblem(c.From, model.ReasonHostTaken, open, wildcard, describe(host, w.owners[host])).AsDifference().AsDependent())
		case host != "":
			problems.Add(model.NewProblem(c.From, model.ReasonHostTaken, lost, wildcard, describe(host, w.owners[host])).AsDifference().AsDependent())
		}
	}
}

// lostHost returns the first of the other namespaces' names that a wildcard matches, or "". An Ingress also loses the hosts
// for which a Gateway has only a redirect.
func (w wildcardIndex) lostHost(wildcard bid) string {
	return firstOf(slices.DeleteFunc(slices.Clone(w.ownedBelow[wildcard.host]), func(name string) bool {
		isRedirected := w.owners[name] == model.AnyRoutes && !wildcard.owner.ByRoutes && w.matches(wildcard, name)
		return !isRedirected && !w.matchesForeign(wildcard, name)
	}))
}

// describe names a host of another namespace in a message, for the operator only.
func describe(host string, owner model.Owner) model.Private {
	const unnamed = "a host or wildcard of another namespace"
	if owner.Namespace == "" {
		return model.Private{Text: unnamed}
	}
	return model.Private{Namespace: owner.Namespace, Text: host + " of namespace " + owner.Namespace, Substitute: unnamed}
}
