package protect

import (
	"cmp"
	"slices"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/routes/admit"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/rows"
)

// divideByContentType gives a GRPCRoute only the requests with gRPC's content type, if an HTTPRoute has the same match.
// If only the GRPCRoute protects their common Service, it keeps all requests. Another content type would otherwise bypass it.
func (p *protector) divideByContentType(s *site) {
	isGRPC := func(r *model.Route) bool { return r.From.Kind == model.KindGRPCRoute }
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
		twins := byKey[key]
		if !isGRPC(grpc) || len(twins) == 0 {
			continue
		}

		bypasses := func(twin *model.Route) bool {
			isOfGRPC := func(draft protectedDraft) bool { return draft.From.Object == grpc.From.Object }
			admitsMoreClients := p.selectsClients(grpc) && !p.selectsClients(twin)
			isWeaker := !p.mayDeny(twin) || admitsMoreClients
			return isWeaker && slices.ContainsFunc(p.protectedServices[twin.Service()].drafts, isOfGRPC)
		}
		if slices.ContainsFunc(twins, bypasses) {
			p.problems.Add(admit.PathTaken(twins[0], grpc))
			losers.Insert(twins...)
			continue
		}

		conditions := *cmp.Or(grpc.Path.Conditions, &model.Conditions{})
		conditions.GRPC = true
		grpc.Path.Conditions = &conditions
	}

	s.Routes = slices.DeleteFunc(s.Routes, losers.Has)
}

// orderExpressions sorts a table that has expressions, so that the first matching route wins: exact paths and challenges,
// then expressions, and then prefixes. It corrects that order as for Ingresses. The routes must be sorted by model.ByPrecedence.
func (p *protector) orderExpressions(s *site) {
	if !s.HasExpressions() {
		return
	}

	var all []contender
	var unscanned []*model.Route
	namespaces := sets.New[string]()
	gatewayNamespace := p.hosts.GatewayNamespaceOf(s.Name)
	for _, r := range s.Routes {
		if r.Path.Unscanned {
			unscanned = append(unscanned, r)
			continue
		}

		all = append(all, p.newContender(r))

		// A redirect or a solver in the Gateway's namespace must not change the order of a tenant's routes.
		if r.From.Namespace != gatewayNamespace || !p.members[r.Rank].Auxiliary {
			namespaces.Insert(r.From.Namespace)
		}
	}

	slices.SortStableFunc(all, func(a, b contender) int {
		challengesFirst := trueFirst(a.route.ServesChallenges(), b.route.ServesChallenges())
		return cmp.Or(trueFirst(a.exact, b.exact), challengesFirst, kindFirst(model.Expression, a.route, b.route))
	})
	if s.Shared || len(namespaces) > 1 {
		p.orderShared(all)
	} else {
		moveProtectedForward(all)
	}

	s.Routes = nil
	for _, c := range all {
		c.route.Path.IgnoresCase = c.mayDeny && c.expression == nil
		s.Routes = append(s.Routes, c.route)
	}

	s.Routes = append(s.Routes, unscanned...)

	for _, r := range model.Scanned(s.Routes) {
		if r.Path.Conditions != nil && !rows.FitsScan(r.Path) {
			p.problems.Report(r.From, model.ReasonPathUnsupported,
				"host %s, path %s: requests get 403, because the conditions are too long for a host with regular expressions; shorten them",
				s.Name.Host, model.Quote(r.Path.Declared))
			closeRoute(r)
			r.Path.Conditions = nil
			r.Weight = nil
		}
	}
}
