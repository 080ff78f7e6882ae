package resolve

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/endpoints/addresses"
	"github.com/holdfast-project/holdfast/internal/routes/model"
)

// cookieSuffixBytes is the length of the digest in the name of a colliding cookie.
const cookieSuffixBytes = 8

// cookieScope is equal for cookies that overwrite or hide each other in a browser.
type cookieScope struct {
	name, path, domain string
	// namespace is set for a cookie with a Domain. Any tenant can name any domain, so without it one tenant could
	// cause another tenant's cookie to be renamed.
	namespace string
}

// SeparateCookies renames the affinity cookies that would collide. For example, if / and /api lead to two Services and
// both cookies have the path /, the cookie of /api gets a suffix. The shortest path of the oldest Ingress keeps the name.
//
// The cookies of different namespaces can still collide if they have a Domain, because browsers let every host of a domain
// set its cookies. Each namespace then needs its own session-cookie-name.
func SeparateCookies(in Input) {
	var routes []*model.Route
	domains := sets.New[cookieScope]()
	for _, site := range in.Hosts.Sites() {
		for _, route := range site.WithSnippets() {
			if cookie := route.Traffic.Affinity; cookie != nil && route.Action.Kind == model.Forward {
				routes = append(routes, route)
				domains.Insert(cookieScope{cookie.Name, cookie.Path, cookie.Domain, route.From.Namespace})
			}
		}
	}

	slices.SortStableFunc(routes, func(a, b *model.Route) int {
		return cmp.Or(a.Rank-b.Rank, len(a.Path.Declared)-len(b.Path.Declared), a.Sequence-b.Sequence)
	})

	// The Service port of the first route in each scope keeps the cookie's name.
	owners := map[cookieScope]string{}
	for _, route := range routes {
		scope := widestScope(route, domains)
		target := in.Services.portID(route.Action.Backend)
		owners[scope] = cmp.Or(owners[scope], target)
		if owners[scope] != target {
			cookie := *route.Traffic.Affinity // the original belongs to a cached draft
			cookie.NameSuffix = "-" + model.Digest(target)[:cookieSuffixBytes]
			route.Traffic.Affinity = &cookie
		}
	}
}

// widestScope returns the widest of domains whose cookie a browser sends to a route, or else the scope of the route's host.
func widestScope(route *model.Route, domains sets.Set[cookieScope]) cookieScope {
	cookie := route.Traffic.Affinity
	scope := cookieScope{name: cookie.Name, path: cookie.Path, domain: route.Site.Host}
	for domain := route.Site.Host; domain != ""; _, domain, _ = strings.Cut(domain, ".") {
		if wider := (cookieScope{cookie.Name, cookie.Path, domain, route.From.Namespace}); domains.Has(wider) {
			scope = wider
		}
	}
	return scope
}

// portID identifies the Service port of a backend, whether the Ingress gives its name or its number.
func (x *Services) portID(b *model.Backend) string {
	if service := x.Get(b.Service); service != nil && b.Reference.NamesPort() {
		if port := addresses.FindPort(service, b.Reference.Key.Port); port != nil {
			return fmt.Sprint(b.Service, ":", port.Port)
		}
	}
	return b.Service.String()
}
