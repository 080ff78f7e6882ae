package library

import (
	"bufio"
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/asn1"
	"encoding/base64"
	"encoding/pem"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-project/holdfast/internal/haproxy/check"
	"github.com/holdfast-project/holdfast/internal/haproxy/inherit"
	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/internal/routes/rows"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/certificates"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/rendertest"
	"github.com/holdfast-project/holdfast/test/framework/requires"
)

const (
	verifiedHost = "a.x.org"
	podName      = "web.shop.internal"
	// byConfigMap is the validation of a policy that trusts the ConfigMap ca.
	byConfigMap = "hostname: " + podName + ", caCertificateRefs: [{group: '', kind: ConfigMap, name: ca}]"
)

// verifiedApp responds with the protocol and the server name of each request.
type verifiedApp struct {
	port        int
	requests    atomic.Int64
	certificate atomic.Pointer[tls.Certificate]
	// release ends the responses to the query "slow".
	release chan struct{}
}

// startVerifiedApp starts a pod without TLS if certificate is nil.
func startVerifiedApp(t *testing.T, certificate *tls.Certificate) *verifiedApp {
	pod := &verifiedApp{release: make(chan struct{})}
	pod.certificate.Store(certificate)
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		pod.requests.Add(1)
		if r.URL.RawQuery == "slow" {
			w.(http.Flusher).Flush()
			select {
			case <-pod.release:
			case <-r.Context().Done():
			}
		}
		if r.TLS == nil {
			_, _ = io.WriteString(w, "plaintext")
			return
		}
		_, _ = fmt.Fprintf(w, "<%s %s>", r.Proto, r.TLS.ServerName)
	}))
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.EnableHTTP2 = true
	server.TLS = &tls.Config{GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) {
		return &tls.Config{Certificates: []tls.Certificate{*pod.certificate.Load()}, NextProtos: []string{"h2", "http/1.1"}}, nil
	}}
	if certificate == nil {
		server.Start()
	} else {
		server.StartTLS()
	}

	t.Cleanup(server.Close)
	pod.port = portOf(t, server)
	return pod
}

// serviceYAML returns a Service of shop with the pod behind its port 80.
func (p *verifiedApp) serviceYAML(name string) string {
	return strings.ReplaceAll(loginYAML("shop", p.port), "login", name)
}

// tlsPolicyYAML returns a policy of shop for a Service, or for a port such as web:admin.
func tlsPolicyYAML(name, target, validation string) string {
	target = strings.Replace(target, ":", ", sectionName: ", 1)
	return fmt.Sprintf("---\n{apiVersion: gateway.networking.k8s.io/v1, kind: BackendTLSPolicy, metadata: {namespace: shop, name: %s}, "+
		"spec: {targetRefs: [{group: '', kind: Service, name: %s}], validation: {%s}}}\n", name, target, validation)
}

func caYAML(name string, content ...[]byte) string {
	var all []byte
	for _, each := range content {
		all = append(all, each...)
	}
	return fmt.Sprintf("---\n{apiVersion: v1, kind: ConfigMap, metadata: {namespace: shop, name: %s}, data: {ca.crt: %q}}\n", name, all)
}

// routeToYAML returns a route that leads the path /NAME to each Service.
func routeToYAML(services ...string) string {
	var rules []string
	for _, name := range services {
		rules = append(rules, forPath("/"+name)+"backendRefs: [{name: "+name+", port: 80}]")
	}
	return gatewayYAML(httpListener) + httpRouteYAML(1, "shop/site", verifiedHost, rules...)
}

// startPodWithGateway returns a pod that has loaded a Gateway and a route, so that further changes need no reload.
func startPodWithGateway(t *testing.T) *authPod {
	p := startAuthPod(t)
	p.edit = func(template *v1alpha1.HAProxyTemplateConfig) {
		withGatewayAPI(t)(template)
		template.Spec.HAProxyConfig.Template += "global\n    httpclient.ssl.verify required\n" // the default, which runLocally changes
	}
	p.deploy(routeToYAML("first") + namedServiceYAML("first"))
	return p
}

func (p *authPod) deployWithoutReload(objects string) {
	p.t.Helper()
	if p.deploy(objects) {
		p.t.Error("HAProxy reloaded")
	}
}

func (p *authPod) expectVerified(path string, status int, parts ...string) {
	p.t.Helper()
	p.expect(authCase{name: path, host: verifiedHost, path: path, status: status, has: parts})
}

func expire(c *x509.Certificate) { c.NotAfter = time.Now().Add(-time.Minute) }

func TestBackendTLS_RefusesPodsThatAreNotVerified(t *testing.T) {
	effort.SkipIfShort(t)
	ca := certificates.NewAuthority(t, "ca")
	refused := map[string]*verifiedApp{
		"other-ca":    startVerifiedApp(t, certificates.NewAuthority(t, "ca").Pair(podName, nil)),
		"other-name":  startVerifiedApp(t, ca.Pair("other.shop.internal", nil)),
		"client-host": startVerifiedApp(t, ca.Pair(verifiedHost, nil)),
		"expired":     startVerifiedApp(t, ca.Pair(podName, expire)),
		"no-tls":      startVerifiedApp(t, nil),
		"system":      startVerifiedApp(t, ca.Pair(podName, nil)),
	}
	objects := caYAML("ca", ca.PEM) + startVerifiedApp(t, ca.Pair(podName, nil)).serviceYAML("valid") + tlsPolicyYAML("valid", "valid", byConfigMap)
	names := []string{"valid"}
	for name, pod := range refused {
		validation := byConfigMap
		if name == "system" {
			validation = "hostname: " + podName + ", wellKnownCACertificates: System"
		}

		objects += pod.serviceYAML(name) + tlsPolicyYAML(name, name, validation)
		names = append(names, name)
	}

	objects += routeToYAML(names...)
	p := startPodWithGateway(t)
	check := func(t *testing.T) {
		p.expectVerified("/valid", 200, "<HTTP/1.1 "+podName+">")
		for name, pod := range refused {
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				connection := dialTCP(t, "127.0.0.1", fmt.Sprint("127.0.0.1:", p.port))
				defer connection.Close()
				got := exchange(t, connection, "GET /"+name+" HTTP/1.1", "Host: "+verifiedHost)
				if got.status != 503 || pod.requests.Load() > 0 {
					t.Errorf("got %d, and the pod has %d requests; want 503 and none", got.status, pod.requests.Load())
				}
			})
		}
	}

	p.deployWithoutReload(objects)
	t.Run("added at runtime", check)
	p.generation++
	p.deploy(objects)
	t.Run("after a reload", check)
}

func TestBackendTLS_SystemTrustsTheCAsOfTheImage(t *testing.T) {
	ca := certificates.NewAuthority(t, "ca")
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "ca.pem"), ca.PEM, 0o600); err != nil {
		t.Fatal(err)
	}

	t.Setenv("SSL_CERT_DIR", dir)
	p := startPodWithGateway(t)
	p.deployWithoutReload(routeToYAML("web") + startVerifiedApp(t, ca.Pair(podName, nil)).serviceYAML("web") +
		tlsPolicyYAML("web", "web", "hostname: "+podName+", wellKnownCACertificates: System"))
	p.expectVerified("/web", 200, podName)
}

func TestBackendTLS_RotatesWithoutReload(t *testing.T) {
	effort.SkipIfShort(t)
	old := certificates.NewAuthority(t, "old")
	next := certificates.NewAuthority(t, "next")
	pod := startVerifiedApp(t, old.Pair(podName, nil))
	objects := routeToYAML("web") + pod.serviceYAML("web") + tlsPolicyYAML("web", "web", byConfigMap)
	p := startPodWithGateway(t)
	p.generation++
	p.deploy(objects + caYAML("ca", old.PEM))
	p.expectVerified("/web", 200)

	// A response that is in progress outlives its backend and its CA. The bundle has duplicates, and needs many commands.
	open := p.connect("127.0.0.1")
	_, _ = fmt.Fprintf(open, "GET /web?slow HTTP/1.1\r\nHost: %s\r\n\r\n", verifiedHost)
	response, err := http.ReadResponse(bufio.NewReader(open), nil)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()

	p.deployWithoutReload(objects + caYAML("ca", bytes.Repeat(next.PEM, 500<<10/len(next.PEM)), old.PEM))
	p.expectVerified("/web", 200)
	close(pod.release)
	if body, err := io.ReadAll(response.Body); err != nil || !strings.Contains(string(body), podName) {
		t.Errorf("the response in progress: got %q, %v", body, err)
	}

	p.deployWithoutReload(objects + caYAML("ca", next.PEM))
	p.expectVerified("/web", 503)
	pod.certificate.Store(next.Pair(podName, nil))
	p.expectVerified("/web", 200)

	pod.certificate.Store(old.Pair(podName, nil))
	p.deployWithoutReload(objects + caYAML("ca", old.PEM))
	p.expectVerified("/web", 200)
	if err := p.Verify(); err != nil {
		t.Error(err)
	}
}

func TestBackendTLS_EachServiceAndPortHasItsOwnVerification(t *testing.T) {
	ca := certificates.NewAuthority(t, "ca")
	other := certificates.NewAuthority(t, "other")
	web := startVerifiedApp(t, ca.Pair(podName, nil))
	admin := startVerifiedApp(t, other.Pair("admin.internal", nil))
	plain := startVerifiedApp(t, nil)
	longName := strings.Repeat("l", 63)
	longHost := strings.Repeat(longName+".", 3) + longName[:61]
	long := startVerifiedApp(t, ca.Pair("long", func(c *x509.Certificate) { c.DNSNames = []string{longHost} }))

	twoPorts := strings.NewReplacer(
		"ports: [{port: 80}]", "ports: [{name: http, port: 80}, {name: admin, port: 81}, {name: h2c, port: 82, appProtocol: kubernetes.io/h2c}]",
		fmt.Sprintf("ports: [{port: %d}]", web.port),
		fmt.Sprintf("ports: [{name: http, port: %d}, {name: admin, port: %d}, {name: h2c, port: %[1]d}]", web.port, admin.port),
	).Replace(web.serviceYAML("web"))
	secret := "---\n{apiVersion: v1, kind: Secret, metadata: {namespace: shop, name: other}, data: {ca.crt: " + base64.StdEncoding.EncodeToString(other.PEM) + "}}\n"
	grpcRoute := strings.Replace(httpRouteYAML(2, "shop/calls", "grpc.x.org", toWeb), "HTTPRoute", "GRPCRoute", 1)

	p := startPodWithGateway(t)
	p.deployWithoutReload(gatewayYAML(httpListener) + twoPorts + plain.serviceYAML("plain") + long.serviceYAML(longName) + caYAML("ca", ca.PEM) + secret +
		tlsPolicyYAML("all", "web", byConfigMap) +
		tlsPolicyYAML("admin", "web:admin", "hostname: admin.internal, caCertificateRefs: [{group: '', kind: ConfigMap, name: ca}, {group: '', kind: Secret, name: other}]") +
		tlsPolicyYAML("long", longName, strings.Replace(byConfigMap, podName, longHost, 1)) +
		httpRouteYAML(1, "shop/site", verifiedHost, toWeb,
			forPath("/admin")+"backendRefs: [{name: web, port: 81}]",
			forPath("/h2c")+"backendRefs: [{name: web, port: 82}]",
			forPath("/long")+"backendRefs: [{name: "+longName+", port: 80}]",
			forPath("/split")+"backendRefs: [{name: web, port: 80}, {name: plain, port: 80}]") +
		grpcRoute + ingressYAML(1, "shop", "shop", "shop.example", rootToWeb+"}"))

	p.expectVerified("/", 200, "<HTTP/1.1 "+podName+">")
	p.expectVerified("/admin", 200, "<HTTP/1.1 admin.internal>")
	p.expectVerified("/h2c", 200, "<HTTP/2.0 "+podName+">")
	p.expectVerified("/long", 200, longHost)
	p.expect(
		authCase{name: "GRPCRoute", host: "grpc.x.org", path: "/a.B/C", send: []string{"Content-Type: application/grpc"}, status: 200, has: []string{"<HTTP/2.0 " + podName + ">"}},
		authCase{name: "an Ingress uses no policy", path: "/", status: 400})

	before := web.requests.Load()
	for range 40 {
		p.expectVerified("/split", 200)
	}
	if web.requests.Load() == before || plain.requests.Load() == 0 {
		t.Errorf("the weighted Services got %d and %d requests, want some for both", web.requests.Load()-before, plain.requests.Load())
	}
}

func TestBackendTLS_NeverFallsBackToPlaintext(t *testing.T) {
	effort.SkipIfShort(t)
	ca := certificates.NewAuthority(t, "ca")
	pod := startVerifiedApp(t, nil)
	base := routeToYAML("web") + pod.serviceYAML("web")
	valid := caYAML("ca", ca.PEM)
	policy := tlsPolicyYAML("web", "web", byConfigMap)
	p := startPodWithGateway(t)
	for name, objects := range map[string]string{
		"missing CA":          policy,
		"invalid CA":          policy + caYAML("ca", []byte("text")),
		"held CA":             policy + valid + heldMarker + caYAML("ca", certificates.NewAuthority(t, "next").PEM),
		"held creation":       valid + heldMarker + policy,
		"held edit":           valid + policy + heldMarker + tlsPolicyYAML("web", "other", byConfigMap),
		"mistyped port":       valid + tlsPolicyYAML("web", "web:htps", byConfigMap),
		"unknown field":       valid + tlsPolicyYAML("web", "web", byConfigMap+", pinnedKeys: [a]"),
		"other name":          valid + tlsPolicyYAML("web", "web", byConfigMap+", subjectAltNames: [{type: URI, uri: 'spiffe://a/b'}]"),
		"keyword in hostname": valid + tlsPolicyYAML("web", "web", strings.Replace(byConfigMap, podName, "'a) verify none sni str(a'", 1)),
	} {
		p.deployWithoutReload(base + objects)
		p.expect(authCase{name: name, host: verifiedHost, path: "/web", status: 500})
	}
	if got := pod.requests.Load(); got > 0 {
		t.Errorf("the pod got %d requests in plaintext", got)
	}

	waiver := "{annotations: {haproxy-haptic.org/ignore-policies: BackendTLSPolicy/web}, namespace: shop, name: web}, spec"
	p.deployWithoutReload(strings.Replace(base, "{namespace: shop, name: web}, spec", waiver, 1) + valid + policy)
	p.expectVerified("/web", 200, "plaintext")
}

// withTrailingField returns a certificate that Go parses, but OpenSSL does not.
func withTrailingField(t *testing.T, certificate []byte) []byte {
	block, _ := pem.Decode(certificate)
	var fields []asn1.RawValue
	if _, err := asn1.Unmarshal(block.Bytes, &fields); err != nil {
		t.Fatal(err)
	}

	block.Bytes, _ = asn1.Marshal(append(fields, asn1.NullRawValue)) // raw values always encode
	return pem.EncodeToMemory(block)
}

func TestBackendTLS_CAThatHAProxyRejectsClosesOnlyItsRoutes(t *testing.T) {
	const rejectedCAs = 60 // more than HAProxy reports in one run
	names := []string{"valid"}
	objects := namedServiceYAML("valid") + tlsPolicyYAML("valid", "valid", byConfigMap) + caYAML("ca", certificates.NewAuthority(t, "ca").PEM)
	for i := range rejectedCAs {
		name := fmt.Sprint("bad", i)
		names = append(names, name)
		objects += namedServiceYAML(name) + tlsPolicyYAML(name, name, strings.Replace(byConfigMap, "name: ca", "name: "+name, 1)) +
			caYAML(name, withTrailingField(t, certificates.NewAuthority(t, name).PEM))
	}

	template := loadStreamedLibrary(t)
	withGatewayAPI(t)(template)
	snapshot := readObjects(t, []byte(objects+routeToYAML(names...)), template)
	renderer := mustCompile(t, template)
	checker := check.New(requires.HAProxy(t), "")
	verdict, err := checker.Check(t.Context(), mustRender(t, renderer, snapshot, render.Options{}).Output, check.NewOutput)
	if err != nil || len(verdict.Rejected) != rejectedCAs {
		t.Fatalf("%d files are rejected, want %d: %v, %s", len(verdict.Rejected), rejectedCAs, err, verdict.Message)
	}

	renderer.Reject(verdict.Rejected)
	out := mustRender(t, renderer, snapshot, render.Options{})
	rendertest.CheckWithHAProxy(t, out.Output)
	if got := strings.Count(string(out.Configuration), "\nbackend shop_"); got != 1 || !strings.Contains(fmt.Sprint(out.Problems), "HAProxy rejects") {
		t.Errorf("got %d backends, want only the valid one; problems: %v", got, out.Problems)
	}
}

func TestBackendTLS_LimitsTheCAsOfANamespace(t *testing.T) {
	var objects string
	names := []string{"a", "b", "c", "d"}
	for _, name := range names {
		ca := certificates.NewAuthority(t, name).PEM
		source := strings.Replace(name, "d", "a", 1) // a file counts once
		objects += namedServiceYAML(name) + caYAML(name, bytes.Repeat(ca, 400<<10/len(ca))) +
			tlsPolicyYAML(name, name, strings.Replace(byConfigMap, "name: ca", "name: "+source, 1))
	}

	problems := fmt.Sprint(renderEdited(t, withGatewayAPI(t), objects+routeToYAML(names...)).Problems)
	if strings.Count(problems, "cannot be enforced") != 1 || !strings.Contains(problems, "BackendTLSPolicy shop/c cannot be enforced") {
		t.Errorf("want a problem only for the third CA, got %s", problems)
	}
}

func TestBackendTLS_AccessLogSaysWhyAHandshakeFailed(t *testing.T) {
	effort.SkipIfShort(t)
	ca := certificates.NewAuthority(t, "ca")
	socket, next := listenForLog(t)
	out := renderEdited(t, withGatewayAPI(t), routeToYAML("ca", "name", "expired", "no-tls", "plain")+caYAML("ca", ca.PEM)+
		startVerifiedApp(t, certificates.NewAuthority(t, "other").Pair(podName, nil)).serviceYAML("ca")+tlsPolicyYAML("ca", "ca", byConfigMap)+
		startVerifiedApp(t, ca.Pair("other.internal", nil)).serviceYAML("name")+tlsPolicyYAML("name", "name", byConfigMap)+
		startVerifiedApp(t, ca.Pair(podName, expire)).serviceYAML("expired")+tlsPolicyYAML("expired", "expired", byConfigMap)+
		startVerifiedApp(t, nil).serviceYAML("no-tls")+tlsPolicyYAML("no-tls", "no-tls", byConfigMap)+
		startVerifiedApp(t, nil).serviceYAML("plain"))
	rendertest.CheckWithHAProxy(t, out.Output)
	p := startProxy(t, out.Output, strings.ReplaceAll(string(out.Configuration), "log stdout len", "log "+socket+" len"))

	for path, want := range map[string]string{
		"/ca": "SSL_HANDSHAKE", "/expired": "SSL_HANDSHAKE", "/no-tls": "SSL_HANDSHAKE", "/name": "SSL_MISMATCH_SNI", "/plain": "-",
	} {
		p.get(t, "http://"+verifiedHost+path)
		if line := next(); !strings.Contains(line, `backend_error="`+want+`"`) {
			t.Errorf("%s: got %s, want the error %s", path, line, want)
		}
	}
}

func TestBackendTLS_LosingVerificationIsAWeakening(t *testing.T) {
	route := httpRouteYAML(1, "shop/site", verifiedHost, toWeb)
	split := httpRouteYAML(1, "shop/site", verifiedHost, "backendRefs: [{name: next, port: 80}, {name: web, port: 80}]")
	policy := tlsPolicyYAML("web", "web", byConfigMap)
	verified := policy + caYAML("ca", certificates.NewAuthority(t, "ca").PEM)
	rotated := policy + caYAML("ca", certificates.NewAuthority(t, "next").PEM)
	renamed := strings.Replace(verified, podName, "other.internal", 1)
	const lost, changed = ": httproute:site BackendVerificationRemoved", ": httproute:site BackendVerificationChanged"

	renderStep := gatewayRenderer(t)
	for name, tc := range map[string]struct {
		steps []string
		want  string
	}{
		"added and rotated":           {[]string{route, route + verified, route + rotated, ""}, "step 2" + changed},
		"other hostname":              {[]string{route + verified, route + renamed}, "step 1" + changed},
		"returns with another CA":     {[]string{route + verified, "", route + rotated}, "step 2" + changed},
		"moved to a verified Service": {[]string{route + verified, strings.ReplaceAll(route+rotated, "name: web", "name: next")}, ""},
		"CA returns":                  {[]string{route + verified, route + policy, route + verified}, ""},
		"deleted":                     {[]string{route + verified, route}, "step 1" + lost},
		"deleted after its CA":        {[]string{route + verified, route + policy, route}, "step 2" + lost},
		"replaced by an Ingress":      {[]string{route + verified, accessYAML("site", verifiedHost, "/", "proxy-body-size: 1m") + verified}, "step 1" + lost},
		"weighted and rotated":        {[]string{split, split + verified, split + policy, split + rotated}, "step 3" + changed},
		"weighted and deleted":        {[]string{split + verified, split}, "step 1" + lost},
		"weighted, after its CA":      {[]string{split + verified, split + policy, split}, "step 2" + lost},
		"second Service":              {[]string{route + verified, split + verified}, "step 1" + lost},
	} {
		var outputs []rows.Maps
		for _, objects := range tc.steps {
			outputs = append(outputs, renderStep(objects).Plan.Maps)
		}
		if got := strings.Join(weakeningsOf(outputs, true), "; "); got != tc.want {
			t.Errorf("%s: got %q, want %q", name, got, tc.want)
		}
	}

	out := renderStep(split + verified)
	for _, r := range loadView(t, out).Entries(liveAfter(out, out))[0].Status.Routes {
		if want := r.Service == "web:80"; r.BackendVerified != want {
			t.Errorf("%s: backendVerified = %t, want %t", r.Service, r.BackendVerified, want)
		}
	}
}

// A tenant chooses the hostname. If it were taken for the name of a file, the changes of all tenants would need a slower check.
func TestBackendTLS_HostnameNamesNoFile(t *testing.T) {
	ca := caYAML("ca", certificates.NewAuthority(t, "ca").PEM)
	policy := tlsPolicyYAML("web", "web", strings.Replace(byConfigMap, podName, "hosts.map", 1))
	objects := routeToYAML("web") + namedServiceYAML("web") + ca + policy

	before := renderEdited(t, withGatewayAPI(t), objects)
	after := renderEdited(t, withGatewayAPI(t), objects+httpRouteYAML(2, "shop/other", "b.x.org", toWeb))
	if !inherit.Validation(before.Plan, before.Configuration, after.Plan, after.Configuration) {
		t.Error("a new host needs haproxy -c")
	}
}
