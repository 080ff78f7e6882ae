package cli

import (
	"archive/tar"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/internal/checkpoint"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

var exportedAt = time.Date(2026, 3, 2, 12, 0, 0, 0, time.UTC)

func exportOf(t *testing.T, e *fixture, ref string, secrets bool) *Export {
	t.Helper()
	x, err := NewExport(mustVerify(t, e.yaml(t)), ExportSettings{Checkpoint: ref, Secrets: secrets, Now: exportedAt, Version: "test"})
	if err != nil {
		t.Fatal(err)
	}
	return x
}

func writeExport(t *testing.T, x *Export, name string) string {
	t.Helper()
	to := filepath.Join(t.TempDir(), name)
	if err := x.Write(t.Context(), to); err != nil {
		t.Fatal(err)
	}
	return to
}

func verifyDirectory(t *testing.T, directory string) *Report {
	t.Helper()
	inv, err := (&Files{Paths: []string{directory}}).Read()
	if err != nil {
		t.Fatal(err)
	}
	report, err := Verify(inv)
	if err != nil {
		t.Fatal(err)
	}
	return report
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
	e := newFixture(t)
	e.secrets[0].Annotations[lastApplied] = `{"data":"` + keyBytes + `"}`
	e.secrets[0].Annotations["backup.example/copy"] = keyBytes
	x := exportOf(t, e, e.newest.Spec.Checksum[:10], false)
	contents := contentsOf(t, writeExport(t, x, "checkpoint"))
	for name, text := range contents {
		for _, secret := range []string{keyBytes, "PRIVATE KEY", "Z2VuZXJhbA", "Y2xpZW50cw", string(e.secrets[0].Data["certificate"])} {
			if strings.Contains(text, secret) {
				t.Errorf("%s contains %q", name, secret)
			}
		}
	}
	want := []string{
		"files/etc/haproxy/general/503.http", "files/etc/haproxy/haproxy.cfg", "files/etc/haproxy/maps/hosts.map",
		"files/etc/haproxy/maps/none.map", "files/etc/haproxy/ssl/list.txt", exportManifest, exportObjects,
	}
	var names []string
	for name := range contents {
		names = append(names, name)
	}
	slices.Sort(names)
	if diff := cmp.Diff(want, names); diff != "" {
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
		if !strings.Contains(errOut.String(), "left out   "+what) {
			t.Errorf("summary does not list %s as left out:\n%s", what, errOut.String())
		}
	}
}

func TestExport_RoundTrip(t *testing.T) {
	e := newFixture(t)
	all := mustVerify(t, e.yaml(t))
	for _, secrets := range []bool{true, false} {
		x := exportOf(t, e, e.newest.Name, secrets)
		report := verifyDirectory(t, writeExport(t, x, "checkpoint"))
		if len(report.Checkpoints) != 1 || x.Result() != ResultVerified {
			t.Fatalf("%d checkpoints, exported with result %d", len(report.Checkpoints), x.Result())
		}
		if !secrets {
			if got := report.Checkpoints[0].Verdict; got.State != checkpoint.Unknown || got.Reason != checkpoint.ReasonNotGiven || report.Result() != ResultUnknown {
				t.Errorf("without Secrets: got %s, %s, result %d; want Unknown, NotGiven", got.State, got.Reason, report.Result())
			}
			continue
		}
		var want *views.RetainedCheckpoint
		for i := range all.Checkpoints {
			if all.Checkpoints[i].View.Status.StoredName == e.newest.Name {
				want = all.Checkpoints[i].View
			}
		}
		if diff := cmp.Diff(want, report.Checkpoints[0].View); diff != "" {
			t.Errorf("the view (-before +from the export):\n%s", diff)
		}
		if report.Result() != ResultVerified {
			t.Errorf("result %d: %v", report.Result(), findingsOf(report))
		}
	}
}

// The verdict for a sealed file holds a seal instead of a checksum.
func TestExport_IncludesSealedFilesWithSecrets(t *testing.T) {
	for _, release := range []string{"11-secret-file-0.10.yaml", "19-main-early-commits.json"} {
		read, err := (&Files{Paths: []string{"../convert/testdata/exports/" + release}}).Read()
		if err != nil {
			t.Fatal(err)
		}
		before, err := Verify(read)
		if err != nil {
			t.Fatal(err)
		}
		x, err := NewExport(before, ExportSettings{Checkpoint: before.Checkpoints[0].View.Name, Secrets: true, Now: exportedAt, Version: "test"})
		if err != nil {
			t.Fatal(err)
		}
		for _, left := range x.Manifest.LeftOut {
			if strings.HasPrefix(left.What, "Secret") || strings.Contains(left.Why, "checksum") {
				t.Errorf("%s: left out: %s: %s", release, left.What, left.Why)
			}
		}
		if report := verifyDirectory(t, writeExport(t, x, "checkpoint")); report.Checkpoints[0].Verdict.State != checkpoint.Verified || len(report.Notices) > 0 {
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
			name := filepath.Join(f, exportObjects)
			raw, err := os.ReadFile(name)
			return errors.Join(err, os.WriteFile(name, bytes.Replace(raw, []byte("shop.example app"), []byte("evil.example app"), 1), 0o600))
		}, "haproxy.cfg: file does not match any verified stored object"},
		{"modified file with its digest added to the manifest", func(f string) error {
			name := filepath.Join(f, exportManifest)
			raw, err := os.ReadFile(name)
			forged := []byte("global # forged\n")
			more := `"files": [{"path": "files/etc/haproxy/haproxy.cfg", "sha256": "` + checkpoint.FileChecksum(forged) + `"}], "format"`
			return errors.Join(err, os.WriteFile(filepath.Join(f, "files/etc/haproxy/haproxy.cfg"), forged, 0o600),
				os.WriteFile(name, bytes.Replace(raw, []byte(`"format"`), []byte(more), 1), 0o600))
		}, "haproxy.cfg: expected checksum sha256:"},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			e := newFixture(t)
			directory := writeExport(t, exportOf(t, e, e.newest.Name, true), "checkpoint")
			if err := tc.alter(directory); err != nil {
				t.Fatal(err)
			}
			report := verifyDirectory(t, directory)
			var messages []string
			for _, n := range report.Notices {
				messages = append(messages, n.Message)
			}
			if report.Result() != ResultDamaged || !strings.Contains(strings.Join(messages, "\n"), tc.wantText) {
				t.Errorf("result %d, want %q in %v", report.Result(), tc.wantText, messages)
			}
		})
	}
}

func TestExport_DamagedCheckpoint(t *testing.T) {
	e := newFixture(t)
	e.maps[len(e.maps)-1].Spec.Entries = "evil.example app\n"
	x := exportOf(t, e, e.newest.Name, true)
	if x.Result() != ResultDamaged {
		t.Fatalf("result %d", x.Result())
	}
	contents := contentsOf(t, writeExport(t, x, "checkpoint"))
	for name, text := range contents {
		if strings.HasPrefix(name, exportDirectory) && strings.Contains(text, "evil.example") {
			t.Errorf("%s was extracted although it is damaged", name)
		}
	}
	if !strings.Contains(contents[exportObjects], "evil.example") {
		t.Error("the export does not contain the damaged stored object")
	}
	var manifest ExportManifest
	if err := json.Unmarshal([]byte(contents[exportManifest]), &manifest); err != nil {
		t.Fatal(err)
	}
	if !slices.ContainsFunc(manifest.LeftOut, func(l LeftOut) bool { return strings.HasPrefix(l.Why, "verification failed") }) {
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
		if got := exportPath(tc.stored); got != tc.want {
			t.Errorf("exportPath(%q) = %q", tc.stored, got)
		}
	}
}

// The publisher stored the unsafe path, so the checkpoint itself passes verification.
func TestExport_OmitsFileWithUnsafePath(t *testing.T) {
	e := newFixture(t)
	x := &Export{
		contents: map[string][]byte{},
		report:   mustVerify(t, e.yaml(t)),
		checkpoint: &Checkpoint{View: &views.RetainedCheckpoint{ObjectMeta: e.newest.ObjectMeta, Status: views.RetainedCheckpointStatus{StoredName: e.newest.Name}}, Verdict: checkpoint.Verdict{
			State: checkpoint.Verified, ConfigurationPath: "../../outside.cfg", Configuration: new(checkpoint.Sum),
		}},
		cfg: e.newest,
	}
	x.addFiles()
	to := writeExport(t, x, "checkpoint")
	if got := contentsOf(t, to); len(got) != 0 {
		t.Errorf("exported files = %v, want none", got)
	}
	if x.Result() != ResultUnknown || len(x.Manifest.LeftOut) != 1 || !strings.Contains(x.Manifest.LeftOut[0].Why, "rejected") {
		t.Errorf("result %d, left out %v", x.Result(), x.Manifest.LeftOut)
	}
}

func TestExportWrite_IsAtomicAndNeverOverwrites(t *testing.T) {
	e := newFixture(t)
	x := exportOf(t, e, e.newest.Name, false)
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
		result      Result
		err         error
		wantLeftOut string
	}{
		{name: "not requested", wantLeftOut: "--with-secrets was not set"},
		{name: "requested and permitted", secrets: true},
		{name: "requested and forbidden", secrets: true, failures: forbidden, err: ErrSecretsUnavailable},
		{name: "not requested and forbidden", failures: forbidden, result: ResultUnknown, wantLeftOut: "no permission to read it"},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			e := newFixture(t)
			s := &fakeAPIServer{t: t, objects: e.stored(), failures: tc.failures}
			report, err := clusterOf(t, s, namespace).Verify(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			x, err := NewExport(report, ExportSettings{Checkpoint: e.newest.Name, Secrets: tc.secrets, Now: exportedAt})
			if !errors.Is(err, tc.err) {
				t.Fatalf("NewExport() error = %v", err)
			}
			if err != nil {
				return
			}
			if x.Result() != tc.result {
				t.Errorf("result %d, want %d", x.Result(), tc.result)
			}
			directory := writeExport(t, x, "checkpoint")
			keys := strings.Contains(contentsOf(t, directory)["files/etc/haproxy/ssl/shop_example.pem"], keyBytes)
			if keys != tc.secrets {
				t.Errorf("export contains private keys: %t", keys)
			}
			if tc.wantLeftOut != "" && !slices.Contains(x.Manifest.LeftOut, LeftOut{"Certificate /etc/haproxy/ssl/shop_example.pem", tc.wantLeftOut}) {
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
			want := ResultVerified
			if !tc.secrets {
				want = ResultUnknown
			}
			if got := verifyDirectory(t, directory).Result(); got != want {
				t.Errorf("verifying the export: result %d, want %d", got, want)
			}
		})
	}
}

func TestExportWrite_ArchiveMatchesDirectory(t *testing.T) {
	e := newFixture(t)
	x := exportOf(t, e, e.newest.Name, true)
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
