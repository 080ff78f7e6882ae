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

// Each return, rewrite or location directive of a snippet has its own route, except for a redirecting return in a
// configuration-snippet, which the route of the Ingress's path sends. A refusal is a snippet's route that responds with an
// error, as "location /admin { deny all; }" does. This file has three jobs:
//   - A server-snippet protects its whole host. protectSnippets records that, even for a revision that is not served, and
//     closeIfLacksHostSources closes the routes of other Ingresses that lack its allow and deny directives.
//   - ACME challenges skip snippets, so confineChallenges keeps their routes from serving anything else.
//   - orderSnippets puts the routes of snippets among the other routes of their site.

// maxSnippetSteps bounds the backtracking for one request among the snippets of one namespace on one host. Each route
// counts as at least minSnippetSteps, which bounds their number.
const maxSnippetSteps, minSnippetSteps = 1_000_000, 2000

// serverSnippets has the protections that server-snippets impose on a whole site.
type serverSnippets struct {
	// sources has, by namespace, the oldest revision that restricts client addresses.
	sources map[string]*parse.Ingress
	// pendingRefusals has the closed routes of revisions that are not served.
	pendingRefusals []*model.Route
}

func newServerSnippets() serverSnippets { return serverSnippets{sources: map[string]*parse.Ingress{}} }

// protectSnippets records the source lists, rewrite targets and refusals of snippets that affect other Ingresses of the
// host. protected says whether the revision has a protection. If not, only its source list is recorded.
func (c closer) protectSnippets(rule parse.Rule, protected bool) {
	if len(rule.Snippets) == 0 && c.revision.HostSources == "" {
		return
	}
	s := c.siteFor(rule.Host)
	if s.Host != rule.Host {
		// The host has no site of its own that could hold the refusals. For a pending revision, overflow closes the
		// namespace's routes on the site that gets the host's requests.
		if protected {
			c.overflow(s, model.Prefix("/"))
		}
		return
	}
	if namespace := c.revision.Namespace; c.revision.HostSources != "" && !rule.Implicit {
		s.serverSnippets.sources[namespace] = cmp.Or(s.serverSnippets.sources[namespace], c.revision)
	}
	if protected {
		c.protectDirectives(s, rule)
	}
}

// protectDirectives records the targets of a rule's rewrites. It also records the refusals of its server-snippet,
// unless the served revision already enforces them. orderSnippets later places them among the site's routes. For
// example, while an edit that adds "location /admin { deny all; }" is held, requests for /admin are already refused.
func (c closer) protectDirectives(s *site, rule parse.Rule) {
	// c.revision may be a pending revision of this Ingress. Refusals is a digest of the snippets.
	served := c.ingresses[c.rank]
	isEnforced := served.Served && served.Refusals == c.revision.Refusals && served.Names(rule.Host)
	for at := range rule.Snippets {
		claim := &rule.Snippets[at]
		for _, prefix := range claim.Targets {
			c.recordProtectedTarget(s, claim, prefix)
		}
		refusesForHost := claim.IsClosed() && claim.Path.Snippet.WholeHost
		if isEnforced || !refusesForHost {
			continue
		}
		// The rows of pending revisions have a size budget. If this one does not fit, the overlapping routes are closed instead.
		if c.spend(s, claim.Path, 2*len(claim.Path.Expression.Pattern)) {
			c.sequence++
			refusal := &model.Route{From: claim.From, Host: s.Host, Path: claim.Path, Action: claim.Action, Rank: c.rank, Sequence: c.sequence}
			s.serverSnippets.pendingRefusals = append(s.serverSnippets.pendingRefusals, refusal)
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

// closeExceptChallenge closes a route, unless it matches only the exact path of an ACME challenge. For a prefix that
// names a challenge, it returns an exact route that keeps the challenge reachable. The caller adds that to the site.
func (p *protector) closeExceptChallenge(s *site, r *model.Route) []*model.Route {
	exact := *r
	exact.Path = model.Path{Kind: model.Exact, Value: r.Path.Challenge(), Declared: r.Path.Declared}
	if exact.Key() == r.Key() {
		return nil
	}
	closeRoute(r)
	// Add no route if r names no challenge, if it was closed before this call, or if the exact path has a route.
	if exact.Path.Value == "" || exact.IsClosed() || p.siteFor(s.Host).byKey[exact.Key()] != nil {
		return nil
	}
	return []*model.Route{&exact}
}

// lacksHostSources reports whether another Ingress of the namespace has a source list for the whole host that r's Ingress
// does not repeat.
func (p *protector) lacksHostSources(s *site, r *model.Route) bool {
	source := s.serverSnippets.sources[r.From.Namespace]
	if source == nil || r.Rank < 0 { // a negative rank means that the route has no Ingress
		return false
	}
	return source.Object != r.From.Object && source.HostSources != p.ingresses[r.Rank].HostSources
}

// closeIfLacksHostSources closes a route that lacks the source list of its host's server-snippet.
func (p *protector) closeIfLacksHostSources(s *site, r *model.Route) {
	if !p.lacksHostSources(s, r) || r.IsClosed() || r.Path.Challenge() != "" {
		return
	}
	source := s.serverSnippets.sources[r.From.Namespace]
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
	all := slices.Concat(s.Snippets, s.serverSnippets.pendingRefusals)
	if len(all) == 0 {
		return
	}
	s.Snippets = nil
	forHost, byPath := groupSnippets(all)
	guardRefusals(s, all)

	o := snippetOrder{protector: p, site: s, forHost: forHost, steps: map[string]int{}, placed: map[model.Key]bool{}}
	if s.HasExpressions() {
		o.placeForHost(0)
	}
	for _, r := range s.Routes {
		// An exact path and a longer prefix win over a location with a prefix.
		if r.Path.Kind == model.Exact {
			o.placeForHost(urlpath.MaxBytes)
		} else {
			o.placeForHost(len(urlpath.Decode(strings.TrimSuffix(r.Path.Value, "/"))))
		}
		o.placePath(r, byPath[r.From])
	}
	o.placeForHost(0)
	s.Routes = o.ordered
}

// snippetOrder builds the final list of a site's routes.
type snippetOrder struct {
	*protector
	site    *site
	ordered []*model.Route
	// forHost has the routes of server-snippets that are yet to be placed. droppedForHost is true once such a route has
	// exceeded a limit. All later paths are then closed, because they would get its requests.
	forHost        []*model.Route
	droppedForHost bool
	// placed has the routes of snippets in ordered, and steps their matching cost by namespace.
	placed map[model.Key]bool
	steps  map[string]int
}

// placeForHost places the remaining routes of server-snippets, except for prefix locations that are shorter than minPrefixBytes.
// A value of 0 therefore places all of them.
func (o *snippetOrder) placeForHost(minPrefixBytes int) {
	remaining := o.forHost[:0]
	for _, r := range o.forHost {
		if length := r.Path.Snippet.PrefixBytes; length > 0 && length < minPrefixBytes {
			remaining = append(remaining, r)
		} else if !o.droppedForHost {
			o.droppedForHost = !o.place(r)
		}
	}
	o.forHost = remaining
}

// placePath places the routes of a path's configuration-snippet, and then the path's own route r.
func (o *snippetOrder) placePath(r *model.Route, snippets []*model.Route) {
	if o.droppedForHost {
		o.ordered = append(o.ordered, o.closeExceptChallenge(o.site, r)...)
	}
	for _, directive := range snippets {
		if r.IsClosed() {
			break
		}
		directive.Path.Expression = directive.Path.Expression.Within(rows.ExpressionOf(r.Path))
		o.guard(o.site, directive)
		directive.Access.Guard = cmp.Or(r.Access.Guard, directive.Access.Guard)
		if !o.place(directive) {
			closeRoute(r)
		}
	}
	o.ordered = append(o.ordered, r)
}

// place appends the route of a snippet, unless an equal one has been placed. If it would exceed a limit, place reports
// a problem and returns false.
func (o *snippetOrder) place(r *model.Route) (fits bool) {
	if o.placed[r.Key()] {
		return true
	}
	total := o.steps[r.From.Namespace] + max(r.Path.Expression.Steps, minSnippetSteps)
	if total > maxSnippetSteps || len(r.Path.Expression.Pattern) > rows.MaxScannedPathBytes {
		o.problems.Report(r.From, model.ReasonPathUnsupported, "host %s: requests get 403, because its snippets take too long to match; use fewer or simpler location and rewrite directives", o.site.Host)
		return false
	}
	o.steps[r.From.Namespace] = total
	o.placed[r.Key()] = true
	o.ordered = append(o.ordered, r)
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

// guardRefusals adds a guard to every open route of a site that has refusals. The guard rejects the spellings of a path
// that nginx or the application could match against a refusal, although HAProxy does not: /admin/..;/x against /admin,
// and /x;.php against \.php$. A shared site has no refusals, so other namespaces are not affected.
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
