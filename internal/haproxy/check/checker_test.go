package check

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
	"github.com/holdfast-project/holdfast/test/framework/polling"
	"github.com/holdfast-project/holdfast/test/framework/requires"
)

const listener = "global\n  default-path config\ndefaults\n  mode http\n  timeout connect 1s\n  timeout client 1s\n  timeout server 1s\n" +
	"frontend f\n  bind \"${POD_IP}:8080\"\n"

func output(configuration string, files ...checkpoint.Artifact) *checkpoint.Output {
	return &checkpoint.Output{Configuration: []byte(configuration), Plan: &plan.Plan{ID: "0123456789abcdef"}, Artifacts: files}
}

func file(path, content string) checkpoint.Artifact {
	return checkpoint.Artifact{Descriptor: checkpoint.Descriptor{RuntimePath: path}, Content: []byte(content)}
}

var checks = []struct {
	name    string
	output  *checkpoint.Output
	want    Validity
	message string
	file    string
	line    int
	// version, if set, is the prefix of the HAProxy versions that this case applies to.
	version string
}{
	{
		name:   "a listener with its files under relative paths is valid",
		output: output(listener+"  errorfile 503 files/503.http\n", file("files/503.http", "HTTP/1.1 503 No\r\n\r\nno\n")),
		want:   Valid,
	},
	{
		name:    "a relative path that is resolved after parsing is refused, as in a pod",
		version: "2.",
		output: output(listener+"  use_backend %[req.hdr(host),lower,map(maps/hosts.map,b)]\nbackend b\n  server s 127.0.0.1:1\n",
			file("maps/hosts.map", "a b\n")),
		want: Refused,
		message: "Parsing [haproxy.cfg:10]: failed to parse use_backend rule '%[req.hdr(host),lower,map(maps/hosts.map,b)]' : " +
			"failed to parse sample expression <req.hdr(host),lower,map(maps/hosts.map,b)]> : " +
			"invalid args in converter 'map' : failed to open pattern file <maps/hosts.map>.",
		file: plan.ConfigPath,
		line: 10,
	},
	{
		name:    "a missing file is refused and the message omits the temporary directory",
		output:  output(listener + "  errorfile 503 files/503.http\n"),
		want:    Refused,
		message: "parsing [haproxy.cfg:10] : errorfile : error opening file 'files/503.http'.",
		file:    plan.ConfigPath,
		line:    10,
	},
	{
		name:    "nbproc is refused",
		output:  output("global\n  default-path config\n  nbproc 2\n"),
		want:    Refused,
		message: "parsing [haproxy.cfg:3] : nbproc is not supported any more since HAProxy 2.5. Threads will automatically be used on multi-processor machines if available.",
		file:    plan.ConfigPath,
		line:    3,
	},
	{
		name:    "a configuration without listeners (exit code 2) is refused",
		output:  output("global\n  default-path config\n"),
		want:    Refused,
		message: "Configuration file has no error but will not start (no listener) => exit(2).",
	},
	{
		name: "an invalid map row is reported with file and line",
		output: output(listener+"  http-request set-var(txn.n) path,map_str_int(maps/n.map)\n",
			file("maps/n.map", "a 1\nb one\n")),
		want: Refused,
		message: "parsing [haproxy.cfg:10] : error detected in frontend 'f' while parsing 'http-request set-var(txn.n)' rule : " +
			"invalid args in converter 'map_str_int' : unable to parse 'one' at line 2 of file 'maps/n.map'.",
		file: "maps/n.map",
		line: 2,
	},
	{
		name:   "an unresolvable host name is valid because of -dr",
		output: output(listener + "backend b\n  server s name.invalid:80\n"),
		want:   Valid,
	},
	{
		name:    "a path outside the directory is not written",
		output:  output(listener, file("../x", "")),
		want:    Unknown,
		message: `writing the configuration to the temporary directory: path "../x" is outside the configuration directory`,
	},
}

func TestCheck(t *testing.T) {
	for _, tc := range checks {
		t.Run(tc.name, func(t *testing.T) {
			dir := t.TempDir()
			got, err := New(requires.HAProxy(t), dir).Check(t.Context(), tc.output, NewOutput)
			if err != nil {
				t.Fatal(err)
			}
			if !strings.HasPrefix(got.Version, tc.version) {
				t.Skipf("this case does not apply to HAProxy %s", got.Version)
			}
			want := Validation{Outcome: tc.want, Message: tc.message, File: tc.file, Line: tc.line}
			got.Version = ""
			got.Warnings = nil
			if diff := cmp.Diff(want, got); diff != "" {
				t.Errorf("Check() (-want +got):\n%s", diff)
			}
			if left, _ := os.ReadDir(dir); len(left) > 0 {
				t.Errorf("Check() left %v behind", left)
			}
		})
	}
}

func TestCheck_CachesVerdicts(t *testing.T) {
	checker := New(requires.HAProxy(t), "")
	for i, want := range []bool{false, true} {
		got, err := checker.Check(t.Context(), output(listener), NewOutput)
		if err != nil {
			t.Fatal(err)
		}
		if got.Cached != want || got.Outcome != Valid {
			t.Errorf("check %d: got %+v, want valid with cached %t", i, got, want)
		}
	}
	got, err := checker.Check(t.Context(), output(listener+"\n"), NewOutput)
	if err != nil {
		t.Fatal(err)
	}
	if got.Cached {
		t.Errorf("a different output got a cached verdict")
	}
	for i := range maxCachedVerdicts {
		checker.cache.Add(i, Validation{})
	}
	if got, err := checker.Check(t.Context(), output(listener), NewOutput); err != nil || got.Cached || checker.cache.Len() != maxCachedVerdicts {
		t.Errorf("after %d other verdicts: got %+v, %v with %d cache entries, want an uncached verdict", maxCachedVerdicts, got, err, checker.cache.Len())
	}
}

// fakeHAProxy writes a shell script that prints a version for -v and otherwise runs body.
func fakeHAProxy(t *testing.T, body string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "haproxy")
	text := "#!/bin/sh\nif [ \"$1\" = -v ]; then echo HAProxy version 9.9; exit 0; fi\n" + body + "\n"
	if err := os.WriteFile(path, []byte(text), 0o700); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestCheck_KillsProcessGroupOnTimeout(t *testing.T) {
	child := filepath.Join(t.TempDir(), "pid")
	checker := New(fakeHAProxy(t, "/bin/sleep 60 & echo $! > "+child+"; wait"), "")
	checker.timeout = 2 * time.Second
	got, err := checker.Check(t.Context(), output(listener), NewOutput)
	if err != nil {
		t.Fatal(err)
	}
	if got.Outcome != Unknown || !strings.Contains(got.Message, errTimeout.Error()) {
		t.Errorf("Check() = %v, want unknown after %v", got, errTimeout)
	}
	raw, err := os.ReadFile(child)
	if err != nil {
		t.Fatal(err)
	}
	pid, err := strconv.Atoi(strings.TrimSpace(string(raw)))
	if err != nil {
		t.Fatal(err)
	}
	polling.Fast.True(t, fmt.Sprintf("waiting for process %d to end with the check", pid), 5*time.Second, func() bool { return !isRunning(pid) })
}

func TestCheck_NewOutputPreemptsRehearsal(t *testing.T) {
	begun := filepath.Join(t.TempDir(), "begun")
	checker := New(fakeHAProxy(t, "/bin/mkdir "+begun+" && exec /bin/sleep 60; exit 0"), "")
	ended := make(chan error)
	go func() {
		_, err := checker.Check(t.Context(), output(listener), Rehearsal)
		ended <- err
	}()
	await(t, "the rehearsal to start", func() bool { _, err := os.Stat(begun); return err == nil })
	started := time.Now()
	got, err := checker.Check(t.Context(), output(listener+"# new"), NewOutput)
	if err != nil || got.Outcome != Valid || time.Since(started) > 10*time.Second {
		t.Errorf("Check() = %v, %v after %v, want valid at once", got, err, time.Since(started))
	}
	if err := <-ended; !errors.Is(err, context.Canceled) {
		t.Errorf("rehearsal error = %v, want context.Canceled", err)
	}
	// The preempted check was not cached, so it runs again.
	if got, err := checker.Check(t.Context(), output(listener), Rehearsal); err != nil || got.Outcome != Valid || got.Cached {
		t.Errorf("Check() = %+v, %v, want valid and not cached", got, err)
	}
}

// isRunning reports whether the process exists and is not a zombie.
func isRunning(pid int) bool {
	if err := syscall.Kill(pid, 0); err != nil {
		return false
	}
	stat, err := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/stat")
	return err == nil && !strings.Contains(string(stat), ") Z ")
}

func TestCheck_MissingBinaryIsUnknown(t *testing.T) {
	got, err := New("/nonexistent/haproxy", "").Check(t.Context(), output(listener), NewOutput)
	if err != nil {
		t.Fatal(err)
	}
	if got.Outcome != Unknown {
		t.Errorf("Check() = %v, want unknown", got)
	}
}

func await(t *testing.T, what string, done func() bool) {
	t.Helper()
	polling.Fast.True(t, "waiting for "+what, 10*time.Second, done)
}

func TestCheck_DirectoryErrorMessageIsStable(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(dir, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	checker := New(requires.HAProxy(t), dir)
	want := "creating a temporary directory in " + dir + ": mkdir: not a directory"
	for range 2 {
		got, err := checker.Check(t.Context(), output(listener), NewOutput)
		if err != nil || got.Outcome != Unknown || got.Message != want {
			t.Errorf("Check() = %+v, %v, want Unknown with %q", got, err, want)
		}
	}
}

// TestSweep starts a check in a child process. Sweep must keep the directory while the child is
// running and remove it after the child is killed.
func TestSweep(t *testing.T) {
	if dir := os.Getenv("SWEEP_TEST_DIR"); dir != "" {
		checker := New(fakeHAProxy(t, "while [ -e "+dir+" ]; do /bin/sleep 0.05; done"), dir)
		_, _ = checker.Check(t.Context(), output(listener), NewOutput)
		return
	}
	dir := t.TempDir()
	other := exec.Command(os.Args[0], "-test.run=^TestSweep$")
	other.Env = append(os.Environ(), "SWEEP_TEST_DIR="+dir, "TMPDIR="+t.TempDir())
	if err := other.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = other.Process.Kill(); _ = other.Wait() })
	directories := func() []string {
		found, _ := filepath.Glob(filepath.Join(dir, "*"))
		return found
	}
	await(t, "the child process to start its check", func() bool {
		written, _ := filepath.Glob(filepath.Join(dir, "*", plan.ConfigPath))
		return len(written) == 1
	})
	long := time.Now().Add(-2 * lockGrace)
	if err := os.Chtimes(directories()[0], long, long); err != nil {
		t.Fatal(err)
	}
	checker := New(requires.HAProxy(t), dir)
	if checker.Sweep(t.Context()); len(directories()) != 1 {
		t.Fatal("Sweep() removed the directory of a running check")
	}
	if err := other.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	_ = other.Wait()
	// A subprocess that was being forked at the time of the kill can hold the lock a little
	// longer.
	await(t, "Sweep() to remove the abandoned directory", func() bool { checker.Sweep(t.Context()); return len(directories()) == 0 })
}

func TestVersion_FollowsReplacedBinary(t *testing.T) {
	binary := filepath.Join(t.TempDir(), "haproxy")
	checker := New(binary, "")
	for _, want := range []string{"3.4.9", "3.4.10"} {
		if err := os.WriteFile(binary, []byte("#!/bin/sh\necho HAProxy version "+want+"\n"), 0o700); err != nil {
			t.Fatal(err)
		}
		for range 2 {
			if got, err := checker.version(t.Context()); got != want || err != nil {
				t.Errorf("version() = %q, %v, want %q", got, err, want)
			}
		}
	}
}
