package entry

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"
)

// makeWritable replaces an unwritable directory with a tmpfs that has the same entries, so that a
// mount point can be created in it. An unprivileged user needs this for any mount path below a
// directory owned by root.
func (b *rootBuilder) makeWritable(dir string) error {
	b.layers++
	stage := filepath.Join(b.scratch, "mimic"+strconv.Itoa(b.layers))
	if err := os.Mkdir(stage, 0o755); err != nil {
		return err
	}
	entries, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	if err := syscall.Mount(dir, stage, "", syscall.MS_BIND|syscall.MS_REC, ""); err != nil {
		return fmt.Errorf("bind-mounting %s: %w", dir, err)
	}
	if err := syscall.Mount("tmpfs", dir, "tmpfs", 0, "mode=0755"); err != nil {
		return fmt.Errorf("mounting tmpfs over %s: %w", dir, err)
	}
	for _, entry := range entries {
		if err := mirrorEntry(filepath.Join(stage, entry.Name()), filepath.Join(dir, entry.Name()), entry); err != nil {
			return err
		}
	}
	return syscall.Unmount(stage, syscall.MNT_DETACH)
}

func mirrorEntry(from, to string, entry os.DirEntry) error {
	switch {
	case entry.Type()&os.ModeSymlink != 0:
		link, err := os.Readlink(from)
		if err != nil {
			return err
		}
		return os.Symlink(link, to)
	case entry.IsDir():
		if err := os.Mkdir(to, 0o755); err != nil && !errors.Is(err, fs.ErrExist) {
			return err
		}
	default:
		if err := os.WriteFile(to, nil, 0o644); err != nil {
			return err
		}
	}
	if err := syscall.Mount(from, to, "", syscall.MS_BIND|syscall.MS_REC, ""); err != nil {
		return fmt.Errorf("bind-mounting %s: %w", to, err)
	}
	return nil
}

// mountProc mounts a new /proc for the container. If that is forbidden, it bind-mounts the node's
// /proc, in which only /proc/self is accurate.
func (b *rootBuilder) mountProc() error {
	target := filepath.Join(b.root, "proc")
	if syscall.Mount("proc", target, "proc", syscall.MS_NOSUID|syscall.MS_NODEV|syscall.MS_NOEXEC, "") == nil {
		return nil
	}
	if err := syscall.Mount("/proc", target, "", syscall.MS_BIND|syscall.MS_REC, ""); err != nil {
		return fmt.Errorf("mounting /proc: %w", err)
	}
	return nil
}

// pivotRoot switches to the new root and unmounts the old one.
func (b *rootBuilder) pivotRoot() error {
	old, err := syscall.Open("/", syscall.O_DIRECTORY|syscall.O_RDONLY|syscall.O_CLOEXEC, 0)
	if err != nil {
		return fmt.Errorf("opening the old root: %w", err)
	}
	if err := os.Chdir(b.root); err != nil {
		return fmt.Errorf("entering the new root: %w", err)
	}
	// Passing the same directory twice stacks the old root on top of the new one, so it needs no
	// separate mount point.
	if err := syscall.PivotRoot(".", "."); err != nil {
		return fmt.Errorf("changing the root: %w", err)
	}
	if err := syscall.Fchdir(old); err != nil {
		return fmt.Errorf("returning to the old root: %w", err)
	}
	if err := syscall.Unmount(".", syscall.MNT_DETACH); err != nil {
		return fmt.Errorf("unmounting the old root: %w", err)
	}
	_ = syscall.Close(old)
	return os.Chdir("/")
}

// makeRootReadOnly implements readOnlyRootFilesystem. Volumes are not affected.
func (b *rootBuilder) makeRootReadOnly() error {
	if len(b.private) == 0 {
		return remountReadOnly("/")
	}
	for _, point := range b.private {
		// Skip mounts that a volume hides, because their path now resolves to the volume.
		if slices.ContainsFunc(b.volumes, func(volume string) bool { return isWithin(point, volume) }) {
			continue
		}
		if err := remountReadOnly(point); err != nil {
			return fmt.Errorf("making %s read-only: %w", point, err)
		}
	}
	return nil
}

// remountReadOnly remounts path read-only. It preserves the flags that an unprivileged user may
// not clear.
func remountReadOnly(path string) error {
	var stat syscall.Statfs_t
	if err := syscall.Statfs(path, &stat); err != nil {
		return err
	}
	const kept = syscall.MS_NOSUID | syscall.MS_NODEV | syscall.MS_NOEXEC
	flags := uintptr(stat.Flags)&kept | syscall.MS_BIND | syscall.MS_REMOUNT | syscall.MS_RDONLY
	return syscall.Mount("", path, "", flags, "")
}
