package admit

import (
	"maps"
	"slices"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/parse"
)

// Below returns the hosts that match a wildcard and have a site, in the order of Sites.
func (h *Hosts) Below(wildcard string) []string { return h.below[wildcard] }

// OwnedBelow is Below for the hosts that one namespace serves with Ingresses.
func (h *Hosts) OwnedBelow(namespace, wildcard string) []string {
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
		i := h.oldest[wildcard]
		if i.Member == nil || !i.Served || h.assignedOwner(wildcard) != "" {
			continue
		}

		for _, host := range slices.Backward(h.below[wildcard]) {
			site := h.sites[host]
			arrangedByOperator := h.options.HostOwners[host] != "" || h.options.IsShared(host)
			owner := site.Owner.Namespace
			if site.Owner == model.AnyRoutes && h.oldest[host].Member != nil {
				owner = h.oldest[host].Namespace
			}
			if owner == "" || owner == i.Namespace || arrangedByOperator || h.reaches(i, site) {
				continue
			}

			lost := model.Private{
				Namespace:  owner,
				Text:       host + ", which belongs to namespace " + owner,
				Substitute: "a host of another namespace",
			}
			field := "spec.rules"
			if i.Kind == model.KindListenerSet {
				field = "spec.listeners"
			}

			problem := model.NewProblem(i.At(field), model.ReasonHostTaken,
				"host %s does not get the requests for %s; "+
					"to reserve the domain, ask the operator to add the wildcard to spec.ingress.tenants.hostOwners",
				wildcard, lost)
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
