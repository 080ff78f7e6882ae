package main

import (
	"flag"
	"os"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

var update = flag.Bool("update", false, "rewrite golden files")

func TestHistory_FromFile(t *testing.T) {
	tests := []struct {
		name, golden string
		args         []string
	}{
		{"table", "table", nil},
		{"patch", "patch", []string{"web", "-p"}},
		{"JSON", "json", []string{"-o", "json"}},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			code, out, errOut := runPlugin(t, "", append([]string{"kubectl-retained", "history", "-f", testdataDir + "healthy.yaml"}, tc.args...)...)
			path := "testdata/history." + tc.golden + ".golden"
			if *update {
				if err := os.WriteFile(path, []byte(out), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			if diff := cmp.Diff(read(t, path), out); diff != "" || code != 0 {
				t.Errorf("exit code %d (-want +got):\n%s%s", code, diff, errOut)
			}
			for line := range strings.Lines(out) {
				if len(line) > 81 && strings.HasPrefix(line, "  ") && tc.golden != "json" {
					t.Errorf("a line has %d columns: %s", len(line)-1, line)
				}
			}
		})
	}
	if code, _, errOut := runPlugin(t, "", "kubectl-retained", "history", "none", "-f", testdataDir+"healthy.yaml"); code != exitError || !strings.Contains(errOut, `HAProxyTemplateConfig "none" not found`) {
		t.Errorf("an unknown template: exit code %d\n%s", code, errOut)
	}
}
