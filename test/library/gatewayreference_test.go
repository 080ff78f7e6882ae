package library

import (
	"cmp"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
)

// This file is a reference matcher. It follows the Gateway API's specification and the rules for the owners of hosts,
// and shares no code with the product. An empty hostname matches all hosts.

// refCluster has its Gateways and its routes oldest first.
type refCluster struct {
	gateways [2][]refListener
	routes   []refRoute
}

type refListener struct {
	name, scheme, hostname string
	// onlyShop admits only the Gateway's namespace.
	onlyShop bool
	// gateway is set by listenerOf.
	gateway int
}

// refRoute is an HTTPRoute, a GRPCRoute or an Ingress. The zero value stands for a deleted object.
type refRoute struct {
	kind, namespace string
	// parents has the sectionName, or "", for the index of each Gateway that the route names.
	parents   map[int]string
	hostnames []string
	rules     []refRule
	// namesNothing is set by claimant, if the route names neither that host nor its listener.
	namesNothing bool
}

// refRule redirects to the host tag if it has no service. Otherwise it sends tag, if there is one, in a header.
type refRule struct {
	matches      []refMatch
	service, tag string
}

// refMatch has the service and the method of a GRPCRoute as its path. rpc is a method without a service.
type refMatch struct {
	path, method, rpc string
	exact, regex      bool
	headers, query    map[string]string
}

func hostnameMatches(hostname, host string) bool {
	return hostname == "" || hostname == host || hostname[0] == '*' && strings.HasSuffix(host, hostname[1:])
}

func specificity(hostname string) int {
	if hostname == "" || hostname[0] == '*' {
		return len(hostname)
	}
	return 1000
}

func (m refMatch) holds(r *http.Request) bool {
	for name, value := range m.headers {
		if r.Header.Get(name) != value {
			return false
		}
	}
	for name, value := range m.query {
		if r.URL.Query().Get(name) != value {
			return false
		}
	}

	path := r.URL.Path
	hasPath := path == m.path || !m.exact && strings.HasPrefix(path+"/", strings.TrimSuffix(m.path, "/")+"/")
	if m.regex {
		hasPath = regexp.MustCompile("(?i)^(?:" + m.path + ")$").MatchString(path)
	}
	hasRPC := m.rpc == "" || m.rpc == strings.Split(path+"/", "/")[2]
	return hasPath && hasRPC && cmp.Or(m.method, r.Method) == r.Method
}

// rank is greater for the match that takes precedence.
func (m refMatch) rank(hostname string) []int {
	path := len(strings.TrimSuffix(m.path, "/"))
	if m.exact {
		path = 1000
	}
	if m.regex {
		path = 500 + len(strings.TrimPrefix(m.path, "(?i)"))
	}
	return []int{specificity(hostname), path, min(1, len(m.method+m.rpc)), len(m.headers), len(m.query)}
}

// listenerOf returns the most specific listener for a host, and whether a route is attached to it.
func (c refCluster) listenerOf(route refRoute, scheme, host string) (best refListener, isAttached bool) {
	for gateway, listeners := range c.gateways {
		for _, l := range listeners {
			isBetter := best.name == "" || specificity(l.hostname) > specificity(best.hostname)
			if l.scheme != scheme || !hostnameMatches(l.hostname, host) || !isBetter {
				continue
			}
			section, isParent := route.parents[gateway]
			best = l
			best.gateway = gateway
			isAttached = isParent && cmp.Or(section, l.name) == l.name && (!l.onlyShop || route.namespace == "shop")
		}
	}
	return best, isAttached
}

// gatewayNamespace has the Gateways, so it may add routes to any host.
const gatewayNamespace = "shop"

func (route refRoute) hasBackend() bool {
	return slices.ContainsFunc(route.rules, func(r refRule) bool { return r.service != "" })
}

// givesWay reports whether the route keeps no other namespace's route out.
func (route refRoute) givesWay() bool {
	return route.kind != "Ingress" && (route.namesNothing || route.namespace == gatewayNamespace && !route.hasBackend())
}

// refuses reports whether the HTTPS listener for exactly this host excludes a namespace.
func (c refCluster) refuses(namespace, host string) bool {
	l, _ := c.listenerOf(refRoute{}, "https", host)
	return specificity(host) == 1000 && l.hostname == host && l.onlyShop && namespace != gatewayNamespace
}

// isChosen reports whether a route that is attached to a listener counts as naming it.
func (c refCluster) isChosen(route refRoute, l refListener) bool {
	hasOtherHostname := slices.ContainsFunc(c.gateways[l.gateway], func(other refListener) bool { return other.hostname != l.hostname })
	return route.parents[l.gateway] != "" || l.onlyShop || !hasOtherHostname
}

// claimant returns the oldest object that claims exactly this host or wildcard, or the zero value.
func (c refCluster) claimant(name string) (winner refRoute) {
	for _, route := range c.routes {
		isFirst := winner.kind == ""
		claims, isNamed := c.claims(route, name)
		route.namesNothing = !isNamed
		if claims && (isFirst || winner.givesWay() && route.kind != "Ingress") {
			winner = route
		}
	}
	return winner
}

func (c refCluster) claims(route refRoute, name string) (claims, isNamed bool) {
	if route.kind == "Ingress" {
		return route.hostnames[0] == name, true
	}
	if c.refuses(route.namespace, name) {
		return false, false
	}

	for _, scheme := range []string{"http", "https"} {
		l, isAttached := c.listenerOf(route, scheme, name)
		for _, hostname := range route.hostnames {
			isIntersection := hostname == name || l.hostname == name && hostnameMatches(hostname, name)
			if name != "" && isAttached && isIntersection && (hostname != "" || route.hasBackend()) {
				claims = true
				isNamed = isNamed || hostname == name || c.isChosen(route, l)
			}
		}
	}
	return claims, isNamed
}

// namesOf returns a host and its wildcards, the most specific first.
func namesOf(host string) []string {
	names := []string{host}
	for labels := strings.Split(host, "."); len(labels) > 1; labels = labels[1:] {
		names = append(names, "*."+strings.Join(labels[1:], "."))
	}
	return names
}

// owner returns the object whose claim decides a host. An Ingress's wildcard matches only one label.
func (c refCluster) owner(host string) refRoute {
	for replaced, name := range namesOf(host) {
		if o := c.claimant(name); o.kind != "" && (o.kind != "Ingress" || replaced <= 1) {
			return o
		}
	}
	return c.claimant("")
}

// mayServe reports whether a namespace's route for a hostname gets requests for a host. The namespace must own the
// hostname if that has an owner, and also the most specific owned name between the two.
func (c refCluster) mayServe(namespace, hostname, host string) bool {
	ownerOf := func(name string) string {
		if o := c.claimant(name); o.kind != "Ingress" && !o.givesWay() {
			return o.namespace
		}
		return ""
	}

	if c.refuses(namespace, host) {
		return false
	}

	nearest := ""
	for _, name := range namesOf(host) {
		if specificity(name) >= specificity(hostname) {
			nearest = cmp.Or(nearest, ownerOf(name))
		}
	}
	return namespace == gatewayNamespace || cmp.Or(nearest, namespace) == namespace && cmp.Or(ownerOf(hostname), namespace) == namespace
}

// refCandidate is a match that applies to a request's host. narrower is the more specific of hostname and the listener's.
type refCandidate struct {
	route              refRoute
	rule               refRule
	match              refMatch
	hostname, narrower string
}

// candidates returns the matches for a request's host and scheme, oldest first.
func (c refCluster) candidates(r *http.Request) (all []refCandidate) {
	owner := c.owner(r.Host)
	for _, route := range c.routes {
		listener, applies := c.listenerOf(route, r.URL.Scheme, r.Host)
		if owner.kind == "Ingress" {
			host := owner.hostnames[0]
			applies = route.kind == "Ingress" && route.hostnames[0] == host && (host == "" || route.namespace == owner.namespace)
		}

		for _, hostname := range route.hostnames {
			narrower := slices.MaxFunc([]string{hostname, listener.hostname}, func(a, b string) int { return specificity(a) - specificity(b) })
			if !applies || !hostnameMatches(hostname, r.Host) || owner.kind != "Ingress" && !c.mayServe(route.namespace, narrower, r.Host) {
				continue
			}
			for _, rule := range route.rules {
				for _, m := range rule.matches {
					all = append(all, refCandidate{route: route, rule: rule, match: m, hostname: hostname, narrower: narrower})
				}
			}
		}
	}
	return all
}

// isTwinOf reports whether a route of the other kind has the same match, and a hostname that is not more specific. For a
// wildcard, they must also share their namespace.
func (c refCandidate) isTwinOf(first refCandidate) bool {
	key := func(m refMatch) string {
		if !m.exact {
			m.path = strings.TrimSuffix(m.path, "/")
		}
		return fmt.Sprint(m)
	}
	competes := c.route.namespace == first.route.namespace || !strings.HasPrefix(cmp.Or(first.narrower, "*"), "*")
	return c.route.kind != first.route.kind && specificity(c.hostname) <= specificity(first.hostname) && competes && key(c.match) == key(first.match)
}

// anyResponse is expected if several namespaces compete with expressions. Other tests check that order.
const anyResponse = "any"

// isShared reports whether a second namespace has a match for the same hostname.
func (c refCandidate) isShared(all []refCandidate) bool {
	namespaces := map[string]bool{}
	for _, other := range all {
		if other.hostname == c.hostname && !other.route.givesWay() {
			namespaces[other.route.namespace] = true
		}
	}
	return len(namespaces) > 1
}

// isHidden reports whether a more specific hostname would get the requests that first leaves to its twin c.
func (c refCandidate) isHidden(all []refCandidate, first refCandidate) bool {
	return slices.ContainsFunc(all, func(other refCandidate) bool {
		m := other.match
		isBetween := specificity(c.hostname) < specificity(other.hostname) && specificity(other.hostname) <= specificity(first.hostname)
		hasPath := !m.regex && m.holds(&http.Request{URL: &url.URL{Path: first.match.path}}) && (!m.exact || first.match.exact)
		isFirst := other.hostname == first.hostname && other.route.kind == first.route.kind && c.isTwinOf(other)
		return isBetween && hasPath && m.method+m.rpc == "" && !isFirst
	})
}

var grpcContentType = regexp.MustCompile(`^application/grpc($|[+;])`)

// respond returns the expected result of matchingPod.send.
func (c refCluster) respond(r *http.Request) string {
	response := "404"
	var best []int
	candidates := c.candidates(r)
	if slices.ContainsFunc(candidates, func(each refCandidate) bool { return each.match.regex && each.isShared(candidates) }) {
		return anyResponse
	}
	for _, each := range candidates {
		rank := each.match.rank(each.hostname)
		twins := slices.DeleteFunc(slices.Clone(candidates), func(other refCandidate) bool { return !other.isTwinOf(each) })
		if len(twins) > 0 {
			twin := slices.MaxFunc(twins, func(a, b refCandidate) int { return specificity(a.hostname) - specificity(b.hostname) })
			isGRPC := each.route.kind == "GRPCRoute"
			hasOwnType := grpcContentType.MatchString(r.Header.Get("Content-Type")) == isGRPC
			if !hasOwnType && (isGRPC || twin.hostname != each.hostname) && !twin.isHidden(candidates, each) {
				continue
			}
			if isGRPC && twin.hostname == each.hostname {
				rank = append(rank, 1)
			}
		}

		if each.match.holds(r) && slices.Compare(rank, best) > 0 {
			best = rank
			response = each.rule.response(each.route.namespace, r)
		}
	}
	return response
}

func (rule refRule) response(namespace string, r *http.Request) string {
	if rule.service == "" {
		return fmt.Sprintf("302 %s://%s%s", r.URL.Scheme, rule.tag, r.URL.RequestURI())
	}
	return strings.TrimSpace(fmt.Sprintf("200 %s/%s %s", namespace, rule.service, rule.tag))
}
