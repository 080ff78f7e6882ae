package cli

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf16"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/holdfast-project/holdfast/internal/cli/rawinput"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// Every encoding of the same objects must pass verification.
func TestFiles_ReadsAllEncodings(t *testing.T) {
	e := newFixture(t)
	objects := e.stored()
	each := func(write func(o runtime.Object) []byte, before string) []byte {
		var all bytes.Buffer
		for _, o := range objects {
			all.WriteString(before)
			all.Write(write(o))
		}
		return all.Bytes()
	}
	asYAML := func(o runtime.Object) []byte { return marshalYAML(t, o) }
	asJSON := func(o runtime.Object) []byte { return marshalJSON(t, o) }
	list := map[string]any{"kind": "List", "apiVersion": "v1", "items": objects}
	tests := []struct {
		name  string
		input []byte
	}{
		{name: "a List in YAML", input: e.yaml(t)},
		{name: "a List in JSON", input: marshalJSON(t, list)},
		{name: "typed Lists in YAML whose items have no type", input: typedLists(t, objects)},
		{name: "a List of Lists", input: marshalJSON(t, map[string]any{"kind": "List", "apiVersion": "v1", "items": []any{list}})},
		{name: "many YAML documents", input: each(asYAML, "---\n")},
		{name: "many YAML documents with comments and directives", input: each(asYAML, "...\n# a comment\n%YAML 1.2\n--- # another\n")},
		{name: "many YAML documents with carriage returns", input: bytes.ReplaceAll(each(asYAML, "---\n"), []byte("\n"), []byte("\r\n"))},
		{name: "many JSON documents", input: each(asJSON, "\n")},
		{name: "JSON and YAML documents separated by markers", input: append(each(asJSON, "\n---\n"), each(asYAML, "\n---\n")...)},
		{name: "every object twice", input: append(each(asYAML, "---\n"), each(asYAML, "---\n")...)},
		{name: "a byte order mark before JSON", input: append([]byte("\xef\xbb\xbf"), marshalJSON(t, list)...)},
		{name: "a byte order mark before YAML", input: append([]byte("\xef\xbb\xbf"), e.yaml(t)...)},
		{name: "YAML in flow style", input: append([]byte("# flow\n"), marshalJSON(t, list)...)},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			report := mustVerify(t, tc.input)
			if len(report.Checkpoints) != 2 || len(report.Intents) != 1 || report.Result() != ResultVerified {
				t.Errorf("%d checkpoints, %d intents, result %d, findings %v",
					len(report.Checkpoints), len(report.Intents), report.Result(), findingsOf(report))
			}
		})
	}
}

// typedLists writes one List per kind, as lists of built-in kinds look.
func typedLists(t *testing.T, objects []runtime.Object) []byte {
	t.Helper()
	lists := map[string][]any{}
	for _, o := range objects {
		item := decoded(t, marshalJSON(t, o)).(map[string]any)
		kind := fmt.Sprintf("apiVersion: %s\nkind: %sList\n", item["apiVersion"], item["kind"])
		delete(item, "apiVersion")
		delete(item, "kind")
		lists[kind] = append(lists[kind], item)
	}
	var all bytes.Buffer
	for kind, items := range lists {
		all.WriteString("---\n" + kind)
		all.Write(marshalYAML(t, map[string]any{"items": items}))
	}
	return all.Bytes()
}

func TestFiles_ReadsDirectoriesRecursively(t *testing.T) {
	e := newFixture(t)
	dir := t.TempDir()
	for i, o := range e.stored() {
		name := filepath.Join(dir, o.GetObjectKind().GroupVersionKind().Kind, fmt.Sprint(i)+rawinput.Extensions[i%len(rawinput.Extensions)])
		if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
			t.Fatal(err)
		}
		raw := marshalYAML(t, o)
		if filepath.Ext(name) == ".json" {
			raw = marshalJSON(t, o)
		}
		if err := os.WriteFile(name, raw, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.WriteFile(filepath.Join(dir, "README.md"), []byte("not: [an object"), 0o600); err != nil {
		t.Fatal(err)
	}
	link := filepath.Join(t.TempDir(), "link")
	if err := os.Symlink(dir, link); err != nil {
		t.Fatal(err)
	}
	for _, path := range []string{dir, link} {
		inv, err := (&Files{Paths: []string{path}}).Read()
		if err != nil {
			t.Fatal(err)
		}
		report, err := Verify(inv)
		if err != nil {
			t.Fatal(err)
		}
		if len(report.Checkpoints) != 2 || report.Result() != ResultVerified {
			t.Errorf("%s: %d checkpoints, result %d", path, len(report.Checkpoints), report.Result())
		}
	}
}

func TestFiles_Namespace(t *testing.T) {
	e := newFixture(t)
	for _, o := range e.stored() {
		o.(metav1.Object).SetNamespace("")
	}
	input := e.yaml(t)
	tests := []struct {
		name, namespace string
		input           []byte
		checkpoints     int
	}{
		{name: "objects without a namespace default to the selected one", namespace: namespace, input: input, checkpoints: 2},
		{name: "objects in other namespaces are dropped", namespace: "other", input: newFixture(t).yaml(t), checkpoints: 0},
		{name: "objects in the selected namespace are read", namespace: namespace, input: newFixture(t).yaml(t), checkpoints: 2},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			inv, err := (&Files{Paths: []string{"-"}, Stdin: bytes.NewReader(tc.input), Namespace: tc.namespace}).Read()
			if err != nil {
				t.Fatal(err)
			}
			report, err := Verify(inv)
			if err != nil {
				t.Fatal(err)
			}
			if got := len(report.Checkpoints); got != tc.checkpoints {
				t.Errorf("%d checkpoints, want %d", got, tc.checkpoints)
			}
		})
	}
	if _, err := verifyBytes(input); err == nil || !strings.Contains(err.Error(), "has no namespace") {
		t.Errorf("without any namespace: error %v", err)
	}
}

func TestFiles_RejectsMalformedInput(t *testing.T) {
	const secret = "apiVersion: v1\nkind: Secret\nmetadata: {name: n, namespace: edge}\n"
	const cfg = "apiVersion: haproxy-haptic.org/v1alpha1\nkind: HAProxyCfg\nmetadata: {name: n, namespace: edge, uid: u}\n"
	utf16Text := []byte("\xff\xfe")
	for _, unit := range utf16.Encode([]rune(cfg)) {
		utf16Text = append(utf16Text, byte(unit), byte(unit>>8))
	}
	tests := []struct {
		name, input, want string
	}{
		{name: "invalid YAML", input: "a: [", want: "standard input is not valid YAML: yaml: line 1"},
		{name: "truncated JSON", input: `{"apiVersion":"v1","items":[`, want: "standard input is not valid JSON: unexpected end of input"},
		{name: "JSON syntax error", input: `{"apiVersion":never-shown}`, want: "syntax error at byte 16"},
		{name: "plain string", input: "never-shown", want: "a value that is not an object: found a JSON string"},
		{name: "no kind", input: "apiVersion: v1\n", want: "without apiVersion or kind"},
		{name: "List items is not an array", input: "apiVersion: v1\nkind: List\nitems: {a: b}\n", want: "the items field of a List is not an array"},
		{name: "two Lists without a document marker", input: strings.Repeat("apiVersion: v1\nkind: List\nitems: []\n", 2), want: "a List has two items fields"},
		{name: "List item is not an object", input: "apiVersion: v1\nkind: List\nitems: [never-shown]\n", want: "not an object: found a JSON string"},
		{name: "deeply nested Lists", input: strings.Repeat(`{"apiVersion":"v1","kind":"List","items":[`, 9) + strings.Repeat("]}", 9), want: "nested more than 4 deep"},
		{name: "an alias", input: "a: &never-shown b\nc: *never-shown\n", want: "anchors and aliases are not supported"},
		{name: "an unknown alias", input: "c: *never-shown\n", want: "unknown anchor"},
		{name: "deep nesting", input: strings.Repeat("[", 200) + strings.Repeat("]", 200), want: "nested more than 100 deep"},
		{name: "a key that is a list", input: "? [a]\n: b\n", want: "a mapping key is not a string"},
		{name: "UTF-16", input: string(utf16Text), want: "UTF-16"},
		{name: "field of the wrong type", input: cfg + "spec: {content: 12345}\n", want: "field spec.content has unexpected type number"},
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
			_, err := verifyBytes([]byte(tc.input))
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
	for version, wantConflict := range map[string]bool{"7": true, "8": false} {
		e := newFixture(t)
		healthy := e.yaml(t)
		e.maps[0].Spec.Entries = "changed"
		if !wantConflict {
			e.maps[0].ResourceVersion = "6"
		}
		dir := t.TempDir()
		for name, raw := range map[string][]byte{"a.yaml": healthy, "b.yaml": e.yaml(t)} {
			if err := os.WriteFile(filepath.Join(dir, name), raw, 0o600); err != nil {
				t.Fatal(err)
			}
		}
		in, err := (&Files{Paths: []string{dir}}).Read()
		if wantConflict {
			if err == nil || !strings.Contains(err.Error(), "a.yaml and in "+filepath.Join(dir, "b.yaml")) {
				t.Errorf("error %v, want both files named", err)
			}
			continue
		}
		if err != nil {
			t.Fatal(err)
		}
		if report, err := Verify(in); err != nil || report.Result() != ResultVerified {
			t.Errorf("version %s: %v, %v", version, findingsOf(report), err)
		}
	}
}

// Backups can be compressed or archived. Velero's layout contains every object twice.
func TestFiles_ReadsCompressedAndVeleroBackups(t *testing.T) {
	e := newFixture(t)
	packed := func(raw []byte) []byte {
		var out bytes.Buffer
		w := gzip.NewWriter(&out)
		_, err := w.Write(raw)
		if err := errors.Join(err, w.Close()); err != nil {
			t.Fatal(err)
		}
		return out.Bytes()
	}
	var archive bytes.Buffer
	w := tar.NewWriter(&archive)
	add := func(name string, raw []byte) {
		err := w.WriteHeader(&tar.Header{Typeflag: tar.TypeReg, Name: name, Size: int64(len(raw)), Mode: 0o600})
		if _, writeErr := w.Write(raw); err != nil || writeErr != nil {
			t.Fatal(err, writeErr)
		}
	}
	add("metadata/version", []byte("1.1.0"))
	for _, o := range e.stored() {
		kind := o.GetObjectKind().GroupVersionKind()
		name := o.(metav1.Object).GetName()
		resource := strings.ToLower(kind.Kind) + "s." + kind.Group
		add("resources/"+resource+"/namespaces/edge/"+name+".json", marshalJSON(t, o))
		add("resources/"+resource+"/"+kind.Version+"-preferredversion/namespaces/edge/"+name+".json", marshalJSON(t, o))
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	checkVerifies := func(t *testing.T, files *Files) {
		t.Helper()
		in, err := files.Read()
		if err != nil {
			t.Fatal(err)
		}
		if report, err := Verify(in); err != nil || len(report.Checkpoints) != 2 || report.Result() != ResultVerified {
			t.Errorf("%d checkpoints, result %d: %v, %v", len(report.Checkpoints), report.Result(), findingsOf(report), err)
		}
	}
	for name, raw := range map[string][]byte{
		"edge.yaml.gz": packed(e.yaml(t)), "backup.tar": archive.Bytes(), "backup.tar.gz": packed(archive.Bytes()),
	} {
		t.Run(name, func(t *testing.T) {
			top := t.TempDir()
			path := filepath.Join(top, "nightly", name)
			err := errors.Join(os.Mkdir(filepath.Dir(path), 0o700), os.WriteFile(path, raw, 0o600),
				// Unrelated files: Velero's indexes, and symlinks that users create.
				os.WriteFile(filepath.Join(top, "nightly", "nightly-resource-list.json.gz"), packed([]byte(`{"v1/Pod":["edge/web"]}`)), 0o600),
				os.WriteFile(filepath.Join(top, "nightly", "nightly-podvolumebackups.json.gz"), packed([]byte(`[]`)), 0o600),
				os.Symlink("nightly", filepath.Join(top, "latest")), os.Symlink("..", filepath.Join(top, "nightly", "up")), os.Symlink("gone", filepath.Join(top, "README")))
			if err != nil {
				t.Fatal(err)
			}
			checkVerifies(t, &Files{Paths: []string{path}})
			checkVerifies(t, &Files{Paths: []string{top}})
			checkVerifies(t, &Files{Paths: []string{filepath.Join(top, "latest")}})
			checkVerifies(t, &Files{Paths: []string{"-"}, Stdin: bytes.NewReader(raw)})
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
			_, err := w.Write(e.yaml(t))
			written <- errors.Join(err, w.Close())
		}()
		checkVerifies(t, &Files{Paths: []string{fmt.Sprintf("/dev/fd/%d", r.Fd())}})
		if err := <-written; err != nil {
			t.Error(err)
		}
	})
}

// The Helm release Secrets in a namespace can exceed the input size limit.
func TestFiles_UnrelatedSecretsDoNotCountTowardLimits(t *testing.T) {
	item := "- apiVersion: v1\n  data:\n    release: " + strings.Repeat("SDRzSUFBQUFB", 50_000) + "\n  kind: Secret\n  metadata:\n    name: sh.helm.release.v1.web.v%d\n    namespace: edge\n  type: helm.sh/release.v1\n"
	whole := string(newFixture(t).yaml(t))
	start := strings.Index(whole, "items:\n") + len("items:\n")
	readers := []io.Reader{strings.NewReader(whole[:start])}
	const releases = 1000 // 600 kB each
	for i := range releases {
		readers = append(readers, strings.NewReader(fmt.Sprintf(item, i)))
	}
	in, err := (&Files{Paths: []string{"-"}, Stdin: io.MultiReader(append(readers, strings.NewReader(whole[start:]))...)}).Read()
	if err != nil {
		t.Fatal(err)
	}
	if report, err := Verify(in); err != nil || report.Result() != ResultVerified {
		t.Errorf("%v, %v", findingsOf(report), err)
	}
}

// A backup tool reads one kind after another, and the output can change in between. The result is
// Unknown rather than Damaged. See velero-io/velero#5458.
func TestVerify_InconsistentSnapshotIsUnknown(t *testing.T) {
	tests := []struct {
		name string
		edit func(e *fixture, file *v1alpha1.HAProxyMapFile)
		want Result
	}{
		{"a checkpoint file is missing from a consistent snapshot", func(*fixture, *v1alpha1.HAProxyMapFile) {}, ResultDamaged},
		{"a file of the ordinary output is missing too", func(e *fixture, _ *v1alpha1.HAProxyMapFile) {
			e.ordinary.Status.AuxiliaryFiles = &v1alpha1.AuxiliaryFileReferences{MapFiles: []v1alpha1.FileReference{{Kind: v1alpha1.KindMapFile, Name: "of-the-output", Namespace: namespace}}}
		}, ResultUnknown},
		{"the intent names a later output with the same files", func(e *fixture, _ *v1alpha1.HAProxyMapFile) {
			text := e.retained.Annotations[v1alpha1.AnnotationDeploymentIntent]
			e.retained.Annotations[v1alpha1.AnnotationDeploymentIntent] = strings.Replace(text, e.newest.Spec.Checksum, "0123456789abcdef", 1)
		}, ResultUnknown},
		{"the output owns a file that it does not reference yet", func(e *fixture, file *v1alpha1.HAProxyMapFile) {
			e.ordinary.Status.AuxiliaryFiles = &v1alpha1.AuxiliaryFileReferences{}
			owned := file.DeepCopy()
			controller := true
			owned.Name = "of-the-output"
			owned.UID = "of-the-output"
			owned.OwnerReferences = []metav1.OwnerReference{{APIVersion: v1alpha1.SchemeGroupVersion.String(), Kind: v1alpha1.KindCfg, Name: e.ordinary.Name, UID: e.ordinary.UID, Controller: &controller}}
			e.maps = append(e.maps, owned)
		}, ResultUnknown},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			e := newFixture(t)
			missing := e.maps[0]
			e.maps = e.maps[1:]
			tc.edit(e, missing)
			if report := mustVerify(t, e.yaml(t)); report.Result() != tc.want {
				t.Errorf("result %d, want %d: %v", report.Result(), tc.want, findingsOf(report))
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
			_, err := (&Files{Paths: tc.paths, Stdin: strings.NewReader("")}).Read()
			if err == nil || !strings.Contains(err.Error(), tc.want) {
				t.Errorf("error %v, want one with %q", err, tc.want)
			}
		})
	}
}

// YAML writers leave some strings unquoted that parsers would read as numbers or booleans.
func TestYAMLToJSON_KeepsAmbiguousScalarsAsStrings(t *testing.T) {
	tests := []struct{ yaml, json string }{
		{"12e4567890123456", `"12e4567890123456"`},
		{"0123456789012345", `"0123456789012345"`},
		{"1_000", `"1_000"`},
		{"0x1F", `"0x1F"`},
		{"1:30", `"1:30"`},
		{"2026-03-01T12:00:00Z", `"2026-03-01T12:00:00Z"`},
		{"yes", `"yes"`},
		{"1.5", `"1.5"`},
		{"12", "12"},
		{"-3", "-3"},
		{`"12"`, `"12"`},
		{"!!str 12", `"12"`},
		{"true", "true"},
		{"~", "null"},
	}
	for _, tc := range tests {
		got, err := rawinput.YAMLToJSON([]byte("a: "+tc.yaml), new(rawinput.NewBudget()))
		if err != nil {
			t.Errorf("%s: %v", tc.yaml, err)
			continue
		}
		if want := `{"a":` + tc.json + "}\n"; string(got) != want {
			t.Errorf("%s became %s, want %s", tc.yaml, got, want)
		}
	}
}

// A crafted archive can contain itself.
func TestFiles_LimitsArchiveNesting(t *testing.T) {
	raw := newFixture(t).yaml(t)
	const deepest = rawinput.MaxArchives + 1 // the outermost archive has depth 0
	for depth := range deepest + 2 {
		in, err := (&Files{Paths: []string{"-"}, Stdin: bytes.NewReader(raw)}).Read()
		if depth <= deepest && (err != nil || len(in.objects) == 0) || depth > deepest && !errors.Is(err, rawinput.ErrTooLarge) {
			t.Errorf("in %d archives: %v", depth, err)
		}
		var archive bytes.Buffer
		w := tar.NewWriter(&archive)
		name := "edge.tar"
		if depth == 0 {
			name = "edge.yaml"
		}
		err = w.WriteHeader(&tar.Header{Typeflag: tar.TypeReg, Name: name, Size: int64(len(raw)), Mode: 0o600})
		_, writeErr := w.Write(raw)
		if err := errors.Join(err, writeErr, w.Close()); err != nil {
			t.Fatal(err)
		}
		raw = archive.Bytes()
	}
}
