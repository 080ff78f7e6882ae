package access

import (
	"cmp"
	"slices"
	"sync"

	"github.com/holdfast-project/holdfast/internal/ingress/model"
	"github.com/holdfast-project/holdfast/internal/ingress/rows"
	"github.com/holdfast-project/holdfast/internal/ingress/urlpath"
)

// Table routes requests as the Ingress library does. It is not safe for concurrent use.
type Table struct {
	sites  map[string]*rows.Site
	checks rows.CheckReader
	cache  map[hostRoute]*Access
	// splits returns the traffic splits by path ID. It reads them only once.
	splits func() map[string][]rows.Split
	// defaults has the source lists of the fleet's defaults.
	defaults         clients
	defaultsRevision string
	budget           budget
}

type hostRoute struct {
	host  string
	route rows.Route
}

// possibleRoute is a route that a request may take. key identifies its regular expression. It is empty for the
// ordinary route, which applies if no expression matches.
type possibleRoute struct {
	key string
	*Access
}

// isUnserved reports whether the request matches no route. An empty namespace alone does not show that: when
// possibleRoutes exceeds its work limit, it returns a public placeholder route, which has no namespace either.
func (r possibleRoute) isUnserved() bool { return r.Namespace == "" && r.Level == None }

var noSite = &rows.Site{}

// New returns the table of a plan's maps.
func New(maps rows.Maps) *Table { return newTable(maps, func(string) bool { return true }) }

func newTable(maps rows.Maps, wanted func(host string) bool) *Table {
	t := &Table{sites: maps.Sites(wanted), checks: rows.CheckReader{Maps: maps}, cache: map[hostRoute]*Access{}, splits: sync.OnceValue(maps.Splits)}
	revision, allow, deny := t.checks.Defaults()
	t.defaultsRevision = revision
	t.defaults = clients{allow: union(allow), deny: union(deny)}
	return t
}

// withoutChallenges returns a table for some sites of the same output, without the routes of single ACME challenges.
func (t *Table) withoutChallenges(sites map[string]*rows.Site) *Table {
	other := *t
	other.sites = make(map[string]*rows.Site, len(sites))
	for host, s := range sites {
		other.sites[host] = s.WithoutChallenges()
	}
	return &other
}

// Lookup returns the access of a host and a normalized path. If it is uncertain which regular expression matches, it
// combines the possible routes with mostOpen.
func (t *Table) Lookup(host, path string) *Access {
	return mostOpen(t.possibleRoutes(t.site(host), path))
}

// mostOpen returns the access of the most open route, with only those kinds of protection that all reachable routes
// have.
func mostOpen(routes []possibleRoute) *Access {
	open := *slices.MinFunc(routes, func(a, b possibleRoute) int { return cmp.Compare(a.Level, b.Level) }).Access
	open.Kinds = slices.DeleteFunc(slices.Clone(open.Kinds), func(kind string) bool {
		return slices.ContainsFunc(routes, func(r possibleRoute) bool { return r.Level != None && !slices.Contains(r.Kinds, kind) })
	})
	return &open
}

// site returns the routes that serve a host: its own, or else those of its wildcard, or else those without a host.
func (t *Table) site(host string) *rows.Site {
	return cmp.Or(t.sites[host], t.sites[model.WildcardOf(host)], t.sites[model.AnyHost], noSite)
}

// possibleRoutes returns the routes that a request may take, in the order in which HAProxy tries them. There can be
// several, because the site's regular expressions (s.Scan) are not run: /api/v[1-2] possibly matches /api/v3, judging
// by its literal start. The result always ends with a route that is certain to match.
//
// If the work exceeds maxSteps, it assumes the worst, and returns one public route in place of the remaining ones.
func (t *Table) possibleRoutes(s *rows.Site, path string) (found []possibleRoute) {
	// The ordinary route applies if no expression matches: the exact path, or the longest prefix, or the fallback.
	ordinary := s.Exact[path]
	for prefix := path + "/"; ordinary == "" && prefix != ""; prefix = prefix[:len(prefix)-1] {
		ordinary = s.Prefixes[prefix]
	}
	ordinary = cmp.Or(ordinary, s.Fallback)

	decoded := urlpath.Decode(path)
	limit := t.checks.Steps + maxSteps
	for _, row := range s.Scan {
		if t.checks.Steps > limit {
			return append(found, possibleRoute{Access: &Access{Level: Public, admitted: clients{allow: everyone}, exempt: clients{allow: everyone}}})
		}
		if possible, certain := row.Match(decoded); possible {
			// A row without a value keeps the ordinary route.
			found = append(found, possibleRoute{key: row.Key, Access: t.access(s, cmp.Or(row.Value, ordinary))})
			if certain {
				return found
			}
		}
	}
	return append(found, possibleRoute{Access: t.access(s, ordinary)})
}

// access returns the access of the route in a map value. Routes of a host that differ only in PathID share a cache entry.
func (t *Table) access(s *rows.Site, value string) *Access {
	key := hostRoute{s.Host, rows.ReadRoute(value)}
	key.route.PathID = ""
	if t.cache[key] == nil {
		// newAccess goes through the default lists. Four of their networks count as one step.
		t.checks.Steps += (len(t.defaults.allow) + len(t.defaults.deny)) / 4
		t.cache[key] = newAccess(s.Host, key.route, t.checks.Read(s.Host, key.route), t.defaults)
	}
	return t.cache[key]
}

func (t *Table) hasProtection(s *rows.Site) bool {
	for _, values := range []map[string]string{s.Exact, s.Prefixes} {
		for _, value := range values {
			if t.access(s, value).isProtected() {
				return true
			}
		}
	}
	return t.access(s, s.Fallback).isProtected() || slices.ContainsFunc(s.Scan, func(row rows.ScanRow) bool { return t.access(s, row.Value).isProtected() })
}
