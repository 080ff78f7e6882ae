package source

import (
	"errors"
	"fmt"
	"io"
	"path"
	"slices"
	"strings"

	"github.com/holdfast-project/holdfast/internal/cli/manifests"
)

// Files describes input that is read from files instead of a cluster.
type Files struct {
	// Paths lists files, directories, or "-" for Stdin. Directories are searched recursively for
	// .yaml, .yml and .json files and for archives.
	Paths []string
	Stdin io.Reader
	// Namespace, if set, restricts the input to one namespace. It is also the default for objects
	// that have no namespace.
	Namespace string
}

// Read reads and decodes all paths. It returns an error if the input is malformed or exceeds a
// size limit.
func (f *Files) Read() (*Input, error) {
	in := NewInput(false) // not from a live cluster
	in.namespace = f.Namespace
	for i, path := range f.Paths {
		if path == manifests.StandardInput && slices.Contains(f.Paths[:i], manifests.StandardInput) {
			return nil, errors.New("standard input can be read only once")
		}

		t, err := manifests.OpenTree(path, f.Stdin, &in.Budget)
		if err == nil {
			err = in.ReadTree(t)
		}
		if err != nil {
			return nil, err
		}
	}
	return in, nil
}

// ReadTree reads the objects in a file tree. The extracted files of an export are checksummed, not
// parsed.
func (in *Input) ReadTree(t *manifests.Tree) error {
	var exports []string
	for _, file := range t.Names() {
		if path.Base(file) == ExportManifestFile {
			exports = append(exports, path.Dir(file))
			if err := in.readExport(t, path.Dir(file)); err != nil {
				return err
			}
		}
	}

	found := len(exports) > 0
	for _, file := range t.Names() {
		inExport := slices.ContainsFunc(exports, func(directory string) bool {
			return directory == "." || strings.HasPrefix(file, directory+"/")
		})
		isInput := t.Single || manifests.HasExtension(file, manifests.Extensions) || manifests.HasExtension(file, manifests.Archives)
		if inExport || !isInput {
			continue
		}

		found = true
		if err := in.readFrom(t, file); err != nil {
			return err
		}
	}

	if !found {
		return fmt.Errorf("%s contains no .yaml, .yml or .json file", t.Name)
	}
	return nil
}

// readFrom reads one file of a tree. The file can be a nested archive.
func (in *Input) readFrom(t *manifests.Tree, file string) error {
	content, err := t.Open(file)
	if err != nil {
		return err
	}
	if t.Single {
		return errors.Join(in.walker(false).ReadStream(content, t.Name), content.Close())
	}

	source := path.Join(t.Name, file)
	if manifests.HasExtension(file, manifests.Archives) {
		nested, err := manifests.OpenStream(source, content, &in.Budget)
		if err != nil {
			return err
		}

		nested.Depth = t.Depth + 1
		if nested.Depth > manifests.MaxArchives {
			return fmt.Errorf("%w: archives are nested more than %d deep: %s", manifests.ErrTooLarge, manifests.MaxArchives, source)
		}
		return in.ReadTree(nested)
	}

	return errors.Join(in.walker(true).ReadStream(content, source), content.Close())
}
