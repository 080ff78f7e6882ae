package access

import (
	"cmp"
	"iter"
	"maps"
	"slices"
	"sync"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/rows"
	"github.com/holdfast-project/holdfast/internal/routes/urlpath"
)

// Table routes requests as the built-in template does. It is not safe for concurrent use.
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
	// byService is the index of sitesLeadingTo, which builds it on first use.
	byService map[serviceBelow][]*rows.Site
	// protectors is the index of protectionBehind, which builds it on first use.
	protectors map[objectRevision]*Access
	// directives has the results of Directives.
	directives map[*rows.Site]*rows.Directives
}

type hostRoute struct {
	host  string
	route rows.Route
}

// possibleRoute is a route that a request may take.
type possibleRoute struct {
	// pattern is the Key of its ScanRow, or its conditions. It is empty for the literalRoute.
	pattern string
	when    rows.Conditions
	// redirectsToHTTPS means that the request uses HTTP, and gets that redirect instead of Access.
	redirectsToHTTPS bool
	// verification is empty for an Ingress's route that is neither verified nor suspended.
	verification verification
	*Access
}

// requiresHTTPS reports whether a redirect to HTTPS keeps the request away from pods.
func (r possibleRoute) requiresHTTPS() bool { return r.redirectsToHTTPS && r.reachesPods() }

// isConditionalResponse reports whether the route is a redirect or a text in an if, such as one for plain HTTP. It may precede
// every path of a host, and opens none.
func (r possibleRoute) isConditionalResponse() bool {
	return r.Redirects && rows.IsConditional(r.pattern)
}

func byLevel(a, b possibleRoute) int { return cmp.Compare(a.Level, b.Level) }

// isUnserved reports whether the request matches no route. The level tells that apart from worstCaseAccess.
func (r possibleRoute) isUnserved() bool { return r.Namespace == "" && r.Level == None }

var noSite = &rows.Site{}

// New returns the table of a plan's maps.
func New(maps rows.Maps) *Table { return newTable(maps, func(string) bool { return true }) }

// NewPartial returns a table with only some sites, by their keys in rows.Maps.Sites. It can judge the served paths of
// their Ingresses, which depend on no other site. The table of a similar output saves work, and may be nil.
func NewPartial(maps rows.Maps, sites map[string]bool, similar *Table) *Table {
	checks := rows.CheckReader{Maps: maps}
	if similar != nil {
		checks = similar.checks.ReaderFor(maps)
	}
	return newTableWith(checks, func(site string) bool { return sites[site] })
}

func newTable(maps rows.Maps, wanted func(host string) bool) *Table {
	return newTableWith(rows.CheckReader{Maps: maps}, wanted)
}

func newTableWith(checks rows.CheckReader, wanted func(host string) bool) *Table {
	maps := checks.Maps
	t := &Table{
		sites:  maps.Sites(wanted),
		checks: checks,
		cache:  map[hostRoute]*Access{},
		splits: sync.OnceValue(maps.Splits),
	}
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
		if !s.OnlyChallenges {
			other.sites[host] = s.WithoutChallenges()
		}
	}
	return &other
}

// Rows yields the routes of all sites, sorted by host. A route that is in several variants of a table appears once.
func (t *Table) Rows(yield func(rows.Row) bool) {
	listed := map[rows.Row]bool{}
	for _, key := range t.sortedByHost(maps.Keys(t.sites)) {
		for _, row := range t.sites[key].Rows() {
			if listed[row] {
				continue
			}
			if row.Site.IsTable() {
				listed[row] = true
			}
			if !yield(row) {
				return
			}
		}
	}
}

// PassesThrough reports whether the TLS connections for the host of an Ingress go to pods without decryption.
func (t *Table) PassesThrough(site model.SiteName) bool {
	return !site.IsTable() && cmp.Or(t.sites[site.Host], noSite).Passthrough != ""
}

// Directives returns the index of the snippets' rows in a site. It is empty for a Gateway's table.
func (t *Table) Directives(site model.SiteName) *rows.Directives {
	s := t.sites[site.Host]
	if s == nil || site.IsTable() || len(s.Scan) == 0 {
		s = noSite
	}

	if t.directives == nil {
		t.directives = map[*rows.Site]*rows.Directives{}
	}
	if t.directives[s] == nil {
		t.directives[s] = s.Directives()
	}
	return t.directives[s]
}

// sortedByHost sorts the keys of sites, so that the digests of tables do not decide their order.
func (t *Table) sortedByHost(keys iter.Seq[string]) []string {
	return slices.SortedFunc(keys, func(a, b string) int {
		return cmp.Or(cmp.Or(t.sites[a], noSite).Name.Compare(cmp.Or(t.sites[b], noSite).Name), cmp.Compare(a, b))
	})
}

// mostOpen returns the access of the most open route, with only those kinds of protection that all reachable routes
// have.
func mostOpen(routes []possibleRoute) *Access {
	result := *slices.MinFunc(routes, byLevel).Access
	result.Kinds = slices.DeleteFunc(slices.Clone(result.Kinds), func(kind string) bool {
		return slices.ContainsFunc(routes, func(r possibleRoute) bool { return r.Level != None && !slices.Contains(r.Kinds, kind) })
	})
	return &result
}

// site returns the routes that serve a host: its own, or else those of a wildcard, or else those without a host.
func (t *Table) site(host string) *rows.Site {
	if s := t.sites[host]; s != nil {
		return s
	}
	for _, key := range rows.SitesFor(host) {
		if s := t.sites[key]; s != nil {
			return s
		}
	}
	return noSite
}

// possibleRoutes returns the routes that a request may take, in the order in which HAProxy tries them. There can be
// several, because the site's regular expressions (s.Scan) are not run: /api/v[1-2] possibly matches /api/v3, judging
// by its literal start. The result always ends with a route that is certain to match.
//
// If the work exceeds maxSteps, worstCaseAccess stands in for the remaining routes.
func (t *Table) possibleRoutes(s *rows.Site, path string) (found []possibleRoute) {
	literal := literalRoute(s, path)
	decoded := urlpath.Decode(path)
	limit := t.checks.Steps + maxSteps
	for _, row := range s.Scan {
		if t.checks.Steps > limit {
			return append(found, possibleRoute{Access: worstCaseAccess()})
		}
		if possible, certain := row.Match(decoded); possible {
			// A row without a value keeps the literal route.
			found = append(found, ingressRoute(row.Key, t.access(s, t.unlessRefused(s, path, cmp.Or(row.Value, literal)))))
			if certain {
				return found
			}
		}
	}
	return append(found, ingressRoute("", t.access(s, t.unlessRefused(s, path, literal))))
}

func ingressRoute(pattern string, a *Access) possibleRoute {
	r := possibleRoute{pattern: pattern, Access: a}
	if a.verificationID != "" || a.suspended {
		r.verification = verification{}.with(a)
	}
	return r
}

// literalRoute returns the route that applies if no expression matches.
func literalRoute(s *rows.Site, path string) string {
	if route := s.Exact[path]; route != "" {
		return route
	}
	for prefix := path + "/"; prefix != ""; prefix = prefix[:len(prefix)-1] {
		if route := s.Prefixes[prefix]; route != "" {
			return route
		}
	}
	return s.Fallback
}

// worstCaseAccess admits everyone. It stands in for routes that were not examined, so that they never count as protected.
func worstCaseAccess() *Access {
	all := clients{allow: everyone}
	return &Access{Level: Public, audience: audience{admitted: all, anonymous: all}}
}

// access returns the access of the route in a map value. Routes of a host that differ only in PathID share a cache entry.
func (t *Table) access(s *rows.Site, value string) *Access {
	key := hostRoute{s.Name.Host, rows.ReadRoute(value)}
	key.route.PathID = ""
	if t.cache[key] == nil {
		t.checks.Steps += (len(t.defaults.allow) + len(t.defaults.deny)) / defaultNetworksPerStep
		t.cache[key] = newAccess(key.host, key.route, t.checks.Read(key.host, key.route), t.defaults)
	}
	return t.cache[key]
}

// hasProtection reports whether a site has anything that a change could weaken: a route that refuses clients, passes TLS
// through, verifies its backend, or may redirect to HTTPS.
func (t *Table) hasProtection(s *rows.Site) bool {
	isProtected := func(value string) bool {
		for c := range rows.Choices(value) {
			a := t.access(s, c.Route)
			mayRedirect := s.Name.Scheme == model.HTTP && (a.httpsOnly || a.Redirects || t.checks.RedirectsSomeHosts(a.Object))
			if a.isProtected() || a.passesThrough() || a.verificationID != "" || mayRedirect {
				return true
			}
		}
		return false
	}

	for _, values := range []map[string]string{s.Exact, s.Prefixes} {
		for _, value := range values {
			if isProtected(value) {
				return true
			}
		}
	}
	fallback := t.access(s, s.Fallback)
	return s.Passthrough != "" || fallback.isProtected() || fallback.verificationID != "" ||
		slices.ContainsFunc(s.Scan, func(row rows.ScanRow) bool { return isProtected(row.Value) })
}
