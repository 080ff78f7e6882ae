//go:build integration

package aggregation

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/holdfast-project/holdfast/manifests"
	"github.com/holdfast-project/holdfast/test/framework/effort"
)

func TestHelm_RollbackKeepsFieldOfLaterRelease(t *testing.T) {
	effort.Require(t, effort.Nightly)
	const template = "haproxytemplateconfig/edge"
	installServingFleet(t)
	defer uninstallServingFleet(t)
	helm(t, "upgrade", "holdfast", chartWithLaterField(t), "--namespace", system, noValidation, "--reset-then-reuse-values")
	kube(t, "-n", edge, "patch", template, "--type=merge", "-p", `{"spec": {"later": "kept"}}`)

	checkHelmFails(t, "spec.later", "rollback", "holdfast", "--namespace", system)
	awaitField(t, edge, template, ".spec.later", "kept")
	if err := checkResponse(t.Context(), edge, "shop.example", "shop says hello"); err != nil {
		t.Error(err)
	}

	kube(t, "-n", edge, "patch", template, "--type=merge", "-p", `{"spec": {"later": null}}`)
	kube(t, "-n", edge, "wait", template, "--for=condition=Ready", "--timeout=1m")
}

func TestHelm_UnwatchedIngressLosesItsAddress(t *testing.T) {
	effort.Require(t, effort.Nightly)
	const addresses = ".status.loadBalancer.ingress[*].ip"
	installServingFleet(t, "--set=spec.ingress.publish.addresses={192.0.2.1}")
	defer uninstallServingFleet(t)
	kube(t, "-n", edge, "create", "ingress", "outside", "--class=holdfast", "--rule=outside.example/*=missing:80")
	awaitField(t, edge, "ingress/outside", addresses, "192.0.2.1")

	helm(t, "upgrade", "holdfast", chart, "--namespace", system, noValidation, "--reset-then-reuse-values", "--set=spec.ingress.watch.namespaces={web}")
	awaitField(t, edge, "servedroute/outside", ".status.reason", "NamespaceNotWatched")
	awaitField(t, edge, "ingress/outside", addresses, "")
	awaitField(t, "web", "ingress/shop", addresses, "192.0.2.1")
}

// installServingFleet installs the chart and the demo's applications.
func installServingFleet(t *testing.T, flags ...string) {
	t.Helper()
	requireHelm(t)
	emptyCluster(t)
	kube(t, "apply", "-k", "../../../manifests/overlays/demo/web")
	helm(t, append([]string{"install", "holdfast", chart, "--namespace", system, "--create-namespace", "--wait", noValidation, smallFleet, noRedirect}, flags...)...)
	eventually(t, "the Ingress is served", settleTimeout, responds(edge, "shop.example", "shop says hello"))
}

func uninstallServingFleet(t *testing.T) {
	t.Helper()
	helm(t, "uninstall", "holdfast", "--namespace", system)
	kube(t, "delete", "--timeout=3m", "namespace", system, logNamespace, edge, "web")
	kube(t, "delete", "--ignore-not-found", "-k", "../../../manifests/base/crd")
}

// chartWithLaterField returns a copy of the chart whose template CRD has a higher revision, and the field spec.later.
func chartWithLaterField(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS(chart)); err != nil {
		t.Fatal(err)
	}

	const specField = "\n              "
	crd := strings.NewReplacer(
		`schema-revision: "`, `schema-revision: "1`,
		specField+"podSelector:", specField+"later: {type: string}"+specField+"podSelector:",
	).Replace(string(manifests.TemplateCRD))
	if err := os.WriteFile(filepath.Join(dir, "files/crds/haproxy-haptic.org_haproxytemplateconfigs.yaml"), []byte(crd), 0o600); err != nil {
		t.Fatal(err)
	}
	return dir
}

func awaitField(t *testing.T, namespace, object, path, want string) {
	t.Helper()
	eventually(t, fmt.Sprintf("%s of %s is %q", path, object, want), settleTimeout, func(ctx context.Context) error {
		got, err := tryKube(ctx, "-n", namespace, "get", object, "-o", "jsonpath={"+path+"}")
		if err == nil && got != want {
			return fmt.Errorf("it is %q", got)
		}
		return err
	})
}
