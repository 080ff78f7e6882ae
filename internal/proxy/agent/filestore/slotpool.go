package filestore

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
)

// MaxGoodSets is the number of verified sets that are kept on disk. Keeping two lets an HAProxy
// that was starting during a switch still find its files.
const MaxGoodSets = 2

// MaxUploads limits concurrent uploads, each of which can use plan.LargeApplyBytes of disk space. A
// controller sends one at a time.
const MaxUploads = 2

// MaxSlots allows for the committed set, the good sets, one pending or scheduled set, all
// concurrent uploads, and one spare.
const MaxSlots = 1 + MaxGoodSets + 1 + MaxUploads + 1

// SlotPool manages the directories (slots) that hold file sets. A slot is reused, but
// never removed or renamed. With "default-path config", a failed reload leaves the master's
// working directory inside that set, and the master could never reload again if the directory
// disappeared.
//
// A free slot keeps the files that it has in common with the committed set. The next set in that
// slot then needs disk operations only for the files that have changed since.
//
// A slot cycles through three states:
//
//  1. It is free until claim hands it out for a new set.
//  2. It is staged while that set is written. If the set is discarded, release frees the slot.
//  3. It is kept once Reconcile finds it in the agent's journal, and free again once Reconcile no longer does.
type SlotPool struct {
	disk   *Disk
	Layout Layout

	mu     sync.Mutex
	staged map[string]bool // being written and not yet in the journal
	kept   map[string]bool // referenced by the journal
	// files holds the contents of the slots that this process has written, by slot and path. Any other slot is emptied
	// before it is reused.
	files map[string]map[string]api.File
}

// NewSlotPool returns a pool in which every slot is free until Reconcile is called.
func NewSlotPool(d *Disk, l Layout) *SlotPool {
	return &SlotPool{
		disk:   d,
		Layout: l,
		staged: make(map[string]bool),
		kept:   make(map[string]bool),
		files:  make(map[string]map[string]api.File),
	}
}

func slotName(i int) string { return fmt.Sprintf("s%d", i) }

func (s *SlotPool) isFree(slot string) bool { return !s.staged[slot] && !s.kept[slot] }

// claim returns the ID for a new set in the free slot with the most leftover files, and those files.
// It skips slots that cannot be cleaned, for example because a file is mounted into them.
func (s *SlotPool) claim() (id string, leftovers map[string]api.File, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var free []string
	for i := range MaxSlots {
		if slot := slotName(i); s.isFree(slot) {
			free = append(free, slot)
		}
	}

	slices.SortStableFunc(free, func(a, b string) int { return len(s.files[b]) - len(s.files[a]) })
	lastErr := errors.New("no free slot for a file set")
	for _, slot := range free {
		err := s.retire(slot, s.files[slot]) // keeps all known files
		if err == nil {
			err = s.disk.Mkdir(filepath.Join(s.Layout.Slot(slot), FilesDir))
		}
		if err != nil {
			lastErr = fmt.Errorf("emptying slot: %w", err)
			continue
		}

		leftovers = s.files[slot]
		delete(s.files, slot)
		s.staged[slot] = true
		return NewSetID(slot), leftovers, nil
	}
	return "", nil, lastErr
}

// record notes that a set's slot holds exactly the set's files.
func (s *SlotPool) record(set *Set) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.files[SlotOf(set.ID)] = ByPath(set.Files)
}

// MaxLinksPerUpdate is how many files of the committed set a slot may lack before PrepareSpares considers it unprepared.
const MaxLinksPerUpdate = 32

// PrepareSpares links the files of the committed set into free slots, until all slots that updates rotate
// through have them. The first updates would otherwise link and hash every file. The caller must have
// verified the set's files.
func (s *SlotPool) PrepareSpares(committed *Set) error {
	s.record(committed)
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, slot := range s.sparesToFill(committed) {
		if err := s.fill(slot, committed); err != nil {
			return errors.Join(err, s.empty(slot))
		}
	}
	return nil
}

// sparesToFill returns the free slots to fill, so that MaxGoodSets other slots have nearly all files of the committed set.
func (s *SlotPool) sparesToFill(committed *Set) []string {
	needed := MaxGoodSets
	var candidates []string
	for i := range MaxSlots {
		slot := slotName(i)
		if slot == SlotOf(committed.ID) {
			continue
		}

		switch {
		case countLacking(s.files[slot], committed) <= MaxLinksPerUpdate:
			needed--
		case s.isFree(slot):
			candidates = append(candidates, slot)
		}
	}

	if needed <= 0 {
		return nil
	}
	return candidates[:min(needed, len(candidates))]
}

// countLacking counts the files of a set that are not among held.
func countLacking(held map[string]api.File, set *Set) (count int) {
	for _, f := range set.Files {
		if held[f.Path] != f {
			count++
		}
	}
	return count
}

// fill links the files of a set into a free slot. It does not fsync the directories, because writing the next set in
// the slot does that.
func (s *SlotPool) fill(slot string, set *Set) error {
	// Empty the slot first, so that no leftover symlink can redirect the new links to another directory.
	if err := s.empty(slot); err != nil {
		return err
	}

	source := filepath.Join(s.Layout.Set(set.ID), FilesDir)
	created := ""
	for _, f := range set.Files {
		target := filepath.Join(s.Layout.Slot(slot), FilesDir, f.Path)
		if dir := filepath.Dir(target); dir != created {
			if err := s.disk.Mkdir(dir); err != nil {
				return err
			}

			created = dir
		}
		if err := s.disk.link(filepath.Join(source, declaredPath(source, f.Path)), target); err != nil {
			return err
		}
	}

	s.files[slot] = ByPath(set.Files)
	return nil
}

// Distrust forgets the contents of all slots. Slots share files through hard links, so a file that
// was modified in one slot must not be taken from another.
func (s *SlotPool) Distrust() {
	s.mu.Lock()
	defer s.mu.Unlock()
	clear(s.files)
}

// release frees and empties the slot of a staged set.
func (s *SlotPool) release(id string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	slot := SlotOf(id)
	if !s.staged[slot] {
		return nil
	}
	delete(s.staged, slot)
	return s.empty(slot)
}

// MarkStaged protects the slot of a set that is temporarily absent from the journal.
func (s *SlotPool) MarkStaged(id string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.staged[SlotOf(id)] = true
}

// Reconcile keeps the slots that the journal references and retires all others that are not
// staged, including those left by a previous agent process.
func (s *SlotPool) Reconcile(referenced map[string]bool, committedID string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.kept = referenced

	// HAProxy starts from the "current" symlink, so keep its target even if the journal disagrees.
	if target, err := os.Readlink(s.Layout.Current()); err == nil {
		s.kept[SlotOfTarget(target)] = true
	}

	entries, err := os.ReadDir(s.Layout.Sets())
	if err != nil {
		return err
	}

	var errs []error
	for _, entry := range entries {
		switch slot := entry.Name(); {
		case s.kept[slot]:
			delete(s.staged, slot) // The journal protects the slot from now on.
		case !s.staged[slot]:
			errs = append(errs, s.retire(slot, s.files[SlotOf(committedID)]))
		}
	}
	return errors.Join(errs...)
}

// retire removes a slot's metadata and all files except those in keep. It empties the slot if its
// contents are unknown or cannot be removed one by one.
func (s *SlotPool) retire(slot string, keep map[string]api.File) error {
	if err := s.prune(slot, keep); err != nil || len(s.files[slot]) == 0 {
		return s.empty(slot)
	}
	return nil
}

// prune removes a slot's metadata, and its files that are not in keep. It does nothing if the contents are unknown.
func (s *SlotPool) prune(slot string, keep map[string]api.File) error {
	if len(s.files[slot]) == 0 {
		return nil
	}

	dir := s.Layout.Slot(slot)
	if err := errors.Join(checkRealDir(dir), checkRealDir(filepath.Join(dir, FilesDir))); err != nil {
		return err
	}

	for _, name := range []string{MetadataFile, PlanFile, NonceFile} {
		if err := s.disk.Remove(filepath.Join(dir, name)); err != nil {
			return err
		}
	}

	root, err := os.OpenRoot(filepath.Join(dir, FilesDir))
	if err != nil {
		return err
	}

	defer root.Close()
	if err := s.disk.restoreDeclaredConfig(root); err != nil {
		return err
	}
	return s.disk.prune(root, s.files[slot], keep)
}

// empty removes the contents of a slot. The metadata goes first, so that a partially emptied slot
// is never mistaken for a set.
func (s *SlotPool) empty(slot string) error {
	delete(s.files, slot)
	dir := s.Layout.Slot(slot)
	for _, path := range []string{dir, filepath.Join(dir, FilesDir)} {
		// Remove a symlink instead of following it, so that nothing outside the slot is deleted or
		// overwritten.
		if err := checkRealDir(path); errors.Is(err, errNotDir) {
			return s.disk.Remove(path)
		}
	}

	entries, err := os.ReadDir(filepath.Join(dir, FilesDir))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}

	names := []string{MetadataFile, PlanFile, NonceFile, fillingFile}
	for _, entry := range entries {
		names = append(names, filepath.Join(FilesDir, entry.Name()))
	}

	for _, name := range names {
		if err := s.disk.Remove(filepath.Join(dir, name)); err != nil {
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
