package cli

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/holdfast-project/holdfast/internal/cli/rawinput"
)

// archiveOf returns a compressed archive with count members, whose names end with suffix.
func archiveOf(t *testing.T, count int, suffix string, content []byte) []byte {
	t.Helper()
	var out bytes.Buffer
	packed := gzip.NewWriter(&out)
	w := tar.NewWriter(packed)
	for i := range count {
		err := w.WriteHeader(&tar.Header{Typeflag: tar.TypeReg, Name: fmt.Sprint(i, suffix), Size: int64(len(content)), Mode: 0o600})
		if _, writeErr := w.Write(content); err != nil || writeErr != nil {
			t.Fatal(err, writeErr)
		}
	}
	if err := errors.Join(w.Close(), packed.Close()); err != nil {
		t.Fatal(err)
	}
	return out.Bytes()
}

// Each inner archive stays within the limit. Only their sum exceeds it.
func TestInputBudget_IsSharedByNestedArchives(t *testing.T) {
	const secret = "apiVersion: v1\nkind: Secret\nmetadata: {name: n, namespace: edge}\n"
	tests := []struct {
		name, suffix, content string
		limit                 func(*rawinput.Budget)
	}{
		{"objects", ".yaml", secret, func(b *rawinput.Budget) { b.Objects.Limit = 5 }},
		{"object bytes", ".yaml", secret, func(b *rawinput.Budget) { b.ObjectBytes.Limit = 500 }},
		{"contents", ".json", "{}" + strings.Repeat(" ", 5000), func(b *rawinput.Budget) { b.ArchiveBytes.Limit = 20_000 }},
		{"names", strings.Repeat("a", 4000) + ".json", "{}", func(b *rawinput.Budget) { b.ArchiveBytes.Limit = 20_000 }},
		{"unpacked bytes", ".json", "{}" + strings.Repeat(" ", 50_000), func(b *rawinput.Budget) { b.UnpackedBytes.Limit = 300_000 }},
		{"archives", ".json", "{}", func(b *rawinput.Budget) { b.Containers.Limit = 5 }},
		{"documents", ".yaml", strings.Repeat("a: [\n---\n", 20), func(b *rawinput.Budget) { b.Entries.Limit = 100 }},
		{"JSON values", ".json", strings.Repeat("{}", 20), func(b *rawinput.Budget) { b.Entries.Limit = 100 }},
		{"YAML nodes", ".yaml", strings.Repeat("- a\n", 20), func(b *rawinput.Budget) { b.YAMLIndicators.Limit = 100 }},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			inner := archiveOf(t, 1, tc.suffix, []byte(tc.content))
			for count, want := range map[int]error{1: nil, 10: rawinput.ErrTooLarge} {
				in := newInput(false)
				tc.limit(&in.budget)
				tree, err := rawinput.OpenTree(rawinput.StandardInput, bytes.NewReader(archiveOf(t, count, ".tgz", inner)), &in.budget)
				if err == nil {
					err = in.readTree(tree)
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
	for range rawinput.MaxArchives {
		fanOut = archiveOf(t, 50, ".tgz", fanOut)
	}
	for name, raw := range map[string][]byte{"fan-out": fanOut, "long name": archiveOf(t, 1, strings.Repeat("a", 1_000_000), nil)} {
		_, err := (&Files{Paths: []string{rawinput.StandardInput}, Stdin: bytes.NewReader(raw)}).Read()
		if !errors.Is(err, rawinput.ErrTooLarge) || len(err.Error()) > 200 {
			t.Errorf("%s: error %.300v, want a short size limit error", name, err)
		}
	}
}

func TestYAMLToJSON_LimitsOneDocument(t *testing.T) {
	if _, err := rawinput.YAMLToJSON(bytes.Repeat([]byte("- a\n"), rawinput.MaxYAMLIndicators/2+1), new(rawinput.NewBudget())); !errors.Is(err, rawinput.ErrTooLarge) {
		t.Errorf("yamlToJSON() error = %v, want a size limit error", err)
	}
}
