//go:build integration

package gitops

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/fluxcd/pkg/ssa/utils"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

const (
	root          = "../../../"
	waitLimit     = 3 * time.Minute
	pinAnnotation = "haproxy-haptic.org/pin"
	apiService    = "apiservice/v1alpha1.retained.haproxy-haptic.org"
)

func TestMain(m *testing.M) {
	os.Exit(owncluster.Cluster{Target: "test-integration SUITE=gitops"}.Main(m.Run))
}

// repository holds the objects that would be in Git.
type repository struct {
	flux    flux
	objects []*unstructured.Unstructured
	// template and binding are among the objects. The binding lets the controllers watch Ingresses.
	template, binding *unstructured.Unstructured
}

// TestGitOps follows one installation from its first sync to its removal. Each step builds on the previous one.
func TestGitOps(t *testing.T) {
	kube(t, "delete", "-k", root+"manifests/base/crd") // the first sync must also work without the CRDs
	examples := kustomize(t, "manifests/examples")
	r := repository{
		flux:     newFlux(t),
		objects:  append(kustomize(t, "manifests/overlays/full"), examples...),
		template: firstOfKind(t, examples, "HAProxyTemplateConfig"),
		binding:  firstOfKind(t, examples, "ClusterRoleBinding"),
	}
	if !t.Run("Install", r.testInstall) {
		return
	}
	t.Run("NoDrift", r.testNoDrift)
	t.Run("RejectedTemplate", r.testRejectedTemplate)
	t.Run("Pinned", r.testPinned)
	t.Run("Blocked", r.testBlocked)
	t.Run("Prune", r.testPrune)
}

func (r repository) testInstall(t *testing.T) {
	r.flux.apply(t, r.objects...)
	r.awaitHealth(t, "Progressing", "waiting for the controller")
	must(t, r.flux.wait(r.objects...))
	r.awaitHealth(t, "Healthy", "")
	kube(t, "wait", "--for=create", "--timeout="+waitLimit.String(), apiService)
	kube(t, "wait", "--for=condition=Available", "--timeout="+waitLimit.String(), apiService)
}

// testNoDrift checks that Flux does not undo what Holdfast has written, such as certificates and the API server's address.
func (r repository) testNoDrift(t *testing.T) {
	if changed := r.flux.apply(t, r.objects...); len(changed) > 0 {
		t.Errorf("a second sync changed %v", changed)
	}
}

func (r repository) testRejectedTemplate(t *testing.T) {
	r.syncRule(t, "timeout sever 60s")
	// The previous generation was Ready, which must not count for this one.
	if status, message := argoHealth(t, r.liveTemplate(t)); status == "Healthy" {
		t.Errorf("the invalid template is Healthy: %s", message)
	}
	r.awaitHealth(t, "Progressing", "sever")
	if err := r.flux.wait(r.template); err == nil || !strings.Contains(err.Error(), "stalled resources") {
		t.Errorf("waiting for the template returned %v, want an error about stalled resources", err)
	}
	r.awaitHealth(t, "Degraded", "sever")
}

// testPinned pauses the fleet, and syncs a repair of the rejected template.
func (r repository) testPinned(t *testing.T) {
	owncluster.Run(t, "kubectl-retained", "pause", "-n", "edge", "--yes")
	pin := r.liveTemplate(t).GetAnnotations()[pinAnnotation]
	if pin == "" {
		t.Fatal("pause set no pin")
	}
	kube(t, "annotate", "-n", "edge", "haproxytemplateconfig/edge", "manual=true")

	r.syncRule(t, "http-request set-header X-Repaired yes")
	must(t, r.flux.wait(r.objects...))
	annotations := r.liveTemplate(t).GetAnnotations()
	if annotations["manual"] != "" {
		t.Error("the sync kept a manual annotation, so this test cannot detect the loss of a pin")
	}
	if got := annotations[pinAnnotation]; got != pin {
		t.Errorf("the pin is %q after the sync, want %q", got, pin)
	}
	r.awaitHealth(t, "Healthy", "pinned")

	owncluster.Run(t, "kubectl-retained", "resume", "-n", "edge", "--yes")
	must(t, r.flux.wait(r.objects...))
	r.awaitHealth(t, "Healthy", "")
}

// testBlocked restarts the controllers without access to their inputs, so that nothing can be rendered.
func (r repository) testBlocked(t *testing.T) {
	r.flux.prune(t, r.binding)
	kube(t, "delete", "pods", "-n", "edge", "-l", "app.kubernetes.io/name=holdfast-controller")
	r.awaitHealth(t, "Progressing", "forbidden")
	brief := waitOptions
	brief.Timeout = 10 * time.Second
	if err := r.flux.manager.Wait([]*unstructured.Unstructured{r.template}, brief); err == nil || !strings.Contains(err.Error(), "InProgress") {
		t.Errorf("waiting for the template returned %v, want a timeout with the status InProgress", err)
	}

	r.flux.apply(t, r.objects...)
	r.awaitHealth(t, "Healthy", "")
	must(t, r.flux.wait(r.objects...))
}

// testPrune checks that the APIService, which is not in Git, neither remains nor blocks the deletion of a namespace.
// The checkpoints and the change log must remain.
func (r repository) testPrune(t *testing.T) {
	r.flux.prune(t, r.objects...)
	kube(t, "wait", "--for=delete", "--timeout="+waitLimit.String(), apiService)

	for namespace, resource := range map[string]string{"edge": "haproxycfgs", "holdfast-log": "secrets"} {
		if kube(t, "get", resource, "-n", namespace, "-o", "name") == "" {
			t.Errorf("pruning deleted the %s in namespace %s", resource, namespace)
		}
	}
}

// syncRule sets the template's requestRules to one line, and applies all objects.
func (r repository) syncRule(t *testing.T, rule string) {
	t.Helper()
	must(t, unstructured.SetNestedField(r.template.Object, rule, "spec", "ingress", "requestRules"))
	r.flux.apply(t, r.objects...)
}

func (r repository) liveTemplate(t *testing.T) *unstructured.Unstructured {
	t.Helper()
	live := &unstructured.Unstructured{}
	live.SetGroupVersionKind(r.template.GroupVersionKind())
	must(t, r.flux.manager.Client().Get(t.Context(), client.ObjectKeyFromObject(r.template), live))
	return live
}

// awaitHealth waits until Argo CD would show the template with the given status, and a message that contains text.
func (r repository) awaitHealth(t *testing.T, want, text string) {
	t.Helper()
	owncluster.Eventually(t, "the template is "+want, waitLimit, func(context.Context) error {
		status, message := argoHealth(t, r.liveTemplate(t))
		if status != want || !strings.Contains(message, text) {
			return fmt.Errorf("it is %s with the message %q, which should contain %q", status, message, text)
		}
		t.Log(message)
		return nil
	})
}

func kustomize(t *testing.T, dir string) []*unstructured.Unstructured {
	t.Helper()
	objects, err := utils.ReadObjects(strings.NewReader(kube(t, "kustomize", root+dir)))
	must(t, err)
	return objects
}

func firstOfKind(t *testing.T, objects []*unstructured.Unstructured, kind string) *unstructured.Unstructured {
	t.Helper()
	i := slices.IndexFunc(objects, func(o *unstructured.Unstructured) bool { return o.GetKind() == kind })
	if i < 0 {
		t.Fatalf("the manifests have no %s", kind)
	}
	return objects[i]
}

var (
	kube = owncluster.Kubectl
	must = owncluster.Must
)
