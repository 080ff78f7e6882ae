// Package requires locates the external programs that tests depend on.
//
// A missing program skips the test on a developer's machine. When the CI
// environment variable is set it fails the test, so that CI never passes by
// skipping.
package requires

import (
	"cmp"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"testing"
)

// HAProxy returns the path of the HAProxy binary. That is HOLDFAST_TEST_HAPROXY if it is set, otherwise
// the shipped version that "make haproxy" puts into bin, and otherwise the one on PATH. A version before 3.4 counts as missing.
func HAProxy(t testing.TB) string {
	t.Helper()
	shipped := findInBin("haproxy")
	path, err := exec.LookPath(cmp.Or(os.Getenv("HOLDFAST_TEST_HAPROXY"), shipped, "haproxy"))
	if err == nil && (path == shipped || exec.Command(path, "-cc", "version_atleast(3.4)").Run() == nil) {
		return path
	}
	const message = "HAProxy 3.4 or later is required; run make haproxy"
	if os.Getenv("CI") != "" {
		t.Fatal(message)
	}
	t.Skip(message)
	return ""
}

// Program returns the path of the named program, in bin/tools or on PATH.
func Program(t testing.TB, name string) string {
	t.Helper()
	path, err := exec.LookPath(cmp.Or(findInBin("tools/"+name), name))
	if err == nil {
		return path
	}
	if os.Getenv("CI") != "" {
		t.Fatalf("%s is required in CI: %v", name, err)
	}
	t.Skipf("%s is missing; run make deps", name)
	return ""
}

// findInBin returns the path of a program below the checkout's bin directory, or "" if it is missing.
func findInBin(name string) string {
	_, source, _, _ := runtime.Caller(0)
	path, _ := exec.LookPath(filepath.Join(filepath.Dir(source), "../../../bin", name))
	return path
}
