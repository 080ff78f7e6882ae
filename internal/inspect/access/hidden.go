package access

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/rows"
)

// serviceBelow is a Service, and a hostname that covers a site with a route to it.
type serviceBelow struct {
	service  model.Object
	hostname string
}

// routesHiding returns the routes that can get the requests for exactly the path, the scheme and the conditions of a
// Gateway's route: the one that gets them on the route's own host, and those that lead to its Service on any host that it covers.
// For example, an open /admin with the hostname a.x.org hides a protected /admin with the hostname *.x.org.
func (t *Table) routesHiding(row rows.Row) (found []possibleRoute) {
	host := row.Site.Host
	scheme := row.Site.Scheme
	limit := t.checks.Steps + maxSteps
	paths, when := t.samplesOf(row)
	for at, path := range paths {
		isVariant := at > 0 && row.Kind != model.Expression
		if !isVariant && t.checks.Steps <= limit {
			found = append(found, firstRoutes(t.routesByScheme(scheme, rows.GatewaySite(host), path), when)...)
		}
	}

	service := rows.ReadRoute(row.Route).ServiceObject()
	for _, s := range t.sitesLeadingTo(serviceBelow{service: service, hostname: host}) {
		t.checks.Steps++
		hasOtherScheme := s.Name.IsTable() && s.Name.Scheme != scheme
		isOutOfSteps := t.checks.Steps > limit // Judge then discards the result
		if hasOtherScheme || isTriedAfter(s.Name, row.Site) || isOutOfSteps {
			continue
		}

		for _, path := range paths {
			if t.checks.Steps <= limit {
				found = append(found, t.routesToService(s, path, when, service)...)
			}
		}
	}
	return found
}

// samplesOf returns paths that a row of a table matches or may match, and the conditions that its requests meet.
func (t *Table) samplesOf(row rows.Row) (paths []string, when rows.Conditions) {
	if row.Kind == model.Exact {
		return []string{row.Value}, row.When
	}
	if row.Kind != model.Expression {
		return []string{samplePath(row), row.Value, strings.TrimSuffix(row.Value, "/")}, row.When
	}

	own := rows.PatternRow(row.Value)
	starts := []string{cmp.Or(own.Start, "/")}
	if _, isCertain := own.Match(starts[0] + unroutedSuffix); !isCertain {
		for _, table := range t.withTables(t.site(rows.GatewaySite(row.Site.Host))) {
			t.checks.Steps += len(table.Scan)
			starts = append(starts, withLongerStarts(starts[0], table.Scan)...)
		}
	}

	slices.Sort(starts)
	for _, start := range slices.Compact(starts) {
		for _, path := range []string{start + unroutedSuffix, start + "/" + unroutedSuffix, start} {
			if possible, _ := own.Match(path); possible {
				paths = append(paths, encodePath(path))
			}
		}
	}
	return paths, row.When.And(own.Matches())
}

// firstRoutes returns the route that a request with only the given conditions takes, and the expressions that may precede it.
// It omits those that reach no pod.
func firstRoutes(routes []possibleRoute, when rows.Conditions) (found []possibleRoute) {
	for _, r := range routes {
		if when.Implies(r.when.WithoutExpressions()) && r.reachesPods() {
			found = append(found, r)
		}
		if when.Implies(r.when) {
			break
		}
	}
	return found
}

// isTriedAfter reports whether a site is a table for the same hosts as another, but of routes with a broader hostname.
func isTriedAfter(site, table model.SiteName) bool {
	isForSameHosts := site.IsTable() && site.Host == table.Host
	return isForSameHosts && site != table && model.Covers(site.Hostname, table.Hostname)
}

// routesToService returns the routes of a site that can take a request to a Service, if it has only the given conditions.
func (t *Table) routesToService(s *rows.Site, path string, when rows.Conditions, service model.Object) (found []possibleRoute) {
	if len(s.Scan) > 0 && !s.Name.IsTable() {
		return t.possibleRoutes(s, path) // their Services are not known
	}

	t.checks.Steps += prefixLookupSteps(path)
	isDecided := false
	for _, c := range t.withRefusals(s.Name.Host, path, t.choicesFor(s, path)) {
		if isDecided && c.Share == 0 {
			break
		}
		if when.MayMeet(c.When) && rows.ReadRoute(c.Route).ServiceObject() == service {
			found = append(found, possibleRoute{Access: t.access(s, c.Route)})
		}

		isDecided = when.Implies(c.When)
	}
	return found
}

// sitesLeadingTo returns the sites and tables that a hostname covers, and that have a route to a Service.
func (t *Table) sitesLeadingTo(key serviceBelow) []*rows.Site {
	if t.byService != nil {
		return t.byService[key]
	}

	t.byService = map[serviceBelow][]*rows.Site{}
	for _, name := range slices.Sorted(maps.Keys(t.sites)) {
		s := t.sites[name]
		isListed := map[model.Object]bool{}
		for _, row := range s.Rows() {
			service := rows.ReadRoute(row.Route).ServiceObject()
			if service.Name == "" || isListed[service] {
				continue
			}

			isListed[service] = true
			for _, hostname := range rows.Covering(s.Name.Host) {
				below := serviceBelow{service: service, hostname: hostname}
				t.byService[below] = append(t.byService[below], s)
			}
		}
	}
	return t.byService[key]
}
