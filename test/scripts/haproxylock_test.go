package scripts

import (
	"crypto/sha256"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/test/framework/requires"
)

// suites maps a Debian suite to its version of HAProxy.
type suites map[string]string

func TestHAProxyLock_ChoosesNewestOfBranch(t *testing.T) {
	if _, err := os.Stat("/usr/share/keyrings/debian-archive-keyring.gpg"); err != nil {
		t.Skip("needs apt and debian-archive-keyring")
	}
	for _, program := range []string{"apt-get", "dpkg", "curl"} {
		requires.Program(t, program)
	}
	tests := map[string]struct {
		suites suites
		// amd64Only is a version that has not been built for arm64.
		amd64Only string
		// wantVersion is empty if the script must fail.
		wantVersion, wantLibraries string
	}{
		"only in experimental": {
			suites:      suites{"testing": "3.2.9-1", "unstable": "3.2.9-1", "experimental": "3.4.7-1"},
			wantVersion: "3.4.7-1", wantLibraries: "unstable",
		},
		"experimental has the next branch": {
			suites:      suites{"testing": "3.4.9-1", "unstable": "3.4.10-1", "experimental": "3.5.0-1"},
			wantVersion: "3.4.10-1", wantLibraries: "unstable",
		},
		"same version in two suites": {
			suites:      suites{"testing": "3.4.9-1", "unstable": "3.4.9-1"},
			wantVersion: "3.4.9-1", wantLibraries: "testing",
		},
		"security update": {
			suites:      suites{"stable": "3.4.9-1", "stable-security": "3.4.9-1+deb14u1", "testing": "3.6.1-1"},
			wantVersion: "3.4.9-1+deb14u1", wantLibraries: "stable-security",
		},
		"backport": {
			suites:      suites{"stable": "3.0.1-1", "stable-backports": "3.4.9-1~bpo13+1", "testing": "3.6.1-1"},
			wantVersion: "3.4.9-1~bpo13+1", wantLibraries: "stable",
		},
		"newest is not built for arm64": {
			suites:      suites{"testing": "3.4.9-1", "unstable": "3.4.10-1"},
			amd64Only:   "3.4.10-1",
			wantVersion: "3.4.9-1", wantLibraries: "testing",
		},
		"in no suite": {
			suites: suites{"testing": "3.2.9-1", "unstable": "3.40.1-1", "experimental": "3.5.0-1"},
		},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			const previous = "previous lock\n"
			dir := writeFiles(t, fstest.MapFS{
				"hack/setup/haproxy-lock.sh":    script(t, "setup/haproxy-lock.sh"),
				"hack/setup/debian-mirror.sh":   script(t, "setup/debian-mirror.sh"),
				"hack/release/haproxy-3.4.lock": {Data: []byte(previous)},
				// Accept the unsigned mirror, and ignore this machine's proxies and hooks.
				"apt.conf": {Data: []byte(`Acquire::AllowInsecureRepositories "true"; Dir::Etc::parts "/dev/null";` + "\n")},
			})
			cmd := exec.CommandContext(t.Context(), filepath.Join(dir, "hack/setup/haproxy-lock.sh"), "3.4")
			cmd.Env = []string{
				"PATH=" + os.Getenv("PATH"),
				"APT_CONFIG=" + filepath.Join(dir, "apt.conf"),
				"DEBIAN_MIRROR=" + serveMirror(t, test.suites, test.amd64Only),
			}
			output, err := cmd.CombinedOutput()

			want := previous
			if test.wantVersion != "" {
				want = lockOf(test.wantVersion, test.wantLibraries)
				if err != nil {
					t.Fatalf("%v\n%s", err, output)
				}
			} else if err == nil || !strings.Contains(string(output), "no Debian suite has HAProxy 3.4") {
				t.Errorf("want an error about the missing version, got %v\n%s", err, output)
			}
			got, err := os.ReadFile(filepath.Join(dir, "hack/release/haproxy-3.4.lock"))
			if err != nil {
				t.Fatal(err)
			}
			if diff := cmp.Diff(want, string(got)); diff != "" {
				t.Errorf("lock (-want +got):\n%s", diff)
			}
		})
	}
}

var (
	architectures = []string{"amd64", "arm64"}
	packages      = []string{"base-files", "ca-certificates", "dash", "haproxy", "libc6"}
)

// versionOf returns a package's version. Except for HAProxy, it names the suite that has the package.
func versionOf(name, haproxy, suite string) string {
	if name == "haproxy" {
		return haproxy
	}
	return "1+" + strings.ReplaceAll(suite, "-", ".")
}

func lockOf(haproxy, librarySuite string) string {
	var lock strings.Builder
	for _, arch := range architectures {
		for _, name := range packages {
			fmt.Fprintf(&lock, "%s %s %s 00 debian/pool/%[2]s.deb\n", arch, name, versionOf(name, haproxy, librarySuite))
		}
	}
	return lock.String()
}

// serveMirror returns the URL of a Debian mirror that has only package lists.
func serveMirror(t *testing.T, versions suites, amd64Only string) string {
	t.Helper()
	files := fstest.MapFS{}
	for suite, haproxy := range versions {
		dir := "debian/dists/" + suite + "/"
		release := "Suite: " + suite + "\nDate: Thu, 01 Jan 2015 00:00:00 UTC\n"
		switch suite {
		case "stable-security":
			dir = "debian-security/dists/" + suite + "/"
		case "stable-backports", "experimental":
			release += "NotAutomatic: yes\n"
		}
		release += "SHA256:\n"
		for _, arch := range architectures {
			var list []byte
			for _, name := range packages {
				version := versionOf(name, haproxy, suite)
				if version == amd64Only && arch != "amd64" {
					continue
				}
				list = fmt.Appendf(list, "Package: %s\nVersion: %s\nArchitecture: %s\nDepends: libc6\nSHA256: 00\nFilename: pool/%[1]s.deb\n\n", name, version, arch)
			}
			path := "main/binary-" + arch + "/Packages"
			files[dir+path] = &fstest.MapFile{Data: list}
			release += fmt.Sprintf(" %x %d %s\n", sha256.Sum256(list), len(list), path)
		}
		files[dir+"Release"] = &fstest.MapFile{Data: []byte(release)}
	}
	server := httptest.NewServer(http.FileServerFS(files))
	t.Cleanup(server.Close)
	return server.URL
}

// script returns a copy of a script in hack.
func script(t *testing.T, name string) *fstest.MapFile {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("../../hack", name))
	if err != nil {
		t.Fatal(err)
	}
	return &fstest.MapFile{Data: text, Mode: 0o755}
}

// writeFiles returns a temporary directory with the given files.
func writeFiles(t *testing.T, files fstest.MapFS) string {
	t.Helper()
	dir := t.TempDir()
	if err := os.CopyFS(dir, files); err != nil {
		t.Fatal(err)
	}
	return dir
}
