package server

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/client"
	"github.com/holdfast-project/holdfast/test/framework/effort"
)

// The API requires the controller's certificate. The health routes do not.
func TestAPIPort_RequiresControllerCertificate(t *testing.T) {
	t.Parallel()
	p := newPod(t)
	stranger := newTestCA(t)
	issueSecret(t, p.certs, filepath.Join(p.dir, "agent-as-client"), api.AgentName)
	issueSecret(t, stranger, filepath.Join(p.dir, "stranger"), api.ControllerName)
	writeSecret(t, filepath.Join(p.dir, "stranger"), map[string][]byte{"ca.crt": p.certs.PEM})
	tests := []struct {
		name   string
		dir    string
		status int // zero if the handshake must fail
	}{
		{"the controller", "controller-tls", http.StatusOK},
		{"no certificate", "", http.StatusUnauthorized},
		{"an agent", "agent-as-client", http.StatusForbidden},
		{"controller certificate from another CA", "stranger", 0},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			for _, route := range []string{api.RouteState, api.RouteHealth, api.RouteReady} {
				want := tc.status
				if route != api.RouteState && want != 0 {
					want = http.StatusOK
				}
				if got := p.get(tc.dir, route, tls.VersionTLS13); got != want {
					t.Errorf("GET %s: status %d, want %d", route, got, want)
				}
			}
		})
	}
	if got := p.get("controller-tls", api.RouteState, tls.VersionTLS12); got != 0 {
		t.Errorf("TLS 1.2 request got status %d, want a failed handshake", got)
	}
	if got := p.get("controller-tls", api.RouteDrain, tls.VersionTLS13); got != http.StatusNotFound {
		t.Errorf("drain on the network port: status %d", got)
	}
}

// get returns the response status, or zero if the request failed.
func (p *pod) get(dir, route string, version uint16) int {
	p.t.Helper()
	config := &tls.Config{MinVersion: version, MaxVersion: version, InsecureSkipVerify: true}
	if dir != "" {
		certificate, err := tls.LoadX509KeyPair(filepath.Join(p.dir, dir, "tls.crt"), filepath.Join(p.dir, dir, "tls.key"))
		must(p.t, err)
		config.Certificates = []tls.Certificate{certificate}
	}
	transport := &http.Transport{TLSClientConfig: config}
	defer transport.CloseIdleConnections()
	request, err := http.NewRequestWithContext(p.t.Context(), http.MethodGet, "https://"+p.agentAddr+route, nil)
	must(p.t, err)
	request.Header.Set(api.HeaderPodUID, testPodUID)
	request.Header.Set(api.HeaderTemplateUID, testTemplateUID)
	response, err := (&http.Client{Transport: transport}).Do(request)
	if err != nil {
		return 0
	}
	response.Body.Close()
	return response.StatusCode
}

// The client must reject a server that presents a controller certificate instead of an agent
// certificate.
func TestClient_RejectsServerWithWrongRole(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	p := newStoppedPod(t)
	p.startHAProxy()
	issueSecret(t, p.certs, filepath.Join(p.dir, "agent-tls"), api.ControllerName)
	p.startAgent()
	_, err := p.client.State(t.Context(), p.target, client.StateOptions{})
	var wrongName *tls.CertificateVerificationError
	if !errors.As(err, &wrongName) {
		t.Errorf("State() = %v, want a certificate verification error", err)
	}
}

// Both sides reload their certificates. A connection that was established under the old CA loses
// its authorization.
func TestAPIPort_ReloadsCertificatesAndCA(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	p := newPod(t)
	p.state(false)
	next := newTestCA(t)
	certificate, key := next.Issue(api.AgentName, nil)
	writeSecret(t, filepath.Join(p.dir, "agent-tls"), map[string][]byte{"tls.crt": certificate, "tls.key": key, "ca.crt": next.PEM})
	eventually(t, "rejection of the old CA", func() bool {
		_, err := p.client.State(t.Context(), p.target, client.StateOptions{})
		var statusErr *client.StatusError
		return errors.As(err, &statusErr) && statusErr.Status == http.StatusUnauthorized
	})
	issueSecret(t, next, filepath.Join(p.dir, "controller-tls"), api.ControllerName)
	eventually(t, "a successful request with the new CA", func() bool {
		_, err := p.client.State(t.Context(), p.target, client.StateOptions{})
		return err == nil
	})
	// A partially written Secret is ignored.
	writeSecret(t, filepath.Join(p.dir, "agent-tls"), map[string][]byte{"tls.key": []byte("half")})
	p.client.Close()
	p.state(false)
}

// The local socket serves state and drain without a certificate, but no routes that change the
// pod.
func TestLocalSocket_ServesReadOnlyRoutes(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	p := newPod(t)
	info, err := os.Stat(p.layout.AgentSocket())
	must(t, err)
	if info.Mode().Perm() != 0o600 {
		t.Errorf("socket has mode %s", info.Mode())
	}
	local := p.localClient()
	get := func(route string, into any) int {
		t.Helper()
		response, err := local.Get("http://agent" + route)
		must(t, err)
		defer response.Body.Close()
		if into != nil {
			must(t, json.NewDecoder(response.Body).Decode(into))
		}
		return response.StatusCode
	}
	var state api.State
	if status := get(api.RouteState, &state); status != http.StatusOK || state.PodUID != testPodUID {
		t.Errorf("state: status %d, %+v", status, state)
	}
	var report api.DrainReport
	open, err := net.Dial("tcp", p.frontend())
	must(t, err)
	defer open.Close()
	eventually(t, "a drain that times out with one open connection", func() bool {
		return get(api.RouteDrain+"?bound=1ms", &report) == http.StatusOK && !report.Ended && report.Connections == 1
	})
	if status := get(api.RouteDrain+"?bound=1h", nil); status != http.StatusBadRequest {
		t.Errorf("drain with a bound above the maximum: status %d", status)
	}
	response, err := local.Post("http://agent"+api.RouteApply, "text/plain", nil)
	must(t, err)
	response.Body.Close()
	if response.StatusCode != http.StatusNotFound {
		t.Errorf("apply on the local socket: status %d", response.StatusCode)
	}

	// holdfast-auth exits when the marker appears.
	if _, err := os.Stat(p.layout.Drained()); err == nil {
		t.Error("the drain marker exists while HAProxy runs")
	}
	must(t, p.haproxy.Process.Signal(syscall.SIGTERM))
	get(api.RouteDrain+"?bound=1m", nil)
	_, err = os.Stat(p.layout.Drained())
	must(t, err)
	must(t, Initialize(t.Context(), p.layout.Dir, nil))
	if _, err := os.Stat(p.layout.Drained()); err == nil {
		t.Error("the drain marker survived a restart")
	}
}

// localClient returns a client that sends every request to the agent's local socket.
func (p *pod) localClient() *http.Client {
	return &http.Client{Transport: &http.Transport{DisableKeepAlives: true,
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			var dialer net.Dialer
			return dialer.DialContext(ctx, "unix", p.layout.AgentSocket())
		}}}
}
