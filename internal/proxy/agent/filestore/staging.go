package filestore

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
)

// dirMode lets holdfast-auth, which shares only the group, open files whose names it knows.
const dirMode = 0o710

// fileMode returns the permissions for a kind of file. Only the owner can read certificates, which
// contain private keys.
func fileMode(kind string) fs.FileMode {
	if kind == plan.FileCert {
		return 0o600
	}
	return 0o640
}

// Staging is a file set that is being written. It can be discarded at any time, because nothing refers to its
// directory until the agent points the "current" symlink to it.
//
// Each file comes from the request (Write), from another set (Reuse), or is already in the slot (Leftovers).
// Finish then makes the set durable.
type Staging struct {
	*SlotPool
	ID   string
	Root *os.Root
	// Have holds the files that were written or linked, and hashed, for this set.
	Have map[string]bool
	// Leftovers holds the files that an earlier set left in the slot. They have not been hashed since then, so they
	// may have been modified.
	Leftovers map[string]api.File
	// written lists the files that still need an fsync.
	written []string
}

// NewStaging claims a free slot (a reusable directory, see SlotPool) for a new set.
func NewStaging(s *SlotPool) (*Staging, error) {
	id, leftovers, err := s.claim()
	if err != nil {
		return nil, err
	}
	st := &Staging{SlotPool: s, ID: id, Have: make(map[string]bool), Leftovers: leftovers}
	st.Root, err = os.OpenRoot(filepath.Join(s.Layout.Set(id), FilesDir))
	if err != nil {
		return nil, errors.Join(fmt.Errorf("opening set: %w", err), s.release(id))
	}
	return st, nil
}

// Discard removes the staged files and frees the slot.
func (st *Staging) Discard() error {
	return errors.Join(st.Root.Close(), st.release(st.ID))
}

// Write stores a file. It returns a ContentError if the content does not match the declaration.
func (st *Staging) Write(file api.File, content io.Reader) (err error) {
	if _, ok := st.Leftovers[file.Path]; ok {
		// Other sets share the file, so it must not be overwritten.
		if err := st.disk.unlink(st.Root, file.Path); err != nil {
			return err
		}

		delete(st.Leftovers, file.Path)
	}
	if err := st.makeParentDir(file.Path); err != nil {
		return err
	}

	out, err := st.disk.create(st.Root, file.Path, fileMode(file.Kind))
	if err != nil {
		return err
	}

	defer func() { err = errors.Join(err, out.Close()) }()

	// One extra byte is enough to detect oversized content. The limit also sizes the copy buffer.
	got, err := api.Identify(io.LimitReader(io.TeeReader(content, out), file.Size+1))
	if err != nil {
		return err
	}
	if got != file.FileState {
		return &ContentError{Path: file.Path, Want: file.FileState, Got: got}
	}

	st.Have[file.Path] = true
	st.written = append(st.written, out.Name())
	return nil
}

func (st *Staging) makeParentDir(file string) error {
	dir := path.Dir(file)
	if dir == "." {
		return nil
	}
	return st.disk.step("mkdir", dir, func() error { return st.Root.MkdirAll(dir, dirMode) })
}

// ContentError means that a file's content does not match its declared size, digest or proof.
type ContentError struct {
	Path      string
	Want, Got api.FileState
}

func (e *ContentError) Error() string {
	return fmt.Sprintf("file %q: declared as %d bytes with digest %s and proof %s, but read %d bytes with digest %s and proof %s",
		e.Path, e.Want.Size, e.Want.Digest, e.Want.Proof, e.Got.Size, e.Got.Digest, e.Got.Proof)
}

// Reuse adds a file from another set, if that set has it and its hash matches the declaration.
// Sets are immutable, so they can share files through hard links.
// An unavailable file is not an error: Have shows whether it was added.
func (st *Staging) Reuse(file api.File, from string) error {
	if st.Have[file.Path] {
		return nil
	}

	root, err := os.OpenRoot(filepath.Join(st.Layout.Set(from), FilesDir))
	if err != nil {
		return nil // The source set does not exist.
	}

	defer root.Close()
	got, mode, err := hashFile(root, file.Path)
	if err != nil || got != file.FileState {
		return nil // The client has to send the file.
	}
	if err := st.makeParentDir(file.Path); err != nil {
		return err
	}

	sourcePath := declaredPath(root.Name(), file.Path)
	if mode == fileMode(file.Kind) {
		source := filepath.Join(root.Name(), sourcePath)
		if err := st.disk.link(source, filepath.Join(st.Root.Name(), file.Path)); err == nil {
			st.Have[file.Path] = true
			return nil
		}
		// Linking fails across devices and on some file systems. Copy the file instead.
	}

	source, err := root.Open(sourcePath)
	if err != nil {
		return err
	}

	defer source.Close()
	return st.Write(file, source)
}

// PruneLeftovers removes the leftover files that differ from their entries in declared.
func (st *Staging) PruneLeftovers(declared map[string]api.File) error {
	return st.disk.prune(st.Root, st.Leftovers, declared)
}

// VerifyLeftovers hashes the leftover files. It removes those that were modified, and any file
// that the agent did not put into the slot.
func (st *Staging) VerifyLeftovers() error {
	if len(st.Leftovers) == 0 {
		return nil
	}

	// If streamed servers were inserted into haproxy.cfg, put the original back. Only that matches its declared hash.
	if err := st.disk.restoreDeclaredConfig(st.Root); err != nil {
		return err
	}

	intact := make(map[string]api.File, len(st.Leftovers))
	var unwanted []string
	err := fs.WalkDir(st.Root.FS(), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() || st.Have[name] {
			return err
		}

		want := st.Leftovers[name]
		if got, mode, err := hashFile(st.Root, name); err == nil && got == want.FileState && mode == fileMode(want.Kind) {
			intact[name] = want
		} else {
			unwanted = append(unwanted, name)
		}
		return nil
	})
	for _, name := range unwanted {
		err = cmp.Or(err, st.disk.unlink(st.Root, name))
	}

	if len(intact) < len(st.Leftovers) {
		st.Distrust() // other slots may have hard links to the modified files
	}

	st.Leftovers = intact
	return err
}

// Finish writes the set's metadata and syncs the set to disk.
func (st *Staging) Finish(s *Set) error {
	if err := st.WriteMetadata(s); err != nil {
		return err
	}
	return cmp.Or(st.Sync(s), st.Root.Close())
}

// WriteMetadata writes set.json, nonce.cfg and the plan.
func (st *Staging) WriteMetadata(s *Set) error {
	dir := st.Layout.Set(st.ID)
	metadata, _ := json.Marshal(s) // Marshaling strings and numbers cannot fail.
	added := map[string][]byte{MetadataFile: metadata, NonceFile: []byte(nonceConfig(st.Layout, s.Nonce()))}
	if len(s.Plan) > 0 {
		added[PlanFile] = s.Plan
	}

	for name, content := range added {
		file := filepath.Join(dir, name)
		if err := st.disk.Write(file, content); err != nil {
			return fmt.Errorf("writing %s: %w", name, err)
		}

		st.written = append(st.written, file)
	}
	return nil
}

// Sync calls fsync on the written files and on the directories of the complete set.
func (st *Staging) Sync(s *Set) error {
	dirs := map[string]bool{".": true}
	for _, f := range s.Files {
		for dir := path.Dir(f.Path); !dirs[dir]; dir = path.Dir(dir) {
			dirs[dir] = true
		}
	}

	paths := append(st.written, st.Layout.Set(st.ID), st.Layout.Sets())
	for dir := range dirs {
		paths = append(paths, filepath.Join(st.Root.Name(), dir))
	}

	if err := st.disk.sync(paths...); err != nil {
		return fmt.Errorf("syncing file set to disk: %w", err)
	}

	st.record(s)
	return nil
}
