package pack

import (
	"bytes"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
)

func TestCut(t *testing.T) {
	line := strings.Repeat("x", 999) + "\n"
	for name, tc := range map[string]struct {
		content string
		want    []int
	}{
		"at the limit":                   {strings.Repeat("x", MaxChunkBytes), []int{MaxChunkBytes}},
		"between lines":                  {strings.Repeat(line, 1100), []int{524_000, 524_000, 52_000}},
		"a long line between characters": {strings.Repeat("€", 200_000), []int{MaxChunkBytes - 2, 600_000 - MaxChunkBytes + 2}},
	} {
		t.Run(name, func(t *testing.T) {
			chunks := Cut([]byte(tc.content))
			var sizes []int
			for _, chunk := range chunks {
				sizes = append(sizes, len(chunk))
				if !utf8.Valid(chunk) {
					t.Error("a chunk is not valid UTF-8")
				}
			}

			if !slices.Equal(tc.want, sizes) || string(bytes.Join(chunks, nil)) != tc.content {
				t.Errorf("the chunks have the sizes %v, want %v, or another content", sizes, tc.want)
			}
		})
	}
}

func TestPackLarge_ChunksMustBeComplete(t *testing.T) {
	page := checkpoint.NewArtifact(checkpoint.General, "files/page.txt", bytes.Repeat([]byte("a line\n"), MaxChunkBytes/3))
	page.ReloadOnChange = true
	packed, err := PackLarge(newOutput(t, "retries 1", page, certificate("a", key)), 1, nil)
	if err != nil {
		t.Fatal(err)
	}

	got, err := Unpack(packed.Packed)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(packed, got, compareBytes); diff != "" {
		t.Errorf("Unpack() (-want +got):\n%s", diff)
	}

	incomplete := *packed.Packed
	incomplete.Artifacts = slices.DeleteFunc(slices.Clone(incomplete.Artifacts), func(a checkpoint.Artifact) bool {
		return a.Path == "files/page.txt.holdfast-chunk-002"
	})
	if _, err := Unpack(&incomplete); err == nil {
		t.Error("Unpack() accepts a file without its last chunk")
	}
}

// Release 0.2.0 must be able to read a standard fleet, and must not take a large one for damaged.
func TestPack_OnlyALargeFleetHasChunksAndTheirVersion(t *testing.T) {
	o := newOutput(t, "retries 1", checkpoint.NewArtifact(checkpoint.General, "files/page.txt", make([]byte, 2*MaxChunkBytes)))
	standard := mustPack(t, o, nil).Packed
	hasChunks := slices.ContainsFunc(standard.Artifacts, func(a checkpoint.Artifact) bool { return IsChunk(a.Path) })
	if hasChunks || standard.Plan.SchemaVersion != plan.PackedSchemaVersion {
		t.Errorf("a standard fleet has chunks, or the schema version %d", standard.Plan.SchemaVersion)
	}

	if large, err := PackLarge(o, 1, nil); err != nil || large.Packed.Plan.SchemaVersion != 3 {
		t.Errorf("PackLarge() = %v, or does not write version 3", err)
	}
}
