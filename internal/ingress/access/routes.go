package access

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/holdfast-project/holdfast/internal/ingress/model"
	"github.com/holdfast-project/holdfast/internal/ingress/rows"
	"github.com/holdfast-project/holdfast/internal/ingress/urlpath"
)

// unroutedSuffix is appended to a path to get a sample of the longer paths that have no route of their own.
const unroutedSuffix = "\x00"

// Rows yields the routes of all sites, sorted by host.
func (t *Table) Rows(yield func(rows.Row) bool) {
	for _, host := range slices.Sorted(maps.Keys(t.sites)) {
		for _, row := range t.sites[host].Rows() {
			if !yield(row) {
				return
			}
		}
	}
}

// Judge determines who can reach a path that an Ingress declares. row.Value is the path or expression, and row.Route is its
// route, or empty if the path is not served.
//
// deciding has the access of each route that can receive the path's requests, and open is the most open access that they
// give. For a literal path such as /app, routes with longer paths such as /app/admin are ignored. Both results are nil if
// the namespace has used up its budget, which limits the work that its routes can cause (see maxSteps).
func (t *Table) Judge(namespace string, row rows.Row) (open *Access, deciding []*Access) {
	// possibleRoutes looks up each prefix of the path in a map, which takes quadratic time. The shift scales that to steps.
	t.budget.spend(namespace, min(maxSteps+1, len(row.Value)*len(row.Value)>>12))
	if t.budget.remaining(namespace) < 0 {
		return nil, nil
	}
	s := t.site(row.Host)
	stepsBefore := t.checks.Steps
	var routes []possibleRoute
	isServed := row.Route != ""
	if isServed {
		routes = append(routes, possibleRoute{Access: t.access(s, row.Route)})
	}
	// Add the other routes that can receive the path's requests. There are none for a served exact path or prefix,
	// unless the site has regular expressions (s.Scan), which take precedence.
	takesAllItsRequests := isServed && len(s.Scan) == 0 && row.Kind != model.Fallback
	if isServed && row.Kind == model.Expression {
		routes = append(routes, t.beforeExpression(s, row.Value)...)
	} else if !takesAllItsRequests {
		path := row.Value
		if row.Kind != model.Exact {
			path = cmp.Or(path, "/") + unroutedSuffix
		}
		routes = append(routes, t.possibleRoutes(s, path)...)
	}
	t.budget.spend(namespace, t.checks.Steps-stepsBefore+len(s.Scan))
	if t.budget.remaining(namespace) < 0 {
		return nil, nil
	}
	for _, r := range routes {
		deciding = append(deciding, r.Access)
	}
	return mostOpen(routes), deciding
}

// beforeExpression returns the routes that can take requests away from an expression or from a snippet's directive.
// It evaluates no regular expressions. It routes sample paths that the pattern may match, and collects the routes that
// are tried before the pattern's own row.
func (t *Table) beforeExpression(s *rows.Site, pattern string) (found []possibleRoute) {
	at := slices.IndexFunc(s.Scan, func(r rows.ScanRow) bool { return rows.ReadKey(r.Key) == pattern })
	if at < 0 {
		return nil
	}
	own := &s.Scan[at]
	start := cmp.Or(own.LongestStart(), "/")
	// If the pattern certainly matches the paths below its literal start, one sample is enough. Otherwise, also sample the
	// starts of earlier rows that extend it. For example, /api/v[0-9]+ can lose requests to an earlier /api/v1/public.
	starts := []string{start}
	_, matchesAllBelow := own.Match(start + unroutedSuffix)
	for i := 0; i < at && !matchesAllBelow; i++ {
		if other := s.Scan[i].LongestStart(); len(other) >= len(start) && strings.EqualFold(other[:len(start)], start) {
			starts = append(starts, other, start+other[len(start):]) // either expression may ignore case
		}
	}
	slices.Sort(starts)
	limit := t.checks.Steps + maxSteps
	for _, start := range slices.Compact(starts) {
		for _, path := range []string{start + unroutedSuffix, start} {
			if possible, _ := own.Match(path); !possible || t.checks.Steps > limit { // Judge discards the result after maxSteps
				continue
			}
			t.checks.Steps += at
			routes := t.possibleRoutes(s, urlpath.Escape(strings.ReplaceAll(path, "%", "%25")))
			if end := slices.IndexFunc(routes, func(c possibleRoute) bool { return c.key == own.Key }); end >= 0 {
				routes = routes[:end]
			}
			found = append(found, routes...)
			if matchesAllBelow {
				return found
			}
		}
	}
	return found
}
