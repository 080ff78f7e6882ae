package protect

import (
	"cmp"
	"slices"
	"strings"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/parse"
	"github.com/holdfast-project/holdfast/internal/routes/rows"
)

// Each return, rewrite or location directive of a snippet has its own route, except for a redirecting return in a
// configuration-snippet, which the route of the Ingress's path sends. A refusal is a snippet's route that responds with an
// error, as "location /admin { deny all; }" does.

// serverSnippets has the protections that server-snippets impose on a whole site.
type serverSnippets struct {
	// sources has, by namespace, the oldest revision that restricts client addresses.
	sources map[string]*parse.Declaration
	// pendingRefusals has the closed routes of revisions that are not served.
	pendingRefusals []*model.Route
}

func newServerSnippets() serverSnippets {
	return serverSnippets{sources: map[string]*parse.Declaration{}}
}

// protectSnippets records the source lists, rewrite targets and refusals of snippets that affect other Ingresses of the
// host. For an unprotected revision, it records only the source list.
func (c closer) protectSnippets(rule parse.Rule) {
	if len(rule.Snippets) == 0 && c.revision.HostSources == "" {
		return
	}

	s := c.siteFor(rule.Site)
	if s.standsInFor(rule.Site) {
		if c.protectsAllPaths {
			c.recordOverflow(s, model.Prefix("/"))
		}
		return
	}
	if namespace := c.revision.Namespace; c.revision.HostSources != "" && !rule.Implicit {
		s.serverSnippets.sources[namespace] = cmp.Or(s.serverSnippets.sources[namespace], c.revision)
	}
	if c.protectsAllPaths {
		c.protectDirectives(s, rule)
	}
}

// protectDirectives records the targets of a rule's rewrites. It also records the refusals of its server-snippet,
// unless the served revision already enforces them. orderSnippets later places them among the site's routes. For
// example, while an edit that adds "location /admin { deny all; }" is held, requests for /admin are already refused.
func (c closer) protectDirectives(s *site, rule parse.Rule) {
	isEnforced := c.areRefusalsServed(rule.Site)
	for at := range rule.Snippets {
		draft := &rule.Snippets[at]
		c.recordPath(s, draft, draft.Path)

		refusesForHost := draft.IsClosed() && draft.Path.Snippet.WholeHost
		if refusesForHost && !isEnforced {
			c.addPendingRefusal(s, draft)
		}
	}
}

// areRefusalsServed reports whether the Ingress's served revision has the same refusals in a site as c.revision.
func (c closer) areRefusalsServed(name model.SiteName) bool {
	current := c.members[c.rank]
	return current.Served && current.Refusals == c.revision.Refusals && current.Names(name)
}

func (c closer) addPendingRefusal(s *site, draft *parse.Draft) {
	if c.reserveRow(s, draft.Path, 2*len(draft.Path.Expression.Pattern)) {
		refusal := &model.Route{
			From:     draft.From,
			Site:     s.Name,
			Path:     draft.Path,
			Action:   draft.Action,
			Rank:     c.rank,
			Sequence: c.nextSequence(),
		}
		s.serverSnippets.pendingRefusals = append(s.serverSnippets.pendingRefusals, refusal)
	}
}

// closeIfLacksHostSources closes a route that lacks the source list of its host's server-snippet.
func (p *protector) closeIfLacksHostSources(s *site, r *model.Route) {
	if !p.lacksHostSources(s, r) || r.IsClosed() || r.Path.Challenge() != "" {
		return
	}
	source := s.serverSnippets.sources[r.From.Namespace]
	p.problems.Report(r.From, model.ReasonPathTaken,
		"host %s: requests get 403, because the server-snippet of %s has allow or deny for the whole host; "+
			"copy those directives to the server-snippet of this Ingress", s.Name, source.Object)
	closeRoute(r)
}

// lacksHostSources reports whether another Ingress of the namespace has a source list for the whole host that r's Ingress
// does not repeat.
func (p *protector) lacksHostSources(s *site, r *model.Route) bool {
	source := s.serverSnippets.sources[r.From.Namespace]
	if source == nil || !hasMember(r) {
		return false
	}
	return source.Object != r.From.Object && source.HostSources != p.members[r.Rank].HostSources
}

// guardRefusals adds a guard to every open route of a site that has refusals. The guard rejects the spellings of a path
// that nginx or the application could match against a refusal, although HAProxy does not: /admin/..;/x against /admin,
// and /x;.php against \.php$. No refusal on a shared site tests the path, so other namespaces are not affected.
func guardRefusals(s *site, snippets []*model.Route) {
	refusals := slices.DeleteFunc(slices.Clone(snippets), func(r *model.Route) bool {
		return !r.Path.Snippet.Refuses || r.Path.Snippet.AnyPath
	})
	if len(refusals) == 0 {
		return
	}

	hasPatterns := slices.ContainsFunc(refusals, func(r *model.Route) bool { return !r.Path.Snippet.Literal })
	for _, r := range s.Routes {
		if r.IsClosed() {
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

// maxCopiedBytes bounds the rows that the server-snippets of one namespace need for the routes of its other Ingresses.
const maxCopiedBytes = 64 << 10

// reserveCopies counts one more row for each of some routes, and extraBytes, on behalf of a directive of a server-snippet.
// Package admit cannot count those. If there is no room, it reports a problem and returns false.
func (p *protector) reserveCopies(s *site, directive *model.Route, extraBytes int, routes ...*model.Route) (fits bool) {
	bytes := extraBytes
	for _, r := range routes {
		bytes += rowSize(s, r.From.Object, r.Path) + len(rows.ExpressionOf(r.Path).Pattern)
	}

	total := p.copiedBytes[directive.From.Namespace] + s.withAliases(bytes)
	if total > maxCopiedBytes {
		p.problems.Report(directive.From, model.ReasonPathUnsupported,
			"host %s: requests get 403, because the namespace's server-snippets apply to too many paths; use a configuration-snippet in each Ingress", s.Name)
		return false
	}

	p.copiedBytes[directive.From.Namespace] = total
	return true
}

// reportOmitted tells another Ingress why its route r is about to be closed: a directive of a server-snippet is left out.
func (p *protector) reportOmitted(s *site, directive, r *model.Route) {
	if !hasMember(r) || r.From.Object == directive.From.Object || r.IsClosed() || r.Path.Challenge() != "" {
		return
	}

	p.problems.Report(r.From.At(parse.AnnotationsField), model.ReasonPathUnsupported,
		"host %s: requests get 403, because the server-snippet of %s exceeds a limit; see the events of that Ingress", s.Name, directive.From.Object)
}
