package server

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
)

func TestProbeClient_Run(t *testing.T) {
	t.Parallel()
	status := func(code int) http.HandlerFunc {
		return func(w http.ResponseWriter, _ *http.Request) { http.Error(w, "confidential", code) }
	}
	raw := func(response string) http.HandlerFunc {
		return func(w http.ResponseWriter, _ *http.Request) {
			if conn, _, err := http.NewResponseController(w).Hijack(); err == nil {
				_, _ = io.WriteString(conn, response) // The probe may have disconnected.
				conn.Close()
			}
		}
	}
	var requests atomic.Int32
	tests := []struct {
		name    string
		probe   api.Probe
		handler http.HandlerFunc
		hangs   bool
		want    string // the end of the error; empty if the probe passes
	}{
		{name: "expected status", probe: api.Probe{ExpectedStatus: 404}, handler: status(404)},
		{name: "other status", probe: api.Probe{Path: "/ready", ExpectedStatus: 200}, handler: status(503), want: "/ready responded with 503, want 200"},
		{name: "error status by default", handler: status(400), want: "/ responded with 400, want 200 to 399"},
		{name: "redirect is not followed", handler: http.RedirectHandler("http://127.0.0.1:1/", http.StatusFound).ServeHTTP},
		{name: "early hints are skipped", handler: raw("HTTP/1.1 103 Early Hints\r\n\r\nHTTP/1.1 500 Error\r\n\r\n"), want: "responded with 500, want 200 to 399"},
		{name: "malformed response is not quoted", handler: raw("confidential\r\n\r\n"), want: "/ failed"},
		{name: "oversized headers", handler: raw("HTTP/1.1 200 OK\r\nX: " + strings.Repeat("x", maxProbeResponseBytes) + "\r\n\r\n"), want: "without a complete response"},
		{name: "no response", handler: func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }, hangs: true, want: "timed out"},
		{name: "one failure is retried", handler: func(w http.ResponseWriter, _ *http.Request) {
			if requests.Add(1) == 1 {
				w.WriteHeader(http.StatusBadGateway)
			}
		}},
		{
			name:  "host and path do not select the peer",
			probe: api.Probe{Protocol: api.ProtocolHTTPS, Host: "shop.invalid", Path: "//other.invalid/%0d%0a?a=b"},
			handler: func(w http.ResponseWriter, r *http.Request) {
				if r.Host != "shop.invalid" || r.TLS.ServerName != r.Host || r.RequestURI != "//other.invalid/%0d%0a?a=b" {
					w.WriteHeader(http.StatusBadRequest)
				}
			},
		},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			server := httptest.NewUnstartedServer(tc.handler)
			if tc.probe.Protocol == api.ProtocolHTTPS {
				server.StartTLS()
			} else {
				tc.probe.Protocol = api.ProtocolHTTP
				server.Start()
			}
			defer server.Close()
			address := server.Listener.Addr().(*net.TCPAddr).AddrPort()
			tc.probe.Port = int32(address.Port())
			p := probeClient{ip: netip.MustParseAddr("127.0.0.1"), timeout: waitLimit}
			if tc.hangs {
				p.timeout = 50 * time.Millisecond
			}
			err := p.run(t.Context(), []api.Probe{tc.probe})[0]
			if got := fmt.Sprint(err); (err == nil) != (tc.want == "") || !strings.HasSuffix(got, tc.want) || strings.Contains(got, "confidential") {
				t.Errorf("probe error = %v, want one that ends with %q", err, tc.want)
			}
		})
	}
}
