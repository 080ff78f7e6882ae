package manifests

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
)

// OpenCheckout is like OpenTree, for untrusted files such as the checkout of a pull request. To keep their author from
// reading other local files, no symlink may lead out of the named directory. If name is in the working directory, it must
// also resolve to a path in it.
//
// Like kubectl, it reads no archives, and does not skip files that are named like macOS metadata.
func OpenCheckout(name string, stdin io.Reader, budget *Budget) (*Tree, error) {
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
	isRoot := filepath.Dir(workDir) == workDir
	inWorkDir := filepath.IsLocal(name) || isWithin(workDir, name)
	if isRoot || !inWorkDir {
		return nil
	}
	return checkStaysWithin(workDir, name)
}

// checkStaysWithin returns an error if name is outside dir after resolving symlinks.
func checkStaysWithin(dir, name string) error {
	root, err := resolvePath(dir)
	if err != nil {
		return err
	}

	target, err := resolvePath(name)
	if err != nil {
		return err
	}
	if !isWithin(root, target) {
		return fmt.Errorf("%s leads out of %s through a symlink; pass its target instead", name, dir)
	}
	return nil
}

func resolvePath(name string) (string, error) {
	if !filepath.IsAbs(name) {
		workDir, err := os.Getwd()
		if err != nil {
			return "", err
		}
		name = workDir + string(filepath.Separator) + name // filepath.Abs would remove ".." before resolving symlinks
	}
	return filepath.EvalSymlinks(name)
}

func isWithin(dir, name string) bool {
	relative, err := filepath.Rel(dir, name)
	return err == nil && filepath.IsLocal(relative)
}
