package inspect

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

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/checkpoint"
	"github.com/holdfast-project/holdfast/pkg/record"
)

// Everything is for its owner alone: configurations may hold passwords too.
const (
	exportFileMode      = 0o600
	exportDirectoryMode = 0o700
	archiveSuffix       = ".tar"
)

// Write lays the export out under a path at which nothing may be yet: as an archive
// if it ends in .tar, as a directory otherwise. It is written under another name and
// renamed when it is whole, so that no interruption leaves half of it there.
func (x *Export) Write(ctx context.Context, to string) error {
	to = filepath.Clean(to)
	if err := isFree(to); err != nil {
		return err
	}
	partial, err := os.MkdirTemp(filepath.Dir(to), "."+filepath.Base(to)+".partial-")
	if err != nil {
		return fmt.Errorf("preparing to export: %w", err)
	}
	err = x.writeAndMove(ctx, partial, to)
	return errors.Join(err, os.RemoveAll(partial))
}

func (x *Export) writeAndMove(ctx context.Context, partial, to string) error {
	name := filepath.Base(to)
	directory, contents := filepath.Join(partial, name), x.contents
	top, isArchive := strings.CutSuffix(name, archiveSuffix)
	if isArchive = isArchive && top != ""; isArchive {
		archive, err := x.archive(top)
		if err != nil {
			return fmt.Errorf("writing the export: %w", err)
		}
		directory, contents = partial, map[string][]byte{name: archive}
	}
	if err := writeFiles(directory, contents); err != nil {
		return fmt.Errorf("writing the export: %w", err)
	}
	if err := ctx.Err(); err != nil {
		return fmt.Errorf("nothing was exported: %w", err)
	}
	written := filepath.Join(partial, name)
	if isArchive {
		// Unlike a rename, a link never replaces what came there meanwhile.
		err := os.Link(written, to)
		if err == nil || errors.Is(err, fs.ErrExist) {
			return err
		}
	}
	// A directory replaces no file and no directory with something in it.
	if err := isFree(to); err != nil {
		return err
	}
	return os.Rename(written, to)
}

func isFree(to string) error {
	_, err := os.Lstat(to)
	if err == nil {
		return fmt.Errorf("%s: %w, and nothing is overwritten", to, fs.ErrExist)
	}
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// writeFiles writes through a root that no path leads out of.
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

// archive is an archive that unpacks into one directory.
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

// PrintSummary tells in one line what was exported, and on errOut what was not.
func (x *Export) PrintSummary(out, errOut io.Writer, to string) error {
	var left strings.Builder
	short := x.report.short()
	for _, l := range x.Manifest.LeftOut {
		wrap(&left, "left out", short(l.What+": "+l.Why))
	}
	if _, err := io.WriteString(errOut, left.String()); err != nil {
		return err
	}
	_, err := fmt.Fprintf(out, "exported %s to %s: %d files, %s\n", printable(called(x.judged.View)), printable(to), len(x.contents), x.state)
	return err
}

// exportedFiles are the copies of a checkpoint's files that an export laid out, with
// their checksums. The stored objects beside them are the evidence.
type exportedFiles struct {
	of identity
	// secrets: keys and bundles of authorities are among them.
	secrets   bool
	checksums map[string]string
}

// readExport reads an export whose files are below a directory of a tree.
func (in *Input) readExport(t *tree, directory string) error {
	raw, err := t.read(path.Join(directory, exportManifest))
	if err != nil {
		return err
	}
	var manifest ExportManifest
	if err := json.Unmarshal(raw, &manifest); err != nil {
		return fmt.Errorf("%s: %s is not readable: %w", t.name, path.Join(directory, exportManifest), decodeError(err))
	}
	if manifest.Format != ExportFormat {
		return fmt.Errorf("%s: %s has format %s, and only %s is read", t.name, exportManifest, quoted(manifest.Format), ExportFormat)
	}
	e := &exportedFiles{identity{v1alpha1.KindCfg, manifest.Namespace, manifest.Checkpoint}, manifest.Secrets, map[string]string{}}
	for _, name := range t.names() {
		within, inside := strings.CutPrefix(name, directory+"/")
		if !inside && directory != "." || !strings.HasPrefix(within, exportDirectory+"/") { // others are no copies
			continue
		}
		raw, err := t.read(name)
		if err != nil {
			return err
		}
		e.checksums[within] = checkpoint.FileChecksum(raw)
	}
	in.exports = append(in.exports, e)
	return in.readFrom(t, path.Join(directory, exportObjects))
}

// isExported tells that a namespace's checkpoints all come from exports, which hold
// one each: pointers to others are no sign that those were taken away.
func (in *Input) isExported(namespace string) bool {
	for _, cfg := range of[*v1alpha1.HAProxyCfg](in, namespace) {
		id := identity{v1alpha1.KindCfg, namespace, cfg.Name}
		if record.IsCheckpoint(cfg) && !slices.ContainsFunc(in.exports, func(e *exportedFiles) bool { return e.of == id }) {
			return false
		}
	}
	return len(in.exports) > 0
}

// noticeCopies compares what exports laid out with what the stored objects prove.
func (r *Report) noticeCopies() {
	for _, e := range r.in.exports {
		proven := map[string]string{}
		if c := r.checkpoint(e.of); c != nil {
			files, _ := r.in.provenFiles(c, e.secrets)
			for _, f := range files {
				proven[exportPath(f.path)] = f.checksum
			}
		}
		delete(proven, "") // what had no plain path was not laid out
		for _, name := range keysOf(proven, e.checksums) {
			problem := ""
			switch found, want := e.checksums[name], proven[name]; {
			case found == want:
				continue
			case found == "":
				problem = "it is missing"
			case want == "":
				problem = "no stored object proves this file"
			default:
				problem = "the stored objects prove " + want + ", found " + found
			}
			r.notice(e.of.namespace, checkpoint.Damaged, checkpoint.ReasonExportAltered, "export of %s: %s: %s", e.of.name, printable(name), problem)
		}
	}
}
