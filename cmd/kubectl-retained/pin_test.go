package main

import (
	"strings"
	"testing"
)

func TestPinCommands_RefuseWithoutTerminal(t *testing.T) {
	server := startFakeCluster(t)
	for _, command := range []string{"pause", "rollback " + checkpointNames(t)[0], "rollback --yes"} {
		code, out, errOut := runPlugin(t, "y\n", strings.Fields("kubectl-retained "+command+" -n edge --server "+server)...)
		if code != exitError || !strings.Contains(errOut, "--yes") {
			t.Errorf("%s: exit code %d\n%s%s", command, code, out, errOut)
		}
	}
}
