package server

import (
	"bufio"
	"fmt"
	"maps"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/haproxy"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/runtimeapi"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/runtimeops"
	"github.com/holdfast-project/holdfast/test/framework/echo"
	"github.com/holdfast-project/holdfast/test/framework/effort"
)

func startEchoApp(t *testing.T, name string) protocolApp {
	t.Helper()
	return protocolApp{name, netip.MustParseAddrPort(fmt.Sprint("127.0.0.1:", echo.Start(t, echo.HTTP, "127.0.0.1:0", name)))}
}

// stickyOutput sends all requests to the backend b, which exists only if it has applications.
func (p *pod) stickyOutput(apps ...protocolApp) output {
	config := strings.NewReplacer(`http-request return status 200 content-type text/plain string "x"`, "use_backend %[path,regsub(.*,b)]",
		"client 10s", "client 5m").Replace(p.config("x"))
	for _, profile := range []string{"other", "sticky"} {
		config += "defaults " + profile + `
    mode http
    timeout connect 30s
    timeout server 5m
    balance roundrobin
    cookie route insert dynamic
    dynamic-cookie-key k
    http-response set-header Profile ` + profile + "\n"
	}
	if len(apps) > 0 {
		config += "backend b from sticky\n"
	}
	for _, app := range apps {
		config += fmt.Sprintf("    server %s %s\n", app.name, app.address)
	}
	return output{api.ConfigPath: config}
}

func (p *pod) openWebSocket() (socket *echo.Session, end func()) {
	p.t.Helper()
	p.waitForHandover()
	conn, err := echo.Client{Network: "tcp", Address: p.frontend(), Host: "a.example"}.Dial(p.t.Context())
	must(p.t, err)
	p.t.Cleanup(conn.Close)
	socket, err = conn.Open(p.t.Context(), echo.WebSocket)
	must(p.t, err)
	return socket, conn.Close
}

// cookieFor sends a request with a cookie, and returns the cookie of the server that responds.
func (p *pod) cookieFor(cookie string) string {
	p.t.Helper()
	request, err := http.NewRequestWithContext(p.t.Context(), http.MethodGet, "http://"+p.frontend(), http.NoBody)
	must(p.t, err)
	request.Header.Set("Cookie", cookie)
	request.Close = true
	response, err := http.DefaultTransport.RoundTrip(request)
	must(p.t, err)
	defer response.Body.Close()
	if len(response.Cookies()) != 1 || response.Header.Get("Profile") != "sticky" {
		p.t.Fatalf("response %s with headers %v lacks the profile's cookie or header", response.Status, response.Header)
	}
	return "route=" + response.Cookies()[0].Value
}

func (p *pod) awaitDraining(want ...string) {
	p.t.Helper()
	eventually(p.t, fmt.Sprint("the draining objects ", want), func() bool {
		return slices.Equal(want, slices.Sorted(maps.Keys(p.agent.published.Load().journal.Draining.Objects)))
	})
}

func (p *pod) wantViolation(want, when string) {
	p.t.Helper()
	if got := p.state(true); got.InvariantViolation != want {
		p.t.Fatalf("%s: violation = %q (%s), want %q", when, got.InvariantViolation, got.ViolationDetail, want)
	}
}

func TestDraining_ServerOutlivesItsRemoval(t *testing.T) {
	t.Parallel()
	p := newPod(t)
	old := startEchoApp(t, "old")
	next := startEchoApp(t, "next")
	worker := p.mustLoad(p.stickyOutput(old)).HAProxy
	socket, end := p.openWebSocket()
	cookie := p.cookieFor("")

	p.mustApplyInPlace(p.stickyOutput(next), next.add(), old.delete())
	if p.cookieFor(cookie) == cookie {
		t.Error("a cookie led a new request to the removed server")
	}
	p.restartAgent()
	p.wantViolation("", "after a restart of the agent")
	for change, undo := range map[string]string{
		"add server b/rogue 127.0.0.1:1": "del server b/rogue",
		"set server b/old state ready":   "set server b/old state maint",
	} {
		p.runCLI(change)
		p.wantViolation(runtimeapi.ViolationServers, change)
		p.runCLI(undo)
		p.wantViolation("", undo)
	}

	moved := protocolApp{old.name, startEchoApp(t, "moved").address}
	p.mustApplyInPlace(p.stickyOutput(moved), moved.add(), next.delete())
	if got := p.served(); got != "moved" {
		t.Errorf("response of the reused server = %q, want moved", got)
	}
	p.mustApplyInPlace(p.stickyOutput(next), next.add(), old.delete())
	p.awaitDraining("b/old")
	must(t, socket.Step())
	end()
	p.awaitDraining()
	p.wantViolation("", "after the last request")
	if got := p.state(true).HAProxy; got != worker {
		t.Errorf("worker = %+v, want %+v", got, worker)
	}
}

func TestDraining_BackendOutlivesItsRemoval(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	p := newPod(t)
	app := startEchoApp(t, "app")
	add := []runtimeops.Operation{{Kind: runtimeops.OpBackendAdd, Backend: "b", Profile: "sticky"}, app.add()}
	remove := []runtimeops.Operation{app.delete(), {Kind: runtimeops.OpBackendDelete, Backend: "b"}}
	p.mustLoad(p.stickyOutput(app))
	// The first round starts with a loaded backend, and the second with one that was added.
	var cookies []string
	for range 2 {
		socket, end := p.openWebSocket()
		p.mustApplyInPlace(p.stickyOutput(), remove...)
		if p.served() == app.name {
			t.Error("the removed backend served a new request")
		}
		p.mustApplyInPlace(p.stickyOutput(app), add...)
		cookies = append(cookies, p.cookieFor(""))
		p.mustApplyInPlace(p.stickyOutput(), remove...)
		p.awaitDraining("b", "b/app")
		must(t, socket.Step())
		end()
		p.awaitDraining()
		p.mustApplyInPlace(p.stickyOutput(app), add...)
	}
	if cookies[0] != cookies[1] {
		t.Errorf("the cookies of the loaded and the added backend differ: %q", cookies)
	}

	p.openWebSocket()
	p.mustApplyInPlace(p.stickyOutput(), remove...)
	add[0].Profile = "other"
	p.mustFallBack(func() {}, p.stickyOutput(app).edit(t, api.ConfigPath, "from sticky", "from other"), add...)
	p.awaitDraining()
}

func TestDraining_ClosesOldestServerAtLimit(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	p := newPod(t)
	p.locked(func(a *agent) { a.maxDraining = 1 })
	apps := []protocolApp{startEchoApp(t, "first"), startEchoApp(t, "second"), startEchoApp(t, "third")}
	p.mustLoad(p.stickyOutput(apps[0]))
	var sockets []*echo.Session
	for i, app := range apps[1:] {
		socket, _ := p.openWebSocket()
		sockets = append(sockets, socket)
		p.mustApplyInPlace(p.stickyOutput(app), app.add(), apps[i].delete())
	}
	p.awaitDraining("b/second")
	if sockets[0].Step() == nil {
		t.Error("the oldest server's connection is still open")
	}
	must(t, sockets[1].Step())
}

// The request has read its route, and needs the route's backend only after its body has arrived.
func TestInPlace_WaitsForRequestsThatAreBeingRouted(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	p := newPod(t)
	app := startEchoApp(t, "app")
	routed := func(o output, rows string) output {
		return o.edit(t, api.ConfigPath, "use_backend %[path,regsub(.*,b)]",
			"http-request set-var(txn.b) path,map(exact.map)\n    http-request wait-for-body time 5m\n    use_backend %[var(txn.b)]").with("exact.map", rows)
	}
	p.locked(func(a *agent) { a.routingWait = waitLimit })
	p.mustLoad(routed(p.stickyOutput(app), "/ b\n"))
	p.waitForHandover()
	shows := func(command, text string) bool {
		response, _ := queryCLI(t.Context(), p.layout.WorkerSocket(), command)
		return strings.Contains(response, text)
	}
	conn, err := net.Dial("tcp", p.frontend())
	must(t, err)
	defer conn.Close()
	fmt.Fprint(conn, "POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 1\r\n\r\n")
	eventually(t, "the request", func() bool { return shows("show sess", "fe=main") })
	var client sync.WaitGroup
	t.Cleanup(client.Wait)
	client.Go(func() {
		for shows("show map exact.map", "/ b") {
			time.Sleep(haproxy.PollStart)
		}
		time.Sleep(100 * time.Millisecond) // Without the wait, the server is gone by now.
		fmt.Fprint(conn, "x")
	})
	empty := routed(p.stickyOutput(), "\n")
	p.mustApplyInPlace(empty.with(api.ConfigPath, empty[api.ConfigPath]+"backend b from sticky\n"), runtimeops.Operation{Kind: runtimeops.OpMapDelete, Path: "exact.map", Key: "/"}, app.delete())
	if status, err := bufio.NewReader(conn).ReadString('\n'); !strings.Contains(status, " 200 ") {
		t.Errorf("response = %q, %v, want 200", status, err)
	}
}

func TestInPlace_ChangesUnusedMap(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	p := newPod(t)
	p.mustLoad(p.output("x").with("a.map", "k v\n"))
	p.mustApplyInPlace(p.output("x").with("a.map", "k x\n"), runtimeops.Operation{Kind: runtimeops.OpMapReplace, Path: "a.map"})
}
