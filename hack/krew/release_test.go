package krew

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"context"
	"crypto/sha256"
	"debug/buildinfo"
	"encoding/hex"
	"errors"
	"flag"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"sigs.k8s.io/yaml"

	"github.com/holdfast-project/holdfast/test/framework/requires"
)

const (
	release = "v0.0.1-test"
	// buildTimeout limits one run of GoReleaser. The first run may compile GoReleaser itself and,
	// with -as-released, all dependencies of the plugin.
	buildTimeout = 20 * time.Minute
)

var (
	goreleaser = flag.String("goreleaser", "", "the command that runs GoReleaser")
	// asReleased is off by default. No other build uses -trimpath, so the build cache does not help.
	asReleased = flag.Bool("as-released", false, "build with the release flags, which takes minutes")
)

// plugin holds the Krew manifest fields that the release may use. Strict decoding rejects all
// others.
type plugin struct {
	APIVersion string `json:"apiVersion"`
	Kind       string `json:"kind"`
	Metadata   struct {
		Name string `json:"name"`
	} `json:"metadata"`
	Spec struct {
		Version          string     `json:"version"`
		Homepage         string     `json:"homepage"`
		ShortDescription string     `json:"shortDescription"`
		Description      string     `json:"description"`
		Caveats          string     `json:"caveats"`
		Platforms        []platform `json:"platforms"`
	} `json:"spec"`
}

type platform struct {
	Selector struct {
		MatchLabels map[string]string `json:"matchLabels"`
	} `json:"selector"`
	URI    string `json:"uri"`
	SHA256 string `json:"sha256"`
	Bin    string `json:"bin"`
}

// runRelease builds a snapshot from .goreleaser.yaml for this platform only. It returns the output
// directory. flags are passed to GoReleaser.
func runRelease(t *testing.T, flags ...string) string {
	t.Helper()
	var config map[string]any
	if err := yaml.Unmarshal(read(t, "../../.goreleaser.yaml"), &config); err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	config["dist"] = dir
	build := config["builds"].([]any)[0].(map[string]any)
	build["targets"] = []string{runtime.GOOS + "_" + runtime.GOARCH}
	if !*asReleased {
		build["flags"] = slices.DeleteFunc(build["flags"].([]any), func(flag any) bool { return flag == "-trimpath" })
	}
	raw, err := yaml.Marshal(config)
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), "goreleaser.yaml")
	if err := os.WriteFile(file, raw, 0o600); err != nil {
		t.Fatal(err)
	}

	ctx, cancel := context.WithTimeout(t.Context(), buildTimeout)
	defer cancel()
	args := append(strings.Fields(*goreleaser), "release", "--snapshot", "--config", file)
	args = append(args, flags...)
	command := exec.CommandContext(ctx, args[0], args[1:]...)
	command.Dir = "../.."
	// Kill the whole process group on cancellation, or the compiler would keep running.
	command.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	command.Cancel = func() error { return syscall.Kill(-command.Process.Pid, syscall.SIGKILL) }
	command.Env = append(os.Environ(), "GORELEASER_CURRENT_TAG="+release)
	if out, err := command.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return dir
}

func read(t *testing.T, path ...string) []byte {
	t.Helper()
	content, err := os.ReadFile(filepath.Join(path...))
	if err != nil {
		t.Fatal(err)
	}
	return content
}

// The manifest's digest, URL and file names must match the archive. The binary must report the
// release version, and the build must be reproducible.
func TestRelease_ManifestMatchesArchive(t *testing.T) {
	if *goreleaser == "" {
		t.Skip("needs GoReleaser: run make test-release")
	}
	dir := runRelease(t, "--skip=sign")
	raw := read(t, dir, "krew", "retained.yaml")
	var manifest plugin
	if err := yaml.UnmarshalStrict(raw, &manifest); err != nil {
		t.Fatal(err)
	}
	if manifest.Metadata.Name != "retained" || manifest.Kind != "Plugin" || manifest.Spec.Version != release || len(manifest.Spec.Platforms) != 1 {
		t.Fatalf("unexpected manifest:\n%s", raw)
	}
	// The Krew index requires fewer than 50 characters and no trailing period.
	if s := manifest.Spec; len(s.ShortDescription) >= 50 || strings.HasSuffix(s.ShortDescription, ".") || s.Description == "" {
		t.Errorf("invalid descriptions; shortDescription is %q", s.ShortDescription)
	}
	p := manifest.Spec.Platforms[0]
	if diff := cmp.Diff(map[string]string{"os": runtime.GOOS, "arch": runtime.GOARCH}, p.Selector.MatchLabels); diff != "" {
		t.Errorf("platform (-want +got):\n%s", diff)
	}
	name := p.URI[strings.LastIndex(p.URI, "/")+1:]
	if !strings.HasPrefix(p.URI, "https://github.com/holdfast-project/holdfast/releases/download/"+release+"/") {
		t.Errorf("unexpected URI %s", p.URI)
	}
	archive := read(t, dir, name)
	if sum := sha256.Sum256(archive); p.SHA256 != hex.EncodeToString(sum[:]) {
		t.Errorf("manifest has SHA-256 %s, but the archive has %x", p.SHA256, sum)
	}
	if sums := string(read(t, dir, "checksums.txt")); !strings.Contains(sums, p.SHA256+"  "+name+"\n") {
		t.Errorf("checksums.txt does not list %s:\n%s", name, sums)
	}
	unpacked := t.TempDir()
	names := unpack(t, filepath.Join(dir, name), unpacked)
	for _, want := range []string{"LICENSE", "kubectl-retained", "man/kubectl-retained.1", "man/kubectl-retained-verify.1"} {
		if !slices.Contains(names, want) {
			t.Errorf("the archive lacks %s; it contains %v", want, names)
		}
	}
	out, err := exec.CommandContext(t.Context(), filepath.Join(unpacked, p.Bin), "--version").CombinedOutput()
	if err != nil || !strings.Contains(string(out), release) {
		t.Errorf("--version printed %q, %v; want the release version", out, err)
	}
	completer := filepath.Join(unpacked, "kubectl_complete-retained")
	if err := os.Symlink(p.Bin, completer); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.CommandContext(t.Context(), completer, "ver").Output(); err != nil || !strings.HasPrefix(string(out), "verify\t") {
		t.Errorf("completing %q printed %q, %v; want the verify command", "ver", out, err)
	}
	checkBuildSettings(t, filepath.Join(unpacked, p.Bin))
	if !bytes.Equal(archive, read(t, runRelease(t, "--skip=sign"), name)) {
		t.Error("a second build produced a different archive")
	}
}

func TestSigning_ArchiveAndChecksumsVerify(t *testing.T) {
	if *goreleaser == "" {
		t.Skip("needs GoReleaser: run make test-release")
	}
	cosign := func(args ...string) {
		t.Helper()
		if out, err := exec.CommandContext(t.Context(), "cosign", args...).CombinedOutput(); err != nil {
			t.Fatalf("cosign %s: %v\n%s", args[0], err, out)
		}
	}
	key := filepath.Join(t.TempDir(), "cosign")
	t.Setenv("COSIGN_PASSWORD", "test")
	t.Setenv("COSIGN_KEY", key+".key")
	cosign("generate-key-pair", "--output-key-prefix", key)
	dir := runRelease(t)
	for _, name := range []string{"checksums.txt", "kubectl-retained-" + release + "-" + runtime.GOOS + "-" + runtime.GOARCH + ".tar.gz"} {
		file := filepath.Join(dir, name)
		cosign("verify-blob", "--key", key+".pub", "--insecure-ignore-tlog", "--bundle", file+".sigstore.json", file)
	}
}

// checkBuildSettings checks that the binary embeds nothing specific to the build machine.
func checkBuildSettings(t *testing.T, binary string) {
	t.Helper()
	info, err := buildinfo.ReadFile(binary)
	if err != nil {
		t.Fatal(err)
	}
	built := map[string]string{}
	for _, setting := range info.Settings {
		built[setting.Key] = setting.Value
	}
	if built["vcs.revision"] != "" || *asReleased && (built["-trimpath"] != "true" || built["CGO_ENABLED"] != "0") {
		t.Errorf("unexpected build settings %v", built)
	}
}

// unpack extracts an archive and returns its file names in order. It fails the test if the archive
// is not reproducible.
func unpack(t *testing.T, archive, to string) []string {
	t.Helper()
	file, err := os.Open(archive)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = file.Close() }()
	zipped, err := gzip.NewReader(file)
	if err != nil {
		t.Fatal(err)
	}
	if !zipped.ModTime.IsZero() || zipped.Name != "" {
		t.Errorf("gzip header has time %v and name %q, want neither", zipped.ModTime, zipped.Name)
	}
	var names []string
	for r := tar.NewReader(zipped); ; {
		header, err := r.Next()
		if errors.Is(err, io.EOF) {
			return names
		}
		if err != nil {
			t.Fatal(err)
		}
		if header.Uid != 0 || header.Gid != 0 || header.Uname != "root" {
			t.Errorf("%s is owned by UID %d, GID %d, user %q; want 0, 0 and root", header.Name, header.Uid, header.Gid, header.Uname)
		}
		names = append(names, header.Name)
		target, err := os.OpenFile(filepath.Join(to, filepath.Base(header.Name)), os.O_CREATE|os.O_WRONLY, header.FileInfo().Mode())
		if err != nil {
			t.Fatal(err)
		}
		if _, err := io.Copy(target, r); err != nil {
			t.Fatal(err)
		}
		if err := target.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

// The checks must come before the build, because pushed images cannot be taken back.
func TestPublish_RequiresTaggedSemanticVersion(t *testing.T) {
	for version, want := range map[string]string{
		"0.1":   "is not a semantic version",
		release: "needs a clean checkout of the tag",
	} {
		t.Run(version, func(t *testing.T) {
			out, err := exec.CommandContext(t.Context(), requires.Program(t, "make"), "-C", "../..", "publish",
				"VERSION="+version, "REGISTRY=registry.invalid", "GITHUB_TOKEN=unused", "COSIGN_KEY=unused").CombinedOutput()
			if err == nil || !strings.Contains(string(out), want) {
				t.Errorf("make publish returned %v, want an error with %q:\n%s", err, want, out)
			}
		})
	}
}
