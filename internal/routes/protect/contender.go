package protect

import (
	"cmp"
	"math"
	"strings"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/urlpath"
)

// contender is a route with its sort keys, on a site with expressions. There, the first matching route wins.
type contender struct {
	route      *model.Route
	expression *urlpath.Expression
	// prefix is the decoded, lower-case start of all paths that the route matches.
	prefix string
	// length and name order the routes. name is in lower case, and ends with a slash if it covers whole segments.
	length int
	name   string
	exact  bool
	// These are the results of the protector's methods with the same names.
	mayDeny, selectsClients bool
}

// contenders returns the routes and the shadows that compete in the map of expressions. last has the other routes.
func (p *protector) contenders(s *site) (all []contender, last []*model.Route) {
	hasShadowContenders := map[string]bool{}
	for _, r := range s.Routes {
		if r.Path.Kind == model.Fallback || r.Path.Unscanned {
			last = append(last, r)
			continue
		}

		all = append(all, p.newContender(r))
		if r.Path.Kind == model.Expression && !hasShadowContenders[r.From.Namespace] {
			hasShadowContenders[r.From.Namespace] = true
			all = append(all, p.shadowContenders(s, r.From.Namespace)...)
		}
	}
	return all, last
}

func (p *protector) newContender(r *model.Route) contender {
	c := contender{
		route:          r,
		expression:     r.Path.Expression,
		prefix:         r.Path.Start(),
		name:           urlpath.Lower(urlpath.Decode(r.Path.Value)),
		exact:          r.Path.Kind == model.Exact,
		mayDeny:        p.mayDeny(r),
		selectsClients: p.selectsClients(r),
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

// selectsClients reports whether a route is closed, or has a source list or authentication. A rate limit is not enough.
func (p *protector) selectsClients(r *model.Route) bool {
	return r.IsClosed() || p.members[r.Rank].SelectsClients()
}

// shadowContenders returns closed routes for the shadows of a namespace, so that an unprotected expression with a
// shorter prefix does not serve their paths.
func (p *protector) shadowContenders(s *site, namespace string) (out []contender) {
	for _, each := range s.shadows.byNamespace[namespace] {
		if each.prefix == "/" {
			continue
		}

		from := p.members[each.rank].Origin
		r := &model.Route{
			From:   from,
			Site:   s.Name,
			Path:   model.Prefix(each.prefix),
			Action: model.Action{Kind: model.Close},
			Rank:   each.rank,
		}
		r.Path.Shadow = true
		out = append(out, p.newContender(r))
	}

	return out
}

// byNginxOrder is the order of ingress-nginx: longer paths first, and then in reverse alphabetical order.
func byNginxOrder(a, b contender) int {
	return cmp.Or(b.length-a.length, trueFirst(a.exact, b.exact), cmp.Compare(b.name, a.name), trueFirst(a.mayDeny, b.mayDeny))
}

// encloses reports whether the route is an expression of another object that is less specific than other.
// For example, /app/(.*) encloses /app/admin.
func (r *contender) encloses(other *contender) bool {
	// The rules of one route have the same protections, unless one is closed because it cannot be enforced.
	isClosedRule := other.route.Site.IsTable() && other.route.IsClosed()
	hasSameProtections := r.route.Rank == other.route.Rank && !isClosedRule
	if r.expression == nil || hasSameProtections {
		return false
	}
	return len(r.prefix) < len(other.prefix) && strings.HasPrefix(other.prefix, r.prefix)
}

// mustPrecede reports whether r, which is sorted before other, must stay there although it is less specific. That is the
// case if the requests that both match would otherwise lose a protection.
// For example, a rate limit or a deny list on /api must not lift the password on /(api|web)/admin.
func (r *contender) mustPrecede(other *contender) bool {
	// Only in a table can a shorter expression be sorted first, as /.*\.php is before /admin/console.
	if !r.encloses(other) || other.route.IsClosed() || r.length < other.length {
		return false
	}
	if !other.mayDeny {
		return r.mayDeny
	}

	// Both are protected. A catch-all such as /app/(.*) yields to a path below it that selects its own clients.
	if other.selectsClients && r.expression.IsCatchAll {
		return false
	}
	return r.selectsClients
}
