//go:build integration

package demo

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"
)

const (
	// hapticNamespace is where the audit-only overlay expects HAPTIC.
	hapticNamespace = "haptic"
	// clusterTimeout limits starting a cluster and stopping it.
	clusterTimeout = 2 * time.Minute
)

// hapticCRDs is a file of CRDs that are modeled on HAPTIC's.
const hapticCRDs = "testdata/haptic/definitions.yaml"

// onClusterWithHAPTIC runs the test on its own cluster, with HAPTIC's CRDs installed. kubectlArgs
// is the kubectl command that installs them.
func onClusterWithHAPTIC(t *testing.T, kubectlArgs ...string) {
	t.Helper()
	onOwnCluster(t)
	kube(t, append(kubectlArgs, "-f", hapticCRDs)...)
	awaitCRDs(t, "crd")
}

// onOwnCluster runs the test on its own empty cluster.
func onOwnCluster(t *testing.T) {
	t.Helper()
	dir, err := os.MkdirTemp("", "holdfast-it-")
	if err != nil {
		t.Fatal(err)
	}
	state := filepath.Join(dir, "c")
	t.Setenv("HOLDFAST_DEVCLUSTER", state)
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), clusterTimeout)
		defer cancel()
		out, err := cluster(ctx, "down").CombinedOutput()
		if err = errors.Join(err, os.RemoveAll(dir), awaitNoLeftovers(state)); err != nil {
			t.Errorf("stopping the cluster: %v: %s", err, out)
		}
	})
	ctx, cancel := context.WithTimeout(t.Context(), clusterTimeout)
	defer cancel()
	if out, err := cluster(ctx, "up", "--bin", os.Getenv("HOLDFAST_BIN")).CombinedOutput(); err != nil {
		t.Fatalf("starting a cluster: %v: %s", err, out)
	}
}

// writeKustomization writes a kustomization to a temporary directory and returns the directory.
// resources and components are relative to manifests/.
func writeKustomization(t *testing.T, resources, components []string) string {
	t.Helper()
	dir := t.TempDir()
	manifests, err := filepath.Abs("../../../manifests")
	if err != nil {
		t.Fatal(err)
	}
	relative, err := filepath.Rel(dir, manifests)
	if err != nil {
		t.Fatal(err)
	}
	text := "apiVersion: kustomize.config.k8s.io/v1beta1\nkind: Kustomization\n"
	for key, names := range map[string][]string{"resources": resources, "components": components} {
		for i, name := range names {
			if i == 0 {
				text += key + ":\n"
			}
			text += "- " + filepath.Join(relative, name) + "\n"
		}
	}
	if err := os.WriteFile(filepath.Join(dir, "kustomization.yaml"), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return dir
}
