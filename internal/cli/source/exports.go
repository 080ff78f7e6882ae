package source

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/cli/display"
	"github.com/holdfast-project/holdfast/internal/cli/manifests"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/convert"
	"github.com/holdfast-project/holdfast/internal/stored/pack"
	"github.com/holdfast-project/holdfast/internal/views/inventory"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

const (
	// ExportFormat is the format identifier in an export's manifest.
	ExportFormat = "holdfast-export/1"
	// Layout of an export. ExportManifestFile marks a directory as an export, ExportObjectsFile holds the
	// stored objects, and ExportDirectory holds the files as the proxies had them.
	ExportManifestFile, ExportObjectsFile, ExportDirectory = "holdfast-export.json", "objects.json", "files"
	// ExportLogFile holds the fleet's change records, if they were requested.
	ExportLogFile = "changerecords.json"
)

// ExportManifest describes the content of an export.
//
// An export has this layout:
//
//	holdfast-export.json           this manifest
//	objects.json                   the stored objects, which are what is verified
//	files/...                      copies of the files, extracted from those objects
//	changerecords.json             only with --with-log
//	SHA256SUMS, attestation.json   only if the API server has attested the export
type ExportManifest struct {
	Format      string    `json:"format"`
	ExportedAt  time.Time `json:"exportedAt"`
	ExportedBy  string    `json:"exportedBy"`
	FromCluster bool      `json:"fromCluster"`
	// ObservedAt is the cluster's time when the objects were read. It shows whether their Leases had expired.
	ObservedAt time.Time `json:"observedAt,omitzero"`
	// Secrets is true if the export includes private keys.
	Secrets    bool      `json:"secrets"`
	Namespace  string    `json:"namespace"`
	Checkpoint string    `json:"checkpoint"`
	LeftOut    []LeftOut `json:"leftOut"`
}

// LeftOut describes a part of the checkpoint that the export omits, and why.
type LeftOut struct {
	What string `json:"what"`
	Why  string `json:"why"`
}

// WithoutSecrets is the reason why an export omits keys and CA bundles by default.
const WithoutSecrets = "--with-secrets was not set"

// OmissionReason returns why an export omits a file, or "" if it includes the file.
// secrets is the value of --with-secrets.
func (in *Input) OmissionReason(a *checkpoint.ArtifactVerdict, namespace string, secrets bool) string {
	redacted := !secrets && (a.Family.IsSecret() || a.Family.IsCA())
	switch id := (ObjectKey{a.Kind, namespace, a.Object}); {
	case a.Object != "" && in.objects[id] == nil:
		return in.MissingReason(id)
	case a.State != checkpoint.Verified && redacted:
		return "verification failed: " + string(a.Reason) + "; its stored content is omitted too: " + WithoutSecrets
	case a.State != checkpoint.Verified:
		return "verification failed: " + string(a.Reason)
	case redacted:
		return WithoutSecrets
	}
	return ""
}

// MissingReason returns why the input lacks an object.
func (in *Input) MissingReason(id ObjectKey) string {
	switch {
	case in.IsForbidden(id):
		return "no permission to read it"
	case in.Live:
		return "it does not exist"
	}
	return "it is not in the input"
}

// IsForbidden reports whether the user has no permission to read an object.
func (in *Input) IsForbidden(id ObjectKey) bool {
	return in.forbiddenObjects[id] || in.forbiddenKinds[id.Kind]
}

// VerifiedFile is a file in its stored encoding, with its verified checksum.
type VerifiedFile struct {
	Path, Checksum, Text string
	Compressed           bool
}

// VerifiedFiles returns the files that an export of the checkpoint contains, and those that it
// omits. It is used both to write an export and to verify one.
func (in *Input) VerifiedFiles(c *Checkpoint, secrets bool) (files []VerifiedFile, left []LeftOut) {
	verdict := &c.Verdict
	cfg := in.CheckpointIn(c.View.Namespace, c.View.Status.StoredName)
	if verdict.State == checkpoint.Damaged {
		left = append(left, LeftOut{"configuration", "the checkpoint failed verification; the stored content is in " + ExportObjectsFile})
	} else if verdict.Configuration != nil {
		files = append(files, VerifiedFile{
			verdict.ConfigurationPath, verdict.Configuration.FileChecksum(), cfg.Spec.Content, cfg.Spec.Compressed,
		})
	}

	incomplete := sets.New[string]()
	for _, a := range verdict.Artifacts {
		if why := in.OmissionReason(&a, cfg.Namespace, secrets); why != "" {
			incomplete.Insert(pack.WholePath(a.Path))
			left = append(left, LeftOut{a.Family.String() + " " + a.Path, why})
			continue
		}

		_, stored := inventory.Child(in.objects[ObjectKey{a.Kind, cfg.Namespace, a.Object}].object)
		if a.Family.IsSealed() {
			a.Checksum = stored.Checksum // for this family the verdict holds a keyed digest (a seal) instead of a checksum
		}

		files = append(files, unpackFile(VerifiedFile{a.Path, a.Checksum, stored.Text, stored.Compressed})...)
	}
	return joinChunks(files, incomplete), append(left, in.omittedCertificates(c, files, secrets)...)
}

// joinChunks replaces chunks with the files that they form. The chunks of the paths in incomplete stay as they are, so
// that nobody takes them for the whole file.
func joinChunks(stored []VerifiedFile, incomplete sets.Set[string]) (files []VerifiedFile) {
	joined := map[string][]byte{}
	for _, f := range stored {
		if !pack.IsChunk(f.Path) {
			continue
		}

		content, err := checkpoint.DecodeContent(f.Text, f.Compressed, checkpoint.NewBudgetWithLimit(pack.MaxChunkBytes))
		if err != nil {
			incomplete.Insert(pack.WholePath(f.Path))
		}

		pack.AddContent(joined, f.Path, content)
	}

	for _, f := range stored {
		path := pack.WholePath(f.Path)
		content, isPending := joined[path]
		switch {
		case path == f.Path, incomplete.Has(path):
			files = append(files, f)
		case isPending:
			files = append(files, VerifiedFile{Path: path, Checksum: checkpoint.FileChecksum(content), Text: string(content)})
			delete(joined, path)
		}
	}
	return files
}

// unpackFile returns the files that proxies have in place of a stored file:
//   - None for pack.RecordsPath, which stores a part of the plan.
//   - The certificates of a pack, which stores many of them in one file.
//   - The file itself otherwise, and for a pack that cannot be decoded.
func unpackFile(stored VerifiedFile) (files []VerifiedFile) {
	if pack.IsRecords(stored.Path) {
		return nil
	}
	if !pack.IsPack(stored.Path) {
		return []VerifiedFile{stored}
	}

	content, decodeErr := checkpoint.DecodeContent(stored.Text, stored.Compressed, checkpoint.NewBudgetWithLimit(pack.MaxBytes))
	certificates, unpackErr := pack.Certificates(content)
	if cmp.Or(decodeErr, unpackErr) != nil {
		return []VerifiedFile{stored}
	}

	for _, c := range certificates {
		files = append(files, VerifiedFile{Path: c.Path, Checksum: checkpoint.FileChecksum(c.Content), Text: string(c.Content)})
	}
	return files
}

// omittedCertificates lists the packed certificates that are not among the files of an export.
func (in *Input) omittedCertificates(c *Checkpoint, files []VerifiedFile, secrets bool) (left []LeftOut) {
	// An unpacked checkpoint has no records file, and an unverified one is itself listed as omitted.
	omitted := sets.New[string]()
	budget := checkpoint.NewBudget()
	for _, part := range inventory.PartsOf(c.View, pack.RecordsPath) {
		records, _ := in.ReadVerified(c.View, part.Path, budget)
		omitted.Insert(pack.CertificatePaths(records)...)
	}

	for _, f := range files {
		omitted.Delete(f.Path)
	}

	why := WithoutSecrets
	if secrets {
		why = "its pack cannot be read"
	}

	for _, name := range sets.List(omitted) {
		left = append(left, LeftOut{checkpoint.Certificate.String() + " " + name, why})
	}
	return left
}

// ExportPath maps a stored file path to its path inside an export. Stored paths are untrusted, so
// it returns "" for a path that is not clean or would escape the directory.
func ExportPath(stored string) string {
	relative := strings.TrimPrefix(stored, "/")
	isUnsafe := func(r rune) bool { return r < ' ' || r == 0x7f || r == '\\' || r == ':' }
	isClean := relative != "" && relative != "." && path.Clean(relative) == relative
	if !isClean || !filepath.IsLocal(relative) || strings.ContainsFunc(relative, isUnsafe) {
		return ""
	}
	return ExportDirectory + "/" + relative
}

// exportedFiles records the checksums of the extracted files in an export that was read. The files
// are only copies, and are checked against the export's stored objects.
type exportedFiles struct {
	// key identifies the exported checkpoint's HAProxyCfg.
	key ObjectKey
	// secrets is true if the export includes private keys and CA bundles.
	secrets bool
	// checksums is keyed by the path within the export, such as "files/haproxy.cfg".
	checksums  map[string]string
	ObservedAt time.Time
}

// readExport reads the export in the given directory of a file tree.
func (in *Input) readExport(t *manifests.Tree, directory string) error {
	// Reading an export scans all file names of the tree, so charge the budget for each of them.
	if err := errors.Join(in.Budget.Containers.Charge(1), in.Budget.Entries.Charge(int64(len(t.Files)))); err != nil {
		return err
	}

	raw, err := t.Read(path.Join(directory, ExportManifestFile))
	if err != nil {
		return err
	}

	var manifest ExportManifest
	if err := json.Unmarshal(raw, &manifest); err != nil {
		return fmt.Errorf("%s: decoding %s: %w", t.Name, path.Join(directory, ExportManifestFile), manifests.DecodeError(err))
	}
	if manifest.Format != ExportFormat {
		return fmt.Errorf("%s: %s has unsupported format %s, expected %s", t.Name, ExportManifestFile, display.Quoted(manifest.Format),
			ExportFormat)
	}

	e := &exportedFiles{
		key:        ObjectKey{Kind: v1alpha1.KindCfg, Namespace: manifest.Namespace, Name: manifest.Checkpoint},
		secrets:    manifest.Secrets,
		checksums:  map[string]string{},
		ObservedAt: manifest.ObservedAt,
	}
	for name := range t.Files {
		relative, hasPrefix := strings.CutPrefix(name, directory+"/")
		inExport := hasPrefix || directory == "." // names at the root of the tree have no "./" prefix
		isExtracted := inExport && strings.HasPrefix(relative, ExportDirectory+"/")
		if !isExtracted {
			continue
		}

		raw, err := t.Read(name)
		if err != nil {
			return err
		}

		e.checksums[relative] = checkpoint.FileChecksum(raw)
	}

	in.Exports = append(in.Exports, e)
	if log := path.Join(directory, ExportLogFile); t.Files[log] != nil {
		if err := in.readFrom(t, log); err != nil {
			return err
		}
	}
	return in.readFrom(t, path.Join(directory, ExportObjectsFile))
}

// onlyFromExports reports whether all checkpoints in a namespace come from exports. An export
// holds a single checkpoint, so pointers to other checkpoints are expected to dangle.
func (in *Input) onlyFromExports(namespace string) bool {
	for _, cfg := range ObjectsOf[*v1alpha1.HAProxyCfg](in, namespace) {
		id := ObjectKey{v1alpha1.KindCfg, namespace, cfg.Name}
		if convert.IsCheckpoint(cfg) && !slices.ContainsFunc(in.Exports, func(e *exportedFiles) bool { return e.key == id }) {
			return false
		}
	}
	return len(in.Exports) > 0
}

// checkExportedFiles adds a notice for each file in an export that does not match the verified
// stored objects.
func (r *Report) checkExportedFiles() {
	for _, e := range r.Input.Exports {
		expected := map[string]string{}
		if c := r.StoredAs(e.key); c != nil {
			files, _ := r.Input.VerifiedFiles(c, e.secrets)
			for _, f := range files {
				expected[ExportPath(f.Path)] = f.Checksum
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

			r.AddNotice(e.key.Namespace, checkpoint.Damaged, checkpoint.ReasonExportAltered, "export of %s: %s: %s", e.key.Name,
				display.Printable(name), problem)
		}
	}
}

// KeysOf returns the sorted union of the keys of two maps.
func KeysOf[V any](a, b map[string]V) []string {
	return sets.List(sets.KeySet(a).Union(sets.KeySet(b)))
}
