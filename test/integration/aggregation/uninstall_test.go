//go:build integration

package aggregation

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-project/holdfast/test/docs"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

// runDocumented runs a kubectl command from the documentation verbatim, in the repository root.
func runDocumented(t *testing.T, line string) {
	t.Helper()
	args, isKubectl := strings.CutPrefix(line, "kubectl ")
	if !isKubectl {
		t.Fatalf("the documentation has a command other than kubectl: %s", line)
	}
	cmd := owncluster.Command(t.Context(), "kubectl", strings.Fields(args)...)
	cmd.Dir = "../../.."
	if _, err := owncluster.Output(cmd); err != nil {
		t.Error(err)
	}
}

// applyForTest applies the objects and deletes them when the test ends.
func applyForTest(t *testing.T, objects string) {
	t.Helper()
	pipeToKubectl(t.Context(), t, objects, "apply", "--server-side")
	t.Cleanup(func() {
		pipeToKubectl(context.Background(), t, objects, "delete", "--ignore-not-found", "--timeout=60s")
	})
}

// pipeToKubectl runs kubectl with the objects on its standard input.
func pipeToKubectl(ctx context.Context, t *testing.T, objects string, args ...string) {
	t.Helper()
	cmd := owncluster.Command(ctx, "kubectl", append(args, "-f", "-")...)
	cmd.Stdin = strings.NewReader(objects)
	if _, err := owncluster.Output(cmd); err != nil {
		t.Error(err)
	}
}

const overlay = "../../../manifests/overlays/audit-only"

// emptyCluster removes the APIService, namespaces and CRDs that the tests share.
func emptyCluster(t *testing.T) {
	t.Helper()
	const crds = "../../../manifests/base/crd"
	kube(t, "delete", "--ignore-not-found", "apiservice", apiService)
	// Other tests apply these files, and Helm refuses to install over their cluster-wide objects.
	kube(t, "delete", "--ignore-not-found", "-f", "../../../manifests/base/apiserver/rbac.yaml", "-f", "../../../manifests/base/apiserver/registration.yaml")
	kube(t, "delete", "--ignore-not-found", "namespace", system, edge)
	kube(t, "delete", "--ignore-not-found", "-k", crds)
	applyForTest(t, "apiVersion: v1\nkind: Namespace\nmetadata: {name: haptic}\n")
	// Restore the namespaces and CRDs for the other tests.
	t.Cleanup(func() {
		for _, args := range [][]string{
			{"create", "namespace", system}, {"create", "namespace", edge},
			{"apply", "--server-side", "-k", crds}, {"wait", "--for=condition=Established", "--timeout=60s", "crd", "--all"},
		} {
			if _, err := tryKube(context.Background(), args...); err != nil {
				t.Error(err)
			}
		}
	})
}

// listAllObjects returns the names of all objects in the cluster except events.
func listAllObjects(t *testing.T) []string {
	t.Helper()
	var names []string
	// Discovery lists deleted CRDs and APIServices for a moment longer.
	eventually(t, "all objects can be listed", settleTimeout, func(ctx context.Context) (err error) {
		names, err = tryListAllObjects(ctx)
		return err
	})
	return names
}

func tryListAllObjects(ctx context.Context) ([]string, error) {
	out, err := tryKube(ctx, "api-resources", "--verbs=list", "-o", "name")
	if err != nil {
		return nil, err
	}
	kinds := slices.DeleteFunc(strings.Fields(out), func(kind string) bool { return strings.HasPrefix(kind, "events") })
	out, err = tryKube(ctx, "get", "--ignore-not-found", "-A", "-o", "name", strings.Join(kinds, ","))
	return strings.Fields(out), err
}

// awaitNoLeftovers waits until the cluster has no object that is not in before.
func awaitNoLeftovers(t *testing.T, before []string) {
	t.Helper()
	eventually(t, "no object is left behind", settleTimeout, func(ctx context.Context) error {
		left, err := tryListAllObjects(ctx)
		left = slices.DeleteFunc(left, func(name string) bool { return slices.Contains(before, name) })
		if len(left) > 0 {
			err = errors.Join(err, fmt.Errorf("left behind: %s", strings.Join(left, ", ")))
		}
		return err
	})
}

// checkNamespaceDeletion creates and deletes a namespace, and returns how long the deletion took.
func checkNamespaceDeletion(t *testing.T) time.Duration {
	t.Helper()
	const last = "last"
	kube(t, "create", "namespace", last)
	kube(t, "delete", "--wait=false", "namespace", last)
	return eventually(t, "a new namespace can be deleted", settleTimeout, namespaceGone(t, last))
}

// TestUninstall_DocumentedCommandsLeaveNothing interrupts the installation at several points, and
// then installs and uninstalls with the documented commands. Every command must succeed,
// the APIService must be deleted first, and no object may be left behind.
//
// See kubernetes/kubernetes#60807.
func TestUninstall_DocumentedCommandsLeaveNothing(t *testing.T) {
	effort.Require(t, effort.Nightly)
	emptyCluster(t)
	before := listAllObjects(t)
	for writes := 1; killAtWrite(t, writes, "kubectl", "apply", "--server-side", "-k", overlay); writes += 3 {
		checkNoDeadAPIService(t)
	}
	for _, command := range docs.Find(t, docs.UnderHeading("audit-haptic.md", "Install audit mode with kustomize")) {
		runDocumented(t, command.Text)
	}
	commands := docs.Find(t, docs.UnderHeading("uninstall.md", "Uninstall audit mode"))
	if !strings.HasPrefix(commands[0].Text, "kubectl delete apiservice "+apiService) {
		t.Errorf("docs/tasks/uninstall.md does not delete the APIService first: %q", commands)
	}
	for _, command := range commands {
		runDocumented(t, command.Text)
	}
	awaitNoLeftovers(t, before)
	took := checkNamespaceDeletion(t)
	eventually(t, "the group is removed from discovery", settleTimeout, func(ctx context.Context) error {
		out, err := tryKube(ctx, "get", "--raw", "/apis")
		if err == nil && strings.Contains(out, group) {
			err = fmt.Errorf("/apis still lists the group")
		}
		return err
	})
	fmt.Printf("uninstall: a namespace was deleted in %.1f s\n", took.Seconds())
}

// TestReleaseManifests_NeverLeaveDeadAPIService applies and deletes a release's manifests one
// object at a time. At no point may an APIService exist without a server behind it, because that
// blocks namespace deletion in the whole cluster. Uninstalling must leave nothing behind.
func TestReleaseManifests_NeverLeaveDeadAPIService(t *testing.T) {
	effort.Require(t, effort.Nightly)
	files := t.TempDir()
	if _, err := owncluster.Output(exec.CommandContext(t.Context(), "../../../hack/release/install-files.sh", chart, files)); err != nil {
		t.Fatal(err)
	}
	emptyCluster(t)
	runCheck(t, 1, "not installed: ", "-A")
	before := listAllObjects(t)
	for _, mode := range []string{"audit", "full"} {
		t.Run(mode, func(t *testing.T) {
			file := filepath.Join(files, "install-"+mode+".yaml")
			checkInstallAndUninstall(t, file, mode == "audit")
			awaitNoLeftovers(t, before)
		})
	}
}

func checkInstallAndUninstall(t *testing.T, file string, withJob bool) {
	raw, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	objects := slices.DeleteFunc(strings.Split(string(raw), "\n---\n"), func(object string) bool { return !strings.Contains(object, "\nkind: ") })
	for _, object := range objects {
		pipeToKubectl(t.Context(), t, object, "apply", "--server-side")
		checkNoDeadAPIService(t)
	}
	runCheck(t, 0, "the aggregated API is installed, reachable, permitted and current", "-A", "--wait")
	runCheck(t, 1, "not permitted: ", "-n", "haptic", "--as=stranger")

	t.Run("the admission policy pins the APIService", checkAPIServicePinned)
	if withJob {
		t.Run("with cert-manager a Job creates the APIService", func(t *testing.T) {
			kube(t, "-n", system, "delete", "--cascade=foreground", "deployment", "holdfast-issuer")
			unregister(t)
			kube(t, "apply", "--server-side", "-f", "../../../manifests/components/cert-manager/apiserver/registration.yaml")
			eventually(t, "the group is available", settleTimeout, available(t, "True"))
			if from := kube(t, "get", "apiservice", apiService, "-o", `jsonpath={.metadata.annotations.cert-manager\.io/inject-ca-from}`); from != system+"/"+caSecret {
				t.Errorf("the APIService's inject-ca-from annotation is %q, want the CA certificate", from)
			}
			kube(t, "delete", "--ignore-not-found", "-f", "../../../manifests/components/cert-manager/apiserver/registration.yaml")
			kube(t, "apply", "--server-side", "-f", file)
			kube(t, "-n", system, "rollout", "status", "deployment/holdfast-issuer", "--timeout=60s")
		})
	}
	t.Run("an unregistered APIService is not recreated", func(t *testing.T) {
		unregister(t)
		for _, object := range objects {
			pipeToKubectl(t.Context(), t, object, "delete", "--ignore-not-found", "--wait=false")
			if out := kube(t, "get", "--ignore-not-found", "apiservice", apiService); out != "" {
				t.Fatalf("the APIService exists again after deleting\n%s", object)
			}
		}
		checkNamespaceDeletion(t)
		eventually(t, "the system namespace is gone", settleTimeout, namespaceGone(t, system))
		eventually(t, "the fleet's namespace is gone", settleTimeout, namespaceGone(t, edge))
		eventually(t, "the log's namespace is gone", settleTimeout, namespaceGone(t, logNamespace))
	})
	t.Run("deleting without unregistering also removes the APIService", func(t *testing.T) {
		began := time.Now()
		kube(t, "apply", "--server-side", "-f", file)
		eventually(t, "kubectl get retainedcheckpoints succeeds", settleTimeout, func(ctx context.Context) error {
			_, err := tryKube(ctx, "get", "retainedcheckpoints", "-A")
			return err
		})
		fmt.Printf("install: %s serves requests %.1f s after kubectl apply\n", filepath.Base(file), time.Since(began).Seconds())
		// A proxy may take a minute to drain. The file starts with the namespaces, so the namespace controller may
		// delete an object before kubectl does.
		kube(t, "delete", "--ignore-not-found", "--timeout=3m", "-f", file)
		checkNamespaceDeletion(t)
	})
}

// TestHelm_NeverLeavesDeadAPIService interrupts "helm install" and "helm uninstall" at several
// points. The chart must install in audit mode, never leave an APIService without a
// server, and uninstall completely.
func TestHelm_NeverLeavesDeadAPIService(t *testing.T) {
	effort.Require(t, effort.Nightly)
	requireHelm(t)
	emptyCluster(t)
	before := listAllObjects(t)
	install := []string{"install", "holdfast", chart, "--namespace", system, "--create-namespace", "--set=mode=audit"}
	uninstall := []string{"uninstall", "holdfast", "--namespace", system, "--ignore-not-found", "--timeout=2m"}
	for writes := 2; killAtWrite(t, writes, "helm", install...); writes += 8 {
		checkNoDeadAPIService(t)
		helm(t, uninstall...)
	}
	runCheck(t, 0, "the aggregated API is installed, reachable, permitted and current", "-A", "--wait")

	for writes := 1; killAtWrite(t, writes, "helm", uninstall...); writes += 4 {
		checkNoDeadAPIService(t)
	}
	checkNamespaceDeletion(t)
	kube(t, "-n", logNamespace, "get", "secret,podtemplate", "signing-key")
	kube(t, "delete", "--timeout=60s", "namespace", system, logNamespace)
	awaitNoLeftovers(t, before)
}

// checkAPIServicePinned checks that the issuer can change no field of the spec except caBundle.
func checkAPIServicePinned(t *testing.T) {
	patch := func(ctx context.Context, spec string) error {
		_, err := tryKube(ctx, "patch", "apiservice", apiService, "--as=system:serviceaccount:"+system+":holdfast-issuer",
			"--dry-run=server", "--type=merge", "-p", `{"spec":`+spec+`}`)
		return err
	}
	for _, spec := range []string{
		`{"groupPriorityMinimum":20000}`, `{"versionPriority":1000}`, `{"caBundle":null,"insecureSkipTLSVerify":true}`,
		`{"service":{"name":"other"}}`, `{"service":{"namespace":"other"}}`, `{"service":{"port":8443}}`, `{"caBundle":null,"service":null}`,
	} {
		// A new policy takes effect after about a second.
		eventually(t, spec+" is denied", settleTimeout, func(ctx context.Context) error {
			err := patch(ctx, spec)
			if err != nil && strings.Contains(err.Error(), "ValidatingAdmissionPolicy 'holdfast-apiservice'") {
				return nil
			}
			return errors.Join(errors.New("the policy did not deny the request"), err)
		})
	}
	if err := patch(t.Context(), `{"caBundle":"eA=="}`); err != nil {
		t.Errorf("changing the caBundle: %v", err)
	}
}

func requireHelm(t *testing.T) {
	t.Helper()
	if _, err := os.Stat(owncluster.Binary("helm")); err != nil {
		t.Skip("helm is not built; run make helm")
	}
}

func helm(t *testing.T, args ...string) string {
	t.Helper()
	return owncluster.Run(t, "helm", args...)
}

// unregister runs the command of the chart's pre-delete hook.
func unregister(t *testing.T) {
	t.Helper()
	owncluster.Run(t, "holdfast-issuer", "unregister", "--kubeconfig="+os.Getenv("KUBECONFIG"))
}

// checkNoDeadAPIService fails the test if the APIService exists while no API server replica is
// available.
func checkNoDeadAPIService(t *testing.T) {
	t.Helper()
	if kube(t, "get", "--ignore-not-found", "apiservice", apiService) == "" {
		return
	}
	if ready := kube(t, "-n", system, "get", "deployment", "holdfast-apiserver", "-o", "jsonpath={.status.availableReplicas}"); ready == "" {
		t.Error("the APIService exists, but no API server replica is available")
	}
}

// runCheck runs "kubectl retained check" and verifies its exit code and output.
func runCheck(t *testing.T, code int, wantOutput string, args ...string) {
	t.Helper()
	cmd := owncluster.Command(t.Context(), "kubectl-retained", append([]string{"check"}, args...)...)
	out, err := cmd.CombinedOutput()
	if cmd.ProcessState.ExitCode() != code || !strings.Contains(string(out), wantOutput) {
		t.Errorf("kubectl retained check %v: %v, want exit code %d and %q:\n%s", args, err, code, wantOutput, out)
	}
}
