package library

import (
	"cmp"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/test/framework/effort"
)

// cachingApp responds with the status in the query. With "own" in the query, it sends caching headers itself.
func cachingApp(w http.ResponseWriter, r *http.Request) {
	_, _ = io.Copy(io.Discard, r.Body)
	if r.URL.Query().Has("own") {
		w.Header()["Cache-Control"] = []string{"private", "no-store"}
		w.Header().Set("Expires", "Sat, 01 Jan 2000 00:00:00 GMT")
	}
	if r.URL.Query().Has("slow") {
		<-r.Context().Done()
	}

	status, _ := strconv.Atoi(cmp.Or(r.URL.Query().Get("status"), "200"))
	w.WriteHeader(status)
}

// compareSnippets serves each pair of a server-snippet and a configuration-snippet on the host hN with both proxies.
func compareSnippets(t *testing.T, snippets ...[2]string) nginxComparison {
	app := httptest.NewServer(http.HandlerFunc(cachingApp))
	t.Cleanup(app.Close)

	var site regexSite
	var servers []string
	for n, s := range snippets {
		site.count = 0 // it is a day of the month
		site.add(fmt.Sprintf("shop/i%d h%[1]d/", n), inServer(s[0]), inLocation(s[1]))

		// ingress-nginx sets these in every location. nginx rejects a second one, so the snippet's replaces it here.
		var location string
		for _, directive := range []string{"client_max_body_size 1m", "proxy_read_timeout 60s", "proxy_http_version 1.1", "proxy_buffering off"} {
			if !strings.Contains(s[1], strings.Fields(directive)[0]) {
				location += directive + ";"
			}
		}
		servers = append(servers, fmt.Sprintf("server_name h%d; %s location / { %s %s proxy_pass %s; }", n, s[0], location, s[1], app.URL))
	}

	objects := servingYAML(portOf(t, app), "{addresses: [127.0.0.1]}") + site.objects
	return nginxComparison{
		nginxPort:  startNginx(t, servers...),
		haproxy:    serveOnTCP(t, objects, withDefaults(t, "annotations: {proxy-body-size: 1m}", "accessLog.enabled: false")),
		headers:    []string{"Cache-Control"},
		ignoreBody: true,
	}
}

func TestDirectives_ExpiresMatchesNginx(t *testing.T) {
	snippets := [][2]string{
		{"", "expires 1h;"}, {"", "expires +1y2M3w4d;"}, {"", "expires '1m 30s';"}, {"", "expires 0;"}, {"", "expires -0;"}, {"", "expires -1;"}, {"", "expires -7d;"},
		{"", "expires epoch;"}, {"", "expires max;"}, {"", "expires off;"},
		{"expires 5m;", ""}, {"expires 5m;", "expires off;"}, {"expires 5m;", "expires 1d;"},
		{"", "expires 30d; add_header Cache-Control public;"}, {"", "add_header Cache-Control immutable always; expires 30d;"},
		{"", "expires 1h; proxy_hide_header Cache-Control;"}, {"", "expires 1h; return 301 https://new.example/;"}, {"", "expires 1h; return 200 text;"},
		{"", "expires 1h; return 404;"}, {"expires 1h; location = /x { return 200 text; }", ""},
	}
	c := compareSnippets(t, snippets...)
	dates := c
	dates.headers = []string{"Expires"}

	for n, s := range snippets {
		t.Run(s[0]+"/"+s[1], func(t *testing.T) {
			host := fmt.Sprint("h", n)
			for _, status := range []int{200, 201, 202, 204, 206, 301, 302, 303, 304, 307, 308, 404, 500} {
				for _, own := range []string{"", "&own"} {
					target := fmt.Sprint("/x?status=", status, own)
					c.same(t, http.MethodGet, host, target)

					// Each proxy reads the clock at another moment.
					request := "GET " + target + " HTTP/1.1\r\nHost: " + host + "\r\n\r\n"
					start := time.Now()
					want := dates.send(t, fmt.Sprint("127.0.0.1:", c.nginxPort), http.MethodGet, request).Header["Expires"]
					got := dates.send(t, c.haproxy, http.MethodGet, request).Header["Expires"]
					if !areCloseDates(want, got, time.Since(start)+time.Second) {
						t.Errorf("%s: Expires = %q, but nginx sends %q", target, got, want)
					}
				}
			}
		})
	}
}

func areCloseDates(a, b []string, tolerance time.Duration) bool {
	if len(a) != 1 || len(b) != 1 {
		return len(a)+len(b) == 0
	}
	x, errX := http.ParseTime(a[0])
	y, errY := http.ParseTime(b[0])
	return errX == nil && errY == nil && x.Sub(y).Abs() <= tolerance
}

func TestDirectives_TuningMatchesNginx(t *testing.T) {
	effort.SkipIfShort(t)
	cases := []struct {
		server, location, target string
		bodyBytes, want          int
	}{
		{location: "client_max_body_size 1k;", bodyBytes: 1024, want: 200},
		{location: "client_max_body_size 1k;", bodyBytes: 1025, want: 413},
		{location: "client_max_body_size 0;", bodyBytes: 1<<20 + 1, want: 200},
		{server: "client_max_body_size 1k;", bodyBytes: 1025, want: 200},
		{location: "proxy_read_timeout 1s;", target: "?slow", want: 504},
		{location: "proxy_http_version 1.1; proxy_request_buffering off; grpc_read_timeout 1h; grpc_send_timeout 1m30s;", bodyBytes: 10, want: 200},
		{server: "underscores_in_headers on; keepalive_timeout 75s;", location: "gzip on; gzip_types text/css; proxy_buffering off; chunked_transfer_encoding off;", want: 200},
	}
	var snippets [][2]string
	for _, tc := range cases {
		snippets = append(snippets, [2]string{tc.server, tc.location})
	}
	c := compareSnippets(t, snippets...)

	for n, tc := range cases {
		request := fmt.Sprintf("POST /%s HTTP/1.1\r\nHost: h%d\r\nContent-Length: %d\r\n\r\n%s", tc.target, n, tc.bodyBytes, strings.Repeat("x", tc.bodyBytes))
		fromNginx := c.send(t, fmt.Sprint("127.0.0.1:", c.nginxPort), http.MethodPost, request).Status
		if got := c.send(t, c.haproxy, http.MethodPost, request).Status; got != tc.want || fromNginx != tc.want {
			t.Errorf("%+v: status = %d, and %d from nginx", tc, got, fromNginx)
		}
	}
}

func TestDirectives_ExpiresWithOtherFeatures(t *testing.T) {
	effort.SkipIfShort(t)
	p := startAuthPod(t)
	app := startApp(t, respondOK) + loginYAML("shop", startLogin(t, fakeLogin))
	p.deploy(app)

	hour := inLocation("expires 1h;")
	objects := app + annotatedYAML("/plain", hour) + annotatedYAML("/sticky", hour, "affinity: cookie") +
		annotatedYAML("/login", hour, "auth-url: 'http://login/check'", "auth-signin: 'https://sso.example/start'") +
		annotatedYAML("/replaced", inLocation(`expires 1h; more_set_headers "Cache-Control: no-store";`))
	p.deployWithoutReload(objects)

	cached := []string{"Cache-Control: max-age=3600"}
	p.expect(
		authCase{name: "a redirect to sign in is not cached", path: "/login", status: 302, lacks: []string{"max-age", "Expires"}},
		authCase{name: "signed in", path: "/login", send: []string{"Verdict: 200"}, status: 200, has: cached},
		authCase{name: "an affinity cookie is not shared", path: "/sticky", status: 200, has: append(cached, "Cache-Control: private")},
		authCase{name: "more_set_headers wins", path: "/replaced", status: 200, has: []string{"no-store"}, lacks: cached})

	const defaults = "responseHeaders: {Cache-Control: no-store}"
	p.edit = withDefaults(t, defaults)
	p.deploy(objects)
	p.expect(authCase{name: "it overrides a default", path: "/plain", status: 200, has: cached, lacks: []string{"no-store"}})

	p.edit = withDefaults(t, defaults+", locked: [responseHeaders]")
	p.deploy(objects)
	p.expect(authCase{name: "a locked default applies", path: "/plain", status: 200, has: []string{"no-store"}, lacks: cached})
}

func TestDirectives_LockedDefaultsBindHeaderEdits(t *testing.T) {
	effort.SkipIfShort(t)
	p := startAuthPod(t)
	objects := startApp(t, printRequestHeaders) + loginYAML("sso", startLogin(t, fakeLogin)) +
		annotatedYAML("/cors", inLocation(`more_set_headers "Access-Control-Allow-Origin: *" "X-Own: kept";`)) +
		annotatedYAML("/user", inLocation("proxy_set_header X-User root; proxy_set_header X-Own kept;")) +
		annotatedYAML("/exempt", inLocation("proxy_set_header X-User nobody;")) +
		annotatedYAML("/cookie", inLocation("more_clear_headers Set-Cookie;")) +
		annotatedYAML("/body", inLocation("client_max_body_size 0;"))
	const defaults = `exemptPaths: [/exempt], annotations: {enable-cors: true, cors-allow-origin: 'https://a.example', affinity: cookie, proxy-body-size: 1,
		auth-url: 'http://login.sso.svc/check', auth-response-headers: X-User}`
	signedIn := []string{"Verdict: 200", "Origin: https://a.example", "X-User: forged"}
	body := []string{"Verdict: 200", "Content-Length: 2", ""}
	exempt := authCase{name: "an exempt route keeps its edit", path: "/exempt", send: signedIn, status: 200, has: []string{"X-User: nobody"}, lacks: []string{"forged"}}

	p.edit = withDefaults(t, defaults)
	p.deploy(objects)
	p.expect(exempt,
		authCase{name: "origin", path: "/cors", send: signedIn, status: 200, has: []string{"Allow-Origin: *"}},
		authCase{name: "identity", path: "/user", send: signedIn, status: 200, has: []string{"X-User: root"}},
		authCase{name: "cookie", path: "/cookie", send: signedIn, status: 200, lacks: []string{"INGRESSCOOKIE"}},
		authCase{name: "body", path: "/body", send: body, status: 200})

	p.edit = withDefaults(t, defaults+", locked: [cors-allow-origin, auth-url, affinity, proxy-body-size]")
	p.deploy(objects)
	p.expect(exempt,
		authCase{name: "locked origin", path: "/cors", send: signedIn, status: 200, has: []string{"Allow-Origin: https://a.example", "X-Own: kept"}, lacks: []string{"Allow-Origin: *"}},
		authCase{name: "locked identity", path: "/user", send: signedIn, status: 200, has: []string{"X-User: ann", "X-Own: kept"}, lacks: []string{"root", "forged"}},
		authCase{name: "locked cookie", path: "/cookie", send: signedIn, status: 200, has: []string{"INGRESSCOOKIE"}},
		authCase{name: "locked body", path: "/body", send: body, status: 413})
}

func TestDirectives_LockedBalancingIgnoresHeaderEdits(t *testing.T) {
	effort.SkipIfShort(t)
	const keys = 24
	port, pods := startReplicas(t, 4)
	objects := servingYAML(port, strings.Join(pods, ",")) +
		annotatedYAML("/app", inLocation(`proxy_set_header Cookie ""; proxy_set_header X-Key same; proxy_set_header X-Real-IP 192.0.2.1;`))

	for variable, header := range map[string]string{"$http_x_key": "X-Key: ", "$cookie_key": "Cookie: key=", "$remote_addr": "X-Unused: "} {
		address := serveOnTCP(t, objects, withDefaults(t, "annotations: {upstream-hash-by: "+variable+"}, locked: [upstream-hash-by]"))
		reached := sets.New[string]()
		for key := range keys {
			reached.Insert(getFrom(t, fmt.Sprint("127.0.0.", key+1), address, "/app", fmt.Sprint(header, key)).body)
		}
		if reached.Len() == 1 {
			t.Errorf("%s: all keys reached %v", variable, reached)
		}
	}

	address := serveOnTCP(t, objects, withDefaults(t, "annotations: {affinity: cookie}, locked: [affinity]"))
	first := getFrom(t, "127.0.0.1", address, "/app")
	cookie, _, _ := strings.Cut(first.header.Get("Set-Cookie"), ";")
	for range keys {
		if got := getFrom(t, "127.0.0.1", address, "/app", "Cookie: "+cookie).body; got != first.body {
			t.Fatalf("a client moved from %s to %s", first.body, got)
		}
	}
}
