package library

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/test/framework/effort"
)

var webSocketHandshake = []string{
	"Connection: upgrade", "Upgrade: websocket", "Sec-WebSocket-Version: 13", "Sec-WebSocket-Key: MDEyMzQ1Njc4OWFiY2RlZg==",
}

// startBilingualApp starts an application that offers HTTP/1.1 and HTTP/2, and responds with the protocol of the request.
// It refuses WebSockets, and keeps their connections open.
func startBilingualApp(t *testing.T, useTLS bool) (port int) {
	t.Helper()
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Upgrade") != "" {
			w.WriteHeader(http.StatusNotFound)
		}
		_, _ = io.WriteString(w, r.Proto)
	}))
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.Config.Protocols = new(http.Protocols)
	server.Config.Protocols.SetHTTP1(true)
	server.Config.Protocols.SetHTTP2(true)
	server.Config.Protocols.SetUnencryptedHTTP2(true)
	server.TLS = &tls.Config{NextProtos: []string{"h2", "http/1.1"}}

	if useTLS {
		server.StartTLS()
	} else {
		server.Start()
	}
	t.Cleanup(server.Close)
	return portOf(t, server)
}

// Regression test for haproxy/haproxy #3473.
func TestIngressLibrary_WebSocketHandshakeHarmsNoOtherVisitor(t *testing.T) {
	effort.SkipIfShort(t)
	for _, tc := range []struct {
		name, appProtocol, annotation string
		isGRPCRoute, useTLS           bool
		want                          string
	}{
		{name: "https", appProtocol: "https", useTLS: true, want: "HTTP/1.1"},
		{name: "wss", appProtocol: "kubernetes.io/wss", useTLS: true, want: "HTTP/1.1"},
		{name: "GRPCRoute with https", appProtocol: "https", isGRPCRoute: true, useTLS: true, want: "HTTP/2.0"},
		{name: "GRPCS", appProtocol: "https", annotation: "backend-protocol: GRPCS", useTLS: true, want: "HTTP/2.0"},
		{name: "h2c", appProtocol: "kubernetes.io/h2c", want: "HTTP/2.0"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			objects := servingYAML(startBilingualApp(t, tc.useTLS), "{addresses: [127.0.0.1]}")
			objects = strings.Replace(objects, "{port: 80}", "{port: 80, appProtocol: "+tc.appProtocol+"}", 1)
			edit := unchanged
			if tc.annotation != "" {
				objects = withAnnotations(objects, tc.annotation)
			}
			if tc.isGRPCRoute {
				route := httpRouteYAML(1, "shop/calls", "shop.example", "backendRefs: [{name: web, port: 80}]")
				objects = strings.Replace(objects, "shop.example", "unused.example", 1)
				objects += gatewayYAML(httpListener) + strings.Replace(route, "HTTPRoute", "GRPCRoute", 1)
				edit = withGatewayAPI(t)
			}
			address := serveOnTCP(t, objects, edit)

			const rounds, visitors = 20, 10
			got := map[string]int{}
			for range rounds {
				getFrom(t, "127.0.0.1", address, "/", webSocketHandshake...)

				// A connection's first request gets a new connection to the pod, and the others may get an idle one.
				connection := dialTCP(t, "", address)
				for range visitors {
					response := exchange(t, connection, "GET / HTTP/1.1", "Host: shop.example")
					got[fmt.Sprintf("%d %.8s", response.status, response.body)]++
					if response.status != http.StatusOK {
						connection.Close()
						connection = dialTCP(t, "", address)
					}
				}
				connection.Close()
			}

			if diff := cmp.Diff(map[string]int{"200 " + tc.want: rounds * visitors}, got); diff != "" {
				t.Errorf("responses of the other visitors (-want +got):\n%s", diff)
			}
		})
	}
}

// Handshakes have a connection pool of their own. HAProxy's threads race for the protocol that it remembers for one pool.
func TestIngressLibrary_ConcurrentHandshakesHarmNoGRPCSVisitor(t *testing.T) {
	effort.SkipIfShort(t)
	objects := withAnnotations(servingYAML(startBilingualApp(t, true), "{addresses: [127.0.0.1]}"), "backend-protocol: GRPCS")
	address := serveOnTCP(t, objects, withSetting("limits.threads: 8"))

	keepRequesting(t, address, 6, webSocketHandshake...)
	stop := keepRequesting(t, address, 6, "Connection: close") // each request needs a new connection to the pod
	if statuses := stop(500); len(statuses) != 1 || statuses[http.StatusOK] == 0 {
		t.Errorf("statuses of the other visitors = %v, want only 200", statuses)
	}
}

// keepRequesting runs clients that repeat a request to shop.example. The returned function stops them after a minimum
// number of requests, and counts the responses by status.
func keepRequesting(t *testing.T, address string, clients int, headers ...string) (stop func(minimum int64) map[int]int) {
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	var sent atomic.Int64
	var mu sync.Mutex
	statuses := map[int]int{}
	for range clients {
		request, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+address+"/", http.NoBody)
		request.Host = "shop.example"
		for _, header := range headers {
			name, value, _ := strings.Cut(header, ": ")
			request.Header.Set(name, value)
		}

		running.Go(func() {
			transport := new(http.Transport)
			defer transport.CloseIdleConnections()
			for ctx.Err() == nil {
				status := 0 // no response
				if response, err := transport.RoundTrip(request); err == nil {
					status = response.StatusCode
					_, _ = io.Copy(io.Discard, response.Body)
					response.Body.Close()
				}

				sent.Add(1)
				mu.Lock()
				statuses[status]++
				mu.Unlock()
			}
		})
	}

	stop = func(minimum int64) map[int]int {
		for sent.Load() < minimum {
			time.Sleep(10 * time.Millisecond)
		}

		cancel()
		running.Wait()
		return statuses
	}
	t.Cleanup(func() { stop(0) })
	return stop
}
