package library

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
)

// refGenerator draws from few names, so that objects overlap. Some names are parts of others, or syntax of a map row.
type refGenerator struct{ *rand.Rand }

var (
	refNamespaces   = []string{gatewayNamespace, "team", "blog"}
	refHostnames    = []string{"", "", "*.x.org", "*.x.org", "*.b.x.org", "a.x.org", "a.x.org", "b.x.org", "a.b.x.org"}
	refHosts        = []string{"a.x.org", "a.x.org", "b.x.org", "c.x.org", "a.b.x.org", "c.b.x.org", "c.a.x.org", "x.org", "ax.org"}
	refPaths        = []string{"/", "/", "/", "/a", "/a", "/a/", "/ab", "/a/b", "/b/b"}
	refPatterns     = []string{"/a/.*", "(?i)/a.*", "^/.*/b$", "/[^/c]+b", "/b(/|$)(.*).*"}
	refContentTypes = []string{"text/html", "application/grpc", "application/grpc+proto", "application/grpc;a=b", "application/grpc-web"}
	refHeaders      = []string{"1", "1", "1", "11", `a, b+%41&v=1|*\1?+`}
	refQueries      = []string{"1", "1", "1", "11", "v=1"}
)

func (g refGenerator) oneOf(values ...string) string { return values[g.IntN(len(values))] }

func (g refGenerator) listeners() (all []refListener) {
	for at := range 2 + g.IntN(3) {
		l := refListener{name: fmt.Sprint("l", at), scheme: g.oneOf("http", "https"), hostname: g.oneOf(refHostnames...), onlyShop: g.IntN(5) == 0}
		if !slices.ContainsFunc(all, func(other refListener) bool { return other.scheme == l.scheme && other.hostname == l.hostname }) {
			all = append(all, l)
		}
	}
	return all
}

func (g refGenerator) route(kind string) refRoute {
	r := refRoute{kind: kind, namespace: g.oneOf(refNamespaces...), hostnames: []string{g.oneOf(refHostnames...)}, parents: map[int]string{}}
	for range 1 + g.IntN(4) {
		r.rules = append(r.rules, g.rule(kind))
	}
	if kind == "Ingress" {
		return r
	}

	for range 3 {
		r.parents[g.IntN(2)] = g.oneOf("", "", "", "", "l0", "l1")
	}
	if second := g.oneOf(refHostnames...); second != "" && r.hostnames[0] != "" {
		r.hostnames = append(r.hostnames, second)
	}

	for _, rule := range r.rules {
		// The owner of a host does not see which strangers share a broader table, so only exact hosts get expressions.
		isExact := !slices.ContainsFunc(r.hostnames, func(hostname string) bool { return hostname == "" || hostname[0] == '*' })
		if kind == "HTTPRoute" && isExact && g.IntN(3) > 0 {
			rule.matches[0].path = g.oneOf(refPatterns...)
			rule.matches[0].exact = false
			rule.matches[0].regex = true
		}
	}
	return r
}

func (g refGenerator) rule(kind string) refRule {
	rule := refRule{service: fmt.Sprint("s", g.IntN(refServices)), matches: []refMatch{g.match(kind)}}
	if kind == "Ingress" {
		return rule
	}

	if g.IntN(2) == 0 {
		rule.matches = append(rule.matches, g.match(kind))
	}
	if g.IntN(2) == 0 {
		rule.tag = fmt.Sprint("t", g.IntN(1000))
	}
	if rule.tag != "" && kind == "HTTPRoute" && g.IntN(2) == 0 {
		rule.service = ""
	}
	return rule
}

func (g refGenerator) match(kind string) refMatch {
	m := refMatch{path: g.oneOf(refPaths...), exact: g.IntN(4) == 0}
	switch kind {
	case "HTTPRoute":
		m.method = g.oneOf("", "", "", "GET", "POST")
		m.headers = g.conditions(refHeaders)
		m.query = g.conditions(refQueries)
	case "GRPCRoute":
		m = []refMatch{{path: "/"}, {path: "/", rpc: "b"}, {path: "/a"}, {path: "/a/b", exact: true}}[g.IntN(4)]
		m.headers = g.conditions(refHeaders)
	}
	return m
}

func (g refGenerator) conditions(values []string) map[string]string {
	all := map[string]string{}
	for range g.IntN(4) - 1 {
		all[g.oneOf("v", "X-v")] = g.oneOf(values...)
	}
	return all
}

// edit creates or deletes one Ingress, or else replaces several routes and sometimes a Gateway.
func (g refGenerator) edit(c refCluster) refCluster {
	c.routes = slices.Clone(c.routes)
	isForIngress := func(at int) bool { return at%4 == 1 }
	if at := g.IntN(len(c.routes)); isForIngress(at) {
		if c.routes[at].kind == "" {
			c.routes[at] = g.route("Ingress")
		} else {
			c.routes[at] = refRoute{}
		}
		return c
	}

	for at := range c.routes {
		if !isForIngress(at) && g.IntN(3) == 0 {
			c.routes[at] = []refRoute{{}, g.route("GRPCRoute"), g.route("HTTPRoute"), g.route("HTTPRoute"), g.route("HTTPRoute")}[g.IntN(5)]
		}
	}
	if g.IntN(2) == 0 {
		c.gateways[g.IntN(2)] = g.listeners()
	}
	return c
}

func (g refGenerator) request(p *matchingPod) *http.Request {
	r := p.newRequest(g.oneOf("http", "https"), g.oneOf(refHosts...), g.oneOf(refPaths...)+g.oneOf("", "", "", "b", "B"))
	r.Header.Set("Content-Type", g.oneOf(refContentTypes...))
	r.Method = g.oneOf("GET", "POST")
	var query []string
	for range g.IntN(6) {
		r.Header.Add(g.oneOf("v", "X-v"), g.oneOf(refHeaders...))
		query = append(query, g.oneOf("v", "v", "X-v", "X-v", "x-v")+"="+g.oneOf(refQueries...))
	}
	r.URL.RawQuery = strings.Join(query, "&")
	return r
}

// yaml gives the older objects the names that sort last.
func (c refCluster) yaml() string {
	var out strings.Builder
	add := func(group, kind, namespace string, at int, spec string) {
		fmt.Fprintf(&out, "---\n{apiVersion: %snetworking.k8s.io/v1, kind: %s, metadata: {namespace: %s, name: o%d, creationTimestamp: '2026-02-%02dT00:00:00Z'}, spec: {%s}}\n",
			group, kind, namespace, 99-at, at+1, spec)
	}

	for at, listeners := range c.gateways {
		add("gateway.", "Gateway", "shop", at, "gatewayClassName: holdfast, listeners: "+yamlList(listeners, refListener.yaml))
	}
	for at, r := range c.routes {
		switch r.kind {
		case "":
		case "Ingress":
			add("", r.kind, r.namespace, at, fmt.Sprintf("ingressClassName: holdfast, rules: [{host: %q, http: {paths: %s}}]", r.hostnames[0], yamlList(r.rules, refRule.ingressYAML)))
		default:
			add("gateway.", r.kind, r.namespace, at, r.yaml())
		}
	}
	return out.String()
}

func yamlList[T any](items []T, fields func(T) string) string {
	var all []string
	for _, item := range items {
		all = append(all, "{"+fields(item)+"}")
	}
	return "[" + strings.Join(all, ", ") + "]"
}

func optionalField(name, value string) string {
	if value == "" {
		return ""
	}
	return fmt.Sprintf("%s: %q, ", name, value)
}

func (l refListener) yaml() string {
	text := optionalField("name", l.name) + optionalField("hostname", l.hostname)
	if !l.onlyShop {
		text += "allowedRoutes: {namespaces: {from: All}}, "
	}
	if l.scheme == "http" {
		return text + "protocol: HTTP, port: 80"
	}
	return text + "protocol: HTTPS, port: 443, tls: {certificateRefs: [{name: tls}]}"
}

func (r refRoute) yaml() string {
	text := "parentRefs: " + yamlList(slices.Sorted(maps.Keys(r.parents)), func(at int) string {
		return fmt.Sprint(optionalField("sectionName", r.parents[at]), "namespace: shop, name: o", 99-at)
	})
	if r.hostnames[0] != "" {
		text += ", hostnames: ['" + strings.Join(r.hostnames, "', '") + "']"
	}
	return text + ", rules: " + yamlList(r.rules, func(rule refRule) string { return rule.yaml(r.kind) })
}

func (rule refRule) ingressYAML() string {
	m := rule.matches[0]
	return fmt.Sprintf("path: %s, pathType: %s, backend: {service: {name: %s, port: {number: 80}}}", m.path, map[bool]string{true: "Exact", false: "Prefix"}[m.exact], rule.service)
}

func (rule refRule) yaml(kind string) string {
	text := "matches: " + yamlList(rule.matches, func(m refMatch) string { return m.yaml(kind) })
	if rule.service == "" {
		return text + ", filters: [{type: RequestRedirect, requestRedirect: {hostname: " + rule.tag + "}}]"
	}
	if rule.tag != "" {
		text += ", filters: [{type: RequestHeaderModifier, requestHeaderModifier: {set: [{name: Tag, value: " + rule.tag + "}]}}]"
	}
	return text + ", backendRefs: [{name: " + rule.service + ", port: 80}]"
}

func (m refMatch) yaml(kind string) string {
	pairs := func(all map[string]string) string {
		return yamlList(slices.Sorted(maps.Keys(all)), func(name string) string { return fmt.Sprintf("name: %s, value: %q", name, all[name]) })
	}
	if kind == "GRPCRoute" {
		service, method, _ := strings.Cut(m.path[1:], "/")
		return fmt.Sprintf("method: {%s%s}, headers: %s", optionalField("service", service), optionalField("method", method+m.rpc), pairs(m.headers))
	}
	pathType := map[bool]string{true: "Exact", false: "PathPrefix"}[m.exact]
	if m.regex {
		pathType = "RegularExpression"
	}
	return fmt.Sprintf("%spath: {value: '%s', type: %s}, headers: %s, queryParams: %s",
		optionalField("method", m.method), m.path, pathType, pairs(m.headers), pairs(m.query))
}
