package main

import (
	"strings"
	"testing"

	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/effort"
)

const (
	gatewayManifest = `---
{apiVersion: gateway.networking.k8s.io/v1, kind: Gateway, metadata: {namespace: edge, name: public}, spec: {gatewayClassName: holdfast, listeners: [
  {name: http, protocol: HTTP, port: 80, allowedRoutes: {namespaces: {from: Selector, selector: {matchLabels: {team: x}}}}},
  {name: https, protocol: HTTPS, port: 443, hostname: '*.x.example', tls: {certificateRefs: [{name: tls}]},
    allowedRoutes: {namespaces: {from: Selector, selector: {matchLabels: {kubernetes.io/metadata.name: a}}}}}]}}
`
	routeManifest = `---
{apiVersion: gateway.networking.k8s.io/v1, kind: HTTPRoute, metadata: {namespace: a, name: site,
  annotations: {nginx.ingress.kubernetes.io/auth-type: basic, nginx.ingress.kubernetes.io/auth-secret: users}},
  spec: {parentRefs: [{namespace: edge, name: public}], hostnames: [a.x.example], rules: [{backendRefs: [{name: web, port: 80}]}]}}
`
	namespaceManifest = "---\n{apiVersion: v1, kind: Namespace, metadata: {name: a, labels: {team: 'x'}}}\n"
)

func TestDiffManifests_GatewayAPI(t *testing.T) {
	const turnedOn = "    gatewayAPI: {}\n"
	site := libraryTemplate(t) + turnedOn + gatewayManifest + routeManifest + namespaceManifest
	edited := func(pairs ...string) string { return strings.NewReplacer(pairs...).Replace(site) }
	withDefaults := edited("rules: [{", "rules: [{matches: [{path: {type: PathPrefix, value: /}}], ", "{name: web,", "{group: '', kind: Service, weight: 1, name: web,",
		"parentRefs: [{", "parentRefs: [{group: gateway.networking.k8s.io, kind: Gateway, ", "certificateRefs: [{", "mode: Terminate, certificateRefs: [{group: '', kind: Secret, ")
	const added = "added   a.x.example@https/ -> Service web:80"
	const detached = "detached from a listener (1):\n  * HTTPRoute a/site: "

	for name, tc := range effort.Cases(map[string]struct {
		base, files string
		code        int
		text        string
	}{
		"absent defaults":   {withDefaults, site, 0, "NoChange"},
		"other version":     {site, edited("k8s.io/v1, kind: HTTPRoute", "k8s.io/v1beta1, kind: HTTPRoute"), 0, "NoChange"},
		"turned on":         {edited(turnedOn, ""), site, 1, added},
		"turned off":        {site, edited(turnedOn, ""), 4, "the removal check would refuse"},
		"absent Namespace":  {"", edited(namespaceManifest, ""), 1, added},
		"first route":       {edited(routeManifest, ""), site, 1, "HTTPRoutes: 1, namespaces: 1.\nHTTPRoute a/site:"},
		"GRPCRoute":         {site, edited("HTTPRoute", "GRPCRoute"), 1, "HTTPRoutes: 1, GRPCRoutes: 1"},
		"deep host":         {site, edited("a.x.example", "b.a.x.example"), 1, "certificate: (none) -> Secret edge/tls"},
		"removed password":  {site, edited("nginx.ingress.kubernetes.io/auth", "note"), 1, "HTTPRoute a/site: Authenticated (BasicAuth) -> Public"},
		"attached again":    {edited("name: public}]", "name: typo}]"), edited("nginx.ingress.kubernetes.io/auth", "note"), 1, "HTTPRoute a/site: Authenticated (BasicAuth) -> Public"},
		"admitted again":    {edited("from: Selector", "from: Same"), edited("nginx.ingress.kubernetes.io/auth", "note"), 1, "HTTPRoute a/site: Authenticated (BasicAuth) -> Public"},
		"match":             {site, edited("rules: [{", "rules: [{matches: [{headers: [{name: key, value: hunter2}]}], "), 1, "header key"},
		"changed label":     {site, edited("team: 'x'", "team: z"), 1, detached + "http://a.x.example\n"},
		"mistyped hostname": {site, edited("*.x.example", "*.y.example"), 1, detached + "https://a.x.example\n"},
		"mistyped class":    {site, edited("gatewayClassName: holdfast", "gatewayClassName: typo"), 4, detached},
		"deleted Gateway":   {site, edited(gatewayManifest, ""), 4, detached},
		"no listener left":  {site, edited("from: Selector", "from: Same"), 4, "HTTPRoute a/site: NotAttached"},
		"wrong port":        {site, edited("port: 443", "port: 8443"), 4, "listener https: the fleet serves HTTPS only on port 443"},
		"missing grant":     {site, edited("{name: web,", "{namespace: b, name: web,"), 4, "no ReferenceGrant permits"},
		"mistyped parent":   {site, edited("name: public}]", "name: typo}]"), 4, "the route's Gateway does not exist"},
		"parent of a mesh":  {site, edited("name: public}]", "name: public, kind: Service}]"), 1, "not meant for this fleet: HTTPRoute a/site."},
		"listener's Secret": {site, site + "---\n{apiVersion: v1, kind: Secret, metadata: {namespace: edge, name: tls}}", 1, "HTTPRoute a/site:\n  * Secret edge/tls: "},
		"quoted port":       {site, edited("web, port: 80", "web, port: '80'"), 4, "field spec.rules.backendRefs.port has unexpected type string"},
		"unknown field":     {site, edited("annotations: {nginx", "annotation: {nginx"), 4, "unknown field metadata.annotation;"},
		"Gateway of Istio":  {site, site + "---\n{apiVersion: networking.istio.io/v1, kind: Gateway, metadata: {name: mesh}}", 0, "NoChange"},
	}) {
		t.Run(name, func(t *testing.T) { expectLocalDiff(t, tc.base, tc.files, tc.code, tc.text) })
	}
}

func TestHistory_NamesRoutes(t *testing.T) {
	l := newFakeLog(t)
	l.append(51, views.Change{Type: views.ChangeDeployed, Reported: &views.ReportedChange{Causes: []views.ChangedObject{{Kind: "Gateway", Namespace: "edge", Name: "public"}}}})
	l.append(52, views.Change{Type: views.ChangeDeployed, Reported: &views.ReportedChange{Causes: []views.ChangedObject{{Kind: "GRPCRoute", Namespace: "a", Name: "pay"}}}})
	l.append(53, views.Change{Type: views.ChangeWeakened, Reported: &views.ReportedChange{Namespace: "a", Weakened: []views.WeakenedRoute{{Name: "httproute:pay"}}}})

	l.expect("history --weakened --site a/pay", 0, "HTTPRoute a/pay")
	l.expect("history --site a/pay", 0, "GRPCRoute a/pay")
	if out := l.expect("history --site a/httproute:pay", 0, "may concern the site: 2"); strings.Contains(out, "GRPCRoute") {
		t.Errorf("another kind in:\n%s", out)
	}
}
