package check

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/holdfast-project/holdfast/internal/cli/source"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/clitest"
)

func TestWebhook_SaysWhetherItAnswers(t *testing.T) {
	const gate = `"` + views.GateWebhook + `"`
	tests := []struct {
		name                 string
		auditMode, forbidden bool
		// code and message are kube-apiserver's response to the dry run. Without a code, there must be no dry run.
		code    int
		message string
		want    string
	}{
		{name: "denied by the gate", code: 400, message: "admission webhook " + gate + " denied the request", want: "Ingresses answers"},
		{name: "call fails", code: 500, message: "failed calling webhook " + gate, want: "does not answer"},
		{name: "accepted", code: 201, want: "is not installed"},
		{name: "another webhook fails", code: 500, message: `failed calling webhook "policy.example"`, want: "failed for another reason"},
		{name: "user cannot create Ingresses", forbidden: true, want: "you cannot create Ingresses in namespace edge"},
		{name: "audit mode", auditMode: true},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			server := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				w.Header().Set("Content-Type", "application/json")
				switch {
				case strings.HasSuffix(r.URL.Path, "/selfsubjectaccessreviews"):
					fmt.Fprintf(w, `{"kind":"SelfSubjectAccessReview","apiVersion":"authorization.k8s.io/v1","status":{"allowed":%t}}`, !tc.forbidden)
				case r.Method == http.MethodGet && tc.auditMode:
					fmt.Fprint(w, `{}`)
				case r.Method == http.MethodGet:
					fmt.Fprintf(w, `{"resources":[{"name":%q}]}`, source.RouteViews)
				case tc.code == 0 || r.FormValue("dryRun") != "All" || r.FormValue("fieldManager") != views.GateFieldManager:
					t.Errorf("unexpected request: %s %s", r.Method, r.URL)
				default:
					w.WriteHeader(tc.code)
					fmt.Fprintf(w, `{"kind":"Status","apiVersion":"v1","status":"Failure","code":%d,"message":%q}`, tc.code, tc.message)
				}
			})

			got := Webhook(t.Context(), clitest.ClusterOf(t, server, "edge"))

			if !strings.Contains(got, tc.want) || (got == "") != (tc.want == "") {
				t.Errorf("Webhook() = %q, want %q", got, tc.want)
			}
		})
	}
}
