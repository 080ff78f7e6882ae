// Package export writes and attests exports, and verifies their attestations. Package source defines and reads the format.
package export

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	kjson "sigs.k8s.io/json"

	"github.com/holdfast-project/holdfast/internal/cli/display"
	"github.com/holdfast-project/holdfast/internal/cli/manifests"
	"github.com/holdfast-project/holdfast/internal/cli/source"
	"github.com/holdfast-project/holdfast/internal/endpoints"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/convert"
	"github.com/holdfast-project/holdfast/internal/stored/selection"
	"github.com/holdfast-project/holdfast/internal/views/inventory"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// ErrSecretsUnavailable is returned when an export should include Secrets, but one cannot be read
// or has no data.
var ErrSecretsUnavailable = errors.New("cannot export Secret")

// Settings selects the content of an export.
type Settings struct {
	// Checkpoint is the name of the checkpoint, or the start of its hash.
	Checkpoint string
	// Secrets includes certificates, private keys and CA bundles.
	Secrets bool
	// Now and Version (of this program) are recorded in the manifest.
	Now     time.Time
	Version string
}

// Export holds a checkpoint's stored objects and files in memory, ready to be written.
type Export struct {
	Manifest source.ExportManifest
	// state is the state of the verdict, or Unknown if a file was omitted because of an unsafe
	// path.
	state      checkpoint.State
	contents   map[string][]byte
	report     *source.Report
	checkpoint *source.Checkpoint
	cfg        *v1alpha1.HAProxyCfg
}

// Result reports whether the exported checkpoint passed verification. Unlike Report.Result, it
// does not consider whether the checkpoint is promoted.
func (x *Export) Result() source.Result { return source.ResultOf(x.state) }

// New extracts one checkpoint, and the objects needed to verify it, from a report. A damaged
// checkpoint is exported too, so that it can be investigated, but only verified files are
// extracted.
//
// It returns ErrNoUniqueCheckpoint or ErrSecretsUnavailable if the settings cannot be satisfied.
func New(report *source.Report, settings Settings) (*Export, error) {
	selected, err := report.Find(settings.Checkpoint)
	if err != nil {
		return nil, err
	}

	verdict := &selected.Verdict
	name := selected.View.Status.StoredName
	namespace := selected.View.Namespace
	x := &Export{
		state:      verdict.State,
		contents:   map[string][]byte{},
		report:     report,
		checkpoint: selected,
		cfg:        report.Input.CheckpointIn(namespace, name),
		Manifest: source.ExportManifest{
			Format: source.ExportFormat, ExportedAt: settings.Now.UTC(), ExportedBy: settings.Version, FromCluster: report.Input.Live,
			Secrets: settings.Secrets, Namespace: namespace, Checkpoint: name,
			ObservedAt: report.Input.TimeOf(namespace).UTC(), LeftOut: []source.LeftOut{},
		},
	}
	if err := x.addObjects(); err != nil {
		return nil, err
	}

	x.addFiles()
	x.contents[source.ExportManifestFile], err = display.MarshalPrintable(x.Manifest, "  ")
	return x, err
}

func (x *Export) leaveOut(what, why string, args ...any) {
	x.Manifest.LeftOut = append(x.Manifest.LeftOut, source.LeftOut{What: what, Why: fmt.Sprintf(why, args...)})
}

// leaveOutObject records that a stored object, or a part of it, is omitted. It records nothing if
// the object stores an omitted file, because addFiles lists that file.
func (x *Export) leaveOutObject(id source.ObjectKey, what, why string) {
	for _, a := range x.checkpoint.Verdict.Artifacts {
		storesFile := a.Kind == id.Kind && a.Object == id.Name
		if storesFile && x.report.Input.OmissionReason(&a, id.Namespace, x.Manifest.Secrets) != "" {
			return
		}
	}
	x.leaveOut(what, "%s", why)
}

// addFiles adds the verified files under the paths that they had on the proxies.
func (x *Export) addFiles() {
	files, left := x.report.Input.VerifiedFiles(x.checkpoint, x.Manifest.Secrets)
	budget := checkpoint.NewLargeBudget()
	for _, f := range files {
		x.addFile(f, budget)
	}
	x.Manifest.LeftOut = append(x.Manifest.LeftOut, left...)
}

func (x *Export) addFile(f source.VerifiedFile, budget *checkpoint.Budget) {
	to := source.ExportPath(f.Path)
	if to == "" {
		// Continue with the export. The stored objects are still useful without this file.
		x.leaveOut(display.Quoted(f.Path), "its path was rejected because it is not a clean path inside the export directory")
		if x.state != checkpoint.Damaged {
			x.state = checkpoint.Unknown
		}
		return
	}

	raw, err := checkpoint.DecodeContent(f.Text, f.Compressed, budget)
	switch {
	case err != nil:
		x.leaveOut(display.Quoted(f.Path), "its content cannot be decoded")
	case x.contents[to] != nil:
		x.leaveOut(display.Quoted(f.Path), "another file has the same path")
	case checkpoint.FileChecksum(raw) != f.Checksum:
		x.leaveOut(display.Quoted(f.Path), "its content does not match checksum %s", f.Checksum)
	default:
		x.contents[to] = raw
		if f.Path == x.checkpoint.Verdict.ConfigurationPath && endpoints.HasReferences(raw) {
			x.leaveOut("streamed addresses", "a checkpoint names only the Service port of such a backend")
		}
	}
}

// addObjects adds the redacted stored objects to the export.
func (x *Export) addObjects() error {
	items := []any{}
	wanted := x.requiredObjects()
	for i, id := range wanted {
		if slices.Contains(wanted[:i], id) {
			continue
		}

		raw := x.report.Input.Raw(id)
		if raw == nil {
			if err := x.handleMissing(id); err != nil {
				return err
			}

			continue
		}

		value := map[string]any{}
		if err := kjson.UnmarshalCaseSensitivePreserveInts(raw, &value); err != nil {
			return fmt.Errorf("%s: %w", id, manifests.DecodeError(err))
		}
		if err := x.redact(id, value); err != nil {
			return err
		}

		items = append(items, value)
	}

	x.leaveOut("other checkpoints of the template", "an export contains only one checkpoint")
	var err error
	x.contents[source.ExportObjectsFile], err = display.MarshalPrintable(map[string]any{
		"apiVersion": "v1",
		"kind":       "List",
		"items":      items,
	}, "  ")
	return err
}

// requiredObjects returns the keys of the objects needed to verify the checkpoint and to compute its fleet's status.
func (x *Export) requiredObjects() []source.ObjectKey {
	namespace := x.cfg.Namespace
	template, _ := convert.TemplateOf(x.cfg)
	wanted := append([]source.ObjectKey{
		{Kind: v1alpha1.KindTemplateConfig, Namespace: namespace, Name: template},
		{Kind: v1alpha1.KindCfg, Namespace: namespace, Name: checkpoint.OrdinaryName(template)},
		{Kind: v1alpha1.KindCfg, Namespace: namespace, Name: x.cfg.Name},
	}, source.ReferencesOf(x.cfg)...)
	if t := x.report.Input.TemplateIn(namespace, template); t != nil {
		for _, name := range inventory.LeaseNames(t) {
			wanted = append(wanted, source.ObjectKey{Kind: inventory.KindLease, Namespace: namespace, Name: name})
		}
	}

	for _, pod := range source.ObjectsOf[*corev1.Pod](x.report.Input, namespace) {
		wanted = append(wanted, source.ObjectKey{Kind: inventory.KindPod, Namespace: namespace, Name: pod.Name})
	}

	for _, e := range source.ObjectsOf[*corev1.Event](x.report.Input, namespace) {
		// HAPTIC reports a recovery in no other way.
		isAboutRecovery := e.Reason == selection.EventActive || e.Reason == selection.EventUnavailable
		if e.InvolvedObject.Name == template && isAboutRecovery {
			wanted = append(wanted, source.ObjectKey{Kind: inventory.KindEvent, Namespace: namespace, Name: e.Name})
		}
	}
	return wanted
}

// handleMissing records why an object is not in the export. If Secrets were requested and one is
// forbidden, it returns an error instead. Otherwise the user might not notice the missing keys
// until they are needed.
func (x *Export) handleMissing(id source.ObjectKey) error {
	in := x.report.Input
	object := id.String()
	if in.IsForbidden(id) && id.Kind == v1alpha1.KindSecret && x.Manifest.Secrets {
		return fmt.Errorf("%w: no permission to read %s in namespace %s", ErrSecretsUnavailable, object, id.Namespace)
	}
	x.leaveOutObject(id, object, in.MissingReason(id))
	return nil
}

// redact removes sensitive and unnecessary fields from an object.
func (x *Export) redact(id source.ObjectKey, value map[string]any) error {
	object := id.String()
	meta, ok := value["metadata"].(map[string]any)
	if !ok {
		return fmt.Errorf("%s has no metadata", object)
	}

	// Items of typed lists can omit these fields.
	meta["namespace"] = id.Namespace
	value["apiVersion"] = source.ResourceOf(id.Kind).GroupVersion().String()
	value["kind"] = id.Kind
	annotations, _ := meta["annotations"].(map[string]any)
	delete(annotations, corev1.LastAppliedConfigAnnotation) // a copy of the whole object, including Secret data
	spec, _ := value["spec"].(map[string]any)
	switch {
	case id.Kind == v1alpha1.KindTemplateConfig:
		value["spec"] = map[string]any{
			"podSelector": spec["podSelector"],
			"controller":  onlyField(spec["controller"], "leaderElection"),
			"dataplane":   onlyField(spec["dataplane"], "configPublishInterval"),
		}
		x.leaveOut(object, "spec is reduced to the pod selector, the leader election settings and the publish interval; verification needs nothing else")
	case id.Kind == inventory.KindPod:
		delete(value, "spec")
		delete(meta, "annotations")
		delete(meta, "managedFields")
		redactPodStatus(value["status"])
		x.leaveOut(object+", spec, annotations and messages of containers", "they can contain credentials")
	case id.Kind == v1alpha1.KindCfg && id.Name != x.cfg.Name: // the ordinary output
		delete(spec, "content")
		delete(spec, "compressed")
		x.leaveOut(object+", spec.content", "it belongs to the latest configuration, not to the checkpoint")
	case id.Kind == v1alpha1.KindGeneralFile && spec["caFile"] == true && !x.Manifest.Secrets:
		delete(spec, "content")
		x.leaveOutObject(id, object+", spec.content", "it is a CA bundle and "+source.WithoutSecrets)
	case id.Kind == v1alpha1.KindSecret && !x.Manifest.Secrets:
		redactSecret(value, annotations)
		x.leaveOutObject(id, object+", data", source.WithoutSecrets)
	case id.Kind == v1alpha1.KindSecret && x.Manifest.Secrets:
		if data, _ := value["data"].(map[string]any); len(data) == 0 {
			return fmt.Errorf("%w: %s in namespace %s has no data in the input", ErrSecretsUnavailable, object, id.Namespace)
		}
	}
	return nil
}

// redactSecret reduces a Secret to its type and metadata.
func redactSecret(value, annotations map[string]any) {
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
