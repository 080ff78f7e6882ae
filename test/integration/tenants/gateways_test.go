package tenants

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	utilyaml "k8s.io/apimachinery/pkg/util/yaml"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/runtimeops"
)

const gatewayGroup = "gateway.networking.k8s.io"

// routeHosts are served by the victim's routes. The first is on a wildcard listener, and the second has its own.
var routeHosts = []string{"route.victim.example", "own.victim.example"}

// gatewayObject returns an object of the Gateway API. spec is the content of a YAML map.
func gatewayObject(kind, namespace, name, spec string) *unstructured.Unstructured {
	o := &unstructured.Unstructured{}
	text := fmt.Sprintf("{apiVersion: %s/v1, kind: %s, metadata: {namespace: %s, name: %s}, spec: {%s}}", gatewayGroup, kind, namespace, name, spec)
	if err := utilyaml.Unmarshal([]byte(text), &o.Object); err != nil {
		panic(err)
	}
	o.SetCreationTimestamp(metav1.NewTime(victimCreated))
	return o
}

// addRoutes adds the operator's Gateway, which admits all namespaces, and the victim's routes.
func (v *victim) addRoutes() {
	var listeners string
	for at, hostname := range []string{"", "*.victim.example", routeHosts[1]} {
		common := fmt.Sprintf("hostname: %q, allowedRoutes: {namespaces: {from: All}}", hostname)
		listeners += fmt.Sprintf("{name: http%d, protocol: HTTP, port: 80, %s}, ", at, common)
		listeners += fmt.Sprintf("{name: https%d, protocol: HTTPS, port: 443, tls: {certificateRefs: [{name: tls}]}, %s}, ", at, common)
	}
	if v.passesThrough() {
		listeners += passthroughListeners()
		v.addTLSRoutes()
	}

	gateway := gatewayObject("Gateway", operatorNamespace, "public", "gatewayClassName: holdfast, allowedListeners: {namespaces: {from: All}}, listeners: ["+listeners+"]")
	gateway.SetCreationTimestamp(metav1.NewTime(victimCreated.AddDate(-1, 0, 0)))
	v.objects = append(v.objects, gateway, toUnstructured(secret(operatorNamespace, "tls", certificate{names: routeHosts, year: 2030}.pair())))

	// Some victims leave paths unmatched, which a stranger's broader route must not get either.
	root := "/"
	if v.pinned || v.servedFirst {
		root = "/app"
	}
	for _, rule := range []struct{ name, match, filter string }{
		{"root", "path: {value: " + root + "}", ""},
		{"api", "path: {value: /api}, method: GET", ""},
		{"private", "path: {value: /private}", ""},
		{"rewritten", "path: {value: /rewritten}", "{type: URLRewrite, urlRewrite: {path: {type: ReplacePrefixMatch, replacePrefixMatch: /new}}}"},
		{"cors", "path: {value: /cors}", "{type: CORS, cors: {allowOrigins: ['https://origin.example']}}"},
		{"headers", "path: {value: /headers}", "{type: ResponseHeaderModifier, responseHeaderModifier: {set: [{name: X-Victim, value: a}]}}"},
	} {
		route := gatewayObject("HTTPRoute", victimNamespace, rule.name, fmt.Sprintf(
			"parentRefs: [{namespace: operator, name: public}], hostnames: [%s], rules: [{matches: [{%s}], filters: [%s], backendRefs: [{name: web, port: 80}]}]",
			strings.Join(routeHosts, ", "), rule.match, rule.filter))
		if rule.name == "private" {
			route.SetAnnotations(map[string]string{nginxPrefix + "allowlist-source-range": "10.0.0.0/8"})
		}
		v.objects = append(v.objects, route)
	}
}

// gatewayObjects returns a tenant's Gateway, ListenerSet, grant, policy and routes, each as rendered, as pending, or as both.
func (h hostile) gatewayObjects() (out []*unstructured.Unstructured) {
	for _, each := range []struct {
		kind, name string
		spec       func() string
	}{
		{"Gateway", "public", h.gatewaySpec},
		{"ListenerSet", "public", h.listenerSetSpec},
		{"ReferenceGrant", "grant", h.grantSpec},
		{"BackendTLSPolicy", "web", h.backendTLSSpec},
		{"GRPCRoute", "cors", func() string { return h.routeSpec(grpcMatches) }},
		{"TLSRoute", "open", h.tlsRouteSpec},
		{"TLSRoute", "allowlist", h.tlsRouteSpec},
		{"HTTPRoute", "cors", func() string { return h.routeSpec(httpMatches) }},
		{"HTTPRoute", "private", func() string { return h.routeSpec(httpMatches) }},
		{"HTTPRoute", strings.Repeat("n", 253), func() string { return h.routeSpec(httpMatches) }},
	} {
		// On an assigned host, age still decides between the kinds, but only among the owner's objects.
		created := h.created(h.victim.pinned || h.victim.servedFirst)
		for state := range strings.FieldsSeq(h.oneOf([]string{"rendered", "rendered", "rendered", "rendered", "held", "rendered held", "rendered waiting"})) {
			o := gatewayObject(each.kind, h.namespace, each.name, each.spec())
			o.SetCreationTimestamp(created)
			o.SetLabels(map[string]string{stateLabel: state})
			if h.IntN(3) == 0 {
				o.SetAnnotations(h.annotations(2))
			}
			h.corrupt(o.Object["spec"], []int{10, 40, 1000}[h.IntN(3)])
			// Without a namespace, the set would extend the tenant's own Gateway. See gatewaySpec.
			if parent, ok := o.Object["spec"].(map[string]any)["parentRef"].(map[string]any); ok && cmp.Or(parent["namespace"], any("")) == "" {
				parent["namespace"] = operatorNamespace
			}
			out = append(out, o)
		}
	}
	return append(out, h.validTLSObjects()...)
}

// several returns a YAML list with one to limit items.
func (h hostile) several(limit int, item func() string) string {
	var items []string
	for range 1 + h.IntN(limit) {
		items = append(items, item())
	}
	return "[" + strings.Join(items, ", ") + "]"
}

func (h hostile) someOf(limit int, items ...string) string {
	return h.several(limit, func() string { return h.oneOf(items) })
}

func (h hostile) hostname() string {
	return h.oneOf([]string{h.unrelatedHost(), h.oneOf(victimHosts), "*.victim.example", "routes." + h.namespace + ".example"})
}

func (h hostile) anyNamespace() string {
	return h.oneOf([]string{h.namespace, h.namespace, h.namespace, "b-tenant", victimNamespace, operatorNamespace})
}

// gatewaySpec names only those hosts of the victim's routes that have their own listener, because whoever can write a Gateway
// can take a host from a wildcard listener.
func (h hostile) gatewaySpec() string {
	return "gatewayClassName: holdfast, listeners: " + h.listeners(h.oneOf([]string{routeHosts[1], passthroughHosts[0]})) + ", " + h.oneOf([]string{
		"", "", "", "", "addresses: [{type: IPAddress, value: 192.0.2.2}]", "infrastructure: {labels: {a: b}, parametersRef: {group: a, kind: b, name: c}}",
		"allowedListeners: {namespaces: {from: All}}, defaultScope: All", "tls: {frontend: {default: {}}, backend: {clientCertificateRef: {name: tls0}}}",
	})
}

func (h hostile) listenerSetSpec() string {
	return "parentRef: {group: " + gatewayGroup + ", kind: Gateway, namespace: operator, name: public}, listeners: " + h.listeners(h.oneOf(slices.Concat(routeHosts, routeHosts, passthroughHosts)))
}

// listeners returns a YAML list. Some of them are for victimHost.
func (h hostile) listeners(victimHost string) string {
	return h.several(4, func() string {
		tls := fmt.Sprintf("protocol: HTTPS, port: 443, tls: {mode: Terminate, certificateRefs: [{group: '', kind: Secret, namespace: %s, name: %s}]}",
			h.anyNamespace(), h.oneOf([]string{"tls", "tls0", "tls1"}))
		allowed := h.oneOf([]string{
			"namespaces: {from: All}", "kinds: [{group: " + gatewayGroup + ", kind: HTTPRoute}]",
			"namespaces: {from: Selector, selector: {matchLabels: {a: b}, matchExpressions: [{key: a, operator: In, values: [b]}]}}",
		})
		return fmt.Sprintf("{name: https%d, hostname: %q, %s, allowedRoutes: {%s}}", h.IntN(3), h.oneOf([]string{h.hostname(), h.hostname(), h.hostname(), victimHost, ""}),
			h.oneOf([]string{"protocol: HTTP, port: 80", "protocol: HTTPS, port: 443, tls: {options: {a: b}}", tls, tls, tls, tlsListener, tlsListener}), allowed)
	})
}

func (h hostile) grantSpec() string {
	from := h.several(8, func() string {
		return fmt.Sprintf("{group: %s, kind: %s, namespace: %s}", gatewayGroup, h.oneOf([]string{"Gateway", "ListenerSet", "HTTPRoute", "GRPCRoute", "TLSRoute"}), h.oneOf([]string{h.anyNamespace(), "k-tenant"}))
	})
	return "from: " + from + ", to: " + h.someOf(3, "{group: '', kind: Service}", "{group: '', kind: Secret}", "{group: '', kind: Service, name: web}")
}

func (h hostile) backendTLSSpec() string {
	const credentials = "{group: '', kind: Secret, name: credentials}"
	targets := h.someOf(2, "{group: '', kind: Service, name: web}", "{group: '', kind: Service, name: web, sectionName: http}")
	sources := h.someOf(2, credentials, credentials, credentials, "{group: '', kind: Secret, name: tls0}", "{group: '', kind: ConfigMap, name: ca}")
	return fmt.Sprintf("targetRefs: %s, validation: {hostname: %q, caCertificateRefs: %s}", targets, h.hostname(), sources)
}

const headerEdits = "{set: [{name: X-Victim, value: injected}], add: [{name: X-A, value: b}], remove: [Origin]}"

var (
	httpMatches = []string{
		"{path: {type: PathPrefix, value: /}}", "{path: {value: /api}}", "{path: {value: /private/a@b}}", "{path: {type: Exact, value: /.well-known/acme-challenge/token}}",
		"{path: {type: RegularExpression, value: '/a.*'}}", "{method: GET}",
		`{path: {type: RegularExpression, value: '(?i)/.*/[^/]+\s'}, headers: [{name: Origin, value: a}], queryParams: [{name: q, value: /}]}`,
		"{headers: [{type: Exact, name: Origin, value: 'https://origin.example'}]}",
		"{path: {value: /api/v1}, queryParams: [{type: Exact, name: q, value: /}]}", "{headers: [{name: a, value: " + strings.Repeat("a", 3900) + "}]}",
	}
	grpcMatches = []string{"{}", "{method: {type: Exact, service: api, method: v1}}", "{method: {method: x}}", "{headers: [{type: Exact, name: X-Request-ID, value: '1'}]}"}
	filters     = []string{
		"{type: RequestHeaderModifier, requestHeaderModifier: " + headerEdits + "}",
		"{type: ResponseHeaderModifier, responseHeaderModifier: " + headerEdits + "}",
		"{type: RequestRedirect, requestRedirect: {scheme: https, hostname: injected, port: 8443, statusCode: 301, path: {type: ReplaceFullPath, replaceFullPath: /x}}}",
		"{type: URLRewrite, urlRewrite: {hostname: shop.victim.example, path: {type: ReplacePrefixMatch, replacePrefixMatch: /}}}",
		"{type: CORS, cors: {allowOrigins: ['https://*.example'], allowMethods: [GET], allowHeaders: [a], exposeHeaders: ['*'], allowCredentials: true, maxAge: 1}}",
	}
	rareRuleFields = []string{
		"timeouts: {request: 1ms, backendRequest: 99999h}", "retry: {codes: [500], attempts: 1, backoff: 1s}", "sessionPersistence: {sessionName: a}",
		"filters: [{type: RequestMirror, requestMirror: {backendRef: {namespace: m-victim, name: web, port: 80}}}]",
		"filters: [{type: ExtensionRef, extensionRef: {group: a, kind: b, name: c}}]", "filters: [{type: ExternalAuth}]",
	}
)

func (h hostile) routeSpec(matches []string) string {
	hostnames := []string{"[]", h.several(3, func() string { return "'" + h.hostname() + "'" }), h.someOf(3, routeHosts...), h.someOf(3, passthroughHosts...)}
	if h.victim.pinned {
		hostnames = append(hostnames, h.someOf(3, requestHosts...)) // the victim serves some of these only through a wildcard
	}
	parents := h.someOf(3, "{namespace: operator, name: public}", "{namespace: operator, name: public}", "{name: public}",
		"{kind: ListenerSet, name: public}", "{kind: ListenerSet, namespace: "+h.anyNamespace()+", name: public}",
		"{group: "+gatewayGroup+", kind: Gateway, namespace: operator, name: public, sectionName: https2, port: 443}")

	backend := func() string {
		return fmt.Sprintf("{group: '', kind: Service, namespace: %s, name: web, port: 80, weight: %d, filters: %s}", h.anyNamespace(), h.IntN(4), h.oneOf([]string{"[]", "[]", h.someOf(1, filters...)}))
	}
	rules := h.several(3, func() string {
		more := h.oneOf([]string{"", "filters: " + h.someOf(1, filters...), "filters: " + h.someOf(2, filters...), h.oneOf(rareRuleFields)})
		return fmt.Sprintf("{name: a, matches: %s, backendRefs: %s, %s}", h.someOf(3, matches...), h.several([]int{1, 1, 2, 18}[h.IntN(4)], backend), more)
	})
	return fmt.Sprintf("parentRefs: %s, hostnames: %s, rules: %s", parents, h.oneOf(hostnames), rules)
}

// corruptions replace a string. ¤ stands for it. Many imitate the syntax of a table's name or row.
var corruptions = []string{
	"", " ¤ ", "¤\nbackend injected", "¤\r\ninjected: x", "¤\x00", "¤\t", "¤\x7f", "¤\u0085", "¤\u00a0", "¤\u2028", "<no value>", "¤<no value>", "¤#", `¤"\1`, "¤%[src]${A}", "¤%",
	"¤\fm-victim_web_80|m-victim|a|web\n", "¤%0Cm-victim_web_80|m-victim|a|web%0A", "¤*1:m-victim_web_80|", "¤|,allow-http,|", "¤@https", "¤;http|", "¤/?", "¤/../..", "*", "¤<<",
	"¤" + strings.Repeat("&", 1000), "¤" + strings.Repeat("𐍈", 1020), "¤" + strings.Repeat("a", 7900), "¤" + strings.Repeat("a", 14900), "¤" + strings.Repeat("a", 50000),
}

// corrupt changes about one in rarity of the values below a decoded one. It keeps their types, as the API server would.
func (h hostile) corrupt(value any, rarity int) any {
	isChosen := h.IntN(rarity) == 0
	switch v := value.(type) {
	case map[string]any:
		for _, key := range slices.Sorted(maps.Keys(v)) {
			v[key] = h.corrupt(v[key], rarity)
			if h.IntN(4*rarity) == 0 {
				delete(v, key)
			}
		}
		if isChosen && h.IntN(4) == 0 {
			v[h.oneOf(corruptions)] = injected
		}
	case []any:
		for at := range v {
			v[at] = h.corrupt(v[at], rarity)
		}
	case string:
		if isChosen && h.IntN(3) == 0 {
			return h.nearLimit(v)
		}
		if isChosen {
			return strings.ReplaceAll(h.oneOf(corruptions), "¤", v)
		}
	case int64:
		if isChosen {
			return []int64{0, -1, 65536, math.MaxInt32, math.MinInt32}[h.IntN(5)]
		}
	}
	return value
}

// checkRuntimeUpdate checks that a running HAProxy can take the hostile objects of the Gateway API.
func (s *tenantSet) checkRuntimeUpdate(t *testing.T) {
	others := slices.DeleteFunc(slices.Clone(s.hostileObjects), func(o *unstructured.Unstructured) bool { return o.GroupVersionKind().Group == gatewayGroup })
	before := must(s.victim.renderer.Render(t.Context(), snapshotOf(slices.Concat(s.victim.objects, others)), s.victim.served))
	if _, ok := runtimeops.Diff(before.Plan, s.output.Plan, "files/certificates.txt"); !ok {
		s.failure = "the objects of the Gateway API need a reload"
	}
}
