package library

import (
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/agenttest"
	"github.com/holdfast-project/holdfast/test/framework/echo"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/freeport"
	"github.com/holdfast-project/holdfast/test/framework/polling"
	"github.com/holdfast-project/holdfast/test/framework/rendertest"
	"github.com/holdfast-project/holdfast/test/framework/requires"
)

// protocolPod is a real agent and HAProxy that serve the built-in template. For each protocol of
// applications, it has the hosts "plain-PROTOCOL.example" and "settings-PROTOCOL.example". The hosts of the protocol
// "grpcs" lead to the HTTPS application.
type protocolPod struct {
	*agenttest.Agent
	// settings are passed to rendertest.SetSettings.
	settings            []string
	t                   *testing.T
	httpPort, httpsPort int
	certificate         *unstructured.Unstructured
	// app is the name of the current applications, and objects route to them.
	app, objects string
	// edits are pairs of old and new text in the built-in template.
	edits   []string
	reloads int
	// defaults are the entries for withDefaults.
	defaults string
}

var appProtocols = []echo.Protocol{echo.HTTP, echo.HTTPS, echo.H2C, echo.GRPC}

var routeAnnotations = map[string][]string{
	"plain":    nil,
	"settings": {"proxy-read-timeout: '3600'", "allowlist-source-range: 127.0.0.1", "enable-cors: 'true'", "proxy-body-size: 1m"},
}

// withAnnotations adds annotations of ingress-nginx, given as YAML entries, to the first object.
func withAnnotations(objects string, annotations ...string) string {
	entries := ""
	for _, annotation := range annotations {
		entries += "nginx.ingress.kubernetes.io/" + annotation + ", "
	}
	return strings.Replace(objects, "metadata: {", "metadata: {annotations: {"+entries+"}, ", 1)
}

func startAgent(t *testing.T) *agenttest.Agent {
	t.Helper()
	return agenttest.Start(t, requires.HAProxy(t))
}

// runLocally moves the built-in template's listeners to a loopback port and to sockets in runDir. A new generation forces a
// reload. edits are pairs of old and new text.
func runLocally(template *v1alpha1.HAProxyTemplateConfig, runDir string, httpPort, generation int, edits ...string) {
	rendertest.SetSettings(template, `listeners.addresses: ["127.0.0.1"]`)
	rendertest.SetSettings(template, fmt.Sprint(`listeners.httpPort: `, httpPort))
	text := strings.NewReplacer(slices.Concat(edits, []string{"/var/lib/holdfast/run", runDir})...).Replace(template.Spec.HAProxyConfig.Template)
	editStreams(template, edits...)
	text = regexp.MustCompile(`"{{ . }}:(840\d)" v6only`).ReplaceAllString(text, "unix@"+runDir+"/$1")
	template.Spec.HAProxyConfig.Template = strings.Replace(text, "global\n", fmt.Sprintf("global\n    httpclient.ssl.verify none\n    node n%d\n", generation), 1)
}

func startProtocolPod(t *testing.T, edits ...string) *protocolPod {
	t.Helper()
	certificate, key := rendertest.KeyPair(t, "*.example")
	p := &protocolPod{t: t, edits: edits, certificate: rendertest.TLSSecret("edge", "tls", certificate, key)}
	p.Agent = startAgent(t)
	p.startApps("first")
	p.httpPort = freeport.Reserve(t)
	p.httpsPort = freeport.Reserve(t)
	p.deploy()
	return p
}

func (p *protocolPod) startApps(name string) {
	p.app = name
	p.objects = ""
	for _, protocol := range appProtocols {
		port := echo.Start(p.t, protocol, "127.0.0.1:0", name)
		for route, annotations := range routeAnnotations {
			rename := strings.NewReplacer("shop", fmt.Sprintf("%s-%s", route, protocol), "{port: 80}", fmt.Sprintf("{port: 80, appProtocol: %s}", protocol))
			p.objects += withAnnotations(rename.Replace(servingYAML(port, "{addresses: [127.0.0.1]}")), annotations...)
			if protocol == echo.HTTPS {
				objects := strings.ReplaceAll(servingYAML(port, "{addresses: [127.0.0.1]}"), "shop", route+"-grpcs")
				p.objects += withAnnotations(objects, append([]string{"backend-protocol: GRPCS"}, annotations...)...)
			}
		}
	}
}

func (p *protocolPod) deploy() (reloaded bool) {
	return p.Deploy(p.render())
}

func (p *protocolPod) render() *checkpoint.Output {
	return renderEdited(p.t, func(template *v1alpha1.HAProxyTemplateConfig) {
		rendertest.SetSettings(template, `tls.defaultCertificate: {"namespace":"edge","name":"tls"}`)
		rendertest.SetSettings(template, p.settings...)
		withDefaults(p.t, p.defaults)(template)
		rendertest.SetSettings(template, fmt.Sprint(`listeners.httpsPort: `, p.httpsPort))
		runLocally(template, p.RunDir(), p.httpPort, p.reloads, p.edits...)
	}, p.objects, p.certificate).Output
}

func (p *protocolPod) changeEndpoints() {
	p.startApps("second")
	if p.deploy() {
		p.t.Error("the endpoint change reloaded HAProxy")
	}
}

// reload also changes the endpoints, so that responses show which worker has routed them.
func (p *protocolPod) reload() {
	p.startApps("second")
	p.reloads++
	if !p.deploy() {
		p.t.Fatal("HAProxy did not reload")
	}
}

// flow is one combination of a client, a route, an application and a kind of traffic.
type flow struct {
	client echo.Client
	kind   echo.Kind
}

func (f flow) String() string {
	return fmt.Sprintf("%s to %s (HTTP/2: %t, TLS: %t)", f.kind, f.client.Host, f.client.HTTP2, f.client.TLS)
}

// flows returns every possible combination for the given routes.
func (p *protocolPod) flows(routes ...string) (all []flow) {
	for _, client := range []echo.Client{{}, {TLS: true}, {HTTP2: true}, {HTTP2: true, TLS: true}} {
		client.Network = "tcp"
		client.Address = fmt.Sprint("127.0.0.1:", p.httpPort)
		if client.TLS {
			client.Address = fmt.Sprint("127.0.0.1:", p.httpsPort)
		}
		for _, protocol := range appProtocols {
			var kinds []echo.Kind
			if protocol != echo.GRPC {
				kinds = []echo.Kind{echo.Request, echo.Upload, echo.Stream, echo.WebSocket}
			}
			if usesHTTP2 := protocol == echo.H2C || protocol == echo.GRPC; usesHTTP2 && client.HTTP2 {
				kinds = append(kinds, echo.GRPCStream)
			}
			for _, route := range routes {
				client.Host = fmt.Sprintf("%s-%s.example", route, protocol)
				for _, kind := range kinds {
					all = append(all, flow{client, kind})
				}
				if protocol == echo.HTTPS && client.HTTP2 {
					client.Host = route + "-grpcs.example"
					all = append(all, flow{client, echo.GRPCStream})
				}
			}
		}
	}
	return all
}

func (f flow) dial(t *testing.T) *echo.Conn {
	t.Helper()
	connection, err := f.client.Dial(t.Context())
	f.check(t, "connecting", err)
	if err != nil {
		t.FailNow()
	}
	t.Cleanup(connection.Close)
	return connection
}

func (f flow) check(t *testing.T, what string, err error) {
	t.Helper()
	if err != nil {
		t.Errorf("%s: %s: %v", f, what, err)
	}
}

// run performs a whole session. A request must reach the application with the given name.
func (f flow) run(t *testing.T, connection *echo.Conn, app string) error {
	t.Helper()
	if f.kind == echo.Request {
		got, err := connection.Get(t.Context())
		if err == nil && got != app {
			return fmt.Errorf("reached the %s application, want the %s", got, app)
		}
		return err
	}
	session, err := connection.Open(t.Context(), f.kind)
	if err != nil {
		return err
	}
	return session.Finish()
}

// openSessions opens a session of each long-lived flow, and returns a function that continues and finishes them.
func openSessions(t *testing.T, flows []flow) (finish func()) {
	t.Helper()
	sessions := map[flow]*echo.Session{}
	for _, f := range flows {
		if f.kind == echo.Request {
			continue
		}
		session, err := f.dial(t).Open(t.Context(), f.kind)
		f.check(t, "opening", err)
		if err == nil {
			sessions[f] = session
		}
	}
	return func() {
		for f, session := range sessions {
			f.check(t, "open session", errors.Join(session.Step(), session.Finish()))
		}
	}
}

// alwaysHandOver makes a worker hand every request over to itself. Otherwise an HTTP/2 request is
// handed over only if it crosses the old worker's GOAWAY.
var alwaysHandOver = []string{"handover.sock accept-proxy", "handover.sock id 99 accept-proxy", "{ stopping } { var(proc.replaced) -m bool }", "!{ so_id 99 }"}

// Each flow meets each event in three states: in the middle of a session, as an idle connection
// that starts a session afterwards, and as a new connection.
func TestIngressLibrary_ProtocolsWorkInEveryCombination(t *testing.T) {
	tests := []struct {
		name    string
		event   func(*protocolPod)
		wantApp string
		edits   []string
		// sameWorker is true if the event stops no worker, and stopped is true if it stops all.
		sameWorker, stopped bool
	}{
		{name: "endpoint change", event: (*protocolPod).changeEndpoints, wantApp: "second", sameWorker: true},
		{name: "endpoint change during handover", edits: alwaysHandOver, event: (*protocolPod).changeEndpoints, wantApp: "second", sameWorker: true},
		{name: "reload", event: (*protocolPod).reload, wantApp: "second"},
		{name: "termination", event: (*protocolPod).Terminate, wantApp: "first", stopped: true},
		{name: "reload then termination", event: func(p *protocolPod) { p.reload(); p.Terminate() }, wantApp: "first", stopped: true},
	}
	for _, tc := range effort.Sample(tests) {
		t.Run(tc.name, func(t *testing.T) {
			p := startProtocolPod(t, tc.edits...)
			flows := p.flows(effort.Choose([]string{"plain", "settings"}, []string{"settings"})...)
			finish := openSessions(t, flows)
			idle := map[flow]*echo.Conn{}
			for _, f := range flows {
				if f.client.HTTP2 && !tc.sameWorker {
					continue // a stopping worker sends GOAWAY, so the client uses a new connection
				}
				idle[f] = f.dial(t)
				first := f
				if f.kind != echo.GRPCStream {
					first.kind = echo.Request
				}
				f.check(t, "first request", first.run(t, idle[f], p.app))
			}

			tc.event(p)

			for _, f := range flows {
				if idle[f] != nil {
					f.check(t, "idle connection", f.run(t, idle[f], tc.wantApp))
				}
				if !tc.stopped {
					f.check(t, "new connection", f.run(t, f.dial(t), tc.wantApp))
				}
			}
			finish()
		})
	}
}

// Regression test for kubernetes/ingress-nginx #12434.
func TestIngressLibrary_ReadTimeoutKeepsQuietStreams(t *testing.T) {
	effort.SkipIfShort(t)
	short := []string{"timeout client 60s", "timeout client 3s", "timeout server 60s", "timeout server 3s"}
	flows := startProtocolPod(t, short...).flows("settings")
	handedOver := startProtocolPod(t, slices.Concat(short, alwaysHandOver)...).flows("settings")
	finish := openSessions(t, slices.Concat(flows, handedOver))
	control := flows[slices.IndexFunc(flows, func(f flow) bool { return f.kind == echo.GRPCStream })]
	control.client.Host = "plain-grpc.example"
	session, err := control.dial(t).Open(t.Context(), control.kind)
	if err != nil {
		t.Fatal(err)
	}
	// Wait until a stream without the annotation has timed out.
	for attempt := 0; session.Step() == nil; attempt++ {
		if attempt == 5 {
			t.Fatal("the default timeouts have no effect")
		}
		time.Sleep(4 * time.Second)
	}
	finish()
}

// The kernel's delay would add 200 ms to every step, so one faster step rules it out, even on a busy machine.
func TestIngressLibrary_StreamsAreNotDelayed(t *testing.T) {
	effort.SkipIfShort(t)
	flows := startProtocolPod(t).flows("plain")
	f := flows[slices.IndexFunc(flows, func(f flow) bool { return f.client.TLS == *throughHop })]
	session, err := f.dial(t).Open(t.Context(), echo.Stream)
	if err != nil {
		t.Fatal(err)
	}
	for range 20 {
		began := time.Now()
		f.check(t, "step", session.Step())
		if time.Since(began) < 190*time.Millisecond {
			return
		}
	}
	t.Error("every chunk was delayed")
}

func TestIngressLibrary_HealthPathFailsWhilePodTerminates(t *testing.T) {
	effort.SkipIfShort(t)
	p := startProtocolPod(t)
	await := func(want int, when string) {
		t.Helper()
		polling.Fast.Eventually(t, when, time.Minute, func() error {
			got := getFrom(t, "127.0.0.1", fmt.Sprint("127.0.0.1:", p.httpPort), "/holdfast-healthz").status
			return polling.Expect(got == want, "status = %d, want %d", got, want)
		})
	}
	await(http.StatusOK, "at first")
	f := p.flows("plain")[0]
	idle := f.dial(t)
	cancel := p.PreStop()
	await(http.StatusServiceUnavailable, "during the preStop hook")
	f.check(t, "during the preStop hook", f.run(t, idle, "first"))
	p.reload()
	await(http.StatusServiceUnavailable, "after a reload")
	f.check(t, "handed over during the preStop hook", f.run(t, idle, "second"))
	cancel()
	await(http.StatusOK, "after the hook was canceled")
}
