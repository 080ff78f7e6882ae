package main

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"k8s.io/cli-runtime/pkg/genericiooptions"
	"k8s.io/klog/v2"
)

const testdataDir = "../../internal/cli/commands/verify/testdata/"

// runPlugin runs the plugin in-process. args[0] is the program name.
func runPlugin(t *testing.T, stdin string, args ...string) (code int, out, errOut string) {
	t.Helper()
	var stdout, stderr bytes.Buffer
	streams := genericiooptions.IOStreams{In: strings.NewReader(stdin), Out: &stdout, ErrOut: &stderr}
	code = run(t.Context(), args, streams)
	// Reset the log level, which is global in klog.
	logging := flag.NewFlagSet("logging", flag.PanicOnError)
	klog.InitFlags(logging)
	if err := logging.Set("v", "0"); err != nil {
		t.Fatal(err)
	}
	return code, stdout.String(), stderr.String()
}

func read(t *testing.T, path string) string {
	t.Helper()
	raw, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(raw)
}

func TestExitCodes(t *testing.T) {
	t.Setenv("KUBECONFIG", filepath.Join(t.TempDir(), "none"))
	t.Setenv("KUBERNETES_SERVICE_HOST", "")
	healthy := read(t, testdataDir+"healthy.yaml")
	damaged := read(t, testdataDir+"damaged.yaml")
	_, afterTemplate, found := strings.Cut(healthy, "  kind: HAProxyTemplateConfig\n")
	if !found {
		t.Fatal("the test data has no template")
	}
	halfExport := "apiVersion: v1\nkind: List\nitems:\n" + afterTemplate[strings.Index(afterTemplate, "\n- apiVersion")+1:]
	tests := []struct {
		name, stdin string
		args        []string
		want        int
		wantText    string
	}{
		{name: "healthy input", stdin: healthy, args: []string{"verify", "-f", "-"}, want: 0},
		{name: "healthy input in two files", args: []string{"verify", "-f", testdataDir + "healthy.yaml", "--filename", testdataDir + "healthy.yaml"}, want: 0},
		{name: "damaged input", stdin: damaged, args: []string{"verify", "-f", "-"}, want: 1},
		{name: "damaged input with JSON output", stdin: damaged, args: []string{"verify", "-f", "-", "-o", "json"}, want: 1},
		{name: "incomplete input", stdin: halfExport, args: []string{"verify", "-f", "-"}, want: 2},
		{name: "empty input", stdin: "", args: []string{"verify", "-f", "-"}, want: 2},
		{name: "the wrong namespace", stdin: healthy, args: []string{"verify", "-f", "-", "-n", "other"}, want: 2},
		{name: "malformed input", stdin: "a: [", args: []string{"verify", "-f", "-"}, want: 3, wantText: "error: standard input is not valid YAML"},
		{name: "missing file", args: []string{"verify", "-f", "none.yaml"}, want: 3, wantText: "no such file"},
		{name: "conflicting copies of objects", args: []string{"verify", "-f", testdataDir + "healthy.yaml", "-f", testdataDir + "damaged.yaml"}, want: 3, wantText: "appears twice"},
		{name: "unreachable cluster", args: []string{"verify", "--request-timeout=1s", "--server=http://127.0.0.1:1"}, want: 3, wantText: "listing haproxycfgs"},
		{name: "an unknown flag", args: []string{"verify", "--none"}, want: 3, wantText: "See 'kubectl retained verify --help'"},
		{name: "an unexpected argument", args: []string{"verify", "a", "b"}, want: 3, wantText: "at most 1 arg"},
		{name: "an unknown command", args: []string{"frobnicate"}, want: 3, wantText: "unknown command"},
		{name: "an unknown format", stdin: healthy, args: []string{"verify", "-f", "-", "-o", "xml"}, want: 3, wantText: `"xml" is invalid: must be one of table, wide, json, yaml, name`},
		{name: "both -A and -n", stdin: healthy, args: []string{"verify", "-f", "-", "-A", "-n", "edge"}, want: 3, wantText: "cannot be used together"},
		{name: "log level that would leak keys", stdin: healthy, args: []string{"verify", "-f", "-", "-v=8"}, want: 3, wantText: "-v must be at most 7"},
		{name: "help", args: []string{"verify", "--help"}, want: 0},
		{name: "an unknown checkpoint", stdin: healthy, args: []string{"verify", "none", "-f", "-"}, want: 3, wantText: "none matches"},
		{name: "an empty --haproxy", args: []string{"verify", "--haproxy="}, want: 3, wantText: "must not be empty"},
		{name: "HAProxy's option alone", args: []string{"verify", "--allow-unsafe-directives"}, want: 3, wantText: "requires --haproxy"},
		{name: "no command", want: 0},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			code, out, errOut := runPlugin(t, tc.stdin, append([]string{"kubectl-retained"}, tc.args...)...)
			if code != tc.want {
				t.Errorf("exit code %d, want %d\n%s%s", code, tc.want, out, errOut)
			}
			if !strings.Contains(errOut, tc.wantText) {
				t.Errorf("standard error lacks %q:\n%s", tc.wantText, errOut)
			}
		})
	}
}

func TestUsage_FollowsProgramName(t *testing.T) {
	tests := []struct{ path, want string }{
		{path: "/usr/local/bin/kubectl-retained", want: "kubectl retained verify [CHECKPOINT] [-f FILE|DIR|-]... [flags]"},
		{path: `kubectl-retained.exe`, want: "kubectl retained verify [CHECKPOINT] [-f FILE|DIR|-]... [flags]"},
		{path: "./retained", want: "retained verify [CHECKPOINT] [-f FILE|DIR|-]... [flags]"},
	}
	for _, tc := range tests {
		_, out, _ := runPlugin(t, "", tc.path, "verify", "--help")
		_, usage, _ := strings.Cut(out, "Usage:\n  ")
		usage, _, _ = strings.Cut(usage, "\n")
		if diff := cmp.Diff(tc.want, usage); diff != "" {
			t.Errorf("%s (-want +got):\n%s", tc.path, diff)
		}
	}
}

func TestCompletion(t *testing.T) {
	sums := checkpointNames(t)
	server := startFakeCluster(t)
	tests := []struct {
		name string
		args []string
		want string
	}{
		{name: "commands", args: []string{"kubectl_complete-retained", "veri"}, want: "verify\tVerify checkpoints in a cluster or in files\n:4\n"},
		{name: "formats", args: []string{"kubectl_complete-retained", "verify", "-o", ""}, want: "table\nwide\njson\nyaml\nname\n:4\n"},
		{name: "files", args: []string{"kubectl_complete-retained", "verify", "-f", ""}, want: ":0\n"},
		{name: "a template of the cluster", args: []string{"kubectl_complete-retained", "history", "--server", server, "-n", "edge", ""}, want: "web\n:4\n"},
		{name: "a namespace with templates", args: []string{"kubectl_complete-retained", "status", "--server", server, "-n", ""}, want: "edge\n:4\n"},
		{name: "an unreachable cluster", args: []string{"kubectl_complete-retained", "config", "--server", "http://127.0.0.1:1", ""}, want: ":1\n"},
		{name: "no third checkpoint", args: []string{"kubectl_complete-retained", "diff", "-f", testdataDir + "healthy.yaml", sums[0], sums[1], ""}, want: ":4\n"},
		{name: "as a standalone program", args: []string{"retained", "__complete", "verify", "-o", "t"}, want: "table\nwide\njson\nyaml\nname\n:4\n"},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			code, out, _ := runPlugin(t, "", tc.args...)
			if diff := cmp.Diff(tc.want, out); diff != "" || code != 0 {
				t.Errorf("exit code %d (-want +got):\n%s", code, diff)
			}
		})
	}
	for _, shell := range []string{"bash", "zsh", "fish", "powershell"} {
		if code, out, _ := runPlugin(t, "", "kubectl-retained", "completion", shell); code != 0 || out == "" {
			t.Errorf("completion for %s: exit code %d, %d bytes", shell, code, len(out))
		}
	}
}

// Standard input can be a terminal or a pipe that blocks forever.
func TestSignal_InterruptsReadingStdin(t *testing.T) {
	if args := os.Getenv("PLUGIN_ARGS"); args != "" {
		os.Args = strings.Fields(args)
		main()
	}
	for _, command := range []string{"status", "verify --haproxy haproxy", "export a -o b"} {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		plugin := exec.CommandContext(ctx, os.Args[0], "-test.run="+t.Name())
		plugin.Env = append(os.Environ(), "PLUGIN_ARGS=kubectl-retained "+command+" -f -")
		in, err := plugin.StdinPipe()
		if err := errors.Join(err, plugin.Start()); err != nil {
			t.Fatal(err)
		}
		// Write more than the pipe buffer holds, so that the plugin is reading by the time this
		// returns.
		_, err = io.WriteString(in, strings.Repeat("# comment\n", 200_000))
		if err := errors.Join(err, plugin.Process.Signal(syscall.SIGTERM)); err != nil {
			t.Fatal(err)
		}
		if err := plugin.Wait(); plugin.ProcessState.Sys().(syscall.WaitStatus).Signal() != syscall.SIGTERM {
			t.Errorf("%s exited with %v, want it to be killed by SIGTERM", command, err)
		}
	}
}
