package source_test

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/cli/manifests"
	"github.com/holdfast-project/holdfast/internal/cli/source"
	"github.com/holdfast-project/holdfast/test/framework/clitest"
)

func tarOf(t *testing.T, files map[string][]byte) []byte {
	t.Helper()
	var out bytes.Buffer
	w := tar.NewWriter(&out)
	for _, name := range slices.Sorted(maps.Keys(files)) {
		err := w.WriteHeader(&tar.Header{Typeflag: tar.TypeReg, Name: name, Size: int64(len(files[name])), Mode: 0o600})
		if _, writeErr := w.Write(files[name]); err != nil || writeErr != nil {
			t.Fatal(err, writeErr)
		}
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	return out.Bytes()
}

func gzipOf(t *testing.T, raw []byte) []byte {
	t.Helper()
	var out bytes.Buffer
	w := gzip.NewWriter(&out)
	_, err := w.Write(raw)
	if err := errors.Join(err, w.Close()); err != nil {
		t.Fatal(err)
	}
	return out.Bytes()
}

// archiveOf returns a compressed archive with count members, whose names end with suffix.
func archiveOf(t *testing.T, count int, suffix string, content []byte) []byte {
	t.Helper()
	files := map[string][]byte{}
	for i := range count {
		files[fmt.Sprint(i, suffix)] = content
	}
	return gzipOf(t, tarOf(t, files))
}

// Each inner archive stays within the limit. Only their sum exceeds it.
func TestInputBudget_IsSharedByNestedArchives(t *testing.T) {
	const secret = "apiVersion: v1\nkind: Secret\nmetadata: {name: n, namespace: edge}\n"
	tests := []struct {
		name, suffix, content string
		limit                 func(*manifests.Budget)
	}{
		{"objects", ".yaml", secret, func(b *manifests.Budget) { b.Objects.Limit = 5 }},
		{"object bytes", ".yaml", secret, func(b *manifests.Budget) { b.ObjectBytes.Limit = 500 }},
		{"contents", ".json", "{}" + strings.Repeat(" ", 5000), func(b *manifests.Budget) { b.ArchiveBytes.Limit = 20_000 }},
		{"names", strings.Repeat("a", 4000) + ".json", "{}", func(b *manifests.Budget) { b.ArchiveBytes.Limit = 20_000 }},
		{"unpacked bytes", ".json", "{}" + strings.Repeat(" ", 50_000), func(b *manifests.Budget) { b.UnpackedBytes.Limit = 300_000 }},
		{"archives", ".json", "{}", func(b *manifests.Budget) { b.Containers.Limit = 5 }},
		{"documents", ".yaml", strings.Repeat("a: [\n---\n", 20), func(b *manifests.Budget) { b.Entries.Limit = 100 }},
		{"JSON values", ".json", strings.Repeat("{}", 20), func(b *manifests.Budget) { b.Entries.Limit = 100 }},
		{"YAML nodes", ".yaml", strings.Repeat("- a\n", 20), func(b *manifests.Budget) { b.YAMLValues.Limit = 100 }},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			inner := archiveOf(t, 1, tc.suffix, []byte(tc.content))
			for count, want := range map[int]error{1: nil, 10: manifests.ErrTooLarge} {
				in := source.NewInput(false)
				tc.limit(&in.Budget)
				tree, err := manifests.OpenTree(manifests.StandardInput, bytes.NewReader(archiveOf(t, count, ".tgz", inner)), &in.Budget)
				if err == nil {
					err = in.ReadTree(tree)
				}
				if !errors.Is(err, want) {
					t.Errorf("%d inner archives: error %v, want %v", count, err, want)
				}
			}
		})
	}
}

func TestFiles_RejectsSmallHostileArchives(t *testing.T) {
	fanOut := archiveOf(t, 1, ".json", []byte("{}"))
	for range manifests.MaxArchives {
		fanOut = archiveOf(t, 50, ".tgz", fanOut)
	}
	for name, raw := range map[string][]byte{"fan-out": fanOut, "long name": archiveOf(t, 1, strings.Repeat("a", 1_000_000), nil)} {
		_, err := (&source.Files{Paths: []string{manifests.StandardInput}, Stdin: bytes.NewReader(raw)}).Read()
		if !errors.Is(err, manifests.ErrTooLarge) || len(err.Error()) > 200 {
			t.Errorf("%s: error %.300v, want a short size limit error", name, err)
		}
	}
}

// A crafted archive can contain itself.
func TestFiles_LimitsArchiveNesting(t *testing.T) {
	raw := clitest.New(t).YAML(t)
	const deepest = manifests.MaxArchives + 1 // the outermost archive has depth 0
	for depth := range deepest + 2 {
		in, err := clitest.Stdin(raw).Read()
		if depth <= deepest && (err != nil || len(source.ObjectsOf[metav1.Object](in, "")) == 0) || depth > deepest && !errors.Is(err, manifests.ErrTooLarge) {
			t.Errorf("in %d archives: %v", depth, err)
		}
		name := "edge.tar"
		if depth == 0 {
			name = "edge.yaml"
		}
		raw = tarOf(t, map[string][]byte{name: raw})
	}
}
