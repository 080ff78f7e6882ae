package rows

import (
	"slices"
	"strings"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/urlpath"
)

// Directives indexes the rows that the directives of snippets have in one site.
type Directives struct {
	// patterns has the complete pattern of each directive, by the Value of its Row.
	patterns map[string]string
	// responders has, for a path, the earlier directive that responds to all its requests. forAll is the first that tests no path.
	responders map[scannedPath]*ScanRow
	forAll     *ScanRow
}

// scannedPath identifies an expression by its pattern, and a literal path by its route and its text without a final slash.
type scannedPath struct{ pattern, route, literal string }

// Directives reads the site's scan once.
func (s *Site) Directives() *Directives {
	d := &Directives{patterns: map[string]string{}, responders: map[scannedPath]*ScanRow{}}
	byPattern := map[string]*ScanRow{}
	for i := range s.Scan {
		row := &s.Scan[i]
		path := scannedPath{pattern: ReadKey(row.Key)}
		if row.isForLiteralPath() {
			path = scannedPath{route: row.Value, literal: strings.TrimSuffix(row.Start, "/")}
		}

		if _, isKnown := d.responders[path]; !isKnown {
			d.responders[path] = d.forAll
			if d.forAll == nil && len(byPattern) > 0 {
				d.responders[path] = byPattern[anyRequest.Within(&urlpath.Expression{Pattern: row.pattern}).Pattern]
			}
		}

		if len(row.enclosing) == 0 {
			continue
		}

		d.patterns[path.pattern] = row.pattern
		if route := ReadRoute(row.Value); route.Backend == ClosedBackend || route.ReturnsText() {
			byPattern[row.pattern] = row
			if d.forAll == nil && row.matchesEveryRequest() {
				d.forAll = row
			}
		}
	}
	return d
}

// anyRequest is the expression of a return outside any location.
var anyRequest, _ = urlpath.ParseSearch("^", false)

func (r *ScanRow) matchesEveryRequest() bool {
	isLimited := func(p pathPattern) bool {
		possible, certain := p.matchPattern("/x")
		return len(p.Start) > len("/") || !possible || !certain
	}
	return !isLimited(r.pathPattern) && !slices.ContainsFunc(r.enclosing, isLimited)
}

// Name returns the path of a directive as users write it, such as "/app (snippet limit_except GET HEAD)". It returns "" for
// another row.
func (d *Directives) Name(row Row) string {
	if pattern, found := d.patterns[row.Value]; found && row.Kind == model.Expression {
		return DescribePattern("", pattern)
	}
	return ""
}

// ResponderOf returns the directive that refuses every request of a row or sends a text, or nil. isSamePath is true if
// the directive gets no other requests.
func (d *Directives) ResponderOf(row Row) (directive *ScanRow, isSamePath bool) {
	switch {
	case urlpath.InACME(row.Value), ReadRoute(row.Route).PassesThrough():
		return nil, false // challenges and TLS connections skip the snippets
	case row.Kind == model.Fallback:
		directive = d.forAll
	case row.Kind == model.Expression:
		directive = d.responders[scannedPath{pattern: row.Value}]
	default:
		directive = d.responders[scannedPath{route: row.Route, literal: strings.TrimSuffix(urlpath.Decode(row.Value), "/")}]
	}

	isRoot := row.Value == "/" && row.Kind != model.Exact
	return directive, directive != nil && (!directive.matchesEveryRequest() || isRoot)
}

// Status returns the status with which a closed route responds.
func (r Route) Status() string {
	if !r.hasStatus() {
		return "403"
	}

	status, _, _ := strings.Cut(strings.TrimPrefix(r.flags, ","), ",")
	return status
}
