//go:build integration

package outages

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/wait"
)

// startLocalApplication serves on s.backendIP until the scenario ends, and returns the port.
func (s *scenario) startLocalApplication(handler http.HandlerFunc) int {
	s.requireDevCluster("runs an application in the test's process")
	listener, err := net.Listen("tcp", net.JoinHostPort(s.backendIP, "0"))
	must(s.t, err)
	server := &http.Server{Handler: handler, Protocols: &http.Protocols{}}
	server.Protocols.SetHTTP1(true)
	server.Protocols.SetUnencryptedHTTP2(true)
	inBackground(s.t, func(ctx context.Context) {
		context.AfterFunc(ctx, func() { _ = server.Close() })
		_ = server.Serve(listener)
	})
	return listener.Addr().(*net.TCPAddr).Port
}

// tenServicesHang sends each proxy more requests for hanging Services than it has slots, and then adds a route.
func tenServicesHang(s *scenario) (repair func()) {
	hangingPort := s.startLocalApplication(func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() })
	var sites []*site
	for i := range 10 {
		name := fmt.Sprint("hanging-", i)
		sites = append(sites, &site{app: s.newApplication(s.t, tenant, name), name: name})
		s.put(ingresses, sites[i].manifest())
	}
	s.await("the sites are served", s.served(sites...))
	for _, site := range sites {
		s.put(endpointSlices, site.app.endpointSlice(site.name, s.backendIP, hangingPort))
	}

	proxies, err := s.readyPods(s.t.Context(), proxySelector)
	must(s.t, err)
	stopLoad := inBackground(s.t, func(ctx context.Context) {
		var clients sync.WaitGroup
		for i := range 60 * len(proxies) {
			send := func(ctx context.Context) { s.client.sendHundred(ctx, &proxies[i/60], sites[i%len(sites)]) }
			clients.Go(func() { wait.UntilWithContext(ctx, send, 3*time.Second) })
		}
		clients.Wait()
	})
	s.await("every proxy sheds requests", func(ctx context.Context) error {
		return s.client.everyProxy(ctx, func(proxy *corev1.Pod) error {
			sums := map[string]float64{}
			if err := s.client.addAgentMetrics(ctx, sums, proxy); err != nil {
				return err
			}
			if sums["holdfast_agent_ingress_shed_requests_total"] == 0 {
				return fmt.Errorf("%s has shed nothing", proxy.Name)
			}
			return nil
		})
	})
	s.serve(s.newSite(bystander, "added"))

	return func() {
		stopLoad()
		for _, site := range sites {
			must(s.t, site.app.replaceEndpoint(s.t.Context(), s.cluster, s.backendIP))
		}
		s.await("the sites are served again", s.served(sites...))
	}
}

// sendHundred sends 100 concurrent requests on one HTTP/2 connection, and ignores their results.
func (c *client) sendHundred(ctx context.Context, proxy *corev1.Pod, s *site) {
	transport := c.throughPod(proxy, httpPort)
	transport.DisableKeepAlives = false
	transport.Protocols = new(http.Protocols)
	transport.Protocols.SetUnencryptedHTTP2(true)
	conn, err := transport.NewClientConn(ctx, "http", s.host()+":80")
	if err != nil {
		return
	}
	defer conn.Close()
	var requests sync.WaitGroup
	for range 100 {
		requests.Go(func() {
			request, _ := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+s.host(), nil) // The arguments are valid.
			if response, err := conn.RoundTrip(request); err == nil {
				_ = response.Body.Close()
			}
		})
	}
	requests.Wait()
}
