package status

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/holdfast-project/holdfast/internal/cli/commands/check"
	"github.com/holdfast-project/holdfast/internal/cli/source"
	"github.com/holdfast-project/holdfast/test/framework/clitest"
)

// queries are the methods of Cluster that can use either the views or the stored objects.
var queries = map[string]func(*source.Cluster, context.Context) (*source.Report, error){
	"List": (*source.Cluster).List, "Intents": (*source.Cluster).Intents, "Contents": (*source.Cluster).Contents,
	"Fleets": func(c *source.Cluster, ctx context.Context) (*source.Report, error) {
		return c.Fleets(ctx, func(*source.Report) bool { return true })
	},
}

// emptyWithWarning answers with an empty list and a Warning header.
func emptyWithWarning(text string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Warning", fmt.Sprintf("299 - %q", text))
		_, _ = fmt.Fprint(w, `{"items":[]}`)
	}
}

// statusOf returns the status and its screen, with line breaks removed.
func statusOf(t *testing.T, c *source.Cluster) (*Status, string) {
	t.Helper()
	status, err := ReadWithDetails(t.Context(), c)
	if err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	if err := status.Print(&out, "table"); err != nil {
		t.Fatal(err)
	}
	return status, strings.Join(strings.Fields(out.String()), " ")
}

func TestCluster_UnservedNamespaceIsNeverEmpty(t *testing.T) {
	unserved := emptyWithWarning(`namespace "edge" is not served by holdfast-apiserver; see --namespaces`)
	viewer := clitest.ClusterAs(t, clitest.New(t).WithAPI(t), clitest.Namespace, clitest.DeniedToViewer, unserved)
	status, screen := statusOf(t, viewer)
	_, page := pageOf(t, status)
	for _, text := range []string{screen, page} {
		clitest.WantText(t, text, "UNKNOWN", "does not serve namespace edge")
		if strings.Contains(text, "nothing is retained") || status.Health != HealthUnknown {
			t.Errorf("Health = %s, want Unknown:\n%s", status.Health, text)
		}
	}
	for name, query := range queries {
		if _, err := query(viewer, t.Context()); name != "Fleets" && !errors.Is(err, source.ErrNotServed) {
			t.Errorf("%s() as a viewer: error %v, want ErrNotServed", name, err)
		}
	}
	if problems, err := check.Run(t.Context(), viewer); err != nil || len(problems) != 1 || !strings.HasPrefix(problems[0], "not served: ") {
		t.Errorf("check.Run() = %q, %v; want one problem, not served", problems, err)
	}

	for user, denied := range map[string][]string{"an auditor": clitest.DeniedToAuditor, "an administrator": nil} {
		for name, query := range queries {
			report, err := query(clitest.ClusterAs(t, clitest.New(t).WithAPI(t), clitest.Namespace, denied, unserved), t.Context())
			if err != nil {
				t.Fatalf("%s() as %s: %v", name, user, err)
			}
			if len(report.Checkpoints) != 2 || name != "Contents" && !errors.Is(report.APIError, source.ErrNotServed) {
				t.Errorf("%s() as %s: %d checkpoints and APIError %v, want 2 and ErrNotServed", name, user, len(report.Checkpoints), report.APIError)
			}
		}
	}
}

func TestStatus_SuggestsLeastPrivilege(t *testing.T) {
	s := clitest.New(t).WithAPI(t)
	s.APICode = http.StatusServiceUnavailable
	_, screen := statusOf(t, clitest.ClusterAs(t, s, clitest.Namespace, clitest.DeniedToAuditor, nil))
	clitest.WantText(t, screen, "read pods. A Role that allows only listing pods")

	s.APICode = http.StatusForbidden
	if _, err := Read(t.Context(), clitest.ClusterAs(t, s, clitest.Namespace, clitest.DeniedToViewer, nil)); err == nil || !strings.Contains(err.Error(), "requires the retained-viewer role") {
		t.Errorf("Read() without any role: error %v, want it to name retained-viewer", err)
	}
}

func TestStatus_AllNamespacesSaysWhichAreServed(t *testing.T) {
	const warning = "holdfast-apiserver serves only these namespaces: a, b"
	_, screen := statusOf(t, clitest.ClusterAs(t, clitest.New(t).WithAPI(t), "", clitest.DeniedToViewer, emptyWithWarning(warning)))
	clitest.WantText(t, screen, "UNKNOWN", warning)
}

func TestCluster_ReportsServerExplanationWhenFallbackFails(t *testing.T) {
	const explanation = "the data is not available: cannot watch leases"
	stale := func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Retry-After", "1")
		w.WriteHeader(http.StatusServiceUnavailable)
		_, _ = fmt.Fprintf(w, `{"kind":"Status","apiVersion":"v1","status":"Failure","code":503,"message":%q}`, explanation)
	}
	viewer := clitest.ClusterAs(t, clitest.New(t).WithAPI(t), clitest.Namespace, clitest.DeniedToViewer, stale)
	for name, query := range queries {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			if _, err := query(viewer, t.Context()); err == nil || !strings.Contains(err.Error(), explanation) || strings.Contains(err.Error(), "retained-auditor") {
				t.Errorf("error %v, want the server's explanation and no advice about roles", err)
			}
		})
	}
	t.Run("Check", func(t *testing.T) {
		t.Parallel()
		if problems, err := check.Run(t.Context(), viewer); err != nil || len(problems) != 1 || !strings.Contains(problems[0], explanation) {
			t.Errorf("check.Run() = %q, %v; want the server's explanation", problems, err)
		}
	})
}
