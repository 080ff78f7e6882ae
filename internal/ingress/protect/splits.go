package protect

import (
	"slices"

	"github.com/holdfast-project/holdfast/internal/ingress/model"
)

// protectSplits guards or removes the canaries and standbys that lead around a protection. Guards are keyed by a route's
// main Service, so they would miss a protected Service that is also reached through a split.
//
// For example, a host's protected /admin leads to the Service admin, and its open / to web, with a canary to admin. web then
// counts as protected, so that / gets a guard. If / also rewrites paths, a guard is not enough, and the canary is removed.
func (p *protector) protectSplits() {
	// mainServices maps each Service to the main Services of the protected routes that lead to it. Two are enough to find one that
	// differs from any given Service.
	mainServices := map[model.Object][]model.Object{}
	add := func(service, own model.Object) {
		if len(mainServices[service]) < 2 && !slices.Contains(mainServices[service], own) {
			mainServices[service] = append(mainServices[service], own)
		}
	}
	for service := range p.services {
		add(service, service)
	}
	fleet := model.Fleet{Sites: p.hosts.Sites()}
	for r := range fleet.Routes {
		for _, split := range r.Action.Splits {
			if p.isProtected(r) {
				add(split.Backend.Service, r.Service())
				p.services[split.Backend.Service] = true
			}
		}
	}

	for _, each := range fleet.Sites {
		for _, r := range each.WithSnippets() {
			r.Action.Splits = slices.DeleteFunc(r.Action.Splits, func(split model.Split) bool {
				reachesProtected := slices.ContainsFunc(mainServices[split.Backend.Service], func(own model.Object) bool { return own != r.Service() })
				if p.opensDetour(each, r, split.Backend.Service, reachesProtected) {
					p.problems.Add(split.Ignored("a rewrite or a regular expression could lead around a protection of its Service; give it a Service of its own"))
					return true
				}
				if reachesProtected {
					p.services[r.Service()] = true
				}
				return false
			})
		}
	}
}

// opensDetour reports whether a split must be removed, because a rewrite or an expression could bypass a guard. reachesProtected is
// true if a protected route with another main Service also leads to the split's Service.
func (p *protector) opensDetour(each *model.Site, r *model.Route, service model.Object, reachesProtected bool) bool {
	s := p.sites[each]
	if s == nil || len(s.rewritten)+len(s.patterns) == 0 {
		return false
	}
	evades := func(open, protected *model.Route) bool {
		return p.isProtected(protected) && (open.Traffic.Rewrite != nil || len(s.patterns[protected.Service()]) > 0)
	}
	return slices.ContainsFunc(s.WithSnippets(), func(other *model.Route) bool {
		if other.Rank == r.Rank || other.From.Namespace != r.From.Namespace || other.Service() == r.Service() {
			return false
		}
		routeEvades := reachesProtected && evades(r, other)
		otherEvades := other.Service() == service && evades(other, r)
		return routeEvades || otherEvades
	})
}
