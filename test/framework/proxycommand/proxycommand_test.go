package proxycommand

import (
	"os"
	"strings"
	"testing"
)

func TestWrap_MatchesTheManifest(t *testing.T) {
	manifest, err := os.ReadFile("../../../manifests/base/proxy/deployment.yaml")
	if err != nil {
		t.Fatal(err)
	}

	const indent = "        "
	lines := strings.ReplaceAll(strings.TrimSpace(script), "\n", "\n  "+indent)
	want := strings.Join([]string{"- /bin/sh", "- -c", "- |", "  " + lines, "- haproxy"}, "\n"+indent)
	if !strings.Contains(string(manifest), want) {
		t.Errorf("the manifest lacks the command\n%s%s", indent, want)
	}
}
