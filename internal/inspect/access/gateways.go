package access

import (
	"cmp"
	"slices"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/rows"
	"github.com/holdfast-project/holdfast/internal/routes/urlpath"
)

// conditionBytesPerStep is how many bytes of a row or of conditions count as one step.
const conditionBytesPerStep = 64

// schemesOf returns the schemes that must be told apart for some sites. Without ssl-passthrough, Ingresses have the same
// routes for both, which the empty scheme stands for.
func schemesOf(sites ...*rows.Site) []string {
	if slices.ContainsFunc(sites, dependsOnScheme) {
		return []string{model.HTTPS, model.HTTP}
	}
	return []string{""}
}

func dependsOnScheme(s *rows.Site) bool { return s.IsGatewayHost() || s.Passthrough != "" }

// withTables returns a site and the tables that it names.
func (t *Table) withTables(s *rows.Site) []*rows.Site {
	all := []*rows.Site{s}
	for _, name := range s.TableNames() {
		all = append(all, cmp.Or(t.sites[name], noSite))
	}
	return all
}

// routesFor returns the routes that a request may take. If the site has no scheme, it returns those of both
// schemes, without the redirects to HTTPS.
func (t *Table) routesFor(site model.SiteName, path string) (found []possibleRoute) {
	if site.IsTable() {
		return t.routesByScheme(site.Scheme, site.Host, path)
	}

	for _, scheme := range schemesOf(t.site(site.Host)) {
		found = append(found, t.routesByScheme(scheme, site.Host, path)...)
	}
	return slices.DeleteFunc(found, func(r possibleRoute) bool { return r.redirectsToHTTPS })
}

// routesByScheme is possibleRoutes for hosts of both kinds. A match with conditions may or may not apply.
func (t *Table) routesByScheme(scheme, host, path string) (found []possibleRoute) {
	s := t.site(host)
	if scheme == model.HTTPS && s.Passthrough != "" {
		return []possibleRoute{{Access: t.access(s, s.Passthrough)}}
	}
	if !s.IsGatewayHost() {
		found = t.possibleRoutes(s, path)
		for at, r := range found {
			found[at].redirectsToHTTPS = scheme == model.HTTP && t.redirectsHTTP(s, host, r.Access)
		}
		return found
	}

	for _, name := range s.Tables[scheme] {
		table := cmp.Or(t.sites[name], noSite)
		for _, r := range t.routesOfMatches(table, host, path) {
			if r.redirectsToHTTPS && scheme == model.HTTPS {
				r = t.afterProxy(r)
			}
			if scheme == model.HTTP && t.checks.RedirectsHost(r.Object, host) {
				r.redirectsToHTTPS = true
			}

			found = append(found, r)
			if r.when == "" {
				return found // a match without conditions takes all remaining requests
			}
		}
	}
	return append(found, possibleRoute{Access: t.access(s, rows.NoRoute)})
}

// redirectsHTTP reports whether an Ingress's route redirects to HTTPS. It either demands that itself, or its host asks for
// TLS and the route does not opt out.
func (t *Table) redirectsHTTP(s *rows.Site, host string, a *Access) bool {
	return a.httpsOnly || (!a.allowsHTTP && t.checks.AsksForTLS(s, host))
}

// mayLoseRedirect reports whether some route of a host's Ingresses redirected to HTTPS, and not all requests do now.
func (c *comparison) mayLoseRedirect(host string) bool {
	hasRoute := func(t *Table, redirects bool) bool {
		s := t.site(host)
		return slices.ContainsFunc(s.Rows(), func(row rows.Row) bool { return t.redirectsHTTP(s, host, t.access(s, row.Route)) == redirects })
	}

	before := c.before.site(host)
	after := c.after.site(host)
	c.takeSteps(len(before.Exact) + len(before.Prefixes) + len(before.Scan))
	return hasRoute(c.before, true) && (after.IsGatewayHost() || !c.after.checks.AsksForTLS(after, host) || hasRoute(c.after, false))
}

// afterProxy adjusts a route of an HTTP listener that redirects to HTTPS, for a request whose TLS a trusted proxy has ended.
func (t *Table) afterProxy(r possibleRoute) possibleRoute {
	r.redirectsToHTTPS = false
	if r.Redirects {
		r.Access = t.access(noSite, rows.NoRoute) // the redirect is a loop
	}
	return r
}

// choicesFor returns the backends that a request for a path may take in a table, in order. It evaluates no regular
// expression, so a possible match becomes a further condition. Beyond maxSteps, the result is incomplete, and callers discard it.
func (t *Table) choicesFor(table *rows.Site, path string) (found []rows.Choice) {
	literal := literalRoute(table, path)
	decoded := urlpath.Decode(path)
	limit := t.checks.Steps + maxSteps
	for _, row := range table.Scan {
		t.checks.Steps++
		possible, certain := row.Match(decoded)
		if !possible || t.checks.Steps > limit {
			continue
		}

		when := row.When
		if !certain {
			when = when.And(row.Matches())
		}

		found = append(found, t.choicesIf(when, cmp.Or(row.Value, literal))...)
		if when == "" {
			return found
		}
	}
	return append(found, t.choicesIf("", literal)...)
}

// choicesIf returns the backends of a row that a request with some conditions may take. They include those conditions.
func (t *Table) choicesIf(when rows.Conditions, value string) (found []rows.Choice) {
	t.checks.Steps += len(value) / conditionBytesPerStep
	isDecided := false
	for c := range rows.Choices(value) {
		if isDecided && c.Share == 0 {
			break
		}

		isDecided = when.Implies(c.When)
		if !when.Excludes(c.When) {
			c.When = when.And(c.When)
			found = append(found, c)
		}
	}
	return found
}

// routesOfMatches returns the most open backend of each match that a request for a path may take in a table.
func (t *Table) routesOfMatches(table *rows.Site, host, path string) (found []possibleRoute) {
	for _, c := range t.withRefusals(host, path, t.choicesFor(table, path)) {
		r := possibleRoute{pattern: string(c.When), when: c.When, Access: t.access(table, c.Route)}
		if c.IsIdle() || r.isUnserved() {
			continue
		}

		r.redirectsToHTTPS = table.Name.Scheme == model.HTTP && (r.httpsOnly || t.checks.RedirectsToHTTPS(rows.ReadRoute(c.Route)))

		switch last := len(found) - 1; {
		case last < 0 || found[last].when != c.When:
			r.verification = verification{}.with(r.Access)
			found = append(found, r)
		case c.Share > 0: // a further backend of the same match
			merged := found[last].verification.with(r.Access)
			replacesRedirect := found[last].Redirects && r.reachesPods()
			if isMoreOpen(r.Access, found[last].Access) || replacesRedirect {
				found[last] = r
			}

			found[last].verification = merged
		}
	}
	return found
}

// earlierRoutes returns the routes of the earlier output. A redirect to HTTPS gets the access of the routes that it leads
// to, because those are what it protects.
func (c *comparison) earlierRoutes(scheme, host, path string) []possibleRoute {
	routes := c.before.routesByScheme(scheme, host, path)
	for at, r := range routes {
		if r.isRefusal {
			routes[at].Access = c.before.protectionBehind(r.Access)
		}
		if r.redirectsToHTTPS && r.Redirects {
			routes[at].Access = slices.MinFunc(c.before.routesByScheme(model.HTTPS, host, path), byLevel).Access
		}
	}
	return routes
}

// mayTake reports whether the conditions of a route admit a request that took the last of some routes.
func (c *comparison) mayTake(route possibleRoute, tried []possibleRoute) bool {
	if route.when == "" {
		return true
	}
	last := len(tried) - 1
	if tried[last].when.Excludes(route.when) {
		return false
	}

	c.takeSteps(last * (1 + len(route.when)/conditionBytesPerStep))
	// The request failed the conditions of the routes that it passed by, so it also fails any conditions that imply those.
	impliesMissed := func(missed possibleRoute) bool { return missed.when != "" && route.when.Implies(missed.when) }
	return !slices.ContainsFunc(tried[:last], impliesMissed)
}

// compareEncryption returns true if a route that was served only over HTTPS is now served over HTTP, or if the proxies now
// decrypt a host whose pods did that, and may have checked client certificates. It reports each pair once.
func (c *comparison) compareEncryption(before possibleRoute, after *Access) bool {
	isDefaultBackend := after.Name == ""
	var reason string
	switch {
	case !after.reachesPods():
		return false
	case before.requiresHTTPS() && (!isDefaultBackend || before.Kind != model.KindIngress):
		reason = redirectRemoved
	case before.passesThrough() && !after.passesThrough() && !isDefaultBackend:
		reason = passthroughRemoved
	default:
		return false
	}

	if pair := [2]*Access{before.Access, after}; !c.lostEncryption[pair] {
		c.lostEncryption[pair] = true
		c.report(before.Access, after, reason)
	}
	return true
}
