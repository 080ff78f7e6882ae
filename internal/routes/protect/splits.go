package protect

import (
	"slices"

	"github.com/holdfast-project/holdfast/internal/routes/model"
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
	mains := p.protectSplitServices()
	for _, host := range p.hosts.Sites() {
		for _, r := range host.WithSnippets() {
			r.Action.Splits = slices.DeleteFunc(r.Action.Splits, func(split model.Split) bool {
				reachesProtected := mains.hasOtherThan(split.Backend.Service, r.Service())
				if p.isUnguardableSplit(host, r, split.Backend.Service, reachesProtected) {
					p.problems.Add(split.Ignored("a rewrite or a regular expression could lead around a protection of its Service; " +
						"give it a Service of its own"))
					return true
				}
				if reachesProtected {
					p.protectedServices.addSplit(r.Service())
				}
				return false
			})
		}
	}
}

// protectSplitServices requires guards for the Services that protected routes split to. It returns the main Services
// of all protected Services.
func (p *protector) protectSplitServices() mainServices {
	mains := mainServices{}
	for service := range p.protectedServices {
		mains.add(service, service)
	}

	fleet := model.Fleet{Sites: p.hosts.Sites()}
	for r := range fleet.Routes {
		for _, split := range r.Action.Splits {
			if p.mayDeny(r) {
				mains.add(split.Backend.Service, r.Service())
				p.protectedServices.addSplit(split.Backend.Service)
			}
		}
	}
	return mains
}

// mainServices maps a Service to the main Services of the protected routes that lead to it, directly or through a split.
type mainServices map[model.Object][]model.Object

func (m mainServices) add(service, main model.Object) {
	const maxEntries = 2 // enough for hasOtherThan
	if len(m[service]) < maxEntries && !slices.Contains(m[service], main) {
		m[service] = append(m[service], main)
	}
}

func (m mainServices) hasOtherThan(service, main model.Object) bool {
	return slices.ContainsFunc(m[service], func(each model.Object) bool { return each != main })
}

// isUnguardableSplit reports whether a split must be removed, because a rewrite or an expression could bypass a guard. reachesProtected is
// true if a protected route with another main Service also leads to the split's Service.
func (p *protector) isUnguardableSplit(host *model.Site, r *model.Route, splitService model.Object, reachesProtected bool) bool {
	s := p.sites[host]
	if s == nil {
		return false // nothing is protected here
	}
	return slices.ContainsFunc(s.WithSnippets(), func(other *model.Route) bool {
		isSibling := other.Rank != r.Rank && other.From.Namespace == r.From.Namespace
		if !isSibling || other.Service() == r.Service() {
			return false
		}

		splitBypassesOther := reachesProtected && p.canBypassGuard(r, other)
		otherBypassesSplit := other.Service() == splitService && p.canBypassGuard(other, r)
		return splitBypassesOther || otherBypassesSplit
	})
}

// canBypassGuard reports whether requests on the route from could reach the protected paths of the route to, despite a guard.
func (p *protector) canBypassGuard(from, to *model.Route) bool {
	rewritesPaths := from.Traffic.Rewrite != nil
	return p.mayDeny(to) && (rewritesPaths || slices.ContainsFunc(p.siblings.paths[to.Service()][to.Site.Host], (*protectedPath).isPattern))
}
