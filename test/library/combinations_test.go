package library

import (
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"

	"golang.org/x/net/http2"

	"github.com/holdfast-project/holdfast/test/framework/echo"
	"github.com/holdfast-project/holdfast/test/framework/effort"
)

// withPath replaces the path in a result of annotatedYAML.
func withPath(path, ingress string) string {
	before, rest, _ := strings.Cut(ingress, "{path: ")
	_, after, _ := strings.Cut(rest, ",")
	return before + "{path: '" + path + "'," + after
}

// Many applications respond to every method with 200, after which HAProxy would pass on all bytes unchecked.
func TestIngressLibrary_ConnectOpensNoTunnel(t *testing.T) {
	address := serveOnTCP(t, startApp(t, respondOK)+annotatedYAML("/admin", onlyOthers), unchanged)
	socket := dialTCP(t, "", address)
	defer socket.Close()
	connection, err := new(http2.Transport).NewClientConn(socket) //nolint:staticcheck // the test needs HTTP/2 on its own socket
	if err != nil {
		t.Fatal(err)
	}
	body, tunnel := io.Pipe()
	response, err := connection.RoundTrip(&http.Request{Method: http.MethodConnect, URL: &url.URL{Host: "shop.example:80"}, Body: body})
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	defer tunnel.Close()
	if response.StatusCode != http.StatusBadRequest {
		_, _ = io.WriteString(tunnel, "GET /admin HTTP/1.0\r\n\r\n")
		text, _ := io.ReadAll(response.Body)
		t.Errorf("got %d, want 400; the response to GET /admin in the tunnel is %q", response.StatusCode, text)
	}
}

func TestIngressLibrary_HostNamesOnlyOneSite(t *testing.T) {
	effort.SkipIfShort(t)
	p := startAuthPod(t)
	p.deploy(startApp(t, printRequestHeaders) + ingressYAML(2, "shop", "all", "*.example", rootToWeb+"}") +
		strings.Replace(annotatedYAML("/admin", onlyOthers), "shop.example", "admin.example", 1))
	for host, status := range map[string]int{
		"shop.example:80,admin.example": 400, "x,admin.example": 400, "x@admin.example": 400, "%61dmin.example": 400, "shop.example:80/admin?": 400,
		"Shop.example.:8080": 200, "a_b.example": 200, "[::1]:80": 404,
	} {
		p.expect(authCase{name: host, host: host, path: "/", status: status})
	}
}

// Otherwise the time that a refusal takes would tell whether a password is correct.
func TestIngressLibrary_RefusedRequestsAreNotAuthenticated(t *testing.T) {
	effort.SkipIfShort(t)
	const login = "auth-url: 'http://login'"
	var calls atomic.Int32
	p := startAuthPod(t)
	p.deploy(startApp(t, respondOK) + loginYAML("shop", startLogin(t, func(http.ResponseWriter, *http.Request) { calls.Add(1) })) +
		annotatedYAML("/list", login, onlyOthers) + annotatedYAML("/any", login, "satisfy: any", "denylist-source-range: 127.0.0.1") +
		annotatedYAML("/limit", login, "limit-rpm: '1'", "limit-burst-multiplier: '1'", "enable-cors: 'true'"))
	if got := exchange(t, p.connect("127.0.0.1"), "OPTIONS /limit HTTP/1.1", "Host: shop.example"); got.status != http.StatusNoContent {
		t.Errorf("a preflight request got %d, want 204", got.status)
	}
	p.expect([]authCase{
		{name: "allow list", path: "/list", status: 403},
		{name: "deny list", path: "/any", status: 403},
		{name: "first request", path: "/limit", status: 200},
		{name: "burst", path: "/limit", status: 200},
		{name: "over the limit", path: "/limit", status: 503, has: []string{"too many requests", "Access-Control-Allow-Origin"}},
	}...)
	if got := calls.Load(); got != 2 {
		t.Errorf("the authentication server got %d requests, want 2", got)
	}
}

func TestIngressLibrary_AuthenticationWithOtherFeatures(t *testing.T) {
	effort.SkipIfShort(t)
	const login = "auth-url: 'https://$host/oauth2/auth'"
	p := startAuthPod(t)
	p.deploy(startApp(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Target", r.RequestURI)
		printRequestHeaders(w, r)
	})+loginYAML("shop", startLogin(t, fakeLogin))+loginRouteYAML("shop.example", "/oauth2")+
		withPath("/app(/|$)(.*)", annotatedYAML("/app", login, "auth-signin: /oauth2/start", "auth-response-headers: X-User", "rewrite-target: /$2",
			"enable-cors: 'true'", "cors-allow-origin: 'https://a.example'", `configuration-snippet: 'proxy_set_header X-Auth-Role "";'`))+
		annotatedYAML("/moved", "permanent-redirect: 'https://a.example'")+annotatedYAML("/stale", "auth-url: 'https://$host/moved/auth'")+
		basicAuthYAML("/pass", "configuration-snippet: 'proxy_set_header Authorization $http_authorization;'")+
		withPath(someChallenge, basicAuthYAML("/solver", "rewrite-target: /$2", "enable-cors: 'true'", "affinity: cookie"))+
		withPath("/.well-known/acme-challenge/x(.*)", basicAuthYAML("/pattern", "rewrite-target: /$1")),
		passwordSecret("users", "auth", "ann:"+apr1Hash))
	accepted := []string{"Verdict: 200", "Origin: https://a.example"}
	const cors = "Access-Control-Allow-Origin: https://a.example"
	p.expect([]authCase{
		{name: "rewrite and CORS", path: "/app/x?q", send: accepted, status: 200, has: []string{"Target: /x?q", "X-User: ann", cors}},
		{name: "sign-in", path: "/app/x", send: accepted[1:], status: 302, has: []string{"%2Fapp%2Fx", cors}},
		{name: "parameters that both servers see", path: "/app/x;a=1", send: accepted, status: 200, has: []string{"Target: /x;a=1"}},
		{name: "a suffix that only the authentication server sees", path: "/app/admin;%41.css", send: accepted, status: 400},
		{name: "a prefix that only the authentication server sees", path: "/app;x/admin", send: accepted, status: 400},
		{name: "spellings of a cleared header", path: "/app", send: []string{"Verdict: 200", "X-Auth_Role: forged", "X.Auth.Role: forged"}, status: 200, lacks: []string{"forged"}},
		{name: "spellings of the proxy's headers", path: "/", send: []string{"ssl.client.verify: forged", "X.Forwarded.For: forged", "X.Real.IP: forged"}, status: 200, lacks: []string{"forged"}},
		{name: "auth-url leads to a redirect", path: "/stale", status: 403},
		{name: "a snippet passes the password on", path: "/pass", send: withPassword("ann:secret"), status: 200, has: withPassword("ann:secret")},
		{name: "a challenge", path: someChallenge, status: 200, has: []string{"Target: " + someChallenge}},
		{name: "an expression is no challenge", path: "/.well-known/acme-challenge/xadmin", status: 401},
	}...)
}

func TestIngressLibrary_PasswordWithWebSocketAffinityAndTLS(t *testing.T) {
	effort.SkipIfShort(t)
	app := httptest.NewTLSServer(echo.Handler("app"))
	t.Cleanup(app.Close)
	p := startAuthPod(t)
	path := "/" + string(echo.WebSocket)
	p.deploy(servingYAML(portOf(t, app), "{addresses: [127.0.0.1]}")+
		withPath(path, basicAuthYAML("/socket", "affinity: cookie", "backend-protocol: HTTPS", "limit-connections: '1'")), passwordSecret("users", "auth", "ann:"+apr1Hash))
	upgrade := []string{"Connection: Upgrade", "Upgrade: websocket", "Sec-WebSocket-Version: 13", "Sec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA=="}
	p.expect([]authCase{
		{name: "no password", source: "127.0.0.2", path: path, send: upgrade, status: 401},
		{name: "first WebSocket", path: path, send: withPassword("ann:secret", upgrade...), status: 101, has: []string{"Set-Cookie: INGRESSCOOKIE="}},
		{name: "second WebSocket", path: path, send: withPassword("ann:secret", upgrade...), status: 503},
	}...)
}

func TestIngressLibrary_WeakerProtectionHidesNoExpression(t *testing.T) {
	effort.SkipIfShort(t)
	const limit = "limit-rps: '100'"
	var s regexSite
	s.add("shop/admin a/(api|web)/admin", useRegex, onlyOthers)
	s.add("shop/api a/api", limit)
	s.add("shop/web a/web", "denylist-source-range: 192.0.2.1")
	s.add("shop/all b/app(/|$)(.*)", useRegex, onlyOthers)
	s.add("shop/limited b/app/x", limit)
	s.add("shop/staff c/app(/|$)(.*)", useRegex, "allowlist-source-range: 127.0.0.1")
	s.add("shop/inner c/app/x", onlyOthers)
	s.add("shop/keys shared/.*[.]secret", useRegex, onlyOthers)
	s.add("shop/files shared/files", limit)
	s.expect(t, map[string]string{
		"a/api/admin": "403", "a/web/admin": "403", "a/api/x": "api /api/x", "b/app/x": "403", "c/app/x": "403", "c/app/y": "staff /app/y",
		"shared/files/a.secret": "403",
	})
}
