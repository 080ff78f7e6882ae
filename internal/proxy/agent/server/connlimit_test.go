package server

import (
	"bufio"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"path/filepath"
	"testing"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/test/framework/effort"
)

// floodConns exceeds the connection limit of every agent listener.
const floodConns = 300

// openIdleConns opens floodConns connections, sends one request on each, and leaves them open.
func openIdleConns(t *testing.T, dial func() (net.Conn, error)) {
	t.Helper()
	for range floodConns {
		conn, err := dial()
		must(t, err)
		t.Cleanup(func() { conn.Close() })
		_, err = fmt.Fprintf(conn, "GET %s HTTP/1.1\r\nHost: x\r\n\r\n", api.RouteHealth)
		must(t, err)
		response, err := http.ReadResponse(bufio.NewReader(conn), nil)
		must(t, err)
		response.Body.Close()
	}
}

// Idle connections to the health port must not lock out the kubelet's probes.
func TestHealthPort_IdleConnectionsDoNotBlockProbes(t *testing.T) {
	t.Parallel()
	p := newPod(t)
	openIdleConns(t, func() (net.Conn, error) { return net.Dial("tcp", p.healthAddr) })
	response, err := (&http.Client{Transport: &http.Transport{DisableKeepAlives: true}}).Get("http://" + p.healthAddr + api.RouteReady)
	must(t, err)
	response.Body.Close()
	if response.StatusCode != http.StatusOK {
		t.Errorf("readiness probe returned status %d", response.StatusCode)
	}
}

// Unauthenticated connections must neither evict a controller's connection nor prevent a new
// leader from connecting.
func TestAPIPort_AnonymousConnectionsDoNotBlockController(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	p := newPod(t)
	certificate, err := tls.LoadX509KeyPair(filepath.Join(p.dir, "controller-tls", "tls.crt"), filepath.Join(p.dir, "controller-tls", "tls.key"))
	must(t, err)
	anonymous := &tls.Config{MinVersion: tls.VersionTLS13, InsecureSkipVerify: true}
	known := anonymous.Clone()
	known.Certificates = []tls.Certificate{certificate}
	transport := &http.Transport{TLSClientConfig: known}
	defer transport.CloseIdleConnections()
	reused := func() bool {
		t.Helper()
		var got httptrace.GotConnInfo
		ctx := httptrace.WithClientTrace(t.Context(), &httptrace.ClientTrace{GotConn: func(info httptrace.GotConnInfo) { got = info }})
		request, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+p.agentAddr+api.RouteHealth, nil)
		must(t, err)
		response, err := transport.RoundTrip(request)
		must(t, err)
		_, _ = io.Copy(io.Discard, response.Body) // Allows the connection to be reused.
		response.Body.Close()
		return got.Reused
	}
	reused()
	openIdleConns(t, func() (net.Conn, error) { return tls.Dial("tcp", p.agentAddr, anonymous) })
	if !reused() {
		t.Error("the controller's connection was closed")
	}
	p.state(false) // Uses a new connection.
}
