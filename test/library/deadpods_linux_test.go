package library

import (
	"context"
	"fmt"
	"maps"
	"net"
	"net/http"
	"net/netip"
	"path/filepath"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/holdfast-project/holdfast/internal/endpoints"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/filestore"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/haproxy"
	"github.com/holdfast-project/holdfast/test/framework/echo"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/freeport"
	"github.com/holdfast-project/holdfast/test/framework/polling"
)

// mortalPod is an application that can stop and return at the same address.
type mortalPod struct {
	t        *testing.T
	protocol podProtocol
	address  netip.AddrPort
	calls    atomic.Int64
	// stop makes the pod refuse connections.
	stop func()
}

func (p *mortalPod) start() {
	p.stop()
	healthy := echo.Handler(p.address.String())
	_, p.stop = p.protocol.serve(p.t, listenAt(p.t, p.address.String()), http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		p.calls.Add(1)
		healthy.ServeHTTP(w, r)
	}))
}

// dropConnections makes the pod ignore new connections, like a lost node. It fills the queue of a listener.
func (p *mortalPod) dropConnections() {
	p.stop()
	listener := listenAt(p.t, p.address.String())
	raw, err := listener.(*net.TCPListener).SyscallConn()
	if err != nil {
		p.t.Fatal(err)
	}
	if err := raw.Control(func(fd uintptr) { _ = syscall.Listen(int(fd), 0) }); err != nil {
		p.t.Fatal(err)
	}

	// If this fails, another connection has filled the queue.
	if queued, err := net.DialTimeout("tcp", p.address.String(), time.Second); err == nil {
		p.t.Cleanup(func() { _ = queued.Close() })
	}
	p.stop = func() { _ = listener.Close() }
}

// mortalSites has a site with three pods for each protocol.
type mortalSites struct {
	*streamedPod
	objects string
	pods    map[podProtocol][]*mortalPod
}

func startMortalSites(t *testing.T, protocols []podProtocol, annotations ...string) *mortalSites {
	s := &mortalSites{pods: map[podProtocol][]*mortalPod{}}
	answers := map[string]endpoints.Answer{}
	for _, protocol := range protocols {
		var addresses []netip.AddrPort
		for range 3 {
			pod := &mortalPod{t: t, protocol: protocol, stop: func() {}}
			pod.address = netip.MustParseAddrPort(fmt.Sprint("127.0.0.1:", freeport.Reserve(t)))
			pod.start()
			addresses = append(addresses, pod.address)
			s.pods[protocol] = append(s.pods[protocol], pod)
		}

		slices.SortFunc(addresses, netip.AddrPort.Compare)
		answers[protocol.name] = readyPods(addresses...)
		s.objects += protocol.objects(80, annotations...)
	}

	s.streamedPod = startStreamedPod(t, answers)
	s.deploy(s.objects)
	return s
}

// change applies a method to the pods with these indexes, in all sites.
func (s *mortalSites) change(method func(*mortalPod), indexes ...int) {
	for _, pods := range s.pods {
		for _, i := range indexes {
			method(pods[i])
		}
	}
}

// awaitAvoided waits for a number of avoided pods in each HTTP/2 site. It sends no calls, so none is needed to find them.
func (s *mortalSites) awaitAvoided(each int) {
	s.t.Helper()
	want := 0
	for protocol := range s.pods {
		if protocol.http2 {
			want += each
		}
	}

	polling.Fast.Eventually(s.t, "avoided pods", 15*time.Second, func() error {
		backends, err := haproxy.ListServers(s.t.Context(), filestore.Layout{Dir: filepath.Dir(s.RunDir())}.WorkerSocket(), "")
		if err != nil {
			return err
		}

		disabled := 0
		for _, server := range slices.Concat(slices.Collect(maps.Values(backends))...) {
			if server.State == haproxy.ServerMaintenance {
				disabled++
			}
		}

		reported := s.Metric("holdfast_agent_avoided_pods")
		return polling.Expect(disabled == want && reported == want, "%d are disabled and %d reported, want %d", disabled, reported, want)
	})
	if err := s.Verify(); err != nil {
		s.t.Fatal(err)
	}
}

// expectCallsTo requires that all calls succeed, that none is repeated, and that the pods with these indexes share them.
func (s *mortalSites) expectCallsTo(when string, indexes ...int) {
	s.t.Helper()
	const calls = 9
	s.change(func(pod *mortalPod) { pod.calls.Store(0) }, 0, 1, 2)
	for protocol, pods := range s.pods {
		client := s.dial(protocol)
		for range calls {
			if err := client.call(); err != nil {
				s.t.Fatalf("%s: %s: %v", when, protocol.name, err)
			}
		}

		var total int64
		for i, pod := range pods {
			total += pod.calls.Load()
			if got := pod.calls.Load(); (got > 0) != slices.Contains(indexes, i) {
				s.t.Errorf("%s: %s: pod %d got %d calls, want calls to the pods %v", when, protocol.name, i, got, indexes)
			}
		}
		if total != calls {
			s.t.Errorf("%s: %s: the pods got %d calls, want %d", when, protocol.name, total, calls)
		}
	}
}

func http2Protocols() []podProtocol {
	return slices.DeleteFunc(slices.Clone(podProtocols), func(p podProtocol) bool { return !p.http2 })
}

func stopPod(p *mortalPod) { p.stop() }

func TestDeadPods_GetNoHTTP2Calls(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	s := startMortalSites(t, http2Protocols())
	s.expectCallsTo("at first", 0, 1, 2)

	s.change(stopPod, 0)
	s.awaitAvoided(1)
	s.expectCallsTo("one refuses", 1, 2)

	for range 3 { // A check could follow one reload by chance.
		s.generation++
		s.deploy(s.objects)
		s.expectCallsTo("after a reload", 1, 2)
	}

	s.change((*mortalPod).dropConnections, 1)
	s.awaitAvoided(2)
	s.expectCallsTo("another drops", 2)

	// Without an agent, nothing could enable a server again.
	s.change(stopPod, 2)
	s.awaitAvoided(0)
	s.StopAgent()
	s.change((*mortalPod).start, 0, 1, 2)
	s.expectCallsTo("all return", 0, 1, 2)
}

func TestDeadPods_HTTP1IsRetriedInstead(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	s := startMortalSites(t, podProtocols[:2])
	s.change(stopPod, 0)
	s.expectCallsTo("one refuses", 1, 2)
}

func TestDeadPods_LoseTheirCookies(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	h2c := http2Protocols()[0]
	s := startMortalSites(t, []podProtocol{h2c}, "affinity: cookie")
	get := func(headers ...string) reply {
		connection := dialTCP(t, "", s.address())
		defer connection.Close()
		return exchange(t, connection, append([]string{"GET / HTTP/1.1", "Host: h2c.example"}, headers...)...)
	}

	first := get()
	cookie, err := http.ParseSetCookie(first.header.Get("Set-Cookie"))
	if err != nil {
		t.Fatal(err)
	}

	s.change(stopPod, slices.IndexFunc(s.pods[h2c], func(p *mortalPod) bool { return p.address.String() == first.body }))
	s.awaitAvoided(1)
	if got := get("Cookie: " + cookie.Name + "=" + cookie.Value); got.status != http.StatusOK {
		t.Errorf("the visitor of the dead pod gets %d", got.status)
	}
}

func TestDeadPods_HealthyOnesStayOnBusyCores(t *testing.T) {
	effort.SkipIfShort(t)
	s := startMortalSites(t, http2Protocols())
	ctx, cancel := context.WithTimeout(t.Context(), 4*time.Second)
	var load sync.WaitGroup
	defer load.Wait()
	defer cancel()
	for range 4 * runtime.GOMAXPROCS(0) { // These also delay the agent, which runs in this process.
		load.Go(func() {
			for ctx.Err() == nil {
				continue
			}
		})
	}

	for ctx.Err() == nil {
		if got := s.Metric("holdfast_agent_avoided_pods"); got > 0 {
			t.Fatalf("%d healthy pods are avoided", got)
		}
		time.Sleep(100 * time.Millisecond)
	}
	s.expectCallsTo("after the load", 0, 1, 2)
}
