package library

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/holdfast-project/holdfast/internal/haproxy/inherit"
	"github.com/holdfast-project/holdfast/internal/inspect/access"
	"github.com/holdfast-project/holdfast/internal/inspect/contents"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/traffic"
	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/internal/routes/rows"
	"github.com/holdfast-project/holdfast/pkg/controller/describe"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/rendertest"
)

// gatewayRenderer returns a function that renders objects beside a Gateway, the Services web and next, and their Secrets.
func gatewayRenderer(t *testing.T, settings ...string) func(objects string) *render.RenderedOutput {
	certificate, key := rendertest.KeyPair(t, "*.x.org")
	edit := withGatewayAPI(t, settings...)
	base := gatewayYAML(httpListener, httpsListener) + namedServiceYAML("web") + namedServiceYAML("next")
	rendered := map[string]*render.RenderedOutput{}
	return func(objects string) *render.RenderedOutput {
		if rendered[objects] == nil {
			rendered[objects] = renderEdited(t, edit, base+objects, passwordSecret("users", "auth", "ann:"+apr1Hash),
				rendertest.TLSSecret("edge", "tls", certificate, key), rendertest.TLSSecret("shop", "tls", certificate, key))
		}
		return rendered[objects]
	}
}

func hostlessRedirectYAML() string {
	return onSection("http", httpRouteYAML(1, "edge/redirect", "", "filters: [{type: RequestRedirect, requestRedirect: {scheme: https}}]"))
}

func TestGateway_Weakenings(t *testing.T) {
	const host = "a.x.org"
	open := func(name, hostname, matches string) string {
		return httpRouteYAML(2, "shop/"+name, hostname, matches+toWeb)
	}
	locked := func(hostname, matches string) string {
		return annotate(open("admin", hostname, matches), strings.Split(byPassword, ";")...)
	}
	site := open("site", host, "")
	admin := locked(host, forPath("/admin"))
	openAdmin := open("site", host, forPath("/admin"))
	redirect := hostlessRedirectYAML()
	secure := onSection("https", site) + onSection("https", admin)
	ingress := strings.Replace(accessYAML("site", host, "/", "proxy-body-size: 1m"), "rules:", "tls: [{hosts: [a.x.org], secretName: tls}], rules:", 1)
	ingresses := ingress + accessYAML("admin", host, "/admin", byPassword)
	wildcard := open("wildcard", "*.org", "")
	const posts, betaPosts = "matches: [{method: POST}], ", "matches: [{method: POST, headers: [{name: beta, value: b}]}], "
	guest := httpRouteYAML(3, "team/guest", "b.x.org", "backendRefs: [{namespace: shop, name: web, port: 80}]")
	const grant = "---\n{apiVersion: gateway.networking.k8s.io/v1beta1, kind: ReferenceGrant, metadata: {namespace: shop, name: team}, " +
		"spec: {from: [{group: gateway.networking.k8s.io, kind: HTTPRoute, namespace: team}], to: [{group: '', kind: Service}]}}\n"
	early := strings.ReplaceAll(site+admin, "name: web", "name: late")
	const lostPassword = "step 1: httproute:admin AuthenticationRemoved"

	renderStep := gatewayRenderer(t)
	for name, tc := range effort.Cases(map[string]struct {
		steps []string
		want  string
	}{
		"move and return":                      {[]string{ingresses, ingresses + redirect, secure + redirect, ingresses + redirect, redirect}, ""},
		"move without /admin":                  {[]string{ingresses, onSection("https", site) + redirect}, "step 1: admin AuthenticationRemoved"},
		"move after a deletion":                {[]string{ingresses, "", onSection("https", site) + redirect}, "step 2: admin AuthenticationRemoved"},
		"return without /admin":                {[]string{secure + redirect, ingress}, lostPassword},
		"move to both listeners":               {[]string{ingress, site + redirect}, "step 1: site HTTPSRedirectRemoved"},
		"HTTP was allowed":                     {[]string{strings.Replace(ingress, "proxy-body-size: 1m", "ssl-redirect: 'false'", 1), site}, ""},
		"redirect by annotation":               {[]string{ingress, annotate(site, "force-ssl-redirect: 'true'"), site}, "step 2: httproute:site HTTPSRedirectRemoved"},
		"redirect is overridden":               {[]string{onSection("https", site) + redirect, site + redirect}, "step 1: httproute:site HTTPSRedirectRemoved"},
		"attached again":                       {[]string{admin, strings.Replace(admin, "name: public", "name: typo", 1), open("admin", host, forPath("/admin"))}, "step 2: httproute:admin AuthenticationRemoved"},
		"moved while detached":                 {[]string{admin, onSection("typo", admin), onSection("typo", open("admin", host, "")), open("admin", "b.x.org", "")}, "step 3: httproute:admin AuthenticationRemoved"},
		"new site":                             {[]string{redirect, site + redirect}, ""},
		"one scheme":                           {[]string{site + admin, site + onSection("https", admin), site + admin}, ""},
		"one scheme of another Service":        {[]string{toNext(site) + admin, toNext(site) + onSection("https", admin)}, lostPassword},
		"refusal ends":                         {[]string{site + admin, toNext(site) + admin}, lostPassword},
		"refusal gives way to the same checks": {[]string{site + admin, annotate(site, strings.Split(byPassword, ";")...) + admin}, ""},
		"falls to a wildcard":                  {[]string{wildcard + admin, wildcard}, lostPassword},
		"hides a broader table":                {[]string{wildcard + locked("*.org", forPath("/admin")), wildcard + locked("*.org", forPath("/admin")) + openAdmin}, lostPassword},
		"hidden path is closed":                {[]string{wildcard + locked("*.org", forPath("/admin")), wildcard + locked("*.org", forPath("/admin")) + site, wildcard + locked("*.org', '"+host, forPath("/admin")) + site}, ""},
		"edit of a wildcard":                   {[]string{wildcard + locked("*.org", forPath("/admin")), wildcard}, lostPassword},
		"narrower condition":                   {[]string{site + locked(host, posts), site + locked(host, betaPosts)}, lostPassword},
		"broader condition":                    {[]string{site + locked(host, betaPosts), site + locked(host, posts)}, ""},
		"another method":                       {[]string{site + locked(host, posts), site + locked(host, posts) + open("a", host, "matches: [{method: GET}], ")}, ""},
		"open match comes first":               {[]string{site + locked(host, posts), site + locked(host, posts) + open("a", host, betaPosts)}, lostPassword},
		"narrower open match":                  {[]string{locked(host, "") + open("a", host, posts), locked(host, "") + open("a", host, betaPosts)}, ""},
		"grant":                                {[]string{admin, admin + guest, admin + guest + grant}, "step 2: httproute:admin ServiceExposed"},
		"Service after its route":              {[]string{early, early + namedServiceYAML("late"), early, early + namedServiceYAML("late")}, ""},
		"solver":                               {[]string{locked(host, ""), locked(host, "") + open("solver", host, "matches: [{path: {type: Exact, value: "+someChallenge+"}}], ")}, ""},
	}) {
		var outputs []rows.Maps
		for _, objects := range tc.steps {
			outputs = append(outputs, renderStep(objects).Plan.Maps)
		}
		if got := strings.Join(weakeningsOf(outputs, true), "; "); got != tc.want {
			t.Errorf("%s: got %q, want %q", name, got, tc.want)
		}
	}

	renderStep = gatewayRenderer(t, "defaults: {annotations: {ssl-redirect: 'false'}}")
	if got := weakeningsOf([]rows.Maps{renderStep(ingress).Plan.Maps, renderStep(site).Plan.Maps}, true); got != nil {
		t.Errorf("the fleet had no redirect to lose, but got %q", got)
	}
}

func TestGateway_WeakeningsOfLockedRedirect(t *testing.T) {
	certificate, key := rendertest.KeyPair(t, hostA)
	gateway := gatewayYAML(httpListener, strings.Replace(httpsListener, "name: https", "name: https, hostname: "+hostA, 1))
	edit := withGatewayAPI(t, "defaults: {locked: [ssl-redirect], annotations: {ssl-redirect: 'true'}}")
	render := func(route string) rows.Maps {
		return renderEdited(t, edit, gateway+namedServiceYAML("web")+route, rendertest.TLSSecret("edge", "tls", certificate, key)).Plan.Maps
	}

	for _, hostname := range []string{hostA, "*.x.org", ""} {
		route := httpRouteYAML(2, "shop/site", hostname, toWeb)
		both := render(route)
		got := strings.Join(weakeningsOf([]rows.Maps{both, render(onSection("http", route)), both}, true), "; ")
		if want := "step 1: httproute:site HTTPSRedirectRemoved"; got != want {
			t.Errorf("hostname %q: got %q, want %q", hostname, got, want)
		}
	}
}

func TestGateway_AccessByHostAndScheme(t *testing.T) {
	out := gatewayRenderer(t)(hostlessRedirectYAML() +
		onSection("https", annotate(httpRouteYAML(1, "shop/site", "a.x.org", forPath("/admin")+toWeb), fromOffice)) +
		onSection("https", httpRouteYAML(1, "shop/wildcard", "*.x.org", toWeb)) +
		ingressYAML(28, "team", "late", "a.x.org", ", http: {paths: [{path: /admin, pathType: Prefix, backend: {service: {name: web, port: {number: 80}}}}]}}]}"))

	table := access.New(out.Plan.Maps)
	for request, want := range map[string]access.Level{
		"a.x.org /admin": access.Restricted, "a.x.org@http /admin": access.Public, "a.x.org /": access.Public, "c.b.x.org /admin": access.Public, "x.org /": access.None,
	} {
		host, path, _ := strings.Cut(request, " ")
		if got := accessOf(table, host, path); got.Level != want {
			t.Errorf("%s: got %s, want %s", request, got, want)
		}
	}

	entries := loadView(t, out).Entries(liveAfter(out, out))
	late := entries[len(entries)-1].Status
	if got := fmt.Sprintln(late.State, late.Reason, late.Access); got != "Unavailable HostTaken Restricted\n" {
		t.Errorf("the Ingress on the Gateways' host: got %s", got)
	}
}

func TestGateway_ReadersOfWeightsAndMatches(t *testing.T) {
	route := httpRouteYAML(1, "shop/site", "a.x.org", "matches: [{headers: [{name: key, value: hunter2}], queryParams: [{name: q, value: hunter2}]}], "+
		"filters: [{type: RequestHeaderModifier, requestHeaderModifier: {set: [{name: token, value: hunter2}]}}], "+
		"backendRefs: [{name: web, port: 80, weight: 9}, {name: absent, port: 80, weight: 0}]", toWeb)
	renderStep := gatewayRenderer(t)
	before := renderStep(route)
	after := renderStep(strings.Replace(route, "weight: 0", "weight: 1", 1) + httpRouteYAML(2, "shop/new", "b.x.org", toWeb))

	if !inherit.Validation(before.Plan, before.Configuration, after.Plan, after.Configuration) {
		t.Errorf("new weights and a new route need validation:\n%s", cmp.Diff(before.Plan.Files, after.Plan.Files))
	}
	if diff := cmp.Diff(map[string][]string{"shop": {"httproute:new"}}, describe.AccessChanged(access.Compare(before.Plan.Maps, after.Plan.Maps, nil))); diff != "" {
		t.Errorf("changed access (-want +got):\n%s", diff)
	}

	shown := fmt.Sprintln(contents.ListRoutes(after.Plan.Maps, after.Configuration))
	description := rows.Maps(after.Plan.Maps).Describe()
	for _, r := range description.Routes {
		for name, value := range r.Settings {
			shown += fmt.Sprintln(r.Name, r.Target, name, value.Shown)
		}
	}
	const want = "a.x.org@https/ (header key, query q; shop/httproute:site #1) Service web:80 weight 9/10"
	if strings.Contains(shown, "hunter2") || !strings.Contains(shown, want) || !strings.Contains(shown, "headers "+rows.Hidden) || len(description.Fleet) > 0 {
		t.Errorf("want %q and no values, got %v and:\n%s", want, description.Fleet, shown)
	}

	for out, want := range map[*render.RenderedOutput]bool{before: false, after: true} {
		registry := prometheus.NewRegistry()
		if err := traffic.NewMetrics(registry).SyncRoutes(os.DirFS(rendertest.WriteOutput(t, out.Output))); err != nil {
			t.Fatal(err)
		}
		if all, err := registry.Gather(); err != nil || strings.Contains(fmt.Sprint(all), "httproute:site") != want {
			t.Errorf("want closed = %t, got %v, %v", want, all, err)
		}
	}
}
