package main

import (
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"k8s.io/cli-runtime/pkg/genericiooptions"

	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/clitest"
)

// The fallback gives the same verdicts, but needs more permissions and causes more load, so the
// user is told.
func TestStatus_WarnsWhenAggregatedAPIIsDown(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.Contains(r.URL.Path, views.GroupName) {
			http.Error(w, "service unavailable", http.StatusServiceUnavailable)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		_, _ = w.Write([]byte(`{"kind":"List","apiVersion":"v1","items":[]}`))
	}))
	t.Cleanup(server.Close)
	code, out, errOut := runPlugin(t, "", "kubectl-retained", "status", "-n", "edge", "--server", server.URL)
	if code != 2 || !strings.Contains(out, "No HAProxyTemplateConfig") || !strings.Contains(errOut, "the aggregated API is unavailable, so the stored objects were read") {
		t.Errorf("status: exit code %d\n%s%s", code, out, errOut)
	}
}

func TestExportCommand(t *testing.T) {
	dir := t.TempDir()
	healthy := testdataDir + "healthy.yaml"
	newest := checkpointNames(t)[1]
	directory := filepath.Join(dir, "checkpoint")
	archive := filepath.Join(dir, "checkpoint.tar")
	tests := []struct {
		name     string
		args     []string
		code     int
		wantText string
	}{
		{"to a directory", []string{"export", newest, "-f", healthy, "-o", directory, "--with-secrets"}, 0, "exported edge/" + newest + " to "},
		{"destination exists", []string{"export", newest, "-f", healthy, "-o", directory}, exitError, "refusing to overwrite"},
		{"verify the export", []string{"verify", "-f", directory}, 0, newest},
		{"to an archive", []string{"export", newest, "-f", healthy, "-o", archive}, 0, "omitted    "},
		{"no destination", []string{"export", newest, "-f", healthy}, exitError, "-o is required"},
		{"no such directory", []string{"export", newest, "-f", healthy, "-o", filepath.Join(dir, "none/x")}, exitError, "no such file"},
		{"no such checkpoint", []string{"export", "none", "-f", healthy, "-o", filepath.Join(dir, "y")}, exitError, "none matches"},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			code, out, errOut := runPlugin(t, "", append([]string{"kubectl-retained"}, tc.args...)...)
			if code != tc.code || !strings.Contains(out+errOut, tc.wantText) {
				t.Errorf("exit code %d, want %d, and %q in:\n%s%s", code, tc.code, tc.wantText, out, errOut)
			}
		})
	}
	entries, err := os.ReadDir(dir)
	if err != nil || len(entries) != 2 {
		t.Errorf("directory entries = %v, %v; want the two exports", entries, err)
	}
}

// Each command has its own examples and exit codes, and its help fits in 80 columns.
func TestHelp_HasExamplesAndExitCodes(t *testing.T) {
	code := 0
	var names []string
	for _, cmd := range newCommand("kubectl retained", genericiooptions.NewTestIOStreamsDiscard(), &code).Commands() {
		names = append(names, cmd.Name())
		if !strings.Contains(cmd.Example, "kubectl retained "+cmd.Name()) || len(cmd.Long) < 100 || !strings.Contains(cmd.Long, "\n  3  ") {
			t.Errorf("%s has help without examples or exit codes", cmd.Name())
		}
		if len(cmd.Aliases) > 0 {
			t.Errorf("%s has the aliases %v", cmd.Name(), cmd.Aliases)
		}
		_, help, _ := runPlugin(t, "", "kubectl-retained", cmd.Name(), "--help")
		for line := range strings.Lines(help) {
			if len(line) > 81 {
				t.Errorf("the help of %s has a line of %d columns: %s", cmd.Name(), len(line)-1, line)
			}
		}
	}
	want := []string{"check", "config", "diff", "expand", "export", "history", "pause", "preview", "public-key", "report", "resume", "rollback", "routes", "status", "verify", "version"}
	slices.Sort(names)
	if diff := cmp.Diff(want, names); diff != "" {
		t.Errorf("commands (-want +got):\n%s", diff)
	}
}

func TestCommands_DeclareConnectionFlagsAsPersistent(t *testing.T) {
	for _, cmd := range newCommand("kubectl retained", genericiooptions.NewTestIOStreamsDiscard(), new(int)).Commands() {
		if cmd.LocalNonPersistentFlags().Lookup("kubeconfig") != nil {
			t.Errorf("the help of %s lists --kubeconfig among the command's own flags", cmd.Name())
		}
	}
}

func TestHelp_ListsConnectionFlagsApart(t *testing.T) {
	_, help, _ := runPlugin(t, "", "kubectl-retained", "rollback", "--help")
	_, flags, _ := strings.Cut(help, "\nFlags:\n")
	own, connection, _ := strings.Cut(flags, "\nConnection flags")

	clitest.WantText(t, own, "--reason", "--namespace")
	clitest.WantText(t, connection, "--kubeconfig", "--as-group")
	if strings.Contains(own, "--kubeconfig") || strings.Contains(connection, "--reason") {
		t.Errorf("the flags are mixed:\n%s", flags)
	}
}

func TestVersion_IsThatOfTheModuleAfterGoInstall(t *testing.T) {
	readBuildInfo = func() (*debug.BuildInfo, bool) { return &debug.BuildInfo{Main: debug.Module{Version: "v0.2.1"}}, true }
	t.Cleanup(func() { readBuildInfo = debug.ReadBuildInfo })

	_, out, _ := runPlugin(t, "", "kubectl-retained", "version")
	if diff := cmp.Diff("kubectl retained version v0.2.1\n", out); diff != "" {
		t.Errorf("output (-want +got):\n%s", diff)
	}
}
