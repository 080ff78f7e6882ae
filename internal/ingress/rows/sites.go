package rows

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/holdfast-project/holdfast/internal/ingress/model"
	"github.com/holdfast-project/holdfast/internal/ingress/urlpath"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
)

// This file reads the maps of an output back into the routes of each host. The keys of the maps are:
//
//	hosts.map     example.org                  the route for the requests that match no path
//	exact.map     example.org/app
//	prefix.map    example.org/app/
//	regex-N.map   (?s)^example\.org\|PATTERN   see ScanRow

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
	// Fallback is the route for the requests that match no path.
	Host, Fallback string
	// Exact and Prefixes are keyed by path. A prefix is compared with the request's path plus a slash, so the key
	// /app/ matches /app and /app/x, whereas the key /app also matches /apple.
	Exact, Prefixes map[string]string
	// Scan has the rows of the regex maps. They are tried in order, and a match can override the other routes.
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
		// A prefix /app that is widened to match /apple too has two rows with the same value, /app/ and /app.
		// List only the second.
		wider, endsInSlash := strings.CutSuffix(path, "/")
		hasWiderRow := endsInSlash && s.Prefixes[wider] == value
		if !hasWiderRow {
			add(model.Prefix(path).Kind, path, value)
		}
	}
	for _, row := range s.Scan {
		if !row.copied { // a copied route is already listed from Exact or Prefixes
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
		// A Scan row stands for a path of Exact or Prefixes if it repeats that path's route (copied), or defers to it
		// (empty Value). Start is then the path.
		isLiteral := row.copied || row.Value == ""
		return isLiteral && isChallenge(row.Start)
	})
	return other
}

// IsLibraryMap reports whether path is one of the Ingress library's maps that are read through Maps.
func IsLibraryMap(path string) bool {
	return slices.Contains(routeMaps, path) || path == SettingsMap || path == SourcesMap || path == subjectsMap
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
			if file == hostsMap { // the first of routeMaps, so each site exists before its paths are read
				if site == nil && wanted(host) {
					sites[host] = &Site{Host: host, Fallback: value, Exact: map[string]string{}, Prefixes: map[string]string{}}
				}
				continue
			}
			if site == nil || value == pathTooLong { // that value rejects long requests, and is not a route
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
	ids, all := changedSettings(before, after)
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

// changedSettings returns the IDs whose settings may differ. all is true if a change may affect any host.
func changedSettings(before, after Maps) (ids map[string]bool, all bool) {
	ids = map[string]bool{}
	all = len(changedRows(before, after, subjectsMap)) > 0
	for _, row := range slices.Concat(changedRows(before, after, SettingsMap), changedRows(before, after, SourcesMap)) {
		ids[ReadID(row.Key)] = true
		isTrustedProxy := !strings.Contains(row.Key, "|") // its key has no ID
		all = all || ids[DefaultsID] || isTrustedProxy
	}
	return ids, all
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
