package server

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
)

// maxSlots allows for the committed set, the good sets, one pending or scheduled set, all
// concurrent uploads, and one spare.
const maxSlots = 1 + maxGoodSets + 1 + maxUploads + 1

// slotPool manages the directories (slots) that hold file sets. A slot is emptied and reused, but
// never removed or renamed. With "default-path config", a failed reload leaves the master's
// working directory inside that set, and the master could never reload again if the directory
// disappeared.
type slotPool struct {
	disk   *disk
	layout layout

	mu     sync.Mutex
	staged map[string]bool // being written and not yet in the journal
	kept   map[string]bool // referenced by the journal
}

func newSlots(d *disk, l layout) *slotPool {
	return &slotPool{disk: d, layout: l, staged: make(map[string]bool), kept: make(map[string]bool)}
}

// claim empties a free slot and returns the ID for a new set in it. It skips slots that cannot be
// emptied, for example because a file is mounted into them.
func (s *slotPool) claim() (string, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	lastErr := errors.New("no free slot for a file set")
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
			lastErr = fmt.Errorf("emptying slot: %w", err)
			continue
		}
		s.staged[slot] = true
		return newSetID(slot), nil
	}
	return "", lastErr
}

// release frees and empties the slot of a staged set.
func (s *slotPool) release(id string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	slot := slotOf(id)
	if !s.staged[slot] {
		return nil
	}
	delete(s.staged, slot)
	return s.empty(slot)
}

// markStaged protects the slot of a set that is temporarily absent from the journal.
func (s *slotPool) markStaged(id string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.staged[slotOf(id)] = true
}

// reconcile keeps the slots that the journal references and empties all others that are not
// staged, including those left by a previous agent process.
func (s *slotPool) reconcile(j *journal) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.kept = j.slots()
	// HAProxy starts from the "current" symlink, so keep its target even if the journal disagrees.
	if target, err := os.Readlink(s.layout.current()); err == nil {
		s.kept[slotOfTarget(target)] = true
	}
	entries, err := os.ReadDir(s.layout.sets())
	if err != nil {
		return err
	}
	var errs []error
	for _, entry := range entries {
		switch slot := entry.Name(); {
		case s.kept[slot]:
			delete(s.staged, slot) // The journal protects the slot from now on.
		case !s.staged[slot]:
			errs = append(errs, s.empty(slot))
		}
	}
	return errors.Join(errs...)
}

// empty removes the contents of a slot. The metadata goes first, so that a partially emptied slot
// is never mistaken for a set.
func (s *slotPool) empty(slot string) error {
	dir := s.layout.slot(slot)
	for _, path := range []string{dir, filepath.Join(dir, setFiles)} {
		// Remove a symlink instead of following it, so that nothing outside the slot is deleted or
		// overwritten.
		if err := checkRealDir(path); errors.Is(err, errNotDir) {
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

// errNotDir means that a path is a symlink or a file instead of a directory.
var errNotDir = errors.New("is not a directory")

// checkRealDir checks that path is a directory and not a symlink to one.
func checkRealDir(path string) error {
	info, err := os.Lstat(path)
	if err != nil {
		return err
	}
	if !info.IsDir() {
		return fmt.Errorf("%s %w", path, errNotDir)
	}
	return nil
}
