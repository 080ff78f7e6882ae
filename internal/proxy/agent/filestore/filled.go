package filestore

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
	"github.com/holdfast-project/holdfast/internal/util/bounded"
)

// A set is a directory with the files of one output.
// It is "filled" if the agent has inserted the servers from the endpoint stream into its haproxy.cfg. The original,
// which the manifest declares, is then in plan.UnfilledConfigPath. Hashing, sharing and patching use that original.

const (
	// fillingFile is the temporary name of a filled configuration. It is outside FilesDir, which allows no other files.
	fillingFile = "filling"
	// maxFilledBytes leaves room for about a million servers.
	maxFilledBytes = plan.LargeApplyBytes + 128<<20
)

// declaredPath returns the path below dir that has the declared content of a file.
func declaredPath(dir, path string) string {
	if path != api.ConfigPath {
		return path
	}
	if _, err := os.Lstat(filepath.Join(dir, plan.UnfilledConfigPath)); err != nil {
		return path
	}
	return plan.UnfilledConfigPath
}

// Config returns the path of a set's unfilled configuration.
func (l Layout) Config(id string) string {
	dir := filepath.Join(l.Set(id), FilesDir)
	return filepath.Join(dir, declaredPath(dir, api.ConfigPath))
}

// ReadFilled returns the configuration that HAProxy loads from a filled set, or nil if the set is not filled.
func ReadFilled(l Layout, id string) ([]byte, error) {
	path := filepath.Join(l.Set(id), FilesDir, api.ConfigPath)
	isFilled := l.Config(id) != path
	if !isFilled {
		return nil, nil
	}
	// Opening a FIFO would block.
	if info, err := os.Lstat(path); err == nil && !info.Mode().IsRegular() {
		return nil, fmt.Errorf("%q is not a regular file", api.ConfigPath)
	}
	return bounded.ReadFile(path, maxFilledBytes)
}

// WriteFilled atomically replaces the configuration that HAProxy loads from a set, and keeps the unfilled one. If it
// fails, HAProxy would load the same content as before.
func (d *Disk) WriteFilled(l Layout, id string, content []byte) error {
	dir := filepath.Join(l.Set(id), FilesDir)
	path := filepath.Join(dir, api.ConfigPath)
	temporary := filepath.Join(l.Set(id), fillingFile)
	isFilled := l.Config(id) != path
	if !isFilled {
		if err := d.link(path, filepath.Join(dir, plan.UnfilledConfigPath)); err != nil {
			return err
		}
	}

	err := d.step("write", temporary, func() error { return os.WriteFile(temporary, content, fileMode(plan.FileConfig)) })
	if err == nil {
		err = d.sync(temporary, dir)
	}
	if err == nil {
		err = d.step("rename", path, func() error { return os.Rename(temporary, path) })
	}
	if err != nil {
		return errors.Join(err, d.Remove(temporary))
	}
	return nil
}

// restoreDeclaredConfig undoes WriteFilled, so that haproxy.cfg has no streamed servers. The set must not be current.
func (d *Disk) restoreDeclaredConfig(root *os.Root) error {
	if _, err := root.Lstat(plan.UnfilledConfigPath); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	// Unlink first. After a failed WriteFilled, both names can be links to one file, and a rename would then do nothing.
	if err := d.unlink(root, api.ConfigPath); err != nil {
		return err
	}
	return d.step("rename", api.ConfigPath, func() error { return root.Rename(plan.UnfilledConfigPath, api.ConfigPath) })
}
