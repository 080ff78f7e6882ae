package controller

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"sync"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
)

// Components of /healthz. ADR-0033 fixes the name of the first.
const (
	componentRender    = "reconciliation-coordinator"
	componentDeploy    = "deployer"
	componentElection  = "leader-election"
	componentRecovery  = "recovery"
	componentRetention = "retention"
	componentStart     = "startup"
)

// health holds the state that /healthz and /readyz report. Callers must redact secrets from its
// messages.
type health struct {
	mu         sync.Mutex
	components map[string]componentHealth
	ready      atomic.Bool
}

type componentHealth struct {
	Healthy bool   `json:"healthy"`
	Error   string `json:"error,omitempty"`
}

func newHealth() *health {
	h := &health{components: map[string]componentHealth{}}
	for _, name := range []string{componentRender, componentDeploy, componentElection, componentRecovery, componentRetention, componentStart} {
		h.set(name, "")
	}
	return h
}

// set records a component's problem. An empty problem marks the component as healthy.
func (h *health) set(component, problem string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.components[component] = componentHealth{Healthy: problem == "", Error: problem}
}

// started marks the process as ready.
func (h *health) started() {
	h.set(componentStart, "")
	h.ready.Store(true)
}

// handler serves /livez, /readyz, /healthz and /metrics. /livez always returns 200, because
// restarting the process fixes neither the API server nor a template. /healthz returns 503 only if
// the controller is unavailable, and 200 while rendering is blocked (ADR-0033).
func (h *health) handler(metrics prometheus.Gatherer) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /livez", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, "ok") })
	mux.HandleFunc("GET /readyz", func(w http.ResponseWriter, _ *http.Request) {
		h.mu.Lock()
		defer h.mu.Unlock()
		if !h.ready.Load() {
			http.Error(w, "not ready: "+h.components[componentStart].Error, http.StatusServiceUnavailable)
			return
		}
		fmt.Fprintln(w, "ready")
	})
	mux.HandleFunc("GET /healthz", func(w http.ResponseWriter, _ *http.Request) {
		h.mu.Lock()
		components := maps.Clone(h.components)
		h.mu.Unlock()
		w.Header().Set("Content-Type", "application/json")
		if !components[componentStart].Healthy || !components[componentElection].Healthy {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
		body := json.NewEncoder(w)
		body.SetEscapeHTML(false) // keep the <expressions> in template errors readable
		body.SetIndent("", "  ")
		_ = body.Encode(map[string]any{"components": components}) // fails only if the client has disconnected
	})
	mux.Handle("GET /metrics", promhttp.HandlerFor(metrics, promhttp.HandlerOpts{}))
	return mux
}
