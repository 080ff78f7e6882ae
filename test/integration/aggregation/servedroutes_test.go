//go:build integration

package aggregation

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/api/meta"

	"github.com/holdfast-project/holdfast/generated/clientset/versioned"
	"github.com/holdfast-project/holdfast/generated/informers/externalversions"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

// gatewayWithRoutes has two routes with the name of the demo's Ingress shop.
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

const (
	ingressView = "servedroute/shop"
	httpView    = "servedroute/httproute:shop"
	grpcView    = "servedroute/grpcroute:shop"

	servedCondition = `.status.conditions[?(@.type=="Served")].status`
)

// The API server starts without the CRDs and without the permission to read them.
func TestHelm_TenantReadsServedRoutes(t *testing.T) {
	effort.Require(t, effort.Nightly)
	installServingFleet(t)
	crds := owncluster.Binary("definitions/gateway-api")
	defer kube(t, "delete", "--ignore-not-found", "-f", crds)
	defer uninstallServingFleet(t)
	kube(t, "-n", "web", "create", "rolebinding", "tenant", "--clusterrole=view", "--user=tenant")
	kube(t, "-n", "web", "patch", "ingress/shop", "--type=merge", "-p", `{"spec": {"tls": null}}`) // its Secret is missing
	awaitAs(t, "tenant", "get servedroutes", " shop edge Served Public", "!Warning")

	kube(t, "apply", "--server-side", "-f", crds)
	kube(t, "wait", "--for=condition=Established", "-f", crds)
	helm(t, "upgrade", "holdfast", chart, "--namespace", system, noValidation, "--reset-then-reuse-values",
		"--set=gatewayAPI.enabled=true,spec.ingress.gatewayAPI.gateways={web/public}")
	kube(t, "-n", "web", "apply", "-f", owncluster.TempFile(t, "routes.yaml", []byte(gatewayWithRoutes)))
	awaitField(t, "web", httpView, servedCondition, "True")
	awaitField(t, "web", grpcView, servedCondition, "True")
	awaitAs(t, "tenant", "get servedroutes", "!Warning")

	t.Run("reads", checkRouteReads)
	t.Run("permissions", checkRoutePermissions)
	t.Run("edits", checkRouteEdits)
	t.Run("missing CRD", func(t *testing.T) { checkRoutesWithoutCRD(t, crds) })
	t.Run("failing watches", checkUnwatchedRoutes)
}

// runAs runs kubectl in the namespace web. It returns both output streams, with single spaces between the words.
func runAs(ctx context.Context, user, command string) string {
	args := strings.Fields("-n web --as=" + user + " " + command)
	out, _ := owncluster.Command(ctx, "kubectl", args...).CombinedOutput() // the output has the error
	return strings.Join(strings.Fields(string(out)), " ")
}

// checkTexts returns an error if the output lacks a text, or has one that begins with "!".
func checkTexts(out string, texts ...string) error {
	for _, text := range texts {
		text, isUnwanted := strings.CutPrefix(text, "!")
		if strings.Contains(out, text) == isUnwanted {
			return fmt.Errorf("want %q, got: %s", texts, out)
		}
	}
	return nil
}

func expectAs(t *testing.T, user, command string, texts ...string) {
	t.Helper()
	if err := checkTexts(runAs(t.Context(), user, command), texts...); err != nil {
		t.Errorf("kubectl %s: %v", command, err)
	}
}

func awaitAs(t *testing.T, user, command string, texts ...string) {
	t.Helper()
	eventually(t, "kubectl "+command, settleTimeout, func(ctx context.Context) error { return checkTexts(runAs(ctx, user, command), texts...) })
}

func checkRouteReads(t *testing.T) {
	t.Log("\n" + kube(t, "get", "servedroutes", "-A", "-o", "wide"))
	kube(t, "-n", "web", "label", "ingress/shop", "team=a")
	expectAs(t, "tenant", "get "+ingressView+" --show-labels", "team=a")

	for command, texts := range map[string][]string{
		"get sroute":                     {" grpcroute:shop edge Served Public httproute:shop edge Served Public ", " shop edge Served Public", "!Warning"},
		"get -o wide " + ingressView:     {" shop edge Served Public", "shop.example", "!http.example"},
		"get -o wide " + httpView:        {" httproute:shop edge Served Public http.example", "!shop.example"},
		"get -o yaml " + httpView:        {"kind: HTTPRoute", "- header key", "!hunter2"},
		"describe " + ingressView:        {"Name: shop ", "Kind: Ingress", "!http.example"},
		"describe " + httpView:           {"Name: httproute:shop ", "Kind: HTTPRoute", "!shop.example", "!hunter2"},
		"get servedroute gateway:public": {"NotFound"},
		"get servedroute ingress:shop":   {"NotFound"},
		"explain servedroute.status":     {"kind <string> -required-", "objectUID"},

		"get sroute -o name -l team=a":                                     {"/httproute:shop", "/shop", "!grpcroute", "!blog"},
		"get sroute -o name --field-selector status.kind=HTTPRoute":        {"/httproute:shop", "!/shop", "!grpcroute"},
		"get sroute -o name --field-selector status.kind=Ingress":          {"/shop", "!route:"},
		"get sroute -o name --field-selector status.kind=httproute":        {"BadRequest", "such as Ingress or HTTPRoute"},
		"get sroute -o name --field-selector metadata.name=shop":           {"/shop", "!route:"},
		"get sroute -o name --field-selector metadata.name=httproute:shop": {"/httproute:shop", "!/shop"},
		"get sroute -o name --field-selector status.public!=False":         {"/shop", "/httproute:shop", "/grpcroute:shop"},
	} {
		expectAs(t, "tenant", command, texts...)
	}
}

func checkRoutePermissions(t *testing.T) {
	kube(t, "-n", edge, "create", "ingress", "outside", "--class=holdfast", "--rule=outside.example/*=missing:80")
	awaitField(t, edge, "servedroute/outside", ".status.kind", "Ingress")
	expectAs(t, "tenant", "get servedroutes", "shop", "!outside")
	for _, command := range []string{"get servedroutes -A", "get servedroutes -n edge", "get servedroute outside -n edge", "get servedroutes -A --watch"} {
		expectAs(t, "tenant", command, "Forbidden")
	}

	for _, tc := range []struct{ user, own, other string }{
		{user: "ingress-reader", own: ingressView, other: httpView},
		{user: "route-reader", own: httpView, other: ingressView},
	} {
		name := strings.TrimPrefix(tc.own, "servedroute/")
		kube(t, "-n", "web", "create", "role", tc.user, "--verb=get,list,watch", "--resource=servedroutes", "--resource-name="+name)
		kube(t, "-n", "web", "create", "rolebinding", tc.user, "--role="+tc.user, "--user="+tc.user)
		awaitAs(t, tc.user, "get "+tc.own, " "+name+" edge Served")
		expectAs(t, tc.user, "wait --for=condition=Served "+tc.own, "condition met")
		expectAs(t, tc.user, "get "+tc.other, "Forbidden")
		expectAs(t, tc.user, "get servedroutes", "Forbidden")
	}
}

// checkRouteEdits restricts the HTTPRoute and then the Ingress, while kubectl and an informer watch.
func checkRouteEdits(t *testing.T) {
	client := versioned.NewForConfigOrDie(owncluster.Config(t))
	factory := externalversions.NewSharedInformerFactoryWithOptions(client, 0, externalversions.WithNamespace("web"))
	lister := factory.Retained().V1alpha1().ServedRoutes().Lister().ServedRoutes("web")
	factory.Start(t.Context().Done())
	t.Cleanup(factory.Shutdown)

	all := startWatch(t, "servedroutes")
	for _, tc := range []struct{ object, kind, name string }{
		{object: "httproute/shop", kind: "HTTPRoute", name: "httproute:shop"},
		{object: "ingress/shop", kind: "Ingress", name: "shop"},
	} {
		one := startWatch(t, "servedroute/"+tc.name)
		one.await(t, " "+tc.name+" edge Served Public")

		kube(t, "-n", "web", "annotate", tc.object, "nginx.ingress.kubernetes.io/allowlist-source-range=10.0.0.0/8")
		expectAs(t, "tenant", "wait --for=condition=Served --timeout=2m servedroute/"+tc.name, "condition met")
		restricted := " " + tc.name + " edge Served Restricted"
		expectAs(t, "tenant", "get servedroute/"+tc.name, restricted)
		all.await(t, restricted)
		one.await(t, restricted, "!grpcroute")

		eventually(t, "the informer has the edit of "+tc.object, settleTimeout, func(context.Context) error {
			v, err := lister.Get(tc.name)
			if err != nil {
				return err
			}

			isServed := meta.IsStatusConditionTrue(v.Status.Conditions, views.ConditionServed)
			if !isServed || v.Status.Kind != tc.kind || v.Status.Access != views.AccessRestricted {
				return fmt.Errorf("its status is %+v", v.Status)
			}
			return nil
		})
	}
}

// runningWatch has the output of "kubectl get --watch".
type runningWatch struct{ logBuffer }

// startWatch watches as the tenant until the test ends.
func startWatch(t *testing.T, target string) *runningWatch {
	w := &runningWatch{}
	cmd := owncluster.Command(t.Context(), "kubectl", "-n", "web", "--as=tenant", "get", target, "--watch")
	cmd.Stdout = w
	owncluster.Must(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() }) // always reports that kubectl was killed
	return w
}

func (w *runningWatch) await(t *testing.T, texts ...string) {
	t.Helper()
	eventually(t, "the watch prints the row", settleTimeout, func(context.Context) error {
		return checkTexts(strings.Join(strings.Fields(w.String()), " "), texts...)
	})
}

// checkRoutesWithoutCRD deletes the CRD of GRPCRoute, and installs it again.
func checkRoutesWithoutCRD(t *testing.T, crds string) {
	kube(t, "delete", "crd", "grpcroutes.gateway.networking.k8s.io")
	awaitField(t, "web", grpcView, ".status.state", "Removing")
	expectAs(t, "tenant", "get servedroutes", "httproute:shop edge Served", "!Warning")

	kube(t, "apply", "--server-side", "-f", crds)
	kube(t, "wait", "--for=condition=Established", "-f", crds)
	kube(t, "-n", "web", "apply", "-f", owncluster.TempFile(t, "routes.yaml", []byte(gatewayWithRoutes)))
	expectAs(t, "tenant", "wait --for=condition=Served --timeout=3m "+grpcView, "condition met")
}

// checkUnwatchedRoutes restarts the API server without its permission to read the Gateway API.
func checkUnwatchedRoutes(t *testing.T) {
	const warning = "Warning: " + views.UnwatchedWarning + " gatewayclasses, gateways, grpcroutes, httproutes, listenersets, tlsroutes,"
	kube(t, "delete", "clusterrolebinding", "holdfast-apiserver-gateway-api")
	kube(t, "-n", system, "rollout", "restart", "deployment/holdfast-apiserver")
	kube(t, "-n", system, "rollout", "status", "deployment/holdfast-apiserver", "--timeout=3m")

	awaitAs(t, "tenant", "get servedroutes", warning, "httproute:shop edge Served Restricted")
	t.Log(runAs(t.Context(), "tenant", "get servedroutes"))
	awaitField(t, "web", httpView, servedCondition, "Unknown")
	expectAs(t, "tenant", "get servedroutes --field-selector status.state=Pending", warning)
	expectAs(t, "tenant", "wait --for=condition=Served "+ingressView, "condition met", "!Warning")
}
