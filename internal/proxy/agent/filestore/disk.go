package filestore

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
)

// MaxDirBytes limits the length of the agent's directory path. Unix socket paths are limited to
// 107 bytes, which must also fit the socket name and the suffix that HAProxy appends during a
// reload.
const MaxDirBytes = 70

// Layout provides the paths within the agent's directory. A set is the files of one output with their metadata.
//
//	current -> sets/s1/files            what HAProxy loads
//	current.back -> sets/s0/files       the previous set; see RestoreLink
//	nonce.cfg -> current/../nonce.cfg   tells a worker which set it has loaded
//	journal.json                        the agent's state
//	run/                                Unix sockets
//	sets/s0/, sets/s1/, ...             slots, each of which can hold one set:
//	    files/                          haproxy.cfg and the output's other files
//	    set.json, plan, nonce.cfg       the set's metadata
type Layout struct{ Dir string }

// NewLayout checks that HAProxy can use dir for its files and sockets.
func NewLayout(dir string) (Layout, error) {
	switch {
	case !filepath.IsAbs(dir) || filepath.Clean(dir) != dir:
		return Layout{}, fmt.Errorf("directory %q must be an absolute, clean path", dir)
	case len(dir) > MaxDirBytes:
		return Layout{}, fmt.Errorf("directory path %q is %d bytes long; the limit is %d because it contains Unix sockets", dir, len(dir), MaxDirBytes)
	case strings.ContainsAny(dir, " \t\"'\\#$"):
		// The path is written to nonce.cfg without escaping.
		return Layout{}, fmt.Errorf("directory path %q must not contain whitespace, quotes, backslashes, # or $", dir)
	}
	return Layout{Dir: dir}, nil
}

func (l Layout) Sets() string            { return filepath.Join(l.Dir, "sets") }
func (l Layout) Slot(slot string) string { return filepath.Join(l.Dir, "sets", slot) }
func (l Layout) Set(id string) string    { return l.Slot(SlotOf(id)) }
func (l Layout) Run() string             { return filepath.Join(l.Dir, "run") }
func (l Layout) Current() string         { return filepath.Join(l.Dir, "current") }
func (l Layout) Nonce() string           { return filepath.Join(l.Dir, "nonce.cfg") }
func (l Layout) Journal() string         { return filepath.Join(l.Dir, "journal.json") }
func (l Layout) Drained() string         { return filepath.Join(l.Dir, api.DrainedFile) }
func (l Layout) MasterSocket() string    { return filepath.Join(l.Run(), "master.sock") }
func (l Layout) WorkerSocket() string    { return filepath.Join(l.Run(), "worker.sock") }
func (l Layout) AgentSocket() string     { return filepath.Join(l.Run(), "agent.sock") }

// ForwardLink and RestoreLink are symlinks that an apply creates in advance, so that neither the
// switch nor the restore needs free disk space. After a commit, RestoreLink still leads to the previous set.
func (l Layout) ForwardLink() string { return filepath.Join(l.Dir, "current.forward") }
func (l Layout) RestoreLink() string { return filepath.Join(l.Dir, "current.back") }

// OpsMarker is a symlink whose target is the ID of the set to which runtime operations update the worker. It
// exists from before the first operation until the journal records the result.
func (l Layout) OpsMarker() string { return filepath.Join(l.Dir, "operating") }

// AdjacentFiles returns the directories of the sets that HAProxy can refer to while they are not current: the set that
// runtime operations lead to, and then the previous set. They may not exist.
func (l Layout) AdjacentFiles() []string {
	if next, err := os.Readlink(l.OpsMarker()); err == nil {
		return []string{filepath.Join(l.Set(next), FilesDir), l.RestoreLink()}
	}
	return []string{l.RestoreLink()}
}

// Names within a set's directory. The output's files are in their own subdirectory, so that no
// manifest path can collide with the agent's files.
const (
	FilesDir     = "files"
	MetadataFile = "set.json"
	PlanFile     = "plan"
	NonceFile    = "nonce.cfg"
)

// CurrentTarget returns the target of the "current" symlink for a set. It is relative because
// another container may mount the directory at a different path.
func CurrentTarget(id string) string { return filepath.Join("sets", SlotOf(id), FilesDir) }

// SlotOfTarget returns the slot that a "current" symlink target points to.
func SlotOfTarget(target string) string { return filepath.Base(filepath.Dir(target)) }

// NonceTarget is the fixed target of the nonce.cfg symlink. The kernel resolves "current" first,
// so ".." is the directory of the current set.
const NonceTarget = "current/../" + NonceFile

// Disk performs all changes to the agent's directory as individual steps. The before hook runs
// ahead of each step and can fail it. Tests use the hook to simulate a crash or a full disk at
// every step.
type Disk struct {
	before atomic.Pointer[func(step string) error]
}

// Intercept sets the hook that runs before each disk step. nil removes it.
func (d *Disk) Intercept(before func(step string) error) {
	if before == nil {
		d.before.Store(nil)
		return
	}
	d.before.Store(&before)
}

func (d *Disk) step(verb, path string, act func() error) error {
	if before := d.before.Load(); before != nil {
		if err := (*before)(verb + " " + path); err != nil {
			return fmt.Errorf("%s %s: %w", verb, path, err)
		}
	}
	return act()
}

// Mkdir creates a directory and its parents.
func (d *Disk) Mkdir(path string) error {
	return d.step("mkdir", path, func() error { return os.MkdirAll(path, dirMode) })
}

// create creates a file and fails if it already exists.
func (d *Disk) create(root *os.Root, path string, mode fs.FileMode) (*os.File, error) {
	var file *os.File
	err := d.step("create", path, func() (err error) {
		file, err = root.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, mode)
		return err
	})
	return file, err
}

// maxSyncs limits the number of concurrent fsync calls.
const maxSyncs = 16

// sync calls fsync on files and directories. The calls run in parallel so that one disk flush can
// serve many of them.
func (d *Disk) sync(paths ...string) error {
	var group errgroup.Group
	group.SetLimit(maxSyncs)
	for _, path := range paths {
		group.Go(func() error {
			return d.step("sync", path, func() error {
				file, err := os.Open(path)
				if err != nil {
					return err
				}
				return errors.Join(file.Sync(), file.Close())
			})
		})
	}
	return group.Wait()
}

func (d *Disk) link(from, to string) error {
	return d.step("link", to, func() error { return os.Link(from, to) })
}

// Symlink creates or replaces a symlink. It is not atomic, so use it only for temporary names that
// nothing follows.
func (d *Disk) Symlink(target, path string) error {
	return d.step("symlink", path, func() error {
		if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		return os.Symlink(target, path)
	})
}

// Relink atomically points the symlink at path to target, by creating a temporary symlink at the path prepared and
// renaming it. It skips links that are already correct, so it works on a full disk.
func (d *Disk) Relink(target, prepared, path string) error {
	if existing, _ := os.Readlink(path); existing == target {
		return nil
	}
	if existing, _ := os.Readlink(prepared); existing != target {
		if err := d.Symlink(target, prepared); err != nil {
			return err
		}
	}
	return d.Rename(prepared, path)
}

// Rename renames a file and syncs the destination directory.
func (d *Disk) Rename(from, to string) error {
	if err := d.step("rename", to, func() error { return os.Rename(from, to) }); err != nil {
		return err
	}
	return d.sync(filepath.Dir(to))
}

// Remove deletes path recursively. A missing path does not count as a step.
func (d *Disk) Remove(path string) error {
	if _, err := os.Lstat(path); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return d.step("remove", path, func() error { return os.RemoveAll(path) })
}

// unlink removes a file below root, and the directories that this leaves empty.
func (d *Disk) unlink(root *os.Root, path string) error {
	return d.step("unlink", path, func() error {
		if err := root.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}

		for dir := filepath.Dir(path); dir != "."; dir = filepath.Dir(dir) {
			if root.Remove(dir) != nil {
				break // The directory has other files.
			}
		}
		return nil
	})
}

// prune deletes the files below root that have no identical entry in keep. files lists the content of root, and is updated.
func (d *Disk) prune(root *os.Root, files, keep map[string]api.File) error {
	for path, file := range files {
		if keep[path] == file {
			continue
		}
		if err := d.unlink(root, path); err != nil {
			return err
		}
		delete(files, path)
	}
	return nil
}

// Write writes a small file. It is not atomic, so nothing may read the path yet.
func (d *Disk) Write(path string, content []byte) error {
	return d.step("write", path, func() error { return os.WriteFile(path, content, 0o600) })
}

// Replace atomically and durably replaces a small file.
func (d *Disk) Replace(path string, content []byte) error {
	temporary := path + ".tmp"
	if err := d.Write(temporary, content); err != nil {
		return err
	}
	if err := d.sync(temporary); err != nil {
		return err
	}
	return d.Rename(temporary, path)
}
