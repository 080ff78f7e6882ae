package library

import (
	"bytes"
	"cmp"
	"context"
	"encoding/base64"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	authserver "github.com/holdfast-project/holdfast/internal/proxy/auth/server"
	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/agenttest"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/freeport"
	"github.com/holdfast-project/holdfast/test/framework/rendertest"
)

// These are hashes of the password "secret".
const (
	apr1Hash   = "$apr1$abcdefgh$h9FWgUz3n9YxylKLlR5SQ/"
	bcryptHash = "$2y$04$abcdefghijklmnopqrstuu2r9OfJnfCsdneAXAGHnS4UpFFP8WIrW"
)

// authPod runs HAProxy, the agent and holdfast-auth.
type authPod struct {
	*agenttest.Agent
	t        *testing.T
	port     int
	stopAuth func()
	// edit changes the template, and a new generation forces a reload.
	edit       func(*v1alpha1.HAProxyTemplateConfig)
	generation int
}

func startAuthPod(t *testing.T) *authPod {
	t.Helper()
	p := &authPod{t: t, edit: unchanged}
	p.Agent = startAgent(t)
	p.port = freeport.Reserve(t)
	p.startAuth()
	return p
}

func (p *authPod) startAuth() {
	listener, err := authserver.Listen(filepath.Join(p.RunDir(), "spoe.sock"))
	if err != nil {
		p.t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(p.t.Context())
	var running sync.WaitGroup
	running.Go(func() { authserver.New(filepath.Join(p.RunDir(), "../current")).Serve(ctx, listener) })
	p.stopAuth = func() {
		cancel()
		running.Wait()
	}
	p.t.Cleanup(p.stopAuth)
}

func (p *authPod) render(objects string, secrets ...*unstructured.Unstructured) *render.RenderedOutput {
	return renderEdited(p.t, func(template *v1alpha1.HAProxyTemplateConfig) {
		p.edit(template)
		runLocally(template, p.RunDir(), p.port, p.generation, "/var/lib/holdfast-auth", p.RunDir())
	}, objects, secrets...)
}

func (p *authPod) deploy(objects string, secrets ...*unstructured.Unstructured) (reloaded bool) {
	return p.Deploy(p.render(objects, secrets...).Output)
}

func (p *authPod) connect(source string) net.Conn {
	connection := dialTCP(p.t, source, fmt.Sprint("127.0.0.1:", p.port))
	p.t.Cleanup(func() { connection.Close() })
	return connection
}

// authCase is a request and its response. has and lacks are parts of the response's headers and body.
type authCase struct {
	name, source, host, path string
	connection               net.Conn
	send                     []string
	status                   int
	has, lacks               []string
}

func (p *authPod) expect(cases ...authCase) {
	p.t.Helper()
	for _, tc := range cases {
		connection := tc.connection
		if connection == nil {
			connection = p.connect(cmp.Or(tc.source, "127.0.0.1"))
			defer connection.Close()
		}
		got := exchange(p.t, connection, append([]string{"GET " + tc.path + " HTTP/1.1", "Host: " + cmp.Or(tc.host, "shop.example")}, tc.send...)...)
		var text strings.Builder
		_ = got.header.Write(&text)
		text.WriteString(got.body)
		contains := func(part string) bool { return strings.Contains(text.String(), part) }
		if got.status != tc.status || slices.ContainsFunc(tc.lacks, contains) || len(slices.DeleteFunc(slices.Clone(tc.has), contains)) > 0 {
			p.t.Errorf("%s: got %d, want %d with %.200q and without %q:\n%.2000s", tc.name, got.status, tc.status, tc.has, tc.lacks, &text)
		}
	}
}

// printRequestHeaders is the protected application.
func printRequestHeaders(w http.ResponseWriter, r *http.Request) {
	if r.URL.Query().Has("missing") {
		w.WriteHeader(http.StatusNotFound)
	}
	_ = r.Header.Write(w)
}

// fakeLogin is an authentication server. It responds with the status in the request's header Verdict.
func fakeLogin(w http.ResponseWriter, r *http.Request) {
	status, _ := strconv.Atoi(cmp.Or(r.Header.Get("Verdict"), "401"))
	if r.URL.Path == "/open" {
		return
	}
	seen := []string{r.Method, r.Host + r.RequestURI}
	for _, name := range strings.Fields(r.Header.Get("Report")) {
		seen = append(seen, r.Header.Values(name)...)
	}
	w.Header().Set("X-Seen", strings.Join(seen, " "))
	w.Header().Set("X-User", "ann")
	w.Header().Set("X-Unlisted", "private")
	w.Header().Set("Location", "/open")
	w.Header().Set("WWW-Authenticate", "Bearer")
	w.Header()["Set-Cookie"] = []string{"first=1", cmp.Or(r.Header.Get("New-Cookie"), "second=2")}
	w.WriteHeader(status)
}

// loginYAML returns the Service login, whose endpoint is a local port.
func loginYAML(namespace string, port int) string {
	_, service, _ := strings.Cut(servingYAML(port, "{addresses: [127.0.0.1]}"), "\n---")
	return strings.NewReplacer("shop", namespace, "web", "login").Replace("---" + service)
}

// loginRouteYAML returns an Ingress that routes to the Service login. It is newer than those of annotatedYAML.
func loginRouteYAML(host, path string) string {
	return strings.Replace(ingressYAML(3, "shop", host, host, pathToWeb(path)+"}"), "name: web", "name: login", 1)
}

func startLogin(t *testing.T, handler http.HandlerFunc) (port int) {
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	return portOf(t, server)
}

func passwordSecret(name, key, value string) *unstructured.Unstructured {
	return &unstructured.Unstructured{Object: map[string]any{
		"apiVersion": "v1", "kind": "Secret", "type": "Opaque", "metadata": map[string]any{"namespace": "shop", "name": name},
		"data": map[string]any{key: base64.StdEncoding.EncodeToString([]byte(value))},
	}}
}

func withPassword(credentials string, more ...string) []string {
	return append(more, "Authorization: Basic "+base64.StdEncoding.EncodeToString([]byte(credentials)))
}

func basicAuthYAML(path string, more ...string) string {
	return annotatedYAML(path, append(more, "auth-type: basic", "auth-secret: users")...)
}

func TestIngressLibrary_BasicAuthentication(t *testing.T) {
	const office = "allowlist-source-range: 127.0.0.2/31"
	objects := startApp(t, printRequestHeaders) + basicAuthYAML("/file", `auth-realm: 'Say "hi"; %[src] #1'`) +
		annotatedYAML("/map", "auth-type: basic", "auth-secret: shop/map", "auth-secret-type: auth-map") +
		basicAuthYAML("/all", office) + basicAuthYAML("/any", office, "denylist-source-range: 127.0.0.3", "satisfy: any") +
		annotatedYAML("/list", office, "satisfy: any") + basicAuthYAML("/only", "satisfy: any", "denylist-source-range: 127.0.0.3") +
		loginYAML("shop", startLogin(t, respondOK)) + annotatedYAML("/external", "auth-url: 'http://login/'")
	byKey := passwordSecret("map", "eve", apr1Hash+"\n")
	p := startAuthPod(t)
	out := p.render(objects, passwordSecret("users", "auth", "ann:"+apr1Hash+"\r\n#old:"+apr1Hash+"\nbob:"+bcryptHash+":comment\nplain:secret\n"), byKey)
	public := fmt.Append(slices.Concat(out.Configuration, out.PlanJSON), out.Problems)
	for _, a := range out.Artifacts {
		if !a.Family.IsSecret() {
			public = append(public, a.Content...)
		}
	}
	if bytes.Contains(public, []byte("abcdefgh")) {
		t.Error("a password hash is stored outside a Secret")
	}
	p.Deploy(out.Output)
	ann := withPassword("ann:secret")
	p.expect([]authCase{
		{name: "no password", path: "/file", status: 401, has: []string{`Www-Authenticate: Basic realm="Say \"hi\"; %[src] #1"`}},
		{name: "apr1", path: "/file", send: ann, status: 200, lacks: []string{"Authorization"}},
		{name: "bcrypt", path: "/file/x", send: withPassword("bob:secret"), status: 200},
		{name: "wrong password", path: "/file", send: withPassword("ann:wrong"), status: 401},
		{name: "user of another Secret", path: "/file", send: withPassword("eve:secret"), status: 401},
		{name: "user in a comment", path: "/file", send: withPassword("#old:secret"), status: 401},
		{name: "unhashed password", path: "/file", send: withPassword("plain:secret"), status: 401},
		{name: "another spelling of the path", path: "/%66ile", status: 401},
		{name: "auth-map", path: "/map", send: withPassword("eve:secret"), status: 200},
		{name: "all: only the password", path: "/all", send: ann, status: 403},
		{name: "all: only the address", path: "/all", source: "127.0.0.2", status: 401},
		{name: "all: both", path: "/all", source: "127.0.0.2", send: ann, status: 200},
		{name: "any: neither", path: "/any", status: 401},
		{name: "any: the password", path: "/any", send: ann, status: 200},
		{name: "any: the address", path: "/any", source: "127.0.0.2", status: 200},
		{name: "any: a denied address", path: "/any", source: "127.0.0.3", send: ann, status: 403},
		{name: "any without authentication", path: "/list", status: 403},
		{name: "any without an allow list", path: "/only", status: 401},
		{name: "an open route", path: "/", send: ann, status: 200, has: ann},
	}...)

	if p.deploy(objects, passwordSecret("users", "auth", "bob:"+bcryptHash), byKey) {
		t.Error("removing a user reloaded HAProxy")
	}
	p.expect(authCase{name: "a removed user", path: "/file", send: ann, status: 401})
	p.deploy(objects, byKey)
	p.expect(authCase{name: "a deleted Secret", path: "/file", send: withPassword("bob:secret"), status: 403})
}

func TestIngressLibrary_ExternalAuthentication(t *testing.T) {
	effort.SkipIfShort(t)
	const url, identity = "auth-url: 'http://login.shop.svc.cluster.local/check'", "auth-response-headers: 'X-User, x-groups,X-Seen'"
	port := startLogin(t, fakeLogin)
	p := startAuthPod(t)
	p.edit = func(template *v1alpha1.HAProxyTemplateConfig) {
		rendertest.SetSettings(template, fmt.Sprintf(`tenants.authURLs: ["http://127.0.0.1:%d/check/","http://login.sso.svc"]`, port))
		rendertest.SetSettings(template, `listeners.trustedProxies: ["127.0.0.9"]`)
	}
	p.deploy(startApp(t, printRequestHeaders)+loginYAML("shop", port)+loginYAML("sso", port)+loginRouteYAML("shop.example", "/oauth2")+loginRouteYAML("login.example", "/")+
		annotatedYAML("/app", url, identity)+annotatedYAML("/always", url, "auth-always-set-cookie: 'true'")+
		annotatedYAML("/host", "auth-url: 'https://$host/oauth2/auth?u=$request_uri&group=a'", "auth-signin: 'https://$host/oauth2/start?rd=$escaped_request_uri'", identity)+
		annotatedYAML("/authelia", "auth-url: 'https://login.example/api/verify'", "auth-signin: 'https://login.example?rm=$request_method'", "auth-signin-redirect-param: to",
			"auth-method: POST", "auth-request-redirect: /back", "auth-snippet: 'proxy_set_header X-Own $http_host;'", identity)+
		annotatedYAML("/vouch", "auth-url: 'http://login.sso.svc/validate'", "auth-signin: '/login?rd=1&error=$auth_err'", "auth-snippet: 'auth_request_set $auth_err $upstream_http_x_user;'")+
		annotatedYAML("/allowed", fmt.Sprintf("auth-url: 'http://127.0.0.1:%d/check$request_uri'", port), identity)+
		annotatedYAML("/forbidden", fmt.Sprintf("auth-url: 'http://127.0.0.1:%d/open'", port))+
		basicAuthYAML("/all", url)+basicAuthYAML("/any", url, identity, "satisfy: any", "allowlist-source-range: 127.0.0.2"),
		passwordSecret("users", "auth", "ann:"+apr1Hash))

	accept := func(more ...string) []string { return append(more, "Verdict: 202") }
	forged := []string{"X-User: forged", "x-user: forged", "X_USER: forged", "X.User: forged", "X-Groups: forged", "x_groups: forged", "Connection: X-User"}
	cookie := "Cookie: big=" + strings.Repeat("c", 20<<10)
	p.expect([]authCase{
		{name: "accepted", path: "/app", send: accept(), status: 200, has: []string{"X-User: ann", "Set-Cookie: first=1\r\nSet-Cookie: second=2"}, lacks: []string{"private", "X-Groups"}},
		{name: "forged identity", path: "/app", send: accept(forged...), status: 200, has: []string{"X-User: ann"}, lacks: []string{"forged"}},
		{name: "401", path: "/app", status: 401, has: []string{"Www-Authenticate: Bearer"}, lacks: []string{"Set-Cookie"}},
		{name: "403", path: "/host", send: []string{"Verdict: 403"}, status: 403},
		{name: "a redirect is not followed", path: "/app", send: []string{"Verdict: 302"}, status: 500},
		{name: "404", path: "/app", send: []string{"Verdict: 404"}, status: 500},
		{name: "101", path: "/app", send: []string{"Verdict: 101"}, status: 500},
		{name: "no cookies with an error", path: "/app?missing", send: accept(), status: 404, lacks: []string{"Set-Cookie"}},
		{name: "auth-always-set-cookie", path: "/always?missing", send: accept(), status: 404, has: []string{"Set-Cookie: first=1"}},
		{name: "large cookies", path: "/app", send: accept(cookie), status: 200, has: []string{cookie}},
		// Beside a body, only tune.maxrewrite is certain to be free. TestIngressLibrary_AuthenticatesUploads covers that.
		{name: "large cookies from the server", path: "/host", send: []string{"New-" + cookie}, status: 302, has: []string{"Set-" + cookie}},
		{name: "large identity", path: "/app", send: accept(cookie[:8000], "Report: Cookie"), status: 200, has: []string{"/check " + cookie[8:8000]}},
		{name: "the original request", path: "/app/%41?b", send: accept("Report: X-Original-URL X-Original-Method X-Auth-Request-Redirect X-Real-IP"), status: 200,
			has: []string{"X-Seen: GET login.shop.svc.cluster.local/check http://shop.example/app/%41?b GET /app/%41?b 127.0.0.1\r"}},
		{name: "behind a load balancer", path: "/app", source: "127.0.0.9", status: 200, has: []string{"/check https://shop.example/app 192.0.2.7\r"},
			send: accept("Report: X-Original-URL X_Original_URL X-Forwarded-Uri X-Forwarded-For", "X-Original-URL: /", "X_Original_URL: /", "X-Forwarded-Uri: /",
				"X-Forwarded-For: 10.0.0.1, 192.0.2.7", "X-Forwarded-Proto: https")},
		{name: "a host that reads as another", host: "shop.example:@public.example", path: "/app", send: accept(), status: 400},
		{name: "$host", path: "/host?a&group=b", send: accept(), status: 200, has: []string{"X-Seen: GET shop.example/oauth2/auth?u=/host?a%26group=b&group=a\r"}},
		{name: "sign-in", path: "/host?a=1&b", status: 302, has: []string{"Location: https://shop.example/oauth2/start?rd=%2Fhost%3Fa%3D1%26b\r", "Set-Cookie: first=1"}},
		{name: "sign-in parameter", path: "/authelia", status: 302, has: []string{"Location: https://login.example?rm=GET&to=http://shop.example%2Fauthelia\r"}},
		{name: "method and headers", path: "/authelia", send: accept("Report: X-Own X-Auth-Request-Redirect", "X-Own: x"), status: 200,
			has: []string{"X-Seen: POST login.example/api/verify shop.example /back\r"}},
		{name: "an allowed Service, and an alias", path: "/vouch", status: 302, has: []string{"Location: /login?rd=1&error=ann\r"}},
		{name: "an allowed URL", path: "/allowed?a", send: accept(), status: 200, has: []string{"/check/allowed?a\r"}},
		{name: "leaving the allowed path", path: "/%2e%2e/allowed", send: accept(), status: 400},
		{name: "a URL that is not allowed", path: "/forbidden", send: accept(), status: 403},
		{name: "all: only the server", path: "/all", send: accept(), status: 401},
		{name: "all: only the password", path: "/all", send: withPassword("ann:secret"), status: 401},
		{name: "all: both", path: "/all", send: withPassword("ann:secret", accept()...), status: 200},
		{name: "any: none", path: "/any", status: 401, has: []string{"Basic realm"}},
		{name: "any: the server", path: "/any", send: accept(), status: 200, has: []string{"X-User: ann"}},
		{name: "any: the password", path: "/any", send: withPassword("ann:secret", forged...), status: 200, lacks: []string{"forged"}},
		{name: "any: the address", path: "/any", source: "127.0.0.2", send: forged, status: 200, lacks: []string{"forged", "X-User: ann"}},
	}...)
}

// A body arrives while HAProxy waits for the verdict, and fills the buffer to which the identity must be added.
func TestIngressLibrary_AuthenticatesUploads(t *testing.T) {
	effort.SkipIfShort(t)
	token := strings.Repeat("t", 6000)
	p := startAuthPod(t)
	p.deploy(startApp(t, func(w http.ResponseWriter, r *http.Request) {
		size, _ := io.Copy(io.Discard, r.Body)
		fmt.Fprint(w, size, len(r.Header.Get("Token")), strings.Repeat(" ", 1<<20))
	}) + loginYAML("shop", startLogin(t, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Token", token)
		w.Header().Set("Set-Cookie", token)
	})) + annotatedYAML("/app", "auth-url: 'http://login'", "auth-response-headers: Token"))
	got := exchange(t, p.connect("127.0.0.1"), "POST /app HTTP/1.1", "Host: shop.example", "Content-Length: 300004", "", strings.Repeat("x", 300000))
	if body := strings.TrimSpace(got.body); body != "300004 6000" || got.header.Get("Set-Cookie") != token {
		t.Errorf("got %d %q with %d bytes of cookies, want the whole body, token and cookie", got.status, body, len(got.header.Get("Set-Cookie")))
	}
}

func TestIngressLibrary_SlowAuthenticationServerDelaysNoOtherNamespace(t *testing.T) {
	effort.SkipIfShort(t)
	const limit = 256
	arrived := make(chan struct{}, 2*limit)
	hanging := startLogin(t, func(_ http.ResponseWriter, r *http.Request) {
		arrived <- struct{}{}
		<-r.Context().Done()
	})
	site := startApp(t, respondOK) + annotatedYAML("/app", "auth-url: 'http://login'")
	p := startAuthPod(t)
	p.deploy(site + loginYAML("shop", startLogin(t, respondOK)) + strings.ReplaceAll(site, "shop", "slow") + loginYAML("slow", hanging))
	for range limit {
		fmt.Fprint(p.connect("127.0.0.1"), "GET /app HTTP/1.1\r\nHost: slow.example\r\n\r\n")
	}
	for range limit {
		<-arrived
	}
	p.expect(authCase{name: "another namespace", path: "/app", status: 200}, authCase{name: "beyond the limit", host: "slow.example", path: "/app", status: 503})
}

func TestIngressLibrary_AuthenticationThroughPodLifecycle(t *testing.T) {
	effort.SkipIfShort(t)
	app := startApp(t, printRequestHeaders)
	protected := app + annotatedYAML("/app", "auth-url: 'http://login'", "auth-response-headers: X-User") + basicAuthYAML("/basic", `auth-realm: 'a; "b" \ <<'`)
	objects := protected + loginYAML("shop", startLogin(t, fakeLogin))
	users := passwordSecret("users", "auth", "ann:"+apr1Hash)
	p := startAuthPod(t)
	// check sends each request on its own connection. If connections is nil, it opens them.
	check := func(when string, connections []net.Conn) []net.Conn {
		t.Helper()
		for i, tc := range []authCase{
			{path: "/app", send: []string{"Verdict: 200"}, status: 200, has: []string{"X-User: ann"}},
			{path: "/app", status: 401},
			{path: "/basic", send: withPassword("ann:secret"), status: 200},
			{path: "/basic", status: 401, has: []string{`"a; \"b\" \\ <<"`}},
		} {
			if i == len(connections) {
				connections = append(connections, p.connect("127.0.0.1"))
			}
			tc.name = when
			tc.connection = connections[i]
			p.expect(tc)
		}
		return connections
	}

	p.deploy(app)
	if p.deploy(protected+loginYAML("shop", 1), users) {
		t.Error("adding authentication reloaded HAProxy")
	}
	p.expect(authCase{name: "a dead authentication server", path: "/app", status: 500})
	if p.deploy(objects, users) {
		t.Error("a new endpoint reloaded HAProxy")
	}
	first := check("with a new endpoint", nil)
	p.expect(authCase{name: "after an accepted request on the same connection", connection: first[0], path: "/app", status: 401})

	p.StopAgent()
	p.stopAuth()
	p.expect(authCase{name: "holdfast-auth is down", path: "/basic", send: withPassword("ann:secret"), status: 503}, authCase{name: "an open route", path: "/", status: 200})
	p.startAuth()
	second := check("while the agent is down", nil)

	p.StartAgent()
	p.generation++
	if !p.deploy(objects, users) {
		t.Fatal("HAProxy did not reload")
	}
	check("on an old worker", first)
	third := check("after a reload", nil)
	p.Terminate()
	check("on an old worker that drains", second)
	check("while HAProxy drains", third)
}

// HAProxy reuses its connections to holdfast-auth. The verdict for a client that has left must neither delay nor admit another.
func TestIngressLibrary_AbandonedAuthenticationAffectsNoOtherRequest(t *testing.T) {
	effort.SkipIfShort(t)
	arrived := make(chan struct{})
	release := make(chan struct{})
	login := startLogin(t, func(_ http.ResponseWriter, r *http.Request) {
		arrived <- struct{}{}
		select {
		case <-release:
		case <-r.Context().Done():
			t.Error("the other requests waited for an abandoned one")
		}
	})
	p := startAuthPod(t)
	p.deploy(startApp(t, respondOK)+loginYAML("shop", login)+annotatedYAML("/slow", "auth-url: 'http://login'")+basicAuthYAML("/basic"), passwordSecret("users", "auth", "ann:"+apr1Hash))
	denied := authCase{name: "another client", path: "/basic", status: 401}
	for i := 0; i < 10 && !t.Failed(); i++ {
		connection := p.connect("127.0.0.1").(*net.TCPConn)
		fmt.Fprint(connection, "GET /slow HTTP/1.1\r\nHost: shop.example\r\n\r\n")
		<-arrived
		_ = connection.SetLinger(-(i % 2)) // alternates between a reset and an orderly close
		connection.Close()
		p.expect(denied, denied, denied)
	}
	close(release)
	p.expect(slices.Repeat([]authCase{denied}, 20)...)
}

func TestIngressLibrary_SharedAuthSecrets(t *testing.T) {
	effort.SkipIfShort(t)
	p := startAuthPod(t)
	p.edit = func(template *v1alpha1.HAProxyTemplateConfig) {
		rendertest.SetSettings(template, `tenants.sharedAuthSecrets: ["edge/staff"]`)
	}
	objects := startApp(t, printRequestHeaders)
	var secrets []*unstructured.Unstructured
	for _, name := range []string{"staff", "private"} {
		secret := passwordSecret(name, "auth", "ann:"+apr1Hash)
		secret.SetNamespace("edge")
		secrets = append(secrets, secret)
		objects += annotatedYAML("/"+name, "auth-type: basic", "auth-secret: edge/"+name)
	}
	p.deploy(objects, secrets...)
	p.expect(
		authCase{name: "shared", path: "/staff", send: withPassword("ann:secret"), status: 200},
		authCase{name: "wrong password", path: "/staff", send: withPassword("ann:wrong"), status: 401},
		authCase{name: "not shared", path: "/private", send: withPassword("ann:secret"), status: 403},
	)
}
