package library

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-project/holdfast/test/framework/effort"
)

const (
	hostA, hostB  = "a.x.org", "b.x.org"
	officeOnly    = "allowlist-source-range: 127.0.0.2"
	unknownFilter = "filters: [{type: ExtensionRef, extensionRef: {group: example.org, kind: Login, name: staff}}], "
)

// startGatewayPod returns a proxy, and the objects of an HTTP listener, the Service shop/web and a route for hostB.
// The application prints the request.
func startGatewayPod(t *testing.T, settings ...string) (p *authPod, base string) {
	t.Helper()
	p = startAuthPod(t)
	p.edit = withGatewayAPI(t, settings...)
	return p, gatewayYAML(httpListener) + httpRouteYAML(1, "shop/b", hostB, toWeb) + startApp(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Query().Has("slow") {
			select {
			case <-r.Context().Done():
			case <-time.After(300 * time.Millisecond):
			}
		}
		_, _ = fmt.Fprint(w, "<", r.Method, " ", r.Host, r.RequestURI, ">\n")
		_ = r.Header.Write(w)
	})
}

// expectStatuses requests paths of hostA, and checks that hostB is unaffected.
func (p *authPod) expectStatuses(want map[string]int) {
	p.t.Helper()
	for path, status := range want {
		p.expect(authCase{name: path, host: hostA, path: path, status: status})
	}
	p.expect(authCase{name: "other host", host: hostB, path: "/", status: 200})
}

func setHeader(value string) string {
	return "filters: [{type: RequestHeaderModifier, requestHeaderModifier: {set: [{name: Note, value: " + value + "}]}}], "
}

func replacePrefix(replacement string) string {
	return "filters: [{type: URLRewrite, urlRewrite: {path: {type: ReplacePrefixMatch, replacePrefixMatch: '" + replacement + "'}}}], "
}

// Regression test for istio/istio #26397.
func TestGateway_HeaderValuesAreOnlyData(t *testing.T) {
	const value = `50% "x" %[src] #\`
	p, base := startGatewayPod(t)
	p.deploy(base + httpRouteYAML(2, "shop/a", hostA, setHeader("'"+value+"'")+toWeb, forPath("/split")+setHeader(`"a\r\nX-Admin: 1"`)+toWeb,
		forPath("/framing")+strings.Replace(setHeader("'5'"), "Note", "Content-Length", 1)+toWeb))

	p.expect(authCase{host: hostA, path: "/", send: []string{"Note: own", "x_own: 1"}, status: 200, has: []string{"Note: " + value + "\r\n", "X_own"}, lacks: []string{"Note: own"}})
	p.expectStatuses(map[string]int{"/split": 500, "/framing": 500})
}

// Regression test for envoyproxy/gateway #7545.
func TestGateway_UnsupportedRuleNeverFallsThrough(t *testing.T) {
	p, base := startGatewayPod(t)
	for name, rule := range map[string]string{
		"ExtensionRef":      forPath("/admin") + unknownFilter + toWeb,
		"filter of backend": forPath("/admin") + "backendRefs: [{" + unknownFilter + "name: web, port: 80}]",
		"unknown field":     forPath("/admin") + "login: true, " + toWeb,
		"unknown in filter": forPath("/admin") + "filters: [{type: CORS, cors: {strict: true}}], " + toWeb,
		"unknown in match":  "matches: [{path: {value: /admin}, method: PUT, negate: true}], " + toWeb,
		"path expression":   "matches: [{path: {type: RegularExpression, value: '/admin(/|$)(a|b)*'}}], " + toWeb,
		"closed expression": "matches: [{path: {type: RegularExpression, value: '/admin(/|$).*'}}], " + unknownFilter + toWeb,
		"invalid header":    "matches: [{path: {value: /admin}, headers: [{name: 'a b', value: c}]}], " + toWeb,
	} {
		t.Log(name)
		p.deploy(base + httpRouteYAML(2, "shop/a", hostA, toWeb, rule, forPath("/public")+replacePrefix("/")+toWeb))
		p.expectStatuses(map[string]int{"/": 200, "/admin": 500, "/%61dmin/x": 500, "/admin/../x": 400, "/public/x": 200, "/public/admin": 403})
	}
}

func TestGateway_UnmatchableRuleClosesOnlyItsNamespace(t *testing.T) {
	const anyPath = "matches: [{path: {type: RegularExpression, value: '/(a|bc)+'}}], " + toWeb
	p, base := startGatewayPod(t, "tenants.sharedHosts: ['*.x.org']")
	for _, shared := range []string{hostA, "*.x.org", ""} {
		p.deploy(base + httpRouteYAML(1, "other/old", shared, anyPath, forPath("/other")+"filters: [{type: RequestRedirect, requestRedirect: {}}]") + httpRouteYAML(2, "shop/a", shared, toWeb))
		p.expectStatuses(map[string]int{"/": 200, "/a": 200, "/other": 500})
	}
}

func TestGateway_RedirectHidesEverySpelling(t *testing.T) {
	p, base := startGatewayPod(t)
	p.deploy(base + httpRouteYAML(2, "shop/a", hostA, toWeb, forPath("/minio/")+"filters: [{type: RequestRedirect, requestRedirect: {path: {type: ReplaceFullPath, replaceFullPath: /}}}]"))
	p.expectStatuses(map[string]int{"/minio/": 302, "//minio/": 302, "/%6dinio/": 302, "/x/../minio/": 302})
	p.expect(authCase{host: hostA, path: "/a%2Fb", status: 200, has: []string{"/a%2Fb>"}})
}

func TestGateway_PrefixRewrites(t *testing.T) {
	p, base := startGatewayPod(t)
	p.deploy(base + httpRouteYAML(2, "shop/a", hostA, replacePrefix("/root")+toWeb, forPath("/strip/")+replacePrefix("")+toWeb, forPath("/chosen")+replacePrefix("/admin/")+toWeb) +
		annotate(httpRouteYAML(3, "shop/admin", hostA, forPath("/admin")+toWeb, forPath("/me/@home")+toWeb, forPath("/panel")+replacePrefix("/root/inner")+toWeb), officeOnly))

	for path, want := range map[string]string{"/": "/root/", "/a;b?c": "/root/a;b?c", "/strip": "/", "/strip/": "/", "/strip/%61": "/%61", "/chosen": "/admin", "/chosen/x": "/admin/x"} {
		p.expect(authCase{name: path, host: hostA, path: path, status: 200, has: []string{hostA + want + ">"}})
	}
	p.expectStatuses(map[string]int{
		"/strip/admin": 403, "/strip//%61dmin/x": 403, "/strip/me/%40home": 403, "/inner": 403, "/strip/root/inner": 403,
		"/%73trip/x": 400, "/strip/../strip/x": 400, "/strip//x/admin": 400, `/strip/admin\x`: 400,
	})
}

func TestGateway_Protections(t *testing.T) {
	const beta = "matches: [{headers: [{name: beta, value: '1'}]}], "
	const cors = "filters: [{type: CORS, cors: {allowOrigins: ['*'], allowMethods: ['*'], allowCredentials: true}}], "
	p, base := startGatewayPod(t)
	login := startLogin(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Cookie") == "" {
			w.WriteHeader(http.StatusUnauthorized)
		}
	})
	protected := func(name, more string, annotations ...string) string {
		return annotate(httpRouteYAML(2, "shop/"+name, hostA, forPath("/"+name)+more+toWeb), annotations...)
	}
	p.deploy(base+loginYAML("shop", login)+httpRouteYAML(3, "shop/a", hostA, toWeb, forPath("/oauth2")+"backendRefs: [{name: login, port: 80}]")+
		annotate(httpRouteYAML(1, "shop/beta", hostA, beta+toWeb), officeOnly)+
		protected("basic", cors, "auth-type: basic", "auth-secret: users")+protected("sso", "", "auth-url: 'https://$host/oauth2/auth'")+
		protected("named", "", "auth-url: 'http://a.x.org/oauth2/auth'")+protected("small", "", "proxy-body-size: '1'")+
		protected("typo", "", "allowlist-source-range: x")+protected("regex", "", "use-regex: 'true'")+protected("canary", "", "canary: 'true'")+
		protected("snippet", "", "configuration-snippet: 'expires 1h;'")+protected("mutual", "", "auth-tls-secret: shop/ca")+
		heldMarker+protected("held", "", officeOnly), passwordSecret("users", "auth", "ann:"+apr1Hash))

	p.expectStatuses(map[string]int{"/": 200, "/basic": 401, "/sso": 401, "/named": 401, "/typo": 403, "/regex": 403, "/canary": 403, "/snippet": 403, "/mutual": 403, "/held": 403})
	p.expect(
		authCase{name: "protected match", host: hostA, path: "/", send: []string{"Beta: 1"}, status: 403},
		authCase{name: "password", host: hostA, path: "/basic", send: withPassword("ann:secret"), status: 200},
		authCase{name: "cookie", host: hostA, path: "/sso", send: []string{"Cookie: a"}, status: 200},
		authCase{name: "body size", host: hostA, path: "/small", send: []string{"Content-Length: 2"}, status: 413})

	options := []string{"OPTIONS /basic HTTP/1.1", "Host: " + hostA, "Origin: https://y.org"}
	if got := exchange(t, p.connect(""), options...).status; got != http.StatusUnauthorized {
		t.Errorf("OPTIONS that is no preflight: status = %d, want 401", got)
	}
	if got := exchange(t, p.connect(""), append(options, "Access-Control-Request-Method: PUT")...); got.status != http.StatusNoContent || got.header.Get("Access-Control-Allow-Methods") != "PUT" {
		t.Errorf("preflight: got %+v, want 204 for PUT", got)
	}
}

func TestGateway_DefaultsAndLocks(t *testing.T) {
	effort.SkipIfShort(t)
	route := httpRouteYAML(2, "shop/a", hostA, toWeb, forPath("/open")+toWeb,
		forPath("/own")+"timeouts: {request: 10ms}, filters: [{type: CORS, cors: {allowOrigins: ['https://own.org']}}], "+toWeb)
	for locked, timeoutStatus := range map[string]int{"": 504, "proxy-read-timeout, cors-allow-origin": 200} {
		p, base := startGatewayPod(t, "defaults: {exemptPaths: [a.x.org/open], locked: ["+locked+"], annotations: {"+officeOnly+
			", proxy-read-timeout: '90', enable-cors: 'true', cors-allow-origin: 'https://fleet.org'}}")
		p.deploy(base + route)
		allowed := map[int]string{504: "https://own.org", 200: "https://fleet.org"}[timeoutStatus]
		p.expect(
			authCase{name: "stranger", host: hostA, path: "/", status: 403},
			authCase{name: "exempt", host: hostA, path: "/open", status: 200},
			authCase{name: "default", source: "127.0.0.2", host: hostA, path: "/", send: []string{"Origin: https://fleet.org"}, status: 200, has: []string{"Allow-Origin: https://fleet.org"}},
			authCase{name: "filter", source: "127.0.0.2", host: hostA, path: "/own?slow", send: []string{"Origin: " + allowed}, status: timeoutStatus, has: []string{"Allow-Origin: " + allowed}})
	}
}

func TestGateway_FullRowClosesProtectedPath(t *testing.T) {
	matches := func(count int, name string) string {
		var all []string
		for i := range count {
			all = append(all, fmt.Sprintf("{path: {value: /full}, headers: [{name: %s, value: '%d'}]}", name, i))
		}
		return "matches: [" + strings.Join(all, ", ") + "], "
	}
	p, base := startGatewayPod(t, "tenants.sharedHosts: [a.x.org]")
	base += httpRouteYAML(1, "shop/a", hostA, toWeb, matches(63, "old")+toWeb) +
		httpRouteYAML(3, "other/small", hostA, matches(1, "other")+"filters: [{type: RequestRedirect, requestRedirect: {}}]")
	p.deploy(base + annotate(httpRouteYAML(2, "shop/admin", hostA, matches(1, "admin")+toWeb), officeOnly))

	for header, want := range map[string]int{"Old: 62": 200, "Other: 0": 302, "Admin: 0": 403} {
		p.expect(authCase{name: header, source: "127.0.0.2", host: hostA, path: "/full", send: []string{header}, status: want})
	}
}

func TestGateway_AssignedHostSkipsOtherNamespaces(t *testing.T) {
	const redirect = "filters: [{type: RequestRedirect, requestRedirect: {}}]"
	p, base := startGatewayPod(t, "tenants.hostOwners: {a.x.org: shop}")
	p.deploy(base + httpRouteYAML(3, "shop/a", hostA, forPath("/own")+toWeb) + ingressYAML(1, "other", "old", hostA, rootToWeb+"}") +
		httpRouteYAML(1, "other/named", hostA, forPath("/named")+redirect) + httpRouteYAML(1, "other/hostless", "", forPath("/hostless")+redirect) +
		httpRouteYAML(2, "edge/solver", hostA, forPath("/solver")+redirect) + httpRouteYAML(2, "edge/all", "", forPath("/all")+redirect))
	p.expectStatuses(map[string]int{"/own": 200, "/named": 404, "/hostless": 404, "/solver": 302, "/all": 302})
	p.expect(authCase{name: "unassigned host", host: "c.x.org", path: "/hostless", status: 302})
}

func TestGateway_ReportsMatchesOnRemovedHeaders(t *testing.T) {
	effort.SkipIfShort(t)
	server := httptest.NewServer(http.HandlerFunc(respondOK))
	defer server.Close()
	objects := gatewayYAML(httpListener) + servingYAML(portOf(t, server), "{addresses: [127.0.0.1]}")
	names := append(spoofableHeaders(), "X-Zip", "X-Original-Filename", "X-Amz-Meta-Client-Ip")
	for at, name := range names {
		objects += httpRouteYAML(1, fmt.Sprint("shop/r", at), hostA, fmt.Sprintf("matches: [{path: {value: /%d}, headers: [{name: %s, value: 127.0.0.1}]}], %s", at, name, toWeb))
	}

	p := startAuthPod(t)
	p.edit = withGatewayAPI(t)
	out := p.render(objects)
	p.Deploy(out.Output)
	for at, name := range names {
		want := http.StatusOK
		if strings.Contains(fmt.Sprint(out.Problems), fmt.Sprintf("shop/r%d: the header", at)) {
			want = http.StatusNotFound
		}
		p.expect(authCase{name: name, host: hostA, path: fmt.Sprint("/", at), send: []string{name + ": 127.0.0.1"}, status: want})
	}
}

func TestGateway_RewriteIsNotExemptFromDefaults(t *testing.T) {
	const challenge = "/.well-known/acme-challenge/token"
	p, base := startGatewayPod(t, "defaults: {exemptPaths: [/open, "+hostB+"/], locked: [allowlist-source-range], annotations: {"+officeOnly+"}}")
	p.deploy(base + httpRouteYAML(2, "shop/a", hostA, forPath("/open")+toWeb, forPath("/open/all")+replacePrefix("/")+toWeb, forPath(challenge)+replacePrefix("/admin")+toWeb,
		forPath("/open/old")+"filters: [{type: RequestRedirect, requestRedirect: {path: {type: ReplaceFullPath, replaceFullPath: /open}}}]"))
	p.expectStatuses(map[string]int{"/open": 200, "/open/all/admin": 403, "/open/old": 302})
	p.expect(authCase{name: "a challenge is not rewritten", host: hostA, path: challenge, status: 200, has: []string{challenge + ">"}, lacks: []string{"/admin"}})
}

func TestGateway_RedirectToHTTPSAsksForNoPassword(t *testing.T) {
	p, base := startGatewayPod(t, "defaults: {locked: [auth-type], annotations: {auth-type: basic, auth-secret: shop/users}}")
	elsewhere := httpRouteYAML(2, "shop/a", hostA, forPath("/away")+"filters: [{type: RequestRedirect, requestRedirect: {scheme: https, hostname: y.org}}]")
	p.deploy(base+redirectToHTTPS+elsewhere, passwordSecret("users", "auth", "ann:"+apr1Hash))
	p.expect(
		authCase{name: "same URL", host: hostA, path: "/a?b", status: 308, has: []string{"https://a.x.org/a?b"}},
		authCase{name: "other URL", host: hostA, path: "/away", status: 401})
}
