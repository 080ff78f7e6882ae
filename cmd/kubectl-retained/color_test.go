package main

import (
	"bytes"
	"os"
	"strings"
	"testing"

	"k8s.io/cli-runtime/pkg/genericiooptions"
)

// terminal opens the master side of a pseudo-terminal.
func terminal(t *testing.T) *os.File {
	t.Helper()
	master, err := os.OpenFile("/dev/ptmx", os.O_RDWR, 0)
	if err != nil {
		t.Skip("pseudo-terminals are unavailable: ", err)
	}
	t.Cleanup(func() { _ = master.Close() })
	return master
}

func TestFormatDiff_ColorModes(t *testing.T) {
	const diff = "--- a\n+++ b\n@@ -1 +1 @@\n-old\x1b[2J\n+new\n same\n"
	tests := []struct {
		name, choice, noColor string
		terminal              bool
		colored, raw          bool
	}{
		{name: "auto on a terminal", choice: "auto", terminal: true, colored: true},
		{name: "auto on a terminal with NO_COLOR", choice: "auto", noColor: "1", terminal: true},
		{name: "never on a terminal", choice: "never", terminal: true},
		{name: "auto on a pipe", choice: "auto", raw: true},
		{name: "always on a pipe", choice: "always", colored: true},
		{name: "always overrides NO_COLOR", choice: "always", noColor: "1", colored: true},
		{name: "never on a pipe", choice: "never", raw: true},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			t.Setenv("NO_COLOR", tc.noColor)
			t.Setenv("TERM", "xterm")
			c := colorMode(tc.choice)
			var got string
			if tc.terminal {
				got = c.formatDiff(diff, terminal(t))
			} else {
				got = c.formatDiff(diff, new(bytes.Buffer))
			}
			if colored := strings.Contains(got, "\x1b[32m+new\x1b[0m\n"); colored != tc.colored {
				t.Errorf("colored = %t, want %t:\n%q", colored, tc.colored, got)
			}
			if raw := got == diff; raw != tc.raw {
				t.Errorf("unchanged = %t, want %t:\n%q", raw, tc.raw, got)
			}
			if hasEscapes := strings.Contains(got, "\x1b[2J"); hasEscapes != tc.raw {
				t.Errorf("escape sequences must be kept in unchanged output and removed otherwise: %q", got)
			}
		})
	}
}

func TestColorFlag_RejectsInvalidValue(t *testing.T) {
	for _, command := range []string{"status", "history", "diff a b"} {
		streams, _, _, errOut := genericiooptions.NewTestIOStreams()
		code := run(t.Context(), strings.Fields("kubectl-retained "+command+" -f - --color=yes"), streams)
		if code != exitError || !strings.Contains(errOut.String(), "--color=yes is invalid: must be one of auto, always, never") {
			t.Errorf("%s: exit code %d, %s", command, code, errOut)
		}
	}
}
