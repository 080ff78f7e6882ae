package rows

import (
	"net/url"
	"regexp"
	"strings"
)

// This file reads the rows that addScan writes for a site with regular expressions. It never runs their patterns. It
// splits each into a literal start and a rest, so a match can be uncertain. For the pattern /api/v[1-2], the path /web
// certainly does not match, and /api/v3 possibly does.

// ScanRow is a row of a map whose keys are regular expressions.
type ScanRow struct {
	// Key is the pattern without the host, and Value is the route.
	// Value is empty if a match keeps the route that the maps of exact paths and prefixes have chosen.
	Key, Value string
	// pattern is Key without the flag that the other paths of the host can add.
	pattern string
	// When has the conditions that a table's row tests too.
	When Conditions
	// rowKey is the model.Path.RowKey that a table's row selects.
	rowKey string
	// repeatsLiteralRoute means that the route also has a row in the map of exact paths or of prefixes.
	repeatsLiteralRoute bool
	pathPattern
	// enclosing has the path or locations around a directive of an nginx snippet. They must match too.
	enclosing []pathPattern
}

// pathPattern is a regular expression such as /api/v[1-2], split into its literal Start, /api/v, and the rest.
type pathPattern struct {
	// Start begins every decoded path that matches.
	Start, rest string
	ignoresCase bool
}

// isForLiteralPath reports whether the row stands for an exact path or a prefix, which is then its Start.
func (r *ScanRow) isForLiteralPath() bool { return r.repeatsLiteralRoute || r.Value == "" }

// Match reports whether the row may match a decoded path, and whether that is certain. It evaluates only literal paths.
// For the pattern /api$, the path /api gives (true, true), /api/x (false, true), and /web, which lacks the Start, (false, false).
// For /api/v[1-2], the path /api/v3 gives (true, false), because the rest is not evaluated.
func (r *ScanRow) Match(path string) (possible, certain bool) {
	possible, certain = r.matchPattern(path)
	for _, enclosing := range r.enclosing {
		may, must := enclosing.matchPattern(path)
		possible = possible && may
		certain = certain && must
	}
	return possible, certain
}

// LongestStart returns the longest text that is known to begin every decoded path that matches, apart from its case.
func (r *ScanRow) LongestStart() string {
	start := r.Start
	for _, enclosing := range r.enclosing {
		if len(enclosing.Start) > len(start) {
			start = enclosing.Start
		}
	}
	return start
}

func (p *pathPattern) matchPattern(path string) (possible, certain bool) {
	start := path[:min(len(path), len(p.Start))]
	startMatches := start == p.Start || (p.ignoresCase && strings.EqualFold(start, p.Start))
	if !startMatches {
		return false, false
	}

	// For these few endings of a pattern, the result is certain without evaluating a regular expression.
	switch tail := path[len(start):]; p.rest {
	case "", ")", ".*", "(.*)": // anything may follow; ")" ends the lookahead of a string prefix, as in (?=/app)
		return true, true
	case `\z`, "$":
		return tail == "", true
	case `(?:/|\z)`:
		return tail == "" || tail[0] == '/', true
	}
	return true, false
}

// snippetBoundary matches the boundary between two parts of a snippet's pattern: the flag "(?i)" or "(?-i)" with which
// urlpath.ParseSearch starts a part, and any ")" and "(?=" of the lookaheads before that flag. See readScanRow.
var snippetBoundary = regexp.MustCompile(`\)?(?:\(\?=)?\(\?-?i\)`)

// IsSnippet reports whether a row stands for a directive of a snippet. key must come from ReadKey. Such a row
// disappears when its path is closed.
func IsSnippet(key string) bool {
	return strings.HasPrefix(key, "(?s)^") && snippetBoundary.MatchString(key)
}

// readScanRow reads a row that addScan wrote. pattern is the part of key after the host. A snippet's pattern has several
// parts. For example, in (?=/app(?:/|\z))(?-i)/app/old, the lookahead is the enclosing path.
func readScanRow(key, pattern, value string) ScanRow {
	var enclosing []pathPattern
	ignoresCase := strings.HasPrefix(key, ignoreCase)
	start := 0
	for _, at := range snippetBoundary.FindAllStringIndex(pattern, -1) {
		enclosing = append(enclosing, readPattern(strings.TrimPrefix(pattern[start:at[0]], "(?="), ignoresCase))
		start = at[1]
		ignoresCase = strings.HasSuffix(pattern[:start], ignoreCase)
	}

	r := ScanRow{pathPattern: readPattern(pattern[start:], ignoresCase), enclosing: enclosing}
	r.Key = strings.Clone(pattern) // copied, so that a comparison that keeps the key does not keep the output in memory
	if strings.HasPrefix(key, ignoreCase) {
		r.Key = ignoreCase + pattern
	}
	r.pattern = r.Key[len(r.Key)-len(pattern):]
	if value != keepRoute {
		r.Value, r.repeatsLiteralRoute = strings.CutPrefix(value, copiedRoute)
	}
	return r
}

// literalStart captures the literal text at the start of a pattern, as urlpath.QuoteLiteral has escaped it. It skips the
// "(?=" of a lookahead that literalPattern may have put around the text.
var literalStart = regexp.MustCompile(`^(?:\(\?=)?((?:[\w/~]|\\[.-]|\\x[0-9a-f]{2})*)`)

func readPattern(pattern string, ignoresCase bool) pathPattern {
	found := literalStart.FindStringSubmatch(pattern)
	p := pathPattern{Start: unquoteLiteral(found[1]), rest: pattern[len(found[0]):], ignoresCase: ignoresCase}
	if p.Start != "" && strings.IndexAny(p.rest, "?*{") == 0 {
		p.Start = p.Start[:len(p.Start)-1] // the last character is optional
	}
	return p
}

func unquoteLiteral(pattern string) string {
	text, _ := url.PathUnescape(strings.ReplaceAll(strings.ReplaceAll(pattern, `\x`, "%"), `\`, "")) // the escapes are valid
	return text
}
