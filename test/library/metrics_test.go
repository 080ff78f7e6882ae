package library

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/traffic"
	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/polling"
	"github.com/holdfast-project/holdfast/test/framework/proxycommand"
	"github.com/holdfast-project/holdfast/test/framework/rendertest"
)

// meteredPod runs workers and the agent's receiver with one directory for their sockets and their pipe.
type meteredPod struct {
	t        *testing.T
	dir      string
	registry *prometheus.Registry
	metrics  *traffic.Metrics
}

func newMeteredPod(t *testing.T) *meteredPod {
	t.Helper()
	dir, err := os.MkdirTemp("", "run") // t.TempDir can be too long for a socket
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	if err := traffic.CreatePipe(dir); err != nil {
		t.Fatal(err)
	}
	return &meteredPod{t: t, dir: dir}
}

func (p *meteredPod) startAgent() (stop func()) {
	p.registry = prometheus.NewRegistry()
	metrics := traffic.NewMetrics(p.registry)
	p.metrics = metrics
	ctx, cancel := context.WithCancel(p.t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		if err := metrics.Receive(ctx, p.dir); err != nil {
			p.t.Error(err)
		}
	})
	p.t.Cleanup(running.Wait)
	return func() {
		cancel()
		running.Wait()
	}
}

// startWorker gives the worker one thread, because the tests expect exact counts. With more and without holdfast-logs,
// HAProxy drops a line now and then, while another thread is writing to the pipe.
func (p *meteredPod) startWorker(out *render.RenderedOutput, edits ...string) ingressProxy {
	edits = append(edits, "hard-stop-after", "nbthread 1\n    hard-stop-after")
	configuration := strings.NewReplacer(append(edits, "/var/lib/holdfast/run", p.dir)...).Replace(string(out.Configuration))
	return startProxy(p.t, out.Output, configuration, proxycommand.Wrap(p.dir)...)
}

// gather returns the nonzero counters and the sums of the latencies, by "ingress,namespace,service[,class]".
func (p *meteredPod) gather() (counts map[string]int, seconds map[string]float64) {
	families, err := p.registry.Gather()
	if err != nil {
		p.t.Fatal(err)
	}
	counts = map[string]int{}
	seconds = map[string]float64{}
	for _, family := range families {
		for _, metric := range family.Metric {
			var labels []string
			for _, label := range metric.Label {
				labels = append(labels, label.GetValue())
			}
			if count := int(metric.GetCounter().GetValue()); count > 0 {
				counts[strings.Join(labels, ",")] = count
			}
			seconds[strings.Join(labels, ",")] += metric.GetHistogram().GetSampleSum()
		}
	}
	return counts, seconds
}

func (p *meteredPod) awaitCounts(want map[string]int) {
	p.t.Helper()
	polling.Fast.Eventually(p.t, "requests", 20*time.Second, func() error {
		got, _ := p.gather()
		diff := cmp.Diff(want, got)
		return polling.Expect(diff == "", "(-want +got):\n%s", diff)
	})
}

// sendOnly sends a request for shop.example without reading the response.
func sendOnly(t *testing.T, connection net.Conn, path string, headers ...string) net.Conn {
	t.Helper()
	t.Cleanup(func() { _ = connection.Close() })
	if _, err := fmt.Fprintf(connection, "GET %s HTTP/1.1\r\n%s\r\n\r\n", path, strings.Join(append(headers, "Host: shop.example"), "\r\n")); err != nil {
		t.Fatal(err)
	}
	return connection
}

func TestIngressLibrary_MetricsNameTheTenant(t *testing.T) {
	for _, accessLog := range []string{"true", "false"} {
		t.Run("accessLog="+accessLog, func(t *testing.T) {
			t.Parallel()
			pod := newMeteredPod(t)
			objects := startApp(t, func(w http.ResponseWriter, r *http.Request) {
				switch r.URL.Path {
				case "/":
					return
				case "/socket":
					w.Header().Set("Connection", "upgrade")
					w.Header().Set("Upgrade", "chat")
					w.WriteHeader(http.StatusSwitchingProtocols)
					w.(http.Flusher).Flush()
				case "/stream":
					w.WriteHeader(http.StatusEarlyHints)
					w.(http.Flusher).Flush()
				}
				<-t.Context().Done()
			}) + annotatedYAML("/slow", "proxy-read-timeout: '1'") + annotatedYAML("/closed", "allowlist-source-range: invalid") +
				ingressYAML(1, "blog", "posts", "blog.example", rootToWeb+"}")
			pod.startAgent()
			p := pod.startWorker(renderEdited(t, withSetting(`accessLog.enabled: `+accessLog), objects))
			idle := dial(t, p.web)
			sendOnly(t, dial(t, p.web), "/socket", "Connection: upgrade", "Upgrade: chat")
			sendOnly(t, dial(t, p.web), "/stream")
			for _, target := range []string{"shop.example/", "shop.example/slow", "shop.example/closed", "a.invented/", "b.invented/x|y|z|"} {
				p.get(t, "http://"+target)
			}
			began := time.Now()
			exchange(t, idle, "GET / HTTP/1.1", "Host: blog.example")
			took := time.Since(began) + 100*time.Millisecond
			_ = idle.Close()
			// The stream and the upgraded connection are counted although they are still open.
			pod.awaitCounts(map[string]int{
				"shop,shop,web,1xx": 1, "shop,shop,web,2xx": 2, "slow,shop,web,5xx": 1, "closed,shop,,4xx": 1, "posts,blog,web,5xx": 1, ",,,4xx": 2,
			})
			if _, seconds := pod.gather(); seconds["slow,shop,web"] < 0.9 || seconds["posts,blog,web"] > took.Seconds() {
				t.Errorf("latencies = %v, want 1s for the timeout, and at most %s for the request on an idle connection", seconds, took)
			}
		})
	}
}

func TestIngressLibrary_LinesTellForwardedFromRefused(t *testing.T) {
	effort.SkipIfShort(t)
	for _, accessLog := range []string{"true", "false"} {
		t.Run("accessLog="+accessLog, func(t *testing.T) {
			t.Parallel()
			pod := newMeteredPod(t)
			objects := startApp(t, func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusForbidden) }) +
				annotatedYAML("/listed", "allowlist-source-range: 192.0.2.0/24") + annotatedYAML("/moved", "permanent-redirect: 'https://example.org'") +
				ingressYAML(1, "blog", "posts", "blog.example", rootToWeb+"}")
			certificate, key := rendertest.KeyPair(t, "shop.example")
			if err := os.WriteFile(pod.dir+"/pem", append(certificate, key...), 0o600); err != nil {
				t.Fatal(err)
			}
			pod.startAgent()
			p := pod.startWorker(renderEdited(t, withSetting(`accessLog.enabled: `+accessLog), objects),
				"frontend web\n", fmt.Sprintf("frontend web\n    bind unix@%[1]s/tls ssl crt %[1]s/pem\n", pod.dir))

			const shop = " HTTP/1.1\r\nHost: shop.example\r\n"
			var want traffic.Counts
			for _, tc := range []struct {
				name, socket, request string
				forwarded, refused    int
			}{
				{name: "no PROXY header", socket: pod.dir + "/handover.sock", request: "GET /" + shop},
				{name: "the application's 403", socket: p.web, request: "GET /" + shop, forwarded: 1},
				{name: "allow list", socket: p.web, request: "GET /listed" + shop, refused: 1},
				{name: "redirect", socket: p.web, request: "GET /moved" + shop, refused: 1},
				{name: "unknown host", socket: p.web, request: "GET / HTTP/1.1\r\nHost: unknown\r\n", refused: 1},
				{name: "malformed request", socket: p.web, request: "\x01\r\n", refused: 1},
				{name: "failed handshake", socket: pod.dir + "/tls", request: "GET /" + shop, refused: 1},
				{name: "no pods", socket: p.web, request: "GET / HTTP/1.1\r\nHost: blog.example\r\n", forwarded: 1},
			} {
				_ = dial(t, tc.socket).Close() // a load balancer's health check counts as nothing
				connection := dial(t, tc.socket)
				_, _ = io.WriteString(connection, tc.request+"Connection: close\r\n\r\n")
				_, _ = io.Copy(io.Discard, connection)
				_ = connection.Close()
				want.Forwarded += tc.forwarded
				want.Refused += tc.refused
				polling.Fast.Eventually(t, tc.name, 20*time.Second, func() error {
					got := pod.metrics.History.Total()
					return polling.Expect(got == want, "total = %+v, want %+v", got, want)
				})
			}
			pod.awaitCounts(map[string]int{"shop,shop,web,4xx": 1, "listed,shop,web,4xx": 1, "moved,shop,,3xx": 1, ",,,4xx": 1, "posts,blog,web,5xx": 1})
		})
	}
}

func TestIngressLibrary_MetricsCountEachRequestOnceAcrossReload(t *testing.T) {
	effort.SkipIfShort(t)
	const inFlight = 100
	pod := newMeteredPod(t)
	var arrived sync.WaitGroup
	held, release := context.WithCancel(t.Context())
	defer release()
	out := renderObjects(t, startApp(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/held" {
			arrived.Done()
			<-held.Done()
			w.WriteHeader(http.StatusInternalServerError)
		}
	}))
	pod.startAgent()
	old := pod.startWorker(out, "proc.replaced bool(false)", "proc.replaced bool(true)")
	arrived.Add(inFlight)
	for range inFlight {
		sendOnly(t, dial(t, old.web), "/held")
	}
	arrived.Wait()
	idle := dial(t, old.web)
	defer idle.Close()
	exchange(t, idle, "GET / HTTP/1.1", "Host: shop.example")
	pod.awaitCounts(map[string]int{"shop,shop,web,2xx": 1})

	_ = os.Remove(pod.dir + "/handover.sock") // so that startWorker waits for the new listener
	pod.startWorker(out)
	stopGracefully(t, old)
	exchange(t, idle, "GET / HTTP/1.1", "Host: shop.example")
	release()
	pod.awaitCounts(map[string]int{"shop,shop,web,2xx": 2, "shop,shop,web,5xx": inFlight})
	if forwarded := pod.metrics.History.Total().Forwarded; forwarded > 2 {
		t.Errorf("a canary would count %d forwarded requests, want none of the stopping worker", forwarded)
	}
}

func TestIngressLibrary_ServesAndCountsWhileAgentRestarts(t *testing.T) {
	effort.SkipIfShort(t)
	pod := newMeteredPod(t)
	stop := pod.startAgent()
	p := pod.startWorker(renderObjects(t, startApp(t, func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "ok") })))
	p.get(t, "http://invented.example/")
	pod.awaitCounts(map[string]int{",,,4xx": 1})
	stop()
	for range 20 {
		if got, _ := p.get(t, "http://shop.example/"); got != "ok" {
			t.Fatalf("response without the agent = %q, want ok", got)
		}
	}
	pod.startAgent()
	// The pipe has kept the lines.
	pod.awaitCounts(map[string]int{"shop,shop,web,2xx": 20})
}

// To HAProxy, a frozen agent and a missing one are the same: nothing reads the pipe.
func TestIngressLibrary_ServesAndReportsDropsWhileAgentHangs(t *testing.T) {
	effort.SkipIfShort(t)
	const sent = 1500
	pod := newMeteredPod(t)
	// Long lines fill the pipe quickly.
	p := pod.startWorker(renderEdited(t, withSetting(`accessLog.enabled: false`), ""), "%ST %ts", "%ST %ts"+strings.Repeat("-", 900))
	client := dial(t, p.web)
	defer client.Close()
	_ = client.SetDeadline(time.Now().Add(time.Minute))
	for range sent {
		exchange(t, client, "GET / HTTP/1.1", "Host: invented.example")
	}

	scraper := dial(t, filepath.Join(filepath.Dir(p.web), "8405.sock"))
	scrape, _ := io.ReadAll(sendOnly(t, scraper, "/metrics?scope=global"))
	found := regexp.MustCompile(`(?m)^haproxy_process_dropped_logs_total ([1-9]\d*)`).FindSubmatch(scrape)
	if found == nil {
		t.Fatalf("HAProxy reports no dropped lines:\n%s", scrape)
	}
	dropped, _ := strconv.Atoi(string(found[1]))

	pod.startAgent()
	pod.awaitCounts(map[string]int{",,,4xx": sent - dropped})
	exchange(t, client, "GET / HTTP/1.1", "Host: invented.example")
	pod.awaitCounts(map[string]int{",,,4xx": sent - dropped + 1})
}
