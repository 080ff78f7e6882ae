package cli

import (
	"archive/tar"
	"bytes"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// tempDirWith creates a temporary directory that contains the given files.
func tempDirWith(t *testing.T, files map[string][]byte) string {
	t.Helper()
	dir := t.TempDir()
	for name, raw := range files {
		path := filepath.Join(dir, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, raw, 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

// Each case is a backup of the same healthy installation.
func TestFiles_ToleratesUnrelatedFilesAndDuplicates(t *testing.T) {
	e := newFixture(t)
	e.retained.ResourceVersion = "7"
	healthy := e.yaml(t)
	double := append([]byte("\x00\x05\x16\x07\x00\x02\x00\x00Mac OS X        "), make([]byte, 130)...)

	var mac bytes.Buffer
	w := tar.NewWriter(&mac)
	for _, f := range []struct {
		name string
		raw  []byte
	}{{"edge/._edge.yaml", double}, {"edge/edge.yaml", healthy}} {
		err := w.WriteHeader(&tar.Header{Typeflag: tar.TypeReg, Name: f.name, Size: int64(len(f.raw)), Mode: 0o600})
		if _, writeErr := w.Write(f.raw); err != nil || writeErr != nil {
			t.Fatal(err, writeErr)
		}
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	for _, o := range e.stored() {
		o.(metav1.Object).SetManagedFields([]metav1.ManagedFieldsEntry{{Manager: "haptic", Operation: "Update"}})
	}
	managed := e.yaml(t)
	exports := t.TempDir()
	if err := errors.Join(exportOf(t, e, e.newest.Name, true).Write(t.Context(), filepath.Join(exports, "one")),
		exportOf(t, e, e.predecessor.Name, false).Write(t.Context(), filepath.Join(exports, "two")),
		os.WriteFile(filepath.Join(exports, "one", ".DS_Store"), double, 0o600),
		os.WriteFile(filepath.Join(exports, "one", "SHA256SUMS"), nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	for name, directory := range map[string]string{
		"archive created on macOS":                tempDirWith(t, map[string][]byte{"edge.tar": mac.Bytes()}),
		"directory with macOS metadata files":     tempDirWith(t, map[string][]byte{"edge.yaml": healthy, "._edge.yaml": double}),
		"copies with and without managedFields":   tempDirWith(t, map[string][]byte{"a.yaml": healthy, "b.yaml": managed}),
		"exports with and without Secrets":        exports,
		"unrelated CI pipeline with YAML anchors": tempDirWith(t, map[string][]byte{"edge.yaml": healthy, ".gitlab-ci.yml": []byte("a: &b {c: d}\ne: *b\n")}),
		"unrelated Helm template":                 tempDirWith(t, map[string][]byte{"edge.yaml": healthy, "templates/web.yaml": []byte("{{- if .Values.web }}\nkind: Pod\n{{- end }}\n")}),
		"unrelated encrypted Secret":              tempDirWith(t, map[string][]byte{"edge.yaml": healthy, "db.yaml": []byte("apiVersion: v1\nkind: Secret\nmetadata: {name: db, namespace: edge}\ndata: {password: 'ENC[AES256_GCM,data:x]'}\n")}),
	} {
		t.Run(name, func(t *testing.T) {
			if report := verifyDirectory(t, directory); len(report.Checkpoints) != 2 || report.Result() != ResultVerified {
				t.Errorf("%d checkpoints, result %d: %v", len(report.Checkpoints), report.Result(), findingsOf(report))
			}
		})
	}
}

// Tools such as must-gather, jq and SOPS replace the values of Secrets.
func TestVerify_RedactedSecretsAreUnknown(t *testing.T) {
	for name, value := range map[string]any{
		"SOPS": "ENC[AES256_GCM,data:abc,type:str]", "placeholder": "REDACTED", "placeholder in angle brackets": "<redacted>", "empty": "", "null": nil, "must-gather": "MTcwNCBieXRlcyBsb25n",
	} {
		items := decoded(t, marshalJSON(t, newFixture(t).stored())).([]any)
		for _, item := range items {
			if object := item.(map[string]any); object["kind"] == "Secret" {
				data := object["data"].(map[string]any)
				for key := range data {
					data[key] = value
				}
			}
		}
		if report := mustVerify(t, marshalJSON(t, map[string]any{"apiVersion": "v1", "kind": "List", "items": items})); report.Result() != ResultUnknown {
			t.Errorf("%s: result %d: %v", name, report.Result(), findingsOf(report))
		}
	}
}

// A backup that was read object by object, or that has only one page of a list, is Unknown rather
// than Damaged. See velero-io/velero#5458.
func TestVerify_PartialBackupIsUnknown(t *testing.T) {
	e := newFixture(t)
	e.ordinary.Status.RetainedConfigs[1].Name = templateName + "-haproxycfg-retained-" + strings.Repeat("a", 64)
	e.ordinary.Status.AuxiliaryFiles = &v1alpha1.AuxiliaryFileReferences{MapFiles: []v1alpha1.FileReference{{Kind: v1alpha1.KindMapFile, Name: "of-the-output", Namespace: namespace}}}
	if report := mustVerify(t, e.yaml(t)); report.Result() != ResultUnknown {
		t.Errorf("objects read one by one: result %d: %v", report.Result(), findingsOf(report))
	}

	e = newFixture(t)
	page, err := json.Marshal(map[string]any{"apiVersion": "haproxy-haptic.org/v1alpha1", "kind": "HAProxyMapFileList", "metadata": map[string]any{"continue": "x"}, "items": e.maps[:1]})
	if err != nil {
		t.Fatal(err)
	}
	e.maps = nil
	if report := verifyDirectory(t, tempDirWith(t, map[string][]byte{"a.yaml": e.yaml(t), "b.json": page})); report.Result() != ResultUnknown {
		t.Errorf("single page of a list: result %d: %v", report.Result(), findingsOf(report))
	}
}

func TestFiles_RejectsUnsupportedCompression(t *testing.T) {
	file := filepath.Join(tempDirWith(t, map[string][]byte{"edge.zip": []byte("PK\x03\x04 and more")}), "edge.zip")
	if _, err := (&Files{Paths: []string{file}}).Read(); err == nil || !strings.Contains(err.Error(), "compressed with zip, but only gzip is supported") {
		t.Errorf("Read() error = %v, want an unsupported compression error", err)
	}
}
