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

// hideablePath is a protected path of a table. closed is the route that stands for it in a more specific table.
type hideablePath struct {
	closed  model.Route
	service model.Object
}

func (c closer) recordHideable(s *site, from model.Origin, path model.Path, service model.Object) {
	if !s.Name.IsTable() || !c.isProtected(c.revision) {
		return
	}

	action := model.Action{Kind: model.Close, Suspended: true, Revision: c.revision.AccessRevision()}
	closed := model.Route{From: from, Path: path, Action: action, Rank: c.rank}
	s.hideable[from.Namespace] = append(s.hideable[from.Namespace], hideablePath{closed: closed, service: service})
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
		if open := p.routeHiding(path, declared); open != nil {
			p.closeHiddenPath(p.siteFor(s.Name), path.closed, open)
		}
	}
}

// routeHiding returns an open route with a shorter path that takes requests of a protected path to its Service, or nil.
// routes must be sorted by precedence.
func (p *protector) routeHiding(path hideablePath, routes []*model.Route) *model.Route {
	isOpenWayThere := func(r *model.Route) bool {
		deliversSamePath := r.Service() == path.service && r.Traffic.NewPath == nil
		return deliversSamePath && r.From.Namespace == path.closed.From.Namespace && !p.mayDeny(r)
	}
	for _, r := range routes {
		mayMatch := r.Path.Kind == model.Expression && strings.HasPrefix(path.closed.Path.Start(), r.Path.Start())
		if mayMatch && isOpenWayThere(r) && !excludeEachOther(r.Path.Conditions, path.closed.Path.Conditions) {
			return r
		}
	}

	key := path.closed.Path.TableKey()
	if path.closed.Path.Kind == model.Expression {
		key = path.closed.Path.Value + "*" // longer than a prefix with the same text
	}

	for at, r := range routes {
		if !strings.HasPrefix(key, r.Path.TableKey()) || excludeEachOther(r.Path.Conditions, path.closed.Path.Conditions) {
			continue
		}

		if isShorter := r.Path.TableKey() != key; isShorter && isOpenWayThere(r) {
			return r
		}

		hasMoreBackends := at+1 < len(routes) && r.SharesMatchWith(routes[at+1])
		if r.Path.Conditions == nil && !hasMoreBackends {
			return nil
		}
	}
	return nil
}

// closeHiddenPath adds a closed route to a table. If its namespace has no room left, it closes the open route instead.
func (p *protector) closeHiddenPath(s *site, closed model.Route, open *model.Route) {
	closed.Site = s.Name
	if s.byKey[closed.Key()] != nil {
		return
	}

	host := s.Name.Host
	namespace := closed.From.Namespace
	p.hiddenBytes[namespace] += rowSize(s, closed.From.Object, closed.Path) + len(closed.Path.TableKey())
	if p.hiddenBytes[namespace] > maxHiddenBytes {
		p.problems.Report(open.From, model.ReasonPathTaken,
			"host %s, path %s: requests get 403, because this route hides protected paths of %s; add the host to that route's hostnames",
			host, model.Quote(open.Path.Declared), closed.From.Object)
		closeRoute(open)
		return
	}

	p.problems.Report(closed.From.At("spec.hostnames"), model.ReasonPathTaken,
		"host %s, path %s: requests get 403, because %s has a more specific hostname and would serve them without protection; "+
			"add the host to hostnames",
		host, model.Quote(cmp.Or(closed.Path.Declared, closed.Path.Value)), open.From.Object)

	closed.Sequence = p.nextSequence()
	s.add(&closed)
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
