//go:build integration

package aggregation

import (
	"strings"
	"testing"

	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

const gatewayWithRoutes = `
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: public}
spec: {gatewayClassName: holdfast, listeners: [{name: http, protocol: HTTP, port: 80}]}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: shop, labels: {team: a}}
spec:
  parentRefs: [{name: public}]
  hostnames: [http.example]
  rules: [{matches: [{headers: [{name: Key, value: hunter2}]}], backendRefs: [{name: shop, port: 80}]}]
---
apiVersion: gateway.networking.k8s.io/v1
kind: GRPCRoute
metadata: {name: shop}
spec: {parentRefs: [{name: public}], hostnames: [grpc.example], rules: [{backendRefs: [{name: shop, port: 80}]}]}
`

// The API server starts without the CRDs and without the permission to read them.
func TestHelm_TenantReadsServedRoutes(t *testing.T) {
	const route = "servedhttproute/shop"
	installServingFleet(t)
	crds := owncluster.Binary("definitions/gateway-api")
	defer kube(t, "delete", "--ignore-not-found", "-f", crds)
	defer uninstallServingFleet(t)
	kube(t, "-n", "web", "create", "rolebinding", "tenant", "--clusterrole=view", "--user=tenant")
	expect := func(command, want string) {
		t.Helper()
		out := kube(t, strings.Fields("-n web --as=tenant "+command)...)
		if !strings.Contains(strings.Join(strings.Fields(out), " "), want) || strings.Contains(out, "hunter2") {
			t.Errorf("kubectl %s: want %q and no value of a match, got:\n%s", command, want, out)
		}
	}
	expect("get servedhttproutes -o yaml", "items: []")

	kube(t, "apply", "--server-side", "-f", crds)
	kube(t, "wait", "--for=condition=Established", "-f", crds)
	helm(t, "upgrade", "holdfast", chart, "--namespace", system, noValidation, "--reset-then-reuse-values",
		"--set=gatewayAPI.enabled=true,spec.ingress.gatewayAPI.gateways={web/public}")
	kube(t, "-n", "web", "apply", "-f", owncluster.TempFile(t, "routes.yaml", []byte(gatewayWithRoutes)))
	for _, view := range []string{route, "servedgrpcroute/shop"} {
		awaitField(t, "web", view, `.status.conditions[?(@.type=="Served")].status`, "True")
	}

	expect("get servedhttproutes -l team=a --field-selector status.public!=False", "shop edge Served Public")
	expect("get sgrpc -o wide", "shop edge Served Public grpc.example")
	expect("get -o yaml "+route, "- header key")
	expect("explain servedhttproute.status.fleets.routes", "totalWeight")
	if _, err := tryKube(t.Context(), "--as=tenant", "get", "servedhttproutes", "-A"); err == nil {
		t.Error("the tenant can list all namespaces")
	}

	kube(t, "-n", "web", "annotate", "httproute/shop", "nginx.ingress.kubernetes.io/allowlist-source-range=10.0.0.0/8")
	expect("wait --for=condition=Served "+route, "condition met")
	expect("get "+route, "shop edge Served Restricted")

	kube(t, "delete", "-f", crds)
	awaitField(t, "web", route, ".status.state", "Removing")
}
