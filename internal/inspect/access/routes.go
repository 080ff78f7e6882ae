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
// route, or empty if the path is not served. A Gateway's route is judged for each match and backend, whatever its weight.
//
// deciding has the access of each route that can receive the path's requests, and open is the most open access that they
// give. For a literal path such as /app, routes with longer paths such as /app/admin are ignored. Both results are nil if
// the namespace has used up its budget, which limits the work that its routes can cause (see maxSteps).
func (t *Table) Judge(namespace string, row rows.Row) (open *Access, deciding []*Access) {
	t.budget.spend(namespace, prefixLookupSteps(row.Value))
	if t.budget.isExceeded(namespace) {
		return nil, nil
	}

	s := t.site(row.Site.Host)
	if row.Site.IsTable() && row.Route != "" {
		s = &rows.Site{Name: row.Site}
	}

	stepsBefore := t.checks.Steps
	routes := t.routesReceiving(s, row)
	t.budget.spend(namespace, t.checks.Steps-stepsBefore+len(s.Scan))
	if t.budget.isExceeded(namespace) {
		return nil, nil
	}

	for _, r := range routes {
		deciding = append(deciding, r.Access)
	}
	return mostOpen(routes), deciding
}

// NewPath is rows.CheckReader.NewPath within the budget of the route's namespace. Beyond that, it returns "".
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
func (t *Table) routesReceiving(s *rows.Site, row rows.Row) []possibleRoute {
	if row.Route == "" {
		return t.routesFor(row.Site, samplePath(row))
	}

	own := []possibleRoute{{Access: t.access(s, row.Route)}}
	siteHasExpressions := len(s.Scan) > 0
	switch {
	case row.Site.IsTable() && own[0].Level != Public:
		return append(own, t.routesHiding(row)...)
	case row.Kind == model.Expression:
		return append(own, t.routesTriedBefore(s, row.Value)...)
	case row.Kind == model.Fallback || siteHasExpressions:
		return append(own, t.possibleRoutes(s, samplePath(row))...)
	}
	return own
}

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
	at := slices.IndexFunc(s.Scan, func(r rows.ScanRow) bool { return rows.ReadKey(r.Key) == pattern })
	if at < 0 {
		return nil
	}

	own := &s.Scan[at]
	start := cmp.Or(own.LongestStart(), "/")
	_, oneSampleSuffices := own.Match(start + unroutedSuffix) // if the result is certain
	starts := []string{start}
	if !oneSampleSuffices {
		starts = withLongerStarts(start, s.Scan[:at])
	}

	limit := t.checks.Steps + maxSteps
	for _, start := range starts {
		for _, path := range []string{start + unroutedSuffix, start} {
			if possible, _ := own.Match(path); !possible || t.checks.Steps > limit { // Judge discards the result after maxSteps
				continue
			}

			t.checks.Steps += at
			routes := t.possibleRoutes(s, encodePath(path))
			if end := slices.IndexFunc(routes, func(c possibleRoute) bool { return c.pattern == own.Key }); end >= 0 {
				routes = routes[:end]
			}

			found = append(found, routes...)
			if oneSampleSuffices {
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
