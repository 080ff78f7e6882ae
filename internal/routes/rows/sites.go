package rows

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/urlpath"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
)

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

// Sites returns the wanted sites by host.
func (m Maps) Sites(wanted func(host string) bool) map[string]*Site {
	sites := map[string]*Site{}
	for _, row := range m[hostsMap].Entries {
		if host, _ := splitKey(row.Key); sites[host] == nil && wanted(host) {
			fallback := strings.TrimPrefix(row.Value, copiedRoute)
			sites[host] = &Site{Host: host, Fallback: fallback, Exact: map[string]string{}, Prefixes: map[string]string{}}
		}
	}
	for _, file := range pathMaps {
		for _, row := range m[file].Entries {
			host, path := splitKey(row.Key)
			if site := sites[host]; site != nil {
				site.addRow(file, path, row)
			}
		}
	}
	return sites
}

func (s *Site) addRow(file, path string, row plan.MapEntry) {
	route := strings.TrimPrefix(row.Value, copiedRoute)
	if route == pathTooLong {
		return
	}
	switch file {
	case exactMap:
		setFirst(s.Exact, path, route)
	case prefixMap:
		setFirst(s.Prefixes, path, route)
	default:
		s.Scan = append(s.Scan, readScanRow(row.Key, path, row.Value))
	}
}

// setFirst keeps the first of several rows with one key, as HAProxy does.
func setFirst(values map[string]string, key, value string) {
	if values[key] == "" {
		values[key] = value
	}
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
		if !row.repeatsLiteralRoute {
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
		return row.isForLiteralPath() && isChallenge(row.Start)
	})
	return other
}
