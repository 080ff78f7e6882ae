package rows

import (
	"cmp"
	"fmt"
	"hash/crc32"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/urlpath"
)

// An expression is a path that is a regular expression. HAProxy scans a map of expressions row by row; see addScan.

const (
	// regexMaps is the number of maps among which the sites with expressions are divided. This keeps each scan short.
	regexMaps = 8
	// ignoreCase or matchCase starts each key.
	ignoreCase, matchCase = "(?i)", ""
	// anyPath is the pattern that matches every path.
	anyPath = ""
	// rewriteMark separates a route from its rewrite.
	rewriteMark = ">"
)

// These values in a map of expressions are not routes.
const (
	// keepRoute keeps the result of the maps for literal paths.
	keepRoute = "-"
	// pathTooLong rejects the request.
	pathTooLong = "!"
	// copiedRoute precedes the value of a route whose own row is in a map for literal paths.
	copiedRoute = "="
)

// expressionKey returns the key for a pattern. The separator keeps a pattern from continuing the host name.
func expressionKey(host, pattern string) string {
	return "(?s)^" + urlpath.QuoteLiteral(host) + `\|` + pattern
}

// addExpressions writes the Ingresses' sites that have expressions. That includes their literal paths, which can take precedence.
func (w *writer) addExpressions(sites []*model.Site) {
	scanned := map[*model.Site][]*model.Route{}
	for _, site := range sites {
		if site.Name.IsTable() {
			continue // see addTableScans
		}
		if slices.ContainsFunc(site.Routes, func(r *model.Route) bool { return r.Path.Kind == model.Expression }) {
			scanned[site] = slices.DeleteFunc(slices.Clone(site.Routes), func(r *model.Route) bool {
				return r.Path.Kind == model.Fallback || r.Path.Unscanned
			})
		}
	}

	// The scan for a request stops at the last row of its site. Smaller sites come first, so that larger ones do not slow them.
	bySize := func(a, b *model.Site) int {
		return cmp.Or(len(scanned[a])-len(scanned[b]), a.Name.Compare(b.Name))
	}
	sorted := slices.SortedFunc(maps.Keys(scanned), bySize)
	for _, site := range sorted {
		number := regexMapOf(site)
		w.add("settings", site.Name.String()+"|regex", number)
		w.addScan("regex-"+number, site, scanned[site])
	}

	for _, site := range sorted {
		w.addSecondScan(site, scanned[site])
	}
}

// regexMapOf returns the number of a site's map of expressions.
func regexMapOf(site *model.Site) string {
	return strconv.Itoa(int(crc32.ChecksumIEEE([]byte(site.Name.String())) % regexMaps))
}

// addScan writes the rows of one site to a map of expressions. The first row that matches a request decides.
//
// HAProxy has already chosen a route from the literal paths. It then matches "HOST|PATH" against rows such as:
//
//	(?i)(?s)^example\.org\|/api/v[1-2]    ROUTE    an expression
//	(?i)(?s)^example\.org\|/app(?:/|\z)   =ROUTE   a literal path, at its place in the order
//	(?s)^example\.org\|                   -        the end: keep the route that was chosen
func (w *writer) addScan(name string, site *model.Site, routes []*model.Route) {
	scan := scanWriter{out: w, mapName: name, host: site.Name.String(), writtenKeys: map[string]bool{}}
	scan.reserveChallenges(site, routes)
	uses := expressionUseByNamespace(routes)
	for _, r := range routes {
		scan.addRoute(r, uses[r.From.Namespace])
	}
	scan.add(matchCase, anyPath, keepRoute)
}

// expressionUse says which expressions a namespace has on a site. They do not change how another namespace's paths match.
type expressionUse int

const (
	noExpressions expressionUse = iota
	onlySnippetExpressions
	declaredExpressions
)

func expressionUseByNamespace(routes []*model.Route) map[string]expressionUse {
	uses := map[string]expressionUse{}
	for _, r := range routes {
		if r.Path.Kind != model.Expression {
			continue
		}

		use := declaredExpressions
		if r.Path.Snippet != nil {
			use = onlySnippetExpressions
		}

		uses[r.From.Namespace] = max(uses[r.From.Namespace], use)
	}
	return uses
}

// scanWriter writes the rows of one site to a map of expressions.
type scanWriter struct {
	out           *writer
	mapName, host string
	writtenKeys   map[string]bool
	// isSecond is true for the rows of addSecondScan.
	isSecond bool
}

// reserveChallenges keeps the expressions in later rows from taking an ACME challenge.
func (s *scanWriter) reserveChallenges(site *model.Site, routes []*model.Route) {
	if site.Shared {
		s.add(matchCase, urlpath.QuoteLiteral(urlpath.ACME), keepRoute)
	}

	hasSnippets := slices.ContainsFunc(routes, func(r *model.Route) bool { return r.Path.Snippet != nil })
	for _, r := range routes {
		if r.Path.Kind == model.Expression {
			continue
		}
		if pattern := challengePattern(r.Path, hasSnippets); pattern != "" {
			s.add(matchCase, pattern, keepRoute)
		}
	}
}

func (s *scanWriter) addRoute(r *model.Route, use expressionUse) {
	caseFlag := matchCase
	guardMatchesCase := r.Access.Guard != nil && r.Access.Guard.MatchCase
	if use == declaredExpressions && !guardMatchesCase {
		caseFlag = ignoreCase
	}

	switch e := r.Path.Expression; {
	case e != nil:
		if e.MaxPathBytes > 0 {
			// The work to match this expression grows with the path, so an earlier row rejects longer paths.
			s.add(ignoreCase, fmt.Sprintf("(?=%s).{%d}", urlpath.QuoteLiteral(e.Prefix), e.MaxPathBytes+1), pathTooLong)
		}

		value := s.out.values[r] + encodeRewrite(r.Traffic.Rewrite, e)
		if s.isSecond {
			s.addRow(caseFlag+secondScanKey(s.host, r.Path.Snippet, e.Pattern), copiedRoute+value)
		} else {
			s.add(caseFlag, e.Pattern, value)
		}
	case use == noExpressions:
		// The row only ends the scan, so that a later expression of another namespace cannot take the request.
		s.add(matchCase, literalPattern(r.Path), keepRoute)
	default:
		// The row repeats the route, because it may match requests that the literal path does not, such as /APP for /app.
		s.add(caseFlag, literalPattern(r.Path), copiedRoute+s.out.values[r])
	}
}

func (s *scanWriter) add(caseFlag, pattern, value string) {
	if s.isSecond {
		s.addRow(caseFlag+secondScanKey(s.host, nil, pattern), value)
	} else {
		s.addRow(caseFlag+expressionKey(s.host, pattern), value)
	}
}

func (s *scanWriter) addRow(key, value string) {
	if !s.writtenKeys[key] {
		s.writtenKeys[key] = true
		s.out.add(s.mapName, key, value)
	}
}

// challengePattern returns the pattern for the requests that stay with p even if an expression matches them, or "".
// Only a path below urlpath.ACME has such requests. Normally it keeps all of them. If the site has routes from snippets,
// it keeps only the challenges themselves, so that a snippet still applies to a request for .../TOKEN/shell.php.
func challengePattern(p model.Path, hasSnippets bool) string {
	switch {
	case !urlpath.InACME(p.Value):
		return ""
	case !hasSnippets:
		return literalPattern(p)
	case p.Kind != model.Exact && p.Value == urlpath.ACME+"/":
		return urlpath.QuoteLiteral(p.Value) + `[\w-]+\z`
	case p.Challenge() == "":
		return ""
	}
	return literalPattern(model.Path{Kind: model.Exact, Value: p.Challenge()})
}

// ExpressionOf returns the expression that matches the requests of a path.
func ExpressionOf(p model.Path) *urlpath.Expression {
	switch {
	case p.Expression != nil:
		return p.Expression
	case p.Kind == model.Fallback:
		return &urlpath.Expression{Prefix: "/"}
	case p.Widened:
		return &urlpath.Expression{Pattern: literalPattern(p), Prefix: strings.TrimSuffix(p.Start(), "/")}
	}
	return &urlpath.Expression{Pattern: literalPattern(p), Prefix: p.Start()}
}

// literalPattern returns the pattern for a literal path. It never equals the pattern of a declared expression.
// A string prefix, such as a widened /app that also matches /apple, is written as the lookahead (?=/app).
func literalPattern(p model.Path) string {
	path := urlpath.Decode(p.Value)
	switch {
	case p.Widened:
		return "(?=" + urlpath.QuoteLiteral(strings.TrimSuffix(path, "/")) + ")"
	case p.Kind == model.Exact:
		return urlpath.QuoteLiteral(path) + `\z`
	case strings.HasSuffix(path, "/"):
		return urlpath.QuoteLiteral(strings.TrimSuffix(path, "/")) + `(?:/|\z)`
	}
	return "(?=" + urlpath.QuoteLiteral(path) + ")"
}
