package main

import (
	"encoding/base64"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/google/go-containerregistry/pkg/name"
)

// startRegistry starts a registry that requires a password, logs in, and returns a value for REGISTRY.
// It selects the stand-in base image, so that the test needs no other registry.
func startRegistry(t *testing.T) string {
	t.Helper()
	if os.Getenv("HOLDFAST_BIN") == "" {
		t.Skip("needs HOLDFAST_BIN with helm, and docker-registry: run make deps test-release")
	}
	dir := t.TempDir()
	server := exec.CommandContext(t.Context(), "../../e2e/registry.sh", dir)
	var stderr strings.Builder
	server.Stderr = &stderr
	if err := server.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = server.Wait() })
	t.Setenv("DOCKER_CONFIG", dir)
	t.Setenv("HAPROXY_IMAGE", "stand-in")
	for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); time.Sleep(50 * time.Millisecond) {
		if address, _ := os.ReadFile(filepath.Join(dir, "address")); len(address) > 0 {
			return strings.TrimSpace(string(address)) + "/test"
		}
	}
	_ = server.Process.Kill()
	_ = server.Wait()
	t.Fatalf("the registry did not start: %s", stderr.String())
	return ""
}

func TestPush_ChecksAccessBeforeBuilding(t *testing.T) {
	repository := startRegistry(t)
	host := filepath.Dir(repository)
	wrongPassword := base64.StdEncoding.EncodeToString([]byte("holdfast:wrong"))
	for name, tc := range map[string]struct{ target, config string }{
		"release without a login":       {"release", "{}"},
		"release with a wrong password": {"release", fmt.Sprintf(`{"auths": {%q: {"auth": %q}}}`, host, wrongPassword)},
		"images without a login":        {"images", "{}"},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			if err := os.WriteFile(filepath.Join(dir, "config.json"), []byte(tc.config), 0o600); err != nil {
				t.Fatal(err)
			}
			t.Setenv("DOCKER_CONFIG", dir)
			out, err := exec.CommandContext(t.Context(), "make", "-C", "../../..", tc.target, "REGISTRY="+repository, "UNRELEASED=1").CombinedOutput()
			if err == nil || !strings.Contains(string(out), "make registry-login REGISTRY="+host) {
				t.Errorf("make %s returned %v, want an error that says how to log in:\n%s", tc.target, err, out)
			}
			if strings.Contains(string(out), "build: ") || strings.Contains(string(out), "images: building") {
				t.Errorf("make %s built something before it failed:\n%s", tc.target, out)
			}
		})
	}
}

func TestImages_FailBeforeBuildingIfBaseIsMissing(t *testing.T) {
	requireNightly(t)
	repository := startRegistry(t)
	out, err := exec.CommandContext(t.Context(), "make", "-C", "../../..", "images", "HAPROXY_IMAGE="+repository+"/missing",
		"ARCHS="+runtime.GOARCH, "UNRELEASED=1").CombinedOutput()
	if err == nil || !strings.Contains(string(out), "set HAPROXY_IMAGE") {
		t.Errorf("make images returned %v, want an error that names the remedy:\n%s", err, out)
	}
	if strings.Contains(string(out), "building the binaries") {
		t.Errorf("make images built the binaries before it failed:\n%s", out)
	}
}

func TestPush_IsAllowedAfterLogin(t *testing.T) {
	repository := startRegistry(t)
	registry, err := name.NewRegistry(filepath.Dir(repository))
	if err != nil {
		t.Fatal(err)
	}
	authenticator, err := authn.DefaultKeychain.Resolve(registry)
	if err != nil {
		t.Fatal(err)
	}
	account, err := authenticator.Authorization()
	if err != nil {
		t.Fatal(err)
	}
	t.Setenv("DOCKER_CONFIG", filepath.Join(t.TempDir(), "new"))
	t.Setenv("REGISTRY_USERNAME", account.Username)
	t.Setenv("REGISTRY_PASSWORD", account.Password)
	run(t, repository, "../registry-login.sh")
	run(t, repository, "../check-push.sh", "charts/holdfast")
}
