package main

import (
	"archive/tar"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/changelog/record"
)

// export exports a checkpoint as an auditor, and returns the export's path.
func (l *fakeLog) export(name string, wantCode int) string {
	l.t.Helper()
	l.forbidden = "secrets"
	to := filepath.Join(l.t.TempDir(), name)
	l.expect("export --with-log -o "+to+" "+l.checkpoints.Items[1].Name, wantCode, "")
	return to
}

func TestExport_WritesWhatTheNameSaysOrNothing(t *testing.T) {
	l := newFakeLog(t)
	for name, want := range map[string]string{
		"a.tar": "tar", "a.TAR": "tar", "a.tar.gz": "gzip", "a.tgz": "gzip", "shop.example": "directory", "json/": "directory",
		"-": "nothing", "json": "nothing", "a.yaml": "nothing", "a.zip": "nothing", "a.gz": "nothing", "a.tar.zst": "nothing", ".tar": "nothing",
	} {
		t.Run(name, func(t *testing.T) {
			t.Chdir(t.TempDir())
			code, _, errOut := runPlugin(t, "", "kubectl-retained", "export", "--with-secrets", "-o", name, l.checkpoints.Items[1].Name, "-n", "edge", "--server", l.url)

			got := "tar"
			switch entries, _ := os.ReadDir("."); {
			case len(entries) == 0:
				got = "nothing"
			case entries[0].IsDir():
				got = "directory"
			case strings.HasPrefix(read(t, name), "\x1f\x8b"):
				got = "gzip"
			}
			if got != want || (code == exitError) != (want == "nothing") {
				t.Errorf("wrote %s with exit code %d, want %s: %s", got, code, want, errOut)
			}
		})
	}
}

func TestVerifyKey_AcceptsUntouchedExport(t *testing.T) {
	l := newFakeLog(t)
	for _, name := range []string{"directory", "archive.tar", "archive.tar.gz"} {
		export := l.export(name, 0)
		l.expect("verify --key KEY -f "+export, 0, "unchanged since")
		l.expect("verify -f "+export, 2, "")
		l.expect("history --verify --key KEY -f "+export, 0, l.head())
	}
}

func TestVerifyKey_ReadsKeyThatPowerShellSaved(t *testing.T) {
	l := newFakeLog(t)
	write(t, l.keyFile, asUTF16(read(t, l.keyFile)))
	l.expect("history --verify --key KEY", 0, l.head())
}

// asUTF16 encodes an ASCII text as PowerShell's redirection does.
func asUTF16(text string) string {
	return "\xff\xfe" + strings.Join(strings.Split(strings.ReplaceAll(text, "\n", "\r\n"), ""), "\x00") + "\x00"
}

func TestVerifyKey_RejectsAnyModification(t *testing.T) {
	l := newFakeLog(t)
	dir := l.export("export", 0)
	command := "verify --key KEY -f " + dir
	err := filepath.WalkDir(dir, func(name string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if entry.IsDir() {
			added := filepath.Join(name, "added.yaml")
			write(t, added, "{apiVersion: v1, kind: ConfigMap}")
			l.expect(command, 1, "added.yaml was added")
			return os.Remove(added)
		}
		original := read(t, name)
		defer write(t, name, original)
		for _, modified := range []string{
			original + "\n", "x", strings.ReplaceAll(original, `"202`, `"201`),
			strings.Replace(original, `"items": [`, `"items": [{"apiVersion": "v1", "kind": "ConfigMap"},`, 1),
		} {
			if modified != original {
				write(t, name, modified)
				l.expect(command, 1, "ExportAltered")
			}
		}
		err = os.Remove(name)
		l.expect(command, 1, "ExportAltered")
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	l.expect(command, 0, "")
	write(t, l.keyFile, string(record.NewSigner([32]byte{2}).Keys().PEM()))
	l.expect(command, 1, "verifying the attestation")
}

func TestVerifyKey_RejectsAddedArchiveMembers(t *testing.T) {
	l := newFakeLog(t)
	name := l.export("export.tar", 0)
	const trailerBytes = 1024
	original := read(t, name)
	for _, header := range []*tar.Header{{Name: "outside.yaml"}, {Name: "export/objects.json", Typeflag: tar.TypeSymlink, Linkname: "other"}} {
		var added strings.Builder
		w := tar.NewWriter(&added)
		if err := errors.Join(w.WriteHeader(header), w.Close()); err != nil {
			t.Fatal(err)
		}
		write(t, name, original[:len(original)-trailerBytes]+added.String())
		l.expect("verify --key KEY -f "+name, 1, "was added")
	}
}

// The author of an export can have any digest signed, so the server's own statements must match too.
func TestVerifyKey_ComparesExportWithWhatTheServerSaw(t *testing.T) {
	l := newFakeLog(t)
	dir := l.export("export", 0)
	subject := record.Digest([]byte(read(t, dir+"/SHA256SUMS")))
	for _, tc := range []struct {
		edit func(*record.Attestation)
		code int
		want string
	}{
		{nil, 0, "unchanged"},
		{nil, 0, "is Verified."},
		{func(a *record.Attestation) { a.Time = a.Time.Add(time.Hour) }, 1, "is dated"},
		{func(a *record.Attestation) { a.Created = a.Created.Add(time.Hour) }, 1, "creation time"},
		{func(a *record.Attestation) { a.PlanID = "other" }, 1, "identity"},
		{func(a *record.Attestation) { a.Files[0].Digest = subject }, 1, "differs from the attestation"},
		{func(a *record.Attestation) { a.Verified = metav1.ConditionFalse }, 1, "Damaged"},
		{func(a *record.Attestation) { a.Verified = metav1.ConditionUnknown }, 2, "Unknown"},
	} {
		l.editAttestation = tc.edit
		write(t, dir+"/attestation.json", string(l.attest(l.checkpoints.Items[1].Name, subject)))
		l.expect("verify --key KEY -f "+dir, tc.code, tc.want)
	}
}

func TestExport_WarnsWithoutAttestation(t *testing.T) {
	l := newFakeLog(t)
	l.forbidden = "attestation"
	to := filepath.Join(t.TempDir(), "export")
	l.expect("export -o "+to+" "+l.checkpoints.Items[1].Name, 0, "Warning: the export has no attestation")
	l.expect("verify --key KEY -f "+to, 1, "has no attestation")
}
