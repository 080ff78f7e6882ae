package access

import (
	"cmp"
	"slices"
	"strings"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/rows"
	"github.com/holdfast-project/holdfast/internal/routes/urlpath"
)

// unroutedSuffix is appended to a path to get a sample of the longer paths that have no route of their own.
const unroutedSuffix = "\x00"

// Judge determines who can reach a path that an object declares. row.Value is the path or expression, and row.Route is its
// route, or empty if the path is not served. A Gateway's route has a row for each match and backend, whatever its weight.
//
// The path's own route does not decide that alone, because other routes can receive its requests (see routesReceiving).
// routeAccesses has the access of each of these routes, and mostOpenAccess is the most open access that they give.
//
// The work is charged to the namespace, so that one tenant's routes cannot cause unbounded work (see maxSteps). Once that
// budget is used up, both results are nil, which means that the access is unknown.
func (t *Table) Judge(namespace string, row rows.Row) (mostOpenAccess *Access, routeAccesses []*Access) {
	t.budget.spend(namespace, prefixLookupSteps(row.Value))
	if t.budget.isExceeded(namespace) {
		return nil, nil
	}

	s := t.site(row.Site.Host)
	isServedByGateway := row.Site.IsTable() && row.Route != ""
	if isServedByGateway {
		// The route is in a Gateway's table, and not in the host's site. Use a site without rows, because routesReceiving
		// would otherwise take the expressions of the host's site for rivals of the route. routesHiding finds the real ones.
		s = &rows.Site{Name: row.Site}
	}

	stepsBefore := t.checks.Steps
	routes := slices.DeleteFunc(t.routesReceiving(s, row), possibleRoute.isConditionalResponse) // the row's own has no pattern
	t.budget.spend(namespace, t.checks.Steps-stepsBefore+len(s.Scan))
	if t.budget.isExceeded(namespace) {
		return nil, nil // the search may have stopped early, and missed a more open route
	}

	for _, r := range routes {
		routeAccesses = append(routeAccesses, r.Access)
	}
	return mostOpen(routes), routeAccesses
}

// NewPath returns the path to which a route rewrites its requests, such as /new or /new{rest}. It returns "" if the route
// keeps the path, and also if the route's namespace has used up its budget.
func (t *Table) NewPath(route rows.Route) string {
	if t.budget.isExceeded(route.Namespace) {
		return ""
	}

	stepsBefore := t.checks.Steps
	path := t.checks.NewPath(route)
	t.budget.spend(route.Namespace, t.checks.Steps-stepsBefore)
	return path
}

// routesReceiving returns the routes that can receive the requests of a declared path, starting with its own.
// For a literal path such as /app, routes with longer paths such as /app/admin are ignored.
func (t *Table) routesReceiving(s *rows.Site, row rows.Row) []possibleRoute {
	if row.Route == "" {
		// The path is not served, so its requests go to whichever other route matches them, such as that of /.
		return t.routesFor(row.Site, samplePath(row))
	}

	own := []possibleRoute{{Access: t.access(s, row.Route)}}
	siteHasExpressions := len(s.Scan) > 0
	switch {
	case row.Site.IsTable() && own[0].Level != Public:
		// Another route can bypass the protection: for example, an open /admin for a.x.org hides a protected /admin for *.x.org.
		// A public route needs no such search, because no route is more open.
		return append(own, t.routesHiding(row)...)
	case own[0].isStream:
		return own // no path takes a part of a connection
	case row.Kind == model.Expression:
		// The first expression that matches wins, so /api/v[0-9]+ can lose requests to an earlier /api/v1/public.
		return append(own, t.routesTriedBefore(s, row.Value)...)
	case row.Kind == model.Fallback || siteHasExpressions:
		// Expressions are tried before literal paths, so /app can lose requests to /a.*. A fallback gets only the requests
		// that no path matches, so a route for / takes them all.
		return append(own, t.possibleRoutes(s, samplePath(row))...)
	}
	return own
}

// samplePath returns a request path that the row matches, and that no longer literal path takes away from it.
func samplePath(row rows.Row) string {
	if row.Kind == model.Exact {
		return row.Value
	}
	return cmp.Or(row.Value, "/") + unroutedSuffix
}

// routesTriedBefore returns the routes that can take requests away from an expression or from a snippet's directive.
// It evaluates no regular expressions. It routes sample paths that the pattern may match, and collects the routes that
// are tried before the pattern's own row.
func (t *Table) routesTriedBefore(s *rows.Site, pattern string) (found []possibleRoute) {
	ownIndex := slices.IndexFunc(s.Scan, func(r rows.ScanRow) bool { return rows.ReadKey(r.Key) == pattern })
	if ownIndex < 0 {
		return nil
	}

	own := &s.Scan[ownIndex]
	ownStart := cmp.Or(own.LongestStart(), "/")

	// A pattern such as /app or /app/.* is treated like a literal path: one sample stands for it, and longer paths are
	// ignored. For one such as /api/v[0-9]+, Match cannot tell which paths it gets, so the longer starts of the earlier rows
	// are sampled too.
	_, isLikeLiteral := own.Match(ownStart + unroutedSuffix)
	starts := []string{ownStart}
	if !isLikeLiteral {
		starts = withLongerStarts(ownStart, s.Scan[:ownIndex])
	}

	limit := t.checks.Steps + maxSteps
	for _, start := range starts {
		for _, path := range []string{start + unroutedSuffix, start} {
			mayMatch, _ := own.Match(path)
			isOutOfSteps := t.checks.Steps > limit // Judge then discards the result
			if !mayMatch || isOutOfSteps {
				continue
			}

			t.checks.Steps += ownIndex // one step for each earlier row, which possibleRoutes matches against the path
			routes := t.possibleRoutes(s, encodePath(path))
			if end := slices.IndexFunc(routes, func(c possibleRoute) bool { return c.pattern == own.Key }); end >= 0 {
				routes = routes[:end] // keep only the routes that are tried before the pattern
			}

			found = append(found, routes...)
			if isLikeLiteral {
				return found
			}
		}
	}
	return found
}

// withLongerStarts returns start, and the starts of the earlier rows that extend it, sorted. For example, /api/v[0-9]+
// can lose requests to an earlier /api/v1/public.
func withLongerStarts(start string, earlier []rows.ScanRow) []string {
	starts := []string{start}
	for i := range earlier {
		if other := earlier[i].LongestStart(); len(other) >= len(start) && strings.EqualFold(other[:len(start)], start) {
			starts = append(starts, other, start+other[len(start):]) // either expression may ignore case
		}
	}
	slices.Sort(starts)
	return slices.Compact(starts)
}

func encodePath(decoded string) string {
	return urlpath.Escape(strings.ReplaceAll(decoded, "%", "%25"))
}
