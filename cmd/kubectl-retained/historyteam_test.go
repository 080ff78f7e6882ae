package main

import (
	"encoding/json"
	"net/http"
	"path"
	"strings"
	"testing"

	authorizationv1 "k8s.io/api/authorization/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// teamCluster is a cluster as a user sees it who has only the view role in the namespaces web and empty.
type teamCluster struct {
	// servesAll means that the API server runs without --namespaces, so it lists no records instead of warning.
	servesAll bool
	// failure is the status code of requests for a history, or zero.
	failure int
}

func (c teamCluster) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "application/json")
	var response any = map[string]any{"items": []any{}}
	isWeb := strings.Contains(r.URL.Path, "/namespaces/web/")
	switch resource := path.Base(r.URL.Path); {
	case resource == "selfsubjectaccessreviews":
		var review authorizationv1.SelfSubjectAccessReview
		_ = json.NewDecoder(r.Body).Decode(&review) // the answer is then a denial
		review.Status.Allowed = review.Spec.ResourceAttributes != nil && review.Spec.ResourceAttributes.Namespace == "web"
		response = review
	case !strings.Contains(r.URL.Path, views.GroupName), !isWeb && !strings.Contains(r.URL.Path, "/namespaces/empty/"):
		w.WriteHeader(http.StatusForbidden)
	case resource == "history" && c.failure != 0:
		w.WriteHeader(c.failure)
	case resource == "history" && isWeb:
		response = historyOfWeb(path.Base(path.Dir(r.URL.Path)))
	case resource == "servedroutes" && isWeb:
		shop := views.ServedRoute{ObjectMeta: metav1.ObjectMeta{Namespace: "web", Name: "shop"}}
		shop.Status.Hosts = []string{"shop.example"}
		shop.Status.Fleets = []views.RouteFleet{{Namespace: "edge", Name: "web"}}
		response = views.ServedRouteList{Items: []views.ServedRoute{shop}}
	case resource != "history" && resource != "servedroutes" && !c.servesAll:
		w.Header().Set("Warning", `299 - "namespace `+views.NotServedWarning+`"`)
	}

	_ = json.NewEncoder(w).Encode(response)
}

func historyOfWeb(name string) *views.RouteHistory {
	at := func(n int) metav1.Time { return metav1.NewTime(minute(n)) }
	edit := func(n int, outcome views.HistoryOutcome, cause views.ChangedObject) views.RouteChange {
		cause.Namespace = "web"
		return views.RouteChange{Time: at(n), Fleet: "edge/web", Outcome: outcome, Causes: []views.ChangedObject{cause}}
	}

	h := &views.RouteHistory{ObjectMeta: metav1.ObjectMeta{Namespace: "web", Name: name}}
	if name == views.AllRoutes {
		h.Changes = append(h.Changes,
			edit(50, views.OutcomeRefused, views.ChangedObject{Kind: "Ingress", Name: "blog", FieldManager: "\x1b[2Jhelm"}),
			edit(40, views.OutcomeAcknowledged, views.ChangedObject{Kind: "Secret", Name: "shop-tls", FieldManager: "cert-manager"}))
	}
	if name == views.AllRoutes || name == "shop" {
		h.Changes = append(h.Changes,
			views.RouteChange{Time: at(10), Fleet: "edge/web", Weakened: []views.WeakenedRoute{{Name: "shop", Before: "Restricted", After: "Public", Reason: "SourcesWidened"}}},
			edit(10, views.OutcomeRetained, views.ChangedObject{Kind: "Ingress", Name: "shop", FieldManager: "argocd"}))
		h.Gaps = []views.RouteHistoryGap{{Period: views.Period{From: at(20), To: at(30)}, Reason: "NotRecorded", Message: "changes may not have been recorded"}}
	}
	if name == "gone" {
		h.Changes = append(h.Changes, edit(5, views.OutcomeRetained, views.ChangedObject{Kind: "Ingress", Name: "gone", Deleted: true}))
	}
	return h
}

func TestHistory_OfTeam(t *testing.T) {
	const (
		edit     = "2025-03-01T12:10:00Z Deployed cause: Ingress web/shop (argocd)"
		gap      = "2025-03-01T12:30:00Z Gap NotRecorded: changes may not have been recorded since 2025-03-01T12:20:00Z"
		mayMiss  = "A later change may be missing"
		lastEdit = "Namespace web last changed at 2025-03-01T12:40:00Z"
	)
	for _, tc := range []struct {
		name    string
		cluster teamCluster
		command string
		code    int
		// want has texts of the output. Those that begin with "!" must be absent.
		want []string
	}{
		{name: "the context's namespace", command: "history", want: []string{
			"Secret web/shop-tls (cert-manager) " + gap, edit, "Restricted -> Public", "outcome: Refused", lastEdit, "!" + mayMiss, "!Warning", "!\x1b",
		}},
		{name: "a server for all namespaces", cluster: teamCluster{servesAll: true}, command: "history", want: []string{edit, "!Warning"}},
		{name: "a host", command: "history --site https://shop.example/cart", want: []string{
			edit, gap, "Ingress web/shop last changed at 2025-03-01T12:10:00Z. " + mayMiss, "!blog",
		}},
		{name: "a name, from the fleet's namespace", command: "history -n edge --site web/shop", want: []string{edit}},
		{name: "a deleted Ingress", command: "history --site web/gone", want: []string{"Ingress web/gone was removed"}},
		{name: "a period", command: "history --since 2025-03-01T12:21:00Z --until 2025-03-01T12:22:00Z", want: []string{gap, lastEdit, "!cause"}},
		{name: "weakenings", command: "history --weakened", want: []string{"SourcesWidened", gap, "!Deployed"}},
		{name: "JSON", command: "history -o json", want: []string{`"kind": "RouteHistory"`, `"reason": "NotRecorded"`, "!last changed"}},
		{name: "routes suggests it", command: "routes shop.example", want: []string{"kubectl retained history -n web --site shop.example"}},

		{name: "another team's host", command: "history --site bank.example", code: exitError, want: []string{"no history of bank.example", "!shop", "!--namespaces"}},
		{name: "the fleet's namespace", command: "history -n edge", code: exitError, want: []string{"retained-viewer", "pass -n with their namespace"}},
		{name: "no sites", command: "history -n empty", code: exitError, want: []string{"namespace empty has no site with a history", "pass -n with the fleet's namespace"}},
		{name: "no sites and no log", cluster: teamCluster{servesAll: true}, command: "history -n empty", code: 2, want: []string{"no change log"}},
		{name: "an older server", cluster: teamCluster{failure: http.StatusNotFound}, command: "history", code: exitError, want: []string{"both ServedRoutes and a change log"}},
		{name: "an outage", cluster: teamCluster{failure: http.StatusServiceUnavailable}, command: "history", code: exitError, want: []string{"unable to handle", "!No change records", "!--namespaces"}},
		{name: "no diffs", command: "history -p", code: exitError, want: []string{views.NotServedWarning, "!argocd"}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			code, out, errOut := runAgainst(t, tc.cluster, "web", tc.command)
			if code != tc.code {
				t.Errorf("got the exit code %d, want %d:\n%s%s", code, tc.code, out, errOut)
			}

			for _, text := range tc.want {
				part, isUnwanted := strings.CutPrefix(text, "!")
				if strings.Contains(strings.Join(strings.Fields(out+errOut), " "), part) == isUnwanted {
					t.Errorf("want %q in:\n%s%s", text, out, errOut)
				}
			}
		})
	}
}
