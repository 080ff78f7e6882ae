//go:build integration

package demo

import (
	"context"
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/holdfast-project/holdfast/test/docs"
	"github.com/holdfast-project/holdfast/test/framework/effort"
)

// TestInstall_IntoAnotherNamespace follows docs/tasks/install.md and docs/tasks/gateway-api.md with a namespace other than edge.
func TestInstall_IntoAnotherNamespace(t *testing.T) {
	effort.Require(t, effort.Nightly)
	const namespace = "ingress"
	onOwnCluster(t)
	dir := copyManifests(t)
	await := func(line string) {
		t.Helper()
		eventually(t, line, func(ctx context.Context) error { return tryDocumented(ctx, dir, line) })
	}
	follow := func(document, heading string) {
		t.Helper()
		for _, c := range documentedCommands(t, docs.UnderHeading(document, heading)) {
			await(strings.ReplaceAll(c.Text, "-n edge", "-n "+namespace))
		}
	}

	// 1. Install. Nothing fails, so nothing may log an error.
	runDocumented(t, dir, "sed -i 's/^namespace: edge/namespace: "+namespace+"/' manifests/components/fleet-namespace/kustomization.yaml")
	follow("install.md", "Install with kustomize")
	follow("install.md", "Check the installation")
	checkNoErrorsLogged(t, namespace)
	checkNoErrorsLogged(t, "holdfast-system")

	// 2. Serve an Ingress.
	kube(t, "apply", "-k", dir+"/manifests/overlays/demo/web")
	kube(t, "-n", web, "create", "ingress", "plain", "--class=holdfast", "--rule=plain.example/*=shop:80")
	await("kubectl -n web wait --for=condition=Served servedroute/plain")
	address := kube(t, "-n", namespace, "get", "pods", "-l", "app.kubernetes.io/name=holdfast-proxy", "-o", "jsonpath={.items[0].status.podIP}")
	eventually(t, "a request is served", func(ctx context.Context) error {
		_, err := fetch(ctx, pod{IP: address}, "plain.example")
		return err
	})

	// 3. Add the Gateway API. Only a controller with its permissions can accept the class.
	runDocumented(t, ".", `kubectl apply --server-side -f "$(go list -m -f '{{.Dir}}' sigs.k8s.io/gateway-api)/config/crd/standard"`)
	runDocumented(t, dir, "echo '- ../components/gateway-api' >> manifests/examples/kustomization.yaml")
	await("kubectl apply -k manifests/examples")
	await("kubectl wait gatewayclass/holdfast --for=condition=Accepted --timeout=2m")
	follow("upgrade.md", "Upgrade with kustomize")

	// 4. Make a flag name another namespace.
	runDocumented(t, dir, "kubectl kustomize manifests/overlays/full | sed s/--route-fleets=.*/--route-fleets=edge/ | "+
		"kubectl apply --server-side --field-manager=holdfast -f -")
	for _, scope := range []string{"-n " + namespace, "-A"} {
		eventually(t, "check "+scope+" reports the mismatch", func(ctx context.Context) error {
			err := tryDocumented(ctx, dir, "kubectl retained check "+scope)
			if !strings.Contains(fmt.Sprint(err), "--route-fleets: "+namespace+"; fix: ") {
				return fmt.Errorf("want a problem with --route-fleets, got: %w", err)
			}
			return nil
		})
	}
}

// errorLine matches klog's errors, and complaints about the Gateway API, which is off by default.
var errorLine = regexp.MustCompile(`(?m)^E\d{4} .*|^.*gateway.networking.k8s.io is forbidden.*`)

func checkNoErrorsLogged(t *testing.T, namespace string) {
	t.Helper()
	for name := range strings.FieldsSeq(kube(t, "-n", namespace, "get", "pods", "-o", "name")) {
		log := kube(t, "-n", namespace, "logs", "--all-containers", name)
		for _, line := range errorLine.FindAllString(log, -1) {
			t.Errorf("%s logged an error: %s", name, line)
		}
	}
}
