package protect

import (
	"cmp"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/routes/model"
)

// maxHiddenBytes bounds the rows that closeHidden adds for one namespace. Package admit does not count them.
const maxHiddenBytes = 32 << 10

// hideablePath is a protected path of a table. closedRoute is the route that stands for it in a more specific table.
type hideablePath struct {
	closedRoute model.Route
	service     model.Object
}

// recordHideable remembers a path for closeHidden, if it is in a table and its revision is protected.
func (c closer) recordHideable(s *site, from model.Origin, path model.Path, service model.Object) {
	if !s.Name.IsTable() || !c.isProtected(c.revision) {
		return
	}

	action := model.Action{Kind: model.Close, Suspended: true, Revision: c.revision.AccessRevision()}
	closed := model.Route{From: from, Path: path, Action: action, Rank: c.rank}
	s.hideable[from.Namespace] = append(s.hideable[from.Namespace], hideablePath{closedRoute: closed, service: service})
}

// closeHidden closes the protected paths of broader tables whose requests an open route of this table would send to the same
// Service. For example, / names the host a.x.org, and so comes before a protected /admin that has no hostnames.
func (p *protector) closeHidden(s *site) {
	if !s.Name.IsTable() {
		return
	}

	namespaces := sets.New[string]()
	for _, r := range s.Routes {
		namespaces.Insert(r.From.Namespace)
	}

	var hideable []hideablePath
	for _, broader := range p.hosts.Broader(s.Name) {
		for _, namespace := range sets.List(namespaces) {
			hideable = append(hideable, p.siteFor(broader.Name).hideable[namespace]...)
		}
	}

	if len(hideable) == 0 {
		return
	}

	slices.SortStableFunc(s.Routes, model.ByPrecedence)
	declared := s.Routes
	for _, path := range hideable {
		if openRoute := p.routeHiding(path, declared); openRoute != nil {
			p.closeHiddenPath(p.siteFor(s.Name), path.closedRoute, openRoute)
		}
	}
}

// routeHiding returns an open route with a shorter path that takes requests of a protected path to its Service, or nil.
// routes must be sorted by precedence.
func (p *protector) routeHiding(path hideablePath, routes []*model.Route) *model.Route {
	bypassesProtection := func(r *model.Route) bool {
		deliversSamePath := r.Service() == path.service && r.Traffic.NewPath == nil
		return deliversSamePath && r.From.Namespace == path.closedRoute.From.Namespace && !p.mayDeny(r)
	}

	// A regular expression is not run here. It counts as matching if the protected path begins with its literal start.
	for _, r := range routes {
		mayMatch := r.Path.Kind == model.Expression && strings.HasPrefix(path.closedRoute.Path.Start(), r.Path.Start())
		if mayMatch && bypassesProtection(r) && !excludeEachOther(r.Path.Conditions, path.closedRoute.Path.Conditions) {
			return r
		}
	}

	protectedKey := path.closedRoute.Path.TableKey()
	if path.closedRoute.Path.Kind == model.Expression {
		protectedKey = path.closedRoute.Path.Value + "*" // longer than a prefix with the same text
	}

	// Try the other routes in the order in which a request for the protected path would.
	for at, r := range routes {
		matchesPath := strings.HasPrefix(protectedKey, r.Path.TableKey())
		if !matchesPath || excludeEachOther(r.Path.Conditions, path.closedRoute.Path.Conditions) {
			continue
		}

		if isShorter := r.Path.TableKey() != protectedKey; isShorter && bypassesProtection(r) {
			return r
		}

		// A route without conditions takes all remaining requests, so the later ones cannot hide the path. The exception
		// is another backend of the same match, which is a route of its own.
		hasMoreBackends := at+1 < len(routes) && r.SharesMatchWith(routes[at+1])
		if r.Path.Conditions == nil && !hasMoreBackends {
			return nil
		}
	}
	return nil
}

// closeHiddenPath adds a closed route to a table. If its namespace has no room left, it closes the open route instead.
func (p *protector) closeHiddenPath(s *site, closedRoute model.Route, openRoute *model.Route) {
	closedRoute.Site = s.Name
	if s.byKey[closedRoute.Key()] != nil {
		return
	}

	host := s.Name.Host
	namespace := closedRoute.From.Namespace
	p.hiddenBytes[namespace] += rowSize(s, closedRoute.From.Object, closedRoute.Path) + len(closedRoute.Path.TableKey())
	if p.hiddenBytes[namespace] > maxHiddenBytes {
		p.problems.Report(openRoute.From, model.ReasonPathTaken,
			"host %s, path %s: requests get 403, because this route hides protected paths of %s; add the host to that route's hostnames",
			host, model.Quote(openRoute.Path.Declared), closedRoute.From.Object)
		closeRoute(openRoute)
		return
	}

	p.problems.Report(closedRoute.From.At("spec.hostnames"), model.ReasonPathTaken,
		"host %s, path %s: requests get 403, because %s has a more specific hostname and would serve them without protection; "+
			"add the host to hostnames",
		host, model.Quote(cmp.Or(closedRoute.Path.Declared, closedRoute.Path.Value)), openRoute.From.Object)

	closedRoute.Sequence = p.nextSequence()
	s.add(&closedRoute)
}

// excludeEachOther reports whether no request meets both conditions. Either may be nil.
func excludeEachOther(a, b *model.Conditions) bool {
	if a == nil || b == nil {
		return false
	}

	differ := func(x, y string) bool { return x != "" && y != "" && x != y }
	conflict := func(xs, ys []model.Header) bool {
		return slices.ContainsFunc(xs, func(x model.Header) bool {
			return slices.ContainsFunc(ys, func(y model.Header) bool { return x.Name == y.Name && x.Value != y.Value })
		})
	}
	return differ(a.Method, b.Method) || differ(a.RPC, b.RPC) || conflict(a.Headers, b.Headers) || conflict(a.Query, b.Query)
}
