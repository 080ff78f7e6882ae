package rows

import (
	"cmp"
	"fmt"
	"hash/crc32"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/holdfast-project/holdfast/internal/ingress/model"
	"github.com/holdfast-project/holdfast/internal/ingress/urlpath"
)

// A site is a host with its routes. An expression is a path that is a regular expression, and an ordinary path is a
// literal one. HAProxy scans a map of expressions row by row; addScan shows an example.

const (
	// regexMaps is the number of maps among which the sites with expressions are divided. This keeps each scan short.
	regexMaps = 8
	// MaxScannedPathBytes is how much of an ordinary path is written to a map of expressions.
	MaxScannedPathBytes = 2000
	ignoreCase          = "(?i)"
	// rewriteMark separates a route from its rewrite.
	rewriteMark = ">"
)

// These values in a map of expressions are not routes.
const (
	// keepRoute keeps the result of the maps for ordinary paths.
	keepRoute = "-"
	// pathTooLong rejects the request.
	pathTooLong = "!"
	// copiedRoute precedes the value of a route whose own row is in a map for ordinary paths.
	copiedRoute = "="
)

// expressionKey returns the key for a pattern. The separator keeps a pattern from continuing the host name.
func expressionKey(host, pattern string) string {
	return "(?s)^" + urlpath.QuoteLiteral(host) + `\|` + pattern
}

// addExpressions writes the sites that have expressions. That includes their ordinary paths, which can take precedence.
func (w *writer) addExpressions(sites []*model.Site) {
	scanned := map[*model.Site][]*model.Route{}
	for _, site := range sites {
		if slices.ContainsFunc(site.Routes, func(r *model.Route) bool { return r.Path.Kind == model.Expression }) {
			scanned[site] = slices.DeleteFunc(slices.Clone(site.Routes), func(r *model.Route) bool { return r.Path.Kind == model.Fallback || r.Path.Unscanned })
		}
	}

	// The scan for a request stops at the last row of its site. Smaller sites come first, so that larger ones do not slow them.
	bySize := func(a, b *model.Site) int {
		return cmp.Or(len(scanned[a])-len(scanned[b]), cmp.Compare(a.Host, b.Host))
	}
	for _, site := range slices.SortedFunc(maps.Keys(scanned), bySize) {
		number := strconv.Itoa(int(crc32.ChecksumIEEE([]byte(site.Host)) % regexMaps))
		w.add("settings", site.Host+"|regex", number)
		w.addScan("regex-"+number, site, scanned[site])
	}
}

// addProtectedTargets writes the paths to which other Ingresses must not rewrite requests. Each row has the form
// "HOST|NAMESPACE|SERVICE|HEX_PREFIX PREFIX_LENGTH|INGRESS".
func (w *writer) addProtectedTargets(sites []*model.Site) {
	targets := map[string]string{}
	for _, site := range sites {
		for _, t := range site.ProtectedTargets {
			targets[fmt.Sprintf("%s|%s|%s|%X", site.Host, t.Service.Namespace, t.Service.Name, t.Prefix)] = fmt.Sprintf("%d|%s", len(t.Prefix), t.Ingress.Name)
		}
	}
	for _, key := range slices.Sorted(maps.Keys(targets)) {
		w.add("sources", key, targets[key])
	}
}

// addScan writes the rows of one site to a map of expressions. The first row that matches a request decides.
//
// HAProxy has already chosen a route from the ordinary, literal paths. It then matches "HOST|PATH" against rows such as:
//
//	(?i)(?s)^example\.org\|/api/v[1-2]    ROUTE    an expression
//	(?i)(?s)^example\.org\|/app(?:/|\z)   =ROUTE   an ordinary path, at its place in the order
//	(?s)^example\.org\|                   -        the end: keep the route that was chosen
func (w *writer) addScan(name string, site *model.Site, routes []*model.Route) {
	printed := map[string]bool{}
	add := func(flags, pattern, value string) {
		if key := flags + expressionKey(site.Host, pattern); !printed[key] {
			printed[key] = true
			w.add(name, key, value)
		}
	}

	// No expression may take an ACME challenge.
	if site.Shared {
		add("", urlpath.QuoteLiteral(urlpath.ACME), keepRoute)
	}
	hasSnippets := slices.ContainsFunc(routes, func(r *model.Route) bool { return r.Path.Snippet != nil })
	for _, r := range routes {
		if r.Path.Kind == model.Expression {
			continue
		}
		if pattern := challengePattern(r.Path, hasSnippets); pattern != "" {
			add("", pattern, keepRoute)
		}
	}

	// These two sets are keyed by namespace, so that one tenant's expressions do not change how another's paths match.
	// A declared expression makes the namespace's paths ignore case. The expression of a snippet does not.
	hasExpressions := map[string]bool{}
	ignoresCase := map[string]bool{}
	for _, r := range routes {
		if r.Path.Kind == model.Expression {
			hasExpressions[r.From.Namespace] = true
			ignoresCase[r.From.Namespace] = ignoresCase[r.From.Namespace] || r.Path.Snippet == nil
		}
	}

	for _, r := range routes {
		flags := ignoreCase
		guardMatchesCase := r.Access.Guard != nil && r.Access.Guard.MatchCase
		if guardMatchesCase || !ignoresCase[r.From.Namespace] {
			flags = ""
		}
		switch e := r.Path.Expression; {
		case e != nil:
			if e.MaxPathBytes > 0 {
				// The work to match this expression grows with the path, so an earlier row rejects longer paths.
				add(ignoreCase, fmt.Sprintf("(?=%s).{%d}", urlpath.QuoteLiteral(e.Prefix), e.MaxPathBytes+1), pathTooLong)
			}
			add(flags, e.Pattern, w.values[r]+encodeRewrite(r.Traffic.Rewrite, e))
		case !hasExpressions[r.From.Namespace]:
			// The row only ends the scan, so that a later expression of another namespace cannot take the request.
			add("", ordinaryPattern(r.Path), keepRoute)
		case len(urlpath.Decode(r.Path.Value)) > MaxScannedPathBytes:
			// The pattern is truncated and also matches other paths, so it must not select this route.
			add(flags, ordinaryPattern(r.Path), keepRoute)
		default:
			// The row repeats the route, because it may match requests that the literal path does not, such as /APP for /app.
			add(flags, ordinaryPattern(r.Path), copiedRoute+w.values[r])
		}
	}

	add("", "", keepRoute) // matches every path of the site, which ends the scan
}

// challengePattern returns the pattern for the requests that stay with p even if an expression matches them, or "".
// Only a path below urlpath.ACME has such requests. Normally it keeps all of them. If the site has routes from snippets,
// it keeps only the challenges themselves, so that a snippet still applies to a request for .../TOKEN/shell.php.
func challengePattern(p model.Path, hasSnippets bool) string {
	switch {
	case !urlpath.InACME(p.Value):
		return ""
	case !hasSnippets:
		return ordinaryPattern(p)
	case p.Kind != model.Exact && p.Value == urlpath.ACME+"/":
		return urlpath.QuoteLiteral(p.Value) + `[\w-]+\z`
	case p.Challenge() == "":
		return ""
	}
	return ordinaryPattern(model.Path{Kind: model.Exact, Value: p.Challenge()})
}

// ExpressionOf returns the expression that matches the requests of a path.
func ExpressionOf(p model.Path) *urlpath.Expression {
	switch {
	case p.Expression != nil:
		return p.Expression
	case p.Kind == model.Fallback:
		return &urlpath.Expression{Prefix: "/"}
	case p.Widened:
		return &urlpath.Expression{Pattern: ordinaryPattern(p), Prefix: strings.TrimSuffix(p.Start(), "/")}
	}
	return &urlpath.Expression{Pattern: ordinaryPattern(p), Prefix: p.Start()}
}

// ordinaryPattern returns the pattern for a literal path. It never equals the pattern of a declared expression.
// A string prefix, such as a widened /app that also matches /apple, is written as the lookahead (?=/app).
func ordinaryPattern(p model.Path) string {
	path := urlpath.Decode(p.Value)
	switch {
	case len(path) > MaxScannedPathBytes:
		return "(?=" + urlpath.QuoteLiteral(path[:MaxScannedPathBytes]) + ")"
	case p.Widened:
		return "(?=" + urlpath.QuoteLiteral(strings.TrimSuffix(path, "/")) + ")"
	case p.Kind == model.Exact:
		return urlpath.QuoteLiteral(path) + `\z`
	case strings.HasSuffix(path, "/"):
		return urlpath.QuoteLiteral(strings.TrimSuffix(path, "/")) + `(?:/|\z)`
	}
	return "(?=" + urlpath.QuoteLiteral(path) + ")"
}

// markLiterals puts a newline before each &, + and ? that the rewrite's query itself contains. HAProxy keeps the marked
// characters, and escapes those that a group has captured. See library/ingress/features/rewrite.tmpl.
var markLiterals = strings.NewReplacer("&", `\x0a&`, "+", `\x0a+`, "?", `\x0a?`)

// encodeRewrite returns the rewrite that follows the route in a row's value. $1 becomes \1, which HAProxy expands, and
// references to groups that e lacks are dropped. Newlines separate the parts, because no group can capture one.
func encodeRewrite(r *model.Rewrite, e *urlpath.Expression) string {
	if r == nil {
		return ""
	}
	lines := []string{r.Path, r.Query, r.ForwardedPrefix, strconv.Itoa(r.FixedBytes)}
	if model.GroupReference.MatchString(r.Query) {
		lines = append(lines, markLiterals.Replace(r.Query+"?"))
	}
	return rewriteMark + model.GroupReference.ReplaceAllStringFunc(strings.Join(lines, `\x0a`), func(group string) string {
		if int(group[1]-'0') > e.Groups() {
			return ""
		}
		return `\` + group[1:]
	})
}
