package server

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"

	"github.com/holdfast-project/holdfast/internal/agent/api"
	"github.com/holdfast-project/holdfast/internal/plan"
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

// staging is a file set that is being written. Nothing refers to its directory before the switch,
// so it can be discarded at any time.
type staging struct {
	*slotPool
	id   string
	root *os.Root
	// have holds the files that were written or linked, and hashed, for this set.
	have map[string]bool
	// leftovers holds the files that an earlier set left in the slot. They have not been hashed since then, so they
	// may have been modified.
	leftovers map[string]api.File
	// written lists the files that still need an fsync.
	written []string
}

func newStaging(s *slotPool) (*staging, error) {
	id, leftovers, err := s.claim()
	if err != nil {
		return nil, err
	}
	st := &staging{slotPool: s, id: id, have: make(map[string]bool), leftovers: leftovers}
	st.root, err = os.OpenRoot(filepath.Join(s.layout.set(id), setFiles))
	if err != nil {
		return nil, errors.Join(fmt.Errorf("opening set: %w", err), s.release(id))
	}
	return st, nil
}

// discard removes the staged files and frees the slot.
func (st *staging) discard() error {
	return errors.Join(st.root.Close(), st.release(st.id))
}

// write stores a file. It returns a contentError if the content does not match the declaration.
func (st *staging) write(file api.File, content io.Reader) (err error) {
	if _, ok := st.leftovers[file.Path]; ok {
		// Other sets share the file, so it must not be overwritten.
		if err := st.disk.unlink(st.root, file.Path); err != nil {
			return err
		}
		delete(st.leftovers, file.Path)
	}
	if err := st.makeParentDir(file.Path); err != nil {
		return err
	}
	out, err := st.disk.create(st.root, file.Path, fileMode(file.Kind))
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
		return &contentError{Path: file.Path, Want: file.FileState, Got: got}
	}
	st.have[file.Path] = true
	st.written = append(st.written, out.Name())
	return nil
}

func (st *staging) makeParentDir(file string) error {
	dir := path.Dir(file)
	if dir == "." {
		return nil
	}
	return st.disk.step("mkdir", dir, func() error { return st.root.MkdirAll(dir, dirMode) })
}

// contentError means that a file's content does not match its declared size, digest or proof.
type contentError struct {
	Path      string
	Want, Got api.FileState
}

func (e *contentError) Error() string {
	return fmt.Sprintf("file %q: declared as %d bytes with digest %s and proof %s, but read %d bytes with digest %s and proof %s",
		e.Path, e.Want.Size, e.Want.Digest, e.Want.Proof, e.Got.Size, e.Got.Digest, e.Got.Proof)
}

// reuse adds a file from another set, if that set has it and its hash matches the declaration.
// Sets are immutable, so they can share files through hard links.
func (st *staging) reuse(file api.File, from string) error {
	if st.have[file.Path] {
		return nil
	}
	root, err := os.OpenRoot(filepath.Join(st.layout.set(from), setFiles))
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
	if mode == fileMode(file.Kind) {
		source := filepath.Join(root.Name(), file.Path)
		if err := st.disk.link(source, filepath.Join(st.root.Name(), file.Path)); err == nil {
			st.have[file.Path] = true
			return nil
		}
		// Linking fails across devices and on some file systems. Copy the file instead.
	}
	source, err := root.Open(file.Path)
	if err != nil {
		return err
	}
	defer source.Close()
	return st.write(file, source)
}

// verifyLeftovers hashes the leftover files. It removes those that were modified, and any file
// that the agent did not put into the slot.
func (st *staging) verifyLeftovers() error {
	if len(st.leftovers) == 0 {
		return nil
	}
	intact := make(map[string]api.File, len(st.leftovers))
	var foreign []string
	err := fs.WalkDir(st.root.FS(), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() || st.have[name] {
			return err
		}
		want := st.leftovers[name]
		if got, mode, err := hashFile(st.root, name); err == nil && got == want.FileState && mode == fileMode(want.Kind) {
			intact[name] = want
		} else {
			foreign = append(foreign, name)
		}
		return nil
	})
	for _, name := range foreign {
		err = cmp.Or(err, st.disk.unlink(st.root, name))
	}
	if len(intact) < len(st.leftovers) {
		st.distrust()
	}
	st.leftovers = intact
	return err
}

// finish writes the set's metadata and syncs the set to disk.
func (st *staging) finish(s *fileSet) error {
	if err := st.writeMetadata(s); err != nil {
		return err
	}
	return cmp.Or(st.sync(s), st.root.Close())
}

// writeMetadata writes set.json, nonce.cfg and the plan.
func (st *staging) writeMetadata(s *fileSet) error {
	dir := st.layout.set(st.id)
	added := map[string][]byte{setMeta: s.encode(), setNonce: []byte(nonceConfig(st.layout, s.nonce()))}
	if len(s.plan) > 0 {
		added[setPlan] = s.plan
	}
	for name, content := range added {
		added := filepath.Join(dir, name)
		if err := st.disk.write(added, content); err != nil {
			return fmt.Errorf("writing %s: %w", name, err)
		}
		st.written = append(st.written, added)
	}
	return nil
}

// sync calls fsync on the written files and on the directories of the complete set.
func (st *staging) sync(s *fileSet) error {
	dirs := map[string]bool{".": true}
	previous := ""
	for _, f := range s.Files {
		parent, _ := path.Split(f.Path)
		if parent == previous {
			continue
		}
		previous = parent
		for dir := path.Dir(f.Path); !dirs[dir]; dir = path.Dir(dir) {
			dirs[dir] = true
		}
	}
	paths := append(st.written, st.layout.set(st.id), st.layout.sets())
	for dir := range dirs {
		paths = append(paths, filepath.Join(st.root.Name(), dir))
	}
	if err := st.disk.sync(paths...); err != nil {
		return fmt.Errorf("syncing file set to disk: %w", err)
	}
	st.record(s)
	return nil
}
