package controller

import (
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/holdfast-project/holdfast/internal/haproxy/check"
	"github.com/holdfast-project/holdfast/internal/render"
)

func TestHealth_StatusReportsAvailability(t *testing.T) {
	h := newHealth()
	handler := h.handler(prometheus.NewRegistry())
	get := func(path string) (int, string) {
		w := httptest.NewRecorder()
		handler.ServeHTTP(w, httptest.NewRequest("GET", path, nil))
		return w.Code, w.Body.String()
	}
	h.set(componentStart, "the CRDs are missing")
	h.set(componentRender, "RenderFailed: line 3")
	for path, want := range map[string]int{"/livez": 200, "/readyz": 503, "/healthz": 503, "/metrics": 200} {
		if got, body := get(path); got != want {
			t.Errorf("GET %s = %d, want %d: %s", path, got, want, body)
		}
	}
	h.started()
	if got, _ := get("/readyz"); got != 200 {
		t.Errorf("GET /readyz = %d after the start, want 200", got)
	}
	h.set(componentElection, "No term can begin")
	if got, _ := get("/healthz"); got != 503 {
		t.Errorf("GET /healthz = %d while no term can begin, want 503", got)
	}
	h.set(componentElection, "")
	code, body := get("/healthz")
	if code != 200 {
		t.Errorf("GET /healthz = %d while rendering is blocked, want 200", code)
	}
	want := `{
  "components": {
    "deployer": {
      "healthy": true
    },
    "leader-election": {
      "healthy": true
    },
    "reconciliation-coordinator": {
      "healthy": false,
      "error": "RenderFailed: line 3"
    },
    "recovery": {
      "healthy": true
    },
    "retention": {
      "healthy": true
    },
    "startup": {
      "healthy": true
    }
  }
}
`
	if diff := cmp.Diff(want, body); diff != "" {
		t.Errorf("GET /healthz (-want +got):\n%s", diff)
	}
}

func TestChecker_SetsEnvironmentThatTemplatesMayRead(t *testing.T) {
	names := map[string]bool{}
	for _, name := range render.AllowedEnvVars {
		names[name] = true
	}
	for _, variable := range check.Environment {
		name, _, _ := strings.Cut(variable, "=")
		if !names[name] {
			t.Errorf("package check sets %s, which templates may not read", name)
		}
		delete(names, name)
	}
	if len(names) > 0 {
		t.Errorf("templates may read %v, which package check does not set", names)
	}
}
