// Package owncluster runs the tests of a package in a dedicated development cluster. The test
// binary runs inside the cluster's network, so kube-apiserver, the pods and any servers that the
// tests start can reach each other.
//
// The cluster is deleted afterwards, even if the tests fail or are interrupted. No other cluster
// is used unless Cluster.Reuse is set. The tests can access the host's files, but no network
// outside the cluster.
//
// The package also has the helpers for pods, requests, metrics and conditions that all cluster tests and benchmarks share.
package owncluster

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
)

const (
	// BinVariable is the environment variable with the directory of the built binaries.
	BinVariable = "HOLDFAST_BIN"
	// stateVariable is the environment variable with the development cluster's state directory.
	stateVariable = "HOLDFAST_DEVCLUSTER"
	// insideVariable is set when the test binary runs inside the cluster's network.
	insideVariable = "HOLDFAST_INSIDE"
	// commandTimeout limits each devcluster command that starts, prepares or deletes the cluster.
	commandTimeout = 5 * time.Minute
)

// Cluster describes the cluster for a package's tests. Holdfast's CRDs are always installed.
type Cluster struct {
	// Target is the make target that builds and runs the tests. It appears in the error if
	// BinVariable is not set.
	Target string
	// Namespaces are created before the tests run.
	Namespaces []string
	// Reuse uses the running cluster that HOLDFAST_DEVCLUSTER names, if there is one, and does not
	// delete it.
	Reuse bool
}

// Main starts the cluster, calls run inside its network, and returns the exit code. Call it from
// TestMain.
func (c Cluster) Main(run func() int) int {
	flag.Parse()
	if os.Getenv(insideVariable) != "" {
		return run()
	}
	code, err := c.runInCluster()
	if err != nil {
		fmt.Fprintln(os.Stderr, "running tests in a dedicated cluster:", err)
		return max(code, 1)
	}
	return code
}

// Enter is for packages in which each test needs a new cluster, and replaces Main there. It runs the test again inside that
// cluster's network, where it returns true. In the outer run it returns false, and the test must then return.
func (c Cluster) Enter(t *testing.T) (isInside bool) {
	t.Helper()
	if os.Getenv(insideVariable) != "" {
		return true
	}

	t.Setenv(stateVariable, os.Getenv(stateVariable)) // restores the variable, which start sets
	pattern := "^" + t.Name() + "$"
	if _, subtests, found := strings.Cut(flag.Lookup("test.run").Value.String(), "/"); found {
		pattern += "/" + subtests
	}
	if code, err := c.runInCluster("-test.run=" + pattern); code != 0 || err != nil {
		t.Errorf("in a dedicated cluster: exit code %d, error %v", code, err)
	}
	return false
}

// Config returns the client configuration for the cluster, without client-side rate limiting. It
// works only in tests that Cluster.Main runs.
func Config(t testing.TB) *rest.Config {
	t.Helper()
	config, err := clientcmd.BuildConfigFromFlags("", os.Getenv("KUBECONFIG"))
	if err != nil {
		t.Fatal(err)
	}
	config.QPS = -1
	return config
}

// Binary returns the path of a built Holdfast or cluster binary.
func Binary(name string) string { return filepath.Join(os.Getenv(BinVariable), name) }

// runInCluster starts a cluster, runs this test binary again inside its network, and deletes the
// cluster. On SIGINT or SIGTERM, it stops the inner run and still deletes the cluster.
func (c Cluster) runInCluster(flags ...string) (code int, err error) {
	if os.Getenv(BinVariable) == "" {
		return 0, fmt.Errorf("%s is not set: run make %s", BinVariable, c.Target)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if !c.Reuse || os.Getenv(stateVariable) == "" || devcluster(ctx, "status") != nil {
		remove, problem := start(ctx)
		if problem != nil {
			return 0, problem
		}
		defer func() { err = errors.Join(err, remove()) }()
	}
	if err := c.prepare(ctx); err != nil {
		return 0, err
	}
	return reexecInside(ctx, flags)
}

// StartEmpty starts a cluster without Holdfast's CRDs, and deletes it when the test ends. The test stays outside the
// cluster's network, so it can use several clusters, one after another. It must not run in parallel.
func StartEmpty(t *testing.T) {
	t.Helper()
	t.Setenv(stateVariable, "") // restores the variable, which start sets
	remove, err := start(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := remove(); err != nil {
			t.Error(err)
		}
	})
}

// start starts a cluster in a new directory, which it stores in stateVariable. After an error, nothing is left to remove.
func start(ctx context.Context) (remove func() error, _ error) {
	// Keep the path short: it contains Unix sockets, whose path length is limited.
	dir, err := os.MkdirTemp("", "hfown")
	if err != nil {
		return nil, fmt.Errorf("creating the state directory: %w", err)
	}
	if err := os.Setenv(stateVariable, filepath.Join(dir, "c")); err != nil {
		return nil, errors.Join(err, os.Remove(dir))
	}
	remove = func() error { return errors.Join(devcluster(context.WithoutCancel(ctx), "down"), os.RemoveAll(dir)) }
	if err := devcluster(ctx, "up", "--bin", os.Getenv(BinVariable)); err != nil {
		return nil, errors.Join(err, remove())
	}
	return remove, nil
}

// prepare installs the CRDs and creates the namespaces.
func (c Cluster) prepare(ctx context.Context) error {
	crds, err := filepath.Abs("../../../manifests/base/crd")
	if err != nil {
		return err
	}
	steps := [][]string{
		{"kubectl", "apply", "--server-side", "-k", crds},
		{"kubectl", "wait", "--for=condition=Established", "--timeout=60s", "crd", "--all"},
		// In Kubernetes 1.37, deleting a CRD can hang for minutes if its objects were never listed.
		{"kubectl", "get", "-A", "haproxycfgs,haproxycrtlistfiles,haproxygeneralfiles,haproxymapfiles,haproxytemplateconfigs"},
	}
	for _, namespace := range c.Namespaces {
		steps = append(steps, []string{"kubectl", "create", "namespace", namespace})
	}
	for _, args := range steps {
		if err := devcluster(ctx, args...); err != nil {
			return err
		}
	}
	return nil
}

// reexecInside runs this test binary with the same arguments and more flags inside the cluster's network, and
// returns its exit code.
func reexecInside(ctx context.Context, flags []string) (int, error) {
	self, err := os.Executable()
	if err != nil {
		return 0, fmt.Errorf("finding the test binary: %w", err)
	}
	cmd := Command(ctx, "devcluster", slices.Concat([]string{"exec", "--", self}, os.Args[1:], flags)...)
	cmd.Env = append(os.Environ(), insideVariable+"=1")
	cmd.Stdout = os.Stdout
	cmd.Stderr = os.Stderr
	err = cmd.Run()
	var exit *exec.ExitError
	if errors.As(err, &exit) {
		return max(exit.ExitCode(), 1), nil
	}
	return 0, err
}

// devcluster runs a devcluster command. On failure, the error includes the command's output.
func devcluster(ctx context.Context, args ...string) error {
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	out, err := Command(ctx, "devcluster", args...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("devcluster %v: %w: %s", args, err, out)
	}
	return nil
}

// ThirdPartyCRDs returns the paths of the cert-manager and Prometheus Operator CRD manifests,
// whose kinds Holdfast's manifests use. The development cluster does not run their controllers.
func ThirdPartyCRDs(t *testing.T) []string {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(os.Getenv(BinVariable), "definitions", "*.yaml"))
	if err != nil || len(files) == 0 {
		t.Fatalf("no third-party CRDs found: run make definitions (%v)", err)
	}
	return files
}
