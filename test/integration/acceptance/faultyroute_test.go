//go:build integration

package acceptance

import (
	"context"
	"fmt"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
)

// annotationRules is a snippet that copies an Ingress annotation into the frontend. Only HAProxy's
// configuration check validates the resulting line.
const annotationRules = `{{ range resources "ingresses" }}{{ with dig "metadata" "annotations" "rule" "" . }}{{ . | nindent 4 }}{{ end }}{{ end }}`

// faultyRounds is the number of times each fault is injected.
const faultyRounds = 5

// measureWithFaultyIngress measures how much one rejected Ingress delays changes to other objects.
// It times changes that arrive together with the fault, and changes that follow it.
func (r *routingScenario) measureWithFaultyIngress() {
	r.t.Helper()
	patch := fmt.Sprintf(`{"spec": {"templateSnippets": {"requestRules": {"template": %q}}}}`, annotationRules)
	if _, err := r.haptic.HapticV1alpha1().HAProxyTemplateConfigs(r.namespace).Patch(
		r.t.Context(), templateName, types.MergePatchType, []byte(patch), metav1.PatchOptions{}); err != nil {
		r.t.Fatal(err)
	}
	for kind, fault := range []struct{ name, rule string }{
		{name: "error names the line", rule: "nonsense"},
		{name: "error does not name the line", rule: "use_backend nowhere"},
	} {
		for round := range faultyRounds {
			names := [2]string{}
			for i := range names {
				names[i] = fmt.Sprintf("beside-%d-%d-%d", kind, round, i)
				r.addService(names[i], upstreams[1])
			}
			r.setEndpoint("svc-7", upstreams[0])
			r.await("the endpoint is reset", func(ctx context.Context) error { return r.wantRouted(ctx, "h7.example", "/", upstreams[0]) })
			r.settle()
			for i, when := range []string{"with the fault", "after the fault"} {
				began := time.Now()
				if i == 0 {
					r.setRule("route-5", fault.rule)
				}
				r.setEndpoint("svc-7", upstreams[1-i])
				r.addRoute(names[i]+".example", "/", names[i], names[i])
				r.timeUntilRouted(fault.name+": an endpoint, "+when, began, "h7.example", "/", upstreams[1-i])
				r.timeUntilRouted(fault.name+": a new backend, "+when, began, names[i]+".example", "/", upstreams[1])
			}
			r.setRule("route-5", "")
		}
	}
}

// setRule sets the annotation from which annotationRules renders a configuration line.
func (r *routingScenario) setRule(name, setRule string) {
	r.t.Helper()
	patch := fmt.Sprintf(`{"metadata": {"annotations": {"rule": %q}}}`, setRule)
	if _, err := r.core.NetworkingV1().Ingresses(r.namespace).Patch(
		r.t.Context(), name, types.MergePatchType, []byte(patch), metav1.PatchOptions{}); err != nil {
		r.t.Fatal(err)
	}
}
