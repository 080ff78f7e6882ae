package server

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"

	"github.com/holdfast-project/holdfast/pkg/agent/api"
	"github.com/holdfast-project/holdfast/pkg/plan"
)

// modeOf keeps files with private keys from all but their owner. All directories are
// 0700 besides.
func modeOf(kind string) fs.FileMode {
	if kind == plan.FileCert {
		return 0o600
	}
	return 0o640
}

// staging is a set being written. Nothing refers to its directory before the set
// is switched to, so it can be dropped at any point, by anyone.
type staging struct {
	*slots
	id   string
	root *os.Root
	have map[string]bool
	// written are the files that are not durable before finish.
	written []string
}

func newStaging(s *slots) (*staging, error) {
	id, err := s.claim()
	if err != nil {
		return nil, err
	}
	st := &staging{slots: s, id: id, have: make(map[string]bool)}
	if st.root, err = os.OpenRoot(filepath.Join(s.layout.set(id), setFiles)); err != nil {
		return nil, errors.Join(fmt.Errorf("opening set: %w", err), s.release(id))
	}
	return st, nil
}

// discard removes everything that was written.
func (st *staging) discard() error {
	return errors.Join(st.root.Close(), st.release(st.id))
}

// write takes a file's content and refuses it unless it is what was declared.
func (st *staging) write(file api.File, content io.Reader) (err error) {
	if err := st.dirOf(file.Path); err != nil {
		return err
	}
	out, err := st.disk.create(st.root, file.Path, modeOf(file.Kind))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, out.Close()) }()
	// One byte more than declared is enough to see that there are too many.
	got, err := api.Identify(io.TeeReader(io.LimitReader(content, file.Size+1), out))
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

func (st *staging) dirOf(file string) error {
	dir := path.Dir(file)
	if dir == "." {
		return nil
	}
	return st.disk.step("mkdir", dir, func() error { return st.root.MkdirAll(dir, 0o700) })
}

// contentError says that bytes are not what their declaration promises.
type contentError struct {
	Path      string
	Want, Got api.FileState
}

func (e *contentError) Error() string {
	return fmt.Sprintf("file %q: declared as %d bytes with digest %s and %s, is at least %d bytes with digest %s and %s",
		e.Path, e.Want.Size, e.Want.Digest, e.Want.Proof, e.Got.Size, e.Got.Digest, e.Got.Proof)
}

// carry takes a missing file over from another set if it is there and, hashed now, is
// what was declared. Sets never change, so they may share a file by hard link.
func (st *staging) carry(file api.File, from string) error {
	if st.have[file.Path] {
		return nil
	}
	root, err := os.OpenRoot(filepath.Join(st.layout.set(from), setFiles))
	if err != nil {
		return nil // no such set: nothing to carry
	}
	defer root.Close()
	got, mode, err := hashFile(root, file.Path)
	if err != nil || got != file.FileState {
		return nil // the sender has to send it again
	}
	if err := st.dirOf(file.Path); err != nil {
		return err
	}
	if mode == modeOf(file.Kind) {
		source := filepath.Join(root.Name(), file.Path)
		if err := st.disk.link(source, filepath.Join(st.root.Name(), file.Path)); err == nil {
			st.have[file.Path] = true
			return nil
		}
		// Another device, or a file system without links: copy instead.
	}
	source, err := root.Open(file.Path)
	if err != nil {
		return err
	}
	defer source.Close()
	return st.write(file, source)
}

// finish completes the set and makes it durable.
func (st *staging) finish(s *set) error {
	if err := st.describe(s); err != nil {
		return err
	}
	return st.sync()
}

// describe adds what the agent keeps beside the files.
func (st *staging) describe(s *set) error {
	meta, _ := json.Marshal(s) // texts and numbers
	dir := st.layout.set(st.id)
	added := map[string][]byte{setMeta: meta, setNonce: []byte(nonceConfig(st.layout, s.nonce()))}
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

// sync makes the set durable, with the directories whose entries make it up.
func (st *staging) sync() error {
	dir := st.layout.set(st.id)
	paths := append(st.written, dir, st.layout.sets())
	err := filepath.WalkDir(filepath.Join(dir, setFiles), func(name string, entry fs.DirEntry, err error) error {
		if err == nil && entry.IsDir() {
			paths = append(paths, name)
		}
		return err
	})
	if err == nil {
		err = st.disk.sync(paths...)
	}
	if err != nil {
		return fmt.Errorf("making set durable: %w", err)
	}
	return st.root.Close()
}
