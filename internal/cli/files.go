package cli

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

// standardInput is the path that selects standard input.
const standardInput = "-"

var (
	extensions = []string{".yaml", ".yml", ".json"}
	archives   = []string{".tar", ".tgz"}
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
	in := newInput(false)
	in.namespace = f.Namespace
	for i, path := range f.Paths {
		if path == standardInput && slices.Contains(f.Paths[:i], standardInput) {
			return nil, errors.New("standard input can be read only once")
		}
		t, err := openTree(path, f.Stdin, &in.budget)
		if err == nil {
			err = in.readTree(t)
		}
		if err != nil {
			return nil, err
		}
	}
	return in, nil
}

// readTree reads the objects in a file tree. The extracted files of an export are checksummed, not
// parsed.
func (in *Input) readTree(t *fileTree) error {
	var exports []string
	for _, file := range t.names() {
		if path.Base(file) == exportManifest {
			exports = append(exports, path.Dir(file))
			if err := in.readExport(t, path.Dir(file)); err != nil {
				return err
			}
		}
	}
	found := len(exports) > 0
	for _, file := range t.names() {
		inExport := slices.ContainsFunc(exports, func(directory string) bool { return directory == "." || strings.HasPrefix(file, directory+"/") })
		if inExport || !t.single && !hasExtension(file, extensions) && !hasExtension(file, archives) {
			continue
		}
		found = true
		if err := in.readFrom(t, file); err != nil {
			return err
		}
	}
	if !found {
		return fmt.Errorf("%s contains no .yaml, .yml or .json file", t.name)
	}
	return nil
}

// hasExtension reports whether a file name has one of the extensions, optionally followed by .gz.
func hasExtension(file string, suffixes []string) bool {
	return slices.Contains(suffixes, path.Ext(strings.TrimSuffix(strings.ToLower(file), ".gz")))
}

// isMacOSMetadata reports whether a file is metadata that macOS adds to directories and archives.
// For example, ._edge.yaml is not YAML.
func isMacOSMetadata(file string) bool {
	return strings.HasPrefix(path.Base(file), "._") || path.Base(file) == ".DS_Store"
}

// readFrom reads one file of a tree. The file can be a nested archive.
func (in *Input) readFrom(t *fileTree, file string) error {
	content, err := t.open(file)
	if err != nil {
		return err
	}
	if t.single {
		return errors.Join(in.readObjects(content, t.name), content.Close())
	}
	source := path.Join(t.name, file)
	if hasExtension(file, archives) {
		nested, err := openStream(source, content, &in.budget)
		if err != nil {
			return err
		}
		nested.depth = t.depth + 1
		if nested.depth > maxArchives {
			return fmt.Errorf("%w: archives are nested more than %d deep: %s", errTooLarge, maxArchives, source)
		}
		return in.readTree(nested)
	}
	// Skip unrelated files, such as the indexes that backup tools store next to the objects.
	in.lenient = true
	defer func() { in.lenient = false }()
	return errors.Join(in.readObjects(content, source), content.Close())
}

const (
	// maxDirectories limits the nesting depth of directories.
	maxDirectories = 32
	// maxArchives limits the nesting depth of archives. A crafted archive can contain itself.
	maxArchives = 4
	// maxNameBytes limits the name of an archive member. It is PATH_MAX on Linux.
	maxNameBytes = 4096
)

// fileTree gives uniform access to the files of a directory, the files of an archive, or a single
// file.
type fileTree struct {
	name string
	// single is true if the tree is one file, which is read regardless of its extension.
	single bool
	// skipped names the last entry that is not in files, apart from directories and macOS metadata.
	skipped string
	// depth is the number of archives that enclose this tree.
	depth  int
	budget *inputBudget
	files  map[string]func() (io.ReadCloser, error)
}

// openTree returns the file tree for a path. The path can be a pipe.
func openTree(name string, stdin io.Reader, budget *inputBudget) (*fileTree, error) {
	if name == standardInput {
		return openStream("standard input", io.NopCloser(stdin), budget)
	}
	info, err := os.Stat(name)
	if err != nil {
		return nil, err
	}
	if info.IsDir() {
		t := &fileTree{name: name, budget: budget, files: map[string]func() (io.ReadCloser, error){}}
		return t, t.addDirectory(name, "", map[string]bool{})
	}
	file, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	return openStream(name, file, budget)
}

// openStream returns the file tree for a stream that holds a tar archive or a single file. A
// single file can be opened only once. An archive is loaded into memory, because tar
// does not support random access.
func openStream(name string, file io.ReadCloser, budget *inputBudget) (*fileTree, error) {
	content, err := decompress(name, file, budget)
	if err != nil {
		return nil, err
	}
	t := &fileTree{name: name, budget: budget, files: map[string]func() (io.ReadCloser, error){}}
	// The magic string of a tar header is at offset 257.
	const markAt, mark = 257, "ustar"
	if start, _ := content.Peek(markAt + len(mark)); bytes.HasSuffix(start, []byte(mark)) && len(start) == markAt+len(mark) {
		return t, errors.Join(t.addArchive(content), file.Close())
	}
	t.single = true
	t.files["."] = func() (io.ReadCloser, error) { return content, nil }
	return t, nil
}

// addDirectory adds the files in a directory recursively. It follows symlinks and visits each
// directory once.
func (t *fileTree) addDirectory(top, prefix string, seen map[string]bool) error {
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
		below := path.Join(prefix, filepath.ToSlash(relative))
		if strings.Count(below, "/") >= maxDirectories {
			return fmt.Errorf("%w: directories are nested more than %d deep: %s", errTooLarge, maxDirectories, name)
		}
		// Follow symlinks, because a mounted ConfigMap consists of them. Skip special files such
		// as pipes, which could block.
		info, err := os.Stat(name)
		switch {
		case err != nil && !hasExtension(name, extensions) && !hasExtension(name, archives):
			t.skipped = below
		case err != nil:
			return err
		case isMacOSMetadata(name):
		case info.Mode().IsRegular():
			t.files[below] = func() (io.ReadCloser, error) {
				file, err := os.Open(name)
				if err != nil {
					return nil, err
				}
				return decompress(name, file, t.budget)
			}
		case !info.IsDir():
			t.skipped = below
		case entry.Type()&fs.ModeSymlink != 0:
			return t.addDirectory(name, below, seen)
		case seen[name]:
			t.skipped = below
			return fs.SkipDir
		default:
			seen[name] = true
		}
		return nil
	})
}

func (t *fileTree) addArchive(content io.Reader) error {
	err := t.budget.containers.charge(1)
	for archive := tar.NewReader(content); err == nil; {
		var header *tar.Header
		if header, err = archive.Next(); errors.Is(err, io.EOF) {
			return nil
		}
		if err == nil {
			err = t.addMember(header, archive)
		}
	}
	return fmt.Errorf("reading archive %s: %w", t.name, err)
}

// addMember loads one member of an archive. It charges the declared size before it reads, because a
// sparse member is larger than its bytes in the archive.
func (t *fileTree) addMember(header *tar.Header, content io.Reader) error {
	if err := t.budget.entries.charge(1); err != nil {
		return err
	}
	if len(header.Name) > maxNameBytes {
		return fmt.Errorf("%w: a file name exceeds %d bytes", errTooLarge, maxNameBytes)
	}
	if header.Typeflag == tar.TypeDir || isMacOSMetadata(header.Name) {
		return nil
	}
	if header.Typeflag != tar.TypeReg {
		t.skipped = header.Name
		return nil
	}
	if err := cmp.Or(t.budget.archiveBytes.charge(header.Size), t.budget.unpackedBytes.charge(header.Size)); err != nil {
		return err
	}
	raw := make([]byte, header.Size)
	if _, err := io.ReadFull(content, raw); err != nil {
		return fmt.Errorf("%s: %w", header.Name, err)
	}
	if hasExtension(header.Name, extensions) && bytes.Contains(raw, []byte(`"kind":"Secret"`)) && isUnrelated(raw) {
		// Skip unrelated Secrets: a Velero backup has two copies of each Helm release.
		t.budget.archiveBytes.used -= header.Size
		t.skipped = header.Name
		return nil
	}
	// The name can be a slice of a much larger PAX header.
	name := strings.Clone(path.Clean(header.Name))
	t.files[name] = func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(raw)), nil }
	return t.budget.archiveBytes.charge(int64(len(name)))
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
func decompress(name string, file io.ReadCloser, budget *inputBudget) (*decompressedFile, error) {
	content := bufio.NewReader(namedReader{file, name})
	start, _ := content.Peek(6)
	for format, magic := range unsupportedFormats {
		if bytes.HasPrefix(start, []byte(magic)) {
			return nil, errors.Join(fmt.Errorf("%s is compressed with %s, but only gzip is supported: decompress it first", name, format), file.Close())
		}
	}
	if !bytes.HasPrefix(start, []byte("\x1f\x8b")) {
		return &decompressedFile{content, file}, nil
	}
	gz, err := gzip.NewReader(content)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("decompressing %s: %w", name, err), file.Close())
	}
	return &decompressedFile{bufio.NewReader(namedReader{chargedReader{gz, &budget.unpackedBytes}, name}), file}, nil
}

func (t *fileTree) names() []string { return slices.Sorted(maps.Keys(t.files)) }

func (t *fileTree) open(name string) (io.ReadCloser, error) {
	if open := t.files[name]; open != nil {
		return open()
	}
	return nil, fmt.Errorf("%s: %w", path.Join(t.name, name), fs.ErrNotExist)
}

// read returns the content of a file, which must not exceed maxDocument bytes.
func (t *fileTree) read(name string) ([]byte, error) {
	content, err := t.open(name)
	if err != nil {
		return nil, err
	}
	raw, err := io.ReadAll(io.LimitReader(content, maxDocument+1))
	if len(raw) > maxDocument {
		err = fmt.Errorf("%w: %s exceeds %d bytes", errTooLarge, name, maxDocument)
	}
	return raw, errors.Join(err, content.Close())
}
