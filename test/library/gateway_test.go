package library

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/rendertest"
)

// withGatewayAPI returns an edit that turns the Gateway API on, and then applies settings as withSetting does.
func withGatewayAPI(t testing.TB, settings ...string) func(*v1alpha1.HAProxyTemplateConfig) {
	return func(template *v1alpha1.HAProxyTemplateConfig) {
		spec := expanded(t, fleetWith(t, "gatewayAPI: {}")).Spec
		template.Spec.Maps = spec.Maps
		delete(template.Spec.WatchedResources, "terminating")
		for name, resource := range spec.WatchedResources {
			template.Spec.WatchedResources[name] = resource
		}
		withSetting(append([]string{"gatewayAPI: {}"}, settings...)...)(template)
	}
}

// The listeners admit all namespaces. httpsListener uses the Secret edge/tls.
const (
	httpListener  = "{name: http, protocol: HTTP, port: 80, allowedRoutes: {namespaces: {from: All}}}"
	httpsListener = "{name: https, protocol: HTTPS, port: 443, allowedRoutes: {namespaces: {from: All}}, tls: {certificateRefs: [{name: tls}]}}"
	toWeb         = "backendRefs: [{name: web, port: 80}]"
)

// gatewayYAML returns the Gateway edge/public.
func gatewayYAML(listeners ...string) string {
	return "---\n{apiVersion: gateway.networking.k8s.io/v1, kind: Gateway, metadata: {namespace: edge, name: public}, spec: {gatewayClassName: holdfast, listeners: [" +
		strings.Join(listeners, ", ") + "]}}\n"
}

// httpRouteYAML returns a route of edge/public, created on the given day of January 2026. id is namespace/name, and
// hostname may be empty. Each rule is the content of a YAML map.
func httpRouteYAML(day int, id, hostname string, rules ...string) string {
	namespace, name, _ := strings.Cut(id, "/")
	if hostname != "" {
		hostname = "'" + hostname + "'"
	}
	return fmt.Sprintf("---\n{apiVersion: gateway.networking.k8s.io/v1, kind: HTTPRoute, metadata: {namespace: %s, name: %s, creationTimestamp: '2026-01-%02dT00:00:00Z'}, "+
		"spec: {parentRefs: [{namespace: edge, name: public}], hostnames: [%s], rules: [{%s}]}}\n", namespace, name, day, hostname, strings.Join(rules, "}, {"))
}

// onSection attaches a result of httpRouteYAML to one listener.
func onSection(section, route string) string {
	return strings.Replace(route, "name: public}", "name: public, sectionName: "+section+"}", 1)
}

// annotate adds annotations of ingress-nginx to an object that has none.
func annotate(object string, annotations ...string) string {
	entries := "nginx.ingress.kubernetes.io/" + strings.Join(annotations, ", nginx.ingress.kubernetes.io/")
	return strings.Replace(object, "metadata: {", "metadata: {annotations: {"+entries+"}, ", 1)
}

// forPath returns the matches of a rule for a prefix, followed by a comma.
func forPath(prefix string) string { return "matches: [{path: {value: '" + prefix + "'}}], " }

// hack/bench/instructions.sh adds these files to those of the built-in template.
func TestGateway_MatchesGoldenFiles(t *testing.T) {
	template := loadStreamedLibrary(t)
	withGatewayAPI(t)(template)
	snapshot := ingressSnapshot(t, template)
	objects := gatewayYAML(httpListener) + httpRouteYAML(1, "blog/a", "gate", "backendRefs: [{name: blog, port: 80}]")
	for name, kind := range readObjects(t, []byte(objects), template) {
		if len(snapshot[name].Objects) == 0 {
			snapshot[name] = kind
		}
	}

	out := mustRenderOnce(t, template, snapshot)
	files := map[string][]byte{"haproxy.cfg": out.Configuration}
	for _, a := range out.Artifacts {
		if a.RuntimePath == "maps/hosts.map" || strings.Contains(a.RuntimePath, "gateway") {
			files[a.RuntimePath] = a.Content
		}
	}
	rendertest.CheckGolden(t, "gateway", files)
}

func TestGateway_ServesRoutesBesideIngresses(t *testing.T) {
	p := startAuthPod(t)
	p.edit = withGatewayAPI(t)
	base := gatewayYAML(httpListener) + startApp(t, func(w http.ResponseWriter, r *http.Request) {
		_, _ = fmt.Fprint(w, "<", r.RequestURI, ">", r.Header["Track"])
	})
	p.deploy(base)

	const host = "a.x.org"
	const tracked = "filters: [{type: RequestHeaderModifier, requestHeaderModifier: {set: [{name: Track, value: beta}]}}]"
	routes := httpRouteYAML(1, "shop/site", host,
		"matches: [{headers: [{name: Beta, value: 'a b'}]}, {queryParams: [{name: beta, value: a/b}]}], "+tracked+", "+toWeb,
		forPath("/split")+"backendRefs: [{name: absent, port: 80, weight: 0}, {name: web, port: 80, "+tracked+"}]",
		forPath("/public")+"filters: [{type: URLRewrite, urlRewrite: {path: {type: ReplacePrefixMatch, replacePrefixMatch: /}}}], "+toWeb,
		forPath("/old")+"filters: [{type: RequestRedirect, requestRedirect: {path: {type: ReplaceFullPath, replaceFullPath: /new}}}]",
		forPath("/cors")+"filters: [{type: CORS, cors: {allowOrigins: ['https://*.y.org']}}], "+toWeb,
		forPath("/absent")+"backendRefs: [{name: absent, port: 80}]") +
		annotate(httpRouteYAML(2, "shop/admin", host, forPath("/admin")+toWeb), "allowlist-source-range: 127.0.0.2") +
		httpRouteYAML(3, "shop/wildcard", "*.x.org", forPath("/common")+toWeb)
	if p.deploy(base + routes) {
		t.Error("HAProxy reloaded for new routes")
	}

	p.expect(
		authCase{name: "Ingress", path: "/", status: 200},
		authCase{name: "no match", host: host, path: "/", status: 404},
		authCase{name: "header", host: host, path: "/", send: []string{"Beta: a b"}, status: 200, has: []string{"[beta]"}},
		authCase{name: "query", host: host, path: "/?x&beta=a/b", status: 200, has: []string{"[beta]"}},
		authCase{name: "weights", host: host, path: "/split", status: 200, has: []string{"[beta]"}},
		authCase{name: "rewrite", host: host, path: "/public/a%2Fb?c", status: 200, has: []string{"</a%2Fb?c>"}},
		authCase{name: "rewrite to a protected path", host: host, path: "/public/admin", status: 403},
		authCase{name: "redirect", host: host, path: "/old/a?b", status: 302, has: []string{"http://a.x.org/new?b"}},
		authCase{name: "CORS", host: host, path: "/cors", send: []string{"Origin: https://a.b.y.org"}, status: 200, has: []string{"Origin: https://a.b.y.org"}},
		authCase{name: "missing Service", host: host, path: "/absent", status: 500},
		authCase{name: "stranger", host: host, path: "/admin", status: 403},
		authCase{name: "listed client", host: host, path: "/admin", source: "127.0.0.2", status: 200},
		authCase{name: "broader hostname", host: host, path: "/common", status: 200},
		authCase{name: "deep name", host: "a.b.x.org", path: "/common", status: 200})
}
