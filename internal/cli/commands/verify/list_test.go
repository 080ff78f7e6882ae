package verify

import (
	"io"
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/holdfast-project/holdfast/test/framework/clitest"
)

func TestList_FallsBackToStoredObjects(t *testing.T) {
	tests := []struct {
		name   string
		code   int
		stored bool
		fails  string
	}{
		{name: "API is available"},
		{name: "API is unavailable", code: http.StatusServiceUnavailable, stored: true},
		{name: "API is not installed", code: http.StatusNotFound, stored: true},
		{name: "API returns an internal error", code: http.StatusInternalServerError, stored: true},
		{name: "API returns Forbidden", code: http.StatusForbidden, fails: "listing retainedcheckpoints (requires the retained-viewer role): injected error"},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			s := clitest.New(t).WithAPI(t)
			s.APICode = tc.code
			apiErr := clitest.ClusterOf(t, s, clitest.Namespace).ProbeAggregatedAPI(t.Context())
			if down := tc.code >= http.StatusInternalServerError; (apiErr != nil) != down {
				t.Errorf("ProbeAggregatedAPI() = %v, want an error: %t", apiErr, down)
			}
			report, err := clitest.ClusterOf(t, s, clitest.Namespace).List(t.Context())
			if tc.fails != "" {
				if err == nil || !strings.Contains(err.Error(), tc.fails) {
					t.Errorf("List() error = %v", err)
				}
				return
			}
			if err != nil {
				t.Fatal(err)
			}
			if (report.APIError != nil) != tc.stored || len(report.Checkpoints) != 2 {
				t.Fatalf("%d checkpoints, APIError: %v", len(report.Checkpoints), report.APIError)
			}
			if served := report.Checkpoints[0].View.Status.PlanID == "from-the-api"; served == tc.stored {
				t.Errorf("result came from the aggregated API: %t", served)
			}
			if tc.stored == (s.Count("") == 0) {
				t.Errorf("requests for stored objects: %d", s.Count(""))
			}
		})
	}
}

// A write can fail because the disk is full or the pipe is closed.
func TestPrint_ReturnsWriteErrors(t *testing.T) {
	full, err := os.OpenFile("/dev/full", os.O_WRONLY, 0)
	if err != nil {
		t.Skip(err)
	}
	defer full.Close()
	if err := Print(full, io.Discard, clitest.New(t).Report(t), "table", false); err == nil {
		t.Error("Print() to a full disk returned no error")
	}
}
