package admit

import (
	"maps"
	"slices"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/parse"
)

// Below returns the hosts that match a wildcard and have a site, in the order of Sites.
func (h *Hosts) Below(wildcard string) []string { return h.below[wildcard] }

// ListenersWithoutSite returns the sorted hosts that have an HTTPS listener of a Gateway, but that Below omits because no
// rule names them. The key is their wildcard. Hosts whose requests go to an Ingress are not included.
func (h *Hosts) ListenersWithoutSite() map[string][]string {
	byWildcard := map[string][]string{}
	for l := range h.gateways.Listeners {
		wildcard := model.WildcardOf(l.Host)
		if l.Scheme == model.HTTPS && wildcard != l.Host && h.sites[l.Host] == nil && !h.BelongsToIngresses(l.Host) {
			byWildcard[wildcard] = append(byWildcard[wildcard], l.Host)
		}
	}

	for _, hosts := range byWildcard {
		slices.Sort(hosts)
	}
	return byWildcard
}

// OwnedBelow is Below for the hosts that one namespace serves with Ingresses.
func (h *Hosts) OwnedBelow(namespace, wildcard string) []string {
	// Group the hosts by owner on first use, so that each further namespace needs only a lookup.
	if len(h.below[wildcard]) > 0 && h.belowByOwner[wildcard] == nil {
		byOwner := map[model.Owner][]string{}
		for _, host := range h.below[wildcard] {
			owner := h.sites[host].Owner
			byOwner[owner] = append(byOwner[owner], host)
		}
		h.belowByOwner[wildcard] = byOwner
	}
	return h.belowByOwner[wildcard][model.IngressesOf(namespace)]
}

// ReportWildcardExceptions tells the owner of a wildcard that other namespaces have taken hosts below it, unless the
// operator has arranged that.
func (h *Hosts) ReportWildcardExceptions(problems model.Problems) {
	for _, wildcard := range slices.Sorted(maps.Keys(h.below)) {
		wildcardOwner := h.oldest[wildcard]
		if wildcardOwner.Member == nil || !wildcardOwner.Served || h.assignedOwner(wildcard) != "" {
			continue
		}

		for _, host := range slices.Backward(h.below[wildcard]) {
			site := h.sites[host]
			arrangedByOperator := h.options.HostOwners[host] != "" || h.options.IsShared(host)
			hostNamespace := site.Owner.Namespace
			// model.AnyRoutes has no namespace, so name that of the oldest object with a rule for the host.
			if site.Owner == model.AnyRoutes && h.oldest[host].Member != nil {
				hostNamespace = h.oldest[host].Namespace
			}

			isOfOtherNamespace := hostNamespace != "" && hostNamespace != wildcardOwner.Namespace
			if !isOfOtherNamespace || arrangedByOperator || h.reaches(wildcardOwner, site) {
				continue
			}

			lostHost := model.Private{
				Namespace:  hostNamespace,
				Text:       host + ", which belongs to namespace " + hostNamespace,
				Substitute: "a host of another namespace",
			}
			field := "spec.rules"
			if wildcardOwner.Kind == model.KindListenerSet {
				field = "spec.listeners"
			}

			problem := model.NewProblem(wildcardOwner.At(field), model.ReasonHostTaken,
				"host %s does not get the requests for %s; "+
					"to reserve the domain, ask the operator to add the wildcard to spec.ingress.tenants.hostOwners",
				wildcard, lostHost)
			problems.Add(problem.AsDifference())
		}
	}
}

// reaches reports whether a wildcard of routes still gets the requests that a host below it does not match.
func (h *Hosts) reaches(wildcard claimant, below *model.Site) bool {
	if !wildcard.owner.ByRoutes || !below.Owner.ByRoutes {
		return false
	}
	isOfGateway := func(rule parse.Rule) bool { return h.GatewayNamespaceOf(rule.Site) == wildcard.Namespace }
	return below.Owner == model.AnyRoutes || slices.ContainsFunc(wildcard.Rules, isOfGateway)
}
