package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/v1/remote"
)

// TestDemo_InstallsIntoExistingCluster checks that `make demo CONTEXT=...` shows a checkpoint,
// runs the pushed images, and that demo-down removes everything.
func TestDemo_InstallsIntoExistingCluster(t *testing.T) {
	requireNightly(t)
	bin := os.Getenv("HOLDFAST_BIN")
	if bin == "" {
		t.Skip("needs HOLDFAST_BIN: run make test-release")
	}
	repository := startRegistry(t)
	state := filepath.Join(t.TempDir(), "c")
	t.Setenv("HOLDFAST_DEVCLUSTER", state)
	t.Setenv("KUBECONFIG", filepath.Join(state, "kubeconfig"))
	t.Setenv("PATH", bin+":"+os.Getenv("PATH"))
	defer run(t, repository, "devcluster", "down")
	run(t, repository, "devcluster", "up", "--bin", bin)
	// The controller manager is still filling the namespaces of a new cluster.
	for _, namespace := range []string{"default", "kube-node-lease", "kube-public", "kube-system"} {
		for _, object := range []string{"serviceaccount/default", "configmap/kube-root-ca.crt"} {
			run(t, repository, "kubectl", "-n", namespace, "wait", "--for=create", "--timeout=1m", object)
		}
	}
	before, err := objects(t.Context())
	if err != nil {
		t.Fatal(err)
	}

	const shown = " Recoverable "
	if out := run(t, repository, "make", "-C", "../../..", "demo", "CONTEXT=devcluster"); !strings.Contains(out, shown) {
		t.Errorf("the demo shows no checkpoint:\n%s", out)
	}
	pods := run(t, repository, "kubectl", "get", "pods", "-A", "-o", "jsonpath={..containers[*].image} {..initContainers[*].image}")
	images := slices.Compact(slices.Sorted(slices.Values(strings.Fields(pods))))
	if len(images) != 5 {
		t.Errorf("pods run %d images, expected 5: %q", len(images), images)
	}
	for _, image := range images {
		ref, err := name.NewDigest(image)
		if err != nil {
			t.Error(err)
			continue
		}
		if _, err := remote.Head(ref, loggedIn); err != nil {
			t.Errorf("the cluster could not pull %s: %v", image, err)
		}
	}

	run(t, repository, "make", "-C", "../../..", "demo-down", "CONTEXT=devcluster")
	// Discovery lists the API groups of deleted CRDs for a moment longer.
	after, err := objects(t.Context())
	for deadline := time.Now().Add(2 * time.Minute); (err != nil || after != before) && time.Now().Before(deadline); {
		time.Sleep(time.Second)
		after, err = objects(t.Context())
	}
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(strings.Split(before, "\n"), strings.Split(after, "\n")); diff != "" {
		t.Errorf("the demo left objects behind (-before +after):\n%s", diff)
	}
}

// objects returns the names of all objects in the cluster except events.
func objects(ctx context.Context) (string, error) {
	kubectl := func(args ...string) (string, error) {
		var stderr strings.Builder
		cmd := exec.CommandContext(ctx, "kubectl", args...)
		cmd.Stderr = &stderr
		out, err := cmd.Output()
		if err != nil {
			return "", fmt.Errorf("kubectl %s: %w: %s", args[0], err, stderr.String())
		}
		return string(out), nil
	}
	resources, err := kubectl("api-resources", "--verbs=list", "-o", "name")
	if err != nil {
		return "", err
	}
	kinds := slices.DeleteFunc(strings.Fields(resources), func(kind string) bool { return strings.HasPrefix(kind, "events") })
	return kubectl("get", "--ignore-not-found", "-A", "-o", "name", strings.Join(kinds, ","))
}
