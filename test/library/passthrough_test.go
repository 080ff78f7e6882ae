package library

import (
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/internal/routes/rows"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/certificates"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/freeport"
	"github.com/holdfast-project/holdfast/test/framework/rendertest"
)

const (
	passthroughOn = "gatewayAPI.passthrough: true"
	toPod         = "backendRefs: [{name: pod, port: 80}]"

	// These are results of passthroughPod.reach. The others are the names of pods.
	dropped   = "dropped"
	decrypted = "proxy"
)

// tlsListenerFor returns a listener that passes a hostname through, and admits all namespaces.
func tlsListenerFor(hostname string) string {
	return fmt.Sprintf("{name: 'tls%[1]s', hostname: '%[1]s', protocol: TLS, port: 443, tls: {mode: Passthrough}, allowedRoutes: {namespaces: {from: All}}}", hostname)
}

// tlsRouteYAML is like httpRouteYAML.
func tlsRouteYAML(day int, id, hostname, rule string) string {
	return strings.Replace(httpRouteYAML(day, id, hostname, rule), "HTTPRoute", "TLSRoute", 1)
}

// startTLSApp starts an application whose certificate has a name, and returns its Service. id is namespace/name.
func startTLSApp(t *testing.T, id string) string {
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		for _, client := range r.TLS.PeerCertificates {
			_, _ = fmt.Fprint(w, client.Subject.CommonName)
		}
	}))
	namespace, name, _ := strings.Cut(id, "/")
	pair := certificates.NewAuthority(t, "pods").Pair(name, nil)
	server.TLS = &tls.Config{Certificates: []tls.Certificate{*pair}, ClientAuth: tls.RequestClientCert}
	server.Config.ErrorLog = log.New(io.Discard, "", 0) // clients leave during the handshake
	server.StartTLS()
	t.Cleanup(server.Close)
	return strings.ReplaceAll(loginYAML(namespace, portOf(t, server)), "login", name)
}

// passthroughPod has the setting, the Ingress for shop.example, and the Service shop/pod that ends TLS.
type passthroughPod struct {
	*authPod
	httpsPort int
	base      string
	// edits are pairs of old and new text in the built-in template.
	edits []string
	// header is sent before each ClientHello.
	header string
}

func startPassthroughPod(t *testing.T, settings ...string) *passthroughPod {
	t.Helper()
	p := &passthroughPod{authPod: startAuthPod(t), httpsPort: freeport.Reserve(t)}
	p.base = startApp(t, func(w http.ResponseWriter, r *http.Request) { _, _ = fmt.Fprint(w, r.Header.Get("X-Forwarded-For")) }) + startTLSApp(t, "shop/pod")
	enable := withGatewayAPI(t, append(settings, passthroughOn, "tls.defaultCertificate: {name: tls}", fmt.Sprint("listeners.httpsPort: ", p.httpsPort))...)
	p.edit = func(template *v1alpha1.HAProxyTemplateConfig) {
		enable(template)
		editStreams(template, p.edits...)
		template.Spec.HAProxyConfig.Template = strings.NewReplacer(p.edits...).Replace(template.Spec.HAProxyConfig.Template)
	}
	return p
}

func (p *passthroughPod) render(objects string) *render.RenderedOutput {
	return p.authPod.render(p.base+objects, edgeSecret(p.t, "tls", decrypted, "*.x.org"), passwordSecret("users", "auth", "ann:"+apr1Hash))
}

func (p *passthroughPod) deploy(objects string) (reloaded bool) {
	return p.Deploy(p.render(objects).Output)
}

func (p *passthroughPod) dial(source string) net.Conn {
	connection := dialTCP(p.t, source, fmt.Sprint("127.0.0.1:", p.httpsPort))
	p.t.Cleanup(func() { _ = connection.Close() })
	_ = connection.SetDeadline(time.Now().Add(time.Minute))
	_, _ = io.WriteString(connection, p.header)
	return connection
}

// reach connects from a source address, and returns the name in the server's certificate, or dropped.
func (p *passthroughPod) reach(source, serverName string, identities ...tls.Certificate) (string, *tls.Conn) {
	p.t.Helper()
	connection := tls.Client(p.dial(source), &tls.Config{ServerName: serverName, Certificates: identities, InsecureSkipVerify: true})
	if err := connection.HandshakeContext(p.t.Context()); errors.Is(err, os.ErrDeadlineExceeded) {
		p.t.Fatalf("%s: %v", serverName, err)
	} else if err != nil {
		return dropped, connection
	}
	return connection.ConnectionState().PeerCertificates[0].Subject.CommonName, connection
}

// expectPeers takes the result of reach for each server name.
func (p *passthroughPod) expectPeers(source string, want map[string]string) {
	p.t.Helper()
	got := map[string]string{}
	for name := range want {
		peer, connection := p.reach(source, name)
		got[name] = peer
		_ = connection.Close()
	}
	if diff := cmp.Diff(want, got); diff != "" {
		p.t.Errorf("connections from %q (-want +got):\n%s", source, diff)
	}
}

func getOver(t *testing.T, connection net.Conn, host string) reply {
	t.Helper()
	return exchange(t, connection, "GET / HTTP/1.1", "Host: "+host)
}

func TestPassthrough_MatchesGoldenFiles(t *testing.T) {
	objects := gatewayYAML(tlsListenerFor("*.x.org")) + tlsRouteYAML(1, "shop/db", "db.x.org", toWeb) + namedServiceYAML("web")
	out := renderEdited(t, withGatewayAPI(t, passthroughOn, "tls.defaultCertificate: {name: tls}"), objects, edgeSecret(t, "tls", decrypted))
	_, streams, _ := strings.Cut(string(out.Configuration), "\nlog-profile stream-traffic\n")
	streams, _, _ = strings.Cut(streams, "\n# This profile comes last")
	files := map[string][]byte{"streams.cfg": []byte("log-profile stream-traffic\n" + streams)}
	for _, a := range out.Artifacts {
		if a.RuntimePath == rows.ListenersMap || a.RuntimePath == rows.TablesMap {
			files[a.RuntimePath] = a.Content
		}
	}
	rendertest.CheckGolden(t, "passthrough", files)
	rendertest.CheckWithHAProxy(t, out.Output)
}

func TestPassthrough_ChoosesByServerName(t *testing.T) {
	p := startPassthroughPod(t)
	p.base += startTLSApp(t, "shop/second") + startTLSApp(t, "blog/stranger")
	p.deploy(gatewayYAML(httpListener, httpsListener))

	const toSecond, toStranger = "backendRefs: [{name: second, port: 80}]", "backendRefs: [{name: stranger, port: 80}]"
	objects := gatewayYAML(httpListener, httpsListener, tlsListenerFor("*.x.org"), tlsListenerFor("*.example"), listenerFor("www.x.org", "tls")) +
		tlsRouteYAML(1, "shop/wildcard", "*.db.x.org", toSecond) +
		tlsRouteYAML(2, "shop/exact", "a.db.x.org", toPod) +
		tlsRouteYAML(3, "shop/newer", "a.db.x.org", toSecond) +
		tlsRouteYAML(3, "shop/weights", "weights.x.org", "backendRefs: [{name: pod, port: 80, weight: 0}, {name: second, port: 80}]") +
		tlsRouteYAML(3, "shop/absent", "absent.x.org", "backendRefs: [{name: absent, port: 80}]") +
		httpRouteYAML(3, "shop/www", "www.x.org", toWeb) +
		httpRouteYAML(3, "shop/plain", "plain.w.x.org", toWeb) +
		tlsRouteYAML(4, "blog/taken", "a.db.x.org", toStranger) +
		tlsRouteYAML(4, "blog/ingress", "shop.example", toStranger) +
		tlsRouteYAML(4, "blog/wildcard", "*.w.x.org", toStranger)
	if p.deploy(objects) {
		t.Error("HAProxy reloaded for new listeners and routes")
	}

	p.expectPeers("", map[string]string{
		"a.db.x.org":    "pod",
		"A.DB.x.org":    "pod",
		"b.c.db.x.org":  "second",
		"weights.x.org": "second",
		"free.w.x.org":  "stranger",
		"plain.w.x.org": dropped, // its owner has no TLSRoute
		"absent.x.org":  dropped,
		"unknown.x.org": dropped,
		"www.x.org":     decrypted,
		"shop.example":  decrypted,
		"other.org":     decrypted,
		"":              decrypted,
	})

	_, connection := p.reach("", "a.db.x.org", *certificates.NewAuthority(t, "clients").Pair("ann", nil))
	if got := getOver(t, connection, "a.db.x.org"); got.body != "ann" {
		t.Errorf("the pod saw the client certificate %q, want ann", got.body)
	}

	for _, serverName := range []string{"www.x.org", "shop.example", ""} {
		_, connection := p.reach("", serverName)
		if got := getOver(t, connection, "a.db.x.org"); got.status != http.StatusMisdirectedRequest {
			t.Errorf("a request on a connection to %q got %d, want 421", serverName, got.status)
		}
	}
	p.expect(authCase{name: "port 80", host: "a.db.x.org", path: "/", status: 404})
}

func TestPassthrough_DropsUnknownNames(t *testing.T) {
	const exclusive = "gatewayAPI.exclusive: true"
	hostless := ingressYAML(2, "shop", "all", "", rootToWeb+"}")
	for _, tc := range effort.Sample([]struct {
		name, setting, objects    string
		belowListener, noListener string
	}{
		{"with Ingresses", "gatewayAPI.exclusive: false", gatewayYAML(tlsListenerFor("*.x.org")), dropped, decrypted},
		{"with an Ingress for all hosts", "tenants.hostlessNamespaces: [shop]", gatewayYAML(tlsListenerFor("*.x.org")) + hostless, decrypted, decrypted},
		{"exclusive", exclusive, gatewayYAML(tlsListenerFor("*.x.org")), dropped, dropped},
		{"exclusive with HTTPS", exclusive, gatewayYAML(tlsListenerFor("*.x.org"), listenerFor("www.x.org", "tls")), dropped, decrypted},
	}) {
		t.Run(tc.name, func(t *testing.T) {
			p := startPassthroughPod(t, tc.setting)
			p.deploy(tc.objects + tlsRouteYAML(1, "shop/db", "db.x.org", toPod))
			p.expectPeers("", map[string]string{"db.x.org": "pod", "unknown.x.org": tc.belowListener, "other.org": tc.noListener})
		})
	}
}

func TestPassthrough_Protections(t *testing.T) {
	const office = "127.0.0.2"
	route := func(name string, annotations ...string) string {
		return withAnnotations(tlsRouteYAML(1, "shop/"+name, name+".x.org", toPod), annotations...)
	}
	p := startPassthroughPod(t, "tenants.externalNames: {namespaces: [shop]}", "listeners.trustedProxies: [127.0.0.1]")
	p.deploy(gatewayYAML(tlsListenerFor("*.x.org")) +
		withAnnotations(ingressYAML(2, "shop", "office", "office.example", rootToWeb+"}"), "allowlist-source-range: "+office) +
		route("open", "proxy-body-size: 1m", "rewrite-target: /x", "backend-protocol: HTTPS") +
		route("allow", "allowlist-source-range: "+office, "satisfy: any") +
		route("deny", "denylist-source-range: "+office) +
		route("typo", "allowlist-source-range: office") +
		route("password", "auth-type: basic", "auth-secret: users") +
		route("client", "auth-tls-secret: shop/ca") +
		route("snippet", "configuration-snippet: 'deny all;'") +
		route("single", "limit-connections: '1'") +
		route("slow", "limit-rpm: '1'", "limit-burst-multiplier: '1'") +
		route("held") +
		tlsRouteYAML(1, "shop/filter", "filter.x.org", "filters: [{type: Future}], "+toPod) +
		tlsRouteYAML(1, "shop/external", "external.x.org", "backendRefs: [{name: external, port: 80}]") +
		"---\n{apiVersion: v1, kind: Service, metadata: {namespace: shop, name: external}, spec: {type: ExternalName, externalName: a.example}}\n" +
		heldMarker + route("held", "auth-url: 'http://login'"))

	p.expectPeers("127.0.0.1", map[string]string{"open.x.org": "pod", "allow.x.org": dropped, "deny.x.org": "pod"})
	p.expectPeers(office, map[string]string{"open.x.org": "pod", "allow.x.org": "pod", "deny.x.org": dropped})
	for _, name := range strings.Fields("typo password client snippet held filter external") {
		p.expectPeers(office, map[string]string{name + ".x.org": dropped})
	}

	for name, admitted := range map[string]int{"single.x.org": 1, "slow.x.org": 2} {
		for range admitted {
			if peer, _ := p.reach(office, name); peer != "pod" {
				t.Errorf("%s: a connection within the limit reached %q", name, peer)
			}
		}
		p.expectPeers(office, map[string]string{name: dropped})
		p.expectPeers("127.0.0.3", map[string]string{name: "pod"})
	}

	// A host that passes through lifts no other host's allow list.
	for source, want := range map[string]int{"127.0.0.3": http.StatusForbidden, office: http.StatusOK} {
		_, connection := p.reach(source, "office.example")
		if got := getOver(t, connection, "office.example"); got.status != want {
			t.Errorf("a request from %s got %d, want %d", source, got.status, want)
		}
	}
}

func TestPassthrough_Defaults(t *testing.T) {
	const office = "127.0.0.2"
	objects := gatewayYAML(tlsListenerFor("*.x.org")) + tlsRouteYAML(1, "shop/db", "db.x.org", toPod) + tlsRouteYAML(1, "shop/exempt", "exempt.x.org", toPod) +
		withAnnotations(tlsRouteYAML(1, "shop/own", "own.x.org", toPod), "enable-global-auth: 'false'", "allowlist-source-range: 127.0.0.0/8")
	const password = "auth-type: basic, auth-secret: shop/users"
	for _, tc := range effort.Sample([]struct {
		name, defaults string
		// These are the results for db and for own.
		outside, inside [2]string
	}{
		{"allow list", "annotations: {allowlist-source-range: " + office + ", proxy-body-size: 1m, affinity: cookie}", [2]string{dropped, "pod"}, [2]string{"pod", "pod"}},
		{"locked allow list", "annotations: {allowlist-source-range: " + office + "}, locked: [allowlist-source-range]", [2]string{dropped, dropped}, [2]string{"pod", "pod"}},
		{"deny list", "annotations: {denylist-source-range: 127.0.0.1}", [2]string{dropped, dropped}, [2]string{"pod", "pod"}},
		{"password", "annotations: {" + password + "}", [2]string{dropped, "pod"}, [2]string{dropped, "pod"}},
		{"locked password", "annotations: {" + password + "}, locked: [auth-secret]", [2]string{dropped, dropped}, [2]string{dropped, dropped}},
	}) {
		t.Run(tc.name, func(t *testing.T) {
			p := startPassthroughPod(t, "defaults: {exemptPaths: [exempt.x.org/], "+tc.defaults+"}")
			p.deploy(objects)
			p.expectPeers("127.0.0.1", map[string]string{"db.x.org": tc.outside[0], "own.x.org": tc.outside[1], "exempt.x.org": "pod"})
			p.expectPeers(office, map[string]string{"db.x.org": tc.inside[0], "own.x.org": tc.inside[1]})
		})
	}
}

func TestPassthrough_KeepsClientAddress(t *testing.T) {
	for _, tc := range effort.Sample([]struct{ name, setting, header, client string }{
		{"direct", "listeners.proxyProtocol: false", "", "127.0.0.2"},
		{"PROXY protocol", "listeners.proxyProtocol: true", "PROXY TCP4 192.0.2.7 192.0.2.1 50000 443\r\n", "192.0.2.7"},
		{"PROXY protocol with IPv6", "listeners.proxyProtocol: true", "PROXY TCP6 2001:db8::7 2001:db8::1 50000 443\r\n", "2001:db8::7"},
	}) {
		t.Run(tc.name, func(t *testing.T) {
			p := startPassthroughPod(t, tc.setting)
			p.header = tc.header
			p.deploy(gatewayYAML(tlsListenerFor("*.x.org")) +
				annotate(tlsRouteYAML(1, "shop/allow", "allow.x.org", toPod), "allowlist-source-range: '"+tc.client+"'") +
				annotate(tlsRouteYAML(1, "shop/deny", "deny.x.org", toPod), "denylist-source-range: '"+tc.client+"'"))

			p.expectPeers("127.0.0.2", map[string]string{"allow.x.org": "pod", "deny.x.org": dropped})
			_, connection := p.reach("127.0.0.2", "shop.example")
			if got := getOver(t, connection, "shop.example"); got.body != tc.client {
				t.Errorf("the application of a decrypted host saw the client %q, want %s", got.body, tc.client)
			}
		})
	}
}

func TestPassthrough_ConnectionsSurviveChanges(t *testing.T) {
	p := startPassthroughPod(t)
	passing := gatewayYAML(tlsListenerFor("db.x.org")) + tlsRouteYAML(1, "shop/db", "db.x.org", toPod)
	p.deploy(passing)
	_, toPod := p.reach("", "db.x.org")
	_, toProxy := p.reach("", "shop.example")
	expectOpen := func(after string) {
		t.Helper()
		if got := getOver(t, toPod, "db.x.org"); got.status != http.StatusOK {
			t.Errorf("after %s: got %d", after, got.status)
		}
	}
	getOver(t, toProxy, "shop.example")

	if p.deploy(gatewayYAML(httpsListener) + httpRouteYAML(1, "shop/db", "db.x.org", toWeb)) {
		t.Error("HAProxy reloaded to decrypt the host")
	}
	p.expectPeers("", map[string]string{"db.x.org": decrypted})
	expectOpen("deleting the route")

	if p.deploy(passing) {
		t.Error("HAProxy reloaded to pass the host through again")
	}
	p.expectPeers("", map[string]string{"db.x.org": "pod"})

	p.generation++
	if !p.deploy(passing) {
		t.Fatal("HAProxy did not reload")
	}
	expectOpen("a reload")
	if got := getOver(t, toProxy, "shop.example"); got.status != http.StatusOK {
		t.Errorf("a decrypted connection got %d after a reload", got.status)
	}
	p.expectPeers("", map[string]string{"db.x.org": "pod", "shop.example": decrypted})
}

func TestPassthrough_LogsAndCountsConnections(t *testing.T) {
	metered := newMeteredPod(t)
	metered.startAgent()
	socket, next := listenForLog(t)
	objects := gatewayYAML(tlsListenerFor("*.x.org")) + startApp(t, respondOK) + startTLSApp(t, "shop/pod") + loginYAML("shop", freeport.Reserve(t)) +
		tlsRouteYAML(1, "shop/db", "db.x.org", toPod) +
		tlsRouteYAML(1, "shop/down", "down.x.org", "backendRefs: [{name: login, port: 80}]") +
		tlsRouteYAML(1, "shop/absent", "absent.x.org", "backendRefs: [{name: absent, port: 80}]") +
		annotate(tlsRouteYAML(1, "shop/office", "office.x.org", toPod), fromOffice)
	edit := withGatewayAPI(t, passthroughOn, "tls.defaultCertificate: {name: tls}", "accessLog.format: json")
	p := &passthroughPod{authPod: &authPod{t: t}, httpsPort: freeport.Reserve(t)}
	metered.startWorker(renderEdited(t, edit, objects, edgeSecret(t, "tls", decrypted)),
		"log stdout len", "log "+socket+" len", "0.0.0.0:8443,:::8443", fmt.Sprint("127.0.0.1:", p.httpsPort), "retries 10", "retries 0")

	for _, want := range []struct {
		Host, Ingress, Protocol string
		Status                  int
	}{
		{"db.x.org", "tlsroute:db", "TLS", 101},
		{"office.x.org", "tlsroute:office", "TLS", 403},
		{"absent.x.org", "tlsroute:absent", "TLS", 500},
		{"down.x.org", "tlsroute:down", "TLS", 503},
		{"shop.example", "shop", "HTTP/1.1", 200},
		{`a"b.x.org`, "-", "TLS", 404},
	} {
		peer, connection := p.reach("", want.Host)
		if peer == decrypted {
			getOver(t, connection, want.Host)
		}
		_ = connection.Close()

		line := next()
		// The canary counts a connection as refused if a rule has ended it.
		if isRefused := peer == dropped && want.Status != 503; isRefused != strings.Contains(line, `"state":"PR"`) {
			t.Errorf("logged %s, want the state PR: %t", line, isRefused)
		}

		got := want
		if err := json.Unmarshal([]byte(line), &got); err != nil || got != want || !strings.Contains(line, `"client":"127.0.0.1"`) {
			t.Errorf("logged %s (%v), want %+v", line, err, want)
		}
	}

	metered.awaitCounts(map[string]int{
		"tlsroute:db,shop,pod,1xx": 1, "tlsroute:office,shop,pod,4xx": 1, "tlsroute:absent,shop,,5xx": 1, "tlsroute:down,shop,login,5xx": 1,
		"shop,shop,web,2xx": 1, ",,,4xx": 1,
	})
}

func TestView_DescribesTLSRoutes(t *testing.T) {
	objects := gatewayYAML(tlsListenerFor("*.x.org")) + namedServiceYAML("web") +
		tlsRouteYAML(1, "shop/open", "open.x.org", toWeb) +
		annotate(tlsRouteYAML(1, "shop/office", "office.x.org", toWeb), fromOffice) +
		annotate(tlsRouteYAML(1, "shop/login", "login.x.org", toWeb), "auth-url: 'http://login'") +
		annotate(tlsRouteYAML(1, "shop/size", "size.x.org", toWeb), "proxy-body-size: 1m")
	edit := withGatewayAPI(t, passthroughOn, "tls.defaultCertificate: {name: tls}", "listeners.trustedProxies: [0.0.0.0/0]")
	out := renderEdited(t, edit, objects, edgeSecret(t, "tls", "*.x.org"))

	var got []string
	for _, e := range loadView(t, out).Entries(liveAfter(out, out)) {
		r := e.Status.Routes[0]
		got = append(got, strings.Join(strings.Fields(fmt.Sprintln(e.Object.RowName(), e.Status.State, e.Status.Access, e.Status.Reason, r.Action, r.Service)), " "))
		if r.Certificate != nil || e.Status.CertificateNotAfter != nil {
			t.Errorf("%s has a certificate", e.Object)
		}
	}

	want := []string{
		"tlsroute:login Closed None AnnotationUnsupported Close",
		"tlsroute:office Served Restricted Passthrough web:80",
		"tlsroute:open Served Public Passthrough web:80",
		"tlsroute:size Degraded Public AnnotationNotApplied Passthrough web:80",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("views (-want +got):\n%s", diff)
	}
}

func TestWeakenings_Passthrough(t *testing.T) {
	listener := gatewayYAML(httpListener, tlsListenerFor("db.x.org"))
	route := tlsRouteYAML(1, "shop/db", "db.x.org", toWeb)
	ingress := ingressYAML(2, "shop", "site", "db.x.org", rootToWeb+"}")
	decrypting := gatewayYAML(httpsListener) + httpRouteYAML(1, "shop/site", "db.x.org", toWeb)
	for _, tc := range []struct {
		name        string
		steps, want []string
	}{
		{"added and deleted", []string{listener, listener + route, listener}, nil},
		{"renamed", []string{listener + route, listener + tlsRouteYAML(2, "shop/next", "db.x.org", toWeb)}, nil},
		{"no longer decrypted", []string{decrypting, listener + route}, nil},
		{"decrypted", []string{listener + route, decrypting}, []string{"step 1: tlsroute:db PassthroughRemoved"}},
		{"replaced by an Ingress later", []string{listener + route, listener, listener + ingress}, []string{"step 2: tlsroute:db PassthroughRemoved"}},
		{"allow list removed", []string{listener + annotate(route, fromOffice), listener + route}, []string{"step 1: tlsroute:db SourcesWidened"}},
	} {
		var outputs []rows.Maps
		for _, objects := range tc.steps {
			outputs = append(outputs, renderEdited(t, withGatewayAPI(t, passthroughOn), namedServiceYAML("web")+objects).Plan.Maps)
		}
		if diff := cmp.Diff(tc.want, weakeningsOf(outputs, true)); diff != "" {
			t.Errorf("%s (-want +got):\n%s", tc.name, diff)
		}
	}
}
