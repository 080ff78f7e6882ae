//go:build integration

package outages

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

// This file has the outages that Holdfast cannot prevent, but must report.

func proxiesScaledToZero(s *scenario) (repair func()) {
	s.removeAllProxies()
	s.awaitFaultCompared()
	return s.restoreProxies
}

// The proxies' Deployment names a Secret that does not exist. That must be reported while the old pods
// still serve.
func proxiesCannotStart(s *scenario) (repair func()) {
	kubectl(s.t, "", "-n", fleetNamespace, "patch", "deployment", proxyDeployment, "--type=json", "-p",
		`[{"op": "add", "path": "/spec/template/spec/containers/0/env/-", "value": {"name": "MISSING", "valueFrom": {"secretKeyRef": {"name": "missing", "key": "key"}}}}]`)
	undo := sync.OnceFunc(func() { kubectl(s.t, "", "-n", fleetNamespace, "rollout", "undo", "deployment", proxyDeployment) })
	s.t.Cleanup(undo)
	s.awaitVerdict(verdict{views.ConditionServing: "True", views.ConditionRecoverable: "False/PodsCannotStart"})

	s.removeAllProxies()
	must(s.t, s.scale(s.t.Context(), proxyDeployment, proxyReplicas))
	s.awaitFaultCompared()
	s.awaitVerdict(verdict{views.ConditionServing: "False", views.ConditionRecoverable: "False/PodsCannotStart"})
	return func() {
		undo()
		s.restoreProxies()
	}
}

// removeAllProxies also stops the clients, because no request can succeed.
func (s *scenario) removeAllProxies() {
	s.t.Helper()
	s.stopTraffic()
	s.repairStartsProxies = true
	must(s.t, s.scale(s.t.Context(), proxyDeployment, 0))
	s.awaitRolledOut(proxyDeployment)
}

func (s *scenario) restoreProxies() {
	s.t.Helper()
	must(s.t, s.scale(s.t.Context(), proxyDeployment, proxyReplicas))
	s.awaitRolledOut(proxyDeployment)
	s.startTraffic()
}

// denyLeaseUpdates returns an admission policy that denies updates of the fleet's Leases, unless their
// name satisfies a CEL comparison.
func denyLeaseUpdates(unlessName string) string {
	return admissionPolicy("{apiGroups: [coordination.k8s.io], apiVersions: [v1], operations: [UPDATE], resources: [leases]}", "object.metadata.name "+unlessName)
}

// admissionPolicy returns manifests that deny the matching requests in the fleet's namespace unless the expression is true.
func admissionPolicy(resourceRule, expression string) string {
	return fmt.Sprintf(`apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: outages}
spec:
  matchConstraints:
    resourceRules: [%s]
  validations: [{expression: %q}]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: outages}
spec:
  policyName: outages
  validationActions: [Deny]
  matchResources: {namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: %s}}}
`, resourceRule, expression, fleetNamespace)
}

func (s *scenario) removeAdmissionPolicy() {
	kubectl(s.t, "", "delete", "--ignore-not-found", "validatingadmissionpolicybinding/outages", "validatingadmissionpolicy/outages")
}

// The leader keeps its election Lease, but cannot record intents, and later not even report that.
func leaseUpdatesDenied(s *scenario) (repair func()) {
	s.t.Cleanup(s.removeAdmissionPolicy)
	awaitReady := func(want string) {
		took := owncluster.Eventually(s.t, "Ready is "+want, withheldLimit, func(ctx context.Context) error {
			return s.checkView(ctx, verdict{views.ConditionReady: want, views.ConditionRendering: want}.check)
		})
		s.reportWithin(time.Minute, took, "until Ready was "+want)
	}
	intentLease := checkpoint.RetainedStateLeaseName(templateName)
	applyManifests(s.t, denyLeaseUpdates("!= '"+intentLease+"'"))
	s.await("the policy is in effect", func(ctx context.Context) error {
		_, err := s.leases.Leases(fleetNamespace).Patch(ctx, intentLease, types.MergePatchType, []byte("{}"), metav1.PatchOptions{DryRun: []string{metav1.DryRunAll}})
		if !apierrors.IsInvalid(err) {
			return fmt.Errorf("an update returned %v", err)
		}
		return nil
	})
	added := s.newSite(bystander, "added")
	s.put(ingresses, added.manifest())
	s.withheld.Store(&withheldSite{site: added, created: time.Now()})
	awaitReady("False/IntentNotRecorded")
	s.awaitView("the view names the policy", func(status *views.DeploymentIntentStatus) error {
		if c := owncluster.Condition(status.Conditions, views.ConditionReady); !containsAll(c.Message, "ValidatingAdmissionPolicy 'outages'") {
			return fmt.Errorf("the condition is %v", c)
		}
		return nil
	})
	applyManifests(s.t, denyLeaseUpdates("== '"+leaderLease+"'"))
	awaitReady("Unknown/ReportMissing")
	s.awaitFaultCompared()
	return func() {
		s.withheld.Store(nil)
		s.removeAdmissionPolicy()
		s.keepServing(added)
	}
}

// The endpoints of most applications become unready (kubernetes/ingress-nginx#5667). The fleet follows
// them, so it stays Ready, but it warns.
func endpointsUnready(s *scenario) (repair func()) {
	const count = 8 // more than the other backends, including those of the demo
	var sites []*site
	for i := range count {
		site := s.newSite(tenant, fmt.Sprint("site-", i))
		s.put(ingresses, site.manifest())
		sites = append(sites, site)
	}
	s.await("the sites are served", s.served(sites...))
	awaitEmptyBackends := func(want int32) {
		s.awaitView(fmt.Sprint(want, " backends are empty"), func(status *views.DeploymentIntentStatus) error {
			warns := slices.ContainsFunc(status.Warnings, func(w views.Warning) bool { return w.Reason == string(fleetstatus.ReasonMostBackendsEmpty) })
			if status.Routing == nil || status.Routing.BackendsWithoutEndpoints != want || warns != (want > 0) {
				return fmt.Errorf("routing is %+v, and the warnings are %v", status.Routing, status.Warnings)
			}
			return nil
		})
	}
	for _, site := range sites {
		_, err := s.dynamic.Resource(endpointSlices).Namespace(tenant).Patch(s.t.Context(), site.app.name, types.JSONPatchType,
			[]byte(`[{"op": "add", "path": "/endpoints/0/conditions", "value": {"ready": false, "serving": false}}]`), metav1.PatchOptions{})
		must(s.t, err)
	}
	for _, site := range sites {
		s.awaitStatus(site, http.StatusServiceUnavailable)
	}
	awaitEmptyBackends(count)
	return func() {
		for _, site := range sites {
			must(s.t, site.app.replaceEndpoint(s.t.Context(), s.cluster, s.backendIP))
		}
		s.keepServing(sites...)
		awaitEmptyBackends(0)
	}
}
