package cli

import (
	"archive/tar"
	"bytes"
	"context"
	"encoding/json"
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
	"time"

	"github.com/holdfast-project/holdfast/internal/checkpoint"
	"github.com/holdfast-project/holdfast/internal/cli/display"
	"github.com/holdfast-project/holdfast/internal/cli/rawinput"
	"github.com/holdfast-project/holdfast/internal/convert"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// Only the owner can read an export. Even without Secrets, a configuration can contain passwords.
const (
	exportFileMode      = 0o600
	exportDirectoryMode = 0o700
	archiveSuffix       = ".tar"
)

// Write writes the export to a new path: as an archive if the path ends in .tar, and as a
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

func (x *Export) writeAndMove(ctx context.Context, partial, to string) error {
	name := filepath.Base(to)
	directory := filepath.Join(partial, name)
	contents := x.contents
	top, isArchive := strings.CutSuffix(name, archiveSuffix)
	if isArchive = isArchive && top != ""; isArchive {
		archive, err := x.archive(top)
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
func (x *Export) archive(top string) ([]byte, error) {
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
	err := w.Close()
	return out.Bytes(), err
}

// PrintSummary writes a one-line summary to out, and lists the omitted parts on errOut.
func (x *Export) PrintSummary(out, errOut io.Writer, to string) error {
	var left strings.Builder
	short := x.report.terminalText()
	for _, l := range x.Manifest.LeftOut {
		display.Wrap(&left, "left out", short(l.What+": "+l.Why))
	}
	if _, err := io.WriteString(errOut, left.String()); err != nil {
		return err
	}
	_, err := fmt.Fprintf(out, "exported %s to %s: %d files, %s\n", display.Printable(displayName(x.checkpoint.View)), display.Printable(to), len(x.contents), x.state)
	return err
}

// exportedFiles records the checksums of the extracted files in an export that was read. The files
// are only copies, and are checked against the export's stored objects.
type exportedFiles struct {
	key objectKey
	// secrets is true if the export includes private keys and CA bundles.
	secrets    bool
	checksums  map[string]string
	observedAt time.Time
}

// readExport reads the export in the given directory of a file tree.
func (in *Input) readExport(t *rawinput.Tree, directory string) error {
	// Reading an export scans all file names of the tree, so charge the budget for each of them.
	if err := errors.Join(in.budget.Containers.Charge(1), in.budget.Entries.Charge(int64(len(t.Files)))); err != nil {
		return err
	}
	raw, err := t.Read(path.Join(directory, exportManifest))
	if err != nil {
		return err
	}
	var manifest ExportManifest
	if err := json.Unmarshal(raw, &manifest); err != nil {
		return fmt.Errorf("%s: decoding %s: %w", t.Name, path.Join(directory, exportManifest), rawinput.DecodeError(err))
	}
	if manifest.Format != ExportFormat {
		return fmt.Errorf("%s: %s has unsupported format %s, expected %s", t.Name, exportManifest, display.Quoted(manifest.Format), ExportFormat)
	}
	e := &exportedFiles{objectKey{v1alpha1.KindCfg, manifest.Namespace, manifest.Checkpoint}, manifest.Secrets, map[string]string{}, manifest.ObservedAt}
	for name := range t.Files {
		within, inside := strings.CutPrefix(name, directory+"/")
		if !inside && directory != "." || !strings.HasPrefix(within, exportDirectory+"/") { // not an extracted file of this export
			continue
		}
		raw, err := t.Read(name)
		if err != nil {
			return err
		}
		e.checksums[within] = checkpoint.FileChecksum(raw)
	}
	in.exports = append(in.exports, e)
	if log := path.Join(directory, exportLog); t.Files[log] != nil {
		if err := in.readFrom(t, log); err != nil {
			return err
		}
	}
	return in.readFrom(t, path.Join(directory, exportObjects))
}

// onlyFromExports reports whether all checkpoints in a namespace come from exports. An export
// holds a single checkpoint, so pointers to other checkpoints are expected to dangle.
func (in *Input) onlyFromExports(namespace string) bool {
	for _, cfg := range objectsOf[*v1alpha1.HAProxyCfg](in, namespace) {
		id := objectKey{v1alpha1.KindCfg, namespace, cfg.Name}
		if convert.IsCheckpoint(cfg) && !slices.ContainsFunc(in.exports, func(e *exportedFiles) bool { return e.key == id }) {
			return false
		}
	}
	return len(in.exports) > 0
}

// checkExportedFiles adds a notice for each file in an export that does not match the verified
// stored objects.
func (r *Report) checkExportedFiles() {
	for _, e := range r.input.exports {
		expected := map[string]string{}
		if c := r.checkpoint(e.key); c != nil {
			files, _ := r.input.verifiedFiles(c, e.secrets)
			for _, f := range files {
				expected[exportPath(f.path)] = f.checksum
			}
		}
		delete(expected, "") // files with unsafe paths were not extracted
		for _, name := range KeysOf(expected, e.checksums) {
			problem := ""
			switch found, want := e.checksums[name], expected[name]; {
			case found == want:
				continue
			case found == "":
				problem = "file is missing"
			case want == "":
				problem = "file does not match any verified stored object"
			default:
				problem = "expected checksum " + want + ", found " + found
			}
			r.addNotice(e.key.namespace, checkpoint.Damaged, checkpoint.ReasonExportAltered, "export of %s: %s: %s", e.key.name, display.Printable(name), problem)
		}
	}
}
