package docs

import (
	"bytes"
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"k8s.io/apimachinery/pkg/util/sets"
	auditv1 "k8s.io/apiserver/pkg/apis/audit/v1"
	"k8s.io/apiserver/pkg/audit/policy"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/authorization/authorizer"
	"k8s.io/apiserver/pkg/endpoints/filters"
	"k8s.io/apiserver/pkg/endpoints/filters/impersonation"
	"k8s.io/apiserver/pkg/endpoints/request"
	auditlog "k8s.io/apiserver/plugin/pkg/audit/log"
	"k8s.io/client-go/kubernetes/scheme"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	library "github.com/holdfast-project/holdfast/library/ingress"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// auditedHandler returns kube-apiserver's audit, impersonation and authorization filters, configured
// with the shipped policy. Every user except carol is authorized.
func auditedHandler(t *testing.T, log *bytes.Buffer) http.Handler {
	t.Helper()
	rules, err := policy.LoadPolicyFromFile("../../manifests/audit/policy.yaml")
	if err != nil {
		t.Fatal(err)
	}
	for _, rule := range rules.Rules {
		if rule.Level != "Metadata" {
			t.Errorf("a rule has level %s, want Metadata", rule.Level)
		}
	}
	allExceptCarol := authorizer.AuthorizerFunc(func(_ context.Context, a authorizer.Attributes) (authorizer.Decision, string, error) {
		if a.GetUser().GetName() == "carol" {
			return authorizer.DecisionDeny, "", nil
		}
		return authorizer.DecisionAllow, "", nil
	})
	isWatch := func(_ *http.Request, info *request.RequestInfo) bool { return info.Verb == "watch" }
	var handler http.Handler = http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusOK) })
	handler = filters.WithAuthorization(handler, allExceptCarol, scheme.Codecs)
	handler = impersonation.WithImpersonation(handler, allExceptCarol, scheme.Codecs)
	handler = filters.WithAudit(handler, auditlog.NewBackend(log, auditlog.FormatJson, auditv1.SchemeGroupVersion), policy.NewPolicyRuleEvaluator(rules), isWatch)
	handler = filters.WithRequestInfo(handler, &request.RequestInfoFactory{APIPrefixes: sets.NewString("api", "apis"), GrouplessAPIPrefixes: sets.NewString("api")})
	return filters.WithAuditInit(handler)
}

// The documented query must list every way of reading configuration text, including impersonated
// and denied requests. See kubernetes/kubernetes#103889.
func TestAuditPolicy_DocumentedQueryListsReaders(t *testing.T) {
	if _, err := exec.LookPath("jq"); err != nil {
		t.Skip("jq not found; run make deps")
	}
	const views, stored = "/apis/retained.haproxy-haptic.org/v1alpha1/namespaces/edge/", "/apis/haproxy-haptic.org/v1alpha1/"
	var log bytes.Buffer
	handler := auditedHandler(t, &log)
	for _, r := range []struct{ user, as, method, path string }{
		{"admin", "bob", http.MethodGet, views + "retainedcheckpoints/x/config?path=maps/hosts.map"},
		{"alice", "", http.MethodGet, stored + "namespaces/edge/haproxycfgs"},
		{"alice", "", http.MethodGet, stored + "namespaces/edge/haproxycfgs/x/status"},
		{"alice", "", http.MethodGet, stored + "haproxymapfiles?watch=true"},
		{"alice", "", http.MethodPatch, stored + "namespaces/edge/haproxygeneralfiles/x?dryRun=All"},
		{"alice", "", http.MethodGet, "/api/v1/secrets"},
		{"carol", "", http.MethodGet, views + "retainedcheckpoints/x/config"},
		{"carol", "", http.MethodGet, views + "retainedcheckpoints/y/config"},
		{"carol", "", http.MethodGet, stored + "namespaces/edge/haproxycrtlistfiles?watch=true"},
		{"carol", "admin", http.MethodGet, "/api/v1/namespaces/edge/secrets/x"},
		{"bob", "", http.MethodGet, views + "changerecords/x/content"},
		// These requests return no configuration of the namespace.
		{"dave", "", http.MethodGet, views + "retainedcheckpoints"},
		{"dave", "", http.MethodGet, stored + "namespaces/other/haproxycfgs"},
		{"dave", "", http.MethodGet, "/healthz"},
		{"dave", "", http.MethodGet, "/api/v1/podtemplates"},
	} {
		req := httptest.NewRequestWithContext(request.WithUser(t.Context(), &user.DefaultInfo{Name: r.user}), r.method, r.path, nil)
		if r.as != "" {
			req.Header.Set("Impersonate-User", r.as)
		}
		handler.ServeHTTP(httptest.NewRecorder(), req)
	}
	if !strings.Contains(log.String(), "podtemplates") {
		t.Error("no rule matches PodTemplates, so a later rule could log a part of the signing key")
	}
	file := filepath.Join(t.TempDir(), "audit.log")
	if err := os.WriteFile(file, log.Bytes(), 0o600); err != nil {
		t.Fatal(err)
	}

	documented := Find(t, UnderHeading("audit-a-fleet.md", "Who read the configuration?"))[0].Text
	args := strings.Fields(strings.Replace(documented, "audit.log", file, 1))
	query := exec.CommandContext(t.Context(), args[0], args[1:]...)
	query.Dir = "../.."
	out, err := query.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", documented, err, out)
	}
	want := `USER AS VERB RESOURCE RESULT COUNT LAST
admin bob get retainedcheckpoints/config allowed 1
alice - get haproxycfgs/status allowed 1
alice - list haproxycfgs allowed 1
alice - list secrets allowed 1
alice - patch haproxygeneralfiles allowed 1
alice - watch haproxymapfiles allowed 1
bob - get changerecords/content allowed 1
carol - get retainedcheckpoints/config denied 2
carol - get secrets denied 1
carol - watch haproxycrtlistfiles denied 1
`
	got := strings.ReplaceAll(regexp.MustCompile(`\t[-0-9]+T[:0-9]+Z`).ReplaceAllString(string(out), ""), "\t", " ")
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("readers (-want +got):\n%s", diff)
	}
}

func TestAuditPolicy_QueryListsWritersOfARecord(t *testing.T) {
	if _, err := exec.LookPath("jq"); err != nil {
		t.Skip("jq not found; run make deps")
	}
	const ingresses = "/apis/networking.k8s.io/v1/namespaces/web/ingresses"
	var log bytes.Buffer
	handler := auditedHandler(t, &log)
	for _, r := range []struct{ user, method, path string }{
		{"alice", http.MethodPatch, ingresses + "/pay?fieldManager=dryRun=All"},
		{"bob", http.MethodDelete, ingresses},
		{"eve", http.MethodGet, "/api/v1/namespaces/edge/pods/proxy-0/exec"},
		// These requests do not change the record's objects.
		{"carol", http.MethodPatch, ingresses + "/pay"},
		{"dave", http.MethodPatch, ingresses + "/pay?dryRun=All"},
		{"dave", http.MethodPatch, ingresses + "/pay/status"},
		{"dave", http.MethodPatch, ingresses + "/other"},
		{"dave", http.MethodPatch, "/api/v1/namespaces/web/services/pay"},
		{"dave", http.MethodGet, "/api/v1/namespaces/other/pods/proxy-0/exec"},
	} {
		ctx := request.WithUser(t.Context(), &user.DefaultInfo{Name: r.user})
		handler.ServeHTTP(httptest.NewRecorder(), httptest.NewRequestWithContext(ctx, r.method, r.path, nil))
	}
	for offset, want := range map[time.Duration]string{0: "USER eve bob alice", time.Hour: "", -time.Hour: ""} {
		status := `"object": {"kind": "Pod", "name": "proxy-0"}, "reported": {"causes": [{"kind": "Ingress", "namespace": "web", "name": "pay"}]}`
		if got := writersOf(t, &log, time.Now().Add(offset), status); got != want {
			t.Errorf("users for a record in %s = %q, want %q", offset, got, want)
		}
	}
}

// writersOf runs the documented query for a record, and returns the column of the users. It must fail with 2 if that is empty.
func writersOf(t *testing.T, log *bytes.Buffer, at time.Time, status string) string {
	t.Helper()
	dir := t.TempDir()
	record := `{"status": {"time": "` + at.UTC().Format(time.RFC3339Nano) + `", "link": {"namespace": "edge"}, "template": {"name": "edge"}, ` + status + `}}`
	for name, content := range map[string][]byte{"record.json": []byte(record), "audit.log": log.Bytes()} {
		if err := os.WriteFile(filepath.Join(dir, name), content, 0o600); err != nil {
			t.Fatal(err)
		}
	}

	documented := Find(t, UnderHeading("audit-a-fleet.md", "Who made a change?"))[1].Text
	args := strings.Fields(strings.NewReplacer("record.json", dir+"/record.json", "audit.log", dir+"/audit.log").Replace(documented))
	var message strings.Builder
	query := exec.CommandContext(t.Context(), args[0], args[1:]...)
	query.Dir = "../.."
	query.Stderr = &message
	out, err := query.Output()

	wantCode := 0
	if len(out) == 0 {
		wantCode = 2
	}
	if query.ProcessState.ExitCode() != wantCode || (message.Len() > 0) != (wantCode == 2) {
		t.Fatalf("%s: error %v and message %q, want the exit code %d", documented, err, &message, wantCode)
	}

	var users []string
	for line := range strings.Lines(string(out)) {
		users = append(users, strings.Fields(line)[1])
	}
	return strings.Join(users, " ")
}

func TestAuditPolicy_QueryFindsWhoWeakenedAccess(t *testing.T) {
	if _, err := exec.LookPath("jq"); err != nil {
		t.Skip("jq not found; run make deps")
	}

	const gatewayAPI = "/apis/gateway.networking.k8s.io/v1/namespaces/web/"
	var log bytes.Buffer
	handler := auditedHandler(t, &log)
	for name, path := range map[string]string{
		"ingress":   "/apis/networking.k8s.io/v1/namespaces/web/ingresses/pay",
		"http":      gatewayAPI + "httproutes/pay",
		"grpc":      gatewayAPI + "grpcroutes/pay",
		"tls":       gatewayAPI + "tlsroutes/pay",
		"gateway":   gatewayAPI + "gateways/public",
		"policy":    gatewayAPI + "backendtlspolicies/pay",
		"namespace": "/api/v1/namespaces/web",
		"operator":  "/apis/haproxy-haptic.org/v1alpha1/namespaces/edge/haproxytemplateconfigs/edge",
		"stranger":  "/apis/networking.k8s.io/v1/namespaces/other/ingresses/pay",
	} {
		ctx := request.WithUser(t.Context(), &user.DefaultInfo{Name: name})
		handler.ServeHTTP(httptest.NewRecorder(), httptest.NewRequestWithContext(ctx, http.MethodPatch, path, nil))
	}

	const unedited = `"namespace": "web", "weakened": [{"name": "unedited"}]`
	for want, reported := range map[string]string{
		"USER ingress":   `"namespace": "web", "weakened": [{"name": "pay"}]`,
		"USER http":      `"namespace": "web", "weakened": [{"name": "httproute:pay"}]`,
		"USER grpc":      `"namespace": "web", "weakened": [{"name": "grpcroute:pay"}]`,
		"USER tls":       `"namespace": "web", "weakened": [{"name": "tlsroute:pay"}]`,
		"USER operator":  `"namespace": "*", "weakened": [{"name": "*"}]`,
		"USER gateway":   unedited + `, "causes": [{"kind": "Gateway", "namespace": "web", "name": "public"}]`,
		"USER policy":    unedited + `, "causes": [{"kind": "BackendTLSPolicy", "namespace": "web", "name": "pay"}]`,
		"USER namespace": unedited + `, "causes": [{"kind": "Namespace", "name": "web"}]`,
		"":               unedited,
	} {
		if got := writersOf(t, &log, time.Now(), `"reported": {`+reported+`}`); got != want {
			t.Errorf("%s: users = %q, want %q", reported, got, want)
		}
	}

	if got := writersOf(t, &log, time.Now(), `"type": "Health"`); got != "" {
		t.Errorf("users for a record without objects = %q, want none", got)
	}
}

func TestAuditPolicy_RecordsWritesToEveryWatchedResource(t *testing.T) {
	var spec v1alpha1.HAProxyTemplateConfigSpec
	if err := json.Unmarshal([]byte(`{"ingress": {"gatewayAPI": {}}}`), &spec); err != nil {
		t.Fatal(err)
	}

	expanded, err := library.Expand(&spec, "edge")
	if err != nil || len(expanded.WatchedResources) < len(model.InputKinds) {
		t.Fatalf("expanding the template: %v", err)
	}

	var log bytes.Buffer
	handler := auditedHandler(t, &log)
	ctx := request.WithUser(t.Context(), &user.DefaultInfo{Name: "alice"})
	for _, watched := range expanded.WatchedResources {
		path := "/apis/" + watched.APIVersion + "/" + watched.Resources + "/name"
		if watched.APIVersion == "v1" {
			path = strings.Replace(path, "/apis/", "/api/", 1)
		}

		for _, method := range []string{http.MethodPost, http.MethodPut, http.MethodPatch, http.MethodDelete} {
			log.Reset()
			handler.ServeHTTP(httptest.NewRecorder(), httptest.NewRequestWithContext(ctx, method, path, nil))
			if log.Len() == 0 {
				t.Errorf("manifests/audit/policy.yaml does not record %s %s", method, path)
			}
		}
	}
}
