package library

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-project/holdfast/test/framework/echo"
	"github.com/holdfast-project/holdfast/test/framework/effort"
)

const (
	closeConnections = "connection-proxy-header: close"
	bufferRequests   = "proxy-request-buffering: 'on'"
)

// Regression test for unbit/uwsgi #1730.
func TestIngressLibrary_ConnectionCloseReusesNoConnection(t *testing.T) {
	// The application ignores the Connection header, and drops the second request on a connection.
	objects := startApp(t, func(w http.ResponseWriter, r *http.Request) {
		connection, buffered, _ := http.NewResponseController(w).Hijack()
		defer connection.Close()
		fmt.Fprintf(connection, "HTTP/1.1 200 OK\r\nContent-Length: 0\r\nGot: %s\r\n\r\n", r.Header.Get("Connection"))
		_, _ = buffered.ReadByte()
	})
	for _, address := range []string{
		serveOnTCP(t, withAnnotations(objects, closeConnections), unchanged),
		serveOnTCP(t, objects, withDefaults(t, "annotations: {"+closeConnections+"}")),
	} {
		client := dialTCP(t, "", address)
		defer client.Close()
		for range 5 {
			if got := exchange(t, client, "GET / HTTP/1.1", "Host: shop.example"); got.header.Get("Got") != "close" {
				t.Errorf("response = %v, want one to Connection: close", got)
			}
		}
		if got := getFrom(t, "", address, "/", "Connection: upgrade", "Upgrade: SPDY/3.1"); got.header.Get("Got") != "upgrade" {
			t.Errorf("response = %v, want one to Connection: upgrade", got)
		}
	}
}

// respondBeforeBody shows when the headers of a request have reached the application.
func respondBeforeBody(w http.ResponseWriter, r *http.Request) {
	controller := http.NewResponseController(w)
	_ = controller.EnableFullDuplex()
	w.Header().Set("Content-Length", "0")
	_ = controller.Flush()
	_, _ = io.Copy(io.Discard, r.Body)
}

// startPost sends the start of a request. text has further headers, an empty line and a part of the body.
func startPost(t *testing.T, address, path, text string) net.Conn {
	t.Helper()
	connection := dialTCP(t, "", address)
	t.Cleanup(func() { connection.Close() })
	fmt.Fprintf(connection, "POST %s HTTP/1.1\r\nHost: shop.example\r\n%s", path, text)
	return connection
}

// statusWithin returns the status of the next response, or 0 if none arrives in time.
func statusWithin(t *testing.T, connection net.Conn, timeout time.Duration) int {
	t.Helper()
	_ = connection.SetReadDeadline(time.Now().Add(timeout))
	response, err := http.ReadResponse(bufio.NewReader(connection), nil)
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return 0
	}
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	return response.StatusCode
}

const unfinishedBody = "Content-Length: 2\r\n\r\na"

// Regression test for benoitc/gunicorn #2652.
func TestIngressLibrary_RequestBufferingWaitsForSmallBodies(t *testing.T) {
	effort.SkipIfShort(t)
	objects := startApp(t, respondBeforeBody) + annotatedYAML("/wait", bufferRequests) + annotatedYAML("/stream", "proxy-request-buffering: 'off'") +
		annotatedYAML("/typo", "proxy-request-buffering: maybe") + annotatedYAML("/small", "proxy-body-size: 1k") +
		annotatedYAML("/http", "ssl-redirect: 'false'") + annotatedYAML("/denied", onlyOthers) + annotatedYAML("/closed", "auth-type: digest")
	plain := serveOnTCP(t, objects, unchanged)
	byDefault := serveOnTCP(t, objects, withDefaults(t, "annotations: {proxy-request-buffering: on}"))
	locked := serveOnTCP(t, objects, withDefaults(t, "annotations: {"+bufferRequests+"}, locked: [proxy-request-buffering]"))
	for _, tc := range []struct {
		name, address, path string
		// The response must wait for awaited, unless that is empty.
		sent, awaited string
		want          int
	}{
		{"no annotation", plain, "/", unfinishedBody, "", 200},
		{"another annotation", plain, "/small", unfinishedBody, "", 200},
		{"invalid value", plain, "/typo", unfinishedBody, "", 200},
		{"annotation", plain, "/wait", unfinishedBody, "b", 200},
		{"chunks", plain, "/wait", "Transfer-Encoding: chunked\r\n\r\n1\r\na\r\n", "0\r\n\r\n", 200},
		{"large body", plain, "/wait", "Content-Length: 99999\r\n\r\n" + strings.Repeat("a", 33000), "", 200},
		{"default", byDefault, "/", unfinishedBody, "b", 200},
		{"default and annotation", byDefault, "/wait", unfinishedBody, "b", 200},
		{"default and a flag", byDefault, "/http", unfinishedBody, "b", 200},
		{"default and a profile", byDefault, "/small", unfinishedBody, "b", 200},
		{"overridden default", byDefault, "/stream", unfinishedBody, "", 200},
		{"locked default", locked, "/stream", unfinishedBody, "b", 200},
		{"denied client", byDefault, "/denied", unfinishedBody, "", 403},
		{"closed route", byDefault, "/closed", unfinishedBody, "", 403},
		{"expectation", byDefault, "/", "Expect: 100-continue\r\nContent-Length: 2\r\n\r\n", "", 100},
		{"too large", byDefault, "/small", "Expect: 100-continue\r\nContent-Length: 2000\r\n\r\n", "", 413},
	} {
		t.Run(tc.name, func(t *testing.T) {
			connection := startPost(t, tc.address, tc.path, tc.sent)
			if tc.awaited != "" {
				if got := statusWithin(t, connection, 200*time.Millisecond); got != 0 {
					t.Fatalf("got status %d before the body was complete", got)
				}
				fmt.Fprint(connection, tc.awaited)
			}
			if got := statusWithin(t, connection, 10*time.Second); got != tc.want {
				t.Errorf("status = %d, want %d", got, tc.want)
			}
		})
	}
}

func TestIngressLibrary_DefaultRequestBufferingChangesNoRoute(t *testing.T) {
	effort.SkipIfShort(t)
	objects := servingYAML(80, "")
	before := renderObjects(t, objects).Plan.Maps
	after := renderEdited(t, withDefaults(t, "annotations: {"+bufferRequests+"}"), objects).Plan.Maps
	const file = "maps/prefix.map"
	if got, want := fmt.Sprint(after[file].Entries), fmt.Sprint(before[file].Entries); got != want || want == "[]" {
		t.Errorf("routes = %s, want %s", got, want)
	}
}

func TestIngressLibrary_RequestBufferingAndConnectionCloseSpareStreams(t *testing.T) {
	effort.SkipIfShort(t)
	p := startProtocolPod(t)
	for _, annotation := range []string{bufferRequests, closeConnections} {
		p.defaults = "annotations: {" + annotation + "}"
		p.deploy()
		for _, f := range p.flows("plain", "settings") {
			if f.kind == echo.WebSocket || f.kind == echo.GRPCStream {
				f.check(t, annotation, f.run(t, f.dial(t), p.app))
			}
		}
	}
}

func TestIngressLibrary_WaitingRequestCausesNoReload(t *testing.T) {
	effort.SkipIfShort(t)
	p := startAuthPod(t)
	objects := startApp(t, respondOK)
	buffered := withAnnotations(objects, bufferRequests)
	p.deploy(buffered)
	waiting := startPost(t, fmt.Sprint("127.0.0.1:", p.port), "/", unfinishedBody)
	statusWithin(t, waiting, 200*time.Millisecond)
	for step, edited := range []string{objects, buffered, objects} {
		if p.deploy(edited) {
			t.Errorf("edit %d reloaded HAProxy", step)
		}
		p.expect(authCase{name: "after the edit", path: "/", status: http.StatusOK})
	}
	fmt.Fprint(waiting, "b")
	if got := statusWithin(t, waiting, 10*time.Second); got != http.StatusServiceUnavailable {
		t.Errorf("the request for the removed backend got %d, want 503", got)
	}
}

func TestIngressLibrary_RequestBufferingKeepsBodies(t *testing.T) {
	effort.SkipIfShort(t)
	objects := startApp(t, func(w http.ResponseWriter, r *http.Request) {
		size, _ := io.Copy(io.Discard, r.Body)
		fmt.Fprint(w, size)
	})
	objects += annotatedYAML("/edited", closeConnections, "affinity: cookie", inLocation("proxy_set_header A b;"))
	p := serveBothSchemes(t, objects, withDefaults(t, "annotations: {"+bufferRequests+"}"))
	for _, url := range []string{"http://shop.example/", "https://shop.example/", "http://shop.example/edited", "https://shop.example/edited"} {
		for _, size := range []int{0, 100, 24500, 32768, 1 << 20} {
			if got := p.roundTrip(t, http.MethodPost, url, strings.Repeat("a", size)); got.body != fmt.Sprint(size) {
				t.Errorf("%d bytes to %s: response = %v", size, url, got)
			}
		}
	}
}

// Regression test for haproxytech/kubernetes-ingress #327.
func TestIngressLibrary_HTTPSBackendPassesUpgrades(t *testing.T) {
	effort.SkipIfShort(t)
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Connection", "upgrade")
		w.Header().Set("Upgrade", r.Header.Get("Upgrade"))
		w.WriteHeader(http.StatusSwitchingProtocols)
	}))
	server.EnableHTTP2 = true
	server.StartTLS()
	t.Cleanup(server.Close)
	objects := strings.Replace(servingYAML(portOf(t, server), "{addresses: [127.0.0.1]}"), "{port: 80}", "{port: 80, appProtocol: https}", 1)
	address := serveOnTCP(t, objects, unchanged)
	connection := startPost(t, address, "/exec", "Connection: upgrade\r\nUpgrade: SPDY/3.1\r\nContent-Length: 0\r\n\r\n")
	if got := statusWithin(t, connection, 10*time.Second); got != http.StatusSwitchingProtocols {
		t.Errorf("status = %d, want 101", got)
	}
}

// Regression test for kubernetes/ingress-nginx #5548.
func TestIngressLibrary_IdleConnectionsCloseSilently(t *testing.T) {
	effort.SkipIfShort(t)
	out := renderEdited(t, withSetting(`limits.keepAliveSeconds: 3`), startApp(t, respondOK))
	shorten := strings.NewReplacer("timeout http-request 10s", "timeout http-request 1s", "timeout client 60s", "timeout client 1s")
	p := startProxy(t, out.Output, shorten.Replace(string(out.Configuration)))
	unused := dial(t, p.web)
	used := dial(t, p.web)
	start := time.Now()
	exchange(t, used, "GET / HTTP/1.1", "Host: shop.example")
	for name, connection := range map[string]net.Conn{"unused": unused, "used": used} {
		_ = connection.SetReadDeadline(time.Now().Add(15 * time.Second))
		if got, err := io.ReadAll(connection); len(got) > 0 || err != nil {
			t.Errorf("the %s connection read %q with error %v, want only its end", name, got, err)
		}
		connection.Close()
	}
	if idle := time.Since(start); idle < 2*time.Second {
		t.Errorf("the used connection closed after %s, want 3s", idle)
	}
}

func TestIngressLibrary_UniformProtectionAllowsAmbiguousPaths(t *testing.T) {
	effort.SkipIfShort(t)
	const limit = "limit-rps: '1000'"
	app := startApp(t, respondOK)
	limited := withAnnotations(app, limit)
	admin := annotatedYAML("/admin", onlyOthers)
	p := startAuthPod(t)
	for _, tc := range []struct {
		name, objects string
		want          int
	}{
		{"rate limit", limited, 200},
		{"listed client", withAnnotations(app, "allowlist-source-range: 127.0.0.1"), 200},
		{"unlisted client", withAnnotations(app, onlyOthers), 403},
		{"stricter Ingress", limited + admin, 400},
		{"stricter Ingress on another host", limited + strings.ReplaceAll(admin, "shop.example", "admin.example"), 400},
		{"stricter Ingress for another Service", limited + strings.ReplaceAll(admin, "name: web", "name: alias"), 400},
		{"open route", app + annotatedYAML("/admin", limit), 400},
		{"snippet", withAnnotations(app, limit, inServer("location /admin { deny all; }")), 400},
		{"authentication server", withAnnotations(app, "auth-url: 'http://web/'"), 400},
	} {
		p.deploy(tc.objects)
		p.expect(authCase{name: tc.name, path: "//x/admin", status: tc.want})
	}
}

func TestIngressLibrary_SnippetCopiesHeadersOfAuthenticationServer(t *testing.T) {
	effort.SkipIfShort(t)
	const (
		login  = "auth-url: 'http://login/'"
		define = "auth_request_set $user $upstream_http_x_user; "
		recipe = define + `proxy_set_header X-Name $user; proxy_set_header X-User $user; proxy_set_header Authorization "Bearer ${user}";
			proxy_set_header X-Email $email; auth_request_set $email $upstream_http_x_absent; proxy_set_header Fixed yes;
			auth_request_set $auth_cookie $upstream_http_set_cookie; add_header Set-Cookie $auth_cookie;`
	)
	p := startAuthPod(t)
	p.deploy(startApp(t, printRequestHeaders) + loginYAML("shop", startLogin(t, fakeLogin)) +
		annotatedYAML("/recipe", login, "auth-response-headers: 'X-Seen, X-Name'", inLocation(recipe)) +
		annotatedYAML("/any", login, "satisfy: any", "allowlist-source-range: 127.0.0.1", inLocation(recipe)) +
		annotatedYAML("/alone", login, inLocation(define+"proxy_set_header X-Name $user;")) +
		annotatedYAML("/serverless", inLocation(recipe)) +
		annotatedYAML("/builtin", login, inLocation("auth_request_set $HTTP_x_name $upstream_http_x_user; proxy_set_header X-Name $http_x_name;")) +
		annotatedYAML("/framing", login, inLocation(define+"proxy_set_header Content-Length $user;")) +
		annotatedYAML("/buffers", inServer("client_header_buffer_size 8k; large_client_header_buffers 4 16K;"), inLocation("proxy_buffer_size 16k; proxy_buffers 4 16k;")) +
		annotatedYAML("/semicolon", inLocation("proxy_buffers deny all;")))
	forged := []string{"Verdict: 200", "X-Name: root", "X_Name: root", "X-User: root", "X-Email: root", "Authorization: root"}
	p.expect(
		authCase{
			name: "signed in", path: "/recipe", send: forged, status: 200, lacks: []string{"root", "X-Email"},
			has: []string{"X-Name: ann", "X-User: ann", "Authorization: Bearer ann", "X-Seen: GET", "Fixed: yes", "Set-Cookie: first=1"},
		},
		authCase{name: "not signed in", path: "/recipe", send: forged[1:], status: 401},
		authCase{name: "admitted by address", path: "/any", send: forged[1:], status: 200, lacks: []string{"root", "ann"}},
		authCase{name: "no other directive", path: "/alone", send: forged[:3], status: 200, has: []string{"X-Name: ann"}, lacks: []string{"root", "X-User"}},
		authCase{name: "no auth-url", path: "/serverless", send: forged, status: 403},
		authCase{name: "variable of the request", path: "/builtin", send: forged, status: 403},
		authCase{name: "framing header", path: "/framing", send: forged, status: 403},
		authCase{name: "buffer sizes", path: "/buffers", status: 200},
		authCase{name: "swallowed denial", path: "/semicolon", status: 403},
	)
}
