package logging

import (
	"encoding/json"
	"errors"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/spf13/cobra"
	"k8s.io/klog/v2"
)

// run runs a subcommand that logs at several levels and fails, and returns its standard error.
func run(t *testing.T, args ...string) string {
	t.Helper()
	t.Cleanup(klog.CaptureState().Restore)
	root := &cobra.Command{SilenceUsage: true}
	root.AddCommand(&cobra.Command{Use: "run", RunE: func(command *cobra.Command, _ []string) error {
		klog.FromContext(command.Context()).V(2).Info("Shown", "pod", "a")
		klog.FromContext(command.Context()).V(3).Info("Hidden")
		klog.Info("From a library")
		return errors.New("broken")
	}})
	AddFlags(root)
	var stderr strings.Builder
	root.SetErr(&stderr)
	root.SetArgs(append([]string{"run"}, args...))
	if err := root.ExecuteContext(t.Context()); err == nil {
		t.Fatal("the command succeeded")
	}
	return stderr.String()
}

func TestAddFlags_JSONCoversEveryLine(t *testing.T) {
	type entry struct{ Msg, Pod, Err string }
	var got []entry
	for line := range strings.Lines(run(t, "--logging-format=json", "-v=2")) {
		var e entry
		if err := json.Unmarshal([]byte(line), &e); err != nil {
			t.Fatalf("line %q: %v", line, err)
		}
		got = append(got, e)
	}
	want := []entry{{Msg: "Shown", Pod: "a"}, {Msg: "From a library"}, {Msg: "Command failed", Err: "broken"}}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("log entries (-want +got):\n%s", diff)
	}
}

func TestAddFlags_RejectsUnknownFormat(t *testing.T) {
	if got := run(t, "--logging-format=xml"); !strings.Contains(got, "expected text or json") {
		t.Errorf("standard error = %q, want the valid formats", got)
	}
}
