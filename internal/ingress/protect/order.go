package protect

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"github.com/holdfast-project/holdfast/internal/ingress/model"
	"github.com/holdfast-project/holdfast/internal/ingress/urlpath"
)

// contender is a route with its sort keys, on a site with expressions. There, the first matching route wins.
// route.Rank identifies the route's Ingress: it is the index in protector.ingresses, which is sorted oldest first.
type contender struct {
	route      *model.Route
	expression *urlpath.Expression
	// prefix is the decoded, lower-case start of all paths that the route matches.
	prefix string
	// length and name order the routes. name is in lower case, and ends with a slash if it covers whole segments.
	length           int
	name             string
	exact, protected bool
	// selectsClients is true if the route is closed, or has a source list or authentication.
	selectsClients bool
}

// order sorts the routes of a site by precedence. Without expressions, an exact path wins, and then the longest prefix.
//
// With expressions, HAProxy takes the first route that matches, and the order is built in steps:
//  1. Set aside the routes that are not in the map of expressions. They go last.
//  2. Add a closed route for the shadows of each namespace that has an expression. A shadow stands for a
//     protected expression that is not served, or for a protection of the whole host.
//  3. Sort as ingress-nginx does, with the longest declared path first.
//  4. Correct that order where it would hide a protected path or, on a shared host, the path of another namespace.
func (p *protector) order(s *site) {
	isShared := s.Shared || s.Host == model.AnyHost
	firstMatchWins := s.HasExpressions() || (isShared && len(s.Snippets) > 0)
	if !firstMatchWins {
		slices.SortFunc(s.Routes, func(a, b *model.Route) int {
			return cmp.Or(kindFirst(model.Exact, a, b), kindLast(model.Fallback, a, b), len(b.Path.Value)-len(a.Path.Value), model.ByAge(a, b))
		})
		return
	}

	// This order breaks the ties of the stable sorts below.
	slices.SortFunc(s.Routes, func(a, b *model.Route) int {
		return cmp.Or(kindFirst(model.Expression, a, b), kindLast(model.Fallback, a, b), model.ByAge(a, b))
	})
	all, last := p.contenders(s)
	slices.SortStableFunc(all, byLength)
	if isShared {
		p.orderShared(all)
	} else {
		raiseProtected(all)
	}

	s.Routes = nil
	for _, c := range all {
		s.Routes = append(s.Routes, c.route)
	}
	s.Routes = append(s.Routes, last...)
}

// contenders returns the routes and the shadows that compete in the map of expressions. last has the other routes.
func (p *protector) contenders(s *site) (all []contender, last []*model.Route) {
	addedShadows := map[string]bool{}
	for _, r := range s.Routes {
		if r.Path.Kind == model.Fallback || r.Path.Unscanned {
			last = append(last, r)
			continue
		}

		all = append(all, p.contender(r))
		if r.Path.Kind == model.Expression && !addedShadows[r.From.Namespace] {
			addedShadows[r.From.Namespace] = true
			all = append(all, p.shadowContenders(s, r.From.Namespace)...)
		}
	}
	return all, last
}

// kindFirst sorts the routes of a kind before the others, and kindLast after them.
func kindFirst(kind model.PathKind, a, b *model.Route) int {
	return trueFirst(a.Path.Kind == kind, b.Path.Kind == kind)
}

func kindLast(kind model.PathKind, a, b *model.Route) int { return kindFirst(kind, b, a) }

func (p *protector) contender(r *model.Route) contender {
	c := contender{
		route: r, expression: r.Path.Expression, prefix: r.Path.Start(), name: urlpath.Lower(urlpath.Decode(r.Path.Value)), exact: r.Path.Kind == model.Exact,
		protected: p.isProtected(r), selectsClients: r.IsClosed() || p.ingresses[r.Rank].SelectsClients(),
	}

	switch {
	case c.expression != nil:
		c.name = urlpath.Lower(strings.TrimSuffix(r.Path.Declared, "/")) + "/"
		c.length = max(1, len(r.Path.Declared))
	case r.Action.AppRoot != nil && !r.IsClosed():
		c.length = math.MaxInt32 // ingress-nginx redirects before it matches paths
	case c.exact:
		c.length = len(c.name)
	default:
		c.length = max(1, len(strings.TrimSuffix(c.name, "/")))
	}

	return c
}

// shadowContenders returns closed routes for the shadows of a namespace, so that an unprotected expression with a
// shorter prefix does not serve their paths.
func (p *protector) shadowContenders(s *site, namespace string) (out []contender) {
	for _, each := range s.closures.shadows[namespace] {
		if each.prefix == "/" {
			continue
		}
		r := &model.Route{From: p.ingresses[each.rank].Origin, Host: s.Host, Path: model.Prefix(each.prefix), Action: model.Action{Kind: model.Close}, Rank: each.rank}
		r.Path.Shadow = true
		out = append(out, p.contender(r))
	}

	return out
}

// byLength is the order of ingress-nginx: longer paths first, and then in reverse alphabetical order.
func byLength(a, b contender) int {
	return cmp.Or(b.length-a.length, trueFirst(a.exact, b.exact), cmp.Compare(b.name, a.name), trueFirst(a.protected, b.protected))
}

func trueFirst(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return -1
	}
	return 1
}

// encloses reports whether the route is an expression of another Ingress that is less specific than other.
// For example, /app/(.*) encloses /app/admin.
func (r *contender) encloses(other *contender) bool {
	if r.expression == nil || r.route.Rank == other.route.Rank {
		return false
	}
	return len(r.prefix) < len(other.prefix) && strings.HasPrefix(other.prefix, r.prefix)
}

// outranks reports whether r, which is sorted before other, must stay there although it is less specific. That is the
// case if the requests that both match would otherwise lose a protection. It does not depend on which Rank is lower.
// For example, a rate limit or a deny list on /api must not lift the password on /(api|web)/admin.
func (r *contender) outranks(other *contender) bool {
	switch {
	case !r.encloses(other), other.route.IsClosed():
		return false
	case !other.protected:
		return r.protected
	}
	// Both are protected. A catch-all such as /app/(.*) yields to a path below it that selects its own clients.
	if other.selectsClients && r.expression.IsCatchAll {
		return false
	}
	return r.selectsClients
}

// raiseProtected moves each protected path, with the paths below it, before the expressions that enclose it. In
// ingress-nginx, /app(/|$)(.*) hides a protected /app/admin only because it is longer.
func raiseProtected(all []contender) {
	for i := range all {
		if all[i].protected {
			raiseLast(all[:i+1])
		}
	}
}

// raiseLast moves the last of routes before the first expression that hides it, if there is one.
func raiseLast(routes []contender) {
	last := len(routes) - 1
	raised := routes[last]
	// The paths below the raised one move with it, and so do the expressions that must stay before it.
	rises := func(r *contender) bool { return strings.HasPrefix(r.prefix, raised.prefix) || r.outranks(&raised) }
	for at := range last {
		hides := routes[at].encloses(&raised) && !rises(&routes[at])
		if hides {
			slices.SortStableFunc(routes[at:], func(a, b contender) int { return trueFirst(rises(&a), rises(&b)) })
			return
		}
	}
}

// orderShared reorders routes that are sorted byLength, so that a namespace cannot take the paths of another with a long
// expression. An exact path wins, then the longest prefix, and then the namespace with the oldest Ingress for that prefix.
func (p *protector) orderShared(all []contender) {
	p.closeOutranked(all)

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

// closeOutranked closes each route that an earlier, protected expression of its namespace outranks. orderShared puts
// such a route first, where it would take the protected requests.
func (p *protector) closeOutranked(all []contender) {
	// protected has the protected routes so far, by namespace.
	protected := map[string][]*contender{}
	for i := range all {
		c := &all[i]
		r := c.route
		if c.protected {
			protected[r.From.Namespace] = append(protected[r.From.Namespace], c)
		}
		if !r.ServesChallenges() && slices.ContainsFunc(protected[r.From.Namespace], func(other *contender) bool { return other.outranks(c) }) {
			closeRoute(r)
			p.problems.Report(r.From, model.ReasonPathTaken,
				"host %s, path %s: requests get 403, because a longer regular expression may protect them; start that expression with a more specific prefix", r.Host, model.Quote(c.prefix))
		}
	}
}
