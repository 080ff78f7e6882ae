package protect

import (
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/parse"
	"github.com/holdfast-project/holdfast/internal/routes/urlpath"
)

// protectedPath is a path of a draft: either as clients ask for it, or as its Service receives it.
type protectedPath struct {
	model.ProtectedMatch
	draft *parse.Draft
	rank  int
	// start is that of Path.
	start string
	// checks is a result of checksOf, or refusesAll.
	checks                string
	isReceived, isPending bool
	// isIgnored is true if the draft does not get its host.
	isIgnored bool
	// selectsClients is true for a source list or authentication, and onlyLimitsRate if there is nothing but a rate limit.
	selectsClients, onlyLimitsRate bool
}

// isPattern reports whether the path has variable text before its end, as /users/[^/]+/edit does.
func (path *protectedPath) isPattern() bool {
	return path.Path.Expression != nil && path.Path.Expression.MaxPathBytes > 0
}

// noChecks stands for a route that admits all requests, and refusesAll for a path that has no working route.
const noChecks, refusesAll = "none", "closed"

// checksOf returns a text that is equal for the routes that have the same protections.
func (p *protector) checksOf(r *model.Route) string {
	if !hasMember(r) {
		return noChecks
	}

	m := p.members[r.Rank]
	checks := r.Access.Revision
	if m.Inherited.Kinds != 0 && r.Access.Defaults.Exempt == "" {
		checks += fmt.Sprintf("%d%s", m.Inherited.Kinds, m.Inherited.Satisfy)
	}
	if !r.Site.IsTable() {
		checks += m.Refusals // in a table, a refusal is a closed route of its own
	}
	if checks == "" {
		return noChecks
	}
	return checks
}

// recordIgnored records the protected paths of a rule that does not get its host. For example, an HTTPRoute protects /admin
// while an Ingress of the same namespace still serves /. That Ingress must refuse /admin.
func (c closer) recordIgnored(rule parse.Rule) {
	if !c.protectsAllPaths || rule.Site.IsZero() {
		return
	}

	for at := range rule.Drafts {
		if draft := &rule.Drafts[at]; draft.Listed {
			c.recordPath(nil, draft, unservedPath(draft))
		}
	}
}

// unservedPath returns the path that stands for a draft without a route. For an expression, that is its literal prefix.
func unservedPath(draft *parse.Draft) model.Path {
	if draft.Path.Expression != nil || draft.Err != nil {
		return model.Prefix(draft.Path.Value)
	}
	return model.Path{Kind: draft.Path.Kind, Value: draft.Path.Value, Conditions: draft.Path.Conditions}
}

// recordPath remembers a protected draft for refuseSiblings. path is its own or, if that cannot be served, a prefix of it.
// s is nil if the draft does not get its host.
func (c closer) recordPath(s *site, draft *parse.Draft, path model.Path) {
	if c.pendingBudget.isDryRun || draft.To == nil || draft.IsChallenge() || c.isPending && c.siblings.served.Has(matchOf(draft)) {
		return
	}

	entry := protectedPath{draft: draft, rank: c.rank, checks: refusesAll, isPending: c.isPending, selectsClients: c.revision.SelectsClients()}
	entry.ProtectedMatch = model.ProtectedMatch{
		Service: draft.Target(), ProtectedBy: c.revision.Object, Revision: draft.Access.Revision, Closed: draft.IsClosed(),
	}
	hasOnlyLimits := c.revision.Protections == parse.Protections{Limits: c.revision.Limits}
	entry.onlyLimitsRate = hasOnlyLimits && !c.revision.Closed && !c.revision.Inherited.Kinds.Has(^parse.RateLimits)
	services := []model.Object{draft.Target()}
	if s == nil {
		entry.isIgnored = true
	} else if r := s.byKey[draft.Key()]; r != nil && r.Rank == c.rank && !r.IsClosed() && !c.isPending {
		entry.checks = c.checksOf(r)
		services = append(services, r.Canaries()...)
	}

	add := func(path model.Path, isReceived bool) {
		each := entry
		each.Path = path
		each.start = path.Start()
		each.isReceived = isReceived
		for _, service := range services {
			c.siblings.paths.add(service, draft.Site.Host, &each)
		}
	}
	if entry.checks == noChecks {
		return
	}

	if !c.isPending {
		c.siblings.served.Insert(matchOf(draft))
	}

	c.siblings.schemes.Insert(originScheme{draft.From, draft.Site.Scheme})
	if path.Snippet == nil && c.isProtected(c.revision) {
		add(askedPath(draft, path), false)
	}
	for _, received := range draft.ReceivedPaths(path) {
		add(received, true)
	}

	// A rewrite of /strip/(.*) to /$1 can also complete a match that no prefix describes, such as /[a-z]+/edit.
	isVariable := path.Expression != nil && !path.Expression.IsCatchAll || path.Conditions != nil && path.Conditions.RPC != ""
	entry.IsUnserved = isUnservedWithoutStart(draft, path)
	if path.Snippet == nil && (isVariable || entry.IsUnserved) {
		add(path, true)
	}
}

// isUnservedWithoutStart reports whether a draft cannot be served as it is, and nothing is known about its paths.
func isUnservedWithoutStart(draft *parse.Draft, prefix model.Path) bool {
	if e := draft.Path.Expression; e != nil {
		return prefix.Expression == nil && prefix.Value == "/" && !e.IsCatchAll && slices.Contains(draft.Targets, "/")
	}
	return prefix.Value == "/" && (draft.Unmatchable || draft.Err != nil)
}

// askedPath returns the requests that a draft protects. An expression that only spells out a path counts as an exact path.
func askedPath(draft *parse.Draft, path model.Path) model.Path {
	switch e := path.Expression; {
	case e == nil && draft.Loose:
		return model.Prefix(strings.TrimSuffix(path.Value, "/"))
	case e == nil:
		path.Conditions = draft.Path.Conditions
	case e.Pattern == urlpath.QuoteLiteral(strings.TrimSuffix(e.Starts[0], "/"))+"$":
		return model.Path{Kind: model.Exact, Value: urlpath.Escape(strings.TrimSuffix(e.Starts[0], "/")), Conditions: path.Conditions}
	}
	return path
}

// byService has some entries by their Service and host.
type byService[T any] map[model.Object]map[string][]T

func (b byService[T]) add(service model.Object, host string, entry T) {
	if b[service] == nil {
		b[service] = map[string][]T{}
	}
	b[service][host] = append(b[service][host], entry)
}

// near yields the entries of some Services that may have a host in common with a site.
func (b byService[T]) near(services []model.Object, site model.SiteName) iter.Seq[T] {
	return func(yield func(T) bool) {
		for _, service := range services {
			if len(b[service]) == 0 {
				continue // avoids building the wildcards
			}

			hosts := model.Covering(site.Host)
			if site.IsBroadTable() {
				hosts = slices.Sorted(maps.Keys(b[service]))
			}

			for _, host := range hosts {
				for _, entry := range b[service][host] {
					if !yield(entry) {
						return
					}
				}
			}
		}
	}
}

// servicesOf returns the Services among which the requests of a route's match are divided, starting with its own.
func (s *site) servicesOf(r *model.Route) []model.Object {
	services := []model.Object{r.Service()}
	for _, split := range r.Action.Splits {
		services = append(services, split.Backend.Service)
	}
	if r.Weight == nil {
		return services
	}

	if s.weighted == nil {
		s.weighted = map[model.Origin][]model.Object{}
		for _, each := range s.Routes {
			s.weighted[each.From] = append(s.weighted[each.From], each.Service())
		}
	}
	return append(services, s.weighted[r.From]...)
}
