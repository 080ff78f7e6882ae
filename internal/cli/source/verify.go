package source

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	coordinationv1 "k8s.io/api/coordination/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/holdfast-project/holdfast/internal/cli/display"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/convert"
	"github.com/holdfast-project/holdfast/internal/views/inventory"
	"github.com/holdfast-project/holdfast/internal/views/served"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// Verify verifies all objects in the input, using the same logic as the aggregated API server.
func Verify(in *Input) (*Report, error) {
	r := &Report{Input: in, Leases: map[*views.DeploymentIntent]served.Live{}, AwaitsCheckpoint: map[*views.DeploymentIntent]bool{}}
	var namespaces []string
	for _, id := range in.sortedKeys() {
		namespaces = append(namespaces, id.Namespace)
	}

	for _, namespace := range slices.Compact(namespaces) {
		if err := r.verifyNamespace(namespace); err != nil {
			return nil, err
		}

		r.checkMissingObjects(namespace)
	}

	r.notePublished()
	r.checkUnsupportedKinds()
	r.checkExportedFiles()
	if in.withoutUID > 0 {
		r.AddNotice("", checkpoint.Unknown, checkpoint.ReasonNotGiven, "%d objects were not verified because they have no metadata.uid, which is typical of manifests and sanitized backups", in.withoutUID)
	}

	hasOutputs := len(ObjectsOf[*v1alpha1.HAProxyCfg](in, "")) > 0

	// A template without an output is normal in a cluster. In a backup, the output may have been omitted.
	hasLiveTemplate := in.Live && len(r.Intents) > 0
	if !hasOutputs && !hasLiveTemplate && r.Result() == ResultVerified {
		r.AddNotice("", checkpoint.Unknown, checkpoint.ReasonNothingFound, "no HAProxyCfg was found, so nothing was verified")
	}
	return r, nil
}

// verifyNamespace adds the checkpoints and intents of one namespace to the report.
func (r *Report) verifyNamespace(namespace string) error {
	// 1. Load the objects.
	inv, err := r.Input.inventoryOf(namespace)
	if err != nil {
		return err
	}

	// 2. Evaluate twice. The inventory keeps no file content, so the first Update requests the content checksums
	// that it needs. The second Update uses them to complete the verdicts.
	checkpoints := map[string]*inventory.Evaluation{}
	intents := map[string]*views.DeploymentIntent{}
	setCheckpoint := func(e *inventory.Evaluation) *views.RetainedCheckpoint {
		checkpoints[e.Name] = e
		return e.View
	}
	setIntent := func(template string, view *views.DeploymentIntent) { intents[template] = view }
	inv.Update(setCheckpoint, setIntent)
	if err := r.Input.supplyChecksums(inv, namespace, checkpoints); err != nil {
		return err
	}

	inv.Update(setCheckpoint, setIntent)

	// 3. Verify the deltas, which need the verdicts of their parents.
	templates := ObjectsOf[*unstructured.Unstructured](r.Input, namespace)
	for _, template := range templates {
		r.verifyDelta(inv, intents[template.GetName()])
	}

	inv.Update(setCheckpoint, setIntent)

	// 4. Add the results to the report.
	byViewName := func(a, b *inventory.Evaluation) int {
		return cmp.Or(cmp.Compare(a.View.Name, b.View.Name), cmp.Compare(a.Name, b.Name))
	}
	for _, result := range slices.SortedFunc(maps.Values(checkpoints), byViewName) {
		r.Checkpoints = append(r.Checkpoints, Checkpoint{
			result.View, result.Verdict, r.Input.CheckpointIn(namespace, result.Name).DeletionTimestamp != nil,
		})
	}

	for _, template := range templates {
		intent := intents[template.GetName()]
		r.Intents = append(r.Intents, intent)
		if inv.AwaitsCheckpoint(intent.Name) {
			r.AwaitsCheckpoint[intent] = true
		}
		if o := inv.Observe(intent); o != nil {
			r.Leases[intent] = served.LiveOf(o)
		}
	}
	return nil
}

// supplyChecksums gives the inventory the content checksums that it has requested. checkpoints is keyed by stored name.
func (in *Input) supplyChecksums(inv *inventory.Namespace, namespace string, checkpoints map[string]*inventory.Evaluation) error {
	for name, result := range checkpoints {
		if result.PendingChecksum == nil {
			continue
		}

		budget := checkpoint.NewLargeBudget()
		checksum, err := result.PendingChecksum.Compute(func(file inventory.File) ([]byte, error) {
			return in.ReadFile(ObjectKey{file.Kind, namespace, file.Name}, budget)
		})
		if err != nil {
			return fmt.Errorf("checkpoint %s/%s: %w", namespace, name, err)
		}

		inv.SetContentChecksum(name, result.PendingChecksum, checksum)
	}
	return nil
}

// inventoryOf loads the objects of a namespace. Those whose content was stripped from a backup count as absent, not
// as damaged.
func (in *Input) inventoryOf(namespace string) (*inventory.Namespace, error) {
	inv := inventory.New(namespace, in.absence(namespace))
	now := in.TimeOf(namespace)
	inv.SetTime(now)
	for _, id := range in.keysIn(namespace) {
		entry := in.objects[id]
		if !in.Live && isStripped(entry.object) {
			continue
		}

		object, err := inventory.Read(entry.object)
		if err != nil {
			return nil, err
		}

		// Judge a Lease's expiry by the API server's timestamp if there is one, because its holder's clock may be wrong.
		if lease, ok := entry.object.(*coordinationv1.Lease); ok && !object.Renewed.IsZero() {
			object.Renewed = convert.RenewedAt(lease)
		}

		timesKnown := !now.IsZero() && !object.Renewed.IsZero()
		if timesKnown && now.Sub(object.Renewed) > object.Duration {
			object = object.Expired()
		}
		if cfg, ok := entry.object.(*v1alpha1.HAProxyCfg); ok && cfg.Spec.Content == "" && len(in.Exports) > 0 {
			object.OmitContent() // an export omits the configuration of the ordinary HAProxyCfg
		}

		inv.Put(object)
	}
	return inv, nil
}

// checkMissingObjects adds notices for the owners and pointer targets that are missing from a
// namespace.
func (r *Report) checkMissingObjects(namespace string) {
	absence := r.Input.absence(namespace)
	absentTemplates := map[string]bool{}
	outputs := ObjectsOf[*v1alpha1.HAProxyCfg](r.Input, namespace)
	storesFile := func(id ObjectKey) bool { return ResourceOf(id.Kind).StoresFiles() }
	if !r.Input.Live && len(outputs) == 0 && slices.ContainsFunc(r.Input.keysIn(namespace), storesFile) {
		r.AddNotice(namespace, checkpoint.Unknown, checkpoint.ReasonNotGiven, "the input contains stored files but no HAProxyCfg that references them")
	}

	for _, cfg := range outputs {
		r.checkPointers(cfg, absence)
		if name, _ := convert.TemplateOf(cfg); convert.IsCheckpoint(cfg) && r.Input.TemplateIn(namespace, name) == nil {
			absentTemplates[name] = true
		}
	}

	for _, name := range slices.Sorted(maps.Keys(absentTemplates)) {
		if presence := absence(v1alpha1.KindTemplateConfig, name, nil); presence != checkpoint.Missing {
			reason, message := presence.Reason()
			r.AddNotice(namespace, checkpoint.Unknown, reason,
				"%s/%s: %s; its checkpoints are verified against the template UID recorded in them", v1alpha1.KindTemplateConfig, name, message)
		}
	}
}

// checkUnsupportedKinds adds notices for skipped objects in the HAPTIC API group. A known kind in
// an unknown version makes the result Unknown, because it may hold checkpoint data.
func (r *Report) checkUnsupportedKinds() {
	for _, kind := range slices.Sorted(maps.Keys(r.Input.unsupportedKinds)) {
		state := checkpoint.Note
		if _, name, _ := strings.Cut(kind, " "); ResourceOf(name) != nil {
			state = checkpoint.Unknown
		}
		r.AddNotice("", state, checkpoint.ReasonUnsupportedFormat, "skipped %d objects of unsupported kind %s",
			r.Input.unsupportedKinds[kind], display.Quoted(kind))
	}
}

// checkPointers adds notices if an ordinary output points to a missing checkpoint or is owned by a
// different template. Verifying the checkpoints alone cannot detect either problem.
func (r *Report) checkPointers(cfg *v1alpha1.HAProxyCfg, absence inventory.AbsenceFunc) {
	pointers, _ := convert.PointersAndPods(cfg)
	if convert.IsCheckpoint(cfg) || len(pointers) == 0 {
		return
	}

	object := v1alpha1.KindCfg + "/" + cfg.Name
	for _, t := range ObjectsOf[*unstructured.Unstructured](r.Input, cfg.Namespace) {
		root := checkpoint.TemplateRef{Namespace: cfg.Namespace, Name: t.GetName(), UID: string(t.GetUID())}
		problem := root.OwnerProblem(convert.ControllerOwner(&cfg.ObjectMeta), cfg.Namespace)
		if problem != "" && cfg.Name == checkpoint.OrdinaryName(root.Name) {
			r.AddNotice(cfg.Namespace, checkpoint.Damaged, checkpoint.ReasonMetadataModified, "%s: %s", object, problem)
		}
	}

	hasCheckpoints := slices.ContainsFunc(ObjectsOf[*v1alpha1.HAProxyCfg](r.Input, cfg.Namespace), convert.IsCheckpoint)
	for _, p := range pointers {
		if r.Input.CheckpointIn(cfg.Namespace, p.Name) != nil || r.Input.outOfFocus.Has(ObjectKey{v1alpha1.KindCfg, cfg.Namespace, p.Name}) {
			continue
		}

		state, reason, message := r.Input.explainAbsentCheckpoint(cfg.Namespace, p.Name, hasCheckpoints, absence)
		r.AddNotice(cfg.Namespace, state, reason, "%s: status.retainedConfigs: %s", object, message)
	}
}

// explainAbsentCheckpoint judges a pointer whose checkpoint is not in the input. That is damage, unless the input is
// an export or an incomplete backup. hasOthers is true if the input has any checkpoint in the namespace.
func (in *Input) explainAbsentCheckpoint(
	namespace, name string, hasOthers bool, absence inventory.AbsenceFunc,
) (checkpoint.State, checkpoint.Reason, string) {
	subject := "checkpoint " + checkpoint.ViewName(name)

	// The empty Meta marks the checkpoint as referenced. Otherwise it could never count as missing from a backup.
	presence := absence(v1alpha1.KindCfg, name, &checkpoint.Meta{})
	switch {
	case in.onlyFromExports(namespace):
		return checkpoint.Note, checkpoint.ReasonNotGiven, subject + " is not in the export, which contains only one checkpoint"
	case !in.Live && !hasOthers:
		return checkpoint.Unknown, checkpoint.ReasonNotGiven, subject + " is not in the input, which contains no checkpoints"
	case !in.Live && presence != checkpoint.Missing:
		reason, message := presence.Reason()
		return checkpoint.Unknown, reason, subject + ": " + message
	}
	return checkpoint.Damaged, checkpoint.ReasonObjectMissing, "expected " + subject + ", found none"
}

// notePublished adds a note for each ordinary (non-checkpoint) HAProxyCfg whose set of files is
// invalid. Recovery does not use those files, so the note does not affect the result.
func (r *Report) notePublished() {
	for _, intent := range r.Intents {
		if c := inventory.FindCondition(intent.Status.Conditions, views.ConditionPublished); c.Status == metav1.ConditionFalse {
			r.AddNotice(intent.Namespace, checkpoint.Note, checkpoint.Reason(c.Reason),
				"the current HAProxyCfg of template %s is damaged, which does not affect recovery: %s", intent.Name, c.Message)
		}
	}
}
