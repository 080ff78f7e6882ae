package cli

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/checkpoint"
	"github.com/holdfast-project/holdfast/internal/views/inventory"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// Resources that each role cannot read.
var (
	deniedToAuditor = []string{"secrets", "pods"}
	deniedToViewer  = []string{"secrets", "pods", "events", "leases", "haproxycfgs", "haproxytemplateconfigs"}
)

// queries are the methods of Cluster that can use either the views or the stored objects.
var queries = map[string]func(*Cluster, context.Context) (*Report, error){
	"List": (*Cluster).List, "Intents": (*Cluster).Intents, "Contents": (*Cluster).Contents, "Status": (*Cluster).Status,
}

// clusterAs returns a Cluster for a user who cannot read the denied resources. If api is set, it
// replaces the aggregated API's lists.
func clusterAs(t *testing.T, s *viewServer, inNamespace string, denied []string, api http.HandlerFunc) *Cluster {
	t.Helper()
	s.failures = map[string]int{}
	for _, resource := range denied {
		s.failures["list "+resource] = http.StatusForbidden
		s.failures["get "+resource] = http.StatusForbidden
	}
	return clusterOf(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		switch {
		case strings.HasSuffix(r.URL.Path, "/selfsubjectaccessreviews"):
			_, _ = fmt.Fprint(w, `{"kind":"SelfSubjectAccessReview","apiVersion":"authorization.k8s.io/v1","status":{"allowed":true}}`)
		case api != nil && strings.Contains(r.URL.Path, views.SchemeGroupVersion.String()+"/"):
			api(w, r)
		default:
			s.ServeHTTP(w, r)
		}
	}), inNamespace)
}

// emptyWithWarning answers with an empty list and a Warning header.
func emptyWithWarning(text string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Warning", fmt.Sprintf("299 - %q", text))
		_, _ = fmt.Fprint(w, `{"items":[]}`)
	}
}

// statusOf returns the status and its screen, with line breaks removed.
func statusOf(t *testing.T, c *Cluster) (*Status, string) {
	t.Helper()
	report, err := c.StatusWithDetails(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	status := NewStatus(report)
	var out strings.Builder
	if err := status.Print(&out, "table"); err != nil {
		t.Fatal(err)
	}
	return status, strings.Join(strings.Fields(out.String()), " ")
}

func wantText(t *testing.T, text string, wanted ...string) {
	t.Helper()
	for _, want := range wanted {
		if !strings.Contains(text, want) {
			t.Errorf("%q is missing from:\n%s", want, text)
		}
	}
}

func TestCluster_UnservedNamespaceIsNeverEmpty(t *testing.T) {
	unserved := emptyWithWarning(`namespace "edge" is not served by holdfast-apiserver; see --namespaces`)
	viewer := clusterAs(t, newFixture(t).withAPI(t), namespace, deniedToViewer, unserved)
	status, screen := statusOf(t, viewer)
	_, page := pageOf(t, status)
	for _, text := range []string{screen, page} {
		wantText(t, text, "UNKNOWN", "does not serve namespace edge")
		if strings.Contains(text, "nothing is retained") || status.Health != HealthUnknown {
			t.Errorf("Health = %s, want Unknown:\n%s", status.Health, text)
		}
	}
	for name, query := range queries {
		if _, err := query(viewer, t.Context()); name != "Status" && !errors.Is(err, ErrNotServed) {
			t.Errorf("%s() as a viewer: error %v, want ErrNotServed", name, err)
		}
	}
	if problems, err := viewer.Check(t.Context()); err != nil || len(problems) != 1 || !strings.HasPrefix(problems[0], "not served: ") {
		t.Errorf("Check() = %q, %v; want one problem, not served", problems, err)
	}

	for user, denied := range map[string][]string{"an auditor": deniedToAuditor, "an administrator": nil} {
		for name, query := range queries {
			report, err := query(clusterAs(t, newFixture(t).withAPI(t), namespace, denied, unserved), t.Context())
			if err != nil {
				t.Fatalf("%s() as %s: %v", name, user, err)
			}
			if len(report.Checkpoints) != 2 || name != "Contents" && !errors.Is(report.APIError, ErrNotServed) {
				t.Errorf("%s() as %s: %d checkpoints and APIError %v, want 2 and ErrNotServed", name, user, len(report.Checkpoints), report.APIError)
			}
		}
	}
}

func TestStatus_SuggestsLeastPrivilege(t *testing.T) {
	s := newFixture(t).withAPI(t)
	s.code = http.StatusServiceUnavailable
	_, screen := statusOf(t, clusterAs(t, s, namespace, deniedToAuditor, nil))
	wantText(t, screen, "read pods. A Role that allows only listing pods")

	s.code = http.StatusForbidden
	if _, err := clusterAs(t, s, namespace, deniedToViewer, nil).Status(t.Context()); err == nil || !strings.Contains(err.Error(), "requires the retained-viewer role") {
		t.Errorf("Status() without any role: error %v, want it to name retained-viewer", err)
	}
}

func TestStatus_AllNamespacesSaysWhichAreOmitted(t *testing.T) {
	const warning = "holdfast-apiserver cannot read these namespaces, so their views are omitted: a"
	_, screen := statusOf(t, clusterAs(t, newFixture(t).withAPI(t), "", deniedToViewer, emptyWithWarning(warning)))
	wantText(t, screen, warning)
}

func TestStatus_AllNamespacesSaysWhichAreServed(t *testing.T) {
	const warning = "holdfast-apiserver serves only these namespaces: a, b"
	_, screen := statusOf(t, clusterAs(t, newFixture(t).withAPI(t), "", deniedToViewer, emptyWithWarning(warning)))
	wantText(t, screen, "UNKNOWN", warning)
}

func TestCluster_ReportsServerExplanationWhenFallbackFails(t *testing.T) {
	const explanation = "views are not available: cannot watch leases"
	stale := func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Retry-After", "1")
		w.WriteHeader(http.StatusServiceUnavailable)
		_, _ = fmt.Fprintf(w, `{"kind":"Status","apiVersion":"v1","status":"Failure","code":503,"message":%q}`, explanation)
	}
	viewer := clusterAs(t, newFixture(t).withAPI(t), namespace, deniedToViewer, stale)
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
		if problems, err := viewer.Check(t.Context()); err != nil || len(problems) != 1 || !strings.Contains(problems[0], explanation) {
			t.Errorf("Check() = %q, %v; want the server's explanation", problems, err)
		}
	})
}

// See kubernetes-retired/service-catalog#711.
func TestWriteHTML_ShowsRepairedTamperingOrSaysItCannot(t *testing.T) {
	for _, tc := range []struct {
		name   string
		denied []string
		want   []string
	}{
		{"auditor", deniedToAuditor, []string{"Recoverable: True", "CheckpointRepaired the map was edited"}},
		{"viewer", deniedToViewer, []string{"Recoverable: True", "Incomplete", "no permission to read events", "requires permission to read the stored objects"}},
		{"viewer who can read events", []string{"haproxycfgs"}, []string{"CheckpointRepaired the map was edited"}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			e := newFixture(t)
			s := e.withAPI(t)
			s.objects = append(s.objects, &corev1.Event{
				TypeMeta: metav1.TypeMeta{APIVersion: "v1", Kind: inventory.KindEvent}, ObjectMeta: e.meta("repair", "repair"),
				InvolvedObject: corev1.ObjectReference{Kind: v1alpha1.KindTemplateConfig, Name: templateName},
				Reason:         "CheckpointRepaired", Message: "the map was edited", FirstTimestamp: created,
			})
			status, _ := statusOf(t, clusterAs(t, s, namespace, tc.denied, nil))
			_, page := pageOf(t, status)
			wantText(t, page, tc.want...)
		})
	}
}

func TestClusterVerify_ExplainsUnknownCertificates(t *testing.T) {
	s := newFixture(t).withAPI(t)
	report, err := clusterAs(t, s, namespace, deniedToAuditor, nil).Verify(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	if err := printVerdicts(&out, report); err != nil || report.Result() != ResultUnknown {
		t.Errorf("Result() = %d, error %v; want Unknown", report.Result(), err)
	}
	wantText(t, strings.Join(strings.Fields(out.String()), " "), "not verified because you have no permission to read secrets")
	s.mu.Lock()
	defer s.mu.Unlock()
	if denied := slices.DeleteFunc(s.requests, func(r string) bool { return r != "get secrets" }); len(denied) != 1 {
		t.Errorf("%d Secrets were requested, want only one", len(denied))
	}
}

func TestRestore_WorksWithoutSecretsAndWithoutAPI(t *testing.T) {
	e := newFixture(t)
	restore := func(denied []string, checksum string) (*Restored, error) {
		s := e.withAPI(t)
		s.code = http.StatusServiceUnavailable
		report, err := clusterAs(t, s, namespace, denied, nil).Contents(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		return report.Restore(t.Context(), checksum)
	}
	var diffs []string
	var newest *Restored
	for _, denied := range [][]string{nil, deniedToAuditor} {
		from, fromErr := restore(denied, e.predecessor.Spec.Checksum)
		to, err := restore(denied, e.newest.Spec.Checksum)
		if err := errors.Join(fromErr, err); err != nil {
			t.Fatal(err)
		}
		diffs = append(diffs, Diff(from, to))
		newest = to
	}
	if diff := cmp.Diff(diffs[0], diffs[1]); diff != "" || diffs[0] == "" {
		t.Errorf("Diff() (-administrator +auditor):\n%s", diff)
	}

	if count, err := newest.SubstituteCertificates(); err != nil || count == 0 {
		t.Fatalf("SubstituteCertificates() = %d, %v", count, err)
	}
	for _, a := range newest.Output.Artifacts {
		if _, err := tls.X509KeyPair(a.Content, a.Content); a.Family == checkpoint.Certificate && err != nil {
			t.Errorf("the stand-in for %s is invalid: %v", a.Path, err)
		}
	}

	for _, m := range e.maps {
		m.Spec.Entries += "x"
	}
	if _, err := restore(deniedToAuditor, e.newest.Spec.Checksum); err == nil {
		t.Error("a damaged checkpoint was restored")
	}
}
