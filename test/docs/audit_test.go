package docs

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"
)

// TestAuditLogComponent_MountsPolicy checks that the audit-log component builds on top of an
// overlay, and that it mounts the policy at the path given in --audit-policy-file.
func TestAuditLogComponent_MountsPolicy(t *testing.T) {
	manifests, err := filepath.Abs("../../manifests")
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	if manifests, err = filepath.Rel(dir, manifests); err != nil {
		t.Fatal(err)
	}
	text := "resources: [" + manifests + "/overlays/audit-only]\ncomponents: [" + manifests + "/components/audit-log]\n"
	if err := os.WriteFile(filepath.Join(dir, "kustomization.yaml"), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	out, err := exec.CommandContext(t.Context(), kubectl(t), "kustomize", dir).CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	for _, want := range []string{
		`(?m)^  policy\.yaml: \|`, `- --audit-policy-file=/etc/holdfast/audit/policy\.yaml\n`, `- --audit-log-path=-\n`,
		`- mountPath: /etc/holdfast/audit\n +name: audit\n`, `- configMap:\n +name: holdfast-apiserver-audit-[a-z0-9]+\n +name: audit\n`,
	} {
		if !regexp.MustCompile(want).Match(out) {
			t.Errorf("the built overlay does not match %s", want)
		}
	}
}
