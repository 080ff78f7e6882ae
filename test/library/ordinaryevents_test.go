package library

import (
	"fmt"
	"strings"
	"testing"

	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/internal/routes"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/effort"
)

// livingFleet is a proxy whose renders get the owners that the previous one has stored.
type livingFleet struct {
	*authPod
	template *v1alpha1.HAProxyTemplateConfig
	renderer *render.Renderer
	served   render.Options
	// base has the Gateway edge/public, and the Service web of the namespaces t, u and edge.
	base string
}

func startLivingFleet(t *testing.T, edit func(*v1alpha1.HAProxyTemplateConfig)) *livingFleet {
	f := &livingFleet{authPod: startAuthPod(t), template: loadTemplate(t, ingressTemplate)}
	edit(f.template)
	runLocally(f.template, f.RunDir(), f.port, f.generation, "/var/lib/holdfast-auth", f.RunDir())
	f.renderer = mustCompile(t, f.template)
	f.base = namedApp(t, "t") + namedApp(t, "u") + namedApp(t, "edge")
	if _, servesRoutes := f.template.Spec.WatchedResources["holdfast.gateways"]; servesRoutes {
		f.base += gatewayYAML(httpListener)
	}
	return f
}

// apply replaces the objects, and then checks texts such as "a.test/path t": a URL, and the namespace or the status that it gets.
func (f *livingFleet) apply(objects string, wanted ...string) *render.RenderedOutput {
	f.t.Helper()
	out := mustRender(f.t, f.renderer, readObjects(f.t, []byte(f.base+objects), f.template), f.served)
	f.served.Owners = routes.OwnersOf(out.Output)
	f.Deploy(out.Output)

	for _, each := range wanted {
		url, want, _ := strings.Cut(each, " ")
		host, path, _ := strings.Cut(url, "/")
		if got := f.servedBy("GET", host, "/"+path); got != want {
			f.t.Errorf("%s reaches %s, want %s", url, got, want)
		}
	}
	return out
}

func siteYAML(day int, namespace, host string) string {
	return ingressYAML(day, namespace, "site", host, rootToWeb+"}")
}

func solverYAML(namespace, host, pathType string) string {
	return ingressYAML(1, namespace, "solver", host, strings.Replace(pathToWeb(challengePath), "Prefix", pathType, 1)+"}")
}

func routeSolverYAML(namespace, host string) string {
	return httpRouteYAML(1, namespace+"/solver", host, "matches: [{path: {type: Exact, value: "+challengePath+"}}], "+toWeb)
}

func TestRenewal_DisplacesNothing(t *testing.T) {
	const defaultBackend = "traffic: {defaultBackend: {namespace: edge, service: web, port: 80}}"
	for name, edit := range map[string]func(*v1alpha1.HAProxyTemplateConfig){
		"Ingresses":   withSetting(defaultBackend),
		"Gateway API": withGatewayAPI(t, defaultBackend),
	} {
		t.Run(name, func(t *testing.T) {
			f := startLivingFleet(t, edit)
			for _, pathType := range []string{"Exact", "ImplementationSpecific"} {
				redirecting := withAnnotations(siteYAML(2, "t", "e.test"), "from-to-www-redirect: 'true'")
				f.apply(redirecting+solverYAML("t", "www.e.test", pathType), "www.e.test/ 308", "www.e.test"+challengePath+" t")
				f.apply(siteYAML(2, "t", "*.x.test")+solverYAML("t", "a.x.test", pathType), "a.x.test/ t", "a.x.test"+challengePath+" t")

				out := f.apply(solverYAML("u", "new.test", pathType),
					"new.test/ edge", "new.test"+challengePath+" u", "new.test"+challengePath+"2 edge", "other.test"+challengePath+" edge")
				if view := settledView(t, out, "u/solver"); len(view.Routes) != 1 || fmt.Sprint(view.State) != "Served" {
					t.Errorf("the view of the solver is %+v, want one served route", view)
				}
			}
		})
	}
}

func TestRenewal_RouteDisplacesNothing(t *testing.T) {
	f := startLivingFleet(t, withGatewayAPI(t, "traffic: {defaultBackend: {namespace: u, service: web, port: 80}}", "tenants: {hostOwners: {assigned.test: t}}"))
	solver := routeSolverYAML("edge", "a.x.test")
	f.apply(solver, "a.x.test/ u", "a.x.test"+challengePath+" edge")
	f.apply(solver+siteYAML(2, "t", "*.x.test"), "a.x.test/ t", "a.x.test"+challengePath+" edge", "b.x.test"+challengePath+" t")
	f.apply(solver+httpRouteYAML(2, "t/site", "*.x.test", toWeb), "a.x.test/ t", "a.x.test"+challengePath+" edge")
	f.apply(routeSolverYAML("edge", "assigned.test"), "assigned.test/ 404", "assigned.test"+challengePath+" edge")
}

func TestRenewal_ParkedSolverGainsNothing(t *testing.T) {
	effort.SkipIfShort(t)
	f := startLivingFleet(t, withGatewayAPI(t))
	for _, solver := range []string{solverYAML("u", "a.x.test", "Exact"), routeSolverYAML("u", "a.x.test")} {
		for _, host := range []string{"a.x.test", "*.x.test"} {
			site := siteYAML(2, "t", host)
			f.apply(solver, "a.x.test"+challengePath+" u")
			f.apply(solver+site, "a.x.test/ t", "a.x.test"+challengePath+" t")
			f.apply(solver, "a.x.test"+challengePath+" 404")
			f.apply(site, "a.x.test/ t")
			f.apply("")
		}
	}
}

func TestRenewal_ChallengeSkipsTrafficSettings(t *testing.T) {
	f := startLivingFleet(t, unchanged)
	challenge := "{path: " + challengePath + ", pathType: Exact, backend: {service: {name: web, port: {number: 80}}}}, "
	editedInPlace := strings.Replace(siteYAML(1, "t", "e.test"), "paths: [", "paths: ["+challenge, 1)
	const redirect = "permanent-redirect: 'https://new.test'"
	f.apply(withAnnotations(editedInPlace, redirect), "e.test/ 301", "e.test"+challengePath+" t")
	f.apply(withAnnotations(editedInPlace, "backend-protocol: HTTPS"), "e.test"+challengePath+" t")
	f.apply(withAnnotations(editedInPlace, "allowlist-source-range: 192.0.2.1"), "e.test"+challengePath+" 403")

	// The rule had no paths before the challenge.
	pathless := "---\n{apiVersion: networking.k8s.io/v1, kind: Ingress, metadata: {namespace: t, name: solver, " +
		"annotations: {nginx.ingress.kubernetes.io/" + redirect + "}}, spec: {ingressClassName: holdfast, rules: [{host: e.test}]}}\n"
	f.apply(pathless, "e.test/ 301")
	f.apply(withAnnotations(solverYAML("t", "e.test", "Exact"), redirect), "e.test/ 301", "e.test"+challengePath+" t")

	wider := ingressYAML(1, "t", "site", "e.test", pathToWeb("/.well-known/acme-challenge")+"}")
	f.apply(withAnnotations(wider, redirect), "e.test"+challengePath+" 301")
}

func TestRenewal_ChallengeSkipsFilters(t *testing.T) {
	f := startLivingFleet(t, withGatewayAPI(t))
	const (
		matches  = "matches: [{path: {type: Exact, value: " + challengePath + "}}, {path: {type: Exact, value: /app}}], "
		header   = "filters: [{type: ResponseHeaderModifier, responseHeaderModifier: {set: [{name: X-App, value: shop}]}}], "
		redirect = "filters: [{type: RequestRedirect, requestRedirect: {hostname: acme.test}}]"
		unknown  = "filters: [{type: ExtensionRef, extensionRef: {group: x.test, kind: Login, name: login}}], "
	)
	f.apply(httpRouteYAML(1, "t/site", "e.test", matches+header+toWeb), "e.test"+challengePath+" t")
	for path, want := range map[string]string{"/app": "shop", challengePath: ""} {
		if got := f.request("GET", "e.test", path).header.Get("X-App"); got != want {
			t.Errorf("%s gets the header X-App %q, want %q", path, got, want)
		}
	}

	// A redirect has no backend that could answer instead, and an unknown filter may be a protection.
	f.apply(httpRouteYAML(1, "t/site", "e.test", matches+redirect), "e.test"+challengePath+" 302")
	f.apply(httpRouteYAML(1, "t/site", "e.test", matches+unknown+toWeb), "e.test"+challengePath+" 500")
}

// cert-manager omits the hostnames for an IP address.
func TestRenewal_RouteWithoutHostnames(t *testing.T) {
	solver := routeSolverYAML("u", "")
	sites := httpRouteYAML(2, "u/site", "u.test", "matches: [{path: {value: /app}}], "+toWeb) + httpRouteYAML(2, "t/site", "t.test", toWeb)

	f := startLivingFleet(t, withGatewayAPI(t))
	out := f.apply(solver, "192.0.2.1"+challengePath+" u", "192.0.2.1/ 404")
	if state := fmt.Sprint(settledView(t, out, "u/httproute:solver").State); state != "Served" {
		t.Errorf("the solver is %s, want Served", state)
	}
	f.apply(solver+siteYAML(2, "t", "t.test"), "t.test"+challengePath+" t")

	f = startLivingFleet(t, withGatewayAPI(t, "traffic: {defaultBackend: {namespace: edge, service: web, port: 80}}"))
	f.apply(solver+sites, "u.test"+challengePath+" u", "t.test"+challengePath+" t", "new.test/ edge")
}

// deletedOn marks an object as one that was deleted on a day of January 2026, and still has a finalizer.
func deletedOn(day int, object string) string {
	return strings.Replace(object, "metadata: {", fmt.Sprintf("metadata: {deletionTimestamp: '2026-01-%02dT00:00:00Z', ", day), 1)
}

func TestMove_DepartingOwnerRefusesNoNewcomer(t *testing.T) {
	f := startLivingFleet(t, unchanged)
	old := siteYAML(1, "u", "a.test")
	for createdOn, want := range map[int]string{4: "404", 5: "t", 6: "t"} {
		successor := siteYAML(createdOn, "t", "a.test")
		f.apply(old, "a.test/ u")
		f.apply(deletedOn(5, old)+successor, "a.test/ u")
		f.apply(successor, "a.test/ "+want)
		f.apply("")
	}
}

func TestReinstall_WildcardReturnsAboveGuest(t *testing.T) {
	f := startLivingFleet(t, withGatewayAPI(t))
	wildcard := httpRouteYAML(1, "t/site", "*.x.test", toWeb)
	guest := httpRouteYAML(2, "edge/status", "status.x.test", toWeb)
	f.apply(wildcard)
	f.apply(wildcard + guest)
	f.apply(guest+httpRouteYAML(3, "u/site", "*.x.test", toWeb), "a.x.test/ 404", "status.x.test/ edge")
	f.apply(guest+wildcard, "a.x.test/ t", "status.x.test/ edge")
	f.apply(guest+wildcard+httpRouteYAML(3, "u/site", "a.x.test", toWeb), "a.x.test/ t")
}

func TestTypo_InvalidTuningCountsAsAbsent(t *testing.T) {
	f := startLivingFleet(t, withDefaults(t, "annotations: {proxy-body-size: 16m}"))
	site := siteYAML(1, "t", "a.test")
	out := f.apply(withAnnotations(site, "proxy-read-timeout: 6O", "proxy-body-size: 10MB", "affinity: cooky", "upstream-hash-by: $unknown"), "a.test/ t")
	if state := fmt.Sprint(settledView(t, out, "t/site").State); state != "Degraded" {
		t.Errorf("the site is %s, want Degraded", state)
	}
	if got := f.request("POST", "a.test", "/", "Content-Length: 20000000").status; got != 413 {
		t.Errorf("a body above the fleet's limit gets %d, want 413", got)
	}

	for _, typo := range []string{"backend-protocol: HTTP2", "ssl-redirect: 'no'", "allowlist-source-range: 10.0.0.0/88"} {
		f.apply(withAnnotations(site, "proxy-read-timeout: 6O", typo), "a.test/ 403")
	}
}
