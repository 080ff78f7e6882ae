package check

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/holdfast-project/holdfast/internal/cli/source"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/clitest"
)

// The fake responses match those of a real aggregator. test/integration/aggregation runs the
// command against one.
func TestCheck_ReportsProblems(t *testing.T) {
	const condition = `{"status":{"conditions":[{"type":"Available","status":"False","reason":"MissingEndpoints","message":"no addresses"}]}}`
	tests := []struct {
		name            string
		kinds, list     int // HTTP status codes for discovery and for the list request
		readsAPIService bool
		forbidden       bool
		warning         string
		ingresses       int // the status code for ServedRoutes, or 0 for Forbidden
		ingressWarning  string
		want            []string
	}{
		{name: "healthy", kinds: 200, list: 200},
		{name: "APIService is not installed", kinds: 404, list: 404, want: []string{"not installed: APIService"}},
		{name: "API server is down", kinds: 503, list: 503, readsAPIService: true, want: []string{"not reachable: MissingEndpoints: no addresses; fix: "}},
		{name: "API server is down and the APIService is forbidden", kinds: 503, list: 503, want: []string{"not reachable: injected error; fix: "}},
		{name: "user has no list permission", kinds: 200, list: 403, forbidden: true, want: []string{"not permitted: you cannot list retainedcheckpoints in namespace edge; fix: "}},
		{name: "API server is down and the user has no list permission", kinds: 503, list: 503, forbidden: true, want: []string{"not reachable: injected error; fix: ask an administrator to check the pods", "not permitted: "}},
		{name: "API server is still verifying", kinds: 200, list: 200, warning: "holdfast-apiserver is still verifying checkpoints", want: []string{"not current: the API server has just started"}},
		{name: "fleet reports its Ingresses", kinds: 200, list: 200, ingresses: 200},
		{name: "ServedRoutes are disabled", kinds: 200, list: 200, ingresses: 404},
		{name: "ServedRoutes are stale", kinds: 200, list: 200, ingresses: 503, want: []string{"not current: injected error; fix: "}},
		{
			name: "fleet is not in --route-fleets", kinds: 200, list: 200, ingresses: 200, ingressWarning: views.UnlistedFleetsWarning + ": edge",
			want: []string{"not served: " + views.UnlistedFleetsWarning + ": edge; fix: "},
		},
		{
			name: "namespace is not in --namespaces", kinds: 200, list: 200, warning: views.NotServedWarning,
			want: []string{"not served: the aggregated API does not serve namespace edge; fix: pass -n with the fleet's namespace or, if"},
		},
		{name: "API server has stale data", kinds: 200, list: 503, want: []string{"not current: injected error; fix: "}},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			server := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				code := http.StatusForbidden
				body := `{}`
				switch {
				case strings.HasSuffix(r.URL.Path, "/selfsubjectaccessreviews"):
					code = http.StatusCreated
					body = fmt.Sprintf(`{"kind":"SelfSubjectAccessReview","apiVersion":"authorization.k8s.io/v1","status":{"allowed":%t}}`, !tc.forbidden)
				case strings.Contains(r.URL.Path, "/apiservices/") && tc.readsAPIService:
					code = http.StatusOK
					body = condition
				case strings.HasSuffix(r.URL.Path, views.SchemeGroupVersion.String()):
					code = tc.kinds
				case strings.HasSuffix(r.URL.Path, source.CheckpointViews):
					code = tc.list
					w.Header().Set("Warning", fmt.Sprintf("299 - %q", tc.warning))
				case strings.HasSuffix(r.URL.Path, source.RouteViews) && tc.ingresses != 0:
					code = tc.ingresses
					w.Header().Set("Warning", fmt.Sprintf("299 - %q", tc.ingressWarning))
				}
				if code >= http.StatusBadRequest {
					body = fmt.Sprintf(`{"kind":"Status","apiVersion":"v1","status":"Failure","message":"injected error","code":%d,"reason":%q}`,
						code, map[int]string{403: "Forbidden", 404: "NotFound", 503: "ServiceUnavailable"}[code])
				}
				w.Header().Set("Content-Type", "application/json")
				w.WriteHeader(code)
				_, _ = fmt.Fprint(w, body)
			})
			got, err := Run(t.Context(), clitest.ClusterOf(t, server, "edge"))
			if err != nil || !slices.EqualFunc(got, tc.want, strings.HasPrefix) {
				t.Errorf("check.Run() = %q, want %q; error %v", got, tc.want, err)
			}
		})
	}
}
