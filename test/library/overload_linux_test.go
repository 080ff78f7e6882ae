package library

import (
	"bytes"
	"context"
	"crypto/tls"
	"flag"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"text/tabwriter"
	"time"

	"github.com/go-logr/logr"
	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/haproxy"
	"github.com/holdfast-project/holdfast/internal/proxy/logrelay"
	"github.com/holdfast-project/holdfast/test/framework/echo"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/requires"
)

var fullOverload = flag.Bool("full-overload", false, "run TestOverload with the shipped limits instead of a fifth, and print a table")

const (
	shedMetric    = "holdfast_agent_ingress_shed_requests_total"
	slotsMetric   = "holdfast_agent_request_slots_used"
	endedMetric   = "holdfast_agent_ended_streams_total"
	avoidedMetric = "holdfast_agent_avoided_pods"
)

// overloadCase leaves its overload in place when cause returns.
type overloadCase struct {
	name  string
	cause func(*overloadPod)
}

var overloadCases = []overloadCase{
	{"TwoServicesHang", func(p *overloadPod) { p.hang(overHTTP2, tenSites[:2]...) }},
	{"TenServicesHang", func(p *overloadPod) { p.hang(overHTTP2, tenSites...) }},
	{"TenServicesHangOverHTTP1", func(p *overloadPod) { p.hang(overHTTP1, tenSites...) }},
	{"TenServicesHangInTurn", servicesHangInTurn},
	{"ServiceHangsBesideIdleClients", serviceHangsBesideIdleClients},
	{"ServicesHangAcrossReload", servicesHangAcrossReload},
	{"ServicesHangBesideWebSockets", servicesHangBesideWebSockets},
	{"ServicesHangBesideGRPCStreams", servicesHangBesideGRPCStreams},
	{"UnreadNotFound", func(p *overloadPod) { p.neverRead(scaled(50), "/") }},
	{"UnreadUncountedResponses", unreadUncountedResponses},
	{"FewUploadsStall", fewUploadsStall},
	{"UploadsStall", func(p *overloadPod) { p.besideHealthyStreams(func() { p.stallUploads(600) }) }},
	{"UploadsStallRepeatedly", uploadsStallRepeatedly},
	{"UploadsStallAcrossReload", uploadsStallAcrossReload},
	{"DownloadsStall", downloadsStall},
	{"HandshakesNeverStart", handshakesNeverStart},
	{"OnePodHangs", func(p *overloadPod) { p.expectAvoidance(func(http.ResponseWriter, *http.Request) { <-p.load.Done() }) }},
	{"OnePodFails", func(p *overloadPod) { p.expectAvoidance(respondWith500) }},
	{"OneURLFailsOnEveryPod", func(p *overloadPod) { p.failBesideGoodRequests("/error") }},
	{"LongPollsAreCanceled", func(p *overloadPod) { p.failBesideGoodRequests("/hang") }},
	{"WeakCiphers", weakCiphers},
	{"HealthyBurst", func(p *overloadPod) { p.finish(p.hold(scaled(2000), overHTTP1, "s0")) }},
	{"HealthyRollout", healthyRollout},
	{"UploadsEndInOldWorkers", uploadsEndInOldWorkers},
}

func TestMain(m *testing.M) {
	if filepath.Base(os.Args[0]) == logrelay.Program { // See installRelay.
		os.Exit(logrelay.Main(os.Args))
	}

	flag.Parse()
	if *fullOverload {
		effort.RunOnly(TestOverload)
	}
	os.Exit(m.Run())
}

// TestOverload judges each case by 40 concurrent requests of another tenant, by HAProxy's memory, and by whether the
// overloaded Service works again afterwards.
func TestOverload(t *testing.T) {
	if *fullOverload && !testing.Verbose() {
		klog.SetLogger(logr.Discard()) // gRPC would log each aborted stream.
		defer klog.ClearLogger()
	}
	table := tabwriter.NewWriter(os.Stdout, 0, 0, 3, ' ', 0)
	fmt.Fprintln(table, "CASE\tRESULT\tOTHERS' FAILED REQUESTS\tPEAK MIB\tSHED\tENDED STREAMS\tLOST\tWITHOUT PROTECTION\tNOTE")
	cases := effort.Choose(overloadCases, overloadCases[:1])
	if *fullOverload {
		cases = slices.Concat(overloadCases, controlledCases)
	}
	for i, tc := range cases {
		t.Run(tc.name, func(t *testing.T) {
			if *fullOverload {
				fmt.Println("overload:", tc.name)
			}
			control := "-"
			if hasControl := i >= len(overloadCases); hasControl {
				control = runControl(t, tc)
			}
			p := startOverloadPod(t)
			defer func() {
				result := map[bool]string{false: "ok", true: "FAIL"}[t.Failed()]
				fmt.Fprintf(table, "%s\t%s\t%d of %d\t%d\t%d\t%d\t%s\t%s\t%s\n", tc.name, result,
					p.failed.Load(), p.sent.Load(), p.peakBytes.Load()>>20, p.Metric(shedMetric), p.Metric(endedMetric), &p.losses, control, p.note)
			}()
			p.keepRequesting("bystander")
			tc.cause(p)
			p.finish(p.hold(scaled(40), overHTTP1, "bystander"))

			p.endLoad()
			p.clients.Wait()
			p.await("the overloaded Service", func() bool { return p.get("s0", "/", overloadTimeout) == nil })
			if peak, limit := p.peakBytes.Load(), int64(scaled(shippedMemoryLimit)); peak >= limit {
				t.Errorf("HAProxy used %d MiB, but its limit is %d MiB", peak>>20, limit>>20)
			}
		})
	}
	if *fullOverload {
		_ = table.Flush()
	}
}

func TestHop_Overload(t *testing.T) {
	runThroughHop(t, map[string]func(*testing.T){"Overload": TestOverload, "Sessions": TestSessions_ShowTheirHTTPVersion})
}

// hang sends the sites more requests than the proxy has slots. The applications never respond.
func (p *overloadPod) hang(version httpVersion, sites ...string) {
	held := int(p.hold(scaled(6000), version, sites...).held.Load())
	p.note = fmt.Sprint(held, " requests hang")
	p.finish(p.hold(scaled(40), overHTTP2, "bystander"))
	if p.t.Failed() {
		return
	}
	p.await("the metrics to show the overload", func() bool { return p.Metric(shedMetric) > 0 && p.Metric(slotsMetric) >= held })
}

func servicesHangInTurn(p *overloadPod) {
	p.hang(overHTTP2, tenSites[0])
	for _, site := range tenSites[1:] {
		p.hold(scaled(1000), overHTTP2, site)
	}
	p.note = fmt.Sprint(p.Metric(slotsMetric), " slots are in use")
}

func serviceHangsBesideIdleClients(p *overloadPod) {
	p.finish(p.hold(scaled(2000), overHTTP1, "bystander"))
	p.hang(overHTTP1, "s0")
}

func servicesHangAcrossReload(p *overloadPod) {
	p.hang(overHTTP2, tenSites...)
	p.reload()
	p.hang(overHTTP2, tenSites...)
}

// The WebSockets belong to the bystander, and must not use up the share of its ordinary requests.
func servicesHangBesideWebSockets(p *overloadPod) {
	check := p.openSessions(scaled(1000), echo.WebSocket, "bystander")
	p.hang(overHTTP2, tenSites...)
	check()
}

func servicesHangBesideGRPCStreams(p *overloadPod) {
	check := p.openSessions(scaled(1000), echo.GRPCStream, "calls")
	p.hang(overHTTP2, tenSites...)
	check()
}

// neverRead sends 100 requests for an unknown host on each of some HTTP/2 connections, and accepts no response bodies.
// No client library does that. headers has pairs of names and values.
func (p *overloadPod) neverRead(connections int, path string, headers ...string) {
	const streams = 100
	var block bytes.Buffer
	encoder := hpack.NewEncoder(&block)
	for field := range slices.Chunk(append([]string{":method", "GET", ":scheme", "http", ":authority", "unknown.example", ":path", path}, headers...), 2) {
		p.must(encoder.WriteField(hpack.HeaderField{Name: field[0], Value: field[1], Sensitive: true}))
	}
	frames := bytes.NewBufferString(http2.ClientPreface)
	writer := http2.NewFramer(frames, nil)
	p.must(writer.WriteSettings(http2.Setting{ID: http2.SettingInitialWindowSize, Val: 0}))
	for i := range uint32(streams) {
		p.must(writer.WriteHeaders(http2.HeadersFrameParam{StreamID: 2*i + 1, BlockFragment: block.Bytes(), EndStream: true, EndHeaders: true}))
	}
	for range connections {
		conn := p.dialSilently(p.httpPort)
		_, err := conn.Write(frames.Bytes())
		p.must(err)
		reader := http2.NewFramer(nil, conn)
		for responses := 0; responses < streams; {
			frame, err := reader.ReadFrame()
			if err != nil || frame.Header().Type == http2.FrameGoAway {
				break
			}
			if frame.Header().Type == http2.FrameHeaders {
				responses++
			}
		}
	}
}

func (p *overloadPod) dialSilently(port int) net.Conn {
	conn, err := net.DialTimeout("tcp", fmt.Sprint("127.0.0.1:", port), overloadTimeout)
	p.must(err)
	p.must(conn.SetDeadline(time.Now().Add(overloadTimeout)))
	context.AfterFunc(p.load, func() { _ = conn.Close() })
	return conn
}

func unreadUncountedResponses(p *overloadPod) {
	p.neverRead(scaled(400), "/holdfast-healthz")
	p.neverRead(scaled(400), "/", "cdn-loop", strings.Repeat("a,", 11)+"a")
	if peak := p.peakBytes.Load(); peak > int64(scaled(shippedMemoryLimit))/4 {
		p.t.Errorf("HAProxy used %d MiB, so it keeps the responses", peak>>20)
	}
}

// These uploads exceed 3/8 of the memory limit, but not half of it. So even the WebSockets of their own pod stay open.
func fewUploadsStall(p *overloadPod) {
	check := p.openSessions(scaled(100), echo.WebSocket, "s0")
	p.besideHealthyStreams(func() { p.stallUploads(270) })
	check()
}

func uploadsStallRepeatedly(p *overloadPod) {
	for range 3 {
		p.stallUploads(500)
	}
}

func uploadsStallAcrossReload(p *overloadPod) {
	p.besideHealthyStreams(func() {
		p.stallUploads(240)
		p.reload()
		p.stallUploads(600)
	})
}

// A WebSocket keeps each old worker running after its uploads have ended. Together, their peaks exceed the limit.
func uploadsEndInOldWorkers(p *overloadPod) {
	// A worker needs this for itself. It depends on the size of the template.
	p.await("the bootstrap worker to exit", func() bool { return len(*p.workers.Load()) == 1 })
	workerBytes := p.residentBytes()

	for range 8 {
		check := p.openSessions(1, echo.WebSocket, "bystander")
		defer check()

		endUploads := p.startStalledUploads(80, "s0")
		time.Sleep(2 * time.Second) // Let the uploads fill their buffers.
		p.reload()
		endUploads()
	}

	want := int64(len(p.Workers()))*workerBytes + int64(scaled(shippedMemoryLimit)/8)
	defer func() {
		p.t.Logf("%d workers keep %d of at most %d MiB", len(p.Workers()), p.residentBytes()>>20, want>>20)
	}()
	p.await("the old workers to return their memory", func() bool { return p.residentBytes() < want })
	p.note = fmt.Sprint(len(p.Workers()), " workers keep ", p.residentBytes()>>20, " MiB")
	if ended := p.Metric(endedMetric); ended > 0 {
		p.t.Errorf("the agent ended %d streams, although they fit", ended)
	}
}

// The memory guard does not count HTTP/1.1 uploads, because they use little memory. It reads the HTTP version from the
// request line in "show sess", so the configuration must make HAProxy keep that line.
func TestSessions_ShowTheirHTTPVersion(t *testing.T) {
	effort.SkipIfShort(t)
	for _, accessLog := range []string{"true", "false"} {
		t.Run("accessLog="+accessLog, func(t *testing.T) {
			p := startOverloadPod(t)
			p.edit = withSetting(`accessLog.enabled: ` + accessLog)
			p.reload()
			p.await("the old worker to exit", func() bool { return len(p.Workers()) == 1 })
			p.hold(1, overHTTP1, "s1")
			p.hold(1, overHTTP2, "s2")
			client := haproxy.Client{WorkerSocket: filepath.Join(p.RunDir(), "worker.sock")}
			sessions, err := client.SessionsWithVersions(t.Context())
			p.must(err)
			byBackend := map[string]haproxy.Session{}
			for _, s := range sessions {
				byBackend[s.Backend] = s
			}
			if first, second := byBackend["s1_s1_80"], byBackend["s2_s2_80"]; !first.HTTP1 || second.HTTP1 || first.Connection == second.Connection {
				t.Errorf("got %+v, want separate connections, and HTTP/1.1 only for s1", sessions)
			}
		})
	}
}

// besideHealthyStreams runs stall beside quiet gRPC streams, and beside an upload whose application reads slowly.
func (p *overloadPod) besideHealthyStreams(stall func()) {
	check := p.openSessions(scaled(2000), echo.GRPCStream, "calls")
	conn, err := p.connect(p.load, overHTTP2)
	p.must(err)
	p.clients.Go(func() {
		err := expectOK(conn, siteRequest(p.load, "bystander", "/slowly", zeros{}))
		if p.load.Err() == nil {
			p.t.Errorf("the healthy upload ended early: %v", err)
		}
	})
	stall()
	p.await("the agent to end streams", func() bool { return p.Metric(endedMetric) > 0 })
	check()
}

// awaitSteadyMemory waits until HAProxy's peak memory has stopped growing.
func (p *overloadPod) awaitSteadyMemory() {
	for previous := int64(0); p.peakBytes.Load() > previous+1<<20; time.Sleep(time.Second) {
		previous = p.peakBytes.Load()
	}
}

func (p *overloadPod) stallUploads(uploads int) {
	p.startStalledUploads(uploads, "s0")
	p.awaitSteadyMemory()
}

// startStalledUploads starts uploads to each site on separate connections, and the applications do not read them. Their clients
// are other processes, because so many busy goroutines would delay the agent.
func (p *overloadPod) startStalledUploads(uploads int, sites ...string) (end func()) {
	ctx, end := context.WithCancel(p.load)
	body := filepath.Join(p.t.TempDir(), "body")
	p.must(os.WriteFile(body, make([]byte, 16<<20), 0o600))
	c := p.newCrowd(0)
	context.AfterFunc(ctx, c.release)
	count := fmt.Sprint(scaled(uploads))
	// Some versions of h2load would choose P-384, whose slow handshakes flatten the burst.
	args := []string{"--groups=X25519", "-c", count, "-n", count, "-d", body, "-H", "Crowd: " + c.name}
	if !*fullOverload {
		args = append(args, "--rate=1", "--rate-period=50ms") // Otherwise the smaller limit would be reached five times as fast.
	}
	endedBefore := p.Metric(endedMetric)
	for _, site := range sites {
		target := []string{"-H", ":authority: " + site + ".example", fmt.Sprint("https://127.0.0.1:", p.httpsPort)}
		client := exec.CommandContext(ctx, requires.Program(p.t, "h2load"), slices.Concat(args, target)...)
		p.must(client.Start())
		p.clients.Go(func() { _ = client.Wait() })
	}
	// The agent can end an upload before it reaches the application.
	p.await("the uploads", func() bool { return int(c.held.Load())+p.Metric(endedMetric)-endedBefore >= scaled(uploads)*len(sites) })
	return end
}

// An application sends over HTTP/2 to clients that stop reading. Their other requests must not be blocked.
func downloadsStall(p *overloadPod) {
	var conns []*http.ClientConn
	for range scaled(600) {
		conn, err := p.connect(p.load, overHTTP2)
		p.must(err)
		response, err := conn.RoundTrip(siteRequest(p.load, "calls", "/download", nil))
		p.must(err)
		context.AfterFunc(p.load, func() { _ = response.Body.Close() })
		conns = append(conns, conn)
	}
	p.awaitSteadyMemory()
	ctx, cancel := context.WithTimeout(p.load, overloadTimeout)
	defer cancel()
	p.record(expectOK(conns[0], siteRequest(ctx, "calls", "/", nil)))
}

func handshakesNeverStart(p *overloadPod) {
	began := time.Now()
	first := p.dialSilently(p.httpsPort)
	for range scaled(4800) {
		p.dialSilently(p.httpsPort)
	}
	if _, err := io.Copy(io.Discard, first); os.IsTimeout(err) {
		p.t.Fatal("the proxy keeps a connection without a handshake")
	}
	p.note = fmt.Sprintf("closed after %.0f s", time.Since(began).Seconds())
}

func respondWith500(w http.ResponseWriter, _ *http.Request) {
	w.WriteHeader(http.StatusInternalServerError)
}

// requestsToBadPod sends 300 requests to a site with three pods, from five clients that give up after a second. It
// returns how many of them reached the bad pod.
func (p *overloadPod) requestsToBadPod(bad http.HandlerFunc) int64 {
	var lost atomic.Int64
	p.setPods("s0", p.startHealthyPod(), p.startHealthyPod(), p.startPod(func(w http.ResponseWriter, r *http.Request) {
		lost.Add(1)
		bad(w, r)
	}))
	p.awaitTrafficMetrics()
	var clients sync.WaitGroup
	for range 5 {
		clients.Go(func() {
			for range 60 {
				_ = p.get("s0", "/", time.Second)
				time.Sleep(50 * time.Millisecond)
			}
		})
	}
	clients.Wait()
	return lost.Load()
}

func (p *overloadPod) expectAvoidance(bad http.HandlerFunc) {
	lost := p.requestsToBadPod(bad)
	p.note = fmt.Sprint(lost, " of its Service's 300 requests failed")
	if lost >= 30 {
		p.t.Fatal(p.note)
	}
	p.await("the metric to show the pod", func() bool { return p.get("s0", "/", time.Second) == nil && p.Metric(avoidedMetric) == 1 })
	p.must(p.Verify())
}

func TestOutlierDetection_Exemptions(t *testing.T) {
	effort.SkipIfShort(t)
	for name, exempt := range map[string]func(*overloadPod){
		"setting": func(p *overloadPod) { p.edit = withSetting(`traffic.outlierDetection: false`) },
		"hash": func(p *overloadPod) {
			const ingress = "metadata: {namespace: s0"
			p.objects = strings.Replace(p.objects, ingress, withAnnotations(ingress, "upstream-hash-by: $http_x_request_id"), 1)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := startOverloadPod(t)
			exempt(p)
			p.reload()
			if lost := p.requestsToBadPod(respondWith500); lost == 0 || p.Metric(avoidedMetric) > 0 {
				t.Errorf("the failing pod got %d of 300 requests, want its full share", lost)
			}
		})
	}
}

// failBesideGoodRequests sends bursts of requests for a path that fails on all pods of a site. Its other requests must succeed.
func (p *overloadPod) failBesideGoodRequests(path string) {
	p.setPods("s0", p.startHealthyPod(), p.startHealthyPod(), p.startHealthyPod())
	p.keepRequesting("s0")
	for range scaled(15) {
		var burst sync.WaitGroup
		for range 60 {
			burst.Go(func() { _ = p.get("s0", path, 300*time.Millisecond) })
		}
		burst.Wait()
		time.Sleep(100 * time.Millisecond)
	}
	p.note = fmt.Sprint(p.Metric(avoidedMetric), " pods are avoided")
}

func weakCiphers(p *overloadPod) {
	accepted := 0
	for _, suite := range slices.Concat(tls.CipherSuites(), tls.InsecureCipherSuites()) {
		config := &tls.Config{InsecureSkipVerify: true, MaxVersion: tls.VersionTLS12, CipherSuites: []uint16{suite.ID}}
		if tls.Client(p.dialSilently(p.httpsPort), config).Handshake() != nil {
			continue
		}
		accepted++
		if !strings.HasPrefix(suite.Name, "TLS_ECDHE_") || strings.Contains(suite.Name, "_CBC_") {
			p.t.Errorf("the proxy accepts %s", suite.Name)
		}
	}
	p.note = fmt.Sprint(accepted, " suites for TLS 1.2")
	if accepted == 0 {
		p.t.Error(p.note)
	}
}

// Each pod is replaced while the site has 2,000 open requests.
func healthyRollout(p *overloadPod) {
	pods := []netip.AddrPort{p.startHealthyPod(), p.startHealthyPod(), p.startHealthyPod()}
	p.setPods("s0", pods...)
	p.keepRequesting("s0")
	for range len(pods) {
		open := p.hold(scaled(2000), overHTTP2, "s0")
		pods = append(pods[1:], p.startHealthyPod())
		p.setPods("s0", pods...)
		p.finish(open)
	}
}
