package library

import (
	"context"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"

	"github.com/holdfast-project/holdfast/internal/endpoints"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/test/framework/agenttest"
	"github.com/holdfast-project/holdfast/test/framework/echo"
	"github.com/holdfast-project/holdfast/test/framework/fakesender"
	"github.com/holdfast-project/holdfast/test/framework/freeport"
	"github.com/holdfast-project/holdfast/test/framework/rendertest"
)

// podProtocol is a way to reach an application. Its name is that of a namespace, a Service and the host NAME.example.
type podProtocol struct {
	name, annotation string
	tls, http2, grpc bool
}

var podProtocols = []podProtocol{
	{name: "http", annotation: "HTTP"},
	{name: "https", annotation: "HTTPS", tls: true},
	{name: "h2c", annotation: "GRPC", http2: true},
	{name: "h2", annotation: "GRPCS", http2: true, tls: true},
	{name: "grpc", annotation: "GRPC", http2: true, grpc: true},
	{name: "grpcs", annotation: "GRPCS", http2: true, grpc: true, tls: true},
}

// objects returns an Ingress and its Service. The pod's port matters only if endpoints are not streamed.
func (p podProtocol) objects(podPort uint16, annotations ...string) string {
	objects := servingYAML(int(podPort), "{addresses: [127.0.0.1]}")
	objects = strings.NewReplacer("shop", p.name, "name: web", "name: "+p.name).Replace(objects)
	return withAnnotations(objects, append(annotations, "backend-protocol: "+p.annotation)...)
}

// serve runs an application on a listener, until stop is called or the test ends.
func (p podProtocol) serve(t *testing.T, listener net.Listener, handler http.Handler) (at netip.AddrPort, stop func()) {
	config := &http.Server{Handler: handler, Protocols: new(http.Protocols), ErrorLog: log.New(io.Discard, "", 0)}
	config.Protocols.SetHTTP1(true)
	config.Protocols.SetHTTP2(true)
	config.Protocols.SetUnencryptedHTTP2(true)
	app := &httptest.Server{Listener: listener, Config: config, EnableHTTP2: p.http2}
	if p.tls {
		app.StartTLS()
	} else {
		app.Start()
	}

	stop = func() {
		_ = listener.Close()
		_ = config.Close()
	}
	t.Cleanup(stop)
	return netip.MustParseAddrPort(listener.Addr().String()), stop
}

// caller is a client's connection to a proxy. It repeats no call, except that gRPC repeats a refused stream once.
type caller struct {
	*echo.Conn
	ctx  context.Context
	kind echo.Kind
}

func (p podProtocol) dial(t *testing.T, network, address string) caller {
	t.Helper()
	conn, err := echo.Client{Network: network, Address: address, Host: p.name + ".example", HTTP2: p.http2}.Dial(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(conn.Close)

	if p.grpc {
		return caller{conn, t.Context(), echo.GRPCStream}
	}
	return caller{conn, t.Context(), echo.Upload}
}

// call sends a request with a body, or makes a gRPC call.
func (c caller) call() error {
	session, err := c.Open(c.ctx, c.kind)
	if err != nil {
		return err
	}
	return session.Finish()
}

func listenAt(t *testing.T, address string) net.Listener {
	t.Helper()
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = listener.Close() })
	return listener
}

// streamedPod is a real agent and HAProxy that serve the built-in template as it is shipped, with streamed endpoints.
type streamedPod struct {
	*agenttest.Agent
	t      *testing.T
	sender *fakesender.Sender
	port   int
	// settings are passed to rendertest.SetSettings, and edits to runLocally. A new generation forces a reload.
	settings, edits []string
	generation      int
	// defaults are the entries for withDefaults.
	defaults string
}

// startStreamedPod takes the endpoints of each Service, whose namespace has the same name.
func startStreamedPod(t *testing.T, answers map[string]endpoints.Answer) *streamedPod {
	t.Helper()
	p := &streamedPod{Agent: startAgent(t), t: t, port: freeport.Reserve(t)}
	p.sender = fakesender.Start(t, p.EndpointStream(), func(name string) endpoints.Key {
		return endpoints.Key{Namespace: name, Service: name, Port: "80"}
	}, answers)
	return p
}

func readyPods(addresses ...netip.AddrPort) endpoints.Answer {
	return endpoints.Answer{State: endpoints.Known, Ready: addresses}
}

func (p *streamedPod) address() string { return fmt.Sprint("127.0.0.1:", p.port) }

func (p *streamedPod) deploy(objects string) (reloaded bool) {
	p.t.Helper()
	return p.Deploy(p.render(objects))
}

func (p *streamedPod) render(objects string) *checkpoint.Output {
	p.t.Helper()
	template := loadStreamedLibrary(p.t)
	rendertest.SetSettings(template, p.settings...)
	withDefaults(p.t, p.defaults)(template)
	runLocally(template, p.RunDir(), p.port, p.generation, p.edits...)
	return mustRenderOnce(p.t, template, readObjects(p.t, []byte(objects), template))
}

func (p *streamedPod) dial(protocol podProtocol) caller {
	return protocol.dial(p.t, "tcp", p.address())
}
