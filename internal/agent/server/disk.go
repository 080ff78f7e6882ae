package server

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"github.com/holdfast-project/holdfast/internal/agent/api"
)

// maxDirBytes limits the length of the agent's directory path. Unix socket paths are limited to
// 107 bytes, which must also fit the socket name and the suffix that HAProxy appends during a
// reload.
const maxDirBytes = 70

// layout provides the paths within the agent's directory.
type layout struct{ dir string }

func newLayout(dir string) (layout, error) {
	switch {
	case !filepath.IsAbs(dir) || filepath.Clean(dir) != dir:
		return layout{}, fmt.Errorf("directory %q must be an absolute, clean path", dir)
	case len(dir) > maxDirBytes:
		return layout{}, fmt.Errorf("directory path %q is %d bytes long; the limit is %d because it contains Unix sockets", dir, len(dir), maxDirBytes)
	case strings.ContainsAny(dir, " \t\"'\\#$"):
		// The path is written to nonce.cfg without escaping.
		return layout{}, fmt.Errorf("directory path %q must not contain whitespace, quotes, backslashes, # or $", dir)
	}
	return layout{dir: dir}, nil
}

func (l layout) sets() string            { return filepath.Join(l.dir, "sets") }
func (l layout) slot(slot string) string { return filepath.Join(l.dir, "sets", slot) }
func (l layout) set(id string) string    { return l.slot(slotOf(id)) }
func (l layout) run() string             { return filepath.Join(l.dir, "run") }
func (l layout) current() string         { return filepath.Join(l.dir, "current") }
func (l layout) nonce() string           { return filepath.Join(l.dir, "nonce.cfg") }
func (l layout) journal() string         { return filepath.Join(l.dir, "journal.json") }
func (l layout) drained() string         { return filepath.Join(l.dir, api.DrainedFile) }
func (l layout) masterSocket() string    { return filepath.Join(l.run(), "master.sock") }
func (l layout) workerSocket() string    { return filepath.Join(l.run(), "worker.sock") }
func (l layout) agentSocket() string     { return filepath.Join(l.run(), "agent.sock") }

// forwardLink and rollbackLink are symlinks that an apply creates in advance, so that neither the
// switch nor the rollback needs free disk space.
func (l layout) forwardLink() string  { return filepath.Join(l.dir, "current.forward") }
func (l layout) rollbackLink() string { return filepath.Join(l.dir, "current.back") }

// opsMarker is a symlink to the ID of the set that runtime operations are being applied for. It
// exists from before the first operation until the journal records the result.
func (l layout) opsMarker() string { return filepath.Join(l.dir, "operating") }

// Names within a set's directory. The output's files are in their own subdirectory, so that no
// manifest path can collide with the agent's files.
const (
	setFiles = "files"
	setMeta  = "set.json"
	setPlan  = "plan"
	setNonce = "nonce.cfg"
)

// currentTarget returns the target of the "current" symlink for a set. It is relative because
// another container may mount the directory at a different path.
func currentTarget(id string) string { return filepath.Join("sets", slotOf(id), setFiles) }

// slotOfTarget returns the slot that a "current" symlink target points to.
func slotOfTarget(target string) string { return filepath.Base(filepath.Dir(target)) }

// nonceTarget is the fixed target of the nonce.cfg symlink. The kernel resolves "current" first,
// so ".." is the directory of the current set.
const nonceTarget = "current/../" + setNonce

// disk performs all changes to the agent's directory as individual steps. The before hook runs
// ahead of each step and can fail it. Tests use the hook to simulate a crash or a full disk at
// every step.
type disk struct {
	before atomic.Pointer[func(step string) error]
}

func (d *disk) step(verb, path string, act func() error) error {
	if before := d.before.Load(); before != nil {
		if err := (*before)(verb + " " + path); err != nil {
			return fmt.Errorf("%s %s: %w", verb, path, err)
		}
	}
	return act()
}

func (d *disk) mkdir(path string) error {
	return d.step("mkdir", path, func() error { return os.MkdirAll(path, dirMode) })
}

// create creates a file and fails if it already exists.
func (d *disk) create(root *os.Root, path string, mode fs.FileMode) (*os.File, error) {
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
func (d *disk) sync(paths ...string) error {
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

func (d *disk) link(from, to string) error {
	return d.step("link", to, func() error { return os.Link(from, to) })
}

// symlink creates or replaces a symlink. It is not atomic, so use it only for temporary names that
// nothing follows.
func (d *disk) symlink(target, path string) error {
	return d.step("symlink", path, func() error {
		if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		return os.Symlink(target, path)
	})
}

// relink atomically points the symlink at path to target, by creating a temporary symlink at the path prepared and
// renaming it. It skips links that are already correct, so it works on a full disk.
func (d *disk) relink(target, prepared, path string) error {
	if now, _ := os.Readlink(path); now == target {
		return nil
	}
	if now, _ := os.Readlink(prepared); now != target {
		if err := d.symlink(target, prepared); err != nil {
			return err
		}
	}
	return d.rename(prepared, path)
}

// rename renames a file and syncs the destination directory.
func (d *disk) rename(from, to string) error {
	if err := d.step("rename", to, func() error { return os.Rename(from, to) }); err != nil {
		return err
	}
	return d.sync(filepath.Dir(to))
}

// remove deletes path recursively. A missing path does not count as a step.
func (d *disk) remove(path string) error {
	if _, err := os.Lstat(path); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return d.step("remove", path, func() error { return os.RemoveAll(path) })
}

// unlink removes a file below root, and the directories that this leaves empty.
func (d *disk) unlink(root *os.Root, path string) error {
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

// prune removes each of files that differs from its entry in keep, both from root and from files.
func (d *disk) prune(root *os.Root, files, keep map[string]api.File) error {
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

// write writes a small file. It is not atomic, so nothing may read the path yet.
func (d *disk) write(path string, content []byte) error {
	return d.step("write", path, func() error { return os.WriteFile(path, content, 0o600) })
}

// replace atomically and durably replaces a small file.
func (d *disk) replace(path string, content []byte) error {
	temporary := path + ".tmp"
	if err := d.write(temporary, content); err != nil {
		return err
	}
	if err := d.sync(temporary); err != nil {
		return err
	}
	return d.rename(temporary, path)
}
