package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// TestSigning_ReleaseVerifiesOnlyWithItsKey runs the commands of docs/tasks/install.md and hack/release/sign.sh.
func TestSigning_ReleaseVerifiesOnlyWithItsKey(t *testing.T) {
	requireNightly(t)
	repository := startRegistry(t)
	key := filepath.Join(t.TempDir(), "cosign")
	otherKey := filepath.Join(t.TempDir(), "cosign")
	t.Setenv("COSIGN_PASSWORD", "test")
	t.Setenv("COSIGN_KEY", key+".key")
	run(t, repository, "cosign", "generate-key-pair", "--output-key-prefix", key)
	run(t, repository, "cosign", "generate-key-pair", "--output-key-prefix", otherKey)
	out := t.TempDir()
	run(t, repository, "../release.sh", "v0.0.1", out)

	verify := func(key string, args ...string) error {
		return exec.CommandContext(t.Context(), "cosign", append(args, "--key", key+".pub", "--insecure-ignore-tlog")...).Run()
	}
	for _, ref := range append(strings.Fields(read(t, out, "images/digests.txt")), repository+"/charts/holdfast:0.0.1") {
		if err := verify(key, "verify", ref); err != nil {
			t.Errorf("verifying %s: %v", ref, err)
		}
		if verify(otherKey, "verify", ref) == nil {
			t.Errorf("%s verifies with another key", ref)
		}
	}
	for _, name := range []string{"holdfast-0.0.1.tgz", "install-audit.yaml", "install-full.yaml", "install-ingress.yaml"} {
		file := filepath.Join(out, name)
		args := []string{"verify-blob", "--bundle", file + ".sigstore.json", file}
		if err := verify(key, args...); err != nil {
			t.Errorf("verifying %s: %v", name, err)
		}
		if err := os.WriteFile(file, []byte(read(t, out, name)+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
		if verify(key, args...) == nil {
			t.Errorf("%s verifies after it was modified", name)
		}
	}
}
