package server

import (
	"cmp"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/holdfast-project/holdfast/pkg/agent/api"
)

// set describes one set of files: the output it holds and what each file must
// be. It is stored beside the files, so set and description come and go as one.
type set struct {
	ID        string     `json:"id"`
	Bootstrap bool       `json:"bootstrap,omitempty"`
	PlanID    string     `json:"plan_id,omitempty"`
	PlanProof string     `json:"plan_proof,omitempty"`
	Files     []api.File `json:"files"`
	// Nonce is the set whose nonce this one took over, when it became current
	// beneath a worker that had not to be replaced.
	Nonce string `json:"nonce,omitempty"`

	// Moved is the worker that was brought to this set without a reload.
	Moved *movedWorker `json:"moved,omitempty"`

	// plan is the blob, kept in a file of its own.
	plan []byte
}

// planRef names a plan; two plans of one ID differ in the proof.
type planRef struct {
	ID    string `json:"id"`
	Proof string `json:"proof"`
}

func (s *set) ref() planRef { return planRef{ID: s.PlanID, Proof: s.PlanProof} }

// isOutput reports that the set came from a controller.
func (s *set) isOutput() bool { return s.PlanID != "" }

// sameFiles reports that both lists declare the same files, in any order.
func (s *set) sameFiles(files []api.File) bool { return maps.Equal(byPath(s.Files), byPath(files)) }

func byPath(files []api.File) map[string]api.File {
	found := make(map[string]api.File, len(files))
	for _, f := range files {
		found[f.Path] = f
	}
	return found
}

// newSetID names a set by its slot and a random part. The whole doubles as the
// nonce by which a worker proves what it was loaded from, so a slot that was
// filled again is another set.
func newSetID(slot string) string {
	raw := make([]byte, 16)
	_, _ = rand.Read(raw) // it never fails
	return fmt.Sprintf("%s-%x", slot, raw)
}

// slotOf is the directory of a set.
func slotOf(id string) string {
	slot, _, _ := strings.Cut(id, "-")
	return slot
}

var setID = regexp.MustCompile(`^s[0-9]-[0-9a-f]{32}$`)

func isSetID(id string) bool { return setID.MatchString(id) }

// nonceOf is the description a worker of this set reports.
func nonceOf(id string) string { return "holdfast-" + id }

// nonce is what a worker of this set carries.
func (s *set) nonce() string { return nonceOf(cmp.Or(s.Nonce, s.ID)) }

// inherit takes over another set's nonce, and what is known of its worker.
func (s *set) inherit(from *set, worker observation) {
	if from.Moved.is(worker) {
		s.Moved = from.Moved
	}
	s.Nonce = cmp.Or(from.Nonce, from.ID)
}

// nonceConfig is the second configuration file. The worker's socket is declared
// here so that no template can forget it.
func nonceConfig(l layout, nonce string) string {
	return fmt.Sprintf(`# Written by holdfast-agent for this set. No part of any output.
global
    description %s
    stats socket %s mode 600 level admin expose-fd listeners
`, nonce, l.workerSocket())
}

// maxSetMetaBytes bounds what is read back of set.json.
const maxSetMetaBytes = 2 * api.MaxManifestBytes

// loadSet reads a set's description and plan back. It does not hash the files.
// A set whose plan is lost is still that set: its proof says which plan it was,
// and the blob can be sent again.
func loadSet(l layout, id string) (*set, error) {
	loaded, err := describeSlot(l, slotOf(id))
	if err != nil {
		return nil, err
	}
	if loaded.ID != id {
		return nil, fmt.Errorf("slot of set %s holds set %q", id, loaded.ID)
	}
	if blob, err := readBounded(filepath.Join(l.set(id), setPlan), api.MaxPlanBytes); err == nil && api.PlanProof(blob) == loaded.PlanProof {
		loaded.plan = blob
	}
	return loaded, nil
}

// describeSlot reads what a slot says it holds.
func describeSlot(l layout, slot string) (*set, error) {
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

func decodeSet(raw []byte) (*set, error) {
	var decoded set
	if err := json.Unmarshal(raw, &decoded); err != nil {
		return nil, err
	}
	if !isSetID(decoded.ID) {
		return nil, fmt.Errorf("%q is not the name of a set", decoded.ID)
	}
	if decoded.Nonce != "" && !isSetID(decoded.Nonce) {
		return nil, fmt.Errorf("nonce %q is not the name of a set", decoded.Nonce)
	}
	for _, f := range decoded.Files {
		if err := api.ValidatePath(f.Path); err != nil {
			return nil, err
		}
	}
	if !decoded.Bootstrap && (!api.IsDigest(decoded.PlanID) || !api.IsProof(decoded.PlanProof)) {
		return nil, fmt.Errorf("neither a plan nor the bootstrap set")
	}
	return &decoded, nil
}

func readBounded(path string, limit int64) ([]byte, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	content, err := readPart(file, limit)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return content, nil
}

// hashFile identifies a regular file. The root keeps a symlink from leading
// elsewhere, and one that stays inside is refused as well.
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
	got, err := api.Identify(io.LimitReader(file, api.MaxApplyBytes+1))
	return got, info.Mode().Perm(), err
}

// verifyTree hashes a set's files and refuses anything that is not exactly
// what the set declares: another content, a missing file, one too many.
func verifyTree(l layout, s *set) error {
	dir := filepath.Join(l.set(s.ID), setFiles)
	for _, path := range []string{l.set(s.ID), dir} {
		if err := realDir(path); err != nil {
			return err
		}
	}
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer root.Close()
	missing := byPath(s.Files)
	err = fs.WalkDir(root.FS(), ".", func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		file, ok := missing[path]
		if !ok {
			return fmt.Errorf("%q is no part of the set", path)
		}
		delete(missing, path)
		got, _, err := hashFile(root, path)
		if err == nil && got != file.FileState {
			err = &contentError{Path: path, Want: file.FileState, Got: got}
		}
		return err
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
		return fmt.Errorf("%s of set %s was changed", setNonce, s.ID)
	}
	return nil
}
