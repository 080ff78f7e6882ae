package server

import (
	"net"
	"net/netip"
	"os"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/holdfast-project/holdfast/internal/endpoints"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/haproxy"
	"github.com/holdfast-project/holdfast/test/framework/effort"
)

// unreachableAddress returns an address that drops connection attempts, because its listener's queue is full.
func unreachableAddress(t *testing.T) netip.AddrPort {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	t.Cleanup(func() { listener.Close() })
	raw, err := listener.(*net.TCPListener).SyscallConn()
	must(t, err)
	must(t, raw.Control(func(fd uintptr) { must(t, syscall.Listen(int(fd), 0)) }))
	queued, err := net.Dial("tcp", listener.Addr().String())
	must(t, err)
	t.Cleanup(func() { queued.Close() })
	return netip.MustParseAddrPort(listener.Addr().String())
}

func TestEndpoints_UnreachablePodIsAvoided(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	library, err := os.ReadFile("../../../../test/library/testdata/ingress/haproxy.cfg")
	must(t, err)
	logging := "log-profile traffic\n    " +
		regexp.MustCompile(`on http-after-res format .*`).FindString(string(library)) + "\n    on any drop\n"
	p, sender, o := newStreamedPod(t)
	p.mustLoad(o.edit(t, api.ConfigPath, "timeout connect 10s", "timeout connect 450ms\n    retries 10\n    option redispatch 1").
		edit(t, api.ConfigPath, "frontend main\n", logging+`frontend main
    log "fd@${HOLDFAST_TRAFFIC_FD}" format short profile traffic local0
    log-format -
    http-request set-var(txn.route) str(b|web|shop|shop)
    http-after-response do-log
`))
	p.waitForHandover()
	lost := unreachableAddress(t)
	hasWeight := func(weight int) bool {
		return slices.ContainsFunc(p.serversOf("b"), func(s haproxy.Server) bool { return s.Address == lost && s.Weight == weight })
	}
	awaitAvoidance := func() {
		t.Helper()
		requests := 0
		eventually(t, "the avoidance", func() bool {
			requests++
			if got := p.servedNow(); got != "two" {
				t.Fatalf("response is %q", got)
			}
			return hasWeight(0)
		})
		t.Logf("avoided after %d requests", requests)
	}
	sender.Set("shop", readyAt(startApp(t, "two"), lost))
	eventually(t, "the new servers", func() bool { return hasWeight(1) && len(p.serversOf("b")) == 2 })
	awaitAvoidance()
	p.mustReach("two")
	if state := p.state(true); state.LastDrift != nil {
		t.Errorf("the avoidance counts as drift: %+v", state.LastDrift)
	}
	eventually(t, "another chance", func() bool { return hasWeight(1) })
	awaitAvoidance()
}

// A stopping worker closes its socket, but still serves a request on each idle connection.
func TestEndpoints_ReachStoppingWorker(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	p, sender, _ := newStreamedPod(t)
	conn, err := net.Dial("tcp", p.frontend())
	must(t, err)
	defer conn.Close()
	_, err = conn.Write([]byte("GET / HTTP/1.1\r\n"))
	must(t, err)
	p.mustReach("one")
	must(t, p.haproxy.Process.Signal(syscall.SIGUSR1))
	eventually(t, "the soft stop", func() bool {
		_, err := haproxy.ListServers(t.Context(), p.layout.WorkerSocket(), "")
		return err != nil
	})
	two := startApp(t, "two")
	sender.Set("shop", readyAt(two))
	eventually(t, "the new server", func() bool {
		servers, _ := queryCLI(t.Context(), p.layout.MasterSocket(), "@1 show servers state")
		return strings.Contains(servers, endpoints.ServerName(two))
	})
}
