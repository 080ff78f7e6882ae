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
)

// maxDirBytes leaves room under dir for a socket's name with the suffix that
// HAProxy adds while it takes over, within the 107 bytes the kernel allows.
const maxDirBytes = 70

// layout names everything under the agent's directory.
type layout struct{ dir string }

func newLayout(dir string) (layout, error) {
	switch {
	case !filepath.IsAbs(dir) || filepath.Clean(dir) != dir:
		return layout{}, fmt.Errorf("directory %q must be an absolute, clean path", dir)
	case len(dir) > maxDirBytes:
		return layout{}, fmt.Errorf("directory %q has %d bytes, the limit is %d for the sockets in it", dir, len(dir), maxDirBytes)
	case strings.ContainsAny(dir, " \t\"'\\#$"):
		// It is written into nonce.cfg as it is.
		return layout{}, fmt.Errorf("directory %q must hold nothing that HAProxy's parser reads as more than a letter", dir)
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
func (l layout) masterSocket() string    { return filepath.Join(l.run(), "master.sock") }
func (l layout) workerSocket() string    { return filepath.Join(l.run(), "worker.sock") }
func (l layout) agentSocket() string     { return filepath.Join(l.run(), "agent.sock") }

// Links that an apply prepares before it switches, so that neither the switch
// nor the rollback needs space on a full disk.
func (l layout) forward() string { return filepath.Join(l.dir, "current.forward") }
func (l layout) back() string    { return filepath.Join(l.dir, "current.back") }

// operating names the set that operations lead the worker to, from before the first of
// them until the journal names it.
func (l layout) operating() string { return filepath.Join(l.dir, "operating") }

// Names within a set's directory. The output's own files have a directory to
// themselves, so no path in a manifest can meet what the agent adds.
const (
	setFiles = "files"
	setMeta  = "set.json"
	setPlan  = "plan"
	setNonce = "nonce.cfg"
)

// currentTarget is what the symlink "current" holds for a set. Relative, so
// that the directory may be mounted elsewhere in another container.
func currentTarget(id string) string { return filepath.Join("sets", slotOf(id), setFiles) }

// slotOfTarget is the reverse.
func slotOfTarget(target string) string { return filepath.Base(filepath.Dir(target)) }

// nonceTarget is what the symlink nonce.cfg holds, for ever: the kernel follows
// "current" first, so ".." is the directory of the set that is current.
const nonceTarget = "current/../" + setNonce

// disk performs every change the agent makes to its directory. Each call is one
// step; before runs ahead of each and may refuse it, which is how the tests end
// the process, or fill the disk, at every step in turn.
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
	return d.step("mkdir", path, func() error { return os.MkdirAll(path, 0o700) })
}

// create makes a file that must not exist yet.
func (d *disk) create(root *os.Root, path string, mode fs.FileMode) (*os.File, error) {
	var file *os.File
	err := d.step("create", path, func() (err error) {
		file, err = root.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, mode)
		return err
	})
	return file, err
}

// maxSyncs bounds how many files are made durable side by side.
const maxSyncs = 16

// sync makes files and directories durable. In parallel, because the disk serves all
// that wait with one flush.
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

// symlink replaces the link. It is only used for names that nothing follows
// before they are renamed into place.
func (d *disk) symlink(target, path string) error {
	return d.step("symlink", path, func() error {
		if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		return os.Symlink(target, path)
	})
}

// relink has the link at path lead to target in one step, by way of a prepared one. It
// writes neither if it is right already, so that it works on a full disk.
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

// rename replaces to and makes that durable.
func (d *disk) rename(from, to string) error {
	if err := d.step("rename", to, func() error { return os.Rename(from, to) }); err != nil {
		return err
	}
	return d.sync(filepath.Dir(to))
}

// remove takes no step for what is not there.
func (d *disk) remove(path string) error {
	if _, err := os.Lstat(path); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return d.step("remove", path, func() error { return os.RemoveAll(path) })
}

// write puts a small file of the agent's own under a name that nothing reads yet.
func (d *disk) write(path string, content []byte) error {
	return d.step("write", path, func() error { return os.WriteFile(path, content, 0o600) })
}

// replace changes a small file as a whole or not at all.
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
