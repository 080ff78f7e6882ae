//go:build integration

package e2e

import (
	"bytes"
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/clientcmd"
)

const (
	waitTimeout  = 90 * time.Second
	pollInterval = 50 * time.Millisecond
)

// cluster is one development cluster under test.
type cluster struct {
	t      *testing.T
	binary string
	dir    string
	client kubernetes.Interface
}

func newCluster(t *testing.T) *cluster {
	t.Helper()
	binary := os.Getenv("DEVCLUSTER_BIN")
	if binary == "" {
		t.Skip("DEVCLUSTER_BIN is not set; point it to a built devcluster binary")
	}
	// The path of t.TempDir is too long for Unix sockets.
	base, err := os.MkdirTemp("", "dc")
	if err != nil {
		t.Fatal(err)
	}
	c := &cluster{t: t, binary: binary, dir: filepath.Join(base, "state")}
	t.Cleanup(func() {
		c.devcluster("down")
		_ = os.RemoveAll(base)
	})
	return c
}

// devcluster runs the binary and returns its combined output and exit code.
func (c *cluster) devcluster(args ...string) (string, int) {
	c.t.Helper()
	return c.run(nil, args...)
}

func (c *cluster) run(env []string, args ...string) (string, int) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 4*waitTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, c.binary, args...)
	cmd.Env = append(append(os.Environ(), "HOLDFAST_DEVCLUSTER="+c.dir), env...)
	var output bytes.Buffer
	cmd.Stdout = &output
	cmd.Stderr = &output
	_ = cmd.Run()
	if cmd.ProcessState == nil {
		c.t.Fatalf("%s could not be started", c.binary)
	}
	return output.String(), cmd.ProcessState.ExitCode()
}

// mustRun runs the binary and fails the test unless the exit code is 0.
func (c *cluster) mustRun(args ...string) string {
	c.t.Helper()
	output, code := c.devcluster(args...)
	if code != 0 {
		c.t.Fatalf("devcluster %s: exit code %d\n%s", strings.Join(args, " "), code, output)
	}
	return output
}

func (c *cluster) up() string {
	c.t.Helper()
	output := c.mustRun("up")
	config, err := clientcmd.BuildConfigFromFlags("", filepath.Join(c.dir, "kubeconfig"))
	if err != nil {
		c.t.Fatal(err)
	}
	c.client, err = kubernetes.NewForConfig(config)
	if err != nil {
		c.t.Fatal(err)
	}
	return output
}

// apply runs kubectl apply on a manifest.
func (c *cluster) apply(manifest string) {
	c.t.Helper()
	file := filepath.Join(c.t.TempDir(), "manifest.yaml")
	if err := os.WriteFile(file, []byte(manifest), 0o600); err != nil {
		c.t.Fatal(err)
	}
	c.mustRun("kubectl", "apply", "-f", file)
}

// fetch sends a GET request from inside the cluster's network and returns the response body or the
// error text.
func (c *cluster) fetch(url string) string {
	c.t.Helper()
	self, err := os.Executable()
	if err != nil {
		c.t.Fatal(err)
	}
	output, _ := c.run([]string{envFetch + "=" + url}, "exec", "--", self)
	return output
}

// eventually polls until the condition is true and returns the elapsed time.
func (c *cluster) eventually(t *testing.T, what string, holds func() bool) time.Duration {
	t.Helper()
	begin := time.Now()
	for !holds() {
		if time.Since(begin) > waitTimeout {
			t.Fatalf("timed out after %s waiting for %s", waitTimeout, what)
		}
		time.Sleep(pollInterval)
	}
	return time.Since(begin)
}

// leftovers returns the processes and mounts that refer to the state directory, and the directory
// itself if it still exists.
func (c *cluster) leftovers() []string {
	var found []string
	commands, _ := filepath.Glob("/proc/[0-9]*/cmdline")
	for _, file := range commands {
		text, err := os.ReadFile(file)
		line := strings.ReplaceAll(string(text), "\x00", " ")
		if err == nil && strings.Contains(line, c.dir) && !strings.Contains(file, "/self/") {
			found = append(found, "process "+line)
		}
	}
	mounts, _ := os.ReadFile("/proc/self/mountinfo")
	for line := range strings.Lines(string(mounts)) {
		if strings.Contains(line, c.dir) {
			found = append(found, "mount "+line)
		}
	}
	if _, err := os.Lstat(c.dir); err == nil {
		found = append(found, "directory "+c.dir)
	}
	return found
}
