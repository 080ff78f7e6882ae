package owncluster

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-project/holdfast/test/framework/polling"
)

// Poll is polling.Pace.Until at a pace that suits checks against a cluster.
func Poll(ctx context.Context, what string, limit time.Duration, check func(ctx context.Context) error) error {
	return polling.Pace{Delay: 50 * time.Millisecond, MaxDelay: time.Second}.Until(ctx, what, limit, check)
}

// Eventually is like Poll but fails the test on timeout. It logs and returns the elapsed time.
func Eventually(t testing.TB, what string, limit time.Duration, check func(ctx context.Context) error) time.Duration {
	t.Helper()
	began := time.Now()
	if err := Poll(t.Context(), what, limit, check); err != nil {
		t.Fatal(err)
	}
	took := time.Since(began)
	t.Logf("%s: after %.1f s", what, took.Seconds())
	return took
}

// Output runs a command and returns its standard output. On failure, the error includes its
// standard error.
func Output(cmd *exec.Cmd) (string, error) {
	var stdout, stderr bytes.Buffer
	cmd.Stdout = &stdout
	cmd.Stderr = &stderr
	if err := cmd.Run(); err != nil {
		return stdout.String(), fmt.Errorf("%s: %w: %s", strings.Join(cmd.Args, " "), err, stderr.String())
	}
	return stdout.String(), nil
}

// Command returns the command that runs a built binary, such as kubectl or helm.
func Command(ctx context.Context, binary string, args ...string) *exec.Cmd {
	return exec.CommandContext(ctx, Binary(binary), args...)
}

// Run runs a built binary and returns its standard output, or fails the test. It also works in
// cleanup functions.
func Run(t testing.TB, binary string, args ...string) string {
	t.Helper()
	out, err := Output(Command(context.Background(), binary, args...))
	Must(t, err)
	return out
}

// Kubectl runs kubectl against the test cluster, with the same results as Run. The package's TestMain must call Cluster.Main.
func Kubectl(t testing.TB, args ...string) string {
	t.Helper()
	return Run(t, "kubectl", args...)
}

// Must ends the test with a failure if err is not nil.
func Must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// TempFile writes a file into a new temporary directory of the test, and returns its path.
func TempFile(t testing.TB, name string, content []byte) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	Must(t, os.WriteFile(path, content, 0o600))
	return path
}
