package apiserver

import (
	"net/http"
	"sync"
	"time"

	"k8s.io/apiserver/pkg/endpoints/responsewriter"
	genericapiserver "k8s.io/apiserver/pkg/server"
)

const (
	// aggregatorUser is the user name of kube-apiserver's availability check.
	aggregatorUser = "system:kube-aggregator"
	// checkDelay delays the responses to the availability check. The check sends five requests and
	// dials five connections at once, and kube-apiserver discards the spare connections only while
	// the first connection is usable. If this server closed the first connection too early,
	// kube-apiserver would reuse a spare connection for the next check.
	checkDelay = 500 * time.Millisecond
)

// preventConnectionReuse tells a client to stop using its connection as soon as no request on it
// waits for a response. Open watches continue.
//
// kube-apiserver normally sends all requests over one HTTP/2 connection to the Service's cluster
// IP, and that connection stays with one replica when the endpoints change. If the replica's node
// dies, nothing closes the connection, and all requests hang until its health check fails after 45
// seconds. A new connection reaches the active replica, at the cost of a TLS handshake.
//
// A busy connection is kept, because requests that cross the GOAWAY frame are retried with a
// backoff of seconds.
func preventConnectionReuse(config *genericapiserver.Config) {
	build := config.BuildHandlerChainFunc
	waiting := &waitingRequests{byConnection: map[string]int{}}
	config.BuildHandlerChainFunc = func(api http.Handler, c *genericapiserver.Config) http.Handler {
		handler := build(api, c)
		return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
			waiting.add(req.RemoteAddr, 1)
			beforeHeader := sync.OnceFunc(func() {
				if waiting.add(req.RemoteAddr, -1) == 0 {
					// For HTTP/2, net/http converts this header into a GOAWAY frame.
					w.Header().Set("Connection", "close")
				}
			})
			defer beforeHeader()
			if req.Header.Get("X-Remote-User") == aggregatorUser { // a client that forges this header only delays itself
				time.Sleep(checkDelay)
			}

			handler.ServeHTTP(responsewriter.WrapForHTTP1Or2(&headerHookWriter{w, beforeHeader}), req)
		})
	}
}

// waitingRequests counts the requests whose response has not started.
type waitingRequests struct {
	mu           sync.Mutex
	byConnection map[string]int // keyed by remote address
}

// add changes the count of a connection and returns the result.
func (w *waitingRequests) add(connection string, delta int) int {
	w.mu.Lock()
	defer w.mu.Unlock()
	count := w.byConnection[connection] + delta
	w.byConnection[connection] = count
	if count == 0 {
		delete(w.byConnection, connection)
	}
	return count
}

// headerHookWriter calls beforeHeader before every operation that may send the response header.
type headerHookWriter struct {
	http.ResponseWriter
	beforeHeader func()
}

func (w *headerHookWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

func (w *headerHookWriter) WriteHeader(code int) {
	w.beforeHeader()
	w.ResponseWriter.WriteHeader(code)
}

func (w *headerHookWriter) Write(p []byte) (int, error) {
	w.beforeHeader()
	return w.ResponseWriter.Write(p)
}

func (w *headerHookWriter) Flush() {
	w.beforeHeader()
	w.ResponseWriter.(http.Flusher).Flush()
}
