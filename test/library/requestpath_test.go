package library

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/holdfast-project/holdfast/test/framework/effort"
)

func TestIngressLibrary_RefusesTraversalNULAndTrace(t *testing.T) {
	// No application responds, because Go's server would refuse some of these paths itself.
	p := startIngress(t, renderObjects(t, servingYAML(80, "")).Output)
	expect := func(line string, want int) {
		connection := dial(t, p.web)
		defer func() { _ = connection.Close() }()
		if got := exchange(t, connection, line+" HTTP/1.1", "Host: shop.example").status; got != want {
			t.Errorf("%s: status = %d, want %d", line, got, want)
		}
	}
	for target := range strings.FieldsSeq(`/static/../../etc/passwd /%2e%2e/x /.%2E/x /.. /..?q /../ /a/../.. /a//../../x /./../x /a/%2e/../../x /..%2fx /a%2F..%2F..%2Fx
		/../a/b/.. /..;/x /a;%2F..%2F..%2Fx /%zz/../../x ../../x http://shop.example/../x /a%00.png /a;b=%00 /%00/../a
		/icons/.%%32%65/.%%32%65/etc/passwd /a/%u002e%u002e/b /a% /a%2?0 /a;%g0 /%/../a
		/a/;/../b /a/..;/b /a/../b;c /a;/b/..?q /a/%3b%2F.%2E%2fb`) {
		expect("GET "+target, http.StatusBadRequest)
	}
	for target := range strings.FieldsSeq(`/a/../b /a/.. /a/b/../../c /..data /..data/..x /.../x /a../b /a?q=/../../%00 /?/.. /a%2500 /%252e%252e/x
		/a?%zz% /a/../b?; /a;b?/../ /a;b/..c`) {
		expect("GET "+target, http.StatusOK)
	}
	expect("TRACE /", http.StatusMethodNotAllowed)
	expect("Trace /", http.StatusMethodNotAllowed)
	expect("PROPFIND /", http.StatusOK)
}

func TestIngressLibrary_AnchoredLiteralIsGuardedLikePrefix(t *testing.T) {
	effort.SkipIfShort(t)
	var s regexSite
	want := map[string]string{}
	for at, location := range []string{`~ ^/metrics`, `~* ^/METRICS`, `~ ^\/metrics$`, `~ ^/metrics/?$`, `~ ^/metrics(/|$)`, `~ ^/metrics.*`} {
		host := fmt.Sprint("literal", at)
		s.add("shop/"+host+" "+host+"/", inServer("location "+location+" { deny all; }"))
		for _, path := range []string{"/api/team%2Fapp", "/login;jsessionid=1"} {
			want[host+path] = host + " " + path
		}
		for _, path := range []string{"/metrics", "/%6detrics", "/metrics;x", "/;x/metrics", "/%2Fmetrics", "/./metrics", "/metrics%0a"} {
			want[host+path] = "403"
		}
		want[host+"/metrics/..;/x"] = "400"
	}
	for at, location := range []string{`/metrics`, `^/(x|metrics)`, `^/a.b`, `^/a/[^/]+/b`, `"^/a;b"`, `^/a\Wb`} {
		host := fmt.Sprint("pattern", at)
		s.add("shop/"+host+" "+host+"/", inServer("location ~ "+location+" { deny all; }"))
		want[host+"/a;b"] = "400"
	}
	s.expect(t, want)
}

func TestIngressLibrary_DefaultBackendGetsCodeAndFormat(t *testing.T) {
	effort.SkipIfShort(t)
	echo := func(w http.ResponseWriter, r *http.Request) {
		_, _ = fmt.Fprint(w, r.Header["X-Code"], r.Header["X-Format"])
		for _, name := range []string{"X-Namespace", "X-Ingress-Name", "X-Service-Name", "X_Service_Port"} {
			_, _ = fmt.Fprint(w, r.Header.Get(name))
		}
	}
	const owner = "X-Namespace: a\r\nX-Ingress-Name: b\r\nX-Service-Name: c\r\nX_Service_Port: d"
	const standby = "default-backend: next"
	split := annotatedYAML("/canary", standby)
	address := serveOnTCP(t, startApp(t, echo)+strings.ReplaceAll(loginYAML("shop", startLogin(t, echo)), "login", "next")+
		strings.ReplaceAll(withoutEndpoints(loginYAML("shop", 80)), "login", "idle")+strings.Replace(annotatedYAML("/down", standby), "name: web", "name: idle", 1)+
		annotatedYAML("/up", standby)+split+canaryOf(split, "canary-weight: '100'"), unchanged)
	for _, tc := range []struct{ path, send, want string }{
		{"/down", "Accept: text/html, */*", "[503] [text/html, */*]"},
		{"/down", "X-Code: 200\r\nX-Format: forged", "[503] []"},
		{"/down", owner, "[503] []"},
		{"/up", owner, "[] []abcd"},
		{"/up", "Accept: text/html\r\nX-Code: own", "[own] []"},
		{"/canary", "Accept: text/html", "[] []"},
	} {
		if got := getFrom(t, "127.0.0.1", address, tc.path, tc.send).body; got != tc.want {
			t.Errorf("%s with %q: the pod got %q, want %q", tc.path, tc.send, got, tc.want)
		}
	}
}

// An authentication server may admit the load balancer's network, so a request with an invalid X-Forwarded-For
// must not appear to have the load balancer's address.
func TestIngressLibrary_AuthServerGetsOnlyVerifiedClient(t *testing.T) {
	effort.SkipIfShort(t)
	p := startAuthPod(t)
	p.edit = withSetting(`listeners.trustedProxies: ["127.0.0.1"]`)
	login := startLogin(t, func(w http.ResponseWriter, r *http.Request) {
		h := r.Header
		w.Header().Set("WWW-Authenticate", fmt.Sprint(h["X-Forwarded-For"], h["X-Real-Ip"], h["X-Original-Forwarded-For"], h["Proxy"]))
		w.WriteHeader(http.StatusUnauthorized)
	})
	p.deploy(startApp(t, respondOK) + loginYAML("shop", login) + annotatedYAML("/app", "auth-url: 'http://login.shop.svc.cluster.local/'"))
	p.expect(
		authCase{
			name: "forged entry", path: "/app", send: []string{"X-Forwarded-For: 10.0.0.1, 192.0.2.7", "X-Original-Forwarded-For: forged", "Proxy: forged"},
			status: 401, has: []string{"[192.0.2.7] [192.0.2.7] [10.0.0.1, 192.0.2.7] []"},
		},
		authCase{name: "unverifiable chain", path: "/app", send: []string{"X-Forwarded-For: 192.0.2.7, unknown"}, status: 403})
}
