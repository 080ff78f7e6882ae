// Package health serves the probes and metrics of a controller process.
package health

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
	ComponentRender    = "reconciliation-coordinator"
	ComponentDeploy    = "deployer"
	ComponentElection  = "leader-election"
	ComponentRecovery  = "recovery"
	ComponentRetention = "retention"
	ComponentStart     = "startup"
)

// Health holds the state that /healthz and /readyz report. Callers must redact secrets from its
// messages.
type Health struct {
	mu         sync.Mutex
	components map[string]componentHealth
	ready      atomic.Bool
}

type componentHealth struct {
	Healthy bool   `json:"healthy"`
	Error   string `json:"error,omitempty"`
}

// New returns a Health that has no problems and is not ready.
func New() *Health {
	h := &Health{components: map[string]componentHealth{}}
	components := []string{ComponentRender, ComponentDeploy, ComponentElection, ComponentRecovery, ComponentRetention, ComponentStart}
	for _, name := range components {
		h.Set(name, "")
	}
	return h
}

// Set records a component's problem. An empty problem marks the component as healthy.
func (h *Health) Set(component, problem string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.components[component] = componentHealth{Healthy: problem == "", Error: problem}
}

// Started marks the process as ready.
func (h *Health) Started() {
	h.Set(ComponentStart, "")
	h.ready.Store(true)
}

// Stopped marks the process as not ready.
func (h *Health) Stopped() { h.ready.Store(false) }

// IsReady reports whether the process has started and not yet stopped.
func (h *Health) IsReady() bool { return h.ready.Load() }

// Handler serves /livez, /readyz, /healthz and /metrics. /livez always returns 200, because
// restarting the process fixes neither the API server nor a template. /healthz returns 503 only if
// the controller is unavailable, and 200 while rendering is blocked (ADR-0033).
func (h *Health) Handler(metrics prometheus.Gatherer) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /livez", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, "ok") })
	mux.HandleFunc("GET /readyz", func(w http.ResponseWriter, _ *http.Request) {
		h.mu.Lock()
		defer h.mu.Unlock()
		if !h.IsReady() {
			http.Error(w, "not ready: "+h.components[ComponentStart].Error, http.StatusServiceUnavailable)
			return
		}

		fmt.Fprintln(w, "ready")
	})
	mux.HandleFunc("GET /healthz", func(w http.ResponseWriter, _ *http.Request) {
		h.mu.Lock()
		components := maps.Clone(h.components)
		h.mu.Unlock()
		w.Header().Set("Content-Type", "application/json")
		if !components[ComponentStart].Healthy || !components[ComponentElection].Healthy {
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
