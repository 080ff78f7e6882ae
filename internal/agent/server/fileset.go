package server

import (
	"bytes"
	"cmp"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/holdfast-project/holdfast/internal/agent/api"
)

// fileSet describes the files of one output or of the bootstrap configuration. It is stored as
// set.json next to the files, so that both are created and removed together.
type fileSet struct {
	ID        string     `json:"id"`
	Bootstrap bool       `json:"bootstrap,omitempty"`
	PlanID    string     `json:"plan_id,omitempty"`
	PlanProof string     `json:"plan_proof,omitempty"`
	Files     []api.File `json:"files,omitempty"`
	// NonceSetID is the ID of the set whose nonce this set inherited. It is set if this set became
	// current without a reload.
	NonceSetID string `json:"nonce,omitempty"`

	// UpdatedWorker is the worker that runtime operations updated to this set, if any.
	UpdatedWorker *updatedWorker `json:"moved,omitempty"`

	// plan is the encoded plan, which is stored in a separate file.
	plan []byte
	// index holds Files by path. Like Files, it is never modified.
	index map[string]api.File
}

// fileStates returns the states of the set's files by path.
func (s *fileSet) fileStates() map[string]api.FileState {
	states := make(map[string]api.FileState, len(s.Files))
	for _, f := range s.Files {
		states[f.Path] = f.FileState
	}
	return states
}

// encode returns the content of set.json.
func (s *fileSet) encode() []byte {
	const typicalFileBytes = 224
	header := *s
	header.Files = nil
	fields, _ := json.Marshal(header) // Marshaling strings and numbers cannot fail.
	encoded := append(make([]byte, 0, len(fields)+typicalFileBytes*len(s.Files)), `{"files":[`...)
	for i := range s.Files {
		if i > 0 {
			encoded = append(encoded, ',')
		}
		encoded = s.Files[i].AppendJSON(encoded)
	}
	return append(append(encoded, "],"...), fields[len("{"):]...)
}

// readFile reads one of the set's files, up to its declared size, without hashing it.
func (s *fileSet) readFile(l layout, path string) ([]byte, error) {
	declared, ok := s.index[path]
	if !ok {
		return nil, fs.ErrNotExist
	}
	root, err := os.OpenRoot(filepath.Join(l.set(s.ID), setFiles))
	if err != nil {
		return nil, err
	}
	defer root.Close()
	// Opening a FIFO would block.
	if info, err := root.Lstat(path); err != nil || !info.Mode().IsRegular() || info.Size() != declared.Size {
		return nil, cmp.Or(err, fmt.Errorf("%q was modified", path))
	}
	file, err := root.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	content := make([]byte, min(declared.Size, api.MaxApplyBytes))
	_, err = io.ReadFull(file, content)
	return content, err
}

// planRef identifies a plan. The ID is a fast hash that can collide; the proof is a SHA-256.
type planRef struct {
	ID    string `json:"id"`
	Proof string `json:"proof"`
}

func (s *fileSet) ref() planRef { return planRef{ID: s.PlanID, Proof: s.PlanProof} }

// isOutput reports whether the set came from a controller, as opposed to the bootstrap
// configuration.
func (s *fileSet) isOutput() bool { return s.PlanID != "" }

// sameFiles reports whether files declares the same files as the set, in any order.
func (s *fileSet) sameFiles(files []api.File) bool {
	for range s.changes(files) {
		return false
	}
	return true
}

// changes yields the set's and the new declaration of each file that differs. A zero api.File
// stands for the missing side of an added or removed file.
func (s *fileSet) changes(files []api.File) iter.Seq2[api.File, api.File] {
	return func(yield func(was, now api.File) bool) {
		// Consecutive outputs list their files in the same order, and most of them are equal.
		old := s.Files
		files := files
		for len(old) > 0 && len(files) > 0 && old[0].Path == files[0].Path {
			if old[0] != files[0] && !yield(old[0], files[0]) {
				return
			}
			old = old[1:]
			files = files[1:]
		}
		for len(old) > 0 && len(files) > 0 && old[len(old)-1] == files[len(files)-1] {
			old = old[:len(old)-1]
			files = files[:len(files)-1]
		}
		left := byPath(old)
		for _, now := range files {
			was := left[now.Path]
			if delete(left, now.Path); was != now && !yield(was, now) {
				return
			}
		}
		for _, was := range left {
			if !yield(was, api.File{}) {
				return
			}
		}
	}
}

func byPath(files []api.File) map[string]api.File {
	found := make(map[string]api.File, len(files))
	for _, f := range files {
		found[f.Path] = f
	}
	return found
}

// newSetID returns a set ID made of the slot name and a random suffix. The ID also serves as the
// nonce that shows which set a worker loaded, so a reused slot must get a new one.
func newSetID(slot string) string {
	raw := make([]byte, 16)
	_, _ = rand.Read(raw) // rand.Read never fails.
	return fmt.Sprintf("%s-%x", slot, raw)
}

// slotOf returns the name of the slot directory that holds a set.
func slotOf(id string) string {
	slot, _, _ := strings.Cut(id, "-")
	return slot
}

var setID = regexp.MustCompile(`^s[0-9]-[0-9a-f]{32}$`)

func isSetID(id string) bool { return setID.MatchString(id) }

// nonceOf returns the "description" that a worker reports after loading the set with this ID.
func nonceOf(id string) string { return "holdfast-" + id }

// nonce returns the nonce that a worker running this set reports.
func (s *fileSet) nonce() string { return nonceOf(cmp.Or(s.NonceSetID, s.ID)) }

// inherit copies the nonce of another set, and its UpdatedWorker if that worker is still the
// current one.
func (s *fileSet) inherit(from *fileSet, worker observation) {
	if from.UpdatedWorker.is(worker) {
		s.UpdatedWorker = from.UpdatedWorker
	}
	s.NonceSetID = cmp.Or(from.NonceSetID, from.ID)
}

// nonceConfig returns the content of nonce.cfg, HAProxy's second configuration file. It also declares the worker
// socket, so that templates do not have to. verifySetFiles compares the file with this text, so changing the text
// makes the sets that are already on disk fail verification, which marks their pods as disowned.
func nonceConfig(l layout, nonce string) string {
	return fmt.Sprintf(`# Written by holdfast-agent for this set. No part of any output.
global
    description %s
    stats socket %s mode 600 level admin expose-fd listeners
`, nonce, l.workerSocket())
}

// maxSetMetaBytes limits the size of set.json when it is read.
const maxSetMetaBytes = 2 * api.MaxManifestBytes

// loadSet reads a set's metadata and plan without hashing its files. A missing or corrupt plan is
// not an error: the proof still identifies the plan, and the controller can resend it.
func loadSet(l layout, id string) (*fileSet, error) {
	loaded, err := readSlotMetadata(l, slotOf(id))
	if err != nil {
		return nil, err
	}
	if loaded.ID != id {
		return nil, fmt.Errorf("slot of set %s contains set %q instead", id, loaded.ID)
	}
	if blob, err := readBounded(filepath.Join(l.set(id), setPlan), api.MaxPlanBytes); err == nil && api.PlanProof(blob) == loaded.PlanProof {
		loaded.plan = blob
	}
	return loaded, nil
}

// readSlotMetadata reads the set.json of a slot.
func readSlotMetadata(l layout, slot string) (*fileSet, error) {
	raw, err := readBounded(filepath.Join(l.slot(slot), setMeta), maxSetMetaBytes)
	if err != nil {
		return nil, fmt.Errorf("reading slot %s: %w", slot, err)
	}
	described, err := decodeSet(raw)
	if err != nil {
		return nil, fmt.Errorf("decoding slot %s: %w", slot, err)
	}
	return described, nil
}

func decodeSet(raw []byte) (*fileSet, error) {
	var decoded fileSet
	if err := json.Unmarshal(raw, &decoded); err != nil {
		return nil, err
	}
	if !isSetID(decoded.ID) {
		return nil, fmt.Errorf("invalid set ID %q", decoded.ID)
	}
	if decoded.NonceSetID != "" && !isSetID(decoded.NonceSetID) {
		return nil, fmt.Errorf("nonce %q is not a valid set ID", decoded.NonceSetID)
	}
	for _, f := range decoded.Files {
		if err := api.ValidatePath(f.Path); err != nil {
			return nil, err
		}
	}
	if !decoded.Bootstrap && (!api.IsDigest(decoded.PlanID) || !api.IsProof(decoded.PlanProof)) {
		return nil, fmt.Errorf("set has no valid plan and is not the bootstrap set")
	}
	decoded.index = byPath(decoded.Files)
	return &decoded, nil
}

func readBounded(path string, limit int64) ([]byte, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return nil, err
	}
	content, err := readInto(make([]byte, 0, min(info.Size(), limit)+bytes.MinRead), file, limit)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return content, nil
}

// hashFile returns the digest, proof, size and permissions of a regular file. It rejects symlinks,
// whether they point inside or outside root.
func hashFile(root *os.Root, path string) (api.FileState, fs.FileMode, error) {
	info, err := root.Lstat(path)
	if err != nil {
		return api.FileState{}, 0, err
	}
	if !info.Mode().IsRegular() {
		return api.FileState{}, 0, fmt.Errorf("%q is not a regular file", path)
	}
	file, err := root.Open(path)
	if err != nil {
		return api.FileState{}, 0, err
	}
	defer file.Close()
	// The limit also sizes the copy buffer, which matters for thousands of small files.
	got, err := api.Identify(io.LimitReader(file, min(info.Size(), api.MaxApplyBytes)+1))
	return got, info.Mode().Perm(), err
}

// verifySetFiles hashes a set's files and returns an error if any file is modified, missing or
// undeclared.
func verifySetFiles(l layout, s *fileSet) error {
	if err := verifySetLayout(l, s); err != nil {
		return err
	}
	root, err := os.OpenRoot(filepath.Join(l.set(s.ID), setFiles))
	if err != nil {
		return err
	}
	defer root.Close()
	return verifyContent(root, s.Files)
}

// verifyContent hashes files below root and returns an error if one differs from its declaration.
func verifyContent(root *os.Root, files []api.File) error {
	byDir := map[string][]api.File{}
	for _, file := range files {
		dir := filepath.Dir(file.Path)
		byDir[dir] = append(byDir[dir], file)
	}
	for dir, files := range byDir {
		if err := verifyDirContent(root, dir, files); err != nil {
			return err
		}
	}
	return nil
}

// verifyDirContent is verifyContent for the files of one directory, which it opens only once.
func verifyDirContent(root *os.Root, path string, files []api.File) error {
	dir, err := root.OpenRoot(path + "/.") // The suffix rejects a FIFO, which would block.
	if err != nil {
		return err
	}
	defer dir.Close()
	for _, file := range files {
		got, _, err := hashFile(dir, filepath.Base(file.Path))
		if err != nil {
			return fmt.Errorf("hashing %q: %w", file.Path, err)
		}
		if got != file.FileState {
			return &contentError{Path: file.Path, Want: file.FileState, Got: got}
		}
	}
	return nil
}

// verifySetLayout returns an error if a file of the set is missing or undeclared, or if its nonce was modified.
func verifySetLayout(l layout, s *fileSet) error {
	dir := filepath.Join(l.set(s.ID), setFiles)
	for _, path := range []string{l.set(s.ID), dir} {
		if err := checkRealDir(path); err != nil {
			return err
		}
	}
	missing := byPath(s.Files)
	// The walk follows no symlinks. Through an os.Root, it would make a system call for every file.
	err := fs.WalkDir(os.DirFS(dir), ".", func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		if _, ok := missing[path]; !ok {
			return fmt.Errorf("unexpected file %q in the set", path)
		}
		delete(missing, path)
		return nil
	})
	if err != nil {
		return err
	}
	if len(missing) > 0 {
		return fmt.Errorf("%d files are missing: %q", len(missing), slices.Sorted(maps.Keys(missing)))
	}
	nonce, err := readBounded(filepath.Join(l.set(s.ID), setNonce), 1<<12)
	if err != nil {
		return err
	}
	if string(nonce) != nonceConfig(l, s.nonce()) {
		return fmt.Errorf("%s of set %s was modified", setNonce, s.ID)
	}
	return nil
}
