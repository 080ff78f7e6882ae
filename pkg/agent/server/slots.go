package server

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
)

// maxSlots is the committed set, the good ones, one on its way, and every
// upload that may be read at once, with one to spare.
const maxSlots = 1 + maxGood + 1 + maxUploads + 1

// slots are the directories that hold sets. A directory is emptied and used again, and
// never removed or renamed: a load that HAProxy gives up half-way leaves its
// master inside the directory of that set ("default-path config" changes into it),
// and with that directory gone the master could never load anything again.
type slots struct {
	disk   *disk
	layout layout

	mu     sync.Mutex
	staged map[string]bool // being written, not in the journal yet
	kept   map[string]bool // named by the journal
}

func newSlots(d *disk, l layout) *slots {
	return &slots{disk: d, layout: l, staged: make(map[string]bool), kept: make(map[string]bool)}
}

// claim empties a free slot for a new set and returns the set's identifier. A
// slot that cannot be emptied, because something was mounted into it, is passed
// over.
func (s *slots) claim() (string, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	problem := errors.New("no slot is free")
	for i := range maxSlots {
		slot := fmt.Sprintf("s%d", i)
		if s.staged[slot] || s.kept[slot] {
			continue
		}
		err := s.empty(slot)
		if err == nil {
			err = s.disk.mkdir(filepath.Join(s.layout.slot(slot), setFiles))
		}
		if err != nil {
			problem = fmt.Errorf("emptying slot: %w", err)
			continue
		}
		s.staged[slot] = true
		return newSetID(slot), nil
	}
	return "", problem
}

// release gives up a staged set.
func (s *slots) release(id string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	slot := slotOf(id)
	if !s.staged[slot] {
		return nil
	}
	delete(s.staged, slot)
	return s.empty(slot)
}

// hold keeps a set that the journal named and will name again.
func (s *slots) hold(id string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.staged[slotOf(id)] = true
}

// keep follows the journal: what it names is kept, what it no longer names is
// emptied, leftovers of an earlier process included.
func (s *slots) keep(j *journal) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.kept = j.slots()
	// Whatever "current" leads to is what HAProxy starts with, journal or not.
	if target, err := os.Readlink(s.layout.current()); err == nil {
		s.kept[slotOfTarget(target)] = true
	}
	entries, err := os.ReadDir(s.layout.sets())
	if err != nil {
		return err
	}
	var problems []error
	for _, entry := range entries {
		switch slot := entry.Name(); {
		case s.kept[slot]:
			delete(s.staged, slot) // it is the journal's now
		case !s.staged[slot]:
			problems = append(problems, s.empty(slot))
		}
	}
	return errors.Join(problems...)
}

// empty removes the description first, so that a half-emptied slot is no set.
func (s *slots) empty(slot string) error {
	dir := s.layout.slot(slot)
	for _, path := range []string{dir, filepath.Join(dir, setFiles)} {
		// What a link leads to is not ours to empty, or to write into.
		if err := realDir(path); errors.Is(err, errNotDir) {
			return s.disk.remove(path)
		}
	}
	entries, err := os.ReadDir(filepath.Join(dir, setFiles))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	names := []string{setMeta, setPlan, setNonce}
	for _, entry := range entries {
		names = append(names, filepath.Join(setFiles, entry.Name()))
	}
	for _, name := range names {
		if err := s.disk.remove(filepath.Join(dir, name)); err != nil {
			return err
		}
	}
	return nil
}

// errNotDir says that a link or something else is where a directory should be.
var errNotDir = errors.New("is not a directory of its own")

// realDir follows no link at the end of the path.
func realDir(path string) error {
	info, err := os.Lstat(path)
	if err != nil {
		return err
	}
	if !info.IsDir() {
		return fmt.Errorf("%s %w", path, errNotDir)
	}
	return nil
}
