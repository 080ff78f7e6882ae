package clitest

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	authorizationv1 "k8s.io/api/authorization/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/rest"

	"github.com/holdfast-project/holdfast/internal/cli/source"
	"github.com/holdfast-project/holdfast/internal/views/inventory"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// Server serves list and get requests from a set of objects. It returns pages of two items
// and supports label selectors.
type Server struct {
	t *testing.T
	// Checkpoints and Intents are the views of the aggregated API.
	Checkpoints []views.RetainedCheckpoint
	Intents     []views.DeploymentIntent
	// APICode and ConfigCode, if set, are the HTTP status codes with which that API and its config subresource fail.
	APICode, ConfigCode int

	mu      sync.Mutex
	Objects []runtime.Object
	// Failures maps "verb resource" to the HTTP status code to fail with.
	Failures map[string]int
	// requests records each request as "verb resource".
	requests []string
	// Granted is the only "verb resource" that a SelfSubjectAccessReview allows.
	Granted string
	// Before, if set, is called before each request is handled.
	Before func(request string)
}

// Count returns how many requests for stored objects began with a prefix, such as "get secrets".
func (s *Server) Count(prefix string) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(slices.DeleteFunc(slices.Clone(s.requests), func(r string) bool { return !strings.HasPrefix(r, prefix) }))
}

func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if strings.HasSuffix(r.URL.Path, "/selfsubjectaccessreviews") {
		s.review(w, r)
		return
	}
	if strings.Contains(r.URL.Path, views.GroupName) {
		s.serveViews(w, r)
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
	if s.Before != nil {
		s.Before(request)
	}
	s.requests = append(s.requests, request)
	if r.Method != http.MethodGet {
		s.t.Errorf("unexpected %s request, the plugin must be read-only", r.Method)
	}
	if code := s.Failures[request]; code != 0 {
		s.status(w, code)
		return
	}
	s.serveObjects(w, r, inNamespace, resource, name)
}

func (s *Server) serveViews(w http.ResponseWriter, r *http.Request) {
	switch resource := path.Base(r.URL.Path); {
	case s.APICode != 0:
		s.status(w, s.APICode)
	case resource == "config" && s.ConfigCode != 0:
		s.status(w, s.ConfigCode)
	case resource == "config":
		fmt.Fprint(w, "text of "+r.URL.Query().Get("path"))
	case resource == "deploymentintents":
		s.write(w, http.StatusOK, &views.DeploymentIntentList{Items: s.Intents})
	case resource == "retainedcheckpoints":
		list := &views.RetainedCheckpointList{}
		for i := range s.Checkpoints {
			list.Items = append(list.Items, *inventory.Shorten(&s.Checkpoints[i]))
		}
		s.write(w, http.StatusOK, list)
	case resource == "files":
		s.serveFiles(w, path.Base(path.Dir(r.URL.Path)))
	default:
		s.write(w, http.StatusOK, &metav1.List{})
	}
}

func (s *Server) serveFiles(w http.ResponseWriter, name string) {
	i := slices.IndexFunc(s.Checkpoints, func(v views.RetainedCheckpoint) bool { return v.Name == name })
	if i < 0 {
		s.status(w, http.StatusNotFound)
		return
	}
	s.write(w, http.StatusOK, &s.Checkpoints[i])
}

func (s *Server) review(w http.ResponseWriter, r *http.Request) {
	var review authorizationv1.SelfSubjectAccessReview
	if err := json.NewDecoder(r.Body).Decode(&review); err != nil {
		s.t.Errorf("decoding a review: %v", err)
		return
	}
	p := review.Spec.ResourceAttributes
	review.Status.Allowed = s.Granted == strings.TrimSuffix(p.Verb+" "+p.Resource+"/"+p.Subresource, "/")
	s.write(w, http.StatusCreated, review)
}

func (s *Server) status(w http.ResponseWriter, code int) {
	reason := map[int]metav1.StatusReason{
		http.StatusForbidden: metav1.StatusReasonForbidden, http.StatusNotFound: metav1.StatusReasonNotFound,
		http.StatusInternalServerError: metav1.StatusReasonInternalError,
	}[code]
	s.write(w, code, metav1.Status{
		TypeMeta: metav1.TypeMeta{APIVersion: "v1", Kind: "Status"}, Status: metav1.StatusFailure, Code: int32(code), Reason: reason,
		Message: "injected error",
	})
}

func (s *Server) write(w http.ResponseWriter, code int, value any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(code)
	if err := json.NewEncoder(w).Encode(value); err != nil {
		s.t.Errorf("writing response: %v", err)
	}
}

func (s *Server) serveObjects(w http.ResponseWriter, r *http.Request, inNamespace, resource, name string) {
	selector, err := labels.Parse(r.URL.Query().Get("labelSelector"))
	if err != nil {
		s.t.Errorf("label selector: %v", err)
	}
	var items []any
	var kind, apiVersion string
	for _, candidate := range inventory.Resources {
		if candidate.Resource == resource {
			kind = candidate.Kind
			apiVersion = candidate.GroupVersion().String()
		}
	}
	for _, o := range s.Objects {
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
	s.write(w, http.StatusOK, map[string]any{
		"apiVersion": apiVersion, "kind": kind + "List", "metadata": metav1.ListMeta{ResourceVersion: "9", Continue: next},
		"items": items[start:end],
	})
}

// WithoutAPI returns a fake cluster that serves the fixture, and has no aggregated API.
func (e *Fixture) WithoutAPI(t *testing.T) *Server {
	return &Server{t: t, Objects: e.Stored(), APICode: http.StatusNotFound}
}

// WithAPI returns a fake cluster that serves both the fixture and its views. The checkpoints have a marker as their
// PlanID, so that tests can tell where a result came from.
func (e *Fixture) WithAPI(t *testing.T) *Server {
	t.Helper()
	s := &Server{t: t, Objects: e.Stored()}
	// Some tests call this for each request, and JSON is several times faster than the YAML of Report.
	backup, err := json.Marshal(map[string]any{"apiVersion": "v1", "kind": "List", "items": s.Objects})
	if err != nil {
		t.Fatalf("writing JSON: %v", err)
	}

	report := VerifyBytes(t, backup)
	for _, c := range report.Checkpoints {
		c.View.Status.PlanID = "from-the-api"
		s.Checkpoints = append(s.Checkpoints, *c.View)
	}
	for _, intent := range report.Intents {
		s.Intents = append(s.Intents, *intent)
	}
	return s
}

// ClusterOf starts a server and returns a client for it.
func ClusterOf(t *testing.T, server http.Handler, inNamespace string) *source.Cluster {
	t.Helper()
	listener := httptest.NewServer(server)
	t.Cleanup(listener.Close)
	cluster, err := source.NewCluster(&rest.Config{Host: listener.URL}, inNamespace)
	if err != nil {
		t.Fatal(err)
	}
	return cluster
}

// Resources that each role cannot read.
var (
	DeniedToAuditor = []string{"secrets", "pods"}
	DeniedToViewer  = []string{"secrets", "pods", "events", "leases", "haproxycfgs", "haproxytemplateconfigs"}
)

// ClusterAs returns a Cluster for a user who cannot read the denied resources. If api is set, it
// replaces the aggregated API's lists.
func ClusterAs(t *testing.T, s *Server, inNamespace string, denied []string, api http.HandlerFunc) *source.Cluster {
	t.Helper()
	s.Failures = map[string]int{}
	for _, resource := range denied {
		s.Failures["list "+resource] = http.StatusForbidden
		s.Failures["get "+resource] = http.StatusForbidden
	}
	return ClusterOf(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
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
