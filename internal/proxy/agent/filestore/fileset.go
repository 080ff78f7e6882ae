package filestore

import (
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
	"syscall"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/haproxy"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
	"github.com/holdfast-project/holdfast/internal/util/bounded"
)

// Set describes the files of one output or of the bootstrap configuration. It is stored as
// set.json next to the files, so that both are created and removed together.
//
// A worker shows which set it has loaded by reporting the set's nonce, such as "holdfast-s1-" and 32 hex digits.
// A running worker's nonce cannot change, so a set that becomes current without a reload inherits its predecessor's.
type Set struct {
	ID        string     `json:"id"`
	Bootstrap bool       `json:"bootstrap,omitempty"`
	PlanID    string     `json:"plan_id,omitempty"`
	PlanProof string     `json:"plan_proof,omitempty"`
	Files     []api.File `json:"files,omitempty"`
	// NonceSetID is the ID of the set whose nonce this set inherited. It is set if this set became
	// current without a reload.
	NonceSetID string `json:"nonce,omitempty"`

	// UpdatedWorker is the worker that runtime operations updated to this set, if any.
	UpdatedWorker *UpdatedWorker `json:"updated_worker,omitempty"`

	// Plan is the encoded plan, which is stored in a separate file.
	Plan []byte `json:"-"`
	// Index holds Files by path. Like Files, it is never modified.
	Index map[string]api.File `json:"-"`
}

// FileStates returns the states of the set's files by path.
func (s *Set) FileStates() map[string]api.FileState {
	states := make(map[string]api.FileState, len(s.Files))
	for _, f := range s.Files {
		states[f.Path] = f.FileState
	}
	return states
}

// ReadFile reads one of the set's files, up to its declared size, without hashing it.
func (s *Set) ReadFile(l Layout, path string) ([]byte, error) {
	declared, ok := s.Index[path]
	if !ok {
		return nil, fs.ErrNotExist
	}

	root, err := os.OpenRoot(filepath.Join(l.Set(s.ID), FilesDir))
	if err != nil {
		return nil, err
	}

	defer root.Close()
	path = declaredPath(root.Name(), path) // for the configuration, the copy without streamed servers

	// Check the type first, because opening a FIFO would block.
	if info, err := root.Lstat(path); err != nil || !info.Mode().IsRegular() || info.Size() != declared.Size {
		return nil, cmp.Or(err, fmt.Errorf("%q was modified", path))
	}

	file, err := root.Open(path)
	if err != nil {
		return nil, err
	}

	defer file.Close()
	content := make([]byte, min(declared.Size, plan.LargeApplyBytes))
	_, err = io.ReadFull(file, content)
	return content, err
}

// UpdatedWorker identifies a worker that was updated to a set by runtime operations, and the plan
// that it originally loaded. Any other worker with the same nonce loaded the set itself.
type UpdatedWorker struct {
	haproxy.WorkerID
	Loaded api.PlanRef `json:"loaded"`
}

// Is reports whether the observed worker is this worker. It is false for a nil receiver.
func (m *UpdatedWorker) Is(seen haproxy.Observation) bool {
	return m != nil && m.WorkerID == seen.WorkerID()
}

// Ref returns the identity of the set's plan.
func (s *Set) Ref() api.PlanRef { return api.PlanRef{ID: s.PlanID, Proof: s.PlanProof} }

// IsOutput reports whether the set came from a controller, as opposed to the bootstrap
// configuration.
func (s *Set) IsOutput() bool { return s.PlanID != "" }

// SameFiles reports whether files declares the same files as the set, in any order.
func (s *Set) SameFiles(files []api.File) bool { return maps.Equal(s.Index, ByPath(files)) }

// Changes yields the old and the new declaration of each file that differs. A zero api.File
// stands for the missing side of an added or removed file. The paths of files must be distinct.
func (s *Set) Changes(files []api.File) iter.Seq2[api.File, api.File] {
	return func(yield func(was, now api.File) bool) {
		kept := 0
		for _, now := range files {
			was, existed := s.Index[now.Path]
			if existed {
				kept++
			}
			if was != now && !yield(was, now) {
				return
			}
		}
		if kept == len(s.Files) {
			return
		}

		declared := ByPath(files)
		for _, was := range s.Files {
			if _, exists := declared[was.Path]; !exists && !yield(was, api.File{}) {
				return
			}
		}
	}
}

// ByPath indexes files by their paths.
func ByPath(files []api.File) map[string]api.File {
	found := make(map[string]api.File, len(files))
	for _, f := range files {
		found[f.Path] = f
	}
	return found
}

// NewSetID returns a set ID made of the slot name and a random suffix. The ID also serves as the
// nonce that shows which set a worker loaded, so a reused slot must get a new one.
func NewSetID(slot string) string {
	raw := make([]byte, 16)
	_, _ = rand.Read(raw) // rand.Read never fails.
	return fmt.Sprintf("%s-%x", slot, raw)
}

// SlotOf returns the name of the slot directory that holds a set.
func SlotOf(id string) string {
	slot, _, _ := strings.Cut(id, "-")
	return slot
}

var setID = regexp.MustCompile(`^s[0-9]-[0-9a-f]{32}$`)

// IsSetID reports whether id has the format of NewSetID.
func IsSetID(id string) bool { return setID.MatchString(id) }

// NonceOf returns the "description" that a worker reports after loading the set with this ID.
func NonceOf(id string) string { return "holdfast-" + id }

// Nonce returns the nonce that a worker running this set reports.
func (s *Set) Nonce() string { return NonceOf(cmp.Or(s.NonceSetID, s.ID)) }

// Inherit copies the nonce of another set, and its UpdatedWorker if that worker is still the
// current one.
func (s *Set) Inherit(from *Set, worker haproxy.Observation) {
	if from.UpdatedWorker.Is(worker) {
		s.UpdatedWorker = from.UpdatedWorker
	}
	s.NonceSetID = cmp.Or(from.NonceSetID, from.ID)
}

// nonceConfig returns the content of nonce.cfg, HAProxy's second configuration file. It also declares the worker
// socket, so that templates do not have to. VerifySetFiles compares the file with this text, so changing the text
// makes the sets that are already on disk fail verification, which marks their pods as disowned.
func nonceConfig(l Layout, nonce string) string {
	return fmt.Sprintf(`# Written by holdfast-agent for this set. No part of any output.
global
    description %s
    stats socket %s mode 600 level admin expose-fd listeners
`, nonce, l.WorkerSocket())
}

// maxSetMetaBytes limits the size of set.json when it is read.
const maxSetMetaBytes = 2 * api.MaxManifestBytes

// LoadSet reads a set's metadata and plan without hashing its files. A missing or corrupt plan is
// not an error: the proof still identifies the plan, and the controller can resend it.
func LoadSet(l Layout, id string) (*Set, error) {
	loaded, err := ReadSlotMetadata(l, SlotOf(id))
	if err != nil {
		return nil, err
	}
	if loaded.ID != id {
		return nil, fmt.Errorf("slot of set %s contains set %q instead", id, loaded.ID)
	}

	blob, err := bounded.ReadFile(filepath.Join(l.Set(id), PlanFile), plan.LargePlanBytes)
	if err == nil && api.PlanProof(blob) == loaded.PlanProof {
		loaded.Plan = blob
	}
	return loaded, nil
}

// ReadSlotMetadata reads the set.json of a slot.
func ReadSlotMetadata(l Layout, slot string) (*Set, error) {
	raw, err := bounded.ReadFile(filepath.Join(l.Slot(slot), MetadataFile), maxSetMetaBytes)
	if err != nil {
		return nil, fmt.Errorf("reading slot %s: %w", slot, err)
	}
	described, err := decodeSet(raw)
	if err != nil {
		return nil, fmt.Errorf("decoding slot %s: %w", slot, err)
	}
	return described, nil
}

func decodeSet(raw []byte) (*Set, error) {
	var decoded Set
	if err := json.Unmarshal(raw, &decoded); err != nil {
		return nil, err
	}
	if !IsSetID(decoded.ID) {
		return nil, fmt.Errorf("invalid set ID %q", decoded.ID)
	}
	if decoded.NonceSetID != "" && !IsSetID(decoded.NonceSetID) {
		return nil, fmt.Errorf("nonce %q is not a valid set ID", decoded.NonceSetID)
	}

	for _, f := range decoded.Files {
		if err := plan.ValidatePath(f.Path); err != nil {
			return nil, err
		}
	}

	if !decoded.Bootstrap && (!api.IsDigest(decoded.PlanID) || !api.IsProof(decoded.PlanProof)) {
		return nil, fmt.Errorf("set has no valid plan and is not the bootstrap set")
	}

	decoded.Index = ByPath(decoded.Files)
	return &decoded, nil
}

// hashFile returns the digest, proof, size and permissions of a regular file. It rejects symlinks,
// whether they point inside or outside root.
func hashFile(root *os.Root, path string) (api.FileState, fs.FileMode, error) {
	path = declaredPath(root.Name(), path) // for the configuration, the copy without streamed servers
	info, err := root.Lstat(path)
	if err != nil {
		return api.FileState{}, 0, err
	}
	if !info.Mode().IsRegular() {
		return api.FileState{}, 0, fmt.Errorf("%q is not a regular file", path)
	}

	// O_NONBLOCK does not affect a regular file, but saves the system calls with which package os would set and clear it.
	file, err := root.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return api.FileState{}, 0, err
	}

	defer file.Close()

	// The limit also sizes the copy buffer, which matters for thousands of small files.
	got, err := api.Identify(io.LimitReader(file, min(info.Size(), plan.LargeApplyBytes)+1))
	return got, info.Mode().Perm(), err
}

// VerifySetFiles hashes a set's files and returns an error if any file is modified, missing or
// undeclared.
func VerifySetFiles(l Layout, s *Set) error {
	if err := VerifySetLayout(l, s); err != nil {
		return err
	}
	root, err := os.OpenRoot(filepath.Join(l.Set(s.ID), FilesDir))
	if err != nil {
		return err
	}
	defer root.Close()
	return VerifyContent(root, s.Files)
}

// VerifyContent hashes files below root and returns an error if one differs from its declaration.
func VerifyContent(root *os.Root, files []api.File) error {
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

// verifyDirContent is VerifyContent for the files of one directory, which it opens only once.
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
			return &ContentError{Path: file.Path, Want: file.FileState, Got: got}
		}
	}
	return nil
}

// VerifySetLayout returns an error if a file of the set is missing or undeclared, or if its nonce was modified.
func VerifySetLayout(l Layout, s *Set) error {
	dir := filepath.Join(l.Set(s.ID), FilesDir)
	for _, path := range []string{l.Set(s.ID), dir} {
		if err := checkRealDir(path); err != nil {
			return err
		}
	}

	missing := ByPath(s.Files)

	// The walk follows no symlinks. It therefore needs no os.Root, which would cost a system call for every file.
	err := fs.WalkDir(os.DirFS(dir), ".", func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() || path == plan.UnfilledConfigPath {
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

	const maxNonceFileBytes = 4 << 10
	nonce, err := bounded.ReadFile(filepath.Join(l.Set(s.ID), NonceFile), maxNonceFileBytes)
	if err != nil {
		return err
	}
	if string(nonce) != nonceConfig(l, s.Nonce()) {
		return fmt.Errorf("%s of set %s was modified", NonceFile, s.ID)
	}
	return nil
}
