package export

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/holdfast-project/holdfast/internal/cli/display"
	"github.com/holdfast-project/holdfast/internal/cli/source"
)

// Only the owner can read an export. Even without Secrets, a configuration can contain passwords.
const (
	exportFileMode      = 0o600
	exportDirectoryMode = 0o700
)

var (
	// archiveName has the name without its extension, and the part of the extension that stands for gzip.
	archiveName = regexp.MustCompile(`(?i)^(.+)\.(?:tar|(tar\.gz|tgz))$`)
	// otherFormat matches the names with which a user asks for something that an export cannot be.
	otherFormat = regexp.MustCompile(`(?i)^-$|(^|\.)(json|k?ya?ml|tar|t?gz|t?bz2?|t?xz|t?zstd?|lz4|zip|7z|rar)$`)
)

// CheckName returns an error if a path suggests another format, in which case nobody would expect a directory with keys.
// A final slash asks for a directory.
func CheckName(to string) error {
	if _, name := filepath.Split(to); otherFormat.MatchString(name) && !archiveName.MatchString(name) {
		return fmt.Errorf("cannot export to %q: name a directory, or a file that ends in .tar, .tar.gz or .tgz", to)
	}
	return nil
}

// Write writes the export to a new path: as an archive if the path ends in .tar, .tar.gz or .tgz, and as a
// directory otherwise. It returns fs.ErrExist if the path exists.
//
// The export is written to a temporary location and then moved, so an interruption never leaves a
// partial export.
func (x *Export) Write(ctx context.Context, to string) error {
	to = filepath.Clean(to)
	if err := checkNotExists(to); err != nil {
		return err
	}
	partial, err := os.MkdirTemp(filepath.Dir(to), "."+filepath.Base(to)+".partial-")
	if err != nil {
		return fmt.Errorf("creating a temporary directory: %w", err)
	}
	err = x.writeAndMove(ctx, partial, to)
	return errors.Join(err, os.RemoveAll(partial))
}

// writeAndMove writes the directory or archive inside the temporary directory partial, and then moves it to its final path.
func (x *Export) writeAndMove(ctx context.Context, partial, to string) error {
	name := filepath.Base(to)
	directory := filepath.Join(partial, name)
	contents := x.contents
	parts := archiveName.FindStringSubmatch(name)
	isArchive := parts != nil
	if isArchive {
		archive, err := x.archive(parts[1], parts[2] != "")
		if err != nil {
			return fmt.Errorf("writing the export: %w", err)
		}

		directory = partial
		contents = map[string][]byte{name: archive}
	}
	if err := writeFiles(directory, contents); err != nil {
		return fmt.Errorf("writing the export: %w", err)
	}
	if err := ctx.Err(); err != nil {
		return fmt.Errorf("export canceled: %w", err)
	}

	written := filepath.Join(partial, name)
	if isArchive {
		// Unlike a rename, a hard link never replaces a file that was created in the meantime.
		err := os.Link(written, to)
		if err == nil || errors.Is(err, fs.ErrExist) {
			return err
		}
	}

	// Renaming a directory never replaces a file or a non-empty directory. This is also the
	// fallback for archives on file systems without hard links.
	if err := checkNotExists(to); err != nil {
		return err
	}
	return os.Rename(written, to)
}

func checkNotExists(to string) error {
	_, err := os.Lstat(to)
	if err == nil {
		return fmt.Errorf("%s: %w; refusing to overwrite it", to, fs.ErrExist)
	}
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// writeFiles writes the files through an os.Root, so that no path can escape the directory.
func writeFiles(directory string, contents map[string][]byte) error {
	if err := os.MkdirAll(directory, exportDirectoryMode); err != nil {
		return err
	}

	root, err := os.OpenRoot(directory)
	if err != nil {
		return err
	}

	for name, content := range contents {
		if err := writeFile(root, name, content); err != nil {
			return errors.Join(err, root.Close())
		}
	}
	return root.Close()
}

func writeFile(root *os.Root, name string, content []byte) error {
	if err := root.MkdirAll(path.Dir(name), exportDirectoryMode); err != nil {
		return err
	}
	file, err := root.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, exportFileMode)
	if err != nil {
		return err
	}
	_, err = file.Write(content)
	return errors.Join(err, file.Sync(), file.Close())
}

// archive returns the export as a tar archive with one top-level directory.
func (x *Export) archive(top string, isCompressed bool) ([]byte, error) {
	var out bytes.Buffer
	w := tar.NewWriter(&out)
	for _, name := range slices.Sorted(maps.Keys(x.contents)) {
		header := &tar.Header{
			Typeflag: tar.TypeReg, Name: top + "/" + name, Size: int64(len(x.contents[name])),
			Mode: exportFileMode, ModTime: x.Manifest.ExportedAt, Format: tar.FormatPAX,
		}
		if err := w.WriteHeader(header); err != nil {
			return nil, err
		}
		if _, err := w.Write(x.contents[name]); err != nil {
			return nil, err
		}
	}

	if err := w.Close(); err != nil || !isCompressed {
		return out.Bytes(), err
	}

	var compressed bytes.Buffer
	gz := gzip.NewWriter(&compressed)
	_, err := out.WriteTo(gz)
	err = errors.Join(err, gz.Close())
	return compressed.Bytes(), err
}

// PrintSummary writes a one-line summary to out, and lists the omitted parts on errOut.
func (x *Export) PrintSummary(out, errOut io.Writer, to string) error {
	var left strings.Builder
	short := x.report.TerminalText()
	for _, l := range x.Manifest.LeftOut {
		display.Wrap(&left, "omitted", short(l.What+": "+l.Why))
	}

	if _, err := io.WriteString(errOut, left.String()); err != nil {
		return err
	}

	_, err := fmt.Fprintf(out, "exported %s to %s: %d files, %s\n", display.Printable(source.DisplayName(x.checkpoint.View)),
		display.Printable(to), len(x.contents), x.state)
	return err
}
