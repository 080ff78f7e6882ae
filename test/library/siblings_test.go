package library

import (
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/holdfast-project/holdfast/internal/inspect/access"
	"github.com/holdfast-project/holdfast/internal/inspect/contents"
	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/freeport"
	"github.com/holdfast-project/holdfast/test/framework/rendertest"
)

// siblingPod is a proxy with an HTTP and an HTTPS listener, and the Services web, next and login of the namespace shop.
type siblingPod struct {
	*authPod
	ports       map[string]int
	base        string
	certificate *unstructured.Unstructured
	// transports has a client for HTTP/1.1, and one for gRPC.
	transports map[bool]*http.Transport
}

func startSiblingPod(t *testing.T, settings ...string) *siblingPod {
	certificate, key := rendertest.KeyPair(t, "*.x.org")
	p := &siblingPod{authPod: startAuthPod(t), certificate: rendertest.TLSSecret("edge", "tls", certificate, key), transports: map[bool]*http.Transport{}}
	p.ports = map[string]int{"http": p.port, "https": freeport.Reserve(t)}
	p.edit = withGatewayAPI(t, append(settings, fmt.Sprint("listeners.httpsPort: ", p.ports["https"]), "tenants.hostlessNamespaces: ['*']",
		"tls.defaultCertificate: {namespace: edge, name: tls}", "accessLog.enabled: false", "limits.threads: 1")...)

	for _, isGRPC := range []bool{false, true} {
		transport := &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, Protocols: new(http.Protocols)} // only the routes matter
		transport.Protocols.SetHTTP1(!isGRPC)
		transport.Protocols.SetHTTP2(isGRPC)
		transport.Protocols.SetUnencryptedHTTP2(isGRPC)
		t.Cleanup(transport.CloseIdleConnections)
		p.transports[isGRPC] = transport
	}

	p.base = gatewayYAML(httpListener, httpsListener) + loginYAML("shop", startLogin(t, fakeLogin))
	for _, name := range []string{"web", "next"} {
		server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Service", name)
			w.Header().Set("Received-Host", r.Host)
			w.Header()["User"] = cgiValues(r, "x-user")
			w.Header().Set("Kept", r.Header.Get("Authorization")+r.Header.Get("Cookie")+r.Header.Get("Api_key"))
		}))
		server.Config.Protocols = new(http.Protocols)
		server.Config.Protocols.SetHTTP1(true)
		server.Config.Protocols.SetUnencryptedHTTP2(true)
		server.Start()
		t.Cleanup(server.Close)
		p.base += strings.ReplaceAll(loginYAML("shop", portOf(t, server)), "login", name)
	}
	return p
}

func (p *siblingPod) serve(objects string) *render.RenderedOutput {
	out := p.render(p.base+objects, p.certificate)
	p.Deploy(out.Output)
	return out
}

// send sends a request such as "DELETE https://a.x.org/admin X-Debug:on". The default method is POST, as in gRPC.
func (p *siblingPod) send(isGRPC bool, request string) reply {
	p.t.Helper()
	words := strings.Fields(request)
	if strings.Contains(words[0], "://") {
		words = slices.Insert(words, 0, http.MethodPost)
	}

	scheme, rest, _ := strings.Cut(words[1], "://")
	host, path, _ := strings.Cut(rest, "/")
	r, err := http.NewRequestWithContext(p.t.Context(), words[0], fmt.Sprintf("%s://127.0.0.1:%d/%s", scheme, p.ports[scheme], path), http.NoBody)
	if err != nil {
		p.t.Fatal(err)
	}

	r.Host = host
	for _, header := range words[2:] {
		name, value, _ := strings.Cut(header, ":")
		r.Header.Add(name, value)
	}
	if isGRPC {
		r.Header.Set("Content-Type", "application/grpc")
	}

	response, err := p.transports[isGRPC].RoundTrip(r)
	if err != nil {
		p.t.Fatal(err)
	}
	defer response.Body.Close()
	_, _ = io.Copy(io.Discard, response.Body)
	return reply{status: response.StatusCode, header: response.Header}
}

// siblingCase has objects, and the requests that must get 403 and 200 over both protocols.
type siblingCase struct {
	objects         string
	refused, served []string
}

func (p *siblingPod) check(name string, tc siblingCase) *render.RenderedOutput {
	p.t.Helper()
	out := p.serve(tc.objects)
	for status, requests := range map[int][]string{http.StatusForbidden: tc.refused, http.StatusOK: tc.served} {
		for _, request := range requests {
			for isGRPC := range p.transports {
				if got := p.send(isGRPC, request).status; got != status {
					p.t.Errorf("%s: %.100s (gRPC: %t) got %d, want %d", name, request, isGRPC, got, status)
				}
			}
		}
	}
	return out
}

// pathYAML returns an Ingress or an HTTPRoute that leads to shop/web. A path is exact if it starts with "=".
func pathYAML(kind, name, host, path string, annotations ...string) (object string) {
	path, isExact := strings.CutPrefix(path, "=")
	switch {
	case kind == model.KindIngress && isExact:
		object = typedPathYAML(2, "shop/"+name, host, "Exact", path)
	case kind == model.KindIngress:
		object = typedPathYAML(2, "shop/"+name, host, "Prefix", path)
	case isExact:
		object = httpRouteYAML(2, "shop/"+name, host, "matches: [{path: {type: Exact, value: '"+path+"'}}], "+toWeb)
	default:
		object = httpRouteYAML(2, "shop/"+name, host, forPath(path)+toWeb)
	}

	if len(annotations) > 0 {
		return annotate(object, annotations...)
	}
	return object
}

func toNext(object string) string { return strings.ReplaceAll(object, "name: web", "name: next") }

// rewriteYAML returns an object that replaces a prefix of hostA.
func rewriteYAML(kind, prefix, replacement string) string {
	if kind == model.KindIngress {
		return annotate(typedPathYAML(2, "shop/rewrite", hostA, "ImplementationSpecific", prefix+"/(.*)"), "rewrite-target: "+replacement+"$1")
	}
	return httpRouteYAML(2, "shop/rewrite", hostA, forPath(prefix)+replacePrefix(replacement)+toWeb)
}

const plainA, secureA, plainB = "http://" + hostA, "https://" + hostA, "http://" + hostB

func TestSiblings_RefuseProtectedPaths(t *testing.T) {
	t.Parallel()
	p := startSiblingPod(t)
	for _, kind := range []string{model.KindIngress, model.KindHTTPRoute} {
		site := pathYAML(kind, "site", hostA, "/")
		admin := pathYAML(kind, "admin", hostA, "/admin", officeOnly)
		metrics := pathYAML(kind, "metrics", hostA, "=/metrics", officeOnly)
		for name, tc := range effort.Cases(map[string]siblingCase{
			"case and slash": {
				site + admin + metrics + pathYAML(kind, "me", hostA, "/@me", officeOnly) + pathYAML(kind, "b", hostB, "/"),
				[]string{plainA + "/ADMIN", secureA + "/Admin/x", plainA + "/%41dmin;a", plainA + "/metrics/", plainA + "/METRICS", plainA + "/%40ME"},
				[]string{plainA + "/", plainA + "/ADMINS", plainA + "/x/ADMIN", plainA + "/metrics/x", plainA + "/metrics/%3F", plainB + "/admin"},
			},
			"exact path below a prefix": {
				site + admin + pathYAML(kind, "keys", hostA, "=/admin/keys", onlyOthers),
				[]string{plainA + "/ADMIN/keys", plainA + "/ADMIN/keys/x"}, nil,
			},
			"paths of their own": {
				site + admin + pathYAML(kind, "public", hostA, "/admin/public") + pathYAML(kind, "upper", hostA, "/Admin"),
				[]string{plainA + "/ADMIN/public", plainA + "/admin/PUBLIC"}, []string{plainA + "/admin/public/X", plainA + "/Admin/x"},
			},
			"another Service": {toNext(site) + admin, []string{plainA + "/admin"}, []string{plainA + "/ADMIN"}},
			"other checks":    {pathYAML(kind, "site", hostA, "/", "limit-rps: '1000'") + admin, []string{plainA + "/ADMIN"}, []string{plainA + "/"}},
			"the same checks": {
				pathYAML(kind, "site", hostA, "/", "allowlist-source-range: 127.0.0.1") + pathYAML(kind, "admin", hostA, "/admin", "allowlist-source-range: 127.0.0.1"),
				nil, []string{plainA + "/ADMIN"},
			},
			"only a rate limit": {
				pathYAML(kind, "site", hostA, "/", "allowlist-source-range: 127.0.0.1") + pathYAML(kind, "api", "*.x.org", "/api", "limit-rps: '1000'"),
				nil, []string{plainA + "/api"},
			},
			"wildcard": {
				site + pathYAML(kind, "admin", "*.x.org", "/admin", officeOnly) + pathYAML(kind, "other", "y.org", "/") + pathYAML(kind, "all", "", "=/all", officeOnly),
				[]string{plainA + "/admin", plainA + "/ADMIN/x", plainA + "/All/", "http://y.org/all"}, []string{plainA + "/admins", "http://y.org/admin"},
			},
			"more specific hostname": {site + pathYAML(kind, "all", "*.x.org", "/", officeOnly), []string{plainB + "/"}, []string{plainA + "/", plainA + "/x"}},
			"held":                   {site + heldMarker + admin, []string{plainA + "/admin", plainA + "/ADMIN"}, []string{plainA + "/"}},
			"rewrite": {
				admin + metrics + rewriteYAML(kind, "/a-long-prefix", "/"),
				[]string{plainA + "/a-long-prefix/ADMIN", plainA + "/a-long-prefix/%61dmin;a/x", plainA + "/a-long-prefix/./admin", plainA + "/a-long-prefix/Metrics/"},
				[]string{plainA + "/a-long-prefix/admins", plainA + "/a-long-prefix/metrics/x"},
			},
			"target that names the path": {admin + rewriteYAML(kind, "/help", "/admin/help/"), nil, []string{plainA + "/help/x"}},
			"challenge": {
				pathYAML(kind, "site", hostA, "/", officeOnly) + pathYAML(kind, "solver", hostA, "="+someChallenge),
				[]string{plainA + "/"}, []string{"GET " + plainA + someChallenge},
			},
		}) {
			p.check(kind+", "+name, tc)
		}
	}
}

func TestSiblings_HoldOnEveryListener(t *testing.T) {
	t.Parallel()
	route := func(name, host, path string, annotations ...string) string {
		return pathYAML(model.KindHTTPRoute, name, host, path, annotations...)
	}
	staff := func(host, match string) string {
		return onSection("https", annotate(httpRouteYAML(3, "shop/staff", host, match+toWeb), officeOnly))
	}
	asGRPC := func(object string) string { return strings.Replace(object, "HTTPRoute", "GRPCRoute", 1) }
	site := route("site", hostA, "/")
	admin := staff(hostA, forPath("/admin"))

	p := startSiblingPod(t)
	for name, tc := range effort.Cases(map[string]siblingCase{
		"shorter path":  {site + admin, []string{plainA + "/admin", plainA + "/ADMIN/x", secureA + "/admin"}, []string{plainA + "/", secureA + "/"}},
		"the same path": {admin + onSection("http", route("open", hostA, "/admin")), []string{plainA + "/admin", plainA + "/admin/x"}, nil},
		"whole host": {
			staff(hostA, "") + onSection("http", site) + route("solver", hostA, "="+someChallenge),
			[]string{plainA + "/", plainA + "/x"}, []string{"GET " + plainA + someChallenge},
		},
		"both are protected":     {staff(hostA, "") + onSection("http", route("site", hostA, "/", "allowlist-source-range: 127.0.0.1")), nil, []string{plainA + "/"}},
		"more specific hostname": {staff("*.x.org", forPath("/admin")) + onSection("http", route("open", hostA, "/admin")), nil, []string{plainA + "/admin"}},
		"broader hostname":       {admin + route("all", "", "/"), []string{plainA + "/admin", secureA + "/ADMIN"}, []string{plainB + "/admin", plainA + "/"}},
		"method": {
			site + staff(hostA, "matches: [{path: {value: /admin}, method: DELETE}], "),
			[]string{"DELETE " + plainA + "/admin", "DELETE " + secureA + "/ADMIN"}, []string{plainA + "/admin", secureA + "/ADMIN", "DELETE " + plainA + "/"},
		},
		"method of the same path": {
			site + staff(hostA, "matches: [{method: DELETE}], "), []string{"DELETE " + plainA + "/", "DELETE " + plainA + "/x"}, []string{plainA + "/"},
		},
		"header": {
			site + staff(hostA, "matches: [{path: {value: /admin}, headers: [{name: X-Debug, value: 'on'}]}], "),
			[]string{plainA + "/admin X-Debug:on", plainA + "/Admin X_Debug:on"}, []string{plainA + "/admin X-Debug:off"},
		},
		"held header": {
			site + heldMarker + staff(hostA, "matches: [{headers: [{name: X-Debug, value: 'on'}]}], "),
			[]string{secureA + "/ X_Debug:on", secureA + "/ X-Debug:off X-Debug:on"}, []string{secureA + "/ X-Debug:off"},
		},
		"expression": {site + staff(hostA, forPattern("/[a-z]+/edit")), []string{plainA + "/ann/edit", plainA + "/ann/EDIT"}, []string{plainA + "/ann/view"}},
		"gRPC": {
			asGRPC(httpRouteYAML(2, "shop/site", hostA, toWeb)) +
				asGRPC(staff(hostA, "matches: [{method: {service: shop.Cart, method: Empty}}, {method: {method: Delete}}], ")),
			[]string{plainA + "/shop.Cart/Empty", secureA + "/shop.cart/empty/", plainA + "/shop.News/Delete", secureA + "/shop.News/DELETE"},
			[]string{plainA + "/shop.Cart/Add", secureA + "/shop.News/DeleteLater"},
		},
		"weighted backends": {
			admin + httpRouteYAML(2, "shop/site", hostA, "backendRefs: [{name: web, port: 80, weight: 0}, {name: next, port: 80}]"),
			[]string{plainA + "/admin"}, []string{plainA + "/"},
		},
	}) {
		p.check(name, tc)
	}

	p.serve(site + staff(hostA, forPattern("/users/[^/]+/keys")))
	if got := p.send(false, plainA+"/users/;a/keys").status; got != http.StatusBadRequest {
		t.Errorf("an ambiguous spelling of an expression got %d on the other listener, want 400", got)
	}
}

func TestSiblings_RemoveForgedIdentity(t *testing.T) {
	t.Parallel()
	const forged = " X-User:root X_User:root Authorization:a Cookie:c Api_key:k"
	p := startSiblingPod(t)
	for _, kind := range []string{model.KindIngress, model.KindHTTPRoute} {
		app := pathYAML(kind, "app", hostA, "/app", "auth-url: 'http://login.shop.svc/'", "auth-response-headers: 'X-User,Authorization,Cookie'")
		others := pathYAML(kind, "public", hostA, "/public") + pathYAML(kind, "limited", hostA, "/limited", "limit-rps: '1000'") +
			toNext(pathYAML(kind, "next", hostA, "/next")) + pathYAML(kind, "b", hostB, "/")
		for _, objects := range []string{others + heldMarker + app, others + app} {
			p.serve(objects)
			for isGRPC := range p.transports {
				for url, want := range map[string]int{plainA + "/public": 0, plainA + "/limited": 0, plainA + "/next": 2, plainB + "/": 2} {
					got := p.send(isGRPC, url+forged).header
					if len(got["User"]) != want || got.Get("Kept") != "ack" {
						t.Errorf("%s, %s: the application got %v, want %d users and the other headers", kind, url, got, want)
					}
				}
			}
		}

		manyNames := forged + " " + strings.Repeat("a", 200) + ":1"
		for n := range 60 {
			manyNames += fmt.Sprintf(" name-%030d:1", n)
		}
		if got := p.send(false, plainA+"/public"+manyNames); got.status != http.StatusForbidden {
			t.Errorf("%s: a request with too many headers to search got %d, want 403", kind, got.status)
		}
		if got := p.send(false, plainA+"/public X-User:root"); got.status != http.StatusOK || got.header["User"] != nil {
			t.Errorf("%s: the usual spelling got %d and %v, want 200 without a user", kind, got.status, got.header)
		}
		if got := p.send(false, plainA+"/app Verdict:200"+forged).header["User"]; !slices.Equal(got, []string{"ann"}) {
			t.Errorf("%s: the protected path got the users %q, want ann", kind, got)
		}
	}
}

func TestSiblings_CloseTLSRouteToProtectedService(t *testing.T) {
	const listener = "{name: tls, protocol: TLS, port: 443, tls: {mode: Passthrough}, allowedRoutes: {namespaces: {from: All}}}"
	stream := strings.Replace(httpRouteYAML(2, "shop/stream", hostA, toWeb), "HTTPRoute", "TLSRoute", 1)
	base := gatewayYAML(httpListener, listener) + namedServiceYAML("web") + namedServiceYAML("next") +
		pathYAML(model.KindHTTPRoute, "admin", hostA, "/admin", officeOnly)
	for objects, want := range map[string]access.Level{stream: access.None, toNext(stream): access.Public, annotate(stream, onlyOthers): access.Restricted} {
		out := renderEdited(t, withGatewayAPI(t, "gatewayAPI: {passthrough: true}"), base+objects)
		if got := accessOf(access.New(out.Plan.Maps), hostA+"@https", "/"); got.Level != want {
			t.Errorf("the access is %s, want %s:\n%s", got, want, objects)
		}
	}
}

// withoutProtectedPaths turns the template into a copy from before the map of protected paths.
func withoutProtectedPaths(edit func(*v1alpha1.HAProxyTemplateConfig)) func(*v1alpha1.HAProxyTemplateConfig) {
	const checksMatches = `{{ include "holdfast.refuseProtected" (dict "path" "var(txn.path)" "fixed" "var(txn.path)" "if" "{ var(req.facts) -m found } guarded") }}`
	const checksTarget = `http-request set-var-fmt(txn.protected) "%[var(txn.site)]|%[var(txn.route),field(2,|)]|%[var(txn.route),field(4,|)]|%[var(txn.target),field(1,\n),regsub(';[^/]*',,g),concat(/),regsub('[/\\x5c]+',/,g),bytes(0,512),lower,hex]" if rewrites guarded_rewrite
acl protected_target var(txn.protected),map_beg({{ mapPath "sources.map" }}),set-var(txn.protected),field(2,|),set-var(txn.protector) -m found
acl own_target var(txn.route),field(3,|),strcmp(txn.protector) eq 0
http-request deny if protected_target !own_target { "var(txn.target),field(4,\n),set-var(txn.fixed)" -m found } { var(txn.protected),field(1,|),sub(txn.fixed) gt 0 }
`
	return func(template *v1alpha1.HAProxyTemplateConfig) {
		edit(template)
		delete(template.Spec.Maps, "holdfast.protected-paths.map")
		template.Spec.TemplateSnippets["holdfast.siblings"] = v1alpha1.Template{Template: checksMatches}
		template.Spec.TemplateSnippets["holdfast.siblingsOfRewrite"] = v1alpha1.Template{Template: checksTarget}
	}
}

func TestSiblings_EarlierTemplateKeepsItsProtectionsUntilItIsUpdated(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	const route = model.KindHTTPRoute
	rewrites := func(kind string) siblingCase {
		return siblingCase{
			pathYAML(kind, "admin", hostA, "/admin", officeOnly) + rewriteYAML(kind, "/public", "/"),
			[]string{plainA + "/public/admin", plainA + "/public/admin/x"}, []string{plainA + "/public/x"},
		}
	}
	hides := func(host, match string, refused ...string) siblingCase {
		staff := annotate(httpRouteYAML(1, "shop/staff", host, match+toWeb), officeOnly)
		return siblingCase{pathYAML(route, "site", hostA, "/") + staff, refused, []string{plainA + "/"}}
	}

	p := startSiblingPod(t)
	current := p.edit
	for name, tc := range map[string]siblingCase{
		"rewrite of an Ingress": rewrites(model.KindIngress),
		"rewrite of a route":    rewrites(route),
		"hidden path":           hides("", forPath("/admin"), plainA+"/admin"),
		"hidden by a wildcard":  hides("*.x.org", forPath("/admin"), plainA+"/admin"),
		"exact path hides nothing": {
			pathYAML(route, "site", hostA, "=/") + pathYAML(route, "admin", "", "/admin", "allowlist-source-range: 127.0.0.1"), nil, []string{plainA + "/admin"},
		},
		"hidden method":     hides("", "matches: [{path: {value: /admin}, method: DELETE}], ", "DELETE "+plainA+"/admin"),
		"hidden expression": hides("", forPattern("/[a-z]+/edit"), plainA+"/ann/edit"),
	} {
		p.edit = withoutProtectedPaths(current)
		before := p.check(name+", earlier template", tc)
		p.edit = current
		after := p.check(name, tc)

		if d := access.Compare(before.Plan.Maps, after.Plan.Maps, nil); len(d.Weakened) > 0 {
			t.Errorf("%s: the update is a weakening: %s", name, d.Weakened[0].Reason)
		}
		if loss := contents.Lost(contents.Of(before.Output, nil), contents.Of(after.Output, nil)); !loss.IsEmpty() {
			t.Errorf("%s: the update loses %s", name, loss)
		}
	}
}

// A host is served either by Ingresses or by routes, but the protections of the other kind still hold.
func TestSiblings_RefusePathsThatTheOtherKindProtects(t *testing.T) {
	t.Parallel()
	p := startSiblingPod(t)
	newer := strings.NewReplacer("-01-02T", "-01-03T").Replace
	for served, other := range map[string]string{model.KindIngress: model.KindHTTPRoute, model.KindHTTPRoute: model.KindIngress} {
		site := pathYAML(served, "site", hostA, "/") + pathYAML(served, "help", hostA, "/admin/help") + pathYAML(served, "b", hostB, "/")
		admin := newer(pathYAML(other, "admin", hostA, "/admin", officeOnly) + pathYAML(other, "metrics", hostA, "=/metrics", officeOnly))
		all := []string{plainA + "/", plainA + "/admin/users", plainA + "/metrics"}
		for name, tc := range map[string]siblingCase{
			"protected paths": {
				site + admin,
				[]string{plainA + "/admin", plainA + "/ADMIN/users", secureA + "/admin/users", plainA + "/metrics/"},
				[]string{plainA + "/", plainA + "/admin/help", plainA + "/administration", plainA + "/metrics/today", plainB + "/admin"},
			},
			"a prepared move of the whole site": {site + newer(pathYAML(other, "next", hostA, "/", officeOnly)), nil, all},
			"another Service":                   {site + toNext(admin), nil, all},
			"another namespace":                 {site + strings.ReplaceAll(admin, "namespace: shop", "namespace: evil"), nil, all},
		} {
			p.check(served+", "+name, tc)
		}
	}
}
