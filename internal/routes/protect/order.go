package protect

import (
	"cmp"
	"slices"
	"strings"

	"github.com/holdfast-project/holdfast/internal/routes/model"
)

// order sorts the routes of a site by precedence.
func (p *protector) order(s *site) {
	firstMatchWins := s.HasExpressions() || (s.isOpenToSeveralNamespaces() && len(s.Snippets) > 0)
	switch {
	case s.Name.IsTable():
		p.divideByContentType(s)
		p.fitRows(s)
		p.orderExpressions(s)
		p.completeScan(s)
	case firstMatchWins:
		p.orderForFirstMatch(s)
	default:
		slices.SortFunc(s.Routes, exactThenLongest)
	}
}

func exactThenLongest(a, b *model.Route) int {
	return cmp.Or(kindFirst(model.Exact, a, b), kindLast(model.Fallback, a, b), len(b.Path.Value)-len(a.Path.Value), model.ByAge(a, b))
}

// orderForFirstMatch sorts as ingress-nginx does. It then corrects that order where it would hide a protected path or,
// on a shared host, the path of another namespace.
func (p *protector) orderForFirstMatch(s *site) {
	// This order breaks the ties of the stable sorts below.
	slices.SortFunc(s.Routes, func(a, b *model.Route) int {
		return cmp.Or(kindFirst(model.Expression, a, b), kindLast(model.Fallback, a, b), model.ByAge(a, b))
	})
	all, last := p.contenders(s)
	slices.SortStableFunc(all, byNginxOrder)
	if s.isOpenToSeveralNamespaces() {
		p.orderShared(all)
	} else {
		moveProtectedForward(all)
	}

	s.Routes = nil
	for _, c := range all {
		s.Routes = append(s.Routes, c.route)
	}

	s.Routes = append(s.Routes, last...)
}

// orderShared reorders routes that are sorted byNginxOrder, so that a namespace cannot take the paths of another with a long
// expression. An exact path wins, then the longest prefix, and then the namespace with the oldest Ingress for that prefix.
func (p *protector) orderShared(all []contender) {
	p.closeOvertakers(all)

	type namespacePrefix struct{ namespace, prefix string }
	keyOf := func(c contender) namespacePrefix { return namespacePrefix{c.route.From.Namespace, c.prefix} }
	oldestRank := map[namespacePrefix]int{}
	for _, c := range all {
		if rank, ok := oldestRank[keyOf(c)]; !ok || c.route.Rank < rank {
			oldestRank[keyOf(c)] = c.route.Rank
		}
	}

	slices.SortStableFunc(all, func(a, b contender) int {
		return cmp.Or(trueFirst(a.exact, b.exact), len(b.prefix)-len(a.prefix), oldestRank[keyOf(a)]-oldestRank[keyOf(b)])
	})
}

// closeOvertakers closes each route that a protected expression of its namespace must precede. orderShared puts
// such a route first, where it would take the protected requests.
func (p *protector) closeOvertakers(all []contender) {
	protectedSoFar := map[string][]*contender{}
	for i := range all {
		c := &all[i]
		r := c.route
		// In a table, a route is also closed while its Service is missing.
		isClosedByFault := r.Site.IsTable() && !p.isProtected(p.members[r.Rank].Declaration)
		if c.mayDeny && !isClosedByFault {
			protectedSoFar[r.From.Namespace] = append(protectedSoFar[r.From.Namespace], c)
		}

		mustComeFirst := func(other *contender) bool { return other.mustPrecede(c) }
		if !r.ServesChallenges() && slices.ContainsFunc(protectedSoFar[r.From.Namespace], mustComeFirst) {
			closeRoute(r)
			p.problems.Report(r.From, model.ReasonPathTaken,
				"host %s, path %s: requests get 403, because a longer regular expression may protect them; "+
					"start that expression with a more specific prefix",
				r.Site.Host, model.Quote(c.prefix))
		}
	}
}

// moveProtectedForward moves each protected path, with the paths below it, before the expressions that enclose it. In
// ingress-nginx, /app(/|$)(.*) hides a protected /app/admin only because it is longer.
func moveProtectedForward(all []contender) {
	for i := range all {
		if all[i].mayDeny {
			moveLastForward(all[:i+1])
		}
	}
}

// moveLastForward moves the last of routes before the first expression that hides it, if there is one.
func moveLastForward(routes []contender) {
	last := len(routes) - 1
	moved := routes[last]

	// The paths below the moved one move with it, and so do the expressions that must stay before it.
	movesAlong := func(r *contender) bool { return strings.HasPrefix(r.prefix, moved.prefix) || r.mustPrecede(&moved) }
	for at := range last {
		hides := routes[at].encloses(&moved) && !movesAlong(&routes[at])
		if hides {
			slices.SortStableFunc(routes[at:], func(a, b contender) int { return trueFirst(movesAlong(&a), movesAlong(&b)) })
			return
		}
	}
}

// kindFirst sorts the routes of a kind before the others, and kindLast after them.
func kindFirst(kind model.PathKind, a, b *model.Route) int {
	return trueFirst(a.Path.Kind == kind, b.Path.Kind == kind)
}

func kindLast(kind model.PathKind, a, b *model.Route) int { return kindFirst(kind, b, a) }

func trueFirst(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return -1
	}
	return 1
}
