package routes_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/routes"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/parse"
	"github.com/holdfast-project/holdfast/internal/routes/precheck"
	"github.com/holdfast-project/holdfast/test/framework/effort"
)

// Each Ingress of the routing tests is checked twice: as it is applied again, and as it is created after all others.
func TestPrecheck_AgreesWithDecision(t *testing.T) {
	effort.SkipIfShort(t)

	var checks, confirmed int
	var falseAlarms []string
	routes.ForEachInput(t, func(name string, in *routes.Input, options parse.Options) {
		decider := &routes.Decider{Options: options}
		compare := func(before *routes.Result, after routes.Input, request precheck.Request) {
			outcomes := routes.EncodeOutcomes(before, routes.StoredTemplate{})
			fleet, err := precheck.NewFleet(precheck.Config{Namespace: "edge", Settings: &options.IngressConfig, Outcomes: outcomes})
			if err != nil {
				t.Fatalf("%s: %v", name, err)
			}

			after.Owners = before.Owners
			problems := decider.Decide(&after).Problems
			findings := fleet.Check(request)
			checks++
			for _, f := range findings {
				if others := routes.NamespacesIn(f.Text, namespacesOf(before)).Delete(request.Ingress.Namespace); len(others) > 0 {
					t.Errorf("%s: the finding names the namespaces %v: %s", name, sets.List(others), f.Text)
				}

				if isConfirmed(f, request.Ingress, problems) {
					confirmed++
				} else {
					falseAlarms = append(falseAlarms, name+": "+f.Text)
				}
			}
		}

		current := decider.Decide(in)
		for at, ingress := range in.Ingresses {
			if !slices.Contains(current.Served, ingress) {
				continue // its namespace is being deleted, or it has another class
			}
			compare(current, *in, precheck.Request{Ingress: ingress, Old: ingress, Classes: in.Classes})

			without := *in
			without.Ingresses = slices.Delete(slices.Clone(in.Ingresses), at, at+1)
			created := ingress.DeepCopy()
			created.CreationTimestamp = metav1.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
			with := without
			with.Ingresses = append(slices.Clone(without.Ingresses), created)
			compare(decider.Decide(&without), with, precheck.Request{Ingress: created, Classes: in.Classes})
		}
	})

	t.Logf("%d checks, %d confirmed findings, %d false alarms:\n%s", checks, confirmed, len(falseAlarms), strings.Join(falseAlarms, "\n"))
	if len(falseAlarms)*1000 >= checks || confirmed < checks/10 {
		t.Error("want under one false alarm in 1,000 checks, and a confirmed finding in at least one of ten")
	}
}

// isConfirmed reports whether the real decision has a problem with the finding's reason, which is at least as bad.
func isConfirmed(f precheck.Finding, ingress *networkingv1.Ingress, problems []model.Problem) bool {
	return slices.ContainsFunc(problems, func(p model.Problem) bool {
		return p.Object == parse.ObjectOf(ingress) && p.Reason == f.Reason && (p.Effect > model.Differs || !f.Denies())
	})
}

func namespacesOf(r *routes.Result) sets.Set[string] {
	namespaces := sets.New[string]()
	for _, owner := range r.Owners.Hosts {
		namespaces.Insert(owner.Namespace)
	}
	for _, i := range r.Served {
		namespaces.Insert(i.Namespace)
	}
	return namespaces.Delete("")
}
