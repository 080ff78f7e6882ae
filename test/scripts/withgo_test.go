package scripts

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"
)

func TestWithGo_NeverUsesOlderGo(t *testing.T) {
	// The stand-in for go can get every version except go1.26.99.
	const fakeGo = `#!/bin/sh
if [ "$1" = env ]; then echo "$LOCAL"; else [ "$GOTOOLCHAIN" != go1.26.99 ]; fi
`
	dir := writeFiles(t, fstest.MapFS{"with-go.sh": script(t, "release/with-go.sh"), "go": {Data: []byte(fakeGo), Mode: 0o755}})

	for _, tc := range []struct {
		local, minimum, want string
		fails                bool
	}{
		{local: "go1.26.8", minimum: "go1.26.12", want: "go1.26.12"},
		{local: "go1.26rc1", minimum: "go1.26.12", want: "go1.26.12"},
		{local: "go1.26.12", minimum: "go1.26.12", want: "local"},
		{local: "go1.26.13 X:nodwarf5", minimum: "go1.26.12", want: "local"},
		{local: "go1.27.0", minimum: "go1.26.12", want: "local"},
		{local: "go1.26.8", minimum: "go1.26.99", want: "set RELEASE_GO=go1.26.8.", fails: true},
	} {
		cmd := exec.CommandContext(t.Context(), filepath.Join(dir, "with-go.sh"), tc.minimum, "printenv", "GOTOOLCHAIN")
		cmd.Env = []string{"PATH=" + dir + ":" + os.Getenv("PATH"), "LOCAL=" + tc.local, "GOTOOLCHAIN=local"}
		output, err := cmd.CombinedOutput()
		if (err != nil) != tc.fails || !strings.HasSuffix(string(output), tc.want+"\n") {
			t.Errorf("%+v: got %q, %v", tc, output, err)
		}
	}
}
