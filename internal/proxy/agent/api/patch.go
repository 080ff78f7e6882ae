package api

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/stored/plan"
	"github.com/holdfast-project/holdfast/internal/util/bytediff"
)

// EncodingDiff is the Content-Encoding of a part that holds the difference from the pod's applied plan, or from its
// file with the same path. Package bytediff defines the format. The manifest must have FileEdits.
const EncodingDiff = "holdfast-diff"

// Content is the part of an apply that depends only on the output.
type Content struct {
	Plan  []byte
	Files []File
	// Parts holds the contents of the files by path.
	Parts map[string][]byte
}

// Patch is a shorter encoding of an output for the pods that have applied a certain other output, the base.
type Patch struct {
	Files FileEdits
	// Plan and Parts hold differences in EncodingDiff. Content without one is sent whole.
	Plan  []byte
	Parts map[string][]byte
}

// FileEdits describes a list of files by its difference from the list of the base.
type FileEdits struct {
	Edits []FileEdit `json:"edits"`
	// Proof is the FilesProof of the resulting list.
	Proof string `json:"proof"`
}

// FileEdit is one step through the base's list: copy Keep files, drop Skip files, and then add Insert. The files after
// the last edit are kept.
//
// For example, {Keep: 1, Skip: 1, Insert: [B]} turns the list [a b c] into [a B c].
type FileEdit struct {
	Keep   int    `json:"keep,omitempty"`
	Skip   int    `json:"skip,omitempty"`
	Insert []File `json:"insert,omitempty"`
}

// NewPatch returns the patch that turns base into target.
func NewPatch(base, target Content) *Patch {
	p := &Patch{
		Files: FileEdits{Edits: diffFiles(base.Files, target.Files), Proof: FilesProof(target.Files)},
		Plan:  diffIfShorter(base.Plan, target.Plan), Parts: map[string][]byte{},
	}
	for _, f := range p.Files.Inserted() {
		if diff := diffIfShorter(base.Parts[f.Path], target.Parts[f.Path]); diff != nil {
			p.Parts[f.Path] = diff
		}
	}
	return p
}

// diffIfShorter returns the difference if it is less than half the size of target. Otherwise it returns nil, because
// compressing target is likely to save more.
func diffIfShorter(base, target []byte) []byte {
	if diff := bytediff.Diff(base, target); len(diff) < len(target)/2 {
		return diff
	}
	return nil
}

// diffFiles walks both lists from the start. Each edit keeps their common prefix, and resolves the next difference.
func diffFiles(base, target []File) []FileEdit {
	targetPaths := make(sets.Set[string], len(target))
	for _, f := range target {
		targetPaths.Insert(f.Path)
	}

	var edits []FileEdit
	for rest := target; ; {
		var edit FileEdit
		for edit.Keep < min(len(base), len(rest)) && base[edit.Keep] == rest[edit.Keep] {
			edit.Keep++
		}

		base = base[edit.Keep:]
		rest = rest[edit.Keep:]
		switch {
		case len(base) == 0 && len(rest) == 0:
			return edits
		case len(base) == 0 || len(rest) == 0:
			edit.Skip = len(base)
			edit.Insert = rest
		case base[0].Path == rest[0].Path: // the file has changed
			edit.Skip = 1
			edit.Insert = rest[:1]
		case targetPaths.Has(base[0].Path): // base[0] is still needed, so rest[0] is new or has moved
			edit.Insert = rest[:1]
		default: // base[0] was removed
			edit.Skip = 1
		}

		edits = append(edits, edit)
		base = base[edit.Skip:]
		rest = rest[len(edit.Insert):]
	}
}

// Inserted returns the new and the changed files.
func (e *FileEdits) Inserted() []File {
	var files []File
	for _, edit := range e.Edits {
		files = append(files, edit.Insert...)
	}
	return files
}

// ExpandFiles replaces m.FileEdits, which must be set, by the list that it describes. It fails if base is not the
// list that the sender assumed. The caller must still validate the manifest.
func (m *Manifest) ExpandFiles(base []File) error {
	if len(m.Files) > 0 {
		return fieldError("files", "must be empty with file_edits")
	}

	files := make([]File, 0, len(base)+1)
	for i, edit := range m.FileEdits.Edits {
		if edit.Keep < 0 || edit.Skip < 0 || edit.Skip > len(base)-edit.Keep {
			return fieldError(fmt.Sprintf("file_edits.edits[%d]", i), "is outside the pod's list of files")
		}
		if len(files)+len(edit.Insert) > plan.LargeFiles {
			return fieldError("file_edits", "exceeds the limit of %d files", plan.LargeFiles)
		}

		files = append(files, base[:edit.Keep]...)
		files = append(files, edit.Insert...)
		base = base[edit.Keep+edit.Skip:]
	}

	files = append(files, base...)
	if FilesProof(files) != m.FileEdits.Proof {
		return fieldError("file_edits.proof", "does not match the resulting list of files")
	}

	m.Files = files
	m.FileEdits = nil
	return nil
}

// FilesProof returns the SHA-256 of the JSON encoding of files.
func FilesProof(files []File) string {
	encoded, _ := json.Marshal(files) // Marshaling strings and numbers cannot fail.
	return fmt.Sprintf("%s%x", proofPrefix, sha256.Sum256(encoded))
}
