package rows

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/urlpath"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
)

// ProtectedMatchesMap has a regular expression for each model.ProtectedMatch. A guarded route refuses a request if one of
// them matches this text, after which the description of the request follows for a Gateway's host:
//
//	NAMESPACE/SERVICE|SITE|ID OF THE ROUTE|PATH THAT THE SERVICE RECEIVES
//	THE NEXT LINE WITH AN ARBITRARY END, OR NOTHING IF THE CLIENT HAS CHOSEN NO PART OF A NEW PATH
//	THE START OF THE PATH THAT THE CLIENT CANNOT CHOOSE, WHICH IS ALL OF IT UNLESS THE ROUTE HAS A REWRITE OR SIBLINGS
//
// A row does not match if the other paths meet the match too, and so do the conditions as the router reads them. The
// route's author has then made an exception. For example, the target /admin/$1 is one for /admin/.*, but /$1 is none for /[a-z]*$.
const ProtectedMatchesMap = "maps/holdfast.protected-matches.map"

// conditionsMark precedes the conditions in a key of ProtectedMatchesMap.
const conditionsMark = "(?#when)"

func (w *writer) addProtectedMatches(f *model.Fleet) {
	entries := map[string]plan.MapEntry{}
	for _, site := range f.Sites {
		for _, m := range site.ProtectedMatches {
			key := protectedMatchKey(site.Name, m)
			entries[key] = plan.MapEntry{Key: key, Value: "deny"}
		}
	}

	for _, site := range f.Sites {
		for _, p := range site.ProtectedPaths {
			// A template without lists looks only here after it has replaced a prefix.
			if p.NeedsMatch || f.LacksProtectedPaths && p.Rewritten && site.Name.IsTable() {
				key := protectedMatchKey(site.Name, p.ProtectedMatch)
				entries[key] = explainMatch(key, site.Name, &p)
			}
		}
	}

	for _, key := range slices.Sorted(maps.Keys(entries)) {
		w.add("protected-matches", entries[key].Key, entries[key].Value)
	}
}

// FitsProtectedMatch reports whether a row of ProtectedMatchesMap can test some conditions.
func FitsProtectedMatch(c *model.Conditions) bool {
	return len(anyReadingOf(c)+patternOf(c)) <= model.MaxProtectedMatchBytes
}

func protectedMatchKey(site model.SiteName, m model.ProtectedMatch) string {
	host := urlpath.QuoteLiteral(site.Host)
	switch suffix, isWildcard := strings.CutPrefix(site.Host, "*"); {
	case isWildcard && (site.IsTable() || site == model.AnySite):
		host = `[^|]*` + urlpath.QuoteLiteral(suffix)
	case isWildcard:
		host = `[^|.]*` + urlpath.QuoteLiteral(suffix)
	}

	// A route with the same protections has already checked the request.
	checkedBy := urlpath.QuoteLiteral(sourceID(m.ProtectedBy))
	switch {
	case m.Closed:
		checkedBy = "(?!)"
	case m.Revision != "":
		checkedBy = m.ProtectedBy.Namespace + `/[^|]*/` + m.Revision[:accessDigestBytes]
	}

	// The namespace of the route precedes a Service of another namespace.
	start := fmt.Sprintf(`(*LF)(?m)\A(?:[^/|]*+/)?%s/%s\|%s\|(?!%s\|)[^|]*+\|`, m.Service.Namespace, m.Service.Name, host, checkedBy)
	if m.IsUnserved {
		return start + `.*+\n.` // the second line is not empty
	}

	e := ExpressionOf(m.Path)
	path := e.Pattern
	if m.Path.Expression != nil {
		path = e.LinePattern
	} else if m.Path.Kind == model.Exact {
		path = urlpath.QuoteLiteral(strings.TrimSuffix(urlpath.Decode(m.Path.Value), "/")) + "/?$"
	}
	if path = withinLine.Replace(path); e.MaxPathBytes > 0 {
		// A path that is too long to evaluate counts as a match.
		path = fmt.Sprintf("(?=%s).{%d}|(?!.{%[2]d})%s", urlpath.QuoteLiteral(e.Prefix), e.MaxPathBytes+1, path)
	}

	// The description of the request has the gRPC method of the path before its rewrite.
	conditions := *cmp.Or(m.Path.Conditions, &model.Conditions{})
	if conditions.RPC != "" {
		path = `/[^/\n]*+/` + urlpath.QuoteLiteral(conditions.RPC) + `(?![^/\n])`
		conditions.RPC = ""
	}

	anyReading := anyReadingOf(&conditions)
	routersReading := patternOf(&conditions)
	if !FitsProtectedMatch(&conditions) {
		// Without its conditions, the row refuses all rewrites to the path.
		anyReading = ""
		routersReading = ""
	}

	return start + fmt.Sprintf(`(?=(?<path>(?i)%s)).*+\n%s(?=.*+\n%s)(?!(?=$|(?&path)).*+\n(?=(?&path))%s)`,
		path, conditionsMark, anyReading, routersReading)
}

// quotedPunctuation matches the characters of a quoted header name that CGI, PHP or WSGI turn into underscores.
var quotedPunctuation = regexp.MustCompile(`\\x..|\\?[^a-z0-9]`)

// anyReadingOf is like patternOf, but also accepts a later occurrence of a name, and other punctuation in that of a header.
func anyReadingOf(conditions *model.Conditions) (pattern string) {
	for _, c := range conditionsOf(conditions) {
		name := urlpath.QuoteLiteral(c.name)
		value := urlpath.QuoteLiteral(c.value)
		if c.mark == queryMark {
			pattern += fmt.Sprintf(`(?=.*+\n.*+\n\r(?:.*&%s%s&|&.{%d}&))`, name, value, maxQueryBytes+1)
			continue
		}

		if isPseudoHeader := strings.HasPrefix(c.name, ":"); !isPseudoHeader {
			name = anySpellingOf(strings.TrimSuffix(c.name, ": "))
		}
		pattern += fmt.Sprintf(`(?=(?s:.*)\n%s%s\r)`, name, value)
	}

	for _, p := range conditions.Patterns {
		pattern += anyReadingOfPattern(p)
	}
	return pattern
}

// anySpellingOf returns an expression for the start of a header's line, with any punctuation in its name.
func anySpellingOf(name string) string {
	return quotedPunctuation.ReplaceAllLiteralString(urlpath.QuoteLiteral(name), `[\W_]`) + `:\x20`
}
