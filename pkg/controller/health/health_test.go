package health

import (
	"net/http/httptest"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/prometheus/client_golang/prometheus"
)

func TestHealth_StatusReportsAvailability(t *testing.T) {
	h := New()
	handler := h.Handler(prometheus.NewRegistry())
	get := func(path string) (int, string) {
		w := httptest.NewRecorder()
		handler.ServeHTTP(w, httptest.NewRequest("GET", path, nil))
		return w.Code, w.Body.String()
	}
	h.Set(ComponentStart, "the CRDs are missing")
	h.Set(ComponentRender, "RenderFailed: line 3")
	for path, want := range map[string]int{"/livez": 200, "/readyz": 503, "/healthz": 503, "/metrics": 200} {
		if got, body := get(path); got != want {
			t.Errorf("GET %s = %d, want %d: %s", path, got, want, body)
		}
	}
	h.Started()
	if got, _ := get("/readyz"); got != 200 {
		t.Errorf("GET /readyz = %d after the start, want 200", got)
	}
	h.Set(ComponentElection, "No term can begin")
	if got, _ := get("/healthz"); got != 503 {
		t.Errorf("GET /healthz = %d while no term can begin, want 503", got)
	}
	h.Set(ComponentElection, "")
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
