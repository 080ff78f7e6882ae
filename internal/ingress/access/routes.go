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

// Judge returns the most open access of a declared path, and the routes that can take its requests. row.Route is empty if
// the path is not served. For a literal path, routes with longer paths are ignored. It returns nil if the namespace has used
// up its budget.
func (t *Table) Judge(namespace string, row rows.Row) (open *Access, deciding []*Access) {
	// possibleRoutes looks up each prefix of the path in a map, which takes quadratic time. The shift scales that to steps.
	t.budget.spend(namespace, min(maxSteps+1, len(row.Value)*len(row.Value)>>12))
	if t.budget.remaining(namespace) < 0 {
		return nil, nil
	}
	s := t.site(row.Host)
	before := t.checks.Steps
	var routes []possibleRoute
	if row.Route != "" {
		routes = append(routes, possibleRoute{Access: t.access(s, row.Route)})
	}
	isServed := row.Route != ""
	takesAllItsRequests := isServed && len(s.Scan) == 0 && row.Kind != model.Fallback
	if isServed && row.Kind == model.Expression {
		routes = append(routes, t.beforeExpression(s, row.Value)...)
	} else if !takesAllItsRequests {
		path := row.Value
		if row.Kind != model.Exact {
			path = cmp.Or(path, "/") + "\x00" // stands for the longer paths that have no route of their own
		}
		routes = append(routes, t.possibleRoutes(s, path)...)
	}
	t.budget.spend(namespace, t.checks.Steps-before+len(s.Scan))
	if t.budget.remaining(namespace) < 0 {
		return nil, nil
	}
	for _, r := range routes {
		deciding = append(deciding, r.Access)
	}
	return mostOpen(routes), deciding
}

// beforeExpression returns the routes that can take requests away from an expression or from a snippet's directive.
func (t *Table) beforeExpression(s *rows.Site, pattern string) (found []possibleRoute) {
	at := slices.IndexFunc(s.Scan, func(r rows.ScanRow) bool { return rows.ReadKey(r.Key) == pattern })
	if at < 0 {
		return nil
	}
	own := &s.Scan[at]
	start := cmp.Or(own.LongestStart(), "/")
	// An expression that is only a literal path is treated as one. Other expressions may match only longer paths, so the longer
	// prefixes of the preceding rows are tried too.
	starts := []string{start}
	_, isLiteral := own.Match(start + "\x00")
	for i := 0; i < at && !isLiteral; i++ {
		if other := s.Scan[i].LongestStart(); len(other) >= len(start) && strings.EqualFold(other[:len(start)], start) {
			starts = append(starts, other, start+other[len(start):]) // either expression may ignore case
		}
	}
	slices.Sort(starts)
	limit := t.checks.Steps + maxSteps
	for _, start := range slices.Compact(starts) {
		for _, path := range []string{start + "\x00", start} {
			if possible, _ := own.Match(path); !possible || t.checks.Steps > limit { // Judge discards the result after maxSteps
				continue
			}
			t.checks.Steps += at
			routes := t.possibleRoutes(s, urlpath.Escape(strings.ReplaceAll(path, "%", "%25")))
			if end := slices.IndexFunc(routes, func(c possibleRoute) bool { return c.key == own.Key }); end >= 0 {
				routes = routes[:end]
			}
			found = append(found, routes...)
			if isLiteral {
				return found
			}
		}
	}
	return found
}
