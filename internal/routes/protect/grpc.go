package protect

import (
	"cmp"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/routes/admit"
	"github.com/holdfast-project/holdfast/internal/routes/model"
)

// A GRPCRoute and an HTTPRoute are twins if they have the same match and serve the same host. The content type divides
// their requests. But the client chooses that header, so if only one twin protects their common Service, it gets all requests.

// serviceProtector is an object that protects a path of a Service.
type serviceProtector struct{ service, object model.Object }

func isGRPC(r *model.Route) bool { return r.From.Kind == model.KindGRPCRoute }

// divideByContentType divides the requests of the twins within one table.
func (p *protector) divideByContentType(s *site) {
	if !slices.ContainsFunc(s.Routes, isGRPC) {
		return
	}

	byKey := map[model.Key][]*model.Route{}
	for _, r := range s.Routes {
		byKey[r.Key()] = append(byKey[r.Key()], r)
	}

	losers := sets.New[*model.Route]()
	for _, grpc := range s.Routes {
		key := grpc.Key()
		key.GRPC = false
		switch twins := byKey[key]; {
		case !isGRPC(grpc) || len(twins) == 0:
		case p.anyBypasses(twins, grpc):
			p.problems.Add(admit.PathTaken(twins[0], grpc))
			losers.Insert(twins...)
		case p.anyBypasses(byKey[grpc.Key()], twins[0]):
			p.problems.Add(admit.PathTaken(grpc, twins[0]))
			losers.Insert(grpc)
		default:
			requireOwnContentType(grpc)
		}
	}

	s.Routes = slices.DeleteFunc(s.Routes, losers.Has)
}

// divideAcrossTables divides the requests of twins with different hostnames. The twin with the more specific hostname is
// tried first, so it leaves the other content types to the broader tables.
//
// The GRPCRoute gets the content type application/grpc, alone or followed by "+" or ";".
func (p *protector) divideAcrossTables() {
	sites := p.hosts.Sites()
	if !slices.ContainsFunc(sites, func(s *model.Site) bool { return slices.ContainsFunc(s.Routes, isGRPC) }) {
		return
	}

	byKey := map[model.Key][]*model.Route{}
	for _, s := range sites {
		for _, r := range s.Routes {
			key := keyIn(s, r, isGRPC(r))
			byKey[key] = append(byKey[key], r)
		}
	}

	for _, s := range sites {
		losers := sets.New[*model.Route]()
		tables := append([]*model.Site{s}, p.hosts.Broader(s.Name)...)
		for _, r := range s.Routes {
			servesSameHost := func(other *model.Route) bool { return p.hosts.ServeSameHosts(r, other) }
			for at, table := range tables {
				twins := filter(byKey[keyIn(table, r, !isGRPC(r))], servesSameHost)
				if len(twins) == 0 {
					continue
				}

				backends := filter(byKey[keyIn(s, r, isGRPC(r))], func(other *model.Route) bool { return other.From == r.From })
				switch {
				case table == s: // see divideByContentType
				case p.anyBypasses(twins, r):
					p.problems.Add(admit.PathTaken(twins[0], r))
				case p.anyBypasses(backends, twins[0]):
					p.problems.Add(admit.PathTaken(r, twins[0]))
					losers.Insert(r)
					delete(p.siteFor(s.Name).byKey, r.Key())
				case p.mayPassOn(r, tables[:at]):
					requireOwnContentType(r)
				}
				break
			}
		}

		s.Routes = slices.DeleteFunc(s.Routes, losers.Has)
	}
}

// keyIn returns the key that a route would have in a table, as a route of either kind and of any namespace.
func keyIn(table *model.Site, r *model.Route, grpc bool) model.Key {
	key := r.Key()
	key.Site = table.Name
	key.Namespace = ""
	key.GRPC = grpc
	return key
}

func filter(routes []*model.Route, keep func(*model.Route) bool) []*model.Route {
	return slices.DeleteFunc(slices.Clone(routes), func(r *model.Route) bool { return !keep(r) })
}

// mayPassOn reports whether the requests that a route leaves get past some tables, and bypass none of its protections there.
func (p *protector) mayPassOn(r *model.Route, tables []*model.Site) bool {
	key := r.Path.TableKey()
	if r.Path.Kind == model.Expression {
		key = r.Path.Value
	}

	intercepts := func(other *model.Route) bool {
		hasPath := other.Path.Kind != model.Expression && strings.HasPrefix(key, other.Path.TableKey())
		if !hasPath && other.Path.Kind != model.Expression && r.Path.Kind != model.Expression {
			return false
		}

		isSameMatch := other.From == r.From && other.Path.Kind == r.Path.Kind && other.Path.Value == r.Path.Value
		takesAll := hasPath && other.Path.Conditions.Count() == 0 && !isSameMatch
		return takesAll && p.hosts.ServeSameHosts(r, other) || p.bypasses(other, r)
	}
	return !slices.ContainsFunc(tables, func(table *model.Site) bool { return slices.ContainsFunc(table.Routes, intercepts) })
}

func (p *protector) anyBypasses(routes []*model.Route, protected *model.Route) bool {
	return slices.ContainsFunc(routes, func(r *model.Route) bool { return p.bypasses(r, protected) })
}

// bypasses reports whether a route leads to a Service that the object of another route protects, and admits more clients.
func (p *protector) bypasses(r, protected *model.Route) bool {
	if !p.protectors.Has(serviceProtector{service: r.Service(), object: protected.From.Object}) {
		return false
	}
	return !p.mayDeny(r) || p.selectsClients(protected) && !p.selectsClients(r)
}

func requireOwnContentType(r *model.Route) {
	conditions := *cmp.Or(r.Path.Conditions, &model.Conditions{})
	conditions.GRPC = isGRPC(r)
	conditions.NotGRPC = !isGRPC(r)
	r.Path.Conditions = &conditions
}
