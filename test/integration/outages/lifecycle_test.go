//go:build integration

package outages

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

// helmClient is the path of a Helm binary.
type helmClient string

// run runs a Helm command in the release's namespace. It also works in cleanup functions.
func (h helmClient) run(t *testing.T, args ...string) {
	t.Helper()
	_, err := owncluster.Output(h.command(args...))
	must(t, err)
}

func (h helmClient) command(args ...string) *exec.Cmd {
	args = append(args, "--kube-context", *kubeContext, "--namespace", systemNamespace, "--wait", "--timeout", (2 * setupLimit).String())
	return exec.CommandContext(context.Background(), string(h), args...)
}

// uninstall removes the release and everything that it leaves behind, except the namespaces.
func (h helmClient) uninstall(t *testing.T) {
	t.Helper()
	h.run(t, "uninstall", "holdfast", "--ignore-not-found")
	kubectl(t, "", "delete", "--ignore-not-found", "-k", "../../../manifests/base/crd")
	for _, namespace := range []string{systemNamespace, fleetNamespace} {
		kubectl(t, "", "delete", "pods", "--all", "-n", namespace)
	}
}

// testLifecycle installs a release of its own with one Helm client, and takes it through manual
// changes, an upgrade and a rollback.
func (h helmClient) testLifecycle(t *testing.T, name string) {
	t.Helper()
	if h == "" || *nextChart == "" {
		t.Skip("needs -next-chart and this version of Helm; see hack/e2e/e2e.sh")
	}
	h.installForTest(t, *chart)
	newSuite(t).run(t, name, h.upgradeAndRollBack)
}

// installForTest installs a packaged chart, and uninstalls it when the test ends.
func (h helmClient) installForTest(t *testing.T, packaged string) {
	t.Helper()
	prepareNamespaces(t)
	h.uninstall(t) // an earlier run leaves its release in an existing cluster
	t.Cleanup(func() {
		if t.Failed() {
			logCluster(t)
		}
		h.uninstall(t)
	})
	h.run(t, append([]string{"install", "holdfast", packaged, "--set", shortStopDelays}, pullSecretFlags()...)...)
}

// An upgrade with --reuse-values and a rollback both complete with the images of their chart,
// although the proxies were scaled by hand and the namespace has lost its metadata.
func (h helmClient) upgradeAndRollBack(s *scenario) (repair func()) {
	s.serve(s.newSite(bystander, "shop"), s.newHTTPSSite(bystander, "secure"))
	identify := func() string {
		return kubectl(s.t, "", "get", "-n", fleetNamespace, "namespace/"+fleetNamespace, "haproxytemplateconfig/"+templateName, "secret/holdfast-fleet-ca",
			"-o", `jsonpath={range .items[*]}{.kind} {.metadata.uid} {.metadata.deletionTimestamp}{"\n"}{end}`)
	}
	installed := identify()
	s.awaitImagesOf(*chart)

	for _, step := range []struct {
		args  []string
		chart string
	}{
		{[]string{"upgrade", "holdfast", *nextChart, "--reuse-values"}, *nextChart},
		{[]string{"rollback", "holdfast"}, *chart},
	} {
		kubectl(s.t, "", "-n", fleetNamespace, "scale", "deployment", proxyDeployment, "--replicas", strconv.Itoa(proxyReplicas+1))
		s.awaitRolledOut(proxyDeployment)
		kubectl(s.t, restrictedNamespace(fleetNamespace), "replace", "-f", "-")
		s.underSlowRequests("", func() { h.run(s.t, step.args...) })
		s.awaitImagesOf(step.chart)
		s.awaitReplicas(proxyWorkload)
		if now := identify(); now != installed {
			s.t.Fatalf("helm %s deleted an object:\nbefore:\n%safter:\n%s", step.args[0], installed, now)
		}
	}
	return s.restoreTemplate
}

// The previous release is upgraded, rolled back and upgraded again, with the commands of docs/tasks/upgrade.md.
// Protected sites stay closed. After each command, the fleet deploys changes and has a usable checkpoint.
func upgradeFromPreviousRelease(s *scenario) (repair func()) {
	shop := s.newHTTPSSite(bystander, "shop")
	office := s.newSite(tenant, "office")
	office.annotations = map[string]string{"nginx.ingress.kubernetes.io/allowlist-source-range": "192.0.2.0/24"}
	office.deniedPath = "/"
	s.serve(shop, office)
	s.servePasswordSite("vault")
	s.awaitImagesOf(*oldChart)

	upgrade := []string{"upgrade", "holdfast", *chart, "--reset-then-reuse-values"}
	for i, step := range []struct {
		args  []string
		chart string
	}{
		{upgrade, *chart},
		{[]string{"rollback", "holdfast"}, *oldChart},
		{upgrade, *chart},
	} {
		s.underSlowRequests("", func() { builtHelm().run(s.t, step.args...) })
		s.awaitImagesOf(step.chart)
		s.serve(s.newSite(tenant, fmt.Sprint("new-", i)))
		s.renew(shop)
		s.rollOut(shop)
		s.awaitNormal("everything is normal after helm " + step.args[0])
		s.awaitRecoverable()
	}
	return func() {}
}

// An upgrade and a rollback of the release both succeed on a pinned fleet. They change the template and replace the
// controllers, but keep the pin, so the template's new rule denies no request.
func helmKeepsPin(s *scenario) (repair func()) {
	shop := s.newHTTPSSite(bystander, "shop")
	s.serve(shop)
	s.pause()
	for _, args := range [][]string{
		{
			"upgrade", "holdfast", *chart, "--reuse-values", "--set-string=controller.podAnnotations.outages=pinned",
			"--set-string=spec.ingress.requestRules=http-request deny",
		},
		{"rollback", "holdfast"},
	} {
		builtHelm().run(s.t, args...)
		s.expectPin(v1alpha1.PinCurrent)
		s.awaitPinned()
		s.rollOut(shop)
	}
	return func() {
		s.restoreTemplate()
		s.resume()
	}
}

// awaitImagesOf waits until every container of the release has an image that was built together
// with the packaged chart.
func (s *scenario) awaitImagesOf(packaged string) {
	s.t.Helper()
	digests, err := os.ReadFile(filepath.Join(filepath.Dir(packaged), "images", "digests.txt"))
	must(s.t, err)
	images := strings.Fields(string(digests))
	owncluster.Eventually(s.t, "all pods run the images of "+filepath.Base(packaged), setupLimit, func(ctx context.Context) error {
		var problems []error
		for _, namespace := range []string{systemNamespace, fleetNamespace} {
			pods, err := s.core.Pods(namespace).List(ctx, metav1.ListOptions{FieldSelector: "status.phase!=Succeeded"})
			if err != nil {
				return err
			}
			for _, pod := range pods.Items {
				if !owncluster.IsReady(&pod) {
					problems = append(problems, fmt.Errorf("%s is not Ready", pod.Name))
				}
				for _, c := range slices.Concat(pod.Spec.InitContainers, pod.Spec.Containers) {
					if !slices.Contains(images, c.Image) {
						problems = append(problems, fmt.Errorf("%s has the image %s", pod.Name, c.Image))
					}
				}
			}
		}
		return errors.Join(problems...)
	})
}
