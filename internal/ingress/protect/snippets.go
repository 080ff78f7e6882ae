package protect

import (
	"cmp"
	"slices"
	"strings"

	"github.com/holdfast-project/holdfast/internal/ingress/model"
	"github.com/holdfast-project/holdfast/internal/ingress/parse"
	"github.com/holdfast-project/holdfast/internal/ingress/rows"
	"github.com/holdfast-project/holdfast/internal/ingress/urlpath"
)

// maxSnippetSteps bounds the backtracking for one request among the snippets of one namespace on one host. Each route
// counts as at least minSnippetSteps, which bounds their number.
const maxSnippetSteps, minSnippetSteps = 1_000_000, 2000

// protectSnippets records the source lists, rewrite targets and refusals of snippets that affect other Ingresses of the
// host.
func (c closer) protectSnippets(rule parse.Rule, protected bool) {
	if len(rule.Snippets) == 0 && c.revision.HostSources == "" {
		return
	}
	s := c.siteFor(rule.Host)
	if s.Host != rule.Host {
		if protected {
			c.overflow(s, model.Prefix("/"))
		}
		return
	}
	if namespace := c.revision.Namespace; c.revision.HostSources != "" && !rule.Implicit {
		s.hostSources[namespace] = cmp.Or(s.hostSources[namespace], c.revision)
	}

	served := c.ingresses[c.rank]
	isEnforced := served.Served && served.Refusals == c.revision.Refusals && served.Names(rule.Host)
	for at := 0; protected && at < len(rule.Snippets); at++ {
		claim := &rule.Snippets[at]
		for _, prefix := range claim.Targets {
			c.recordProtectedTarget(s, claim, prefix)
		}
		refusesForHost := claim.IsClosed() && claim.Path.Snippet.WholeHost
		if isEnforced || !refusesForHost {
			continue
		}
		if c.spend(s, claim.Path, 2*len(claim.Path.Expression.Pattern)) {
			c.sequence++
			s.pending = append(s.pending, &model.Route{From: claim.From, Host: s.Host, Path: claim.Path, Action: claim.Action, Rank: c.rank, Sequence: c.sequence})
		}
	}
}

// confineChallenges narrows the ACME routes that skip a snippet to the exact path of their challenge.
func (p *protector) confineChallenges(s *site) {
	for _, r := range s.Routes {
		if r.Path.Challenge() != "" && (r.HasSnippets || p.lacksHostSources(s, r)) {
			s.Routes = append(s.Routes, p.closeExceptChallenge(s, r)...)
		}
	}
}

// closeExceptChallenge closes a route. For a prefix that names a challenge, it returns an exact route to add to the site.
func (p *protector) closeExceptChallenge(s *site, r *model.Route) []*model.Route {
	exact := *r
	exact.Path = model.Path{Kind: model.Exact, Value: r.Path.Challenge(), Declared: r.Path.Declared}
	if exact.Key() == r.Key() {
		return nil
	}
	closeRoute(r)
	if exact.Path.Value == "" || exact.IsClosed() || p.siteFor(s.Host).byKey[exact.Key()] != nil {
		return nil
	}
	return []*model.Route{&exact}
}

func (p *protector) lacksHostSources(s *site, r *model.Route) bool {
	source := s.hostSources[r.From.Namespace]
	if source == nil || r.Rank < 0 {
		return false
	}
	return source.Object != r.From.Object && source.HostSources != p.ingresses[r.Rank].HostSources
}

// closeIfLacksHostSources closes a route that lacks the source list of its host's server-snippet.
func (p *protector) closeIfLacksHostSources(s *site, r *model.Route) {
	if !p.lacksHostSources(s, r) || r.IsClosed() || r.Path.Challenge() != "" {
		return
	}
	source := s.hostSources[r.From.Namespace]
	p.problems.Report(r.From, model.ReasonPathTaken,
		"host %s: requests get 403, because the server-snippet of %s has allow or deny for the whole host; copy those directives to the server-snippet of this Ingress", s.Host, source.Object)
	closeRoute(r)
}

// orderSnippets moves the routes of snippets among the ordered routes of a site: each directly before the route of
// its path, and those for the whole host where nginx would try them.
//
// For example, with the paths /api/v1 and /, and "location /api" in a server-snippet, the order is: the
// configuration-snippet of /api/v1, /api/v1 itself, the location, the configuration-snippet of /, and / itself.
// If a snippet's route exceeds maxSnippetSteps, it is left out, and the routes that would get its requests are closed.
func (p *protector) orderSnippets(s *site) {
	all := slices.Concat(s.Snippets, s.pending)
	if len(all) == 0 {
		return
	}
	s.Snippets = nil
	forHost, byPath := groupSnippets(all)
	guardRefusals(s, all)

	var ordered []*model.Route
	steps := map[string]int{}
	placed := map[model.Key]bool{}
	// place returns false if there is no room for the route.
	place := func(r *model.Route) bool {
		if placed[r.Key()] {
			return true
		}
		if !p.chargeSnippet(s, r, steps) {
			return false
		}
		placed[r.Key()] = true
		ordered = append(ordered, r)
		return true
	}

	// placeForHost places the remaining server-snippet routes, except for prefix locations that are shorter than length.
	// hostFits turns false once one of them finds no room. The later routes are then closed, because they would get its
	// requests.
	hostFits := true
	placeForHost := func(length int) {
		forHost = slices.DeleteFunc(forHost, func(r *model.Route) bool {
			isDue := r.Path.Snippet.PrefixBytes == 0 || r.Path.Snippet.PrefixBytes >= length
			if isDue && hostFits {
				hostFits = place(r)
			}
			return isDue
		})
	}
	if s.HasExpressions() {
		placeForHost(0)
	}
	for _, r := range s.Routes {
		// An exact path and a longer prefix win over a location with a prefix.
		if r.Path.Kind == model.Exact {
			placeForHost(urlpath.MaxBytes)
		} else {
			placeForHost(len(urlpath.Decode(strings.TrimSuffix(r.Path.Value, "/"))))
		}
		if !hostFits {
			ordered = append(ordered, p.closeExceptChallenge(s, r)...)
		}
		for _, rule := range byPath[r.From] {
			if r.IsClosed() {
				break
			}
			rule.Path.Expression = rule.Path.Expression.Within(rows.ExpressionOf(r.Path))
			p.guard(s, rule)
			rule.Access.Guard = cmp.Or(r.Access.Guard, rule.Access.Guard)
			if !place(rule) {
				closeRoute(r)
			}
		}
		ordered = append(ordered, r)
	}
	placeForHost(0)
	s.Routes = ordered
}

// chargeSnippet adds a route's matching cost to steps, which is keyed by namespace. If that would exceed a limit, it
// reports a problem and returns false.
func (p *protector) chargeSnippet(s *site, r *model.Route, steps map[string]int) bool {
	total := steps[r.From.Namespace] + max(r.Path.Expression.Steps, minSnippetSteps)
	if total > maxSnippetSteps || len(r.Path.Expression.Pattern) > rows.MaxScannedPathBytes {
		p.problems.Report(r.From, model.ReasonPathUnsupported, "host %s: requests get 403, because its snippets take too long to match; use fewer or simpler location and rewrite directives", s.Host)
		return false
	}
	steps[r.From.Namespace] = total
	return true
}

// groupSnippets separates the routes of server-snippets from those that belong to one path.
func groupSnippets(all []*model.Route) (forHost []*model.Route, byPath map[model.Origin][]*model.Route) {
	byPath = map[model.Origin][]*model.Route{}
	for _, r := range all {
		if r.Path.Snippet.WholeHost {
			forHost = append(forHost, r)
		} else {
			byPath[r.From] = append(byPath[r.From], r)
		}
	}
	return forHost, byPath
}

// guardRefusals rejects the spellings that nginx or the application could match against a refusal, although the router
// does not: /admin/..;/x against /admin, and /x;.php against \.php$. A shared site has no refusals.
func guardRefusals(s *site, snippets []*model.Route) {
	refusals := slices.DeleteFunc(slices.Clone(snippets), func(r *model.Route) bool { return !r.Path.Snippet.Refuses })
	hasPatterns := slices.ContainsFunc(refusals, func(r *model.Route) bool { return !r.Path.Snippet.Literal })
	for _, r := range s.Routes {
		if len(refusals) == 0 || r.IsClosed() {
			continue
		}
		g := cmp.Or(r.Access.Guard, &model.Guard{})
		g.Optional = false
		g.LiteralSeparators = g.LiteralSeparators || hasPatterns
		g.LiteralSegments = max(g.LiteralSegments, strings.Count(strings.TrimSuffix(r.Path.Value, "/"), "/"))
		if r.Path.Kind == model.Exact {
			g.LiteralSegments = strings.Count(r.Path.Value, "/")
		}
		r.Access.Guard = g
	}
}
