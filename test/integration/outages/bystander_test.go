//go:build integration

package outages

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"net"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/crypto/bcrypt"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/wait"

	"github.com/holdfast-project/holdfast/test/framework/echo"
)

var (
	bystanderFor = flag.Duration("bystander-for", 5*time.Minute, "duration of the test of a busy tenant's bystander")
	tenantPause  = flag.Duration("tenant-pause", 0, "pause between the busy tenant's rounds of changes")
)

const (
	// bystanderStreams is the number of WebSockets, and also that of gRPC streams.
	bystanderStreams = 100
	// bystanderLatency is the longest time from a bystander's stored change until all proxies serve it.
	bystanderLatency = 2 * time.Second
	// bystanderPause is the time between two of the bystander's changes.
	bystanderPause = 2 * time.Second
	// tenantSockets is the number of WebSockets that the tenant keeps open, each for at least tenantSocketLife.
	tenantSockets    = 20
	tenantSocketLife = 5 * time.Second
	// tenantEndpoints is the number of addresses that the tenant's rollouts cycle through.
	tenantEndpoints = 50
	// tenantIngresses is the number of the tenant's short-lived Ingresses that exist at a time.
	tenantIngresses = 10
)

// tenantEdits are the annotations that the tenant cycles through, without their prefix.
var tenantEdits = []map[string]string{
	{},
	{"affinity": "cookie", "session-cookie-name": "route"},
	{"allowlist-source-range": "10.0.0.0/8", "denylist-source-range": "192.0.2.0/24"},
	{"allowlist-source-range": "invalid"},
	{"app-root": "/app", "from-to-www-redirect": "true"},
	{"auth-tls-secret": tenant + "/credentials", "auth-tls-verify-client": "on"},
	{"auth-type": "basic", "auth-secret": "credentials"},
	{"auth-url": "http://rolling/check", "auth-signin": "/login", "auth-response-headers": "X-User"},
	{"backend-protocol": "GRPC"},
	{"backend-protocol": "HTTPS"},
	{"configuration-snippet": "add_header A b;"},
	{"enable-cors": "true", "proxy-body-size": "8m"},
	{"force-ssl-redirect": "true"},
	{"limit-rps": "5", "limit-connections": "2"},
	{"permanent-redirect": "https://new.example"},
	{"proxy-read-timeout": "7200", "ssl-redirect": "false"},
	{"upstream-hash-by": "$request_uri"},
	{"use-regex": "true", "rewrite-target": "/x", "x-forwarded-prefix": "/app", "upstream-vhost": "inner.example"},
}

// TestBystander_IsUnaffectedByBusyTenant checks that one tenant's routine changes never harm another tenant.
func TestBystander_IsUnaffectedByBusyTenant(t *testing.T) {
	requireMode(t, "bystander")
	requireOwnCluster(t)
	applyManifests(t, shippedManifests(t))
	newSuite(t).run(t, "BusyTenant", func(s *scenario) (repair func()) {
		proxies, err := s.readyPods(s.t.Context(), proxySelector)
		must(s.t, err)
		b := &bystanderTest{scenario: s, proxies: proxies, hostIP: proxies[0].Status.HostIP}
		own := s.newHTTPSSite(bystander, "own")
		s.serve(own)
		streams := b.openStreams()
		reloadsBefore := b.reloads()

		stopTenant := b.startTenant()
		stopStreams := inBackground(s.t, func(ctx context.Context) {
			wait.UntilWithContext(ctx, func(context.Context) { streams = b.survivors(streams, (*echo.Session).Step) }, 2*time.Second)
		})
		var rollouts, additions []timedChange
		for n, end := 0, time.Now().Add(*bystanderFor); time.Now().Before(end); n++ {
			rollouts = append(rollouts, b.timeRollout(own))
			time.Sleep(bystanderPause)
			additions = append(additions, b.timeAddition(fmt.Sprint("new-", n)))
			time.Sleep(bystanderPause)
		}
		stopTenant()
		stopStreams()

		s.report("%d of the bystander's %d WebSockets and gRPC streams survived", len(b.survivors(streams, (*echo.Session).Finish)), 2*bystanderStreams)
		b.expectPrompt("new endpoints", rollouts)
		b.expectPrompt("new applications", additions)
		reloads := b.reloads() - reloadsBefore
		s.report("%d proxies reloaded %.0f times in total", len(proxies), reloads)
		if reloads != 0 {
			s.t.Errorf("%.0f reloads, want none", reloads)
		}
		return func() {}
	})
}

type bystanderTest struct {
	*scenario
	proxies []corev1.Pod
	// hostIP is an address of the test's process that an EndpointSlice may have.
	hostIP string
}

func (b *bystanderTest) startEcho() (port int) {
	return echo.Start(b.t, echo.H2C, net.JoinHostPort(b.hostIP, "0"), "echo")
}

// serveEcho makes a site lead to a new echo application.
func (b *bystanderTest) serveEcho(target *site) {
	b.put(endpointSlices, target.app.endpointSlice(target.name, b.hostIP, b.startEcho()))
	b.put(ingresses, target.manifest())
	b.await(target.host()+" is served", func(ctx context.Context) error {
		return b.client.everyProxy(ctx, func(proxy *corev1.Pod) error {
			got, err := b.client.get(ctx, proxy, target, "/")
			if err == nil && got.Body != "echo" {
				return fmt.Errorf("status %d, body %q", got.Status, got.Body)
			}
			return err
		})
	})
}

// dial connects to one of the proxies, which n selects.
func (b *bystanderTest) dial(ctx context.Context, target *site, n int, http2 bool) (*echo.Conn, error) {
	address := net.JoinHostPort(b.proxies[n%len(b.proxies)].Status.PodIP, strconv.Itoa(httpsPort))
	return echo.Client{Network: "tcp", Address: address, Host: target.host(), TLS: true, HTTP2: http2}.Dial(ctx)
}

func (b *bystanderTest) openStreams() (streams []*echo.Session) {
	sockets := b.newHTTPSSite(bystander, "sockets")
	calls := b.newHTTPSSite(bystander, "calls")
	calls.annotations = nginxAnnotations(map[string]string{"backend-protocol": "GRPC"})
	for kind, target := range map[echo.Kind]*site{echo.WebSocket: sockets, echo.GRPCStream: calls} {
		b.serveEcho(target)
		for i := range bystanderStreams {
			conn, err := b.dial(b.t.Context(), target, i, kind == echo.GRPCStream)
			must(b.t, err)
			b.t.Cleanup(conn.Close)
			stream, err := conn.Open(b.t.Context(), kind)
			must(b.t, err)
			streams = append(streams, stream)
		}
	}
	return streams
}

// survivors returns the streams for which step succeeds, and fails the test for the others.
func (b *bystanderTest) survivors(streams []*echo.Session, step func(*echo.Session) error) []*echo.Session {
	return slices.DeleteFunc(streams, func(stream *echo.Session) bool {
		err := step(stream)
		if err != nil {
			b.t.Errorf("%s: a stream of the bystander broke: %v", time.Now().Format(time.TimeOnly), err)
		}
		return err != nil
	})
}

// timedChange is the time at which a change was stored, and how much later all proxies served it.
type timedChange struct {
	began time.Time
	took  time.Duration
}

// expectPrompt reports the latency of one kind of change, and fails the test for each that exceeds bystanderLatency.
func (b *bystanderTest) expectPrompt(kind string, changes []timedChange) {
	var latencies []float64
	for _, change := range changes {
		latencies = append(latencies, change.took.Seconds())
		if change.took > bystanderLatency {
			b.t.Errorf("%s: one of the bystander's %s took %s, want at most %s", change.began.Format(time.StampMilli), kind, change.took, bystanderLatency)
		}
	}
	b.t.Logf("seconds until the bystander's %s were served, in order: %.2f", kind, latencies)
	slices.Sort(latencies)
	b.report("the bystander's %d %s were served after %.2f s (median) and %.2f s (slowest)", len(changes), kind, latencies[len(latencies)/2], slices.Max(latencies))
}

// timeRollout replaces the endpoint of a site.
func (b *bystanderTest) timeRollout(target *site) timedChange {
	must(b.t, target.app.replaceEndpoint(b.t.Context(), b.cluster, b.backendIP))
	return b.timeUntilServed(target)
}

// timeAddition adds a site, and deletes its Ingress once it is served.
func (b *bystanderTest) timeAddition(name string) timedChange {
	target := b.newHTTPSSite(bystander, name)
	b.put(ingresses, target.manifest())
	defer b.remove(ingresses, bystander, target.name)
	return b.timeUntilServed(target)
}

func (b *bystanderTest) timeUntilServed(target *site) timedChange {
	began := time.Now()
	for i := range b.proxies {
		var last error
		err := wait.PollUntilContextTimeout(b.t.Context(), 50*time.Millisecond, *waitLimit, true, func(ctx context.Context) (bool, error) {
			last = b.client.check(ctx, &b.proxies[i], target, target.app.revision())
			return last == nil, nil
		})
		must(b.t, errors.Join(err, last))
	}
	return timedChange{began: began, took: time.Since(began)}
}

func (b *bystanderTest) reloads() float64 {
	sums := map[string]float64{}
	for i := range b.proxies {
		must(b.t, b.addMetrics(b.t.Context(), sums, &b.proxies[i], "9445"))
	}
	count, ok := sums["holdfast_agent_reloads_total"]
	if !ok {
		b.t.Fatal("the agents do not report their reloads")
	}
	return count
}

// startTenant starts the tenant's changes and its clients. stop reports how much they did.
func (b *bystanderTest) startTenant() (stop func()) {
	rolling := b.newHTTPSSite(tenant, "rolling")
	b.serveEcho(rolling)
	edited := b.newHTTPSSite(tenant, "edited")
	edited.app = rolling.app
	hash, err := bcrypt.GenerateFromPassword([]byte("password"), bcrypt.MinCost)
	must(b.t, err)
	b.put(secrets, object{
		"apiVersion": "v1", "kind": "Secret", "metadata": object{"namespace": tenant, "name": "credentials"},
		"data": object{"auth": append([]byte("user:"), hash...), "ca.crt": b.authority.PEM},
	}.String())
	var ports []int
	for range tenantEndpoints {
		ports = append(ports, b.startEcho())
	}
	// The number of applications exceeds that of Ingresses, so that each new Ingress needs a new backend.
	var shortLived []*site
	for i := range 3 * tenantIngresses {
		shortLived = append(shortLived, b.newHTTPSSite(tenant, fmt.Sprint("short-", i)))
	}

	var stops []func()
	repeat := func(what string, pause time.Duration, count *atomic.Int64, step func(ctx context.Context, n int) error) {
		stops = append(stops, inBackground(b.t, func(ctx context.Context) {
			wait.UntilWithContext(ctx, func(ctx context.Context) {
				if err := step(ctx, int(count.Add(1)-1)); err != nil && ctx.Err() == nil {
					b.traffic.record(fmt.Errorf("the tenant's %s: %w", what, err))
				}
			}, pause)
		}))
	}
	var rounds, sockets atomic.Int64
	repeat("changes", *tenantPause, &rounds, func(ctx context.Context, n int) error {
		edited.annotations = nginxAnnotations(tenantEdits[n%len(tenantEdits)])
		certificate, key := b.authority.Issue(rolling.host(), nil)
		err := errors.Join(
			b.apply(ctx, endpointSlices, rolling.app.endpointSlice(rolling.name, b.hostIP, ports[n%len(ports)])),
			b.apply(ctx, ingresses, edited.manifest()),
			b.apply(ctx, secrets, tlsSecret(tenant, rolling.secret, certificate, key)),
			b.apply(ctx, ingresses, shortLived[n%len(shortLived)].manifest()),
		)
		if err != nil || n < tenantIngresses {
			return err
		}
		return b.dynamic.Resource(ingresses).Namespace(tenant).Delete(ctx, shortLived[(n-tenantIngresses)%len(shortLived)].name, metav1.DeleteOptions{})
	})
	for range tenantSockets {
		repeat("WebSocket", trafficInterval, &sockets, func(ctx context.Context, n int) error { return b.holdSocket(ctx, rolling, n) })
	}
	return func() {
		for _, stop := range stops {
			stop()
		}
		b.report("the tenant opened %d WebSockets, and made %d rounds of a rollout, an edit, a renewal, a new and a deleted Ingress", sockets.Load(), rounds.Load())
	}
}

// holdSocket keeps a WebSocket open while its endpoint is replaced.
func (b *bystanderTest) holdSocket(ctx context.Context, target *site, n int) error {
	conn, err := b.dial(ctx, target, n, false)
	if err != nil {
		return err
	}
	defer conn.Close()
	socket, err := conn.Open(ctx, echo.WebSocket)
	if err != nil {
		return err
	}
	select {
	case <-ctx.Done():
	case <-time.After(wait.Jitter(tenantSocketLife, 1)):
	}
	return socket.Step()
}

func nginxAnnotations(short map[string]string) map[string]string {
	annotations := map[string]string{}
	for key, value := range short {
		annotations["nginx.ingress.kubernetes.io/"+key] = value
	}
	return annotations
}
