package main

import (
	"context"
	"net/http"
	"slices"
	"strings"
	"sync"

	"k8s.io/client-go/rest"
)

// call is one request to the API server.
type call struct {
	method, resource, name string
}

func (c call) String() string {
	return strings.TrimSuffix(c.method+" "+c.resource+"/"+c.name, "/")
}

// requestLog records the API requests of one operation.
type requestLog struct {
	mu    sync.Mutex
	calls []call
}

func (t *requestLog) add(c call) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.calls = append(t.calls, c)
}

// take returns the recorded requests and clears the log.
func (t *requestLog) take() []call {
	t.mu.Lock()
	defer t.mu.Unlock()
	taken := t.calls
	t.calls = nil
	return taken
}

type requestLogKey struct{}

// withRequestLog returns a context whose requests are recorded in t.
func withRequestLog(ctx context.Context, t *requestLog) context.Context {
	return context.WithValue(ctx, requestLogKey{}, t)
}

// recordingConfig returns a copy of config whose clients record each request in the requestLog of
// its context. This excludes concurrent requests, such as those of leader election.
func recordingConfig(config *rest.Config) *rest.Config {
	config = rest.CopyConfig(config)
	config.Wrap(func(next http.RoundTripper) http.RoundTripper { return recordingTransport{next} })
	return config
}

type recordingTransport struct {
	next http.RoundTripper
}

// RoundTrip records the request and sends it.
func (c recordingTransport) RoundTrip(request *http.Request) (*http.Response, error) {
	if t, ok := request.Context().Value(requestLogKey{}).(*requestLog); ok {
		t.add(callOf(request))
	}
	return c.next.RoundTrip(request)
}

// callOf parses a request path of the form .../namespaces/NAMESPACE/RESOURCE[/NAME[/SUBRESOURCE]].
func callOf(request *http.Request) call {
	found := call{method: request.Method}
	parts := strings.Split(request.URL.Path, "/")
	at := slices.Index(parts, "namespaces")
	if at < 0 || at+2 >= len(parts) {
		return found
	}
	found.resource = parts[at+2]
	if at+3 < len(parts) {
		found.name = parts[at+3]
	}
	return found
}
