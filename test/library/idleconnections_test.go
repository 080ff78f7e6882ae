package library

import (
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-project/holdfast/internal/endpoints"
	"github.com/holdfast-project/holdfast/test/framework/echo"
	"github.com/holdfast-project/holdfast/test/framework/effort"
)

// podIdleTimeout is that of gunicorn.
const podIdleTimeout = 2 * time.Second

// unluckyListener has connections whose idle timeout always strikes just as the next request arrives.
type unluckyListener struct {
	net.Listener
	accepted, lost atomic.Int64
}

func (l *unluckyListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	l.accepted.Add(1)
	return unluckyConn{conn, &l.lost}, err
}

type unluckyConn struct {
	net.Conn
	lost *atomic.Int64
}

func (c unluckyConn) Read(p []byte) (int, error) {
	began := time.Now()
	n, err := c.Conn.Read(p)
	if n > 0 && time.Since(began) >= podIdleTimeout {
		c.lost.Add(1)
		_ = c.Close()
		return 0, io.EOF
	}
	return n, err
}

func TestIdleConnections_CloseBeforeThePodClosesThem(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	answers := map[string]endpoints.Answer{}
	listeners := map[string]*unluckyListener{}
	var sites string
	for _, protocol := range podProtocols {
		listeners[protocol.name] = &unluckyListener{Listener: listenAt(t, "127.0.0.1:0")}
		at, _ := protocol.serve(t, listeners[protocol.name], echo.Handler("ok"))
		answers[protocol.name] = readyPods(at)
		sites += protocol.objects(80)
	}

	// The configuration lists this server. With HAProxy's default, its connection would delay the closing of all others.
	external := httptest.NewServer(http.HandlerFunc(respondOK))
	t.Cleanup(external.Close)
	sites += externalYAML("external", "127.0.0.1", portOf(t, external))

	answers["first"] = answers["http"]
	first := podProtocol{name: "first", annotation: "HTTP"}.objects(80)
	p := startStreamedPod(t, answers)
	p.settings = []string{`tenants.externalNames: {"namespaces":["*"]}`, "limits.threads: 1"}
	p.edits = []string{"{{ trim . }}", `{{ trim . | replace "127.0.0.0/8" "127.1.0.0/16" }}`, "parse-resolv-conf", "nameserver test 127.0.0.1:1"}
	p.deploy(first)

	callTwice := func(when string) {
		if got := getFrom(t, "127.0.0.1", p.address(), "/external").status; got != http.StatusOK {
			t.Fatalf("%s: the external name responds with %d", when, got)
		}

		var clients sync.WaitGroup
		for _, protocol := range podProtocols {
			client := p.dial(protocol)
			clients.Go(func() {
				for _, pause := range []time.Duration{0, podIdleTimeout + 100*time.Millisecond} {
					time.Sleep(pause)
					if err := client.call(); err != nil {
						t.Errorf("%s: %s after %s: %v", when, protocol.name, pause, err)
					}
				}
			})
		}
		clients.Wait()
	}

	if p.deploy(first + sites) {
		t.Fatal("adding the sites reloaded HAProxy")
	}
	callTwice("added at runtime")

	p.generation++
	p.deploy(first + sites)
	callTwice("after a reload")

	for _, protocol := range podProtocols {
		if lost := listeners[protocol.name].lost.Load(); lost > 0 {
			t.Errorf("%s: the pod has lost %d calls", protocol.name, lost)
		}

		const calls = 30
		client := p.dial(protocol)
		before := listeners[protocol.name].accepted.Load()
		for range calls {
			if err := client.call(); err != nil {
				t.Fatalf("%s: %v", protocol.name, err)
			}
		}
		if opened := listeners[protocol.name].accepted.Load() - before; opened > calls/2 {
			t.Errorf("%s: %d steady calls opened %d connections", protocol.name, calls, opened)
		}
	}

	loaded, err := os.ReadFile(filepath.Join(p.RunDir(), "../current/haproxy.cfg"))
	if err != nil {
		t.Fatal(err)
	}
	if auth := regexp.MustCompile(`server auth .*`).Find(loaded); !strings.Contains(string(auth), "pool-purge-delay") {
		t.Errorf("the connections of %q would delay the closing of all others", auth)
	}
	if err := p.Verify(); err != nil {
		t.Error(err)
	}
}
