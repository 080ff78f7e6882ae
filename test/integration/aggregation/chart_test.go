//go:build integration

package aggregation

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

const (
	chart = "../../../charts/holdfast"
	// smallFleet runs one replica of each workload, because all pods of the development cluster
	// share one network namespace.
	smallFleet = `--set-json={"controller": {"replicaCount": 1}, "apiserver": {"replicaCount": 1},
		"proxy": {"replicaCount": 1, "preStopSleepSeconds": 1}, "spec": {"ingress": {"listeners": {"addresses": ["${POD_IP}"]}}}}`
	noRedirect = "--set-string=spec.ingress.defaults.annotations.ssl-redirect=false"
	// noValidation skips loading the OpenAPI schemas, which is slow. The first installation has
	// already validated the objects.
	noValidation = "--disable-openapi-validation"
)

// TestHelm_FullReleaseLifecycle covers the parts of the chart that depend on the cluster's state.
// Each step builds on the previous one.
func TestHelm_FullReleaseLifecycle(t *testing.T) {
	effort.Require(t, effort.Nightly)
	requireHelm(t)
	emptyCluster(t)
	before := listAllObjects(t)
	kube(t, "apply", "-k", "../../../manifests/overlays/demo/web")
	upgrade := func(args ...string) {
		t.Helper()
		helm(t, append([]string{"upgrade", "holdfast", chart, "--namespace", system, smallFleet, noValidation}, args...)...)
	}
	check := func(want, path string, object ...string) {
		t.Helper()
		if got := kube(t, append([]string{"-n", edge, "get", "-o", "jsonpath={" + path + "}"}, object...)...); got != want {
			t.Errorf("%s of %v = %q, want %q", path, object, got, want)
		}
	}
	const (
		template = "haproxytemplateconfig/edge"
		limit    = ".spec.ingress.limits.maxConnections"
	)

	// 1. One command installs the CRDs and a fleet that serves Ingresses, but not beside HAPTIC.
	const hapticCRDs = "../demo/testdata/haptic/definitions.yaml"
	kube(t, "apply", "--server-side", "--field-manager=helm", "-f", hapticCRDs)
	checkHelmFails(t, "--set mode=audit", "install", "holdfast", chart, "--namespace", system, "--create-namespace")
	kube(t, "delete", "-f", hapticCRDs)
	helm(t, "install", "holdfast", chart, "--namespace", system, "--create-namespace", "--wait", smallFleet, noRedirect)
	eventually(t, "the Ingress is served", settleTimeout, responds(edge, "shop.example", "shop says hello"))
	uid := kube(t, "-n", edge, "get", template, "-o", "jsonpath={.metadata.uid}")

	// 2. An upgrade keeps a namespace whose metadata was replaced, and a rollback restores the same
	// template.
	upgrade()
	kube(t, "patch", "namespace", edge, "--type=json", "-p", `[{"op": "add", "path": "/metadata/annotations", "value": {}}]`)
	upgrade("--set=spec.ingress.limits.maxConnections=4000")
	check("Active", ".status.phase", "namespace/"+edge)
	check("4000", limit, template)
	helm(t, "rollback", "holdfast", "1", "--namespace", system)
	check("", limit, template)
	check(uid, ".metadata.uid", template)
	// An upgrade to audit mode must not delete the fleet.
	checkHelmFails(t, "mode=audit would delete", "upgrade", "holdfast", chart, "--namespace", system, noValidation, "--set=mode=audit,namespaces={"+edge+"}")

	// 3. Scaling by hand blocks neither an upgrade nor a rollback, and both restore replicaCount.
	// Without that value, the current count stays.
	// Scaling to 0 would not make kubectl a field manager of the count.
	scaleByHand := func() { kube(t, "-n", edge, "scale", "deployment/proxy", "--replicas=3") }
	scaleByHand()
	helm(t, "rollback", "holdfast", "1", "--namespace", system)
	check("1", ".spec.replicas", "deployment/proxy")
	scaleByHand()
	const twoProxies = "--set=proxy.replicaCount=2"
	upgrade(twoProxies, noRedirect)
	check("2", ".spec.replicas", "deployment/proxy")
	upgrade("--set=proxy.replicaCount=null", noRedirect)
	check("2", ".spec.replicas", "deployment/proxy")

	// 4. A second release cannot take over the API server, but it can add a fleet.
	second := []string{"install", "second", chart, "--namespace=haptic", smallFleet, noValidation, "--set=namespaces={haptic},ingress.className=second", noRedirect}
	checkHelmFails(t, "already installed in namespace "+system, append(second, "--take-ownership")...)
	// The dashboard stands for monitoring.enabled in the first release, which would need the operator's CRDs.
	kube(t, "-n", system, "create", "configmap", "holdfast-dashboard")
	checkHelmFails(t, "set networkPolicy.metricsFrom", append(second, "--set=apiserver.enabled=false")...)
	kube(t, "-n", system, "delete", "configmap", "holdfast-dashboard")
	helm(t, append(second, "--set=apiserver.enabled=false", "--wait")...)
	// The API server can read the second fleet's namespace only while the second release exists.
	upgradeAPIServer := func(args ...string) {
		t.Helper()
		upgrade(append(args, twoProxies, noRedirect)...)
		kube(t, "-n", system, "rollout", "status", "deployment/holdfast-apiserver", "--timeout=2m")
		eventually(t, "requests succeed", settleTimeout, func(ctx context.Context) error { return listSucceeds(ctx, t) })
	}
	upgradeAPIServer("--set=apiserver.extraNamespaces={haptic}")
	checkIngressMovesToSecondFleet(t, "haptic", "second")
	upgradeAPIServer()
	checkHelmFails(t, "which the default would delete", "upgrade", "second", chart, "--namespace=haptic", noValidation, "--set=apiserver.enabled=false")
	helm(t, "uninstall", "second", "--namespace=haptic")
	runCheck(t, 0, "the aggregated API is installed, reachable, permitted and current", "-A", "--wait")

	// 5. Uninstalling keeps the template, which owns the checkpoints, and the change log.
	helm(t, "uninstall", "holdfast", "--namespace", system)
	check(uid, ".metadata.uid", template)
	kube(t, "-n", logNamespace, "get", "secret,podtemplate", "signing-key")
	kube(t, "delete", "--timeout=3m", "namespace", system, logNamespace, edge, "web", "haptic")
	kube(t, "delete", "--ignore-not-found", "-k", "../../../manifests/base/crd")
	awaitNoLeftovers(t, before)
}

// checkHelmFails checks that Helm fails with an error that contains want.
func checkHelmFails(t *testing.T, want string, args ...string) {
	t.Helper()
	out, err := owncluster.Command(t.Context(), "helm", args...).CombinedOutput()
	if err == nil || !strings.Contains(string(out), want) {
		t.Errorf("helm %s: %v, want an error with %q:\n%s", args[0], err, want, out)
	}
}

// checkIngressMovesToSecondFleet gives the demo's blog the class of a second fleet. Each fleet must
// then serve only its own class, and the one API server must verify the checkpoints of both.
func checkIngressMovesToSecondFleet(t *testing.T, namespace, class string) {
	t.Helper()
	const notFound = "no such host or path"
	kube(t, "-n", "web", "patch", "ingress/blog", "--type=merge", "-p", fmt.Sprintf(`{"spec":{"ingressClassName":%q}}`, class))
	eventually(t, "the second fleet serves its class", settleTimeout, responds(namespace, "blog.example", "blog says hello"))
	eventually(t, "the second fleet ignores the other class", settleTimeout, responds(namespace, "shop.example", notFound))
	eventually(t, "the first fleet serves its class", settleTimeout, responds(edge, "shop.example", "shop says hello"))
	eventually(t, "the first fleet has released the Ingress", settleTimeout, responds(edge, "blog.example", notFound))
	for _, fleet := range []string{edge, namespace} {
		eventually(t, "a checkpoint in "+fleet+" is verified", settleTimeout, func(ctx context.Context) error {
			out, err := tryKube(ctx, "-n", fleet, "get", "rckpt", "-o", `jsonpath={.items[*].status.conditions[?(@.type=="Verified")].status}`)
			if err == nil && !strings.Contains(out, "True") {
				err = fmt.Errorf("the Verified conditions are %q", out)
			}
			return err
		})
	}
}

// responds returns a check that a proxy in the namespace responds to a request for the host with a
// body that starts with want.
func responds(namespace, host, want string) func(context.Context) error {
	return func(ctx context.Context) error { return checkResponse(ctx, namespace, host, want) }
}

func checkResponse(ctx context.Context, namespace, host, want string) error {
	address, err := tryKube(ctx, "-n", namespace, "get", "pods", "-l", "app.kubernetes.io/name=holdfast-proxy", "-o", "jsonpath={.items[0].status.podIP}")
	if err != nil {
		return err
	}
	transport := &http.Transport{DisableKeepAlives: true}
	got, err := owncluster.Get(ctx, transport.RoundTrip, "http://"+net.JoinHostPort(address, "8080"), host)
	if err == nil && !strings.HasPrefix(got.Body, want) {
		err = fmt.Errorf("response is %d: %s", got.Status, got.Body)
	}
	return err
}
