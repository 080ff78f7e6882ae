// Package manifests reads untrusted files, archives and YAML or JSON documents within a budget.
package manifests

import (
	"archive/tar"
	"bufio"
	"bytes"
	"cmp"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
)

const (
	// maxDirectories limits the nesting depth of directories.
	maxDirectories = 32
	// MaxArchives limits the nesting depth of archives. A crafted archive can contain itself.
	MaxArchives = 4
	// maxNameBytes limits the name of an archive member. It is PATH_MAX on Linux.
	maxNameBytes = 4096
)

// Tree gives uniform access to the files of a directory, the files of an archive, or a single
// file.
type Tree struct {
	Name string
	// Single is true if the tree is one file, which is read regardless of its extension.
	Single bool
	// Skipped names the last entry that is not in Files, apart from directories and macOS metadata.
	Skipped string
	// Depth is the number of archives that enclose this tree.
	Depth  int
	budget *Budget
	// Files maps each relative path to a function that opens the file. The path of a single file is ".".
	Files map[string]func() (io.ReadCloser, error)
	// isCheckout is set by OpenCheckout. Symlinks must then stay within the tree, and macOS metadata is not skipped.
	isCheckout bool
}

// OpenTree returns the file tree for a path. The path can be a pipe.
func OpenTree(name string, stdin io.Reader, budget *Budget) (*Tree, error) {
	if name == StandardInput {
		return OpenStream("standard input", io.NopCloser(stdin), budget)
	}

	info, err := os.Stat(name)
	if err != nil {
		return nil, err
	}
	if info.IsDir() {
		t := &Tree{Name: name, budget: budget, Files: map[string]func() (io.ReadCloser, error){}}
		return t, t.addDirectory(name, "", map[string]bool{})
	}

	file, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	return OpenStream(name, file, budget)
}

// OpenStream returns the file tree for a stream that holds a tar archive or a single file. A
// single file can be opened only once. An archive is loaded into memory, because tar
// does not support random access.
func OpenStream(name string, file io.ReadCloser, budget *Budget) (*Tree, error) {
	content, err := decompress(name, file, budget)
	if err != nil {
		return nil, err
	}

	t := &Tree{Name: name, budget: budget, Files: map[string]func() (io.ReadCloser, error){}}

	// The magic string of a tar header is at offset 257.
	const markAt, mark = 257, "ustar"
	if start, _ := content.Peek(markAt + len(mark)); bytes.HasSuffix(start, []byte(mark)) && len(start) == markAt+len(mark) {
		return t, errors.Join(t.addArchive(content), file.Close())
	}

	t.Single = true
	t.Files["."] = func() (io.ReadCloser, error) { return content, nil }
	return t, nil
}

// addDirectory adds the files in a directory recursively. It follows symlinks and visits each
// directory once.
//
// top is the directory on disk, and prefix is its path in the tree. seen holds the resolved paths of visited directories.
func (t *Tree) addDirectory(top, prefix string, seen map[string]bool) error {
	// WalkDir does not follow a root that is a symlink.
	top, err := filepath.EvalSymlinks(top)
	if err != nil {
		return err
	}
	return filepath.WalkDir(top, func(name string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}

		relative, err := filepath.Rel(top, name)
		if err != nil {
			return err
		}

		treePath := path.Join(prefix, filepath.ToSlash(relative))
		if strings.Count(treePath, "/") >= maxDirectories {
			return fmt.Errorf("%w: directories are nested more than %d deep: %s", ErrTooLarge, maxDirectories, name)
		}
		return t.addEntry(name, treePath, entry, seen)
	})
}

// addEntry handles one entry of a directory walk. name is its path on disk. It returns fs.SkipDir for a visited directory.
//
// It follows symlinks, because a mounted ConfigMap consists of them. It skips special files such as pipes, which could block.
func (t *Tree) addEntry(name, treePath string, entry fs.DirEntry, seen map[string]bool) error {
	info, err := os.Stat(name)
	if err != nil {
		if HasExtension(name, Extensions) || HasExtension(name, Archives) {
			return err
		}

		t.Skipped = treePath // such as a broken symlink that would not be read
		return nil
	}

	isRead := info.IsDir() || HasExtension(name, Extensions)
	if t.isCheckout && isRead {
		if err := checkStaysWithin(t.Name, treePath); err != nil {
			return err
		}
	}

	switch {
	case isMacOSMetadata(name) && !t.isCheckout:
		return nil
	case info.Mode().IsRegular():
		t.Files[treePath] = func() (io.ReadCloser, error) {
			file, err := os.Open(name)
			if err != nil {
				return nil, err
			}
			return decompress(name, file, t.budget)
		}
	case !info.IsDir(): // a pipe, a socket or a device
		t.Skipped = treePath
	case entry.Type()&fs.ModeSymlink != 0: // a symlink to a directory, which WalkDir does not enter
		return t.addDirectory(name, treePath, seen)
	case seen[name]:
		t.Skipped = treePath
		return fs.SkipDir
	default: // a new directory, which WalkDir enters next
		seen[name] = true
	}
	return nil
}

func (t *Tree) addArchive(content io.Reader) error {
	if err := t.addMembers(tar.NewReader(content)); err != nil {
		return fmt.Errorf("reading archive %s: %w", t.Name, err)
	}
	return nil
}

func (t *Tree) addMembers(archive *tar.Reader) error {
	if err := t.budget.Containers.Charge(1); err != nil {
		return err
	}

	for {
		header, err := archive.Next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		if err := t.addMember(header, archive); err != nil {
			return err
		}
	}
}

// addMember loads one member of an archive. It charges the declared size before it reads, because a
// sparse member is larger than its bytes in the archive.
func (t *Tree) addMember(header *tar.Header, content io.Reader) error {
	if err := t.budget.Entries.Charge(1); err != nil {
		return err
	}
	if len(header.Name) > maxNameBytes {
		return fmt.Errorf("%w: a file name exceeds %d bytes", ErrTooLarge, maxNameBytes)
	}
	if header.Typeflag == tar.TypeDir || isMacOSMetadata(header.Name) {
		return nil
	}
	if header.Typeflag != tar.TypeReg {
		t.Skipped = header.Name
		return nil
	}
	if err := cmp.Or(t.budget.ArchiveBytes.Charge(header.Size), t.budget.UnpackedBytes.Charge(header.Size)); err != nil {
		return err
	}

	raw := make([]byte, header.Size)
	if _, err := io.ReadFull(content, raw); err != nil {
		return fmt.Errorf("%s: %w", header.Name, err)
	}
	if HasExtension(header.Name, Extensions) && bytes.Contains(raw, []byte(`"kind":"Secret"`)) && IsUnrelated(raw) {
		// Skip unrelated Secrets: a Velero backup has two copies of each Helm release.
		t.budget.ArchiveBytes.used -= header.Size
		t.Skipped = header.Name
		return nil
	}

	// Copy the name, which could otherwise keep a much larger PAX header in memory.
	name := strings.Clone(path.Clean(header.Name))
	t.Files[name] = func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(raw)), nil }
	return t.budget.ArchiveBytes.Charge(int64(len(name)))
}

// decompressedFile reads the decompressed content of a file and closes the underlying file.
type decompressedFile struct {
	*bufio.Reader
	io.Closer
}

// namedReader adds the file name to read errors.
type namedReader struct {
	io.Reader
	name string
}

func (n namedReader) Read(p []byte) (int, error) {
	count, err := n.Reader.Read(p)
	if err != nil && err != io.EOF {
		err = fmt.Errorf("reading %s: %w", n.name, err)
	}
	return count, err
}

// unsupportedFormats maps unsupported compression formats to their magic bytes.
var unsupportedFormats = map[string]string{"zip": "PK\x03\x04", "zstd": "\x28\xb5\x2f\xfd", "xz": "\xfd7zXZ", "bzip2": "BZh"}

// decompress returns a reader for the content of a file that may be gzip-compressed. It closes the
// file on error.
func decompress(name string, file io.ReadCloser, budget *Budget) (*decompressedFile, error) {
	content := bufio.NewReader(namedReader{file, name})
	start, _ := content.Peek(6) // enough for the magic bytes of every format
	for format, magic := range unsupportedFormats {
		if bytes.HasPrefix(start, []byte(magic)) {
			return nil, errors.Join(fmt.Errorf("%s is compressed with %s, but only gzip is supported: decompress it first", name, format), file.Close())
		}
	}

	const gzipMagic = "\x1f\x8b"
	if !bytes.HasPrefix(start, []byte(gzipMagic)) {
		return &decompressedFile{content, file}, nil
	}

	gz, err := gzip.NewReader(content)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("decompressing %s: %w", name, err), file.Close())
	}
	return &decompressedFile{bufio.NewReader(namedReader{chargedReader{gz, &budget.UnpackedBytes}, name}), file}, nil
}

func (t *Tree) Names() []string { return slices.Sorted(maps.Keys(t.Files)) }

func (t *Tree) Open(name string) (io.ReadCloser, error) {
	if open := t.Files[name]; open != nil {
		return open()
	}
	return nil, fmt.Errorf("%s: %w", path.Join(t.Name, name), fs.ErrNotExist)
}

// Read returns the content of a file, which must not exceed maxDocument bytes.
func (t *Tree) Read(name string) ([]byte, error) {
	content, err := t.Open(name)
	if err != nil {
		return nil, err
	}
	raw, err := io.ReadAll(io.LimitReader(content, maxDocument+1))
	if len(raw) > maxDocument {
		err = fmt.Errorf("%w: %s exceeds %d bytes", ErrTooLarge, name, maxDocument)
	}
	return raw, errors.Join(err, content.Close())
}

// StandardInput is the path that selects standard input.
const StandardInput = "-"

// HasExtension reports whether a file name has one of the extensions, optionally followed by .gz.
func HasExtension(file string, suffixes []string) bool {
	return slices.Contains(suffixes, path.Ext(strings.TrimSuffix(strings.ToLower(file), ".gz")))
}

// isMacOSMetadata reports whether a file is metadata that macOS adds to directories and archives.
// For example, ._edge.yaml is not YAML.
func isMacOSMetadata(file string) bool {
	return strings.HasPrefix(path.Base(file), "._") || path.Base(file) == ".DS_Store"
}

// The extensions of the files that are read from a directory or an archive.
var (
	Extensions = []string{".yaml", ".yml", ".json"}
	Archives   = []string{".tar", ".tgz"}
)
