//go:build integration

package aggregation

import (
	"context"
	"errors"
	"flag"
	"strings"
	"testing"

	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

var firstChart = flag.String("first-chart", chart, "the chart from which TestHelm_DefaultsTrustNoTenant upgrades, such as that of the previous release")

// The development cluster has no load balancer and enforces no NetworkPolicy, so this test checks the stored objects.
func TestHelm_DefaultsTrustNoTenant(t *testing.T) {
	effort.Require(t, effort.Nightly)
	requireHelm(t)
	emptyCluster(t)
	kube(t, "apply", "-k", "../../../manifests/overlays/demo/web")
	helm(t, "install", "holdfast", *firstChart, "--namespace", system, "--create-namespace", noValidation, smallFleet, noRedirect,
		"--set=proxy.service.type=NodePort,proxy.service.externalTrafficPolicy=Cluster")
	defer uninstallServingFleet(t)
	upgrade := func(values string) []string {
		return []string{"upgrade", "holdfast", chart, "--namespace", system, noValidation, "--reset-then-reuse-values", "--set=" + values}
	}
	checkRefused := func(value, values string) {
		t.Helper()
		before := helm(t, "history", "holdfast", "--namespace", system)
		checkHelmFails(t, "set "+value, upgrade(values)...)
		if after := helm(t, "history", "holdfast", "--namespace", system); after != before {
			t.Errorf("the refused upgrade with %s has begun:\n%s", values, after)
		}
	}
	const (
		trafficPolicy = ".spec.externalTrafficPolicy"
		template      = "haproxytemplateconfig/edge"
		limit         = ".spec.ingress.limits.maxConnections"
	)

	// 1. Helm names a missing value before it changes anything.
	checkRefused("proxy.service.externalTrafficPolicy", "proxy.service.externalTrafficPolicy=")
	checkRefused("proxy.service.externalTrafficPolicy", "proxy.service.type=LoadBalancer,proxy.service.externalTrafficPolicy=")
	checkRefused("networkPolicy.trafficFrom", "spec.ingress.listeners.proxyProtocol=true")
	checkRefused("networkPolicy.metricsFrom", "monitoring.enabled=true")
	awaitField(t, edge, "service/proxy", trafficPolicy, "Cluster")

	// 2. After the user has chosen Local, the default keeps it, and no other setting ends it silently.
	helm(t, upgrade("proxy.service.type=LoadBalancer,proxy.service.externalTrafficPolicy=Local")...)
	checkPatchIsLimited(t)
	helm(t, upgrade("proxy.service.externalTrafficPolicy=,spec.ingress.limits.maxConnections=4000")...)
	awaitField(t, edge, "service/proxy", trafficPolicy, "Local")
	checkRefused("proxy.service.externalTrafficPolicy", "spec.ingress.listeners.trustedProxies={192.0.2.0/24}")
	awaitField(t, edge, "networkpolicy/holdfast-proxy", ".spec.ingress[*].ports[*].port", "9444 8080 8443 8404")

	// 3. The admission policy has let the upgrade change the template, and does the same for a rollback.
	awaitField(t, edge, template, limit, "4000")
	helm(t, "rollback", "holdfast", "1", "--namespace", system)
	awaitField(t, edge, template, limit, "")
	eventually(t, "the Ingress is served", settleTimeout, responds(edge, "shop.example", "shop says hello"))
}

// checkPatchIsLimited checks what users with different permissions can change in the template.
func checkPatchIsLimited(t *testing.T) {
	const (
		onCall   = "on-call"
		editSpec = `{"spec": {"ingress": {"class": "other"}}}`
	)
	for user, verbs := range map[string]string{onCall: "patch", "updater": "patch,update", "creator": "patch,create"} {
		kube(t, "-n", edge, "create", "role", user, "--verb="+verbs, "--resource=haproxytemplateconfigs.haproxy-haptic.org", "--resource-name=edge")
		kube(t, "-n", edge, "create", "rolebinding", user, "--role="+user, "--user="+user)
	}
	kube(t, "-n", edge, "create", "rolebinding", "previewer", "--clusterrole=retained-previewer", "--user="+onCall, "--user=updater", "--user=creator")
	patch := func(ctx context.Context, user, body string) error {
		_, err := tryKube(ctx, "-n", edge, "patch", "haproxytemplateconfig/edge", "--as="+user, "--dry-run=server", "--type=merge", "-p", body)
		return err
	}
	checkDenied := func(err error) error {
		if err != nil && strings.Contains(err.Error(), `you also need "update"`) {
			return nil
		}
		return errors.Join(errors.New("the policy did not deny the request"), err)
	}
	eventually(t, "the policy is in effect", settleTimeout, func(ctx context.Context) error { return checkDenied(patch(ctx, onCall, editSpec)) })

	for _, body := range []string{
		`{"spec": {"maps": {"keys.map": {"template": "x"}}}}`,
		`{"spec": {"ingress": {"defaults": null}}}`,
		`{"metadata": {"annotations": {"haproxy-haptic.org/pin": "current"}}, "spec": {"ingress": {"class": "other"}}}`,
		`{"metadata": {"annotations": {"other": "x"}}}`,
		`{"metadata": {"annotations": {"helm.sh/resource-policy": "delete"}}}`,
		`{"metadata": {"annotations": null}}`,
		`{"metadata": {"labels": {"a": "b"}}}`,
		`{"metadata": {"finalizers": ["example.com/keep"]}}`,
		`{"metadata": {"ownerReferences": [{"apiVersion": "v1", "kind": "Pod", "name": "gone", "uid": "1"}]}}`,
	} {
		if err := checkDenied(patch(t.Context(), onCall, body)); err != nil {
			t.Errorf("%s: %v", body, err)
		}
	}
	for _, user := range []string{"updater", "creator"} {
		if err := patch(t.Context(), user, editSpec); err != nil {
			t.Errorf("%s cannot edit the template: %v", user, err)
		}
	}

	// The documented commands work, also on a template that has no other annotations.
	kube(t, "-n", edge, "patch", "haproxytemplateconfig/edge", "--type=merge", "-p", `{"metadata": {"annotations": null}}`)
	for _, args := range [][]string{{"pause", "--reason=INC-1"}, {"resume"}} {
		owncluster.Run(t, "kubectl-retained", append(args, "-n", edge, "--yes", "--as="+onCall)...)
	}
	for _, change := range []string{"=1-0", "-"} {
		kube(t, "-n", edge, "annotate", "--overwrite", "haproxytemplateconfig/edge", "--as="+onCall, "haproxy-haptic.org/override"+change)
	}
	if warnings := kube(t, "get", "validatingadmissionpolicy/holdfast-pin", "-o", "jsonpath={.status.typeChecking.expressionWarnings}"); warnings != "" {
		t.Errorf("the policy has warnings: %s", warnings)
	}
}
