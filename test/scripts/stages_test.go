package scripts

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"
)

// A CI system may show only the end of a log.
func TestStages_EndsWithTheFailedTests(t *testing.T) {
	// In the stand-in for make, every target except build-all has a failing test.
	const fakeMake = `#!/bin/sh
[ "$2" = build-all ] && exit
printf '%s\n' '--- FAIL: TestUpload (1.00s)' '    upload_test.go:7: used too much memory'
seq 1000
exit 2
`
	tests := []struct {
		name, failing string
		args          []string
	}{
		{name: "among the first targets", failing: "test-unit", args: []string{"build-all test-unit"}},
		{name: "in a lane, with visible output", failing: "test-unit", args: []string{"build-all", "test-unit"}},
		{name: "in a lane, with hidden output", failing: "outages,LEVEL=quick", args: []string{"build-all", "outages,LEVEL=quick"}},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			dir := writeFiles(t, fstest.MapFS{"hack/test/test.sh": script(t, "test/test.sh"), "make": {Data: []byte(fakeMake), Mode: 0o755}})
			cmd := exec.CommandContext(t.Context(), filepath.Join(dir, "hack/test/test.sh"), tc.args...)
			cmd.Env = []string{"PATH=" + dir + ":" + os.Getenv("PATH")}

			output, err := cmd.CombinedOutput()
			if err == nil {
				t.Error("the script succeeded")
			}

			want := "test: FAILED: " + tc.failing + "\n--- FAIL: TestUpload (1.00s)\n    upload_test.go:7: used too much memory\n"
			if _, ending, _ := strings.Cut(string(output), "test: ended after"); !strings.HasSuffix(ending, want) {
				t.Errorf("the output ends with %q, want %q", ending, want)
			}
		})
	}
}
