package main

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/convert"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/clitest"
)

// ingressFleet serves the restricted Ingress shop/admin and the public Ingress shop/blog, whose certificate has
// three days left. It holds the new Ingress shop/big, and the deletion of shop/old waits. One weakening has no record.
func ingressFleet(t *testing.T, edits ...func(*clitest.Fixture)) *clitest.Server {
	e := clitest.New(t,
		clitest.Artifact(checkpoint.General, plan.OutcomesPath, "{}\nshop admin uid digest 1\nshop blog uid2 digest 1\n"),
		clitest.Artifact(checkpoint.General, "files/certificates.txt", "ssl/shop_example.pem shop.example\n"),
		clitest.Artifact(checkpoint.Map, "maps/prefix.map", "shop.example/ shop_web_80|shop|admin|web|id|,allowlist,\nshop.example/blog/ shop_web_80|shop|blog|web\n"),
		clitest.Artifact(checkpoint.Map, "maps/sources.map", "id|allow|4:00001010 pass\n"),
		clitest.Artifact(checkpoint.Map, "maps/exact.map", ""), clitest.Artifact(checkpoint.Map, "maps/settings.map", ""))
	fine := fleetstatus.True(fleetstatus.ReasonAsExpected, "")
	e.LeaderReport = &fleetstatus.LeaderReport{TemplateUID: clitest.TemplateUID, Holder: "controller-1", Rendering: fine, Serving: fine, InUse: fine}
	e.LeaderReport.Waiting = []string{"ingresses shop/old (deleted)"}
	e.LeaderReport.Held = []fleetstatus.HeldChange{{Input: "ingresses shop/big", Reason: "CapacityExceeded"}}
	e.Reported = time.Now()
	intent := convert.RetainedLease(e.Retained).Intent.Value
	intent.Weakenings = fencing.Weakenings{{Number: 1, Namespace: "shop"}}
	e.Retained.Annotations = convert.NewRetainedLease(clitest.Namespace, e.Retained.Name, fencing.TemplateRef{Name: clitest.TemplateName, UID: clitest.TemplateUID}, intent).Annotations
	for _, edit := range edits {
		edit(e)
	}
	s := e.WithAPI(t)
	for i := range s.Checkpoints {
		s.Checkpoints[i].Status.Certificates.ExpiringFirst = []views.Certificate{{Path: "ssl/shop_example.pem", NotAfter: metav1.NewTime(time.Now().Add(72*time.Hour + time.Minute))}}
	}
	return s
}

// boundInNamespace denies some resources, and all lists across namespaces.
func boundInNamespace(next http.Handler, denied []string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		isDenied := func(resource string) bool { return strings.Contains(r.URL.Path, "/"+resource) }
		if !strings.Contains(r.URL.Path, "/namespaces/") || slices.ContainsFunc(denied, isDenied) {
			w.WriteHeader(http.StatusForbidden)
			return
		}
		next.ServeHTTP(w, r)
	}
}

// withRouteViews serves the views of the namespace shop: an Ingress of the fleet edge, one of another fleet, and two
// public routes of edge with the same name.
func withRouteViews(next http.Handler) http.HandlerFunc {
	var list views.ServedRouteList
	for _, fleet := range []string{"edge", "other"} {
		v := views.ServedRoute{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "of-" + fleet}}
		v.Status.Fleets = []views.RouteFleet{{Namespace: fleet, Name: "web"}}
		list.Items = append(list.Items, v)
	}
	for _, name := range []string{"grpcroute:site", "httproute:site"} {
		v := views.ServedRoute{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: name}}
		v.Status.Access = views.AccessPublic
		v.Status.Fleets = []views.RouteFleet{{Namespace: "edge", Name: "web", RouteSummary: v.Status.RouteSummary}}
		list.Items = append(list.Items, v)
	}
	return func(w http.ResponseWriter, r *http.Request) {
		if path.Base(r.URL.Path) == "servedroutes" && !strings.Contains(r.URL.Path, "/edge/") {
			_ = json.NewEncoder(w).Encode(list)
			return
		}
		next.ServeHTTP(w, r)
	}
}

// withWarning adds a Warning header to the responses for some resources.
func withWarning(next http.Handler, text string, resources ...string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if slices.Contains(resources, path.Base(r.URL.Path)) {
			w.Header().Set("Warning", fmt.Sprintf("299 - %q", text))
		}
		next.ServeHTTP(w, r)
	}
}

func TestCommands_AnswerCompletelyOrSaySo(t *testing.T) {
	fleet := ingressFleet(t)
	auditor := boundInNamespace(fleet, clitest.DeniedToAuditor)
	viewer := boundInNamespace(fleet, clitest.DeniedToViewer)
	tenant := withWarning(viewer, `namespace "shop" is not served by holdfast-apiserver`, "deploymentintents")
	log := newFakeLog(t)
	withLog := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { log.serve(w, r, fleet) })
	partial := withWarning(withLog, "holdfast-apiserver cannot read these namespaces: other", "servedroutes", "retainedcheckpoints", "changerecords")
	empty := clitest.New(t, clitest.Artifact(checkpoint.General, plan.OutcomesPath, "{}\n"),
		clitest.Artifact(checkpoint.Map, "maps/prefix.map", ""), clitest.Artifact(checkpoint.Map, "maps/sources.map", ""),
		clitest.Artifact(checkpoint.Map, "maps/exact.map", ""), clitest.Artifact(checkpoint.Map, "maps/settings.map", "")).WithAPI(t)
	newer := clitest.New(t, clitest.Artifact(checkpoint.General, plan.OutcomesPath, `{"MinReaderVersion":1000}`+"\nshop admin uid digest 1\n")).WithAPI(t)
	auditorOf := func(edit func(*clitest.Fixture)) http.Handler {
		return boundInNamespace(ingressFleet(t, edit), clitest.DeniedToAuditor)
	}
	pinned := auditorOf(func(e *clitest.Fixture) {
		e.Template.Annotations = map[string]string{v1alpha1.AnnotationPin: v1alpha1.PinCurrent}
	})
	blocked := auditorOf(func(e *clitest.Fixture) { e.LeaderReport.Rendering = fleetstatus.False("RenderFailed", "a typo") })
	leaderless := auditorOf(func(e *clitest.Fixture) {
		e.Leader.Spec.RenewTime = &metav1.MicroTime{Time: time.Now().Add(-time.Hour)}
		e.Leader.Spec.LeaseDurationSeconds = new(int32(15))
		e.Reported = e.Leader.Spec.RenewTime.Time
	})
	viewerOfAll := withRouteViews(viewer)
	const unwatched = views.UnwatchedWarning + " httproutes"
	unwatching := func(next http.Handler) http.Handler {
		return withWarning(withRouteViews(next), unwatched, "servedroutes")
	}
	const unseen = "shows what is served, and waiting changes cannot be seen"
	const none = "No Ingresses or routes found"
	for _, tc := range []struct {
		name           string
		server         http.Handler
		command        string
		code           int
		want, unwanted string
	}{
		{"auditor sees what expires", auditor, "routes -n edge --expires-within 30d", 0, "admin edge/web Served Restricted 3d", "big"},
		{"nothing expires", auditor, "routes -n edge --expires-within 24h", 0, none, "admin"},
		{"auditor sees what is public", auditor, "routes -n edge --public", 0, "blog edge/web Served Public", "admin"},
		{"held Ingress", auditor, "routes big -n edge", 0, "Pending Unknown CapacityExceeded", "blog"},
		{"deleted Ingress", auditor, "routes old -n edge", 0, "Removing", "blog"},
		{"unknown Ingress", auditor, "routes typo -n edge", 2, "check its class", none},
		{"pinned fleet", pinned, "routes -n edge --public", 2, "blog edge/web Served Public", "admin"},
		{"new Ingress of a pinned fleet", pinned, "routes new -n edge", 2, unseen, "check its class"},
		{"blocked fleet", blocked, "routes -n edge", 2, unseen, none},
		{"fleet without a leader", leaderless, "routes -n edge", 2, unseen, none},
		{"report of a pinned fleet", pinned, "report -n edge -o -", 0, unseen, ""},
		{"auditor's report", auditor, "report -n edge -o -", 0, "shop/admin", "CertificateUnread"},
		{"auditor's report counts what expires", auditor, "report -n edge -o -", 0, "ssl/shop_example.pem</small></th><td>shop/admin", "Routes may be missing"},
		{"report of an unrecorded opening", auditor, "report -n edge -o -", 0, "not in the change log yet: 1", ""},
		{"report of a new fleet", boundInNamespace(empty, clitest.DeniedToAuditor), "report -n edge -o -", 0, "Public routes</b> <strong>0", "describes no"},
		{"viewer's report", viewer, "report -n edge -o -", 0, "Public routes</b> <strong>Unknown", "shop/admin"},
		{"auditor of one namespace", auditor, "routes -A", exitError, "pass -n", none},
		{"viewer", viewer, "routes -n edge", 2, "retained-auditor", none},
		{"viewer of all namespaces", viewerOfAll, "routes -n edge", 0, "of-edge", "of-other"},
		{"public routes", viewerOfAll, "routes site -n edge --public", 0, "shop httproute:site", "of-edge"},
		{"one kind", viewerOfAll, "routes grpcroute:site -A -o name", 0, "servedroute.retained.haproxy-haptic.org/grpcroute:site", "httproute"},
		{"report of routes", viewerOfAll, "report -n edge -o -", 0, "shop/httproute:site", "may be missing"},
		{"auditor while routes are not watched", unwatching(auditor), "routes -n edge", 0, "big edge/web Pending", "of-edge"},
		{"viewer while routes are not watched", unwatching(viewer), "routes -n edge", 2, unwatched, "UNKNOWN"},
		{"tenant while routes are not watched", unwatching(tenant), "routes -n shop", 2, unwatched, "UNKNOWN"},
		{"report while routes are not watched", unwatching(viewer), "report -n edge -o -", 0, "Routes may be missing: " + unwatched, ""},
		{"tenant", withRouteViews(tenant), "routes -n shop", 0, "of-other", "Warning"},
		{"wrong namespace", tenant, "routes -n shop", 2, "pass -n", none},
		{"template without the library", clitest.New(t).WithAPI(t), "routes -n edge", 2, "does not describe its routes", none},
		{"checkpoint of a later release", newer, "routes -n edge --public", 2, "later release", none},
		{"omitted Ingresses", partial, "routes -A", 2, "incomplete", none},
		{"omitted records", partial, "history -A --weakened", 2, "incomplete", ""},
		{"omitted logs", partial, "history -A --verify", 2, "incomplete", ""},
		{"no log", auditor, "history -n edge --weakened", 2, "no change log", ""},
	} {
		t.Run(tc.name, func(t *testing.T) {
			server := httptest.NewServer(tc.server)
			defer server.Close()
			code, out, errOut := runPlugin(t, "", strings.Fields("kubectl-retained "+tc.command+" --server "+server.URL)...)
			text := strings.Join(strings.Fields(out+errOut), " ")
			hasUnwanted := tc.unwanted != "" && strings.Contains(text, tc.unwanted)
			if code != tc.code || !strings.Contains(text, tc.want) || hasUnwanted {
				t.Errorf("exit code %d, want %d, with %q and without %q:\n%.1000s", code, tc.code, tc.want, tc.unwanted, text)
			}
		})
	}
}
