package entry

import (
	"bufio"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
)

// mountHostFilesystems makes the host's file systems visible in the container's root.
func (b *rootBuilder) mountHostFilesystems() error {
	var err error
	b.points, err = mountPoints()
	if err != nil {
		return err
	}
	if err := b.mountHostDir("/"); err != nil {
		return err
	}
	for _, point := range b.points {
		if isKernelFS(point) || isWithin(point, b.hidden) || b.isBound(point) || slices.Contains(b.private, point) {
			continue
		}
		if err := b.submount(point); err != nil {
			return err
		}
	}
	for _, point := range []string{"/dev", "/sys"} {
		if err := syscall.Mount(point, b.root+point, "", syscall.MS_BIND|syscall.MS_REC, ""); err != nil {
			return fmt.Errorf("bind-mounting %s: %w", point, err)
		}
	}
	return b.mountTmpfs("/dev/shm")
}

// mountHostDir mounts a private overlay of a host directory. The kernel forbids this for an
// unprivileged user if the directory has submounts, because the overlay would reveal what they
// hide. In that case the directory is assembled entry by entry. If no overlay is possible at all,
// the host directory is bind-mounted.
func (b *rootBuilder) mountHostDir(point string) error {
	if b.overlay(point) {
		return nil
	}
	entries, err := os.ReadDir(point)
	if err == nil && b.hasMounts(point) {
		return b.assemble(point, entries)
	}
	b.bound = append(b.bound, point)
	if err := syscall.Mount(point, filepath.Join(b.root, point), "", syscall.MS_BIND|syscall.MS_REC, ""); err != nil {
		return fmt.Errorf("bind-mounting %s: %w", point, err)
	}
	return nil
}

// assemble recreates a host directory on tmpfs and mounts each of its entries separately.
func (b *rootBuilder) assemble(point string, entries []os.DirEntry) error {
	info, err := os.Stat(point)
	if err != nil {
		return fmt.Errorf("reading file info of %s: %w", point, err)
	}
	mode := info.Mode().Perm()
	if info.Mode()&os.ModeSticky != 0 {
		mode |= syscall.S_ISVTX
	}
	target := filepath.Join(b.root, point)
	if err := syscall.Mount("tmpfs", target, "tmpfs", 0, fmt.Sprintf("mode=%o", mode)); err != nil {
		return fmt.Errorf("assembling %s: %w", point, err)
	}
	b.private = append(b.private, point)
	for _, item := range entries {
		var err error
		child := filepath.Join(point, item.Name())
		if item.IsDir() {
			if err := os.Mkdir(filepath.Join(b.root, child), 0o755); err != nil {
				return fmt.Errorf("assembling %s: %w", point, err)
			}
			if !isKernelFS(child) {
				err = b.mountHostDir(child)
			}
		} else {
			err = mirrorEntry(child, filepath.Join(b.root, child), item)
		}
		// Ignore entries that were deleted after the directory was listed.
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("assembling %s: %w", point, err)
		}
	}
	return nil
}

// hasMounts reports whether the host has a mount below the directory.
func (b *rootBuilder) hasMounts(point string) bool {
	return slices.ContainsFunc(b.points, func(other string) bool {
		return other != point && isWithin(other, strings.TrimSuffix(point, "/")) && !isWithin(other, b.hidden)
	})
}

// isKernelFS reports whether point is in /proc, /sys or /dev. These are mounted afresh or
// bind-mounted as a whole.
func isKernelFS(point string) bool {
	return isWithin(point, "/proc") || isWithin(point, "/sys") || isWithin(point, "/dev")
}

func (b *rootBuilder) isBound(point string) bool {
	return slices.ContainsFunc(b.bound, func(parent string) bool { return isWithin(point, parent) })
}

// submount adds another host file system, as an overlay if possible. It skips mount points that
// are hidden by a later mount.
func (b *rootBuilder) submount(point string) error {
	target := b.root + point
	info, err := os.Lstat(target)
	if err != nil {
		return nil
	}
	if info.IsDir() && b.overlay(point) {
		return nil
	}
	if err := bindMount(point, target); err != nil {
		return fmt.Errorf("bind-mounting %s: %w", point, err)
	}
	return nil
}

// bindMount bind-mounts source without its submounts. It falls back to a recursive bind mount for
// an unprivileged user, whom the kernel does not allow to reveal what the submounts hide.
func bindMount(source, target string) error {
	err := syscall.Mount(source, target, "", syscall.MS_BIND, "")
	if errors.Is(err, syscall.EINVAL) {
		return syscall.Mount(source, target, "", syscall.MS_BIND|syscall.MS_REC, "")
	}
	return err
}

// overlay mounts a writable overlay of one file system and reports whether it succeeded.
func (b *rootBuilder) overlay(point string) bool {
	if strings.ContainsAny(point, `:,\`) {
		return false
	}
	b.layers++
	layer := filepath.Join(b.scratch, "layer"+strconv.Itoa(b.layers))
	upper := filepath.Join(layer, "upper")
	work := filepath.Join(layer, "work")
	if os.MkdirAll(upper, 0o755) != nil || os.MkdirAll(work, 0o755) != nil {
		return false
	}
	// The overlay's root takes its mode from the upper directory, so copy the host's mode.
	if info, err := os.Stat(point); err == nil {
		_ = os.Chmod(upper, info.Mode())
	}
	options := fmt.Sprintf("lowerdir=%s,upperdir=%s,workdir=%s", point, upper, work)
	for _, extra := range []string{"", ",userxattr"} {
		if syscall.Mount("overlay", filepath.Join(b.root, point), "overlay", 0, options+extra) == nil {
			b.private = append(b.private, point)
			return true
		}
	}
	return false
}

// mountPoints returns the mount points of this mount namespace, oldest first.
func mountPoints() ([]string, error) {
	file, err := os.Open("/proc/self/mountinfo")
	if err != nil {
		return nil, fmt.Errorf("reading mounts: %w", err)
	}
	defer file.Close()
	var points []string
	seen := map[string]bool{}
	lines := bufio.NewScanner(file)
	for lines.Scan() {
		fields := strings.Fields(lines.Text())
		if len(fields) < 5 {
			continue
		}
		point := unescape(fields[4])
		if !seen[point] {
			seen[point] = true
			points = append(points, point)
		}
	}
	return points, lines.Err()
}

// unescape decodes the octal escapes that mountinfo uses for whitespace and backslashes.
func unescape(text string) string {
	return strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\134`, `\`).Replace(text)
}
