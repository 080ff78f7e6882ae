package rows

import (
	"cmp"
	"fmt"
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/holdfast-project/holdfast/internal/ingress/model"
	"github.com/holdfast-project/holdfast/internal/ingress/urlpath"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
)

const (
	hostsMap    = "maps/hosts.map"
	exactMap    = "maps/exact.map"
	prefixMap   = "maps/prefix.map"
	subjectsMap = "maps/subjects.map"
)

// routeMaps are the paths of the maps whose values are routes.
var routeMaps = func() []string {
	paths := []string{hostsMap, exactMap, prefixMap}
	for number := range regexMaps {
		paths = append(paths, fmt.Sprintf("maps/regex-%d.map", number))
	}
	return paths
}()

// Maps are the maps of a plan, by path.
type Maps map[string]plan.Map

// Site has the routes of one host, as values for ReadRoute.
type Site struct {
	Host, Fallback string
	// Exact and Prefixes are keyed by path. A prefix is compared with the request's path plus a slash.
	Exact, Prefixes map[string]string
	// Scan is tried in order, and overrides the other routes.
	Scan []ScanRow
}

// Row is a path and its route, as a value for ReadRoute.
type Row struct {
	model.Key
	Route string
}

// Rows returns each route of the site once, sorted by path.
func (s *Site) Rows() (all []Row) {
	add := func(kind model.PathKind, path, value string) {
		if ReadRoute(value).Namespace != "" {
			all = append(all, Row{model.Key{Host: s.Host, Kind: kind, Value: path}, value})
		}
	}
	add(model.Fallback, "", s.Fallback)
	for path, value := range s.Exact {
		add(model.Exact, path, value)
	}
	for path, value := range s.Prefixes {
		// A widened path has two rows with the same value, /app/ and /app. List only the second.
		if wider, isSegments := strings.CutSuffix(path, "/"); !isSegments || s.Prefixes[wider] != value {
			add(model.Prefix(path).Kind, path, value)
		}
	}
	for _, row := range s.Scan {
		if !row.copied {
			add(model.Expression, ReadKey(row.Key), row.Value)
		}
	}
	slices.SortStableFunc(all, func(a, b Row) int { return cmp.Or(cmp.Compare(a.Value, b.Value), cmp.Compare(a.Kind, b.Kind)) })
	return all
}

// WithoutChallenges returns a copy of the site that lacks the rows of each literal path that names one ACME challenge.
func (s *Site) WithoutChallenges() *Site {
	isChallenge := func(path string) bool { return urlpath.IsChallenge(strings.TrimSuffix(path, "/")) }
	other := &Site{Host: s.Host, Fallback: s.Fallback, Exact: maps.Clone(s.Exact), Prefixes: maps.Clone(s.Prefixes)}
	maps.DeleteFunc(other.Exact, func(path, _ string) bool { return urlpath.IsChallenge(path) })
	maps.DeleteFunc(other.Prefixes, func(path, _ string) bool { return isChallenge(path) })
	other.Scan = slices.DeleteFunc(slices.Clone(s.Scan), func(row ScanRow) bool {
		isLiteral := row.copied || row.Value == ""
		return isLiteral && isChallenge(row.Start)
	})
	return other
}

// IsLibraryMap reports whether Maps needs the file with a path.
func IsLibraryMap(path string) bool {
	return slices.Contains(routeMaps, path) || path == SettingsMap || path == SourcesMap || path == subjectsMap
}

// ScanRow is a row of a map of expressions.
type ScanRow struct {
	// Value is empty if the row keeps the ordinary route.
	Key, Value string
	// Start begins every decoded path that matches. rest is the remainder of the pattern.
	Start, rest string
	ignoresCase bool
	// copied means that the route also has an ordinary row.
	copied bool
	// outer must match too. It is the path or the location around a directive of a snippet.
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

func (r *ScanRow) matchOwn(path string) (possible, certain bool) {
	start := path[:min(len(path), len(r.Start))]
	if start != r.Start && !(r.ignoresCase && strings.EqualFold(start, r.Start)) {
		return false, false
	}
	// For these few endings of a pattern, the result is certain without evaluating a regular expression.
	switch rest := path[len(start):]; r.rest {
	case "", ")", ".*", "(.*)":
		return true, true
	case `\z`, "$":
		return rest == "", true
	case `(?:/|\z)`:
		return rest == "" || rest[0] == '/', true
	}
	return true, false
}

// literalStart matches a result of urlpath.QuoteLiteral, which ordinaryPattern may have put into a lookahead.
var literalStart = regexp.MustCompile(`^(?:\(\?=)?((?:[\w/~]|\\[.-]|\\x[0-9a-f]{2})*)`)

func unquoteLiteral(pattern string) string {
	text, _ := url.PathUnescape(strings.ReplaceAll(strings.ReplaceAll(pattern, `\x`, "%"), `\`, "")) // the escapes are valid
	return text
}

// snippetPart matches the start of a result of urlpath.ParseSearch, with the end of the lookahead before it.
var snippetPart = regexp.MustCompile(`\)?(?:\(\?=)?\(\?-?i\)`)

// IsSnippet reports whether the row with a result of ReadKey stands for a directive of a snippet. Such a row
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
	r.Key = strings.Clone(pattern) // a comparison can keep the key for longer than the output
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

// splitKey returns the host of a route's key, and its path or pattern.
func splitKey(key string) (host, path string) {
	if expression, ok := strings.CutPrefix(ReadKey(key), "(?s)^"); ok {
		host, path, _ = strings.Cut(expression, `\|`)
		return unquoteLiteral(host), path
	}
	host, _, _ = strings.Cut(key, "/")
	return host, key[len(host):]
}

// AreOfLibrary reports whether the maps have the layout of the Ingress library.
func (m Maps) AreOfLibrary() bool {
	return !slices.ContainsFunc([]string{hostsMap, exactMap, prefixMap, SettingsMap, SourcesMap}, func(path string) bool { return m[path].Path == "" })
}

// Sites returns the wanted sites by host.
func (m Maps) Sites(wanted func(host string) bool) map[string]*Site {
	sites := map[string]*Site{}
	for _, file := range routeMaps {
		for _, row := range m[file].Entries {
			host, path := splitKey(row.Key)
			value := strings.TrimPrefix(row.Value, copiedRoute)
			site := sites[host]
			if site == nil && file == hostsMap && wanted(host) {
				sites[host] = &Site{Host: host, Fallback: value, Exact: map[string]string{}, Prefixes: map[string]string{}}
			}
			if site == nil || file == hostsMap || value == pathTooLong {
				continue
			}
			switch file {
			case exactMap:
				setFirst(site.Exact, path, value)
			case prefixMap:
				setFirst(site.Prefixes, path, value)
			default:
				site.Scan = append(site.Scan, readScanRow(row.Key, path, row.Value))
			}
		}
	}
	return sites
}

// Routes yields the host and the route of each row.
func (m Maps) Routes(yield func(string, Route) bool) {
	for _, file := range routeMaps {
		for _, row := range m[file].Entries {
			host, _ := splitKey(row.Key)
			if !yield(host, ReadRoute(strings.TrimPrefix(row.Value, copiedRoute))) {
				return
			}
		}
	}
}

// setFirst keeps the first of several rows with one key, as HAProxy does.
func setFirst(values map[string]string, key, value string) {
	if values[key] == "" {
		values[key] = value
	}
}

// ChangedHosts returns the hosts whose routes or settings may differ.
func ChangedHosts(before, after Maps) map[string]bool {
	ids := map[string]bool{}
	all := len(changedRows(before, after, subjectsMap)) > 0
	for _, row := range slices.Concat(changedRows(before, after, SettingsMap), changedRows(before, after, SourcesMap)) {
		ids[ReadID(row.Key)] = true
		all = all || ids[DefaultsID] || !strings.Contains(row.Key, "|") // a trusted proxy has no ID
	}

	hosts := map[string]bool{}
	for _, file := range routeMaps {
		for _, row := range changedRows(before, after, file) {
			host, _ := splitKey(row.Key)
			hosts[host] = true
		}
		if !all && len(ids) == 0 {
			continue
		}
		for _, row := range after[file].Entries {
			host, _ := splitKey(row.Key)
			route := ReadRoute(row.Value)
			settingsChanged := ids[host] || ids[route.ID] || ids[route.PathID]
			if all || settingsChanged {
				hosts[host] = true
			}
		}
	}
	return hosts
}

// changedRows returns the rows that were added, removed or moved. After a large insertion, it also returns unchanged rows.
func changedRows(before, after Maps, file string) (changed []plan.MapEntry) {
	// lookahead is the largest insertion after which the comparison finds the common rows again.
	const lookahead = 64
	rest := after[file].Entries
	for _, row := range before[file].Entries {
		if at := slices.Index(rest[:min(len(rest), lookahead)], row); at >= 0 {
			changed = append(changed, rest[:at]...)
			rest = rest[at+1:]
		} else {
			changed = append(changed, row)
		}
	}
	return append(changed, rest...)
}
