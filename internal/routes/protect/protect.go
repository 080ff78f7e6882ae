// Package protect keeps requests from going around a protection: through a shorter prefix, another spelling, a
// rewrite, or a revision that is not served.
//
// It only restricts. It adds closed routes, closes or guards existing ones, and orders the routes of each site. It
// never opens a path, and never changes where a route leads.
//
// Suppose that one Ingress protects /admin, and another serves / from the same Service. These are the bypasses:
//   - The protected Ingress is not served, so / gets its requests. close.go adds a closed route for /admin, and room.go
//     limits the space for such routes. Where one route is not enough, shadows.go closes the overlapping routes.
//   - A client sends /x/..;/admin, or a rewrite produces /admin. guard.go marks the routes on which HAProxy rejects that,
//     and rewrites.go records the paths that rewrites must not produce.
//   - A longer regular expression, such as /(.*)(/|$), is tried first. order.go moves /admin before it.
//
// snippets.go, snippetorder.go, splits.go and challenges.go handle the bypasses that involve snippets, traffic splits and ACME challenges.
// tables.go handles those that involve conditions and replaced prefixes, hidden.go those that involve hostnames, and
// tableorder.go those that involve the expressions of routes and gRPC.
package protect

import (
	"cmp"
	"math"

	"github.com/holdfast-project/holdfast/internal/routes/admit"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/parse"
)

type protector struct {
	ingresses       []*admit.Ingress
	hosts           *admit.Hosts
	problems        model.Problems
	serviceProtects func(model.Object) bool

	sites             map[*model.Site]*site
	protectedServices protectedServices
	// protectedDrafts has the protected paths of each Service.
	protectedDrafts map[model.Object][]protectedDraft
	budget          pendingBudget
	// hiddenBytes has the size of the rows that closeHidden has added, by namespace.
	hiddenBytes map[string]int
	// overriding has the namespaces in which an Ingress overrides a default protection.
	overriding map[string]bool
	// sequence numbers the added routes. It starts high, so that they sort after the declared routes of their Ingress.
	sequence int
}

// site adds the protected paths to a model.Site.
type site struct {
	*model.Site
	byKey map[model.Key]*model.Route
	// wasEmpty is true if the site had no routes before this stage.
	wasEmpty bool

	protected      protectedPaths
	rewrites       rewrites
	serverSnippets serverSnippets
	shadows        shadows
	overflows      overflows
	// hideable has the protected paths of a table, by namespace.
	hideable map[string][]hideablePath
	// unmatchable is nil unless closeUnmatchable has visited the site.
	unmatchable *unmatchable
}

// Apply restricts and orders the routes of all sites. serviceProtects reports whether a Service denies requests itself.
func Apply(ingresses []*admit.Ingress, hosts *admit.Hosts, serviceProtects func(model.Object) bool, problems model.Problems) {
	p := newProtector(ingresses, hosts, serviceProtects, problems)
	p.budget.room = p.divideRoom()

	// 1. Close the protected paths that no route of their own covers.
	for _, i := range ingresses {
		p.closeBypassesOf(i)
	}

	// 2. Restrict the other routes of each site.
	p.protectSplits()
	for _, each := range hosts.Sites() {
		s := cmp.Or(p.sites[each], &site{Site: each})
		p.closeCompetitors(s)
		p.confineChallenges(s) // an ACME route that skips a snippet serves only its exact path
		for _, r := range s.Routes {
			p.closeIfCovered(s, r)
			p.closeIfLacksHostSources(s, r)
			p.guard(s, r)
		}

		p.closeHidden(s)
		p.closeDetours(s)
		p.narrow(s)            // /app must not match a protected /apple
		p.reserveChallenges(s) // on a shared host, another namespace's / must not get the owner's ACME challenges
		s.listTargets()
		p.order(s)
		p.orderSnippets(s)
	}
}

func newProtector(ingresses []*admit.Ingress, hosts *admit.Hosts, serviceProtects func(model.Object) bool, problems model.Problems) *protector {
	overriding := map[string]bool{}
	for _, i := range ingresses {
		if i.Served && i.Inherited.Deviates {
			overriding[i.Namespace] = true
		}
	}
	return &protector{
		ingresses: ingresses, hosts: hosts, problems: problems, serviceProtects: serviceProtects, overriding: overriding,
		protectedDrafts: map[model.Object][]protectedDraft{}, hiddenBytes: map[string]int{},
		sites: map[*model.Site]*site{}, protectedServices: protectedServices{},
		budget: pendingBudget{spent: map[account]int{}}, sequence: math.MaxInt / 2,
	}
}

// siteFor returns the site that gets the requests for a host.
func (p *protector) siteFor(name model.SiteName) *site {
	found := p.hosts.SiteFor(name)
	if p.sites[found] == nil {
		s := &site{
			Site: found, wasEmpty: len(found.Routes) == 0, byKey: map[model.Key]*model.Route{},
			protected: newProtectedPaths(), rewrites: newRewrites(found), serverSnippets: newServerSnippets(),
			shadows: newShadows(), overflows: overflows{}, hideable: map[string][]hideablePath{},
		}
		for _, r := range found.Routes {
			s.byKey[r.Key()] = r
		}
		p.sites[found] = s
	}

	return p.sites[found]
}

// standsInFor reports whether s, the result of siteFor, gets the requests for a host that has no site of its own.
func (s *site) standsInFor(name model.SiteName) bool { return s.Name != name }

func (s *site) isOpenToSeveralNamespaces() bool { return s.Shared || s.Name == model.AnySite }

// protects reports whether a revision needs guards. A default protection counts only if another route of the namespace may
// lack it. For example, if the Ingress for /public turns off the default password, it must not open a way to /admin.
func (p *protector) protects(i *parse.Declaration) bool {
	defaultCanBeBypassed := i.Inherited.Kinds != 0 && p.overriding[i.Namespace]
	return i.Protects() || defaultCanBeBypassed
}

func (p *protector) isProtected(r *model.Route) bool {
	if r.IsClosed() {
		return true
	}
	return hasIngress(r) && p.protects(p.ingresses[r.Rank].Declaration)
}

// hasIngress reports whether r.Rank is an index into protector.ingresses. The fleet's default backend has no Ingress.
func hasIngress(r *model.Route) bool { return r.Rank >= 0 }

// closeRoute makes a route respond with 403. Its backend and its rows in the settings map stay in the output, unused, so
// that closing and reopening change only the route's own row.
func closeRoute(r *model.Route) {
	r.Action.Kind = model.Close
	r.Action.Splits = nil
	r.Access.Guard = nil
}
