package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

const (
	newHosts = 300
	// The bounds are in milliseconds, measured from the creation of the Ingress to the first 200
	// response.
	routeMedianBound = 70
	routeTailBound   = 120
	appMedianBound   = 100
	routeTimeout     = 10 * time.Second
)

// measureRoutes measures how quickly a new Ingress for an existing demo backend is served.
func measureRoutes(ctx context.Context, c *cluster, _ settings, r *report) error {
	took, err := c.serveHosts(ctx, "new routes", []int{http.StatusNotFound}, func(host string) error { return c.createRoute(ctx, host, "blog") })
	if err != nil {
		return err
	}
	r.add(target{name: "new-route-median", value: median(took), bound: routeMedianBound, unit: "ms", relation: ceiling})
	r.add(target{name: "new-route-p95", value: percentile(took, 0.95), bound: routeTailBound, unit: "ms", relation: ceiling})
	return nil
}

// measureApps is like measureRoutes, but also creates a Service with demo endpoints for each
// Ingress. No reload is expected.
func measureApps(ctx context.Context, c *cluster, _ settings, r *report) error {
	known, err := c.core.DiscoveryV1().EndpointSlices("web").List(ctx, metav1.ListOptions{LabelSelector: discoveryv1.LabelServiceName + "=blog"})
	if err != nil || len(known.Items) == 0 {
		return fmt.Errorf("finding endpoints of the demo: %d found, %w", len(known.Items), err)
	}
	before, err := c.workers(ctx)
	if err != nil {
		return err
	}
	// Allow 503: the controller can see an Ingress before its EndpointSlice, although that was
	// created first.
	took, err := c.serveHosts(ctx, "new apps", []int{http.StatusNotFound, http.StatusServiceUnavailable}, func(host string) error {
		name := "app-" + strings.TrimSuffix(host, ".example")
		meta := metav1.ObjectMeta{Name: name, Labels: map[string]string{discoveryv1.LabelServiceName: name}}
		service := &corev1.Service{ObjectMeta: meta, Spec: corev1.ServiceSpec{Ports: []corev1.ServicePort{{Name: "http", Port: 80}}}}
		if _, err := c.core.CoreV1().Services("web").Create(ctx, service, metav1.CreateOptions{}); err != nil {
			return fmt.Errorf("creating a service: %w", err)
		}
		slice := known.Items[0]
		slice.ObjectMeta = meta
		if _, err := c.core.DiscoveryV1().EndpointSlices("web").Create(ctx, &slice, metav1.CreateOptions{}); err != nil {
			return fmt.Errorf("creating endpoints: %w", err)
		}
		return c.createRoute(ctx, host, name)
	})
	if err != nil {
		return err
	}
	after, err := c.workers(ctx)
	if err != nil {
		return err
	}
	replaced := 0
	for pod, worker := range after {
		if before[pod] != worker {
			replaced++
		}
	}
	r.add(target{name: "new-app-median", value: median(took), bound: appMedianBound, unit: "ms", relation: ceiling})
	r.add(target{name: "new-app-replaced-workers", value: float64(replaced), relation: equal})
	return nil
}

// workers waits until all proxies run the latest output, and returns the runtime ID of each pod's
// HAProxy worker.
func (c *cluster) workers(ctx context.Context) (map[string]string, error) {
	var found map[string]string
	err := owncluster.Poll(ctx, "the proxies to run the newest output", routeTimeout, func(ctx context.Context) error {
		output, err := c.stored.HapticV1alpha1().HAProxyCfgs("edge").Get(ctx, "edge-haproxycfg", metav1.GetOptions{})
		if err != nil {
			return err
		}
		found = map[string]string{}
		for _, pod := range output.Status.DeployedToPods {
			if pod.Checksum != output.Spec.Checksum {
				return fmt.Errorf("%s runs %s", pod.PodName, pod.Checksum)
			}
			found[pod.PodName] = pod.PodRuntimeID
		}
		return nil
	})
	return found, err
}

// serveHosts creates hosts one at a time and polls the proxies until each is served. It returns
// the milliseconds until the first 200 for each host. Any status other than 200 and those in
// unserved is an error.
func (c *cluster) serveHosts(ctx context.Context, what string, unserved []int, create func(host string) error) (took []float64, err error) {
	pods, err := c.core.CoreV1().Pods("edge").List(ctx, metav1.ListOptions{LabelSelector: "app.kubernetes.io/name=holdfast-proxy"})
	if err != nil {
		return nil, fmt.Errorf("listing proxies: %w", err)
	}
	if len(pods.Items) == 0 {
		return nil, fmt.Errorf("no proxy pods found; run hack/bench.sh demo")
	}
	var everywhere []float64
	p := progress{what: what, total: newHosts}
	for i := range newHosts {
		host := fmt.Sprintf("%s-%d.example", strings.ReplaceAll(what, " ", "-"), i)
		if err := create(host); err != nil {
			return nil, err
		}
		first, last, err := awaitRoute(ctx, pods.Items, host, unserved)
		if err != nil {
			return nil, err
		}
		took = append(took, first)
		everywhere = append(everywhere, last)
		p.update(i + 1)
	}
	logf("  %s: served by every proxy after %.0f ms (median), %.0f ms (p95)", what, median(everywhere), percentile(everywhere, 0.95))
	return took, nil
}

func (c *cluster) createRoute(ctx context.Context, host, service string) error {
	if _, err := c.core.NetworkingV1().Ingresses("web").Create(ctx, newRoute(host, service), metav1.CreateOptions{}); err != nil {
		return fmt.Errorf("creating a route: %w", err)
	}
	return nil
}

func newRoute(host, service string) *networkingv1.Ingress {
	class := "holdfast"
	prefix := networkingv1.PathTypePrefix
	path := networkingv1.HTTPIngressPath{Path: "/", PathType: &prefix, Backend: networkingv1.IngressBackend{
		Service: &networkingv1.IngressServiceBackend{Name: service, Port: networkingv1.ServiceBackendPort{Name: "http"}},
	}}
	return &networkingv1.Ingress{ObjectMeta: metav1.ObjectMeta{Name: host}, Spec: networkingv1.IngressSpec{
		IngressClassName: &class,
		Rules: []networkingv1.IngressRule{{Host: host, IngressRuleValue: networkingv1.IngressRuleValue{
			HTTP: &networkingv1.HTTPIngressRuleValue{Paths: []networkingv1.HTTPIngressPath{path}},
		}}},
	}}
}

// awaitRoute polls the proxies round-robin until all of them serve the host. It returns the
// milliseconds until the first and the last proxy did.
func awaitRoute(ctx context.Context, proxies []corev1.Pod, host string, unserved []int) (first, last float64, err error) {
	ctx, cancel := context.WithTimeout(ctx, routeTimeout)
	defer cancel()
	created := time.Now()
	// Pace the requests, because polling in a tight loop slows down the proxies.
	every := time.NewTicker(2 * time.Millisecond)
	defer every.Stop()
	for waiting := slices.Clone(proxies); ; <-every.C {
		proxy := waiting[0]
		serves, err := servesHost(ctx, &proxy, host, unserved)
		if err != nil {
			return 0, 0, err
		}
		waiting = waiting[1:]
		if !serves {
			waiting = append(waiting, proxy)
			continue
		}
		last = float64(time.Since(created).Microseconds()) / 1000
		if first == 0 {
			first = last
		}
		if len(waiting) == 0 {
			return first, last, nil
		}
	}
}

// servesHost reports whether a proxy responds with 200 for the host.
func servesHost(ctx context.Context, proxy *corev1.Pod, host string, unserved []int) (bool, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+proxy.Status.PodIP+":8080/", http.NoBody)
	if err != nil {
		return false, fmt.Errorf("creating a request for %s: %w", host, err)
	}
	request.Host = host
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return false, fmt.Errorf("sending a request to proxy %s for %s: %w", proxy.Name, host, err)
	}
	_, _ = io.Copy(io.Discard, response.Body) // drain the body so that the connection is reused
	_ = response.Body.Close()
	if response.StatusCode != http.StatusOK && !slices.Contains(unserved, response.StatusCode) {
		return false, fmt.Errorf("proxy %s returned %s for %s, want %v and then 200", proxy.Name, response.Status, host, unserved)
	}
	return response.StatusCode == http.StatusOK, nil
}
