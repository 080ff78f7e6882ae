package main

import (
	"bytes"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"syscall"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"
)

// TestRelease_ImagesRun pushes a release to a private registry on loopback, pulls each image and runs it
// in a chroot as the image's user. It also checks that the chart and the install files reference
// these images and that the build is reproducible from the recorded base.
func TestRelease_ImagesRun(t *testing.T) {
	requireNightly(t)
	if os.Getenv("HOLDFAST_BIN") == "" || os.Getuid() != 0 {
		t.Skip("needs HOLDFAST_BIN with helm, and root for chroot: run make test-release")
	}
	repository := startRegistry(t)
	out := t.TempDir()
	run(t, repository, "../release.sh", "v0.0.1", out)
	images := read(t, out, "images/digests.txt")

	for pinned := range strings.Lines(images) {
		ref, err := name.ParseReference(strings.TrimSpace(pinned))
		if err != nil {
			t.Fatal(err)
		}
		image := filepath.Base(ref.Context().RepositoryStr())
		t.Run(image, func(t *testing.T) {
			root, config := pull(t, ref)
			if image != "holdfast-haproxy" {
				if version := start(t, root, config, "--version"); !strings.Contains(version, "v0.0.1") {
					t.Errorf("version is %q, expected v0.0.1", version)
				}
			}
			if image == withAuth {
				config.Entrypoint = []string{authBinary}
				start(t, root, config, "--version")
				config.Entrypoint = []string{logsBinary}
				start(t, root, config, "--help")
				if !strings.Contains(read(t, root, "etc/ssl/certs/ca-certificates.crt"), "BEGIN CERTIFICATE") {
					t.Error("the image has no CA certificates")
				}
			}
			if image != "holdfast-haproxy" && image != "holdfast-controller" {
				return
			}
			// Run the same check as the controller.
			check := "defaults\n mode http\n timeout connect 1s\n timeout client 1s\n timeout server 1s\n" +
				"listen l\n bind 127.0.0.1:8080\n server s 192.0.2.1:443 ssl verify required ca-file @system-ca\n"
			if err := os.WriteFile(filepath.Join(root, "haproxy.cfg"), []byte(check), 0o644); err != nil {
				t.Fatal(err)
			}
			config.Entrypoint = []string{"haproxy"}
			start(t, root, config, "-c", "-dr", "-f", "/haproxy.cfg")
			if image == "holdfast-haproxy" {
				t.Run("allocator is glibc's", func(t *testing.T) {
					tracing := config
					tracing.Env = []string{config.Env[0], "LD_TRACE_LOADED_OBJECTS=1"}
					if libraries := start(t, root, tracing); strings.Contains(libraries, "jemalloc") {
						t.Errorf("HAProxy loads jemalloc:\n%s", libraries)
					}
				})
				t.Run("stop signal lets a request finish", func(t *testing.T) { testGracefulStop(t, root, config) })
			}
		})
	}

	for _, mode := range []string{"audit", "full"} {
		for _, match := range regexp.MustCompile(`(?m)^ +image: (.*)$`).FindAllStringSubmatch(read(t, out, "install-"+mode+".yaml"), -1) {
			if !strings.Contains(images, match[1]+"\n") {
				t.Errorf("install-%s.yaml references %s, which is not an image of this release", mode, match[1])
			}
		}
	}
	chart := run(t, repository, os.Getenv("HOLDFAST_BIN")+"/helm", "template", "holdfast", "oci://"+repository+"/charts/holdfast", "--version=0.0.1",
		"--plain-http", "--namespace=holdfast-system", "--no-hooks", "--set=mode=audit,setupJob.enabled=false")
	if !strings.HasSuffix(read(t, out, "install-audit.yaml"), chart) {
		t.Error("the pushed chart and install-audit.yaml differ")
	}

	// "helm upgrade --reuse-values" keeps the previous chart's defaults, so they must not name images.
	defaults := run(t, repository, os.Getenv("HOLDFAST_BIN")+"/helm", "show", "values", filepath.Join(out, "holdfast-0.0.1.tgz"))
	if diff := cmp.Diff(strings.TrimSpace(read(t, "../../../charts/holdfast", "values.yaml")), strings.TrimSpace(defaults)); diff != "" {
		t.Errorf("the release changed the chart's default values (-source +release):\n%s", diff)
	}

	t.Setenv("HAPROXY_IMAGE", strings.TrimSpace(read(t, out, "images/base.txt")))
	again := t.TempDir()
	run(t, repository, "../images.sh", "v0.0.1", again)
	if diff := cmp.Diff(images, read(t, again, "digests.txt")); diff != "" {
		t.Errorf("the image build is not reproducible (-first +second):\n%s", diff)
	}
}

func run(t *testing.T, repository string, command string, args ...string) string {
	t.Helper()
	var stderr bytes.Buffer
	cmd := exec.CommandContext(t.Context(), command, args...)
	cmd.Env = append(os.Environ(), "REGISTRY="+repository, "ARCHS="+runtime.GOARCH, "UNRELEASED=1")
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v\n%s", command, err, stderr.Bytes())
	}
	return string(out)
}

func read(t *testing.T, dir, file string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(dir, file))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// pull unpacks an image into a directory.
func pull(t *testing.T, ref name.Reference) (string, v1.Config) {
	t.Helper()
	image, err := remote.Image(ref, loggedIn, remote.WithPlatform(v1.Platform{OS: "linux", Architecture: runtime.GOARCH}))
	if err != nil {
		t.Fatal(err)
	}
	file, err := image.ConfigFile()
	if err != nil {
		t.Fatal(err)
	}
	root := t.TempDir()
	// The image's user must be able to enter the directory.
	for dir := root; dir != os.TempDir() && dir != "/"; dir = filepath.Dir(dir) {
		if err := os.Chmod(dir, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	content := mutate.Extract(image)
	defer content.Close()
	tar := exec.CommandContext(t.Context(), "tar", "-x", "-C", root)
	tar.Stdin = content
	if out, err := tar.CombinedOutput(); err != nil {
		t.Fatalf("tar: %v\n%s", err, out)
	}
	// A container runtime provides /dev/null. A plain file is enough for HAProxy.
	null := filepath.Join(root, "dev", "null")
	if err := errors.Join(os.MkdirAll(filepath.Dir(null), 0o755), os.WriteFile(null, nil, 0o666), os.Chmod(null, 0o666)); err != nil {
		t.Fatal(err)
	}
	return root, file.Config
}

// start runs the image's entrypoint to completion and returns its output.
func start(t *testing.T, root string, config v1.Config, args ...string) string {
	t.Helper()
	command := entrypoint(t, root, config, args...)
	out, err := command.CombinedOutput()
	if err != nil {
		t.Errorf("%s: %v\n%s", command, err, out)
	}
	return string(out)
}

// entrypoint returns the image's entrypoint as a command that runs in a chroot, as the
// image's user.
func entrypoint(t *testing.T, root string, config v1.Config, args ...string) *exec.Cmd {
	t.Helper()
	if config.User != "65532:65532" {
		t.Errorf("the image runs as user %q, expected 65532:65532", config.User)
	}
	var path string
	for _, dir := range filepath.SplitList(strings.TrimPrefix(config.Env[0], "PATH=")) {
		if _, err := os.Stat(filepath.Join(root, dir, config.Entrypoint[0])); err == nil {
			path = filepath.Join(dir, config.Entrypoint[0])
		}
	}
	return &exec.Cmd{
		Path: path, Args: append(config.Entrypoint, args...), Env: config.Env, Dir: "/",
		SysProcAttr: &syscall.SysProcAttr{Chroot: root, Credential: &syscall.Credential{Uid: 65532, Gid: 65532}},
	}
}

// requireNightly states the level of a slow test, like test/framework/effort, which this module does not import.
func requireNightly(t *testing.T) {
	t.Helper()
	if os.Getenv("HOLDFAST_TEST_LEVEL") != "nightly" {
		t.Skip("runs with LEVEL=nightly")
	}
}
