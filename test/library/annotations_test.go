package library

import (
	"bufio"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-project/holdfast/internal/stored/plan"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/freeport"
	"github.com/holdfast-project/holdfast/test/framework/rendertest"
)

// annotatedYAML returns an Ingress in the namespace shop that routes a path of shop.example to the
// Service web. Each annotation is a YAML entry whose key gets the prefix of ingress-nginx.
func annotatedYAML(path string, annotations ...string) string {
	entries := "nginx.ingress.kubernetes.io/" + strings.Join(annotations, ", nginx.ingress.kubernetes.io/")
	return strings.Replace(ingressYAML(2, "shop", path[1:], "shop.example", pathToWeb(path)+"}"), "metadata: {", "metadata: {annotations: {"+entries+"}, ", 1)
}

// startApp starts an application and returns the objects of shop.example that route to it.
func startApp(t *testing.T, handler http.HandlerFunc) string {
	t.Helper()
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	return servingYAML(portOf(t, server), "{addresses: [127.0.0.1]}")
}

func respondOK(http.ResponseWriter, *http.Request) {}

// serveOnTCP serves objects with the built-in template after edit has changed it.
func serveOnTCP(t *testing.T, objects string, edit func(*v1alpha1.HAProxyTemplateConfig)) (address string) {
	t.Helper()
	out := renderEdited(t, edit, objects)
	return startOnTCP(t, out.Output, string(out.Configuration), "127.0.0.1")
}

func unchanged(*v1alpha1.HAProxyTemplateConfig) {}

// withSetting takes the arguments of rendertest.SetSettings.
func withSetting(settings ...string) func(*v1alpha1.HAProxyTemplateConfig) {
	return func(template *v1alpha1.HAProxyTemplateConfig) { rendertest.SetSettings(template, settings...) }
}

// reply is a response with its body.
type reply struct {
	status int
	header http.Header
	body   string
}

// getFrom requests a path of shop.example, exactly as given, from a source address.
func getFrom(t *testing.T, source, address, path string, headers ...string) reply {
	t.Helper()
	connection := dialTCP(t, source, address)
	defer func() { _ = connection.Close() }()
	return exchange(t, connection, append([]string{"GET " + path + " HTTP/1.1", "Host: shop.example"}, headers...)...)
}

func exchange(t *testing.T, connection net.Conn, lines ...string) reply {
	t.Helper()
	if _, err := io.WriteString(connection, strings.Join(lines, "\r\n")+"\r\n\r\n"); err != nil {
		t.Fatal(err)
	}
	response, err := http.ReadResponse(bufio.NewReader(connection), nil)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = response.Body.Close() }()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		t.Fatal(err)
	}
	return reply{response.StatusCode, response.Header, string(body)}
}

// All Ingresses share one Service.
func TestIngressLibrary_ProtectedPathsDenyEverySpelling(t *testing.T) {
	objects := startApp(t, respondOK) + annotatedYAML("/auth", "auth-type: basic") + annotatedYAML("/typo", "allowlist-source-range: 127.0.0.2/33") +
		annotatedYAML("/allow", "whitelist-source-range: '127.0.0.2, ::/0'") + annotatedYAML("/deny", "denylist-source-range: 127.0.0.1") +
		strings.Replace(annotatedYAML("/regex", "auth-url: x"), "path: /regex,", "path: '/regex(/|$)(.*)',", 1)
	address := serveOnTCP(t, objects, unchanged)
	for name, forAllowed := range map[string]int{"auth": 403, "typo": 403, "regex": 403, "allow": 200, "deny": 200} {
		for _, spelling := range []string{"/@", "/@/x?y", "//@//x", "/./@", "/x/../@", "/x/%2E%2e/@", "/@%2fx", "/@;a=b/x", "http://shop.example/@", fmt.Sprintf("/%%%x%s", name[0], name[1:])} {
			path := strings.ReplaceAll(spelling, "@", name)
			if got := getFrom(t, "127.0.0.1", address, path, "X-Forwarded-For: 127.0.0.2").status; got != http.StatusForbidden {
				t.Errorf("%s: status = %d, want 403", path, got)
			}
		}
		if got := getFrom(t, "127.0.0.2", address, "/"+name).status; got != forAllowed {
			t.Errorf("/%s from the allowed address: status = %d, want %d", name, got, forAllowed)
		}
	}
	// Some applications read these as paths below /allow.
	for _, path := range []string{"/x/..;/allow", "/allow/../x", "/allow/;/../x", "/allow/..;/../x", "/allow//%2E./x", "/allow/a%2F../../x", "/allow/..", `/allow\x`, "/x/..%5callow"} {
		if got := getFrom(t, "127.0.0.1", address, path).status; got != http.StatusBadRequest {
			t.Errorf("%s: status = %d, want 400", path, got)
		}
	}
	if got := getFrom(t, "127.0.0.1", address, "/a..b/..c?d=/../").status; got != http.StatusOK {
		t.Errorf("the Ingress without annotations: status = %d, want 200", got)
	}
}

func TestIngressLibrary_SourceListsBehindTrustedProxies(t *testing.T) {
	effort.SkipIfShort(t)
	var many []string
	for i := range 200 {
		many = append(many, fmt.Sprintf("172.16.%d.0/24", i))
	}
	objects := startApp(t, respondOK) + annotatedYAML("/allow", "allowlist-source-range: '10.0.0.0/8,127.0.0.2,2001:db8::/32,"+strings.Join(many, ",")+"'", "denylist-source-range: 10.6.6.6") +
		annotatedYAML("/deny", "denylist-source-range: 192.0.2.0/24")
	address := serveOnTCP(t, objects, withSetting(`listeners.trustedProxies: ["127.0.0.2","10.9.0.0/16","fd00::/8"]`))
	for _, tc := range []struct {
		source, path, forwarded string
		want                    int
	}{
		{"127.0.0.2", "/allow", "10.0.0.1", 200},
		{"127.0.0.2", "/allow", "172.16.199.1", 200},
		{"127.0.0.2", "/allow", "2001:db8::1", 200},
		{"127.0.0.2", "/allow", "::ffff:10.0.0.1", 200},
		{"127.0.0.2", "/allow", "192.0.2.1, 10.0.0.1, fd00::1, 10.9.0.1", 200},
		{"127.0.0.2", "/allow", "10.6.6.6", 403},
		{"127.0.0.2", "/allow", "192.0.2.1", 403}, // although the proxy itself is allowed
		{"127.0.0.2", "/allow", "10.0.0.1, 192.0.2.1", 403},
		{"127.0.0.2", "/allow", "10.0.0.1\r\nX-Forwarded-For: 192.0.2.1", 403},
		{"127.0.0.2", "/allow", `10.0.0.1", 192.0.2.1`, 403},
		{"127.0.0.2", "/allow", `10.0.0.1\, 192.0.2.1`, 403},
		{"127.0.0.2", "/allow", "10.0.0.1, unknown", 403},
		{"127.0.0.2", "/allow", "2002:a00:1::1", 403}, // 6to4 for 10.0.0.1
		{"127.0.0.2", "/allow", "192.0.2.1" + strings.Repeat(", 10.9.0.1", 12), 403},
		{"127.0.0.1", "/allow", "10.0.0.1", 403},
		{"127.0.0.2", "/deny", "10.0.0.1", 200},
		{"127.0.0.2", "/deny", "10.0.0.1, 192.0.2.1", 403},
		{"127.0.0.2", "/deny", "192.0.2.1:4711", 403},
		{"127.0.0.2", "/deny", "::ffff:192.0.2.1", 403},
		{"127.0.0.2", "/deny", `10.0.0.1", 192.0.2.1`, 403},
	} {
		if got := getFrom(t, tc.source, address, tc.path, "X-Forwarded-For: "+tc.forwarded).status; got != tc.want {
			t.Errorf("%s from %s for %q: status = %d, want %d", tc.path, tc.source, tc.forwarded, got, tc.want)
		}
	}
}

// The author of a custom template may not know about annotations.
func TestIngress_TemplateWithoutAnnotationRulesFailsClosed(t *testing.T) {
	effort.SkipIfShort(t)
	objects := startApp(t, respondOK) + strings.Replace(annotatedYAML("/closed", "denylist-source-range: x"), "name: web", "name: other", 1)
	const fromParts = "{{ range (ingress).Backends }}\n{{ backend (dict \"name\" .Name \"service\" .Reference) }}\n{{ end }}"
	mustFail := func(edit func(*v1alpha1.HAProxyTemplateConfig), annotation, want string) {
		t.Helper()
		template := loadTemplate(t, ingressTemplate)
		edit(template)
		_, err := renderOnce(t, template, readObjects(t, []byte(objects+annotatedYAML("/admin", annotation)), template))
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: error = %v, want %q", annotation, err, want)
		}
	}
	for backends, denied := range map[string]int{"{{ backend (ingress).Backends }}": http.StatusForbidden, fromParts: http.StatusServiceUnavailable} {
		edit := func(template *v1alpha1.HAProxyTemplateConfig) {
			template.Spec.Ingress = nil
			template.Spec.Maps = map[string]v1alpha1.Template{"prefix.map": {Template: `{{ (ingress).Prefixes | join "\n" }}` + "\n"}}
			template.Spec.HAProxyConfig.Template = "global\n default-path config\ndefaults\n mode http\nfrontend web\n bind \"0.0.0.0:8080\"\n" +
				" http-request set-var(txn.to) base,concat(/),map_beg({{ mapPath \"prefix.map\" }})\n use_backend %[var(txn.to)]\n" +
				"frontend ready\n bind \"0.0.0.0:8404\" v6only\n" + backends + "\n"
		}
		address := serveOnTCP(t, objects, edit)
		for path, want := range map[string]int{"/": http.StatusOK, "/closed": denied} {
			if got := getFrom(t, "127.0.0.1", address, path).status; got != want {
				t.Errorf("%s with %s: status = %d, want %d", path, backends, got, want)
			}
		}
		mustFail(edit, "allowlist-source-range: 127.0.0.2", "use spec.ingress, or update it with kubectl retained expand")
	}
	mustFail(func(template *v1alpha1.HAProxyTemplateConfig) {
		template.Spec.HAProxyConfig.Template = strings.Replace(template.Spec.HAProxyConfig.Template, "{{ backend (ingress).Backends }}", fromParts, 1)
	}, "allowlist-source-range: 127.0.0.2", "not printed with its profile")
}

func TestIngressLibrary_SSLRedirectAppliesPerIngress(t *testing.T) {
	effort.SkipIfShort(t)
	const challenge = "/.well-known/acme-challenge/token"
	withTLS := func(ingress string) string {
		return strings.Replace(ingress, "spec: {", "spec: {tls: [{hosts: [shop.example], secretName: absent}], ", 1)
	}
	objects := startApp(t, respondOK) + withTLS(annotatedYAML("/tls", "ssl-redirect: 'true'")) + annotatedYAML("/plain", "ssl-redirect: 'false'") +
		annotatedYAML("/forced", "force-ssl-redirect: 'true'") + strings.Replace(withTLS(annotatedYAML("/acme", "ssl-redirect: 'true'")), "path: /acme", "path: "+challenge, 1)
	for setting, byDefault := range map[string]int{"true": 308, "false": 200} {
		address := serveOnTCP(t, objects, func(template *v1alpha1.HAProxyTemplateConfig) {
			withDefaults(t, "annotations: {ssl-redirect: "+setting+"}")(template)
			rendertest.SetSettings(template, `listeners.trustedProxies: ["127.0.0.2"]`)
		})
		for path, want := range map[string]int{"/": byDefault, "/tls": 308, "/plain": 200, "/forced": 308, challenge: 200} {
			if got := getFrom(t, "127.0.0.1", address, path, "X-Forwarded-Proto: https").status; got != want {
				t.Errorf("default %s, %s: status = %d, want %d", setting, path, got, want)
			}
			if got := getFrom(t, "127.0.0.2", address, path, "X-Forwarded-Proto: https").status; got != http.StatusOK {
				t.Errorf("default %s, %s behind a proxy that terminates TLS: status = %d, want 200", setting, path, got)
			}
		}
	}
}

func TestIngressLibrary_BackendProtocol(t *testing.T) {
	effort.SkipIfShort(t)
	for protocol, want := range map[string]string{"HTTP": "HTTP/1.1 false", "https": "HTTP/1.1 true", "GRPC": "HTTP/2.0 false", "GRPCS": "HTTP/2.0 true"} {
		server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { _, _ = fmt.Fprint(w, r.Proto, " ", r.TLS != nil) }))
		if strings.HasSuffix(want, "true") {
			server.EnableHTTP2 = true
			server.TLS = &tls.Config{}
			server.StartTLS()
		} else {
			server.Config.Protocols = new(http.Protocols)
			server.Config.Protocols.SetHTTP1(true)
			server.Config.Protocols.SetUnencryptedHTTP2(true)
			server.Start()
		}
		t.Cleanup(server.Close)
		address := serveOnTCP(t, servingYAML(portOf(t, server), "{addresses: [127.0.0.1]}")+annotatedYAML("/x", "backend-protocol: "+protocol), unchanged)
		if got := getFrom(t, "127.0.0.1", address, "/x").body; got != want {
			t.Errorf("%s: protocol and TLS = %q, want %q", protocol, got, want)
		}
	}
}

func TestIngressLibrary_TimeoutsApplyPerIngress(t *testing.T) {
	effort.SkipIfShort(t)
	objects := startApp(t, func(http.ResponseWriter, *http.Request) { time.Sleep(1500 * time.Millisecond) }) +
		annotatedYAML("/short", "proxy-read-timeout: '1'") + annotatedYAML("/long", "proxy-read-timeout: '1'", "proxy-send-timeout: '99999999999'")
	address := serveOnTCP(t, objects, unchanged)
	for path, want := range map[string]int{"/": 200, "/short": 504, "/long": 200} {
		if got := getFrom(t, "127.0.0.1", address, path).status; got != want {
			t.Errorf("%s: status = %d, want %d", path, got, want)
		}
	}
}

// startReplicas starts an application that responds with the address at which it was reached.
func startReplicas(t *testing.T, count int) (port int, endpoints []string) {
	t.Helper()
	port = freeport.Reserve(t)
	for i := range count {
		host := fmt.Sprint("127.0.0.", i+1)
		listener, err := net.Listen("tcp", net.JoinHostPort(host, fmt.Sprint(port)))
		if err != nil {
			t.Fatal(err)
		}
		server := &httptest.Server{Listener: listener, Config: &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, host) })}}
		server.Start()
		t.Cleanup(server.Close)
		endpoints = append(endpoints, "{addresses: ["+host+"]}")
	}
	return port, endpoints
}

func TestIngressLibrary_AffinityCookieIsSecureOverTLS(t *testing.T) {
	effort.SkipIfShort(t)
	p := serveBothSchemes(t, startApp(t, respondOK)+annotatedYAML("/cart", "affinity: cookie"), unchanged)
	for scheme, want := range map[string]bool{"http": false, "https": true} {
		cookie, err := http.ParseSetCookie(p.roundTrip(t, http.MethodGet, scheme+"://shop.example/cart", "").header.Get("Set-Cookie"))
		if err != nil || cookie.Secure != want {
			t.Errorf("%s: cookie = %v, %v; want Secure: %t", scheme, cookie, err, want)
		}
	}
}

func TestIngressLibrary_CookieAffinitySurvivesEndpointChanges(t *testing.T) {
	effort.SkipIfShort(t)
	port, endpoints := startReplicas(t, 3)
	sticky := annotatedYAML("/cart", "affinity: cookie", "session-cookie-name: route", "session-cookie-max-age: '60'", "session-cookie-expires: '5'", "session-cookie-samesite: none",
		"session-cookie-domain: .Shop.example")
	before := servingYAML(port, strings.Join(endpoints[1:], ",")) + sticky
	after := servingYAML(port, strings.Join(endpoints, ",")) + sticky
	first := getFrom(t, "127.0.0.1", serveOnTCP(t, before, unchanged), "/cart")
	cookie, err := http.ParseSetCookie(first.header.Get("Set-Cookie"))
	if err != nil || cookie.Name != "route" || cookie.Path != "/cart" || cookie.MaxAge != 60 || !cookie.Secure || !cookie.HttpOnly || cookie.Domain != "shop.example" {
		t.Fatalf("cookie = %v, %v", cookie, err)
	}
	address := serveOnTCP(t, after, unchanged)
	others := map[string]bool{}
	for range 6 {
		if got := getFrom(t, "127.0.0.1", address, "/cart", "Cookie: route="+cookie.Value).body; got != first.body {
			t.Errorf("another proxy sent the client to %s, want %s", got, first.body)
		}
		others[getFrom(t, "127.0.0.1", address, "/", "Cookie: route="+cookie.Value).body] = true
	}
	if len(others) != len(endpoints) {
		t.Errorf("the Ingress without affinity reached only %v", others)
	}
	for name, backend := range renderObjects(t, after).Plan.Backends {
		if backend.Shape != plan.ShapeDynamic {
			t.Errorf("backend %s needs a reload for new servers: %s", name, backend.ShapeReason)
		}
	}
}

func TestIngressLibrary_FQDNEndpointsCannotReachLoopback(t *testing.T) {
	effort.SkipIfShort(t)
	address := serveOnTCP(t, strings.Replace(startApp(t, respondOK), "addressType: IPv4", "addressType: FQDN", 1), unchanged)
	if got := getFrom(t, "127.0.0.1", address, "/").status; got != http.StatusServiceUnavailable {
		t.Errorf("status = %d, want 503", got)
	}
}

func TestIngressLibrary_TerminatingNamespaceReleasesHost(t *testing.T) {
	effort.SkipIfShort(t)
	p := startIngress(t, renderObjects(t, ingressYAML(1, "old", "site", "x.example", rootToWeb+"}")+ingressYAML(2, "new", "site", "x.example", rootToWeb+"}")+
		"---\n{apiVersion: v1, kind: Namespace, metadata: {name: old, deletionTimestamp: '2026-02-01T00:00:00Z'}, status: {phase: Terminating}}\n").Output)
	if got, _ := p.get(t, "http://x.example/"); got != "new_web_80" {
		t.Errorf("the host is routed to %s, want new_web_80", got)
	}
}
