package cli

import (
	"errors"
	"fmt"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	kjson "sigs.k8s.io/json"

	"github.com/holdfast-project/holdfast/internal/checkpoint"
	"github.com/holdfast-project/holdfast/internal/cli/display"
	"github.com/holdfast-project/holdfast/internal/cli/rawinput"
	"github.com/holdfast-project/holdfast/internal/convert"
	"github.com/holdfast-project/holdfast/internal/endpoints"
	"github.com/holdfast-project/holdfast/internal/selection"
	"github.com/holdfast-project/holdfast/internal/views/inventory"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

const (
	// ExportFormat is the format identifier in an export's manifest.
	ExportFormat = "holdfast-export/1"
	// Layout of an export. exportManifest marks a directory as an export, exportObjects holds the
	// stored objects, and exportDirectory holds the files as the proxies had them.
	exportManifest, exportObjects, exportDirectory = "holdfast-export.json", "objects.json", "files"
	// exportLog holds the fleet's change records, if they were requested.
	exportLog = "changerecords.json"
)

// ErrSecretsUnavailable is returned when an export should include Secrets, but one cannot be read
// or has no data.
var ErrSecretsUnavailable = errors.New("cannot export Secret")

// ExportSettings selects the content of an export.
type ExportSettings struct {
	// Checkpoint is the name of the checkpoint or a prefix of its checksum.
	Checkpoint string
	// Secrets includes certificates, private keys and CA bundles.
	Secrets bool
	// Now and Version (of this program) are recorded in the manifest.
	Now     time.Time
	Version string
}

// ExportManifest describes the content of an export.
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

// Export holds a checkpoint's stored objects and files in memory, ready to be written.
type Export struct {
	Manifest ExportManifest
	// state is the state of the verdict, or Unknown if a file was omitted because of an unsafe
	// path.
	state      checkpoint.State
	contents   map[string][]byte
	report     *Report
	checkpoint *Checkpoint
	cfg        *v1alpha1.HAProxyCfg
}

// Result reports whether the exported checkpoint passed verification. Unlike Report.Result, it
// does not consider whether the checkpoint is promoted.
func (x *Export) Result() Result { return resultOf(x.state) }

// NewExport extracts one checkpoint, and the objects needed to verify it, from a report. A damaged
// checkpoint is exported too, so that it can be investigated, but only verified files are
// extracted.
//
// It returns ErrNoUniqueCheckpoint or ErrSecretsUnavailable if the settings cannot be satisfied.
func NewExport(report *Report, settings ExportSettings) (*Export, error) {
	selected, err := report.find(settings.Checkpoint)
	if err != nil {
		return nil, err
	}
	verdict := &selected.Verdict
	name := selected.View.Status.StoredName
	namespace := selected.View.Namespace
	x := &Export{
		state: verdict.State, contents: map[string][]byte{}, report: report, checkpoint: selected, cfg: report.input.checkpointIn(namespace, name),
		Manifest: ExportManifest{
			Format: ExportFormat, ExportedAt: settings.Now.UTC(), ExportedBy: settings.Version, FromCluster: report.input.live,
			Secrets: settings.Secrets, Namespace: namespace, Checkpoint: name,
			ObservedAt: report.input.timeOf(namespace).UTC(), LeftOut: []LeftOut{},
		},
	}
	if err := x.addObjects(); err != nil {
		return nil, err
	}
	x.addFiles()
	x.contents[exportManifest], err = display.MarshalPrintable(x.Manifest, "  ")
	return x, err
}

func (x *Export) leaveOut(what, why string, args ...any) {
	x.Manifest.LeftOut = append(x.Manifest.LeftOut, LeftOut{What: what, Why: fmt.Sprintf(why, args...)})
}

// leaveOutObject records that a stored object, or a part of it, is omitted. It records nothing if
// the object stores an omitted file, because addFiles lists that file.
func (x *Export) leaveOutObject(id objectKey, what, why string) {
	for _, a := range x.checkpoint.Verdict.Artifacts {
		if a.Kind == id.kind && a.Object == id.name && x.report.input.omissionReason(&a, id.namespace, x.Manifest.Secrets) != "" {
			return
		}
	}
	x.leaveOut(what, "%s", why)
}

// omissionReason returns why an export omits a file, or "" if it includes the file.
func (in *Input) omissionReason(a *checkpoint.ArtifactVerdict, namespace string, secrets bool) string {
	redacted := !secrets && (a.Family.IsSecret() || a.Family.IsCA())
	switch id := (objectKey{a.Kind, namespace, a.Object}); {
	case a.Object != "" && in.objects[id] == nil:
		return in.missingReason(id)
	case a.State != checkpoint.Verified && redacted:
		return "verification failed: " + string(a.Reason) + "; its stored content is omitted too: " + withoutSecrets
	case a.State != checkpoint.Verified:
		return "verification failed: " + string(a.Reason)
	case redacted:
		return withoutSecrets
	}
	return ""
}

// missingReason returns why the input lacks an object.
func (in *Input) missingReason(id objectKey) string {
	switch {
	case in.isForbidden(id):
		return "no permission to read it"
	case in.live:
		return "it does not exist"
	}
	return "it is not in the input"
}

func (in *Input) isForbidden(id objectKey) bool {
	return in.forbiddenObjects[id] || in.forbiddenKinds[id.kind]
}

// verifiedFile is a file in its stored encoding, with its verified checksum.
type verifiedFile struct {
	path, checksum, text string
	compressed           bool
}

// verifiedFiles returns the files that an export of the checkpoint contains, and those that it
// omits. It is used both to write an export and to verify one.
func (in *Input) verifiedFiles(c *Checkpoint, secrets bool) (files []verifiedFile, left []LeftOut) {
	verdict := &c.Verdict
	cfg := in.checkpointIn(c.View.Namespace, c.View.Status.StoredName)
	if verdict.State == checkpoint.Damaged {
		left = append(left, LeftOut{"configuration", "the checkpoint failed verification; the stored content is in " + exportObjects})
	} else if verdict.Configuration != nil {
		files = append(files, verifiedFile{verdict.ConfigurationPath, verdict.Configuration.FileChecksum(), cfg.Spec.Content, cfg.Spec.Compressed})
	}
	for _, a := range verdict.Artifacts {
		if why := in.omissionReason(&a, cfg.Namespace, secrets); why != "" {
			left = append(left, LeftOut{a.Family.String() + " " + a.Path, why})
			continue
		}
		_, stored := inventory.Child(in.objects[objectKey{a.Kind, cfg.Namespace, a.Object}].object)
		if a.Family.IsSealed() {
			a.Checksum = stored.Checksum // for this family the verdict holds a seal instead of a checksum
		}
		files = append(files, verifiedFile{a.Path, a.Checksum, stored.Text, stored.Compressed})
	}
	return files, left
}

// addFiles adds the verified files under the paths that they had on the proxies.
func (x *Export) addFiles() {
	files, left := x.report.input.verifiedFiles(x.checkpoint, x.Manifest.Secrets)
	budget := checkpoint.NewBudget()
	for _, f := range files {
		x.addFile(f, budget)
	}
	x.Manifest.LeftOut = append(x.Manifest.LeftOut, left...)
}

func (x *Export) addFile(f verifiedFile, budget *checkpoint.Budget) {
	to := exportPath(f.path)
	if to == "" {
		// Continue with the export. The stored objects are still useful without this file.
		x.leaveOut(display.Quoted(f.path), "its path was rejected because it is not a clean path inside the export directory")
		if x.state != checkpoint.Damaged {
			x.state = checkpoint.Unknown
		}
		return
	}
	raw, err := checkpoint.DecodeContent(f.text, f.compressed, budget)
	switch {
	case err != nil:
		x.leaveOut(display.Quoted(f.path), "its content cannot be decoded")
	case x.contents[to] != nil:
		x.leaveOut(display.Quoted(f.path), "another file has the same path")
	case checkpoint.FileChecksum(raw) != f.checksum:
		x.leaveOut(display.Quoted(f.path), "its content does not match checksum %s", f.checksum)
	default:
		x.contents[to] = raw
		if f.path == x.checkpoint.Verdict.ConfigurationPath && endpoints.HasReferences(raw) {
			x.leaveOut("streamed addresses", "a checkpoint names only the Service port of such a backend")
		}
	}
}

// exportPath maps a stored file path to its path inside an export. Stored paths are untrusted, so
// it returns "" for a path that is not clean or would escape the directory.
func exportPath(stored string) string {
	relative := strings.TrimPrefix(stored, "/")
	isUnsafe := func(r rune) bool { return r < ' ' || r == 0x7f || r == '\\' || r == ':' }
	if relative == "" || relative == "." || path.Clean(relative) != relative || !filepath.IsLocal(relative) || strings.ContainsFunc(relative, isUnsafe) {
		return ""
	}
	return exportDirectory + "/" + relative
}

// lastApplied is the annotation in which kubectl apply stores a copy of the whole object,
// including Secret data.
const lastApplied = "kubectl.kubernetes.io/last-applied-configuration"

const withoutSecrets = "--with-secrets was not set"

// addObjects adds the redacted stored objects to the export.
func (x *Export) addObjects() error {
	items := []any{}
	wanted := x.requiredObjects()
	for i, id := range wanted {
		if slices.Contains(wanted[:i], id) {
			continue
		}
		obj := x.report.input.objects[id]
		if obj == nil {
			if err := x.handleMissing(id); err != nil {
				return err
			}
			continue
		}
		value := map[string]any{}
		if err := kjson.UnmarshalCaseSensitivePreserveInts(obj.raw, &value); err != nil {
			return fmt.Errorf("%s: %w", id, rawinput.DecodeError(err))
		}
		if err := x.redact(id, value); err != nil {
			return err
		}
		items = append(items, value)
	}
	x.leaveOut("other checkpoints of the template", "an export contains only one checkpoint")
	var err error
	x.contents[exportObjects], err = display.MarshalPrintable(map[string]any{"apiVersion": "v1", "kind": "List", "items": items}, "  ")
	return err
}

// requiredObjects returns the keys of the objects needed to verify the checkpoint and to compute its fleet's status.
func (x *Export) requiredObjects() []objectKey {
	namespace := x.cfg.Namespace
	template, _ := convert.TemplateOf(x.cfg)
	wanted := append([]objectKey{
		{v1alpha1.KindTemplateConfig, namespace, template},
		{v1alpha1.KindCfg, namespace, checkpoint.OrdinaryName(template)},
		{v1alpha1.KindCfg, namespace, x.cfg.Name},
	}, referencesOf(x.cfg)...)
	if t := x.report.input.templateIn(namespace, template); t != nil {
		for _, name := range inventory.LeaseNames(t) {
			wanted = append(wanted, objectKey{inventory.KindLease, namespace, name})
		}
	}
	for _, pod := range objectsOf[*corev1.Pod](x.report.input, namespace) {
		wanted = append(wanted, objectKey{inventory.KindPod, namespace, pod.Name})
	}
	for _, e := range objectsOf[*corev1.Event](x.report.input, namespace) {
		// HAPTIC reports a recovery in no other way.
		if e.InvolvedObject.Name == template && (e.Reason == selection.EventActive || e.Reason == selection.EventUnavailable) {
			wanted = append(wanted, objectKey{inventory.KindEvent, namespace, e.Name})
		}
	}
	return wanted
}

// handleMissing records why an object is not in the export. If Secrets were requested and one is
// forbidden, it returns an error instead. Otherwise the user might not notice the missing keys
// until they are needed.
func (x *Export) handleMissing(id objectKey) error {
	in := x.report.input
	object := id.String()
	if in.isForbidden(id) && id.kind == v1alpha1.KindSecret && x.Manifest.Secrets {
		return fmt.Errorf("%w: no permission to read %s in namespace %s", ErrSecretsUnavailable, object, id.namespace)
	}
	x.leaveOutObject(id, object, in.missingReason(id))
	return nil
}

// redact removes sensitive and unnecessary fields from an object.
func (x *Export) redact(id objectKey, value map[string]any) error {
	object := id.String()
	meta, ok := value["metadata"].(map[string]any)
	if !ok {
		return fmt.Errorf("%s has no metadata", object)
	}
	// Items of typed lists can omit these fields.
	meta["namespace"] = id.namespace
	value["apiVersion"] = resourceOf(id.kind).GroupVersion().String()
	value["kind"] = id.kind
	annotations, _ := meta["annotations"].(map[string]any)
	delete(annotations, lastApplied)
	spec, _ := value["spec"].(map[string]any)
	switch {
	case id.kind == v1alpha1.KindTemplateConfig:
		value["spec"] = map[string]any{
			"podSelector": spec["podSelector"],
			"controller":  onlyField(spec["controller"], "leaderElection"),
			"dataplane":   onlyField(spec["dataplane"], "configPublishInterval"),
		}
		x.leaveOut(object, "spec is reduced to the pod selector, the leader election settings and the publish interval; verification needs nothing else")
	case id.kind == inventory.KindPod:
		delete(value, "spec")
		delete(meta, "annotations")
		delete(meta, "managedFields")
		redactPodStatus(value["status"])
		x.leaveOut(object+", spec, annotations and messages of containers", "they can contain credentials")
	case id.kind == v1alpha1.KindCfg && id.name != x.cfg.Name:
		delete(spec, "content")
		delete(spec, "compressed")
		x.leaveOut(object+", spec.content", "it belongs to the latest output, not to the checkpoint")
	case id.kind == v1alpha1.KindGeneralFile && spec["caFile"] == true && !x.Manifest.Secrets:
		delete(spec, "content")
		x.leaveOutObject(id, object+", spec.content", "it is a CA bundle and "+withoutSecrets)
	case id.kind == v1alpha1.KindSecret && !x.Manifest.Secrets:
		for field := range value {
			if !slices.Contains([]string{"apiVersion", "kind", "metadata", "type"}, field) {
				delete(value, field)
			}
		}
		for name := range annotations {
			// Third-party annotations can contain anything, including a copy of the data.
			if !strings.HasPrefix(name, v1alpha1.GroupName+"/") {
				delete(annotations, name)
			}
		}
		x.leaveOutObject(id, object+", data", withoutSecrets)
	case id.kind == v1alpha1.KindSecret:
		if data, _ := value["data"].(map[string]any); len(data) == 0 {
			return fmt.Errorf("%w: %s in namespace %s has no data in the input", ErrSecretsUnavailable, object, id.namespace)
		}
	}
	return nil
}

func onlyField(object any, name string) map[string]any {
	all, _ := object.(map[string]any)
	return map[string]any{name: all[name]}
}

// redactPodStatus removes the messages of containers, which can quote their command, environment or log.
func redactPodStatus(value any) {
	switch v := value.(type) {
	case []any:
		for _, item := range v {
			redactPodStatus(item)
		}
	case map[string]any:
		delete(v, "message")
		for name, field := range v {
			if name != "conditions" {
				redactPodStatus(field)
			}
		}
	}
}
