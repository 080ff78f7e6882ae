package inspect

import (
	"errors"
	"fmt"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	kjson "sigs.k8s.io/json"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/checkpoint"
	"github.com/holdfast-project/holdfast/pkg/inventory"
	"github.com/holdfast-project/holdfast/pkg/record"
)

const (
	// ExportFormat is what the manifest of an export says it is.
	ExportFormat = "holdfast-export/1"
	// exportManifest makes a directory an export; exportObjects are the stored objects
	// in it, and below exportDirectory lie the files as they were on the proxies.
	exportManifest, exportObjects, exportDirectory = "holdfast-export.json", "objects.json", "files"
)

// ErrSecretsWithheld says that Secrets were asked for and cannot be given.
var ErrSecretsWithheld = errors.New("a Secret cannot be exported")

// ExportSettings say what goes into an export.
type ExportSettings struct {
	// Checkpoint is a name, or the beginning of a checksum.
	Checkpoint string
	// Secrets takes in certificates with their keys, and bundles of authorities.
	Secrets bool
	// Now and Version, of this program, are in the manifest.
	Now     time.Time
	Version string
}

// ExportManifest tells what an export consists of and what was found of it.
type ExportManifest struct {
	Format      string    `json:"format"`
	ExportedAt  time.Time `json:"exportedAt"`
	ExportedBy  string    `json:"exportedBy"`
	FromCluster bool      `json:"fromCluster"`
	// Secrets tells that keys are among the files.
	Secrets    bool   `json:"secrets"`
	Namespace  string `json:"namespace"`
	Checkpoint string `json:"checkpoint"`
	// Verdict and Findings are what was found when it was exported. They prove
	// nothing: an export is verified when it is read.
	Verdict  checkpoint.State `json:"verdict"`
	Findings []ExportFinding  `json:"findings"`
	LeftOut  []LeftOut        `json:"leftOut"`
}

// ExportFinding is a finding of the verdict.
type ExportFinding struct {
	State   checkpoint.State  `json:"state"`
	Reason  checkpoint.Reason `json:"reason"`
	Message string            `json:"message"`
}

// LeftOut is something that belongs to a checkpoint and is not in its export.
type LeftOut struct {
	What string `json:"what"`
	Why  string `json:"why"`
}

// Export is a checkpoint with its evidence, ready to be written.
type Export struct {
	Manifest ExportManifest
	// state is that of the verdict, or Unknown where a file could not be laid out.
	state    checkpoint.State
	contents map[string][]byte
	report   *Report
	judged   *Checkpoint
	cfg      *v1alpha1.HAProxyCfg
}

// Outcome says whether the checkpoint verifies. Other than for Verify it does not
// matter whether a pointer names it.
func (x *Export) Outcome() Outcome { return outcomeOf(x.state) }

// NewExport takes a checkpoint and what its verdict depends on out of what was read. A
// damaged one is exported too, since that is what evidence is for; but only files
// that verify are laid out.
func NewExport(report *Report, settings ExportSettings) (*Export, error) {
	judged, err := report.find(settings.Checkpoint)
	if err != nil {
		return nil, err
	}
	verdict, name, namespace := &judged.Verdict, judged.View.Name, judged.View.Namespace
	x := &Export{
		state: verdict.State, contents: map[string][]byte{}, report: report, judged: judged, cfg: report.in.checkpointIn(namespace, name),
		Manifest: ExportManifest{
			Format: ExportFormat, ExportedAt: settings.Now.UTC(), ExportedBy: settings.Version, FromCluster: report.in.live,
			Secrets: settings.Secrets, Namespace: namespace, Checkpoint: name, Verdict: verdict.State,
			Findings: []ExportFinding{}, LeftOut: []LeftOut{},
		},
	}
	for _, f := range verdict.Findings {
		x.Manifest.Findings = append(x.Manifest.Findings, ExportFinding(f))
	}
	if err := x.objects(); err != nil {
		return nil, err
	}
	x.files()
	x.contents[exportManifest], err = encoded(x.Manifest, "  ")
	return x, err
}

func (x *Export) leave(what, why string, args ...any) {
	x.Manifest.LeftOut = append(x.Manifest.LeftOut, LeftOut{What: what, Why: fmt.Sprintf(why, args...)})
}

// provenFile is a file as it is stored, with the checksum that its verdict proves.
type provenFile struct {
	path, checksum, text string
	compressed           bool
}

// provenFiles are those that an export of a checkpoint lays out, and is verified by.
func (in *Input) provenFiles(c *Checkpoint, secrets bool) (files []provenFile, left []LeftOut) {
	verdict, cfg := &c.Verdict, in.checkpointIn(c.View.Namespace, c.View.Name)
	if verdict.State == checkpoint.Damaged {
		left = append(left, LeftOut{"configuration", "the checkpoint does not verify; its bytes are in " + exportObjects})
	} else if verdict.Configuration != nil {
		files = append(files, provenFile{verdict.ConfigurationPath, verdict.Configuration.FileChecksum(), cfg.Spec.Content, cfg.Spec.Compressed})
	}
	for _, a := range verdict.Artifacts {
		what := a.Family.String() + " " + a.Path
		switch {
		case a.State != checkpoint.Verified:
			left = append(left, LeftOut{what, "it does not verify: " + string(a.Reason)})
		case !secrets && (a.Family.IsSecret() || a.Family.IsCA()):
			left = append(left, LeftOut{what, withoutSecrets})
		default:
			_, stored := inventory.Child(in.objects[identity{a.Kind, cfg.Namespace, a.Object}].object)
			if a.Family.IsKeyed() {
				a.Checksum = stored.Checksum // the verdict has only the seal of its bytes
			}
			files = append(files, provenFile{a.Path, a.Checksum, stored.Text, stored.Compressed})
		}
	}
	return files, left
}

// files lays out what verifies, as it was on the proxies.
func (x *Export) files() {
	files, left := x.report.in.provenFiles(x.judged, x.Manifest.Secrets)
	budget := checkpoint.NewBudget()
	for _, f := range files {
		x.file(f, budget)
	}
	x.Manifest.LeftOut = append(x.Manifest.LeftOut, left...)
}

func (x *Export) file(f provenFile, budget *checkpoint.Budget) {
	to := exportPath(f.path)
	if to == "" {
		// The stored bytes are evidence all the same, so that this is no reason to
		// export nothing.
		x.leave(quoted(f.path), "its path was refused: it leads out of the directory, or is no plain path")
		if x.state != checkpoint.Damaged {
			x.state = checkpoint.Unknown
		}
		return
	}
	raw, err := checkpoint.Load(f.text, f.compressed, budget)
	switch {
	case err != nil:
		x.leave(quoted(f.path), "its content cannot be read")
	case x.contents[to] != nil:
		x.leave(quoted(f.path), "another file has the same path")
	case checkpoint.FileChecksum(raw) != f.checksum:
		x.leave(quoted(f.path), "its content does not have the checksum %s", f.checksum)
	default:
		x.contents[to] = raw
	}
}

// exportPath is where a file of the checkpoint lies in an export. Stored paths are not
// trusted: it is empty for all but plain relative ones.
func exportPath(stored string) string {
	relative := strings.TrimPrefix(stored, "/")
	isOdd := func(r rune) bool { return r < ' ' || r == 0x7f || r == '\\' || r == ':' }
	if relative == "" || relative == "." || path.Clean(relative) != relative || !filepath.IsLocal(relative) || strings.ContainsFunc(relative, isOdd) {
		return ""
	}
	return exportDirectory + "/" + relative
}

// lastApplied is where kubectl apply repeats a whole object, keys of Secrets included.
const lastApplied = "kubectl.kubernetes.io/last-applied-configuration"

const withoutSecrets = "--with-secrets was not given"

// objects takes in the stored objects as they were given, but for what is left out.
func (x *Export) objects() error {
	items := []any{}
	wanted := x.wanted()
	for i, id := range wanted {
		if slices.Contains(wanted[:i], id) {
			continue
		}
		given := x.report.in.objects[id]
		if given == nil {
			if err := x.absent(id); err != nil {
				return err
			}
			continue
		}
		value := map[string]any{}
		if err := kjson.UnmarshalCaseSensitivePreserveInts(given.raw, &value); err != nil {
			return fmt.Errorf("%s: %w", id, decodeError(err))
		}
		if err := x.redact(id, value); err != nil {
			return err
		}
		items = append(items, value)
	}
	x.leave("other checkpoints of the template", "an export holds one")
	var err error
	x.contents[exportObjects], err = encoded(map[string]any{"apiVersion": "v1", "kind": "List", "items": items}, "  ")
	return err
}

// wanted are the stored objects that a verdict on the checkpoint depends on.
func (x *Export) wanted() []identity {
	namespace := x.cfg.Namespace
	template, _ := record.TemplateOf(x.cfg)
	wanted := append([]identity{
		{v1alpha1.KindTemplateConfig, namespace, template},
		{v1alpha1.KindCfg, namespace, checkpoint.OrdinaryName(template)},
		{v1alpha1.KindCfg, namespace, x.cfg.Name},
	}, referencesOf(x.cfg)...)
	if t := x.report.in.templateIn(namespace, template); t != nil {
		election, retained := inventory.LeaseNames(t)
		for _, name := range append(election, retained) {
			wanted = append(wanted, identity{inventory.KindLease, namespace, name})
		}
	}
	return wanted
}

// absent says why an object is not there. A Secret that was asked for is not
// silently left out: its keys would be missed when it is too late.
func (x *Export) absent(id identity) error {
	in, object := x.report.in, id.String()
	denied := in.denied[id] || in.unreadable[id.kind]
	switch {
	case denied && id.kind == v1alpha1.KindSecret && x.Manifest.Secrets:
		return fmt.Errorf("%w: there is no right to read %s in namespace %s", ErrSecretsWithheld, object, id.namespace)
	case denied:
		x.leave(object, "there is no right to read it")
	case in.live:
		x.leave(object, "it does not exist")
	default:
		x.leave(object, "it is not in the input")
	}
	return nil
}

// redact takes out of an object what must not, or need not, leave the cluster.
func (x *Export) redact(id identity, value map[string]any) error {
	object := id.String()
	meta, ok := value["metadata"].(map[string]any)
	if !ok {
		return fmt.Errorf("%s has no metadata", object)
	}
	// Items of typed lists leave these out.
	meta["namespace"] = id.namespace
	value["apiVersion"], value["kind"] = resourceOf(id.kind).GroupVersion().String(), id.kind
	annotations, _ := meta["annotations"].(map[string]any)
	delete(annotations, lastApplied)
	spec, _ := value["spec"].(map[string]any)
	switch {
	case id.kind == v1alpha1.KindTemplateConfig:
		value["spec"] = map[string]any{"podSelector": spec["podSelector"], "controller": electionOf(spec)}
		x.leave(object, "all of spec but the pod selector and the leader election, since no verdict depends on it")
	case id.kind == v1alpha1.KindCfg && id.name != x.cfg.Name:
		delete(spec, "content")
		delete(spec, "compressed")
		x.leave(object+", spec.content", "it is the newest output, and not the checkpoint")
	case id.kind == v1alpha1.KindGeneralFile && spec["caFile"] == true && !x.Manifest.Secrets:
		delete(spec, "content")
		x.leave(object+", spec.content", "it is a bundle of authorities, and "+withoutSecrets)
	case id.kind == v1alpha1.KindSecret && !x.Manifest.Secrets:
		for member := range value {
			if !slices.Contains([]string{"apiVersion", "kind", "metadata", "type"}, member) {
				delete(value, member)
			}
		}
		for name := range annotations {
			// Any client may have put anything into others.
			if !strings.HasPrefix(name, v1alpha1.GroupName+"/") {
				delete(annotations, name)
			}
		}
		x.leave(object+", data", withoutSecrets)
	case id.kind == v1alpha1.KindSecret:
		if data, _ := value["data"].(map[string]any); len(data) == 0 {
			return fmt.Errorf("%w: %s in namespace %s was given without its data", ErrSecretsWithheld, object, id.namespace)
		}
	}
	return nil
}

func electionOf(spec map[string]any) map[string]any {
	controller, _ := spec["controller"].(map[string]any)
	return map[string]any{"leaderElection": controller["leaderElection"]}
}
