package rows

import (
	"cmp"
	"encoding/hex"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/urlpath"
	"github.com/holdfast-project/holdfast/internal/util/textutil"
)

// This file turns the patterns and the hex keys of rows back into paths as users write them.

// DescribePattern names the requests that the pattern of a row matches on a host. For example:
//
//	/.*\.css\z                  shop.example/.*\.css$ (regex)
//	/app(?:/|\z)                shop.example/app/
//	(?-i)/metrics               shop.example/metrics (snippet)
//	(?=/app)(?i).*?(?:\.php$)   shop.example/app (snippet ~* \.php$)
func DescribePattern(host, pattern string) string {
	pattern, condition := urlpath.CutCondition(pattern)
	boundaries := snippetBoundary.FindAllStringIndex(pattern, -1)
	if len(boundaries) == 0 {
		return describePathPattern(host, pattern)
	}

	// The enclosing path comes first, and then the locations and the directive, each inside the previous one.
	enclosing := cmp.Or(strings.TrimPrefix(pattern[:boundaries[0][0]], "(?="), "/")
	var locations []string
	for i, at := range boundaries {
		end := len(pattern)
		if i+1 < len(boundaries) {
			end = boundaries[i+1][0]
		}
		if location := describeLocationPattern(pattern[at[1]:end], strings.HasSuffix(pattern[:at[1]], ignoreCase)); location != "" {
			locations = append(locations, location)
		}
	}

	path := readablePattern(strings.ReplaceAll(enclosing, "(?:", "(")) // urlpath.Expression.Within has changed its groups
	if p := readPattern(enclosing, false); slices.Contains([]string{"", ")", `\z`, `(?:/|\z)`}, p.rest) {
		path = cmp.Or(p.Start, "/")
	}
	if len(locations) > 0 && strings.HasPrefix(locations[0], path) {
		path = locations[0] // it says more than the enclosing path
		locations = locations[1:]
	}
	if condition != "" {
		locations = append(locations, strings.Map(printableOrSpace, unquoteLiteral(condition)))
	}
	return host + path + " (" + strings.TrimSpace("snippet "+strings.Join(locations, ", ")) + ")"
}

// printableOrSpace keeps the text of a malformed row from controlling a terminal.
func printableOrSpace(r rune) rune {
	if r < ' ' || r > '~' {
		return ' '
	}
	return r
}

// describePathPattern takes a declared expression, or a result of literalPattern.
func describePathPattern(host, pattern string) string {
	switch p := readPattern(pattern, false); p.rest {
	case `\z`:
		return host + p.Start + " (Exact)"
	case `(?:/|\z)`:
		return host + p.Start + "/"
	case ")":
		return host + p.Start
	}
	return nameOfExpression(host, pattern)
}

// describeLocationPattern returns the arguments of an nginx location, such as "/a", "= /a" or `~ \.php$`, for a result of
// urlpath.ParseSearch without its flag. It returns "" if every path matches.
func describeLocationPattern(pattern string, ignoresCase bool) string {
	pattern = strings.Replace(pattern, `(?:\x250A)?$`, "$", 1) // the parser adds an optional newline
	p := readPattern(pattern, ignoresCase)
	switch {
	case pattern == "":
		return ""
	case p.rest == "" && !ignoresCase:
		return p.Start
	case p.rest == "$" && !ignoresCase:
		return "= " + p.Start
	}

	operator := "~ "
	if ignoresCase {
		operator = "~* "
	}
	if inner, isNegated := strings.CutPrefix(pattern, "(?!"); isNegated && strings.HasSuffix(inner, ")") && !strings.Contains(inner, "(") {
		operator = "!" + operator
		pattern = strings.TrimSuffix(inner, ")")
	}
	if inner, isUnanchored := strings.CutPrefix(pattern, ".*?"); isUnanchored {
		return operator + readablePattern(inner)
	}
	return operator + "^" + readablePattern(pattern)
}

// patternToken matches a character class or an escape.
var patternToken = regexp.MustCompile(`\[(?:\\.|[^\]\\])*\]|\\x[2-7][0-9a-f]|\\.`)

// usualSpellings has the tokens that a user would have written differently, with the same meaning.
var usualSpellings = map[string]string{`\-`: "-", `\z`: "$"}

// readablePattern undoes the escapes that only HAProxy needs. Different patterns stay different.
func readablePattern(pattern string) string {
	return patternToken.ReplaceAllStringFunc(pattern, func(token string) string {
		if isPrintable := strings.HasPrefix(token, `\x`) && token != `\x20` && token != `\x7f`; isPrintable {
			return regexp.QuoteMeta(unquoteLiteral(token))
		}
		return cmp.Or(usualSpellings[token], token)
	})
}

// nameOfExpression returns a name such as `shop.example/.*\.css$ (regex)`, for an Ingress or a route. Different patterns
// get different names.
func nameOfExpression(host, pattern string) string {
	pattern = readablePattern(pattern)
	if !strings.HasPrefix(pattern, "/") {
		pattern = "/^" + pattern // no pattern starts with ^
	}
	return host + pattern + " (regex)"
}

// readListKey is the inverse of listKey. path is decoded, and empty if the key is not that of a path.
func readListKey(key string) (list, path string, isExact bool) {
	list = key[:min(len(key), listIDBytes)]
	digits, isExact := strings.CutSuffix(key[len(list):], exactMark)
	raw, _ := hex.DecodeString(digits) // a malformed key gives a shorter path
	return list, string(raw), isExact
}

// describeListedPath takes the results of readListKey.
func describeListedPath(path string, isExact bool) string {
	if isExact {
		return urlpath.Escape(cmp.Or(strings.TrimSuffix(path, "/"), "/")) + " (Exact)"
	}
	return urlpath.Escape(path)
}

// listKeyInMap matches the key of a path in the text of ProtectedPathsMap.
var listKeyInMap = regexp.MustCompile(`(?m)^\w{16}2F\S*`)

// withReadableListKeys replaces the hex in the text of ProtectedPathsMap with the paths.
func withReadableListKeys(text string) string {
	return listKeyInMap.ReplaceAllStringFunc(text, func(key string) string {
		list, path, isExact := readListKey(key)
		return list + describeListedPath(path, isExact)
	})
}

const (
	// refusedPathsSetting names the setting that lists the paths of ProtectedPathsMap that a route refuses.
	refusedPathsSetting = "refuses what other routes protect"
	// maxShownPaths bounds the paths in that setting.
	maxShownPaths = 5
)

// refusedPath is a path that a route refuses if its listRow says so.
type refusedPath struct {
	listRow
	// start begins all its requests, in lower case. text is such as "/admin/ of Ingress shop/admin".
	start, text string
}

// refusedPaths has the protected paths by the ID of their list, and the protected matches by their Service.
type refusedPaths struct {
	byList    map[string][]refusedPath
	byService map[string][]explainedMatch
}

func newRefusedPaths(m Maps) refusedPaths {
	r := refusedPaths{byList: map[string][]refusedPath{}, byService: newProtectedIndex(m).matches}
	for _, entry := range m[ProtectedPathsMap].Entries {
		list, path, isExact := readListKey(entry.Key)
		row := readListRow(entry.Value)
		if isOwnRow := path != "" && row.length >= len(path); isOwnRow { // otherwise it repeats a shorter path
			r.byList[list] = append(r.byList[list], newRefusedPath(row, path, describeListedPath(path, isExact)))
		}
	}
	return r
}

func newRefusedPath(row listRow, start, name string) refusedPath {
	protector := row.protector[:max(0, strings.LastIndex(row.protector, "/"))] // without its revision
	return refusedPath{listRow: row, start: urlpath.Lower(start), text: fmt.Sprintf("%s of %s", name, model.ParseQualifiedName(protector))}
}

// addTo lists the paths that a route refuses, if it can get their requests: in another spelling, through a rewrite, or
// because they are not served.
func (r refusedPaths) addTo(route *DescribedRoute, siblings *model.Siblings) {
	var shown, exact []string
	start := urlpath.Lower(strings.TrimSuffix(urlpath.Decode(route.Start), "/"))
	add := func(p refusedPath, conditions Conditions) {
		mayOverlap := siblings.Rewritten || strings.HasPrefix(p.start, start) || strings.HasPrefix(start, p.start)
		if mayOverlap && p.refuses(siblings) {
			shown = append(shown, p.text)
			exact = append(exact, p.text, string(conditions))
		}
	}

	for _, list := range siblings.Lists {
		for _, p := range r.byList[list] {
			add(p, "")
		}
	}

	service := route.Row.ServiceObject()
	for _, m := range r.byService[service.Namespace+"/"+service.Name] {
		if !m.site.Covers(route.Host) && !model.Covers(route.Host, m.site.Host) {
			continue
		}

		name := describePathPattern("", ReadKey(m.pattern.Key))
		if m.when != "" {
			name += " with " + m.when.String()
		}

		add(newRefusedPath(m.listRow, m.pattern.Start, name), m.when)
	}

	if len(shown) > 0 {
		route.Settings.Add(refusedPathsSetting, textutil.List(slices.Compact(shown), maxShownPaths), model.Digest(exact...))
	}
}
