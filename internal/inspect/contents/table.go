package contents

import (
	"bytes"
	"cmp"
	"iter"
	"slices"
	"sync"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/endpoints"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/rows"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
)

// Route is a map row whose value is one of the plan's backends. Further fields may follow, each after a "|".
// The row of a Gateway has a route for each match and backend. Key is a name from rows.NamedChoices.
//
// A choice is one backend in a row, and a key identifies it within its map. The row of an Ingress has one choice, with the row's key:
//
//	example.org/ shop_web_80|shop|site|web
//
// This row of a Gateway has two, with the keys "a.x.org@https/shop/" and "a.x.org@https/shop/ (backend 2)":
//
//	c8e8~a.x.org@https/shop/ *100*90:ROUTE*100:ROUTE
type Route struct{ Map, Key, Backend string }

// Table is the routing table of one output. It is immutable and safe for concurrent use. A nil
// *Table is the empty table.
type Table struct {
	plan *plan.Plan
	// maps is keyed by path. An unchanged routeMap or tlsTable is shared with the previous table.
	maps   map[string]*routeMap
	tls    *tlsTable
	counts Counts
	// services has the Service port of each streamed backend. Their endpoints are unknown until WithEndpoints sets answers.
	services map[string]endpoints.Key
	answers  map[endpoints.Key]endpoints.Answer
}

// Counts is the size of a table. Routes includes closed routes.
type Counts struct{ Routes, Backends, BackendsWithServers, TLSNames int }

// routeMap holds the routes of one map file.
type routeMap struct {
	entries []plan.MapEntry
	// backends maps the key of each route to its backend.
	backends map[string]string
	// idle has the keys of the routes with the weight 0. If several rows yield a key, it must have the weight 0 in all of them.
	idle sets.Set[string]
}

// choices returns the first choice for the key of each route. path is that of the map.
func (m *routeMap) choices(path string) map[string]rows.Choice { return m.choicesOf(path, m.backends) }

// choicesOf is like choices, for a part of m.backends.
func (m *routeMap) choicesOf(path string, backends map[string]string) map[string]rows.Choice {
	all := make(map[string]rows.Choice, len(backends))
	for _, entry := range slices.Backward(m.entries) {
		for key, choice := range rows.NamedChoices(path, entry) {
			if backends[key] != "" {
				all[key] = choice
			}
		}
	}
	return all
}

var emptyTable = &Table{plan: &plan.Plan{}, tls: &tlsTable{}}

func (t *Table) orEmpty() *Table {
	if t == nil {
		return emptyTable
	}
	return t
}

// New returns the table of a plan, which must not be modified afterwards.
//
// content returns a file by its path in the plan, including plan.ConfigPath. It may be nil or return
// nil. The TLS names and Service ports that depend on such a file are then unknown, unless previous has the same file.
//
// previous may be nil. Its maps, crt-lists and certificates are not parsed again if they are unchanged.
func New(p *plan.Plan, content func(path string) []byte, previous *Table) *Table {
	if p == nil {
		return nil
	}
	if content == nil {
		content = func(string) []byte { return nil }
	}

	previous = previous.orEmpty()
	configuration := content(plan.ConfigPath)
	t := &Table{plan: p, maps: make(map[string]*routeMap, len(p.Maps)), tls: newTLSTable(p, configuration, content, previous)}
	t.services = servicesOf(p, configuration, previous)
	t.countBackendsWithServers()
	t.counts.Backends = len(p.Backends)
	t.counts.TLSNames = len(t.tls.names)

	// A row is a route only if its backend exists, so a map's routes can be reused only if the backends are the same.
	sameBackends := t.hasSameBackendNames(previous)
	for path, m := range p.Maps {
		routes := previous.maps[path]
		if routes == nil {
			routes = t.newRouteMap(path, m.Entries, 0)
		} else if !sameBackends || !slices.Equal(routes.entries, m.Entries) {
			routes = t.newRouteMap(path, m.Entries, len(routes.backends))
		}

		t.maps[path] = routes
		t.counts.Routes += len(routes.backends)
	}
	return t
}

func (t *Table) hasSameBackendNames(other *Table) bool {
	if len(t.plan.Backends) != len(other.plan.Backends) {
		return false
	}
	for name := range t.plan.Backends {
		if !other.hasBackend(name) {
			return false
		}
	}
	return true
}

// Of returns the table of an output, which may be nil. See New.
func Of(o *checkpoint.Output, previous *Table) *Table {
	if o == nil {
		return nil
	}

	files := sync.OnceValue(func() map[string][]byte {
		byPath := make(map[string][]byte, len(o.Artifacts))
		for i := range o.Artifacts {
			byPath[o.Artifacts[i].RuntimePath] = o.Artifacts[i].Content
		}
		return byPath
	})
	return New(o.Plan, func(path string) []byte {
		if path == plan.ConfigPath {
			return o.Configuration
		}
		return files()[path]
	}, previous)
}

// newRouteMap finds the routes of a map file. expected is their likely number.
func (t *Table) newRouteMap(path string, entries []plan.MapEntry, expected int) *routeMap {
	m := &routeMap{entries: entries, backends: make(map[string]string, expected), idle: sets.New[string]()}
	for route, isIdle := range routesIn(path, entries, t.hasBackend) {
		// A Gateway's keys repeat in the copies of a table, and a route is not idle if it gets requests through one of them.
		if !isIdle {
			m.idle.Delete(route.Key)
		} else if m.backends[route.Key] == "" {
			m.idle.Insert(route.Key)
		}

		m.backends[route.Key] = route.Backend
	}
	return m
}

// routesIn yields the routes of a map file, and whether they have the weight 0. HAProxy uses the first of several rows with
// the same key, so it starts with the last row, and lets the caller overwrite later rows with earlier ones.
func routesIn(path string, entries []plan.MapEntry, hasBackend func(string) bool) iter.Seq2[Route, bool] {
	return func(yield func(route Route, isIdle bool) bool) {
		for _, entry := range slices.Backward(entries) {
			if rows.IsSetting(path, entry.Key) {
				continue
			}

			for key, choice := range rows.NamedChoices(path, entry) {
				backend := rows.ReadRoute(choice.Route).Backend
				if hasBackend(backend) && !yield(Route{Map: path, Key: key, Backend: backend}, choice.IsIdle()) {
					return
				}
			}
		}
	}
}

func (t *Table) hasBackend(name string) bool {
	_, ok := t.plan.Backends[name]
	return ok
}

// backendOf returns the backend of a route, or "" if there is no such route.
func (t *Table) backendOf(path, key string) string {
	if m := t.maps[path]; m != nil {
		return m.backends[key]
	}
	return ""
}

// gatewayRoutes returns the routes of the Gateways.
func (t *Table) gatewayRoutes() *routeMap {
	return cmp.Or(t.orEmpty().maps[rows.TablesMap], &routeMap{})
}

// Counts returns the size of the table. Unknown TLS names are not counted.
func (t *Table) Counts() Counts { return t.orEmpty().counts }

// CountRoutes counts the routes of a stored plan, which may be nil. The plan has one of three forms:
//
//   - A full plan, as in strict mode, has map entries and backends.
//   - A packed plan has neither, and stores the count in Routes.
//   - A packed plan of version 1 has map entries but no backends.
//
// The backends' names are taken from the configuration, which works for both forms with entries.
func CountRoutes(p *plan.Plan, configuration []byte) (count int) {
	if p == nil {
		return 0
	}
	if p.OmitsMapEntries() {
		return *p.Routes
	}

	backends := routedBackends(configuration)
	largest := 0
	for _, m := range p.Maps {
		largest = max(largest, len(m.Entries))
	}

	keys := make(sets.Set[string], largest)
	for path, m := range p.Maps {
		for route := range routesIn(path, m.Entries, backends.Has) {
			keys.Insert(route.Key)
		}

		count += len(keys)
		clear(keys)
	}
	return count
}

// ListRoutes returns the routes that CountRoutes counts, sorted by map and key.
func ListRoutes(maps map[string]plan.Map, configuration []byte) []Route {
	return diffRoutes(emptyTable, storedRoutes(maps, configuration)).Added
}

// storedRoutes returns a table that has only the names of the configuration's backends, and the routes to them.
func storedRoutes(maps map[string]plan.Map, configuration []byte) *Table {
	t := &Table{plan: &plan.Plan{Backends: map[string]plan.Backend{}}, maps: make(map[string]*routeMap, len(maps))}
	for name := range routedBackends(configuration) {
		t.plan.Backends[name] = plan.Backend{}
	}

	for path, m := range maps {
		t.maps[path] = t.newRouteMap(path, m.Entries, 0)
		t.counts.Routes += len(t.maps[path].backends)
	}
	return t
}

// routedBackends returns the names of the backends of a configuration to which a route can lead.
func routedBackends(configuration []byte) sets.Set[string] {
	names := sets.New[string]()
	for line := range bytes.Lines(configuration) {
		if rest, found := bytes.CutPrefix(line, []byte("backend ")); found && len(names) < plan.MaxSections {
			name, _, _ := bytes.Cut(bytes.TrimSpace(rest), []byte(" "))
			names.Insert(string(name))
		}
	}
	return names.Delete(rows.NoRoute) // its rows mark the absence of a route
}

// ForwardingBackends counts the backends that pass requests on, and names those of them that have no servers and therefore
// respond with 503. An empty backend is in neither result if it needs no servers: that of a closed route, of a redirect, or
// of a traffic split whose route has servers of its own (see spareBackends).
func (t *Table) ForwardingBackends() (total int, withoutEndpoints []string) {
	t = t.orEmpty()
	spare := spareBackends(t, t) // nothing changes, so the table is both "before" and "after"
	for name := range t.plan.Backends {
		if t.serverCount(name) == 0 && !rows.RespondsItself(name) && !spare.Has(name) {
			withoutEndpoints = append(withoutEndpoints, name)
		}
	}
	return t.counts.BackendsWithServers + len(withoutEndpoints), withoutEndpoints
}

// NamesObjects reports whether the routes have the layout of the built-in template, so that RoutesByObject is complete.
func (t *Table) NamesObjects() bool { return rows.Maps(t.orEmpty().plan.Maps).AreOfLibrary() }

// RoutesByObject returns how many routes each Ingress or route of the Gateway API serves. A traffic split counts as a route,
// and a closed route does not.
// The built-in template writes the object's name into each map row, but other templates may not; see NamesObjects.
// Each call computes a new map.
func (t *Table) RoutesByObject() map[model.Object]int {
	all := map[model.Object]int{}
	for path, m := range t.orEmpty().maps {
		for _, choice := range m.choices(path) {
			if route := rows.ReadRoute(choice.Route); route.Backend != rows.ClosedBackend {
				all[route.Object()]++
			}
		}
	}

	for _, splits := range rows.Maps(t.orEmpty().plan.Maps).Splits() {
		for _, split := range splits {
			all[split.Object()]++
		}
	}
	return all
}
