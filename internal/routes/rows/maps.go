package rows

import (
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/holdfast-project/holdfast/internal/haproxy/syntax"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
)

// The maps that hold routes have these keys:
//
//	hosts.map     example.org                  the route for the requests that match no path
//	hosts.map     example.org/.well-known/...  see addChallenges
//	exact.map     example.org/app
//	prefix.map    example.org/app/
//	regex-N.map   (?s)^example\.org\|PATTERN   see ScanRow
//
// See TablesMap for the rows of Gateways, and PassthroughMap for those of ssl-passthrough.

const (
	hostsMap    = "maps/hosts.map"
	exactMap    = "maps/exact.map"
	prefixMap   = "maps/prefix.map"
	tlsMap      = "maps/tls.map"
	subjectsMap = "maps/subjects.map"
)

// routeMaps are the maps whose values are routes.
var routeMaps = append([]string{hostsMap, PassthroughMap}, pathMaps...)

// pathMaps are the routeMaps whose keys include a request path.
var pathMaps = func() []string {
	paths := []string{exactMap, prefixMap, TablesMap}
	for number := range regexMaps {
		paths = append(paths, fmt.Sprintf("maps/regex-%d.map", number))
	}
	return paths
}()

// Maps are the maps of a plan, by path.
type Maps map[string]plan.Map

// IsLibraryMap reports whether path is one of the built-in template's maps that are read through Maps.
func IsLibraryMap(path string) bool {
	hasPaths := slices.Contains(routeMaps, path) || slices.Contains(TableScanMaps, path)
	return hasPaths || slices.Contains([]string{SettingsMap, SourcesMap, subjectsMap, ProtectedPathsMap, ProtectedMatchesMap}, path)
}

// AreOfLibrary reports whether the maps have the layout of the built-in template.
func (m Maps) AreOfLibrary() bool {
	return !slices.ContainsFunc([]string{
		hostsMap, exactMap, prefixMap, SettingsMap, SourcesMap,
	}, func(path string) bool { return m[path].Path == "" })
}

// Routes yields each route, with the key of its site in Sites.
func (m Maps) Routes(yield func(string, Route) bool) {
	m.RoutesOf(func(string) bool { return true })(yield)
}

// RoutesOf is like Routes, for the wanted sites.
func (m Maps) RoutesOf(wanted func(site string) bool) iter.Seq2[string, Route] {
	return func(yield func(string, Route) bool) {
		for _, file := range routeMaps {
			for _, row := range m[file].Entries {
				host, _ := SplitKey(row.Key)
				if !wanted(host) {
					continue
				}

				for c := range Choices(row.Value) {
					if !yield(host, ReadRoute(c.Route)) {
						return
					}
				}
			}
		}
	}
}

// ObjectsWithLongKeys returns the object of each path whose key exceeds syntax.MaxKeyBytes. Only release 0.1.0 wrote such keys.
func (m Maps) ObjectsWithLongKeys() (objects []model.Object) {
	for _, file := range []string{exactMap, prefixMap, TablesMap} {
		for _, row := range m[file].Entries {
			if len(row.Key) <= syntax.MaxKeyBytes {
				continue
			}

			for c := range Choices(row.Value) {
				objects = append(objects, ReadRoute(c.Route).Object().Clone())
				break // the others can belong to shorter paths
			}
		}
	}
	return objects
}

// SplitKey returns the site of a route's key, as in Maps.Sites, and its path or pattern.
func SplitKey(key string) (host, path string) {
	if expression, ok := strings.CutPrefix(ReadKey(key), "(?s)^"); ok {
		host, path, _ = strings.Cut(expression, `\|`)
		host, _, _ = strings.Cut(host, secondScanMark)
		return unquoteLiteral(host), path
	}
	if reversed, ok := strings.CutPrefix(key, ":"); ok {
		labels := strings.SplitN(reversed+"*", ".", maxHostBytes)
		slices.Reverse(labels)
		return deepWildcard + strings.Join(labels, "."), ""
	}

	host, _, _ = strings.Cut(key, "/")
	return host, key[len(host):]
}
