package protect

import (
	"slices"

	"github.com/holdfast-project/holdfast/internal/ingress/model"
)

// protectSplits guards or removes the traffic splits (canaries and standby Services) that bypass a protection. Guards are
// keyed by a route's main Service, so they would miss a protected Service that is also reached through a split.
//
// For example, a host has these routes:
//
//	/admin   protected   Service admin
//	/        open        Service web, with a canary to Service admin
//
// web then counts as protected, so that / gets a guard. If / also rewrites paths, a guard is not enough, and the canary
// is removed.
func (p *protector) protectSplits() {
	// 1. Map each Service to the main Services of the protected routes that lead to it, directly or through a split. In the
	// example, admin maps to itself. Step 2 only looks for an entry that differs from one Service, so two entries are enough.
	// The keys of p.services are the Services of protected Ingresses. The splits of protected routes are added to them.
	mainServices := map[model.Object][]model.Object{}
	add := func(service, mainService model.Object) {
		if len(mainServices[service]) < 2 && !slices.Contains(mainServices[service], mainService) {
			mainServices[service] = append(mainServices[service], mainService)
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
				p.services.raise(split.Backend.Service, guardRequired)
			}
		}
	}

	// 2. Remove each split that a guard cannot make safe. If a remaining split reaches a protected Service, guard its route.
	for _, host := range fleet.Sites {
		for _, r := range host.WithSnippets() {
			r.Action.Splits = slices.DeleteFunc(r.Action.Splits, func(split model.Split) bool {
				reachesProtected := slices.ContainsFunc(mainServices[split.Backend.Service], func(mainService model.Object) bool { return mainService != r.Service() })
				if p.opensDetour(host, r, split.Backend.Service, reachesProtected) {
					p.problems.Add(split.Ignored("a rewrite or a regular expression could lead around a protection of its Service; give it a Service of its own"))
					return true
				}
				if reachesProtected {
					p.services.raise(r.Service(), guardRequired)
				}
				return false
			})
		}
	}
}

// opensDetour reports whether a split must be removed, because a rewrite or an expression could bypass a guard. reachesProtected is
// true if a protected route with another main Service also leads to the split's Service.
func (p *protector) opensDetour(host *model.Site, r *model.Route, splitService model.Object, reachesProtected bool) bool {
	// Without rewrites and protected expressions, guards are enough.
	s := p.sites[host]
	if s == nil || len(s.rewrites.services)+len(s.protected.patterns) == 0 {
		return false
	}
	// A guard is not enough if the open route rewrites paths, or if the protected paths are a regular expression.
	evades := func(open, protected *model.Route) bool {
		return p.isProtected(protected) && (open.Traffic.Rewrite != nil || len(s.protected.patterns[protected.Service()]) > 0)
	}
	return slices.ContainsFunc(s.WithSnippets(), func(other *model.Route) bool {
		// Compare only with routes of the same namespace that have another Ingress (Rank) and another main Service.
		if other.Rank == r.Rank || other.From.Namespace != r.From.Namespace || other.Service() == r.Service() {
			return false
		}
		// The bypass can go either way: r's split reaches a protected Service, or r is protected and the other route
		// reaches the split's Service directly.
		routeEvades := reachesProtected && evades(r, other)
		otherEvades := other.Service() == splitService && evades(other, r)
		return routeEvades || otherEvades
	})
}
