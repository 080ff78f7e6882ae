//go:build integration

package acceptance

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/util/retry"
	"sigs.k8s.io/yaml"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/certificates"
	"github.com/holdfast-project/holdfast/test/framework/requires"
)

// routeCount is the number of routes that TestManyRoutes creates. The test is skipped by default,
// because timings on a busy machine are misleading.
var routeCount = flag.Int("routes", 0, "number of Ingresses to measure with, first without TLS and then with one certificate each; 0 skips the measurement")

// routeRounds is the number of times each change is repeated.
const routeRounds = 15

// probeInterval is the delay between requests to HAProxy. Polling without a delay slows HAProxy
// down.
const probeInterval = 2 * time.Millisecond

// The names of the timings that the test compares.
const (
	timedEndpoint = "endpoint change, API write → response"
	timedRoute    = "route to an existing backend, API write → response"
	timedBackend  = "route to a new backend, API write → response"
	timedReload   = "manual reload → new worker responds"
	timedCheck    = "manual configuration check"
)

// TestManyRoutes benchmarks the Ingress template in manifests/examples with real objects. It
// measures a full render, and the time from an API write to HAProxy's response for an endpoint
// change, a new route, and a new backend (which needs a reload). A manual reload is the baseline.
// The test asserts only on the responses and on the number of reloads, not on timings.
func TestManyRoutes(t *testing.T) {
	if *routeCount == 0 {
		t.Skip("set -routes to measure")
	}
	t.Run("WithoutTLS", func(t *testing.T) { newRoutingScenario(t, nil).measureAll() })
	t.Run("WithCertificates", func(t *testing.T) { newRoutingScenario(t, certificates.NewAuthority(t, "routes")).measureAll() })
}

func (r *routingScenario) measureAll() {
	t := r.t
	s := r.scenario
	t.Helper()
	r.createRoutes(*routeCount)
	r.useIngressLibrary()
	last := fmt.Sprintf("h%d.example", *routeCount-1)
	s.await("the last route is served", func(ctx context.Context) error { return r.wantRouted(ctx, last, "/", upstreams[0]) })
	s.settle()
	s.logRenderMetrics("all routes")

	reloaded := r.measure(timedEndpoint, func(round int) (string, string, string) {
		to := upstreams[(round+1)%2]
		r.setEndpoint("svc-7", to)
		return "h7.example", "/", to
	})
	// HAProxy cannot delete a server that still has idle connections, so removing an endpoint may
	// need a reload. The count is therefore only logged.
	t.Logf("%d endpoint changes caused %d reloads", routeRounds, reloaded)
	// The new paths must lead to a different upstream than the host's other paths.
	r.setEndpoint("svc-9", upstreams[1])
	s.await("the other backend is served", func(ctx context.Context) error { return r.wantRouted(ctx, "h9.example", "/", upstreams[1]) })
	s.settle()
	reloaded = r.measure(timedRoute, func(round int) (string, string, string) {
		path := fmt.Sprintf("/p%d", round)
		r.addRoute("h8.example", path, "svc-9", fmt.Sprintf("route-8-%d", round))
		return "h8.example", path, upstreams[1]
	})
	r.wantReloads("route changes", reloaded, 0)
	s.logRenderMetrics("one change")
	for round := range routeRounds {
		name := fmt.Sprintf("new-%d", round)
		r.addService(name, upstreams[1]) // no route refers to it yet
		r.addCertificate(name + ".example")
	}
	s.settle()
	reloaded = r.measure(timedBackend, func(round int) (string, string, string) {
		name := fmt.Sprintf("new-%d", round)
		r.addRoute(name+".example", "/", name, name)
		return name + ".example", "/", upstreams[1]
	})
	r.wantReloads("new backends", reloaded, routeRounds)
	s.settle()
	r.measureManualReload()
	r.measureManualCheck()
	median := func(what string) float64 { return timings.median(t.Name(), what).Seconds() }
	t.Logf("ratio: endpoint change: %.2f of a manual reload, target 0.3", median(timedEndpoint)/median(timedReload))
	t.Logf("ratio: route to an existing backend: %.2f of a manual reload, target 0.3", median(timedRoute)/median(timedReload))
	t.Logf("ratio: new backend: %.2f of a manual check and reload plus 150 ms, target 1", median(timedBackend)/(median(timedCheck)+median(timedReload)+0.15))
	if r.ca == nil {
		r.measureWithFaultyIngress()
	}
}

// useSingleUnthrottledProxy replaces the proxies with a single pod that has no minimum reload
// interval.
func (s *scenario) useSingleUnthrottledProxy() *corev1.Pod {
	s.t.Helper()
	s.stopAll(proxyDeployment, proxyName)
	deployments := s.core.AppsV1().Deployments(s.namespace)
	err := retry.RetryOnConflict(retry.DefaultRetry, func() error {
		d, err := deployments.Get(s.t.Context(), proxyDeployment, metav1.GetOptions{})
		if err != nil {
			return err
		}
		containers := d.Spec.Template.Spec.Containers
		at := slices.IndexFunc(containers, func(c corev1.Container) bool { return c.Name == "agent" })
		containers[at].Args = append(containers[at].Args, "--min-reload-interval=0s")
		_, err = deployments.Update(s.t.Context(), d, metav1.UpdateOptions{})
		return err
	})
	if err != nil {
		s.t.Fatal(err)
	}
	s.scale(proxyDeployment, 1)
	s.await("one proxy is ready", func(context.Context) error { return s.pods.allReady(proxyName, 1) })
	return s.pods.active(proxyName)[0]
}

// upstreams are addresses that belong to the cluster's node.
var upstreams = [2]string{"10.244.240.1", "10.244.240.2"}

const upstreamPort = 18080

// routingScenario is a scenario with many routes and a single proxy.
type routingScenario struct {
	*scenario
	proxy *corev1.Pod
	// ca issues the hosts' certificates. It is nil if the hosts do not use TLS.
	ca *certificates.Authority
	// client connects to the proxy, whatever the host in the URL.
	client *http.Client
}

func newRoutingScenario(t *testing.T, ca *certificates.Authority) *routingScenario {
	t.Helper()
	s := newScenario(t)
	r := &routingScenario{scenario: s, proxy: s.useSingleUnthrottledProxy(), ca: ca}
	transport := &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
		_, port, err := net.SplitHostPort(address)
		if err != nil {
			return nil, err
		}
		return new(net.Dialer).DialContext(ctx, network, net.JoinHostPort(r.proxy.Status.PodIP, port))
	}}
	if ca != nil {
		transport.TLSClientConfig = &tls.Config{RootCAs: ca.Pool()}
	}
	r.client = &http.Client{Timeout: 5 * time.Second, Transport: transport}
	for _, address := range upstreams {
		r.startUpstream(address)
	}
	return r
}

// startUpstream starts an HTTP server that responds with its own address.
func (r *routingScenario) startUpstream(address string) {
	r.t.Helper()
	listener, err := net.Listen("tcp", net.JoinHostPort(address, fmt.Sprint(upstreamPort)))
	if err != nil {
		r.t.Fatal(err)
	}
	server := &http.Server{ReadHeaderTimeout: time.Second, Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = w.Write([]byte(address)) // if the write fails, the client retries
	})}
	done := make(chan error, 1)
	go func() { done <- server.Serve(listener) }()
	r.t.Cleanup(func() {
		if err := errors.Join(server.Close(), <-done); !errors.Is(err, http.ErrServerClosed) {
			r.t.Errorf("upstream %s: %v", address, err)
		}
	})
}

// useIngressLibrary replaces the scenario's template with the Ingress template in
// manifests/examples, restricted to the scenario's namespace.
func (r *routingScenario) useIngressLibrary() {
	r.t.Helper()
	raw, err := os.ReadFile("../../../manifests/examples/ingress.yaml")
	if err != nil {
		r.t.Fatal(err)
	}
	var library v1alpha1.HAProxyTemplateConfig
	if err := yaml.UnmarshalStrict(raw, &library); err != nil {
		r.t.Fatal(err)
	}
	templates := r.haptic.HapticV1alpha1().HAProxyTemplateConfigs(r.namespace)
	template, err := templates.Get(r.t.Context(), templateName, metav1.GetOptions{})
	if err != nil {
		r.t.Fatal(err)
	}
	library.Spec.Controller = template.Spec.Controller
	library.Spec.Dataplane = template.Spec.Dataplane
	library.Spec.Recovery = template.Spec.Recovery
	template.Spec = library.Spec
	// Bind to the pod IP, as manifests/overlays/demo does on the development cluster.
	values := template.Spec.TemplatingSettings.ExtraContext
	values.Raw = bytes.Replace(values.Raw, []byte(`["0.0.0.0","::"]`), []byte(`["${POD_IP}"]`), 1)
	// Do not watch IngressClasses and Namespaces, which cannot be restricted to one namespace.
	delete(template.Spec.WatchedResources, "classes")
	delete(template.Spec.WatchedResources, "terminating")
	for kind, watched := range template.Spec.WatchedResources {
		watched.Namespaces = []string{r.namespace}
		template.Spec.WatchedResources[kind] = watched
	}
	if _, err := templates.Update(r.t.Context(), template, metav1.UpdateOptions{}); err != nil {
		r.t.Fatal(err)
	}
}

// wantRouted returns an error unless a request for the host and path reaches the upstream.
func (r *routingScenario) wantRouted(ctx context.Context, host, path, upstream string) error {
	url := "http://" + host + ":8080" + path
	if r.ca != nil {
		url = "https://" + host + ":8443" + path
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, http.NoBody)
	if err != nil {
		return err
	}
	response, err := r.client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	body := make([]byte, 64)
	n, _ := response.Body.Read(body) // a short read fails the comparison below
	if got := string(body[:n]); got != upstream {
		return fmt.Errorf("%s%s returned %s %q, want %q", host, path, response.Status, got, upstream)
	}
	return nil
}

// measure times a change routeRounds times, and lets the fleet settle after each round. It returns
// the number of rounds that caused a reload.
func (r *routingScenario) measure(what string, change func(round int) (host, path, upstream string)) (reloads int) {
	r.t.Helper()
	for round := range routeRounds {
		before := r.snapshots([]*corev1.Pod{r.proxy})[r.proxy.Name]
		began := time.Now()
		host, path, upstream := change(round)
		r.timeUntilRouted(what, began, host, path, upstream)
		r.settle()
		if after := r.snapshots([]*corev1.Pod{r.proxy})[r.proxy.Name]; after.WorkerPID != before.WorkerPID {
			reloads++
		}
	}
	return reloads
}

// timeUntilRouted records how long it takes until a request reaches the upstream.
func (r *routingScenario) timeUntilRouted(what string, began time.Time, host, path, upstream string) {
	r.t.Helper()
	every := time.NewTicker(probeInterval)
	defer every.Stop()
	for err := errors.New("no request sent yet"); err != nil; err = r.wantRouted(r.t.Context(), host, path, upstream) {
		if time.Since(began) > readyTimeout {
			r.t.Fatalf("%s: not within %s: %v", what, readyTimeout, err)
		}
		<-every.C
	}
	recordTiming(r.t, what, time.Since(began))
}

func (r *routingScenario) wantReloads(what string, got, want int) {
	r.t.Helper()
	if got != want {
		r.t.Errorf("%d %s caused %d reloads, want %d", routeRounds, what, got, want)
	}
}

// logRenderMetrics logs the leader's render duration and memory usage.
func (s *scenario) logRenderMetrics(when string) {
	s.t.Helper()
	metrics, err := s.getFromController(s.t.Context(), s.awaitLeader(nil), "/metrics")
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Logf("leader after %s:\n%s", when, samples(metrics, "holdfast_controller_render_duration_seconds_sum",
		"holdfast_controller_render_duration_seconds_count", "process_resident_memory_bytes", "go_memstats_heap_inuse_bytes"))
}

// measureManualReload sends "reload" to HAProxy's master socket, as a script would, and records
// the time until the new worker responds.
func (r *routingScenario) measureManualReload() {
	r.t.Helper()
	run := filepath.Join(r.agentDir(r.proxy), "run")
	for range routeRounds {
		r.await("the master socket responds", func(context.Context) error {
			_, err := r.sendCommand(filepath.Join(run, "master.sock"), "show proc")
			return err
		})
		info, err := r.sendCommand(filepath.Join(run, "worker.sock"), "show info")
		if err != nil {
			r.t.Fatal(err)
		}
		_, old, _ := strings.Cut(info, "\nPid: ")
		old, _, _ = strings.Cut(old, "\n")
		began := time.Now()
		// The master re-executes itself, so it may close the connection without a response.
		_, _ = r.sendCommand(filepath.Join(run, "master.sock"), "reload")
		for range time.Tick(probeInterval) {
			info, err := r.sendCommand(filepath.Join(run, "worker.sock"), "show info")
			if err == nil && strings.Contains(info, "\nPid: ") && !strings.Contains(info, "\nPid: "+old+"\n") {
				break
			}
			if time.Since(began) > readyTimeout {
				r.t.Fatalf("no new worker responded: %v", err)
			}
		}
		recordTiming(r.t, timedReload, time.Since(began))
		r.settle()
	}
}

// measureManualCheck records how long "haproxy -c" takes on the pod's configuration.
func (r *routingScenario) measureManualCheck() {
	configuration := filepath.Join(r.agentDir(r.proxy), "current", "haproxy.cfg")
	for range 5 {
		check := exec.CommandContext(r.t.Context(), requires.HAProxy(r.t), "-c", "-dr", "-f", configuration)
		check.Env = append(os.Environ(), "POD_IP="+r.proxy.Status.PodIP)
		began := time.Now()
		if out, err := check.CombinedOutput(); err != nil {
			r.t.Fatalf("haproxy -c: %v\n%s", err, out)
		}
		recordTiming(r.t, timedCheck, time.Since(began))
	}
}

// sendCommand sends one command to an HAProxy socket and returns the response.
func (r *routingScenario) sendCommand(socket, command string) (string, error) {
	dialer := net.Dialer{Timeout: readyTimeout}
	conn, err := dialer.DialContext(r.t.Context(), "unix", socket)
	if err != nil {
		return "", err
	}
	defer conn.Close()
	if _, err := io.WriteString(conn, command+"\n"); err != nil {
		return "", err
	}
	if err := conn.(*net.UnixConn).CloseWrite(); err != nil {
		return "", err
	}
	response, err := io.ReadAll(io.LimitReader(conn, 1<<20))
	return string(response), err
}
