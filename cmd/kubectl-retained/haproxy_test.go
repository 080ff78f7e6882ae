package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/holdfast-project/holdfast/internal/cli/source"
)

// The command reports HAProxy's result and always removes its temporary directory.
func TestVerifyWithHAProxy_RemovesTemporaryDirectory(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("TMPDIR", dir)
	tests := []struct {
		name, haproxy string
		code          int
		wantTexts     []string
	}{
		{"binary is missing", "/nonexistent/haproxy", 2, []string{": unknown for HAProxy", "or pass its path with --haproxy"}},
		{"HAProxy rejects the configuration", fakeHAProxy(t, "exit 1"), 1, []string{": refused for HAProxy 9.9"}},
		{"HAProxy prints a warning", fakeHAProxy(t, "echo '[WARNING]  (1) : config : old keyword' >&2"), 0, []string{"old keyword"}},
		{"files are only accessible to the owner", fakeHAProxy(t, `
			for file; do :; done
			ls -ld "$(dirname "$file")" | grep -q '^drwx------' && ls -l "$file" | grep -q '^-rw-------'`), 0, []string{": valid for HAProxy 9.9"}},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			code, out, errOut := runPlugin(t, "", "kubectl-retained", "verify", "-f", testdataDir+"healthy.yaml", "--haproxy", tc.haproxy)
			if code != tc.code {
				t.Errorf("exit code %d, want %d:\n%s%s", code, tc.code, out, errOut)
			}
			for _, want := range tc.wantTexts {
				if !strings.Contains(out, want) {
					t.Errorf("the output does not contain %q:\n%s%s", want, out, errOut)
				}
			}
			if left, _ := os.ReadDir(dir); len(left) > 0 {
				t.Errorf("the command left %v behind", left)
			}
		})
	}
}

func TestVerifyWithHAProxy_RedactsQuotedCredentials(t *testing.T) {
	for severity, code := range map[string]string{"ALERT": "1", "WARNING": "0"} {
		t.Run(severity, func(t *testing.T) {
			haproxy := fakeHAProxy(t, `echo "[`+severity+`] (1) : config : parsing [haproxy.cfg:7] : unexpected 'Bearer Zq7-t0ken'" >&2; exit `+code)
			_, out, errOut := runPlugin(t, "", "kubectl-retained", "verify", "-f", testdataDir+"healthy.yaml", "--haproxy", haproxy)
			const want = "[haproxy.cfg:7] : unexpected '[redacted]'"
			if !strings.Contains(out, want) || strings.Contains(out+errOut, "Zq7") {
				t.Errorf("want %q and no token, got:\n%s%s", want, out, errOut)
			}
		})
	}
}

// fakeHAProxy writes a shell script that prints a version for -v and runs body otherwise. It
// returns the script's path.
func fakeHAProxy(t *testing.T, body string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "haproxy")
	text := "#!/bin/sh\nPATH=/usr/bin:/bin\nif [ \"$1\" = -v ]; then echo HAProxy version 9.9; exit 0; fi\n" + body + "\n"
	if err := os.WriteFile(path, []byte(text), 0o700); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestVerifyWithHAProxy_RejectionOutranksUnknown(t *testing.T) {
	for _, tc := range []struct{ a, b, want int }{{0, 0, 0}, {0, 2, 2}, {2, 0, 2}, {1, 2, 1}, {2, 1, 1}} {
		got := tc.a
		o := &options{exitCode: &got}
		o.addResult(source.Result(tc.b))
		if got != tc.want {
			t.Errorf("exit code after results %d and %d = %d, want %d", tc.a, tc.b, got, tc.want)
		}
	}
}

func TestVerify_SelectsCheckpoints(t *testing.T) {
	names := checkpointNames(t)
	accepts := " --haproxy " + fakeHAProxy(t, "")
	healthy := " -f " + testdataDir + "healthy.yaml"
	damaged := " -f " + testdataDir + "damaged.yaml"
	for name, tc := range map[string]struct {
		args           string
		code           int
		want, unwanted string
	}{
		"one checkpoint":            {names[0] + healthy, 0, names[0], names[1]},
		"HAProxy gets the current":  {healthy + accepts, 0, names[1] + ": valid", names[0] + ": valid"},
		"HAProxy gets the selected": {names[0] + healthy + accepts, 0, names[0] + ": valid", names[1]},
		"HAProxy gets no damage":    {names[0] + damaged + accepts, 1, "ContentModified", ": valid"},
		"other damage still counts": {damaged + accepts, 1, "ContentModified", names[0] + ": valid"},
		"JSON stays parsable":       {"-o json" + healthy + accepts, 0, names[1], ": valid"},
	} {
		t.Run(name, func(t *testing.T) {
			code, out, errOut := runPlugin(t, "", strings.Fields("kubectl-retained verify "+tc.args)...)
			if code != tc.code || !strings.Contains(out, tc.want) || strings.Contains(out, tc.unwanted) {
				t.Errorf("exit code %d, want %d with %q and without %q:\n%s%s", code, tc.code, tc.want, tc.unwanted, out, errOut)
			}
		})
	}
}
