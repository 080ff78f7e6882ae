package api

import (
	"encoding/json"
	"slices"
	"testing"

	"github.com/holdfast-project/holdfast/internal/stored/plan"
)

// manifestOf returns a manifest with the configuration and a file for each byte. Some are invalid or collide.
func manifestOf(choices []byte) Manifest {
	paths := []string{"a", "b", "c", "d/e", `"ö"`, "A", "d", "../f"}
	files := []File{Declare(File{Path: ConfigPath, Kind: plan.FileConfig}, nil)}
	for _, c := range choices {
		files = append(files, Declare(File{Path: paths[int(c)%len(paths)], Kind: plan.FileMap, ReloadOnChange: c > 8}, []byte{c}))
	}
	return Manifest{
		IdentityVersion: IdentityVersion, PlanSchemaVersion: PlanSchemaVersion, PlanID: files[0].Digest, PlanProof: files[0].Proof,
		Token: Token{LeaderEpoch: 1}, Mode: ModeAuto, Files: files,
	}
}

// A patch yields the same files as the whole manifest.
func FuzzPatch(f *testing.F) {
	for _, target := range [][]byte{{}, {0, 9, 3}, {3, 1, 0}, {0, 4, 1, 3}, {0, 3}, {0, 5, 3}, {0, 6, 3}, {0, 7, 3}, {0, 1, 3, 3}} {
		f.Add([]byte{0, 1, 3}, target)
	}
	f.Fuzz(func(t *testing.T, from, to []byte) {
		base := manifestOf(from)
		want := manifestOf(to)
		if base.Validate() != nil || len(want.Files) > plan.LargeFiles {
			return
		}
		got := want
		got.Files = nil
		got.FileEdits = &NewPatch(Content{Files: base.Files}, Content{Files: want.Files}).Files
		if err := got.ExpandFiles(base.Files); err != nil || !slices.Equal(want.Files, got.Files) {
			t.Fatalf("ExpandFiles() = %v, %v, want %v", got.Files, err, want.Files)
		}
	})
}

func FuzzExpandFiles(f *testing.F) {
	for _, edits := range []string{
		`[{"keep":1,"skip":1}]`, `[{"skip":1}]`, `[{"keep":-1}]`, `[{"skip":-1}]`, `[{"keep":9}]`, `[{"keep":1,"skip":9223372036854775807}]`, `[{"insert":[{"path":"x"}]}]`,
	} {
		f.Add([]byte(edits))
	}
	base := manifestOf([]byte{0, 1}).Files
	want := manifestOf([]byte{1}).Files
	f.Fuzz(func(t *testing.T, edits []byte) {
		m := Manifest{FileEdits: &FileEdits{Proof: FilesProof(want)}}
		if json.Unmarshal(edits, &m.FileEdits.Edits) == nil && m.ExpandFiles(base) == nil && !slices.Equal(want, m.Files) {
			t.Errorf("accepted files that do not match the proof: %v", m.Files)
		}
	})
}
