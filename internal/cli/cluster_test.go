package cli

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	authorizationv1 "k8s.io/api/authorization/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/rest"

	"github.com/holdfast-project/holdfast/internal/views/inventory"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// fakeAPIServer serves list and get requests from a set of objects. It returns pages of two items
// and supports label selectors.
type fakeAPIServer struct {
	t *testing.T

	mu      sync.Mutex
	objects []runtime.Object
	// failures maps "verb resource" to the HTTP status code to fail with.
	failures map[string]int
	// requests records each request as "verb resource".
	requests []string
	// granted is the only "verb resource" that a SelfSubjectAccessReview allows.
	granted string
	// before, if set, is called before each request is handled.
	before func(request string)
}

func (s *fakeAPIServer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if strings.HasSuffix(r.URL.Path, "/selfsubjectaccessreviews") {
		s.review(w, r)
		return
	}
	parts := strings.Split(strings.Trim(r.URL.Path, "/"), "/")
	i := slices.Index(parts, "namespaces")
	inNamespace := ""
	resource := parts[len(parts)-1]
	name := ""
	if i >= 0 {
		inNamespace = parts[i+1]
		resource = parts[i+2]
		if len(parts) > i+3 {
			name = parts[i+3]
		}
	}
	request := "list " + resource
	if name != "" {
		request = "get " + resource
	}
	if s.before != nil {
		s.before(request)
	}
	s.requests = append(s.requests, request)
	if r.Method != http.MethodGet {
		s.t.Errorf("unexpected %s request, the plugin must be read-only", r.Method)
	}
	if code := s.failures[request]; code != 0 {
		s.status(w, code)
		return
	}
	s.serveObjects(w, r, inNamespace, resource, name)
}

func (s *fakeAPIServer) review(w http.ResponseWriter, r *http.Request) {
	var review authorizationv1.SelfSubjectAccessReview
	if err := json.NewDecoder(r.Body).Decode(&review); err != nil {
		s.t.Errorf("decoding a review: %v", err)
		return
	}
	p := review.Spec.ResourceAttributes
	review.Status.Allowed = s.granted == strings.TrimSuffix(p.Verb+" "+p.Resource+"/"+p.Subresource, "/")
	s.write(w, http.StatusCreated, review)
}

func (s *fakeAPIServer) status(w http.ResponseWriter, code int) {
	reason := map[int]metav1.StatusReason{
		http.StatusForbidden: metav1.StatusReasonForbidden, http.StatusNotFound: metav1.StatusReasonNotFound,
		http.StatusInternalServerError: metav1.StatusReasonInternalError,
	}[code]
	s.write(w, code, metav1.Status{
		TypeMeta: metav1.TypeMeta{APIVersion: "v1", Kind: "Status"}, Status: metav1.StatusFailure, Code: int32(code), Reason: reason,
		Message: "injected error",
	})
}

func (s *fakeAPIServer) write(w http.ResponseWriter, code int, value any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(code)
	if err := json.NewEncoder(w).Encode(value); err != nil {
		s.t.Errorf("writing response: %v", err)
	}
}

func (s *fakeAPIServer) serveObjects(w http.ResponseWriter, r *http.Request, inNamespace, resource, name string) {
	selector, err := labels.Parse(r.URL.Query().Get("labelSelector"))
	if err != nil {
		s.t.Errorf("label selector: %v", err)
	}
	var items []any
	kind := ""
	for _, candidate := range inventory.Resources {
		if candidate.Resource == resource {
			kind = candidate.Kind
		}
	}
	for _, o := range s.objects {
		meta := o.(metav1.Object)
		if o.GetObjectKind().GroupVersionKind().Kind != kind || inNamespace != "" && meta.GetNamespace() != inNamespace {
			continue
		}
		if name != "" && meta.GetName() == name {
			s.write(w, http.StatusOK, o)
			return
		}
		if name == "" && selector.Matches(labels.Set(meta.GetLabels())) {
			items = append(items, o)
		}
	}
	if name != "" {
		s.status(w, http.StatusNotFound)
		return
	}
	start, _ := strconv.Atoi(r.URL.Query().Get("continue"))
	end := min(start+2, len(items))
	next := ""
	if end < len(items) {
		next = fmt.Sprint(end)
	}
	apiVersion := map[string]string{"Secret": "v1", inventory.KindPod: "v1", inventory.KindEvent: "v1", inventory.KindLease: "coordination.k8s.io/v1"}[kind]
	if apiVersion == "" {
		apiVersion = v1alpha1.SchemeGroupVersion.String()
	}
	s.write(w, http.StatusOK, map[string]any{
		"apiVersion": apiVersion, "kind": kind + "List", "metadata": metav1.ListMeta{ResourceVersion: "9", Continue: next},
		"items": items[start:end],
	})
}

func verifyCluster(t *testing.T, server *fakeAPIServer, inNamespace string) (*Report, error) {
	t.Helper()
	server.t = t
	return clusterOf(t, server, inNamespace).Verify(t.Context())
}

func clusterOf(t *testing.T, server http.Handler, inNamespace string) *Cluster {
	t.Helper()
	listener := httptest.NewServer(server)
	t.Cleanup(listener.Close)
	cluster, err := NewCluster(&rest.Config{Host: listener.URL}, inNamespace)
	if err != nil {
		t.Fatal(err)
	}
	return cluster
}

func TestClusterVerify_MatchesReportFromFiles(t *testing.T) {
	e := newFixture(t)
	e.others = nil
	fromFiles := mustVerify(t, e.yaml(t))
	for _, inNamespace := range []string{"", namespace} {
		fromCluster, err := verifyCluster(t, &fakeAPIServer{objects: e.stored()}, inNamespace)
		if err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(fromFiles, fromCluster, cmpopts.IgnoreUnexported(Report{})); diff != "" {
			t.Errorf("in namespace %q (-files +cluster):\n%s", inNamespace, diff)
		}
	}
}

func TestClusterVerify_Results(t *testing.T) {
	const forbidden = http.StatusForbidden
	tests := []struct {
		name     string
		edit     func(*fixture)
		failures map[string]int
		want     Result
		findings []string
	}{
		{name: "complete installation", want: ResultVerified},
		{name: "one checkpoint is deleted", edit: func(e *fixture) { e.newest = nil }, want: ResultDamaged, findings: []string{"Damaged CheckpointMissing"}},
		{name: "all checkpoints are deleted", edit: func(e *fixture) {
			e.newest = nil
			e.predecessor = nil
		}, want: ResultDamaged, findings: []string{"Damaged CheckpointMissing"}},
		{name: "all secrets are deleted", edit: func(e *fixture) { e.secrets = nil }, want: ResultDamaged, findings: []string{"Damaged ChildMissing"}},
		{name: "a secret is empty", edit: func(e *fixture) { e.secrets[0].Data = nil }, want: ResultDamaged, findings: []string{
			"Damaged ChecksumMismatch", "Damaged PlanDigestMismatch", "Damaged SecretMalformed",
		}},
		{name: "a secret without its label is read by name", edit: func(e *fixture) { e.secrets[0].Labels = nil }, want: ResultDamaged, findings: []string{"Damaged ChildLabelMismatch", "Damaged SecretMalformed"}},
		{name: "template is deleted", edit: func(e *fixture) { e.template = nil }, want: ResultVerified},
		{name: "ordinary output is deleted", edit: func(e *fixture) { e.ordinary = nil }, want: ResultVerified},
		{name: "CRDs are not installed", edit: func(e *fixture) { *e = fixture{} }, failures: map[string]int{
			"list haproxycfgs": http.StatusNotFound, "list haproxytemplateconfigs": http.StatusNotFound,
		}, want: ResultUnknown, findings: []string{"Unknown NothingFound"}},
		{name: "secrets cannot be listed", failures: map[string]int{"list secrets": forbidden}, want: ResultVerified},
		{name: "secrets cannot be read", failures: map[string]int{"list secrets": forbidden, "get secrets": forbidden}, want: ResultUnknown, findings: []string{"Unknown NotPermitted"}},
		{name: "maps cannot be read", failures: map[string]int{"list haproxymapfiles": forbidden, "get haproxymapfiles": forbidden}, want: ResultUnknown, findings: []string{"Unknown NotPermitted"}},
		{name: "leases cannot be read", failures: map[string]int{"list leases": forbidden}, want: ResultVerified},
		{name: "templates cannot be read", failures: map[string]int{"list haproxytemplateconfigs": forbidden}, want: ResultUnknown, findings: []string{"Unknown NotPermitted"}},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			e := newFixture(t)
			e.others = nil
			if tc.edit != nil {
				tc.edit(e)
			}
			report, err := verifyCluster(t, &fakeAPIServer{objects: e.stored(), failures: tc.failures}, namespace)
			if err != nil {
				t.Fatal(err)
			}
			if diff := cmp.Diff(tc.findings, findingsOf(report)); diff != "" {
				t.Errorf("findings (-want +got):\n%s", diff)
			}
			if got := report.Result(); got != tc.want {
				t.Errorf("Result() = %d, want %d", got, tc.want)
			}
			mustNotLeak(t, report)
		})
	}
}

func TestClusterVerify_ReturnsServerErrors(t *testing.T) {
	for request, code := range map[string]int{
		"list haproxycfgs": http.StatusForbidden,
		"list secrets":     http.StatusInternalServerError,
	} {
		e := newFixture(t)
		_, err := verifyCluster(t, &fakeAPIServer{objects: e.stored(), failures: map[string]int{request: code}}, namespace)
		if err == nil || !strings.Contains(err.Error(), "injected error") {
			t.Errorf("status %d for %s: error %v, want the server's message", code, request, err)
		}
	}
}

// Garbage collection between two list requests must not be reported as damage.
func TestClusterVerify_RetriesAfterDamage(t *testing.T) {
	e := newFixture(t)
	e.others = nil
	whole := e.stored()
	e.crtLists = nil
	e.ordinary.Status.RetainedConfigs = nil
	e.newest = nil
	e.predecessor = nil
	server := &fakeAPIServer{objects: whole}
	server.before = func(request string) {
		if request == "list haproxymapfiles" {
			server.objects = e.stored()
		}
	}
	report, err := verifyCluster(t, server, namespace)
	if err != nil {
		t.Fatal(err)
	}
	if got := report.Result(); got != ResultVerified {
		t.Errorf("Result() = %d, findings %v", got, findingsOf(report))
	}
	server.mu.Lock()
	defer server.mu.Unlock()
	again := 0
	for _, request := range server.requests {
		if request == "list leases" {
			again++
		}
	}
	if again != 2 {
		t.Errorf("leases were listed %d times, want twice", again)
	}
}
