package protect

import (
	"cmp"
	"slices"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/rows"
)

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
}

// completeScan keeps a protected match from being skipped because its row or a header is too long to evaluate.
func (p *protector) completeScan(s *site) {
	for _, r := range model.Scanned(s.Routes) {
		if r.Path.Conditions != nil && !rows.FitsScan(r.Path) {
			p.problems.Report(r.From, model.ReasonPathUnsupported,
				"host %s, path %s: requests get 403, because the conditions are too long for a host with regular expressions; shorten them",
				s.Name.Host, model.Quote(r.Path.Declared))
			closeRoute(r)
			r.Path.Conditions = nil
			r.Weight = nil
		}

		r.Path.RefusesLongValues = r.Path.Conditions.HasPatterns() && p.mayDeny(r)
	}
}
