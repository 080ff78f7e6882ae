package cli

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"strings"
	"testing"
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
		limit                 func(*inputBudget)
	}{
		{"objects", ".yaml", secret, func(b *inputBudget) { b.objects.limit = 5 }},
		{"object bytes", ".yaml", secret, func(b *inputBudget) { b.objectBytes.limit = 500 }},
		{"contents", ".json", "{}" + strings.Repeat(" ", 5000), func(b *inputBudget) { b.archiveBytes.limit = 20_000 }},
		{"names", strings.Repeat("a", 4000) + ".json", "{}", func(b *inputBudget) { b.archiveBytes.limit = 20_000 }},
		{"unpacked bytes", ".json", "{}" + strings.Repeat(" ", 50_000), func(b *inputBudget) { b.unpackedBytes.limit = 300_000 }},
		{"archives", ".json", "{}", func(b *inputBudget) { b.containers.limit = 5 }},
		{"documents", ".yaml", strings.Repeat("a: [\n---\n", 20), func(b *inputBudget) { b.entries.limit = 100 }},
		{"JSON values", ".json", strings.Repeat("{}", 20), func(b *inputBudget) { b.entries.limit = 100 }},
		{"YAML nodes", ".yaml", strings.Repeat("- a\n", 20), func(b *inputBudget) { b.yamlIndicators.limit = 100 }},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			inner := archiveOf(t, 1, tc.suffix, []byte(tc.content))
			for count, want := range map[int]error{1: nil, 10: errTooLarge} {
				in := newInput(false)
				tc.limit(&in.budget)
				tree, err := openTree(standardInput, bytes.NewReader(archiveOf(t, count, ".tgz", inner)), &in.budget)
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
	for range maxArchives {
		fanOut = archiveOf(t, 50, ".tgz", fanOut)
	}
	for name, raw := range map[string][]byte{"fan-out": fanOut, "long name": archiveOf(t, 1, strings.Repeat("a", 1_000_000), nil)} {
		_, err := (&Files{Paths: []string{standardInput}, Stdin: bytes.NewReader(raw)}).Read()
		if !errors.Is(err, errTooLarge) || len(err.Error()) > 200 {
			t.Errorf("%s: error %.300v, want a short size limit error", name, err)
		}
	}
}

func TestYAMLToJSON_LimitsOneDocument(t *testing.T) {
	if _, err := yamlToJSON(bytes.Repeat([]byte("- a\n"), maxYAMLIndicators/2+1), new(newInputBudget())); !errors.Is(err, errTooLarge) {
		t.Errorf("yamlToJSON() error = %v, want a size limit error", err)
	}
}
