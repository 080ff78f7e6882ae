//go:build integration

package demo

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/holdfast-project/holdfast/test/framework/effort"
)

// controllerAccount is the controllers' user name in kube-apiserver.
const controllerAccount = "system:serviceaccount:" + fleet + ":holdfast-controller"

// conflictMessage is printed by kubectl once for each object that has a server-side apply
// conflict.
const conflictMessage = "Apply failed with "

// sharedCRDs are the CRD names that HAPTIC and Holdfast have in common.
var sharedCRDs = []string{
	"haproxycfgs.haproxy-haptic.org", "haproxycrtlistfiles.haproxy-haptic.org", "haproxygeneralfiles.haproxy-haptic.org",
	"haproxymapfiles.haproxy-haptic.org", "haproxytemplateconfigs.haproxy-haptic.org",
}

// TestFullOverlay_RefusesHAPTICCRDs applies the full overlay to a cluster with HAPTIC's CRDs. The
// CRDs must stay unchanged, and the controllers must exit with an explanation before they write
// anything. Once Holdfast's CRDs replace HAPTIC's, the same controllers must start.
func TestFullOverlay_RefusesHAPTICCRDs(t *testing.T) {
	effort.Require(t, effort.Nightly)
	onClusterWithHAPTIC(t, "apply", "--server-side")
	t.Run("server-side apply conflicts depend on the field manager", checkApplyConflicts)
	const overlay = "../../../manifests/overlays/full"
	objects := len(buildOverlay(t, overlay))
	out, err := tryKube(t.Context(), "apply", "--server-side", "--field-manager=holdfast", "-k", overlay)
	if err == nil || strings.Count(err.Error(), conflictMessage) != len(sharedCRDs) {
		t.Errorf("applying over HAPTIC's CRDs: %v, want %d conflicts", err, len(sharedCRDs))
	}
	if applied := strings.Count(out, "serverside-applied"); applied != objects-len(sharedCRDs) {
		t.Errorf("%d of the %d objects other than CRDs were applied:\n%s", applied, objects-len(sharedCRDs), out)
	}
	// Create a template, so that a controller that failed to refuse would write a Lease.
	kube(t, "create", "-n", fleet, "-f", "testdata/haptic/template.yaml")
	t.Run("the controllers exit with an explanation and write nothing", checkControllersRefuse)
	t.Run("the controllers start with Holdfast's CRDs", func(t *testing.T) {
		// List each kind before deleting its CRD. kube-apiserver initializes a custom resource's
		// storage on the first request, and the CRD deletion can get stuck if its own request is
		// the first.
		awaitCRDs(t, "crd")
		kube(t, "delete", "--timeout=60s", "-f", hapticCRDs)
		kube(t, "apply", "--server-side", "--field-manager=holdfast", "-k", overlay)
		awaitCRDs(t, "crd")
		kube(t, "create", "-n", fleet, "-f", "testdata/haptic/template.yaml")
		eventually(t, "a controller is the leader", func(ctx context.Context) error {
			_, err := tryKube(ctx, "-n", fleet, "get", "lease", fleet+"-leader")
			return err
		})
		kube(t, "-n", fleet, "rollout", "status", "deployment/holdfast-controller", "--timeout=60s")
	})
}

// checkApplyConflicts demonstrates the field manager behavior that docs/tasks/install.md warns about. It
// applies our CRDs only as a dry run. Afterwards both kubectl and Helm are field managers of
// HAPTIC's CRDs.
func checkApplyConflicts(t *testing.T) {
	replaces := func(what string, want bool, args ...string) {
		t.Helper()
		out, err := tryKube(t.Context(), append([]string{"apply", "--dry-run=server", "-k", "../../../manifests/base/crd"}, args...)...)
		if want && err != nil || !want && (err == nil || strings.Count(err.Error(), conflictMessage) != len(sharedCRDs)) {
			t.Errorf("%s: want replaced=%t, got error %v: %s", what, want, err, out)
		}
	}
	replaces("server-side apply with kubectl's field manager, over CRDs applied by kubectl", true, "--server-side")
	replaces("server-side apply as holdfast, over CRDs applied by kubectl", false, "--server-side", "--field-manager=holdfast")

	kube(t, "apply", "--server-side", "--field-manager=helm", "--force-conflicts", "-f", hapticCRDs)
	replaces("server-side apply over CRDs applied by Helm", false, "--server-side")
	replaces("server-side apply as holdfast, over CRDs applied by Helm", false, "--server-side", "--field-manager=holdfast")
	replaces("server-side apply with --force-conflicts", true, "--server-side", "--force-conflicts")
	replaces("client-side apply, which does not detect conflicts", true)
}

// checkControllersRefuse waits until both controllers have exited with an explanation, and checks
// that they wrote nothing.
func checkControllersRefuse(t *testing.T) {
	eventually(t, "both controllers have exited twice", func(ctx context.Context) error {
		out, err := tryKube(ctx, "-n", fleet, "get", "pods", "-l", "app.kubernetes.io/name=holdfast-controller", "-o",
			`jsonpath={range .items[*]}{.status.containerStatuses[0].restartCount} {.status.containerStatuses[0].lastState.terminated.exitCode}{"\n"}{end}`)
		if err != nil {
			return err
		}
		ended := 0
		for line := range strings.Lines(out) {
			restarts := 0
			code := 0
			if _, err := fmt.Sscan(line, &restarts, &code); err == nil && restarts >= 2 && code == 1 {
				ended++
			}
		}
		if ended != 2 {
			return fmt.Errorf("restarts and exit codes are %q", out)
		}
		return nil
	})
	wantExplanation := func(ctx context.Context, args ...string) error {
		output, err := tryKube(ctx, append([]string{"-n", fleet}, args...)...)
		var problems []error
		for _, want := range append([]string{"refused to start", "docs/tasks/upgrade.md", "docs/tasks/audit-haptic.md", "haproxytemplatelibraries.haproxy-haptic.org"}, sharedCRDs...) {
			if !strings.Contains(output, want) {
				problems = append(problems, fmt.Errorf("kubectl %s does not print %q: %s", strings.Join(args, " "), want, output))
			}
		}
		return errors.Join(append(problems, err)...)
	}
	eventually(t, "the log and the pod status give the explanation", func(ctx context.Context) error {
		return errors.Join(
			wantExplanation(ctx, "logs", "deployment/holdfast-controller"),
			wantExplanation(ctx, "describe", "pods", "-l", "app.kubernetes.io/name=holdfast-controller"))
	})
	ready := kube(t, "-n", fleet, "get", "deployment", "holdfast-controller", "-o", "jsonpath={.status.readyReplicas}")
	if ready != "" && ready != "0" {
		t.Errorf("%s controllers are ready, want none", ready)
	}
	if leases := kube(t, "-n", fleet, "get", "leases", "-o", "name"); leases != "" {
		t.Errorf("unexpected Leases: %s", leases)
	}
	wantWrites(t, controllerAccount)
	wantWrites(t, "system:serviceaccount:"+fleet+":holdfast-recovery")
}
