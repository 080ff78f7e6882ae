package source_test

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/yaml"
	"sigs.k8s.io/yaml/kyaml"

	"github.com/holdfast-project/holdfast/internal/cli/manifests"
	"github.com/holdfast-project/holdfast/internal/cli/source"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/clitest"
)

// Every encoding of the same objects must pass verification.
func TestFiles_ReadsAllEncodings(t *testing.T) {
	e := clitest.New(t)
	objects := e.Stored()
	each := func(write func(o runtime.Object) []byte, before string) []byte {
		var all bytes.Buffer
		for _, o := range objects {
			all.WriteString(before)
			all.Write(write(o))
		}
		return all.Bytes()
	}
	asYAML := func(o runtime.Object) []byte { return clitest.MarshalYAML(t, o) }
	asJSON := func(o runtime.Object) []byte { return clitest.MarshalJSON(t, o) }
	list := map[string]any{"kind": "List", "apiVersion": "v1", "items": objects}
	tests := []struct {
		name  string
		input []byte
	}{
		{name: "a List in YAML", input: e.YAML(t)},
		{name: "a List in JSON", input: clitest.MarshalJSON(t, list)},
		{name: "typed Lists in YAML whose items have no type", input: typedLists(t, objects)},
		{name: "a List of Lists", input: clitest.MarshalJSON(t, map[string]any{"kind": "List", "apiVersion": "v1", "items": []any{list}})},
		{name: "many YAML documents", input: each(asYAML, "---\n")},
		{name: "many YAML documents with comments and directives", input: each(asYAML, "...\n# a comment\n%YAML 1.2\n--- # another\n")},
		{name: "many YAML documents with carriage returns", input: bytes.ReplaceAll(each(asYAML, "---\n"), []byte("\n"), []byte("\r\n"))},
		{name: "many JSON documents", input: each(asJSON, "\n")},
		{name: "JSON and YAML documents separated by markers", input: append(each(asJSON, "\n---\n"), each(asYAML, "\n---\n")...)},
		{name: "every object twice", input: append(each(asYAML, "---\n"), each(asYAML, "---\n")...)},
		{name: "a byte order mark before JSON", input: append([]byte("\xef\xbb\xbf"), clitest.MarshalJSON(t, list)...)},
		{name: "a byte order mark before YAML", input: append([]byte("\xef\xbb\xbf"), e.YAML(t)...)},
		{name: "UTF-16, as PowerShell writes it", input: asUTF16(binary.LittleEndian, bytes.ReplaceAll(each(asYAML, "---\n"), []byte("\n"), []byte("\r\n")))},
		{name: "JSON in big-endian UTF-16", input: asUTF16(binary.BigEndian, clitest.MarshalJSON(t, list))},
		{name: "an alias", input: append([]byte("x: &kind List\nkind: *kind\napiVersion: v1\n"), clitest.MarshalYAML(t, map[string]any{"items": objects})...)},
		{name: "empty documents", input: each(asYAML, "---\nnull\n---#comment\n")},
		{name: "YAML in flow style", input: append([]byte("# flow\n"), clitest.MarshalJSON(t, list)...)},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			clitest.WantHealthy(t, clitest.VerifyBytes(t, tc.input))
		})
	}
}

func asUTF16(order binary.AppendByteOrder, text []byte) (encoded []byte) {
	for _, unit := range utf16.Encode([]rune("\ufeff" + string(text))) {
		encoded = order.AppendUint16(encoded, unit)
	}
	return encoded
}

// The encoder of kubectl's -o kyaml writes a backslash too many if a line starts with a carriage return. kubectl would
// restore the altered file, so that backup is damaged.
func TestFiles_ReadsKYAML(t *testing.T) {
	var out bytes.Buffer
	list := map[string]any{"kind": "List", "apiVersion": "v1", "items": clitest.New(t).Stored()}
	if err := new(kyaml.Encoder).FromObject(list, &out); err != nil {
		t.Fatal(err)
	}

	asKubectlReads, err := yaml.YAMLToJSON(out.Bytes())
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(clitest.Findings(clitest.VerifyBytes(t, asKubectlReads)), clitest.Findings(clitest.VerifyBytes(t, out.Bytes()))); diff != "" {
		t.Errorf("findings (-want +got):\n%s", diff)
	}

	clitest.WantHealthy(t, clitest.VerifyBytes(t, bytes.ReplaceAll(out.Bytes(), []byte(` \\r`), []byte(` \r`))))
}

// typedLists writes one List per kind, as lists of built-in kinds look.
func typedLists(t *testing.T, objects []runtime.Object) []byte {
	t.Helper()
	lists := map[string][]any{}
	for _, o := range objects {
		item := clitest.Untyped(t, o).(map[string]any)
		kind := fmt.Sprintf("apiVersion: %s\nkind: %sList\n", item["apiVersion"], item["kind"])
		delete(item, "apiVersion")
		delete(item, "kind")
		lists[kind] = append(lists[kind], item)
	}
	var all bytes.Buffer
	for kind, items := range lists {
		all.WriteString("---\n" + kind)
		all.Write(clitest.MarshalYAML(t, map[string]any{"items": items}))
	}
	return all.Bytes()
}

func TestFiles_ReadsDirectoriesRecursively(t *testing.T) {
	e := clitest.New(t)
	files := map[string][]byte{"README.md": []byte("not: [an object")}
	for i, o := range e.Stored() {
		name := filepath.Join(o.GetObjectKind().GroupVersionKind().Kind, fmt.Sprint(i)+manifests.Extensions[i%len(manifests.Extensions)])
		files[name] = clitest.MarshalYAML(t, o)
		if filepath.Ext(name) == ".json" {
			files[name] = clitest.MarshalJSON(t, o)
		}
	}
	clitest.WantHealthy(t, clitest.VerifyPath(t, tempDirWith(t, files)))
}

func TestFiles_Namespace(t *testing.T) {
	e := clitest.New(t)
	for _, o := range e.Stored() {
		o.(metav1.Object).SetNamespace("")
	}
	input := e.YAML(t)
	tests := []struct {
		name, namespace string
		input           []byte
		checkpoints     int
	}{
		{name: "objects without a namespace default to the selected one", namespace: clitest.Namespace, input: input, checkpoints: 2},
		{name: "objects in other namespaces are dropped", namespace: "other", input: clitest.New(t).YAML(t), checkpoints: 0},
		{name: "objects in the selected namespace are read", namespace: clitest.Namespace, input: clitest.New(t).YAML(t), checkpoints: 2},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			report := clitest.VerifyFiles(t, &source.Files{Paths: []string{"-"}, Stdin: bytes.NewReader(tc.input), Namespace: tc.namespace})
			if got := len(report.Checkpoints); got != tc.checkpoints {
				t.Errorf("%d checkpoints, want %d", got, tc.checkpoints)
			}
		})
	}
	if _, err := clitest.Stdin(input).Read(); err == nil || !strings.Contains(err.Error(), "has no namespace") {
		t.Errorf("without any namespace: error %v", err)
	}
}

func TestFiles_RejectsMalformedInput(t *testing.T) {
	const secret = "apiVersion: v1\nkind: Secret\nmetadata: {name: n, namespace: edge}\n"
	const cfg = "apiVersion: haproxy-haptic.org/v1alpha1\nkind: HAProxyCfg\nmetadata: {name: n, namespace: edge, uid: u}\n"
	tests := []struct {
		name, input, want string
	}{
		{name: "invalid YAML", input: "a: [", want: "standard input is not valid YAML: yaml: line 1"},
		{name: "truncated JSON", input: `{"apiVersion":"v1","items":[`, want: "standard input is not valid JSON: unexpected end of input"},
		{name: "JSON syntax error", input: `{"apiVersion":never-shown]`, want: "syntax error at byte 16"},
		{name: "plain string", input: "never-shown", want: "a value that is not an object"},
		{name: "no kind", input: "apiVersion: v1\n", want: "without apiVersion or kind"},
		{name: "List items is not an array", input: "apiVersion: v1\nkind: List\nitems: {a: b}\n", want: "a List whose items are not an array"},
		{name: "two Lists without a document marker", input: strings.Repeat("apiVersion: v1\nkind: List\nitems: []\n", 2), want: "a List with two items fields"},
		{name: "List item is not an object", input: "apiVersion: v1\nkind: List\nitems: [never-shown]\n", want: "not an object"},
		{name: "deeply nested Lists", input: strings.Repeat(`{"apiVersion":"v1","kind":"List","items":[`, 9) + strings.Repeat("]}", 9), want: "nested more than 4 deep"},
		{name: "an unknown alias", input: "c: *never-shown\n", want: "unknown anchor"},
		{name: "deep nesting", input: strings.Repeat("[", 200) + strings.Repeat("]", 200), want: "nested more than 100 deep"},
		{name: "a key that is a list", input: "? [a]\n: b\n", want: "a mapping key that is not a string"},
		{name: "field of the wrong type", input: cfg + "spec: {content: 12345}\n", want: "field spec.content has unexpected type number"},
		{name: "invalid time", input: "{apiVersion: v1, kind: Secret, metadata: {creationTimestamp: never-shown}}", want: "a time is not written like"},
		{name: "data that is not base64", input: secret + "data: {certificate: never-shown}\n", want: "a field is not valid base64"},
		{name: "duplicate field", input: cfg + "spec: {content: a, content: never-shown}\n", want: `duplicate field "spec.content"`},
		{name: "no name", input: "apiVersion: v1\nkind: Secret\nmetadata: {namespace: edge}\n", want: "missing or invalid metadata.name"},
		{name: "name with control characters", input: "apiVersion: v1\nkind: Secret\nmetadata: {name: \"a\\e[2J\", namespace: edge}\n", want: "missing or invalid metadata.name"},
		{name: "error in the second document", input: cfg + "---\n" + cfg + "spec: []\n", want: "standard input, document 2: decoding HAProxyCfg: field spec has unexpected type array"},
		{
			name: "conflicting copies of an object", input: cfg + "---\n" + cfg + "spec: {content: never-shown}\n",
			want: "HAProxyCfg/n in namespace edge appears twice with different content: in standard input and in standard input, document 2",
		},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			_, err := clitest.Stdin([]byte(tc.input)).Read()
			if err == nil || !strings.Contains(err.Error(), tc.want) {
				t.Fatalf("error %v, want one with %q", err, tc.want)
			}
			if strings.Contains(err.Error(), "never-shown") {
				t.Errorf("error leaks input content: %v", err)
			}
		})
	}
}

func TestFiles_NewerResourceVersionWins(t *testing.T) {
	e := clitest.New(t)
	healthy := e.YAML(t)
	e.Maps[0].Spec.Entries = "changed"
	dir := tempDirWith(t, map[string][]byte{"a.yaml": healthy, "b.yaml": e.YAML(t)})
	if _, err := (&source.Files{Paths: []string{dir}}).Read(); err == nil || !strings.Contains(err.Error(), "a.yaml and in "+filepath.Join(dir, "b.yaml")) {
		t.Errorf("with equal versions: error %v, want both files named", err)
	}
	e.Maps[0].ResourceVersion = "6"
	clitest.WantHealthy(t, clitest.VerifyPath(t, tempDirWith(t, map[string][]byte{"a.yaml": healthy, "b.yaml": e.YAML(t)})))
}

// Backups can be compressed or archived. Velero's layout contains every object twice.
func TestFiles_ReadsCompressedAndVeleroBackups(t *testing.T) {
	e := clitest.New(t)
	files := map[string][]byte{"metadata/version": []byte("1.1.0")}
	for _, o := range e.Stored() {
		kind := o.GetObjectKind().GroupVersionKind()
		name := o.(metav1.Object).GetName()
		resource := strings.ToLower(kind.Kind) + "s." + kind.Group
		files["resources/"+resource+"/namespaces/edge/"+name+".json"] = clitest.MarshalJSON(t, o)
		files["resources/"+resource+"/"+kind.Version+"-preferredversion/namespaces/edge/"+name+".json"] = clitest.MarshalJSON(t, o)
	}
	archive := tarOf(t, files)
	for name, raw := range map[string][]byte{
		"edge.yaml.gz": gzipOf(t, e.YAML(t)), "backup.tar": archive, "backup.tar.gz": gzipOf(t, archive),
	} {
		t.Run(name, func(t *testing.T) {
			top := t.TempDir()
			path := filepath.Join(top, "nightly", name)
			err := errors.Join(os.Mkdir(filepath.Dir(path), 0o700), os.WriteFile(path, raw, 0o600),
				// Unrelated files: Velero's indexes, and symlinks that users create.
				os.WriteFile(filepath.Join(top, "nightly", "nightly-resource-list.json.gz"), gzipOf(t, []byte(`{"v1/Pod":["edge/web"]}`)), 0o600),
				os.WriteFile(filepath.Join(top, "nightly", "nightly-podvolumebackups.json.gz"), gzipOf(t, []byte(`[]`)), 0o600),
				os.Symlink("nightly", filepath.Join(top, "latest")), os.Symlink("..", filepath.Join(top, "nightly", "up")), os.Symlink("gone", filepath.Join(top, "README")))
			if err != nil {
				t.Fatal(err)
			}
			clitest.WantHealthy(t, clitest.VerifyPath(t, path))
			clitest.WantHealthy(t, clitest.VerifyPath(t, top))
			clitest.WantHealthy(t, clitest.VerifyPath(t, filepath.Join(top, "latest")))
			clitest.WantHealthy(t, clitest.VerifyBytes(t, raw))
		})
	}
	t.Run("pipe from process substitution", func(t *testing.T) {
		r, w, err := os.Pipe()
		if err != nil {
			t.Fatal(err)
		}
		defer r.Close()
		written := make(chan error, 1)
		go func() {
			_, err := w.Write(e.YAML(t))
			written <- errors.Join(err, w.Close())
		}()
		clitest.WantHealthy(t, clitest.VerifyPath(t, fmt.Sprintf("/dev/fd/%d", r.Fd())))
		if err := <-written; err != nil {
			t.Error(err)
		}
	})
}

// The Helm release Secrets in a namespace can exceed the input size limit.
func TestFiles_UnrelatedSecretsDoNotCountTowardLimits(t *testing.T) {
	item := "- apiVersion: v1\n  data:\n    release: " + strings.Repeat("SDRzSUFBQUFB", 50_000) + "\n  kind: Secret\n  metadata:\n    name: sh.helm.release.v1.web.v%d\n    namespace: edge\n  type: helm.sh/release.v1\n"
	whole := string(clitest.New(t).YAML(t))
	start := strings.Index(whole, "items:\n") + len("items:\n")
	readers := []io.Reader{strings.NewReader(whole[:start])}
	const releases = 1000 // 600 kB each
	for i := range releases {
		readers = append(readers, strings.NewReader(fmt.Sprintf(item, i)))
	}
	readers = append(readers, strings.NewReader(whole[start:]))
	clitest.WantHealthy(t, clitest.VerifyFiles(t, &source.Files{Paths: []string{"-"}, Stdin: io.MultiReader(readers...)}))
}

// A backup tool reads one kind after another, and the output can change in between. The result is
// Unknown rather than Damaged. See velero-io/velero#5458.
func TestVerify_InconsistentSnapshotIsUnknown(t *testing.T) {
	tests := []struct {
		name string
		edit func(e *clitest.Fixture, file *v1alpha1.HAProxyMapFile)
		want source.Result
	}{
		{"a checkpoint file is missing from a consistent snapshot", func(*clitest.Fixture, *v1alpha1.HAProxyMapFile) {}, source.ResultDamaged},
		{"a file of the ordinary output is missing too", func(e *clitest.Fixture, _ *v1alpha1.HAProxyMapFile) {
			e.Ordinary.Status.AuxiliaryFiles = &v1alpha1.AuxiliaryFileReferences{MapFiles: []v1alpha1.FileReference{{Kind: v1alpha1.KindMapFile, Name: "of-the-output", Namespace: clitest.Namespace}}}
		}, source.ResultUnknown},
		{"the intent names a later output with the same files", func(e *clitest.Fixture, _ *v1alpha1.HAProxyMapFile) {
			text := e.Retained.Annotations[v1alpha1.AnnotationDeploymentIntent]
			e.Retained.Annotations[v1alpha1.AnnotationDeploymentIntent] = strings.Replace(text, e.Newest.Spec.Checksum, "0123456789abcdef", 1)
		}, source.ResultUnknown},
		{"the output owns a file that it does not reference yet", func(e *clitest.Fixture, file *v1alpha1.HAProxyMapFile) {
			e.Ordinary.Status.AuxiliaryFiles = &v1alpha1.AuxiliaryFileReferences{}
			owned := file.DeepCopy()
			controller := true
			owned.Name = "of-the-output"
			owned.UID = "of-the-output"
			owned.OwnerReferences = []metav1.OwnerReference{{APIVersion: v1alpha1.SchemeGroupVersion.String(), Kind: v1alpha1.KindCfg, Name: e.Ordinary.Name, UID: e.Ordinary.UID, Controller: &controller}}
			e.Maps = append(e.Maps, owned)
		}, source.ResultUnknown},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			e := clitest.New(t)
			missing := e.Maps[0]
			e.Maps = e.Maps[1:]
			tc.edit(e, missing)
			if report := e.Report(t); report.Result() != tc.want {
				t.Errorf("result %d, want %d: %v", report.Result(), tc.want, clitest.Findings(report))
			}
		})
	}
}

func TestFiles_RejectsInvalidPaths(t *testing.T) {
	empty := t.TempDir()
	dangling := t.TempDir()
	if err := os.Symlink("gone", filepath.Join(dangling, "edge.yaml")); err != nil {
		t.Fatal(err)
	}
	tests := []struct {
		name  string
		paths []string
		want  string
	}{
		{name: "a file that does not exist", paths: []string{filepath.Join(empty, "none.yaml")}, want: "no such file"},
		{name: "a directory without files", paths: []string{empty}, want: "contains no .yaml, .yml or .json file"},
		{name: "a dangling symlink", paths: []string{dangling}, want: "no such file"},
		{name: "standard input twice", paths: []string{"-", "-"}, want: "only once"},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			_, err := (&source.Files{Paths: tc.paths, Stdin: strings.NewReader("")}).Read()
			if err == nil || !strings.Contains(err.Error(), tc.want) {
				t.Errorf("error %v, want one with %q", err, tc.want)
			}
		})
	}
}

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
	e := clitest.New(t)
	e.Retained.ResourceVersion = "7"
	healthy := e.YAML(t)
	metadata := append([]byte("\x00\x05\x16\x07\x00\x02\x00\x00Mac OS X        "), make([]byte, 130)...)
	mac := tarOf(t, map[string][]byte{"edge/._edge.yaml": metadata, "edge/edge.yaml": healthy})
	for _, o := range e.Stored() {
		o.(metav1.Object).SetManagedFields([]metav1.ManagedFieldsEntry{{Manager: "haptic", Operation: "Update"}})
	}
	managed := e.YAML(t)
	for name, directory := range map[string]string{
		"archive created on macOS":                tempDirWith(t, map[string][]byte{"edge.tar": mac}),
		"directory with macOS metadata files":     tempDirWith(t, map[string][]byte{"edge.yaml": healthy, "._edge.yaml": metadata}),
		"copies with and without managedFields":   tempDirWith(t, map[string][]byte{"a.yaml": healthy, "b.yaml": managed}),
		"unrelated CI pipeline with YAML anchors": tempDirWith(t, map[string][]byte{"edge.yaml": healthy, ".gitlab-ci.yml": []byte("a: &b {c: d}\ne: *b\n")}),
		"unrelated Helm template":                 tempDirWith(t, map[string][]byte{"edge.yaml": healthy, "templates/web.yaml": []byte("{{- if .Values.web }}\nkind: Pod\n{{- end }}\n")}),
		"unrelated encrypted Secret":              tempDirWith(t, map[string][]byte{"edge.yaml": healthy, "db.yaml": []byte("apiVersion: v1\nkind: Secret\nmetadata: {name: db, namespace: edge}\ndata: {password: 'ENC[AES256_GCM,data:x]'}\n")}),
	} {
		t.Run(name, func(t *testing.T) {
			clitest.WantHealthy(t, clitest.VerifyPath(t, directory))
		})
	}
}

// Tools such as must-gather, jq and SOPS replace the values of Secrets.
func TestVerify_RedactedSecretsAreUnknown(t *testing.T) {
	for name, value := range map[string]any{
		"SOPS": "ENC[AES256_GCM,data:abc,type:str]", "placeholder": "REDACTED", "placeholder in angle brackets": "<redacted>", "empty": "", "null": nil, "must-gather": "MTcwNCBieXRlcyBsb25n",
	} {
		items := clitest.Untyped(t, clitest.New(t).Stored()).([]any)
		for _, item := range items {
			if object := item.(map[string]any); object["kind"] == "Secret" {
				data := object["data"].(map[string]any)
				for key := range data {
					data[key] = value
				}
			}
		}
		if report := clitest.VerifyBytes(t, clitest.MarshalJSON(t, map[string]any{"apiVersion": "v1", "kind": "List", "items": items})); report.Result() != source.ResultUnknown {
			t.Errorf("%s: result %d: %v", name, report.Result(), clitest.Findings(report))
		}
	}
}

// A backup that was read object by object, or that has only one page of a list, is Unknown rather
// than Damaged. See velero-io/velero#5458.
func TestVerify_PartialBackupIsUnknown(t *testing.T) {
	e := clitest.New(t)
	e.Ordinary.Status.RetainedConfigs[1].Name = clitest.TemplateName + "-haproxycfg-retained-" + strings.Repeat("a", 64)
	e.Ordinary.Status.AuxiliaryFiles = &v1alpha1.AuxiliaryFileReferences{MapFiles: []v1alpha1.FileReference{{Kind: v1alpha1.KindMapFile, Name: "of-the-output", Namespace: clitest.Namespace}}}
	if report := e.Report(t); report.Result() != source.ResultUnknown {
		t.Errorf("objects read one by one: result %d: %v", report.Result(), clitest.Findings(report))
	}

	e = clitest.New(t)
	page, err := json.Marshal(map[string]any{"apiVersion": "haproxy-haptic.org/v1alpha1", "kind": "HAProxyMapFileList", "metadata": map[string]any{"continue": "x"}, "items": e.Maps[:1]})
	if err != nil {
		t.Fatal(err)
	}
	e.Maps = nil
	if report := clitest.VerifyPath(t, tempDirWith(t, map[string][]byte{"a.yaml": e.YAML(t), "b.json": page})); report.Result() != source.ResultUnknown {
		t.Errorf("single page of a list: result %d: %v", report.Result(), clitest.Findings(report))
	}
}

func TestFiles_RejectsUnsupportedCompression(t *testing.T) {
	file := filepath.Join(tempDirWith(t, map[string][]byte{"edge.zip": []byte("PK\x03\x04 and more")}), "edge.zip")
	if _, err := (&source.Files{Paths: []string{file}}).Read(); err == nil || !strings.Contains(err.Error(), "compressed with zip, but only gzip is supported") {
		t.Errorf("Read() error = %v, want an unsupported compression error", err)
	}
}

func TestInput_CountsIgnoredObjects(t *testing.T) {
	e := clitest.New(t)
	e.Others = append(e.Others, &corev1.Service{TypeMeta: metav1.TypeMeta{APIVersion: "v1", Kind: "Service"}})
	if got, want := e.Report(t).Input.Ignored, 2; got != want {
		t.Errorf("Ignored = %d, want %d", got, want)
	}
}

func TestTerminalText_KeepsDifferentValuesApart(t *testing.T) {
	report := clitest.New(t).Report(t)
	stored := report.Checkpoints[0].View.Status
	copied := report.Checkpoints[0].View.DeepCopy()
	copied.Status.StoredName = "copy"
	report.Checkpoints = append(report.Checkpoints, source.Checkpoint{View: copied})
	digest := "sha256:" + strings.Repeat("a", 63)
	for expected, found := range map[string]string{stored.StoredName: "copy", digest + "1": digest + "2"} {
		finding := fmt.Sprintf(": expected %q, found %q", expected, found)
		if diff := cmp.Diff(report.Checkpoints[0].View.Name+finding, report.TerminalText()(stored.StoredName+finding)); diff != "" {
			t.Errorf("text (-want +got):\n%s", diff)
		}
	}
}
