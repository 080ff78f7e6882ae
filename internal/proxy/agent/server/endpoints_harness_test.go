package server

import (
	"context"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/holdfast-project/holdfast/internal/endpoints"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/haproxy"
	"github.com/holdfast-project/holdfast/test/framework/fakesender"
)

func serviceKey(service string) endpoints.Key {
	return endpoints.Key{Namespace: "web", Service: service, Port: "http"}
}

func readyAt(addresses ...netip.AddrPort) endpoints.Answer {
	return endpoints.Answer{State: endpoints.Known, Ready: addresses}
}

// unusedAddresses returns loopback addresses for servers that get no requests.
func unusedAddresses(first, count int) (addresses []netip.AddrPort) {
	for i := first; i < first+count; i++ {
		addresses = append(addresses, netip.AddrPortFrom(netip.AddrFrom4([4]byte{127, 9, byte(i >> 8), byte(i)}), 9))
	}
	return addresses
}

// answers is keyed by the name of a Service.
type answers map[string]endpoints.Answer

func (p *pod) connectSender(initial answers) *fakesender.Sender {
	p.t.Helper()
	conn, err := p.client.Stream(p.t.Context(), p.target)
	must(p.t, err)
	return fakesender.Start(p.t, conn, serviceKey, initial)
}

// startApp starts an application that responds with its name.
func startApp(t *testing.T, name string) netip.AddrPort {
	return startAppWith(t, func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, name) })
}

func startAppWith(t *testing.T, handler http.HandlerFunc) netip.AddrPort {
	app := httptest.NewServer(handler)
	t.Cleanup(app.Close)
	return netip.MustParseAddrPort(app.Listener.Addr().String())
}

const routesMap = "maps/hosts.map"

func streamedBackend(name, service string) string {
	return fmt.Sprintf("backend %s from services\n    # %s\n", name, endpoints.Reference{Key: serviceKey(service)}.Comment())
}

// routedOutput returns an output with the given backend sections, whose map sends all requests to one backend.
func (p *pod) routedOutput(routed string, backends ...string) output {
	return output{routesMap: "all " + routed + "\n", api.ConfigPath: fmt.Sprintf(`global
    default-path config
    maxconn 500
    httpclient.ssl.verify none
defaults services
    mode http
    balance roundrobin
    timeout connect 10s
    timeout client 60s
    timeout server 60s
frontend main
    bind "${POD_IP}:%d"
    http-request set-var(txn.backend) str(all),map(%s)
    use_backend %%[var(txn.backend)]
%s`, p.port, routesMap, strings.Join(backends, ""))}
}

// newStreamedPod returns a pod whose backend "b" names the Service "shop", which has the application "one".
func newStreamedPod(t *testing.T) (*pod, *fakesender.Sender, output) {
	t.Helper()
	p := newPod(t)
	sender := p.connectSender(answers{"shop": readyAt(startApp(t, "one"))})
	o := p.routedOutput("b", streamedBackend("b", "shop"))
	p.mustLoad(o)
	p.mustReach("one")
	return p, sender, o
}

// mustReach requires that exactly these applications get requests.
func (p *pod) mustReach(apps ...string) {
	p.t.Helper()
	p.waitForHandover()
	if got := p.servingApps(); !slices.Equal(got, apps) {
		p.t.Fatalf("responses are %q, want %q\n%s", got, apps, p.log)
	}
}

func (p *pod) awaitServing(apps ...string) {
	p.t.Helper()
	eventually(p.t, fmt.Sprint("responses from ", apps), func() bool { return slices.Equal(p.servingApps(), apps) })
}

func (p *pod) servingApps() []string {
	seen := map[string]bool{}
	for range 6 {
		seen[p.servedNow()] = true
	}
	return slices.Sorted(maps.Keys(seen))
}

// keepRequesting fails the test if a request fails before the returned function is called.
func (p *pod) keepRequesting() (stop func()) {
	ctx, cancel := context.WithCancel(p.t.Context())
	var group sync.WaitGroup
	group.Go(func() {
		for ctx.Err() == nil {
			if body := p.servedNow(); strings.Contains(body, " ") {
				p.t.Errorf("request failed: %s", body)
				return
			}
		}
	})
	p.t.Cleanup(group.Wait)
	return func() {
		cancel()
		group.Wait()
	}
}

func (p *pod) serversOf(backend string) []haproxy.Server {
	p.t.Helper()
	servers, err := haproxy.ListServers(p.t.Context(), p.layout.WorkerSocket(), backend)
	must(p.t, err)
	return servers[backend]
}

func (p *pod) loadedConfigPath() string { return filepath.Join(p.layout.Current(), api.ConfigPath) }

func (p *pod) loadedConfig() string {
	p.t.Helper()
	config, err := os.ReadFile(p.loadedConfigPath())
	must(p.t, err)
	return string(config)
}

// suspendRefills keeps the watch loop from updating the filled configuration.
func (p *pod) suspendRefills() { p.locked(func(a *agent) { a.lastFill = time.Now().Add(time.Hour) }) }

func (p *pod) servedTo(client *http.Client) string {
	p.t.Helper()
	response, err := client.Get("http://" + p.frontend() + "/")
	must(p.t, err)
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	must(p.t, err)
	return string(body)
}
