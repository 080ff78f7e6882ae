package routefeed

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/component-base/version"

	"github.com/holdfast-project/holdfast/internal/routes/precheck"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/internal/views/inventory"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

const (
	edgeSettings = `{"class": "edge"}`
	// edgeHeader gives taken.example to another namespace.
	edgeHeader = `{"Classes": ["edge"], "Hosts": {"shared": ["taken.example"]}}`
)

// templateAt returns a template whose condition Validated is about its own generation.
func templateAt(generation int64, settings string, validated metav1.ConditionStatus) *inventory.Template {
	return &inventory.Template{
		UID: "template", Generation: generation, Settings: settings, Release: fencing.ReleaseOf(version.Get()),
		Conditions: []metav1.Condition{{Type: v1alpha1.ConditionValidated, Status: validated, ObservedGeneration: generation}},
	}
}

func ingressWithHost(class, host string) *networkingv1.Ingress {
	i := newIngress("web/shop", class, office)
	path := networkingv1.HTTPIngressPath{Path: "/", PathType: new(networkingv1.PathTypePrefix)}
	path.Backend.Service = &networkingv1.IngressServiceBackend{Name: "shop", Port: networkingv1.ServiceBackendPort{Number: 80}}
	rule := networkingv1.IngressRule{Host: host}
	rule.HTTP = &networkingv1.HTTPIngressRuleValue{Paths: []networkingv1.HTTPIngressPath{path}}
	i.Spec.Rules = []networkingv1.IngressRule{rule}
	return i
}

// expectFindings compares each finding with "KIND: a part of its text".
func (w *world) expectFindings(i *networkingv1.Ingress, want ...string) {
	w.Helper()
	got := w.Precheck(i, nil)
	matches := func(f precheck.Finding, want string) bool {
		kind, text, _ := strings.Cut(want, ": ")
		return string(f.Kind) == kind && strings.Contains(f.Text, text)
	}
	if !slices.EqualFunc(got, want, matches) {
		w.Errorf("findings = %+v, want %q", got, want)
	}
}

func TestPrecheck_ChecksOnlyWithTheFleetsRulesAndState(t *testing.T) {
	const taken = "Taken: taken.example belongs to another namespace"
	tests := []struct {
		name, class, header, forbidden string
		change                         func(o *inventory.Observation)
		stale                          bool
		want                           []string
	}{
		{name: "own class", class: "edge", want: []string{taken}},
		{name: "own class without IngressClasses", class: "edge", forbidden: "ingressclasses", want: []string{taken}},
		{name: "class of another controller", class: "nginx"},
		{name: "unknown class", class: "absent", want: []string{"UnknownClass: does not exist"}},
		{name: "other class without IngressClasses", class: "nginx", forbidden: "ingressclasses", want: []string{"NotChecked: cannot watch"}},
		{name: "own class without a fleet", class: "edge", header: `{"Classes": ["other"]}`, want: []string{"NotChecked: --route-fleets"}},
		{
			name: "unwatched namespace", class: "edge", header: `{"Classes": ["edge"], "Namespaces": ["shared"]}`,
			want: []string{"UnknownClass: watch.namespaces"},
		},
		{name: "namespace that is not migrated yet", class: "nginx", header: `{"Classes": ["edge", "nginx"], "Namespaces": ["shared"]}`},
		{name: "unreadable checkpoint", class: "absent", header: "malformed", want: []string{"NotChecked: no current checkpoint"}},
		{name: "failing watches", class: "edge", stale: true, want: []string{"NotChecked: no current checkpoint"}},
		{
			name: "custom template", class: "edge", change: func(o *inventory.Observation) { o.Template.Settings = "" },
			want: []string{"NotChecked: custom template"},
		},
		{
			name: "controller of another release", class: "edge", change: func(o *inventory.Observation) { o.Template.Release = "v0.2.0" },
			want: []string{"NotChecked: another release"},
		},
		{
			name: "rejected template", class: "edge",
			change: func(o *inventory.Observation) { o.Template.Conditions[0].Status = metav1.ConditionFalse },
			want:   []string{"NotChecked: settings"},
		},
		{
			name: "class that was just changed", class: "edge", change: func(o *inventory.Observation) { o.Template.Settings = `{"class": "new"}` },
			want: []string{"NotChecked: settings"},
		},
		{
			name: "pinned fleet", class: "edge", change: func(o *inventory.Observation) { o.Status.Pin = &views.Pin{} },
			want: []string{"Differs: pinned", taken},
		},
		{
			name: "blocked fleet", class: "edge", want: []string{"Differs: does not deploy", taken},
			change: func(o *inventory.Observation) {
				o.Status.Conditions = []metav1.Condition{{Type: views.ConditionRendering, Status: metav1.ConditionFalse}}
			},
		},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			run(t, tc.forbidden, func(w *world) {
				if tc.header == "" {
					tc.header = edgeHeader
				}
				o := w.storeWithHeader(tc.header, "1")
				o.Template = templateAt(1, edgeSettings, metav1.ConditionTrue)
				if tc.change != nil {
					tc.change(&o)
				}

				w.observe("edge", o)
				w.stale.Store(tc.stale)
				time.Sleep(recheckInterval)
				synctest.Wait()

				w.expectFindings(ingressWithHost(tc.class, "taken.example"), tc.want...)
			})
		})
	}
}

func TestPrecheck_IgnoresFleetThatMayNotReport(t *testing.T) {
	run(t, "", func(w *world) {
		o := w.storeWithHeader(edgeHeader, "1")
		o.Template = templateAt(1, edgeSettings, metav1.ConditionTrue)
		w.observe("partner", o)

		w.expectFindings(ingressWithHost("edge", "taken.example"), "NotChecked: --route-fleets")
	})
}

func TestPrecheck_FollowsValidatedSettingsAndCheckpoints(t *testing.T) {
	run(t, "", func(w *world) {
		const reserving = `{"class": "edge", "tenants": {"hostOwners": {"free.example": "shared"}}}`
		free := ingressWithHost("edge", "free.example")
		o := w.storeWithHeader(edgeHeader, "1")
		observe := func(template *inventory.Template) {
			o.Template = template
			w.observe("edge", o)
		}

		observe(templateAt(1, edgeSettings, metav1.ConditionTrue))
		w.expectFindings(free)

		// An edit counts only once the leader has accepted it.
		untested := templateAt(1, reserving, metav1.ConditionTrue)
		untested.Generation = 2
		observe(untested)
		w.expectFindings(free)
		observe(templateAt(2, reserving, metav1.ConditionFalse))
		w.expectFindings(free)
		observe(templateAt(2, reserving, metav1.ConditionTrue))
		w.expectFindings(free, "Taken: free.example")

		// The feed never sees the settings of generation 3.
		skipped := templateAt(3, edgeSettings, metav1.ConditionTrue)
		skipped.Generation = 4
		observe(skipped)
		w.expectFindings(free, "NotChecked: settings")
		observe(templateAt(4, edgeSettings, metav1.ConditionTrue))
		w.expectFindings(free)

		o = w.storeWithHeader(`{"Classes": ["edge"], "Hosts": {"shared": ["free.example"]}}`, "2")
		observe(templateAt(4, edgeSettings, metav1.ConditionTrue))
		w.expectFindings(free, "Taken: free.example")

		recreated := templateAt(1, edgeSettings, metav1.ConditionUnknown)
		recreated.UID = "other"
		observe(recreated)
		w.expectFindings(free, "NotChecked: settings")
	})
}

func TestPrecheck_DoesNotBlockTheViews(t *testing.T) {
	run(t, "", func(w *world) {
		o := w.storeWithHeader(edgeHeader, "1")
		o.Template = templateAt(1, edgeSettings, metav1.ConditionTrue)
		w.observe("edge", o)
		free := ingressWithHost("edge", "free.example")
		w.expectFindings(free)

		for _, fl := range w.fleets {
			prepare := fl.prechecker.prepare
			fl.prechecker.prepare = func() (*precheck.Fleet, error) {
				if !w.mu.TryLock() {
					w.Fatal("the check holds the lock of the views")
				}
				w.mu.Unlock()
				return prepare()
			}
		}
		w.expectFindings(free)
	})
}
