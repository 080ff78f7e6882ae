package library

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/runtimeops"
	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/freeport"
	"github.com/holdfast-project/holdfast/test/framework/rendertest"
)

// renderObjects renders the built-in template with the given YAML objects and Secrets.
func renderObjects(t *testing.T, objects string, secrets ...*unstructured.Unstructured) *render.RenderedOutput {
	t.Helper()
	return renderEdited(t, unchanged, objects, secrets...)
}

const heldMarker = "# held\n"

// renderEdited is like renderObjects, but calls edit on the template first. The objects after heldMarker are held.
func renderEdited(t *testing.T, edit func(*v1alpha1.HAProxyTemplateConfig), objects string, secrets ...*unstructured.Unstructured) *render.RenderedOutput {
	t.Helper()
	template := loadTemplate(t, ingressTemplate)
	edit(template)
	objects, held, _ := strings.Cut(objects, heldMarker)
	snapshot := readObjects(t, []byte(objects), template)
	for name, newest := range readObjects(t, []byte(held), template) {
		kind := snapshot[name]
		kind.Held = newest.Objects
		snapshot[name] = kind
	}
	kind := snapshot["certificates"]
	kind.Objects = append(kind.Objects, secrets...)
	snapshot["certificates"] = kind
	return mustRender(t, freshRenderer(t, template), snapshot, render.Options{})
}

// ingressYAML returns an Ingress with one host, created on the given day of January 2026. spec
// continues the YAML after the host.
func ingressYAML(day int, namespace, name, host, spec string) string {
	return fmt.Sprintf("---\n{apiVersion: networking.k8s.io/v1, kind: Ingress, metadata: {namespace: %s, name: %s, creationTimestamp: \"2026-01-%02dT00:00:00Z\"}, spec: {ingressClassName: holdfast, rules: [{host: %q%s}\n",
		namespace, name, day, host, spec)
}

const rootToWeb = ", http: {paths: [{path: /, pathType: Prefix, backend: {service: {name: web, port: {number: 80}}}}]}}]"

// Regression test for haproxytech/kubernetes-ingress #846.
func TestIngressLibrary_ServesCertificateOfHostOwner(t *testing.T) {
	certificate, key := rendertest.KeyPair(t, "good.example")
	foreign, foreignKey := rendertest.KeyPair(t, "foreign", "good.example", "old.example")
	out := renderObjects(t, ingressYAML(2, "shop", "shop", "good.example", rootToWeb+", tls: [{hosts: [good.example], secretName: tls}]}")+
		ingressYAML(3, "archive", "old", "old.example", rootToWeb+", tls: [{hosts: [good.example, old.example], secretName: tls}]}"),
		rendertest.TLSSecret("shop", "tls", certificate, key), rendertest.TLSSecret("archive", "tls", foreign, foreignKey))
	if _, got := startIngress(t, out.Output).get(t, "https://good.example/"); got != "good.example" {
		t.Errorf("got the certificate of %q, want that of good.example", got)
	}
}

// Regression test for kgateway-dev/kgateway #1151.
func TestIngressLibrary_OtherIngressesCannotDisableHTTPSRedirect(t *testing.T) {
	effort.SkipIfShort(t)
	certificate, key := rendertest.KeyPair(t, "good.example")
	out := renderObjects(t, ingressYAML(2, "a", "one", "good.example", rootToWeb+", tls: [{hosts: [good.example], secretName: tls}]}")+
		ingressYAML(3, "b", "two", "good.example", rootToWeb+", tls: [{hosts: [good.example], secretName: absent}]}")+
		ingressYAML(4, "a", "three", "good.example", rootToWeb+", tls: [{hosts: [good.example], secretName: absent}]}"), rendertest.TLSSecret("a", "tls", certificate, key))
	if got, _ := startIngress(t, out.Output).get(t, "http://good.example/"); got != "https://good.example/" {
		t.Errorf("response = %q, want a redirect to HTTPS", got)
	}
}

// pathToWeb is rootToWeb with a different path.
func pathToWeb(path string) string {
	return strings.Replace(rootToWeb, "path: /,", "path: "+path+",", 1)
}

// Regression test for haproxytech/kubernetes-ingress #811 and kubernetes/ingress-nginx #8473.
func TestIngressLibrary_RequestsStayInOwnerNamespace(t *testing.T) {
	effort.SkipIfShort(t)
	fallback := ", defaultBackend: {service: {name: fallback, port: {number: 80}}}}"
	p := startIngress(t, renderObjects(t, ingressYAML(1, "a", "landing", "a.example", pathToWeb("/app")+fallback)+
		ingressYAML(2, "b", "bank", "bank.example", pathToWeb("/api")+fallback)+
		ingressYAML(2, "b", "plain", "plain.example", pathToWeb("/api")+"}")+
		ingressYAML(3, "thief", "acme", "plain.example", pathToWeb("/.well-known/acme-challenge")+"}")+
		ingressYAML(4, "a", "wildcard", "*.example", rootToWeb+"}")).Output)
	for url, want := range map[string]string{
		"http://bank.example/login": "b_fallback_80", "http://a.example/": "a_fallback_80", "http://plain.example/": "no_route", "http://other.example/": "a_web_80",
		"http://plain.example/.well-known/acme-challenge/x": "no_route",
	} {
		if got, _ := p.get(t, url); got != want {
			t.Errorf("%s is routed to %s, want %s", url, got, want)
		}
	}
}

// An alternative spelling of a path must not bypass the backend that guards the path. The
// application still receives the path as the client sent it.
func TestIngressLibrary_RoutesOnNormalizedPath(t *testing.T) {
	effort.SkipIfShort(t)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { _, _ = io.WriteString(w, r.RequestURI) }))
	defer server.Close()
	objects := servingYAML(portOf(t, server), "{addresses: [127.0.0.1]}") + ingressYAML(2, "shop", "guard", "shop.example", strings.Replace(pathToWeb("/admin"), "name: web", "name: guard", 1)+"}")
	out := renderObjects(t, objects)
	routes := startIngress(t, out.Output)
	p := startProxy(t, out.Output, string(out.Configuration))
	for _, path := range []string{"/admin/x", "/%61dmin/x", "//admin//x", "/./admin/x", "/x/../admin/x", "/x/%2E%2e/admin/x", "/admin%2fx", "/x/..%2Fadmin/x", "/admin;a=b/x"} {
		if got, _ := routes.get(t, "http://shop.example"+path); got != "shop_guard_80" {
			t.Errorf("%s is routed to %s, want shop_guard_80", path, got)
		}
	}
	for _, path := range []string{"/a//b?c=/../d", "/x/../%7Ebob/%2f"} {
		if got, _ := p.get(t, "http://shop.example"+path); got != path {
			t.Errorf("requested %s, but the application received %s", path, got)
		}
	}
}

// Backends that use TLS get the host as the server name, and can have slow handshakes.
func TestIngressLibrary_TLSBackends(t *testing.T) {
	effort.SkipIfShort(t)
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { _, _ = io.WriteString(w, r.Proto) }))
	server.EnableHTTP2 = true
	server.TLS = &tls.Config{GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		if hello.ServerName != "shop.example" {
			return nil, errors.New("unknown server name")
		}
		time.Sleep(600 * time.Millisecond) // longer than the default connect timeout
		return nil, nil
	}}
	server.StartTLS()
	defer server.Close()
	objects := strings.Replace(servingYAML(portOf(t, server), "{addresses: [127.0.0.1]}"), "ports: [{port: 80}]", "ports: [{port: 80, appProtocol: https}]", 1)
	out := renderObjects(t, objects)
	if got, _ := startProxy(t, out.Output, string(out.Configuration)).get(t, "http://shop.example/"); got != "HTTP/1.1" {
		t.Errorf("protocol = %q, want HTTP/1.1", got)
	}
}

func TestIngressLibrary_EndpointChangesNeedNoReloadWithAnyProtocol(t *testing.T) {
	effort.SkipIfShort(t)
	for _, protocol := range []string{"HTTP", "HTTPS", "GRPC", "GRPCS"} {
		render := func(address string) *checkpoint.Output {
			return renderObjects(t, servingYAML(8000, "{addresses: ["+address+"]}")+annotatedYAML("/app", "backend-protocol: "+protocol)).Output
		}
		before := render("192.0.2.1")
		after := render("192.0.2.2")
		// Each backend gains one server and loses one.
		if ops, ok := runtimeops.Diff(before.Plan, after.Plan); !ok || len(ops) != 2*len(after.Plan.Backends) {
			t.Errorf("%s: Diff() = %+v, %t, want 2 operations for each backend", protocol, ops, ok)
		}
	}
}

// Covers endpoints that share an IP address, TCP and UDP ports with the same number, terminating
// endpoints, and two spellings of one IPv6 address. See kubernetes/ingress-nginx #984,
// haproxytech/kubernetes-ingress #737 and kubernetes/kubernetes #101935.
func TestIngressLibrary_EndpointEdgeCases(t *testing.T) {
	effort.SkipIfShort(t)
	objects := rendertest.ReadFile(t, "testdata/ingress/endpoints.yaml")
	out := renderObjects(t, string(objects))
	rendertest.CheckWithHAProxy(t, out.Output)
	got := map[string]string{}
	for name, backend := range out.Plan.Backends {
		for _, s := range backend.Servers {
			got[name] += fmt.Sprintf("%s:%d ", s.Address, s.Port)
		}
	}
	want := map[string]string{
		"shop_hostnet_http": "192.0.2.10:8080 192.0.2.10:8081 ", "shop_quic_443": "192.0.2.20:8443 ",
		"shop_six_80": "2001:db8::1:8000 ",
		// Its only pod is terminating, so it also has endpoints.NoneReadyServer.
		"shop_last_80": "192.0.2.30:8000 127.0.0.1:1 ",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("servers (-want +got):\n%s", diff)
	}
}

// Regression test for projectcontour/contour #6334.
func TestIngressLibrary_NonCanonicalHostsAndPaths(t *testing.T) {
	effort.SkipIfShort(t)
	path := func(day int, path, service string) string {
		return ingressYAML(day, "shop", service, "Shop.example", fmt.Sprintf(
			", http: {paths: [{path: %q, pathType: ImplementationSpecific, backend: {service: {name: %s, port: {number: 80}}}}]}}]}", path, service))
	}
	out := renderObjects(t, path(1, "/", "web")+path(2, "/größe", "size")+path(3, "/two words", "words")+path(4, "/v1(/|$)(.*)", "regex"))
	p := startIngress(t, out.Output)
	for url, want := range map[string]string{
		"http://shop.example./": "shop_web_80", "http://SHOP.example.:80/": "shop_web_80",
		"http://shop.example/gr%C3%B6%C3%9Fe": "shop_size_80", "http://shop.example/two%20words/x": "shop_words_80",
	} {
		if got, _ := p.get(t, url); got != want {
			t.Errorf("%s is routed to %s, want %s", url, got, want)
		}
	}
	if text := fmt.Sprint(out.Problems); !strings.Contains(text, `path "/v1(/|$)(.*)": the path looks like a regular expression`) {
		t.Errorf("no problem names the unsupported path: %s", text)
	}
}

// servingYAML returns an Ingress for shop.example, its Service, and an EndpointSlice with the
// given port and endpoints.
func servingYAML(port int, addresses string) string {
	return ingressYAML(1, "shop", "shop", "shop.example", rootToWeb+"}") + "---\n{apiVersion: v1, kind: Service, metadata: {namespace: shop, name: web}, spec: {ports: [{port: 80}]}}\n" +
		fmt.Sprintf("---\n{apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {namespace: shop, name: web, labels: {kubernetes.io/service-name: web}}, addressType: IPv4, ports: [{port: %d}], endpoints: [%s]}\n", port, addresses)
}

func portOf(t *testing.T, server *httptest.Server) int {
	t.Helper()
	return server.Listener.Addr().(*net.TCPAddr).Port
}

// After a reload, hard-stop-after closes the WebSockets of the old worker.
// Regression test for jcmoraisjr/haproxy-ingress #865.
func TestIngressLibrary_OldWorkerOutlastsIdleTunnels(t *testing.T) {
	effort.SkipIfShort(t)
	out := renderObjects(t, "")
	limits := map[string]time.Duration{}
	for _, found := range regexp.MustCompile(`(?m)^ *(hard-stop-after|timeout tunnel) (\S+)$`).FindAllStringSubmatch(string(out.Configuration), -1) {
		limit, err := time.ParseDuration(found[2])
		if err != nil {
			t.Fatal(err)
		}
		limits[found[1]] = limit
	}
	if limits["hard-stop-after"] < limits["timeout tunnel"] || limits["timeout tunnel"] == 0 {
		t.Errorf("hard-stop-after must be at least timeout tunnel, or a reload closes idle tunnels: %v", limits)
	}
}

// Regression test for kubernetes/kubernetes #87484.
func TestIngressLibrary_ListensOnAllAddresses(t *testing.T) {
	effort.SkipIfShort(t)
	out := renderObjects(t, ingressYAML(1, "shop", "shop", "shop.example", rootToWeb+"}"))
	for _, address := range []string{"127.0.0.1", "::1"} {
		response, err := http.Get("http://" + startOnTCP(t, out.Output, string(out.Configuration), address)) //nolint:noctx // local test server
		if err != nil {
			t.Fatal(err)
		}
		_ = response.Body.Close()
	}
}

// startOnTCP starts HAProxy with its HTTP frontend on a free TCP port, and returns that port
// joined with address.
func startOnTCP(t *testing.T, out *checkpoint.Output, configuration, address string) string {
	t.Helper()
	port := freeport.Reserve(t)
	startProxy(t, out, onPort(configuration, port))
	return net.JoinHostPort(address, fmt.Sprint(port))
}

func onPort(configuration string, port int) string {
	return regexp.MustCompile(`bind "(\S+):8080"`).ReplaceAllString(configuration, fmt.Sprintf("bind $1:%d", port))
}

// If an endpoint is the proxy itself, a single looping request could use up all of its
// connections.
func TestIngressLibrary_BreaksRequestLoops(t *testing.T) {
	effort.SkipIfShort(t)
	port := freeport.Reserve(t)
	out := renderObjects(t, servingYAML(port, "{addresses: [127.0.0.1]}"))
	startProxy(t, out.Output, onPort(string(out.Configuration), port))
	if got := getFrom(t, "127.0.0.1", fmt.Sprint("127.0.0.1:", port), "/").status; got != http.StatusLoopDetected {
		t.Errorf("status = %d, want 508", got)
	}
}

// startSmallProxy serves objects with maxConnections 60, of which 20 are reserved for probes.
func startSmallProxy(t *testing.T, objects string) ingressProxy {
	t.Helper()
	out := renderEdited(t, func(template *v1alpha1.HAProxyTemplateConfig) {
		rendertest.SetSettings(template, `limits.maxConnections: 60`)
		rendertest.SetSettings(template, `limits.probeConnections: 20`)
	}, objects)
	return startProxy(t, out.Output, string(out.Configuration))
}

func TestIngressLibrary_IdleClientsDoNotExhaustConnections(t *testing.T) {
	effort.SkipIfShort(t)
	p := startSmallProxy(t, "")
	for client := range 60 {
		connection := dial(t, p.web)
		defer func() { _ = connection.Close() }() // keep the idle connection open
		_ = connection.SetDeadline(time.Now().Add(5 * time.Second))
		_, _ = io.WriteString(connection, "GET / HTTP/1.1\r\nHost: other.example\r\n\r\n")
		if _, err := http.ReadResponse(bufio.NewReader(connection), nil); err != nil {
			t.Fatalf("client %d: %v", client, err)
		}
	}
}

func TestIngressLibrary_HangingBackendDoesNotExhaustConnections(t *testing.T) {
	effort.SkipIfShort(t)
	hanging, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = hanging.Close() }() // the listener never accepts
	p := startSmallProxy(t, servingYAML(hanging.Addr().(*net.TCPAddr).Port, "{addresses: [127.0.0.1]}"))
	for range 60 {
		connection := dial(t, p.web)
		defer func() { _ = connection.Close() }() // keep the request pending
		_, _ = io.WriteString(connection, "GET / HTTP/1.1\r\nHost: shop.example\r\n\r\n")
	}
	if got, _ := p.get(t, "http://other.example/"); got != "no such host or path\n" {
		t.Errorf("response for another host = %q, want the 404 page", got)
	}
}

// With HTTP/2, a single client connection can carry a hundred concurrent requests.
func TestIngressLibrary_HTTP2StreamsDoNotExhaustConnections(t *testing.T) {
	effort.SkipIfShort(t)
	hanging, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = hanging.Close() }() // the listener never accepts
	p := startSmallProxy(t, servingYAML(hanging.Addr().(*net.TCPAddr).Port, "{addresses: [127.0.0.1]}"))
	const requests, connections = 270, 30
	refused := make(chan int, requests)
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	for range 3 {
		transport := &http.Transport{Protocols: new(http.Protocols), DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return dialSocket(ctx, p.web)
		}}
		transport.Protocols.SetUnencryptedHTTP2(true)
		for range requests / 3 {
			running.Go(func() {
				request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://shop.example/", http.NoBody)
				if err != nil {
					t.Error(err)
					return
				}
				response, err := transport.RoundTrip(request)
				if err != nil {
					refused <- 0 // HAProxy closed the connection when it rejected another request
					return
				}
				refused <- response.StatusCode
				_ = response.Body.Close()
			})
		}
	}
	// One backend gets at most 7/8 of the connections. Wait for all other requests, because each counts until it is refused.
	for range requests - connections*7/8 {
		if got := <-refused; got != 0 && got != http.StatusServiceUnavailable {
			t.Fatalf("status = %d, want 503 or a closed connection", got)
		}
	}
	if got, _ := p.get(t, "http://other.example/"); got != "no such host or path\n" {
		t.Errorf("response for another host = %q, want the 404 page", got)
	}
}

func TestIngressLibrary_ReservesConnectionsForProbes(t *testing.T) {
	effort.SkipIfShort(t)
	out := renderObjects(t, "")
	configuration := strings.NewReplacer("maxconn 5000", "maxconn 12", "maxconn 4790", "maxconn 10").Replace(string(out.Configuration))
	p := startProxy(t, out.Output, configuration)
	for range 30 {
		// Some dials fail once HAProxy stops accepting connections.
		if connection, err := net.Dial("unix", p.web); err == nil {
			defer func() { _ = connection.Close() }()
		}
		time.Sleep(time.Millisecond)
	}
	ready := ingressProxy{web: filepath.Join(filepath.Dir(p.web), "8404.sock")}
	if got, _ := ready.get(t, "http://pod/ready"); got != "ready" {
		t.Errorf("readiness response = %q, want \"ready\"", got)
	}
}

func TestIngressLibrary_TLSForUnlistedHosts(t *testing.T) {
	effort.SkipIfShort(t)
	certificate, key := rendertest.KeyPair(t, "listed.example", "covered.example", "foreign.example", "all.example")
	objects := ingressYAML(1, "other", "owner", "foreign.example", rootToWeb+"}") + ingressYAML(1, "shop", "all", "all.example", rootToWeb+", tls: [{secretName: tls}]}")
	for _, name := range []string{"covered", "uncovered", "foreign"} {
		objects += ingressYAML(2, "shop", name, name+".example", rootToWeb+", tls: [{hosts: [listed.example], secretName: tls}]}")
	}
	fallback, fallbackKey := rendertest.KeyPair(t, "default")
	for _, enabled := range []bool{false, true} {
		p := startIngress(t, renderEdited(t, func(template *v1alpha1.HAProxyTemplateConfig) {
			rendertest.SetSettings(template, `tls.defaultCertificate: {"namespace":"edge","name":"tls"}`, fmt.Sprint(`tls.includeUnlistedHosts: `, enabled))
		}, objects, rendertest.TLSSecret("shop", "tls", certificate, key), rendertest.TLSSecret("edge", "tls", fallback, fallbackKey)).Output)
		type result struct{ redirects, hasCertificate bool }
		for name, want := range map[string]result{"all": {true, true}, "covered": {enabled, enabled}, "uncovered": {enabled, false}, "foreign": {}} {
			response, _ := p.get(t, "http://"+name+".example/")
			_, served := p.get(t, "https://"+name+".example/")
			if got := (result{strings.HasPrefix(response, "https:"), served != "default"}); got != want {
				t.Errorf("tlsForUnlistedHosts: %t, host %s: got %+v, want %+v", enabled, name, got, want)
			}
		}
	}
}
