package manifests

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
)

// OpenCheckout is like OpenTree, for untrusted files such as the checkout of a pull request. To keep their author from
// reading other local files, no symlink may lead out of the named directory. If name is in the working directory, it must
// also resolve to a path in it.
//
// Like kubectl, it reads no archives, and does not skip files that are named like macOS metadata.
func OpenCheckout(name string, stdin io.Reader, budget *Budget) (*Tree, error) {
	if filepath.IsAbs(name) {
		name = filepath.Clean(name) // so that the path that is checked is the one that is opened
	}
	if name != StandardInput {
		if err := checkNamedPath(name); err != nil {
			return nil, err
		}
		if info, err := os.Stat(name); err == nil && info.IsDir() {
			t := &Tree{Name: name, isCheckout: true, budget: budget, Files: map[string]func() (io.ReadCloser, error){}}
			return t, t.addDirectory(name, "", map[string]bool{})
		}
	}

	t, err := OpenTree(name, stdin, budget)
	if err == nil && !t.Single {
		return nil, fmt.Errorf("%s is an archive; extract its manifests, or specify FROM and TO if it is a backup", t.Name)
	}
	return t, err
}

// checkNamedPath returns an error if name is in the working directory, but leads out of it through a symlink.
// It accepts any path outside the working directory, such as /dev/stdin, because the user chose it.
func checkNamedPath(name string) error {
	workDir, err := os.Getwd()
	if err != nil {
		return err
	}
	if relative, err := filepath.Rel(workDir, name); err == nil { // only an absolute name is converted
		name = relative
	}

	isRoot := filepath.Dir(workDir) == workDir
	if isRoot || !filepath.IsLocal(name) {
		return nil
	}
	return checkStaysWithin(workDir, name)
}

// checkStaysWithin returns an error unless a path relative to dir resolves without leaving it.
func checkStaysWithin(dir, name string) error {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer root.Close()

	_, err = root.Stat(name)
	if err == nil || errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission) {
		return err
	}
	return fmt.Errorf("%s leads out of %s through a symlink, or has an absolute one; pass its target instead", name, dir)
}
