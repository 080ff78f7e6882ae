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
	// Start begins every decoded path that matches. rest is the remainder of the pattern.
	Start, rest string
	ignoresCase bool
	// copied means that the route also has a row in the map of exact paths or of prefixes.
	copied bool
	// outer is set for a directive of an nginx snippet. It has the enclosing path or location, which must match too.
	outer []ScanRow
}

// Match reports whether the row may match a decoded path, and whether that is certain. It evaluates only literal paths.
func (r *ScanRow) Match(path string) (possible, certain bool) {
	possible, certain = r.matchOwn(path)
	for _, outer := range r.outer {
		may, must := outer.matchOwn(path)
		possible = possible && may
		certain = certain && must
	}
	return possible, certain
}

// LongestStart returns the longest text that is known to begin every decoded path that matches, apart from its case.
func (r *ScanRow) LongestStart() string {
	start := r.Start
	for _, outer := range r.outer {
		if len(outer.Start) > len(start) {
			start = outer.Start
		}
	}
	return start
}

// matchOwn is like Match, but ignores r.outer.
func (r *ScanRow) matchOwn(path string) (possible, certain bool) {
	start := path[:min(len(path), len(r.Start))]
	startMatches := start == r.Start || (r.ignoresCase && strings.EqualFold(start, r.Start))
	if !startMatches {
		return false, false
	}
	// For these few endings of a pattern, the result is certain without evaluating a regular expression.
	switch rest := path[len(start):]; r.rest {
	case "", ")", ".*", "(.*)": // anything may follow; ")" ends the lookahead of a string prefix, as in (?=/app)
		return true, true
	case `\z`, "$":
		return rest == "", true
	case `(?:/|\z)`:
		return rest == "" || rest[0] == '/', true
	}
	return true, false
}

// literalStart captures the literal text at the start of a pattern, as urlpath.QuoteLiteral has escaped it. It skips the
// "(?=" of a lookahead that ordinaryPattern may have put around the text.
var literalStart = regexp.MustCompile(`^(?:\(\?=)?((?:[\w/~]|\\[.-]|\\x[0-9a-f]{2})*)`)

func unquoteLiteral(pattern string) string {
	text, _ := url.PathUnescape(strings.ReplaceAll(strings.ReplaceAll(pattern, `\x`, "%"), `\`, "")) // the escapes are valid
	return text
}

// snippetPart matches the boundary between two parts of a snippet's pattern: the flag "(?i)" or "(?-i)" with which
// urlpath.ParseSearch starts a part, and any ")" and "(?=" of the lookaheads before that flag. See readScanRow.
var snippetPart = regexp.MustCompile(`\)?(?:\(\?=)?\(\?-?i\)`)

// IsSnippet reports whether a row stands for a directive of a snippet. key must come from ReadKey. Such a row
// disappears when its path is closed.
func IsSnippet(key string) bool {
	return strings.HasPrefix(key, "(?s)^") && snippetPart.MatchString(key)
}

// readScanRow reads a row that addScan wrote. pattern is the part of key after the host. A snippet's pattern has several
// parts. For example, in (?=/app(?:/|\z))(?-i)/app/old, the lookahead is the enclosing path, and goes into ScanRow.outer.
func readScanRow(key, pattern, value string) ScanRow {
	var outer []ScanRow
	ignoresCase := strings.HasPrefix(key, ignoreCase)
	start := 0
	for _, at := range snippetPart.FindAllStringIndex(pattern, -1) {
		outer = append(outer, readPattern(strings.TrimPrefix(pattern[start:at[0]], "(?="), ignoresCase))
		start = at[1]
		ignoresCase = strings.HasSuffix(pattern[:start], ignoreCase)
	}
	r := readPattern(pattern[start:], ignoresCase)
	r.outer = outer
	r.Key = strings.Clone(pattern) // copied, so that a comparison that keeps the key does not keep the output in memory
	if strings.HasPrefix(key, ignoreCase) {
		r.Key = ignoreCase + pattern
	}
	if value != keepRoute {
		r.Value, r.copied = strings.CutPrefix(value, copiedRoute)
	}
	return r
}

// readPattern splits a pattern such as /api/v[1-2] into its literal start, /api/v, and the rest.
func readPattern(pattern string, ignoresCase bool) ScanRow {
	found := literalStart.FindStringSubmatch(pattern)
	r := ScanRow{Start: unquoteLiteral(found[1]), rest: pattern[len(found[0]):], ignoresCase: ignoresCase}
	if r.Start != "" && strings.IndexAny(r.rest, "?*{") == 0 {
		r.Start = r.Start[:len(r.Start)-1] // the last character is optional
	}
	return r
}
