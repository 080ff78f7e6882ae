package main

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path"
	"path/filepath"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/clitest"
)

// runAgainst runs the plugin with a kubeconfig whose context has a namespace. It returns both outputs, each on one line.
func runAgainst(t *testing.T, api http.Handler, namespace, command string) (code int, out, errOut string) {
	t.Helper()
	server := httptest.NewServer(api)
	defer server.Close()

	kubeconfig := filepath.Join(t.TempDir(), "config")
	text := fmt.Sprintf("{clusters: [{name: c, cluster: {server: %q}}], contexts: [{name: c, context: {cluster: c, namespace: %q}}], current-context: c}", server.URL, namespace)
	if err := os.WriteFile(kubeconfig, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}

	args := append([]string{"kubectl-retained"}, strings.Fields(command)...)
	code, out, errOut = runPlugin(t, "", append(args, "--kubeconfig", kubeconfig)...)
	return code, strings.Join(strings.Fields(out), " "), strings.Join(strings.Fields(errOut), " ")
}

// withFailingSites serves views that are not Served, but only to a request that selects them.
func withFailingSites(next http.Handler) http.HandlerFunc {
	var list views.ServedRouteList
	add := func(name, fleet string, state views.RouteState, reason string, since int64) *views.ServedRouteStatus {
		v := views.ServedRoute{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: name}}
		v.Status.RouteSummary = views.RouteSummary{State: state, Reason: reason}
		v.Status.Hosts = []string{name + ".example"}
		v.Status.Conditions = []metav1.Condition{{Type: views.ConditionServed, LastTransitionTime: metav1.Unix(since, 0)}}
		if fleet != "" {
			v.Status.Fleets = []views.RouteFleet{{Namespace: fleet, Name: "web", RouteSummary: v.Status.RouteSummary}}
		}

		list.Items = append(list.Items, v)
		return &list.Items[len(list.Items)-1].Status
	}
	add("big", "edge", views.RoutePending, "CapacityExceeded", 9)
	add("edited", "edge", views.RoutePending, "Progressing", 8)
	add("half", "edge", views.RouteDegraded, "SecretNotFound", 7)
	add("login", "edge", views.RouteClosed, "AnnotationInvalid", 6)
	add("a-old", "edge", views.RouteUnavailable, "NoEndpoints", 1)
	add("b-new", "edge", views.RouteUnavailable, "NoEndpoints", 3)
	add("orphan", "", views.RouteUnavailable, "NotAttached", 2)
	add("foreign", "other", views.RouteUnavailable, "NoEndpoints", 9)
	shared := add("shared", "other", views.RouteUnavailable, "NoEndpoints", 9)
	shared.Fleets = append(shared.Fleets, views.RouteFleet{Namespace: "edge", Name: "web", RouteSummary: views.RouteSummary{State: views.RouteServed}})

	return func(w http.ResponseWriter, r *http.Request) {
		if path.Base(r.URL.Path) == "servedroutes" && r.URL.Query().Get("fieldSelector") == "status.state!=Served" {
			_ = json.NewEncoder(w).Encode(list)
			return
		}
		next.ServeHTTP(w, r)
	}
}

func TestStatus_NamesFailingSites(t *testing.T) {
	fleet := ingressFleet(t)
	fleet.Granted = "list servedroutes"
	outcomes := clitest.Artifact(checkpoint.General, plan.OutcomesPath, "{}\n")
	outcomes.Path = plan.OutcomesPath
	withoutAPI := func(files ...checkpoint.Artifact) http.Handler {
		e := clitest.New(t, files...)
		e.LeaderReport = &fleetstatus.LeaderReport{TemplateUID: clitest.TemplateUID}
		return e.WithoutAPI(t)
	}
	auditor := boundInNamespace(withFailingSites(fleet), clitest.DeniedToAuditor)
	const count = "7 not Served: 3 Unavailable, 1 Closed, 1 Degraded, 2 Pending"

	for _, tc := range []struct {
		name                    string
		api                     http.Handler
		command, want, unwanted string
	}{
		{"all Served", fleet, "status", "Recoverable", "sites"},
		{"worst and newest first", withFailingSites(fleet), "status", "sites " + count +
			" unavailable shop/b-new (b-new.example): NoEndpoints unavailable shop/orphan (orphan.example): NotAttached" +
			" unavailable shop/a-old (a-old.example): NoEndpoints closed shop/login (login.example): AnnotationInvalid" +
			" degraded shop/half (half.example): SecretNotFound run kubectl get servedroutes -A -o wide --field-selector status.state!=Served", "edited"},
		{"JSON", withFailingSites(fleet), "status -o json", `"name": "edited"`, "foreign"},
		{"report", withFailingSites(fleet), "report -o -", `Ingresses and routes: <a href="#t0-status">` + count, "shop/foreign"},
		{"partial list", withWarning(fleet, views.UnwatchedWarning+" httproutes", "servedroutes"), "status", "sites some states may be unknown: holdfast-apiserver cannot watch", "not Served"},
		{"role in one namespace", auditor, "status", "sites unknown without a role in all namespaces; try the routes command", "b-new"},
		{"report of an auditor", auditor, "report -o -", "2 not Served: 1 Removing, 1 Pending", "b-new"},
		{"held object is named once", auditor, "report -o -", "<dt>removing</dt><dd>shop/old", "<dt>pending</dt>"},
		{"no aggregated API", withoutAPI(outcomes), "status", "sites unknown without the aggregated API; try the routes command", "not Served"},
		{"template without routes", withoutAPI(), "status", "Recoverable", "sites"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			_, out, errOut := runAgainst(t, tc.api, "edge", tc.command)
			if !strings.Contains(out, tc.want) || strings.Contains(out, tc.unwanted) {
				t.Errorf("want %q without %q, got:\n%s\n%s", tc.want, tc.unwanted, out, errOut)
			}
		})
	}
}

func TestStatus_FailingSitesKeepTheExitCode(t *testing.T) {
	fleet := clitest.New(t).WithAPI(t)
	for i := range fleet.Intents[0].Status.Conditions {
		fleet.Intents[0].Status.Conditions[i].Status = metav1.ConditionTrue
	}

	code, out, _ := runAgainst(t, withFailingSites(fleet), "edge", "status")
	if code != 0 || !strings.Contains(out, "7 not Served") {
		t.Errorf("got the exit code %d, want 0 with failing sites:\n%s", code, out)
	}
}

func TestCommands_FindTheOnlyFleet(t *testing.T) {
	const note = "Using edge/web, the only fleet that you can see."
	only := clitest.New(t).WithAPI(t)
	viewer := clitest.New(t).WithAPI(t)
	viewer.Failures = map[string]int{"list haproxytemplateconfigs": http.StatusForbidden}
	withoutAPI := clitest.New(t).WithoutAPI(t)
	withSecondIn := func(namespace string) http.Handler {
		e := clitest.New(t)
		second := e.Template.DeepCopy()
		second.TypeMeta = metav1.TypeMeta{APIVersion: v1alpha1.SchemeGroupVersion.String(), Kind: v1alpha1.KindTemplateConfig}
		second.Namespace = namespace
		s := e.WithoutAPI(t)
		s.Objects = append(s.Objects, second)
		return s
	}

	for _, tc := range []struct {
		name                     string
		api                      http.Handler
		namespace, command, want string
		wantNotes                int
	}{
		{"status", withoutAPI, "", "status", "edge/web Ready", 1},
		{"verify", only, "default", "verify", "No damage was found.", 1},
		{"viewer", viewer, "", "status", "edge/web Ready", 1},
		{"two clients and days", only, "", "history --since 7d", "no change log", 1},
		{"flag", withoutAPI, "", "status -n default", "This namespace has no fleet. there is edge/web (-n edge)", 0},
		{"context", withoutAPI, "shop", "status", "This namespace has no fleet.", 0},
		{"several fleets", withSecondIn("other"), "", "status", "edge/web (-n edge), other/web (-n other)", 0},
		{"fleet in default", withSecondIn("default"), "", "status", "default/web Ready", 0},
		{"command that writes", only, "", "pause --yes --timeout 1d", "check -n and --template (visible templates: edge/web (-n edge))", 0},
	} {
		t.Run(tc.name, func(t *testing.T) {
			_, out, errOut := runAgainst(t, tc.api, tc.namespace, tc.command)
			if !strings.Contains(out+errOut, tc.want) || strings.Count(errOut, note) != tc.wantNotes {
				t.Errorf("want %q and %d notes, got:\n%s\n%s", tc.want, tc.wantNotes, out, errOut)
			}
		})
	}
}

func TestVerify_SumsUpUnreadSecrets(t *testing.T) {
	code, out, _ := runAgainst(t, boundInNamespace(clitest.New(t).WithAPI(t), clitest.DeniedToAuditor), "edge", "verify")
	_, result, _ := strings.Cut(out, "No damage was found, but verification was incomplete. ")
	const want = "The configurations and 10 of their 14 files were checked. The others are in Secrets that you may not read. " +
		"The API server checks them, and its RetainedCheckpoints show the result."
	if code != 2 || result != want || strings.Contains(out, "NotPermitted:") {
		t.Errorf("got the exit code %d, want 2 and only the summary %q:\n%s", code, want, out)
	}
}

func TestVerify_SumsUpSecretsThatFilesLack(t *testing.T) {
	input := strings.ReplaceAll(read(t, testdataDir+"healthy.yaml"), "\n  kind: Secret\n", "\n  kind: Ignored\n")
	code, out, _ := runPlugin(t, input, "kubectl-retained", "verify", "-f", "-")
	if code != 2 || !strings.Contains(out, "The others are in Secrets that the input lacks.") || strings.Contains(out, "NotGiven:") {
		t.Errorf("got the exit code %d, want 2 and only a summary:\n%s", code, out)
	}
}
