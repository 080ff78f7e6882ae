package protect

import (
	"cmp"
	"slices"
	"strings"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/rows"
	"github.com/holdfast-project/holdfast/internal/routes/urlpath"
)

// maxSnippetSteps bounds the backtracking for one request among the snippets of one namespace on one host. Each route
// counts as at least minSnippetSteps, which bounds their number.
const maxSnippetSteps, minSnippetSteps = 1_000_000, 2000

// maxSnippetPatternBytes keeps the row of a snippet's route within one command of HAProxy's runtime API.
const maxSnippetPatternBytes = 2000

// orderSnippets moves the routes of snippets among the ordered routes of a site: each directly before the route of
// its path, and those for the whole host where nginx would try them.
//
// For example, with the paths /api/v1 and /, and "location /api" in a server-snippet, the order is: the
// configuration-snippet of /api/v1, /api/v1 itself, the location, the configuration-snippet of /, and / itself.
// If a snippet's route exceeds maxSnippetSteps, it is left out, and the routes that would get its requests are closed.
//
// Below /.well-known/acme-challenge, only a challenge skips the routes of snippets. A path that names one challenge also
// skips the source list of another Ingress, and longer paths then get 403. On a shared host, no rewrite or location applies
// in that directory.
//
// A ServedRoute lists each route of a snippet with the path type Snippet, and with the action Close for a refusal and
// Respond for a text.
func (p *protector) orderSnippets(s *site) {
	all := slices.Concat(s.Snippets, s.serverSnippets.pendingRefusals)
	if len(all) == 0 {
		return
	}

	s.Snippets = nil
	forHost, afterPaths, byPath := groupSnippets(all)
	guardRefusals(s, all)
	if s.isOpenToSeveralNamespaces() {
		p.confineToNamespaces(s, forHost, byPath)
		forHost = nil
	}

	o := snippetOrder{protector: p, site: s, unplacedForHost: forHost, stepsByNamespace: map[string]int{}, placed: map[model.Key]bool{}}
	if at := slices.IndexFunc(forHost, func(r *model.Route) bool { return r.Path.IsConditional() }); at >= 0 {
		// The requests that fail its tests are matched against copies of all later rows.
		others := slices.DeleteFunc(slices.Concat(s.Routes, all), func(r *model.Route) bool { return r.From.Object == forHost[at].From.Object })
		if !p.reserveCopies(s, forHost[at], 0, others...) {
			o.omitted = forHost[at]
		}
	}

	if s.HasExpressions() {
		o.placeAllForHost()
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

	o.unplacedForHost = append(o.unplacedForHost, afterPaths...)
	o.placeAllForHost()
	s.Routes = o.ordered
	p.closeChallengePrefix(s, byPath)
}

// groupSnippets separates the routes of server-snippets, of rules without paths, and of single paths.
func groupSnippets(all []*model.Route) (forHost, afterPaths []*model.Route, byPath map[model.Origin][]*model.Route) {
	byPath = map[model.Origin][]*model.Route{}
	for _, r := range all {
		switch {
		case r.Path.Snippet.WholeHost:
			forHost = append(forHost, r)
		case r.Path.Snippet.AfterPaths:
			afterPaths = append(afterPaths, r)
		default:
			byPath[r.From] = append(byPath[r.From], r)
		}
	}
	return forHost, afterPaths, byPath
}

// snippetOrder builds the final list of a site's routes.
type snippetOrder struct {
	*protector
	site    *site
	ordered []*model.Route
	// unplacedForHost has the routes of server-snippets that are not in ordered yet.
	unplacedForHost []*model.Route
	// omitted is the first such route that is left out. The paths after it are closed, because they would get its requests.
	omitted          *model.Route
	placed           map[model.Key]bool
	stepsByNamespace map[string]int
}

func (o *snippetOrder) placeAllForHost() { o.placeForHost(0) }

// placeForHost places the remaining routes of server-snippets, except for prefix locations that are shorter than minPrefixBytes.
func (o *snippetOrder) placeForHost(minPrefixBytes int) {
	remaining := o.unplacedForHost[:0]
	for _, r := range o.unplacedForHost {
		length := r.Path.Snippet.PrefixBytes
		isShorterPrefix := length > 0 && length < minPrefixBytes
		if isShorterPrefix {
			remaining = append(remaining, r)
		} else if o.omitted == nil && !o.place(r) {
			o.omitted = r
		}
	}

	o.unplacedForHost = remaining
}

// placePath places the routes of a path's configuration-snippet, and then the path's own route r.
func (o *snippetOrder) placePath(r *model.Route, snippets []*model.Route) {
	if o.omitted != nil {
		o.reportOmitted(o.site, o.omitted, r)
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

	total := o.stepsByNamespace[r.From.Namespace] + max(r.Path.Expression.Steps, minSnippetSteps)
	if total > maxSnippetSteps || len(r.Path.Expression.Pattern) > maxSnippetPatternBytes {
		o.problems.Report(r.From, model.ReasonPathUnsupported,
			"host %s: requests get 403, because its snippets take too long to match; use fewer or simpler location and rewrite directives",
			o.site.Name)
		return false
	}

	o.stepsByNamespace[r.From.Namespace] = total
	o.placed[r.Key()] = true
	o.ordered = append(o.ordered, r)
	return true
}
