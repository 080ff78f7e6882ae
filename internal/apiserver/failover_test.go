package apiserver

import (
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	genericapiserver "k8s.io/apiserver/pkg/server"
)

// A request that reused a connection would hang if the replica's node had died in between. A watch
// must stay open nevertheless.
func TestPreventConnectionReuse_EachRequestConnectsAgain(t *testing.T) {
	config := &genericapiserver.Config{BuildHandlerChainFunc: func(api http.Handler, _ *genericapiserver.Config) http.Handler { return api }}
	preventConnectionReuse(config)
	release := make(chan struct{})
	server := httptest.NewUnstartedServer(config.BuildHandlerChainFunc(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		w.Header().Set("Client", req.RemoteAddr)
		w.(http.Flusher).Flush()
		select {
		case <-release:
			_, _ = io.WriteString(w, "event") // the client checks it
		case <-req.Context().Done():
		}
	}), config))
	server.EnableHTTP2 = true
	server.StartTLS()
	t.Cleanup(server.Close)

	watches := map[string]io.Reader{}
	for range 3 {
		response, err := server.Client().Get(server.URL)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = response.Body.Close() })
		watches[response.Header.Get("Client")] = response.Body
	}
	close(release)
	if len(watches) != 3 {
		t.Errorf("3 requests used %d connections", len(watches))
	}
	for _, body := range watches {
		if got, err := io.ReadAll(body); err != nil || string(got) != "event" {
			t.Errorf("an open watch received %q, %v", got, err)
		}
	}
}

func TestPreventConnectionReuse_KeepsBusyConnection(t *testing.T) {
	config := &genericapiserver.Config{BuildHandlerChainFunc: func(api http.Handler, _ *genericapiserver.Config) http.Handler { return api }}
	preventConnectionReuse(config)
	first := httptest.NewRecorder()
	second := httptest.NewRecorder()
	var handler http.Handler
	handler = config.BuildHandlerChainFunc(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		if req.URL.Path == "/first" { // a second request is answered while this one waits
			handler.ServeHTTP(second, httptest.NewRequest(http.MethodGet, "/second", nil))
		}
		w.WriteHeader(http.StatusOK)
	}), config)
	handler.ServeHTTP(first, httptest.NewRequest(http.MethodGet, "/first", nil))
	if early, last := second.Header().Get("Connection"), first.Header().Get("Connection"); early != "" || last != "close" {
		t.Errorf("Connection headers are %q and %q, want only the last response to close the connection", early, last)
	}
}

func TestPreventConnectionReuse_DelaysOnlyTheAvailabilityCheck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		config := &genericapiserver.Config{BuildHandlerChainFunc: func(api http.Handler, _ *genericapiserver.Config) http.Handler { return api }}
		preventConnectionReuse(config)
		handler := config.BuildHandlerChainFunc(http.NotFoundHandler(), config)
		for name, want := range map[string]time.Duration{aggregatorUser: checkDelay, "alice": 0} {
			req := httptest.NewRequest(http.MethodGet, "/", nil)
			began := time.Now()
			req.Header.Set("X-Remote-User", name)
			handler.ServeHTTP(httptest.NewRecorder(), req)
			if got := time.Since(began); got != want {
				t.Errorf("the response to %s took %s, want %s", name, got, want)
			}
		}
	})
}
