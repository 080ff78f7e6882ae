package compatibility

import (
	"crypto/tls"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-project/holdfast/internal/endpoints"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/client"
	"github.com/holdfast-project/holdfast/pkg/controller"
	"github.com/holdfast-project/holdfast/test/framework/agenttest"
	"github.com/holdfast-project/holdfast/test/framework/fakesender"
	"github.com/holdfast-project/holdfast/test/framework/requires"
)

// strictEndpoint is the only address in the strict fleet's checkpoint. See freeze/freeze.sh.
const strictEndpoint = "10.244.0.250:8080"

// exchange is a request with the status that it must get. The status 200 must come from the backend.
type exchange struct {
	url    string
	status int
}

func TestRecovery_NewProxyServesRequests(t *testing.T) {
	common := []exchange{
		{"https://shop.example/", http.StatusOK},
		{"http://shop.example/", http.StatusPermanentRedirect},
		{"http://held.example/", http.StatusOK},
		{"http://office.example/", http.StatusForbidden},
		{"http://closed.example/", http.StatusForbidden},
		{"http://unknown.example/", http.StatusNotFound},
	}
	gateway := []exchange{
		{"http://web.apps.example/", http.StatusOK},
		{"http://web.apps.example/old/1", http.StatusMovedPermanently},
		{"https://news.example/", http.StatusOK},
	}
	withDelta := []exchange{{"http://delta.example/", http.StatusOK}}
	tests := []struct {
		fleet        string
		recoveryOnly bool
		exchanges    []exchange
	}{
		{fleet: "ingress", recoveryOnly: true, exchanges: []exchange{{"http://delta.example/", http.StatusNotFound}}},
		{fleet: "delta", recoveryOnly: true, exchanges: withDelta},
		{fleet: "gateway", recoveryOnly: true, exchanges: gateway},
		{fleet: "pinned", exchanges: withDelta},
		{fleet: "strict"},
	}

	forEachRelease(t, func(t *testing.T, release string) {
		for _, tc := range tests {
			t.Run(tc.fleet, func(t *testing.T) {
				objects := readFleet(t, release, tc.fleet)
				report := verifyBackup(t, objects)
				want := report.Leases[report.Intents[0]].Intent.PlanID
				var request client.ApplyRequest
				upgrade(t, objects, controller.Options{RecoveryOnly: tc.recoveryOnly}, func(c *cluster) { request = c.startRequest() })
				if got := request.Manifest.PlanID; got != want {
					t.Fatalf("the pod started with the plan %s, want the frozen intent's %s", got, want)
				}

				address := startProxy(t, request)
				for _, e := range slices.Concat(common, tc.exchanges) {
					e.expect(t, address)
				}
			})
		}
	})
}

// startProxy sends a request to a real agent and HAProxy, and returns their address. All Services lead to one backend.
func startProxy(t *testing.T, request client.ApplyRequest) (address string) {
	t.Helper()
	haproxy := requires.HAProxy(t)
	backend := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, "backend of ", r.Host) }))
	t.Cleanup(backend.Close)
	backendAddress := backend.Listener.Addr().String()

	// The frozen configuration has fixed ports, so each proxy needs its own loopback address.
	address = fmt.Sprintf("127.%d.%d.%d", 1+rand.N(254), rand.N(256), 1+rand.N(254))
	t.Setenv("POD_IP", address)
	agent := agenttest.Start(t, haproxy)
	answers := map[string]endpoints.Answer{"web": {State: endpoints.Known, Ready: []netip.AddrPort{netip.MustParseAddrPort(backendAddress)}}}
	fakesender.Start(t, agent.EndpointStream(), nil, answers)

	// Only the sockets and the strict fleet's server move.
	moved := strings.NewReplacer("/var/lib/holdfast/run", agent.RunDir(), "/var/lib/holdfast-auth", agent.RunDir(), strictEndpoint, backendAddress)
	config := []byte(moved.Replace(string(request.Parts[api.ConfigPath])))
	request.Parts = maps.Clone(request.Parts)
	request.Parts[api.ConfigPath] = config
	files := slices.Clone(request.Manifest.Files)
	i := slices.IndexFunc(files, func(f api.File) bool { return f.Path == api.ConfigPath })
	files[i] = api.Declare(files[i], config)
	request.Manifest.Files = files
	agent.Apply(request)
	return address
}

func (e exchange) expect(t *testing.T, address string) {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, e.url, http.NoBody)
	must(t, err)
	host := request.Host
	request.URL.Host = address + map[string]string{"http": ":8080", "https": ":8443"}[request.URL.Scheme]

	// The certificates are self-signed, and this machine's clock may be behind the one that issued them.
	transport := &http.Transport{
		DisableKeepAlives: true, ResponseHeaderTimeout: 30 * time.Second,
		TLSClientConfig: &tls.Config{ServerName: host, InsecureSkipVerify: true},
	}
	response, err := transport.RoundTrip(request)
	must(t, err)
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	must(t, err)

	reachedBackend := string(body) == "backend of "+host
	if response.StatusCode != e.status || reachedBackend != (e.status == http.StatusOK) {
		t.Errorf("GET %s = %d %.100q, want %d", e.url, response.StatusCode, body, e.status)
	}
	if response.TLS != nil {
		must(t, response.TLS.PeerCertificates[0].VerifyHostname(host))
	}
}
