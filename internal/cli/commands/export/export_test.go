package export

import (
	"archive/tar"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"

	"github.com/holdfast-project/holdfast/internal/cli/source"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/convert"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/clitest"
)

// exportOf exports one checkpoint of a fixture.
func exportOf(t *testing.T, e *clitest.Fixture, ref string, secrets bool) *Export {
	t.Helper()
	x, err := New(e.Report(t), Settings{Checkpoint: ref, Secrets: secrets, Now: clitest.Created.Time, Version: "test"})
	if err != nil {
		t.Fatal(err)
	}
	return x
}

// writeExport writes an export to a temporary directory and returns its path.
func writeExport(t *testing.T, x *Export, name string) string {
	t.Helper()
	to := filepath.Join(t.TempDir(), name)
	if err := x.Write(t.Context(), to); err != nil {
		t.Fatal(err)
	}
	return to
}

// contentsOf returns all files in a directory. It fails the test if group or others can access
// one.
func contentsOf(t *testing.T, directory string) map[string]string {
	t.Helper()
	found := map[string]string{}
	err := filepath.WalkDir(directory, func(name string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := entry.Info()
		if err != nil {
			return err
		}
		if info.Mode().Perm()&0o077 != 0 {
			t.Errorf("%s has mode %v", name, info.Mode())
		}
		if entry.IsDir() {
			return nil
		}
		raw, err := os.ReadFile(name)
		below, relErr := filepath.Rel(directory, name)
		found[below] = string(raw)
		return errors.Join(err, relErr)
	})
	if err != nil {
		t.Fatal(err)
	}
	return found
}

func TestExport_OmitsSecretsByDefault(t *testing.T) {
	e := clitest.New(t)
	e.Secrets[0].Annotations[corev1.LastAppliedConfigAnnotation] = `{"data":"` + clitest.KeyBytes + `"}`
	e.Secrets[0].Annotations["backup.example/copy"] = clitest.KeyBytes
	x := exportOf(t, e, e.Newest.Name, false)
	contents := contentsOf(t, writeExport(t, x, "checkpoint"))
	for name, text := range contents {
		for _, secret := range []string{clitest.KeyBytes, "PRIVATE KEY", "Z2VuZXJhbA", "Y2xpZW50cw", string(e.Secrets[0].Data["certificate"])} {
			if strings.Contains(text, secret) {
				t.Errorf("%s contains %q", name, secret)
			}
		}
	}
	want := []string{
		"files/etc/haproxy/general/503.http", "files/etc/haproxy/haproxy.cfg", "files/etc/haproxy/maps/hosts.map",
		"files/etc/haproxy/maps/none.map", "files/etc/haproxy/ssl/list.txt", source.ExportManifestFile, source.ExportObjectsFile,
	}
	if diff := cmp.Diff(want, slices.Sorted(maps.Keys(contents))); diff != "" {
		t.Errorf("files (-want +got):\n%s", diff)
	}
	if got := contents["files/etc/haproxy/maps/hosts.map"]; got != "shop.example app\n" {
		t.Errorf("map content is %q", got)
	}
	var out, errOut bytes.Buffer
	if err := x.PrintSummary(&out, &errOut, "checkpoint"); err != nil {
		t.Fatal(err)
	}
	for _, what := range []string{"Certificate /etc/haproxy/ssl/shop_example.pem", "GeneralCA /etc/haproxy/general/upstream_ca.pem"} {
		if !strings.Contains(errOut.String(), "omitted    "+what) {
			t.Errorf("summary does not list %s as left out:\n%s", what, errOut.String())
		}
	}
}

func TestExport_RoundTrip(t *testing.T) {
	e := clitest.New(t)
	all := e.Report(t)
	for _, secrets := range []bool{true, false} {
		x := exportOf(t, e, e.Newest.Name, secrets)
		report := clitest.VerifyPath(t, writeExport(t, x, "checkpoint"))
		if len(report.Checkpoints) != 1 || x.Result() != source.ResultVerified {
			t.Fatalf("%d checkpoints, exported with result %d", len(report.Checkpoints), x.Result())
		}
		if !secrets {
			if got := report.Checkpoints[0].Verdict; got.State != checkpoint.Unknown || got.Reason != checkpoint.ReasonNotGiven || report.Result() != source.ResultUnknown {
				t.Errorf("without Secrets: got %s, %s, result %d; want Unknown, NotGiven", got.State, got.Reason, report.Result())
			}
			continue
		}
		var want *views.RetainedCheckpoint
		for i := range all.Checkpoints {
			if all.Checkpoints[i].View.Status.StoredName == e.Newest.Name {
				want = all.Checkpoints[i].View
			}
		}
		if diff := cmp.Diff(want, report.Checkpoints[0].View); diff != "" {
			t.Errorf("the view (-before +from the export):\n%s", diff)
		}
		if report.Result() != source.ResultVerified {
			t.Errorf("result %d: %v", report.Result(), clitest.Findings(report))
		}
	}
}

// The verdict for a sealed file holds a seal instead of a checksum.
func TestExport_OfParentVerifiesWithoutDelta(t *testing.T) {
	e := clitest.New(t)
	intent := convert.RetainedLease(e.Retained).Intent.Value
	origin := fencing.Origin{Parent: intent.Output(), Delta: strings.Repeat("d", 64), HMAC: "signed"}
	intent.Record(fencing.IntentUpdate{PlanID: strings.Repeat("a", 16), Checksum: strings.Repeat("b", 16), Origin: origin, Time: clitest.Created.Time})
	e.Retained = convert.WithIntent(e.Retained, intent)
	report := clitest.VerifyPath(t, writeExport(t, exportOf(t, e, e.Newest.Name, true), "checkpoint"))
	if report.Result() != source.ResultVerified || !strings.Contains(fmt.Sprint(report.Notices), "the stored difference of template") {
		t.Errorf("result %d with %v, want a verified export with a note about the delta", report.Result(), report.Notices)
	}
}

func TestExport_IncludesSealedFilesWithSecrets(t *testing.T) {
	for _, release := range []string{"11-secret-file-0.10.yaml", "19-main-early-commits.json"} {
		before := clitest.VerifyPath(t, "../../../stored/convert/testdata/exports/"+release)
		x, err := New(before, Settings{Checkpoint: before.Checkpoints[0].View.Name, Secrets: true, Now: clitest.Created.Time, Version: "test"})
		if err != nil {
			t.Fatal(err)
		}
		for _, left := range x.Manifest.LeftOut {
			if strings.HasPrefix(left.What, "Secret") || strings.Contains(left.Why, "checksum") {
				t.Errorf("%s: left out: %s: %s", release, left.What, left.Why)
			}
		}
		if report := clitest.VerifyPath(t, writeExport(t, x, "checkpoint")); report.Checkpoints[0].Verdict.State != checkpoint.Verified || len(report.Notices) > 0 {
			t.Errorf("%s: the export is %s, %v", release, report.Checkpoints[0].Verdict.State, report.Notices)
		}
	}
}

func TestVerify_DetectsAlteredExport(t *testing.T) {
	tests := []struct {
		name     string
		alter    func(directory string) error
		wantText string
	}{
		{"modified file", func(f string) error {
			return os.WriteFile(filepath.Join(f, "files/etc/haproxy/haproxy.cfg"), []byte("global\n"), 0o600)
		}, "haproxy.cfg: expected checksum sha256:"},
		{"added file", func(f string) error { return os.WriteFile(filepath.Join(f, "files/more"), nil, 0o600) }, "files/more: file does not match any verified stored object"},
		{"deleted file", func(f string) error { return os.Remove(filepath.Join(f, "files/etc/haproxy/maps/hosts.map")) }, "maps/hosts.map: file is missing"},
		{"file replaced by a symlink", func(f string) error {
			name := filepath.Join(f, "files/etc/haproxy/haproxy.cfg")
			return errors.Join(os.Remove(name), os.Symlink("/etc/hostname", name))
		}, "haproxy.cfg: expected checksum sha256:"},
		{"modified stored objects", func(f string) error {
			name := filepath.Join(f, source.ExportObjectsFile)
			raw, err := os.ReadFile(name)
			return errors.Join(err, os.WriteFile(name, bytes.Replace(raw, []byte("shop.example app"), []byte("evil.example app"), 1), 0o600))
		}, "haproxy.cfg: file does not match any verified stored object"},
		{"modified file with its digest added to the manifest", func(f string) error {
			name := filepath.Join(f, source.ExportManifestFile)
			raw, err := os.ReadFile(name)
			forged := []byte("global # forged\n")
			more := `"files": [{"path": "files/etc/haproxy/haproxy.cfg", "sha256": "` + checkpoint.FileChecksum(forged) + `"}], "format"`
			return errors.Join(err, os.WriteFile(filepath.Join(f, "files/etc/haproxy/haproxy.cfg"), forged, 0o600),
				os.WriteFile(name, bytes.Replace(raw, []byte(`"format"`), []byte(more), 1), 0o600))
		}, "haproxy.cfg: expected checksum sha256:"},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			e := clitest.New(t)
			directory := writeExport(t, exportOf(t, e, e.Newest.Name, true), "checkpoint")
			if err := tc.alter(directory); err != nil {
				t.Fatal(err)
			}
			report := clitest.VerifyPath(t, directory)
			var messages []string
			for _, n := range report.Notices {
				messages = append(messages, n.Message)
			}
			if report.Result() != source.ResultDamaged || !strings.Contains(strings.Join(messages, "\n"), tc.wantText) {
				t.Errorf("result %d, want %q in %v", report.Result(), tc.wantText, messages)
			}
		})
	}
}

func TestExport_DamagedCheckpoint(t *testing.T) {
	e := clitest.New(t)
	e.Maps[len(e.Maps)-1].Spec.Entries = "evil.example app\n"
	x := exportOf(t, e, e.Newest.Name, true)
	if x.Result() != source.ResultDamaged {
		t.Fatalf("result %d", x.Result())
	}
	contents := contentsOf(t, writeExport(t, x, "checkpoint"))
	for name, text := range contents {
		if strings.HasPrefix(name, source.ExportDirectory) && strings.Contains(text, "evil.example") {
			t.Errorf("%s was extracted although it is damaged", name)
		}
	}
	if !strings.Contains(contents[source.ExportObjectsFile], "evil.example") {
		t.Error("the export does not contain the damaged stored object")
	}
	var manifest source.ExportManifest
	if err := json.Unmarshal([]byte(contents[source.ExportManifestFile]), &manifest); err != nil {
		t.Fatal(err)
	}
	if !slices.ContainsFunc(manifest.LeftOut, func(l source.LeftOut) bool { return strings.HasPrefix(l.Why, "verification failed") }) {
		t.Errorf("the manifest does not list the damaged file: %v", manifest.LeftOut)
	}
}

func TestExportPath_RejectsUnsafePaths(t *testing.T) {
	tests := []struct {
		stored, want string
	}{
		{"/etc/haproxy/haproxy.cfg", "files/etc/haproxy/haproxy.cfg"},
		{"maps/hosts.map", "files/maps/hosts.map"},
		{"..", ""}, {"../x", ""}, {"/../x", ""}, {"/etc/../../x", ""}, {"a/../b", ""}, {"a/./b", ""}, {"a//b", ""},
		{"//etc/x", ""}, {"", ""}, {"/", ""}, {".", ""}, {"a/", ""}, {`..\x`, ""}, {`c:\x`, ""}, {"c:x", ""}, {"a\x00b", ""}, {"a\nb", ""},
	}
	for _, tc := range tests {
		if got := source.ExportPath(tc.stored); got != tc.want {
			t.Errorf("exportPath(%q) = %q", tc.stored, got)
		}
	}
}

// The publisher stored the unsafe path, so the checkpoint itself passes verification.
func TestExport_OmitsFileWithUnsafePath(t *testing.T) {
	e := clitest.New(t)
	x := &Export{
		contents: map[string][]byte{},
		report:   e.Report(t),
		checkpoint: &source.Checkpoint{View: &views.RetainedCheckpoint{ObjectMeta: e.Newest.ObjectMeta, Status: views.RetainedCheckpointStatus{StoredName: e.Newest.Name}}, Verdict: checkpoint.Verification{
			State: checkpoint.Verified, ConfigurationPath: "../../outside.cfg", Configuration: new(checkpoint.Sum),
		}},
		cfg: e.Newest,
	}
	x.addFiles()
	to := writeExport(t, x, "checkpoint")
	if got := contentsOf(t, to); len(got) != 0 {
		t.Errorf("exported files = %v, want none", got)
	}
	if x.Result() != source.ResultUnknown || len(x.Manifest.LeftOut) != 1 || !strings.Contains(x.Manifest.LeftOut[0].Why, "rejected") {
		t.Errorf("result %d, left out %v", x.Result(), x.Manifest.LeftOut)
	}
}

func TestExportWrite_IsAtomicAndNeverOverwrites(t *testing.T) {
	e := clitest.New(t)
	x := exportOf(t, e, e.Newest.Name, false)
	for _, name := range []string{"there", "there.tar"} {
		dir := t.TempDir()
		to := filepath.Join(dir, name)
		if err := os.WriteFile(to, []byte("mine"), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := x.Write(t.Context(), to); !errors.Is(err, fs.ErrExist) {
			t.Errorf("%s: %v", name, err)
		}
		if raw, err := os.ReadFile(to); err != nil || string(raw) != "mine" {
			t.Errorf("existing %s was changed to %q, %v", name, raw, err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		if err := x.Write(ctx, filepath.Join(dir, "interrupted-"+name)); !errors.Is(err, context.Canceled) {
			t.Errorf("canceled Write() = %v, want context.Canceled", err)
		}
		broken := &Export{contents: map[string][]byte{"a": nil, "a/b": nil}}
		if err := broken.Write(t.Context(), filepath.Join(dir, "broken")); err == nil {
			t.Error("Write() succeeded although one path is both a file and a directory")
		}
		entries, err := os.ReadDir(dir)
		if err != nil || len(entries) != 1 {
			t.Errorf("directory entries = %v, %v; want only the existing file", entries, err)
		}
	}
}

func TestExport_SecretsRequireFlagAndPermission(t *testing.T) {
	forbidden := map[string]int{"list secrets": http.StatusForbidden, "get secrets": http.StatusForbidden}
	tests := []struct {
		name        string
		secrets     bool
		failures    map[string]int
		result      source.Result
		err         error
		wantLeftOut string
	}{
		{name: "not requested", wantLeftOut: "--with-secrets was not set"},
		{name: "requested and permitted", secrets: true},
		{name: "requested and forbidden", secrets: true, failures: forbidden, err: ErrSecretsUnavailable},
		{name: "not requested and forbidden", failures: forbidden, result: source.ResultUnknown, wantLeftOut: "no permission to read it"},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			e := clitest.New(t)
			s := e.WithoutAPI(t)
			s.Failures = tc.failures
			report, err := clitest.ClusterOf(t, s, clitest.Namespace).Verify(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			x, err := New(report, Settings{Checkpoint: e.Newest.Name, Secrets: tc.secrets, Now: clitest.Created.Time})
			if !errors.Is(err, tc.err) {
				t.Fatalf("New() error = %v", err)
			}
			if err != nil {
				return
			}
			if x.Result() != tc.result {
				t.Errorf("result %d, want %d", x.Result(), tc.result)
			}
			directory := writeExport(t, x, "checkpoint")
			keys := strings.Contains(contentsOf(t, directory)["files/etc/haproxy/ssl/shop_example.pem"], clitest.KeyBytes)
			if keys != tc.secrets {
				t.Errorf("export contains private keys: %t", keys)
			}
			if tc.wantLeftOut != "" && !slices.Contains(x.Manifest.LeftOut, source.LeftOut{What: "Certificate /etc/haproxy/ssl/shop_example.pem", Why: tc.wantLeftOut}) {
				t.Errorf("LeftOut = %v", x.Manifest.LeftOut)
			}
			var summary strings.Builder
			if err := x.PrintSummary(io.Discard, &summary, directory); err != nil {
				t.Fatal(err)
			}
			for _, a := range x.checkpoint.Verdict.Artifacts {
				if strings.Count(summary.String(), a.Path) > 1 {
					t.Errorf("the summary lists %s more than once:\n%s", a.Path, summary.String())
				}
			}
			want := source.ResultVerified
			if !tc.secrets {
				want = source.ResultUnknown
			}
			if got := clitest.VerifyPath(t, directory).Result(); got != want {
				t.Errorf("verifying the export: result %d, want %d", got, want)
			}
		})
	}
}

func TestExportWrite_ArchiveMatchesDirectory(t *testing.T) {
	e := clitest.New(t)
	x := exportOf(t, e, e.Newest.Name, true)
	directory := contentsOf(t, writeExport(t, x, "edge"))
	file, err := os.Open(writeExport(t, x, "edge.tar"))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = file.Close() }()
	got := map[string]string{}
	for r := tar.NewReader(file); ; {
		header, err := r.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			t.Fatal(err)
		}
		raw, err := io.ReadAll(r)
		if err != nil || header.Mode != 0o600 {
			t.Errorf("%s: mode %o, %v", header.Name, header.Mode, err)
		}
		got[strings.TrimPrefix(header.Name, "edge/")] = string(raw)
	}
	if diff := cmp.Diff(directory, got); diff != "" {
		t.Errorf("the archive (-directory +archive):\n%s", diff)
	}
}

func TestVerify_MergesExportsWithAndWithoutSecrets(t *testing.T) {
	e := clitest.New(t)
	e.Retained.ResourceVersion = "7"
	dir := t.TempDir()
	if err := errors.Join(exportOf(t, e, e.Newest.Name, true).Write(t.Context(), filepath.Join(dir, "one")),
		exportOf(t, e, e.Predecessor.Name, false).Write(t.Context(), filepath.Join(dir, "two")),
		os.WriteFile(filepath.Join(dir, "one", ".DS_Store"), []byte{0}, 0o600),
		os.WriteFile(filepath.Join(dir, "one", "SHA256SUMS"), nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	clitest.WantHealthy(t, clitest.VerifyPath(t, dir))
}
