package protect

import (
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/routes/model"
)

// An alias gets a copy of its host's routes once they are closed, guarded and ordered. It therefore refuses what the host
// refuses, whichever object or rule is the cause. To the later stages and to the readers of an output, it is an ordinary host.

// copyToAliases gives each alias the routes of its host, and the protected paths that they look up.
func (p *protector) copyToAliases() {
	var wildcards []*model.Site
	for _, s := range p.hosts.Sites() {
		if strings.HasPrefix(s.Name.Host, "*.") && len(s.ProtectedPaths)+len(s.ProtectedMatches) > 0 {
			wildcards = append(wildcards, s)
		}
	}

	for _, host := range p.hosts.Sites() {
		for _, name := range host.Aliases {
			alias := p.siteFor(model.HostSite(name))
			p.confineAliasChallenges(host, alias)
			copySite(host, alias)
			for _, wildcard := range wildcards {
				if wildcard != host && wildcard.Name.Covers(host.Name.Host) && !wildcard.Name.Covers(name) {
					p.copyFromWildcard(wildcard, alias)
				}
			}
		}
	}
}

// confineAliasChallenges narrows the alias's own ACME routes to their challenges if the host has a protection or a snippet.
// They were restricted without the host's routes, so a request for .../TOKEN/shell.php would skip its server-snippet.
func (p *protector) confineAliasChallenges(host *model.Site, alias *site) {
	isRestricted := func(r *model.Route) bool { return r.Path.Snippet != nil || p.mayDeny(r) }
	if len(alias.Routes) == 0 || !slices.ContainsFunc(host.Routes, isRestricted) {
		return
	}

	for _, r := range alias.Routes {
		if r.Path.Challenge() == "" {
			continue
		}

		for _, exact := range p.closeExceptChallenge(alias, r) {
			alias.add(exact)
		}
	}
}

// copySite adds the routes of a host to its alias. The alias's own ACME challenges come first.
func copySite(host *model.Site, alias *site) {
	for _, r := range host.Routes {
		copied := *r
		copied.Site = alias.Name
		if alias.byKey[copied.Key()] == nil {
			alias.Routes = append(alias.Routes, &copied)
		}
	}

	alias.Shared = host.Shared
	alias.ProtectedPaths = append(alias.ProtectedPaths, host.ProtectedPaths...)
	alias.ProtectedMatches = append(alias.ProtectedMatches, host.ProtectedMatches...)
}

// copyFromWildcard copies the protected paths of a wildcard above the host, because their rows match only the names below
// that wildcard. For example, *.x.org protects /admin, so a.x.org refuses that path, and so must its alias a.y.org.
func (p *protector) copyFromWildcard(wildcard *model.Site, alias *site) {
	services := sets.New[model.Object]()
	for _, r := range alias.Routes {
		services.Insert(r.Service())
	}

	withoutRoom := sets.New[model.Object]()
	reserve := func(m model.ProtectedMatch) (isCopied bool) {
		if !services.Has(m.Service) {
			return false
		}

		fits := p.reserveUncounted(alias, &protectedPath{ProtectedMatch: m})
		if !fits {
			withoutRoom.Insert(m.Service)
		}
		return fits
	}
	for _, path := range wildcard.ProtectedPaths {
		if reserve(path.ProtectedMatch) {
			alias.ProtectedPaths = append(alias.ProtectedPaths, path)
		}
	}

	for _, match := range wildcard.ProtectedMatches {
		if reserve(match) {
			alias.ProtectedMatches = append(alias.ProtectedMatches, match)
		}
	}

	bypasses := func(r *model.Route) bool { return withoutRoom.Has(r.Service()) }
	if slices.ContainsFunc(alias.Routes, bypasses) {
		p.problems.Add(p.hosts.ServerAlias(alias.Name.Host).Member.AliasProblem(
			"some paths of the alias %s get 403, because a wildcard above its host protects too many paths of their Service; add a rule for that name", alias.Name.Host))
	}
	for _, r := range alias.Routes {
		if bypasses(r) {
			closeRoute(r)
		}
	}
}

// withAliases returns the bytes of a row of the site, and of its copies.
func (s *site) withAliases(rowBytes int) int {
	total := rowBytes
	for _, name := range s.Aliases {
		total += rowBytes + len(name)
	}
	return total
}
