package cli

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	coordinationv1 "k8s.io/api/coordination/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/holdfast-project/holdfast/internal/checkpoint"
	"github.com/holdfast-project/holdfast/internal/cli/display"
	"github.com/holdfast-project/holdfast/internal/convert"
	"github.com/holdfast-project/holdfast/internal/views/inventory"
	"github.com/holdfast-project/holdfast/internal/views/served"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// Report holds verification results, sorted by namespace and name. It also gives access to the
// content of the checkpoints.
type Report struct {
	Checkpoints []Checkpoint
	Intents     []*views.DeploymentIntent
	Notices     []Notice
	// APIError is set if the aggregated API was queried, and was unavailable or does not serve the
	// namespace (ErrNotServed).
	APIError error
	// input holds the verified objects. If the report was built from views, viewSource is set and
	// file content is fetched from the aggregated API.
	input      *Input
	viewSource *Cluster
	// otherTemplates lists the templates in other namespaces if the selected one has none.
	otherTemplates []string
	// templatesUnknown is true if templates may exist that the report does not include.
	templatesUnknown bool
	// permitted says which of the commands that the status suggests the user may run. It is nil for files.
	permitted map[permission]bool
	// ingresses and ingressesError are from the aggregated API. Without it, live has the Leases of each of Intents.
	ingresses      []*views.ServedIngress
	ingressesError error
	live           map[*views.DeploymentIntent]served.Live
}

// Checkpoint is the verification result for one stored checkpoint.
type Checkpoint struct {
	View *views.RetainedCheckpoint
	// Verdict and Terminating (the checkpoint is being deleted) are only set if the stored objects
	// were read.
	Verdict     checkpoint.Verdict
	Terminating bool
}

// Notice is a finding about the input as a whole rather than one checkpoint.
type Notice struct {
	Namespace string
	checkpoint.Finding
}

// Result summarizes a report. Its values are used as exit codes of the plugin.
type Result int

const (
	// ResultVerified means that every promoted checkpoint is verified and acknowledged.
	ResultVerified Result = iota
	// ResultDamaged means that a stored object is corrupt or missing.
	ResultDamaged
	// ResultUnknown means that no damage was found, but verification was incomplete.
	ResultUnknown
)

// Result returns the overall result. Damage counts for every checkpoint. Incomplete verification
// counts only for promoted checkpoints, because the others may still be in the process of being
// published.
func (r *Report) Result() Result {
	found := map[Result]bool{}
	for i := range r.Checkpoints {
		found[r.Checkpoints[i].result()] = true
	}
	for i := range r.Notices {
		found[resultOf(r.Notices[i].State)] = true
	}
	switch {
	case found[ResultDamaged]:
		return ResultDamaged
	case found[ResultUnknown]:
		return ResultUnknown
	}
	return ResultVerified
}

func resultOf(state checkpoint.State) Result {
	switch state {
	case checkpoint.Damaged:
		return ResultDamaged
	case checkpoint.Unknown:
		return ResultUnknown
	}
	return ResultVerified
}

func (c *Checkpoint) result() Result {
	promoted := conditionOf(c.View, views.ConditionPromoted).Status
	switch {
	case c.Verdict.State == checkpoint.Damaged && promoted == metav1.ConditionFalse && c.Terminating:
		return ResultVerified // it is being garbage collected
	case c.Verdict.State == checkpoint.Damaged:
		return ResultDamaged
	case promoted == metav1.ConditionFalse:
		return ResultVerified
	case promoted == metav1.ConditionUnknown, c.Verdict.State == checkpoint.Unknown:
		return ResultUnknown
	case !c.Verdict.Acknowledged:
		return ResultDamaged // the receipt is written before the pointer, so it must have been lost
	}
	return ResultVerified
}

// checkpoint returns the checkpoint that is stored under the given key, or nil.
func (r *Report) checkpoint(id objectKey) *Checkpoint {
	i := slices.IndexFunc(r.Checkpoints, func(c Checkpoint) bool {
		return c.View.Namespace == id.namespace && c.View.Status.StoredName == id.name
	})
	if i < 0 {
		return nil
	}
	return &r.Checkpoints[i]
}

func (r *Report) addNotice(namespace string, state checkpoint.State, reason checkpoint.Reason, format string, args ...any) {
	r.Notices = append(r.Notices, Notice{namespace, checkpoint.Finding{
		State: state, Reason: reason, Message: fmt.Sprintf(format, args...),
	}})
}

// Verify verifies all objects in the input, using the same logic as the aggregated API server.
func Verify(in *Input) (*Report, error) {
	r := &Report{input: in, live: map[*views.DeploymentIntent]served.Live{}}
	var namespaces []string
	for _, id := range in.sortedKeys() {
		namespaces = append(namespaces, id.namespace)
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
		r.addNotice("", checkpoint.Unknown, checkpoint.ReasonNotGiven, "%d objects were not verified because they have no metadata.uid, which is typical of manifests and sanitized backups", in.withoutUID)
	}
	if len(objectsOf[*v1alpha1.HAProxyCfg](in, "")) == 0 && (len(r.Intents) == 0 || !in.live) && r.Result() == ResultVerified {
		r.addNotice("", checkpoint.Unknown, checkpoint.ReasonNothingFound, "no HAProxyCfg was found, so nothing was verified")
	}
	return r, nil
}

func (r *Report) verifyNamespace(namespace string) error {
	inv := inventory.New(namespace, r.input.absence(namespace))
	now := r.input.timeOf(namespace)
	inv.SetTime(now)
	for _, id := range r.input.keysIn(namespace) {
		if g := r.input.objects[id]; r.input.live || !isStripped(g.object) {
			object, err := inventory.Read(g.object)
			if err != nil {
				return err
			}
			if lease, ok := g.object.(*coordinationv1.Lease); ok && !object.Renewed.IsZero() {
				object.Renewed = convert.RenewedAt(lease)
			}
			if !now.IsZero() && !object.Renewed.IsZero() && now.Sub(object.Renewed) > object.Duration {
				object = object.Expired()
			}
			if cfg, ok := g.object.(*v1alpha1.HAProxyCfg); ok && cfg.Spec.Content == "" && len(r.input.exports) > 0 {
				object.OmitContent()
			}
			inv.Put(object)
		}
	}
	checkpoints := map[string]*inventory.Evaluation{}
	intents := map[string]*views.DeploymentIntent{}
	setCheckpoint := func(j *inventory.Evaluation) *views.RetainedCheckpoint {
		checkpoints[j.Name] = j
		return j.View
	}
	setIntent := func(template string, view *views.DeploymentIntent) { intents[template] = view }
	inv.Update(setCheckpoint, setIntent)
	for name, result := range checkpoints {
		if result.PendingChecksum == nil {
			continue
		}
		checksum, err := r.input.contentChecksum(namespace, result.PendingChecksum)
		if err != nil {
			return fmt.Errorf("checkpoint %s/%s: %w", namespace, name, err)
		}
		inv.SetContentChecksum(name, result.PendingChecksum, checksum)
	}
	inv.Update(setCheckpoint, setIntent)
	byViewName := func(a, b *inventory.Evaluation) int {
		return cmp.Or(cmp.Compare(a.View.Name, b.View.Name), cmp.Compare(a.Name, b.Name))
	}
	for _, result := range slices.SortedFunc(maps.Values(checkpoints), byViewName) {
		r.Checkpoints = append(r.Checkpoints, Checkpoint{result.View, result.Verdict, r.input.checkpointIn(namespace, result.Name).DeletionTimestamp != nil})
	}
	for _, template := range objectsOf[*unstructured.Unstructured](r.input, namespace) {
		r.Intents = append(r.Intents, intents[template.GetName()])
		if o := inv.Observe(intents[template.GetName()]); o != nil {
			r.live[intents[template.GetName()]] = served.Live{Intent: o.Intent, Report: o.Report, Proxies: o.Status.Proxies}
		}
	}
	return nil
}

// checkMissingObjects adds notices for the owners and pointer targets that are missing from a
// namespace.
func (r *Report) checkMissingObjects(namespace string) {
	absence := r.input.absence(namespace)
	templates := map[string]bool{}
	outputs := objectsOf[*v1alpha1.HAProxyCfg](r.input, namespace)
	if !r.input.live && len(outputs) == 0 && slices.ContainsFunc(r.input.keysIn(namespace), func(id objectKey) bool { return resourceOf(id.kind).StoresFiles() }) {
		r.addNotice(namespace, checkpoint.Unknown, checkpoint.ReasonNotGiven, "the input contains stored files but no HAProxyCfg that references them")
	}
	for _, cfg := range outputs {
		r.checkPointers(cfg, absence)
		if name, _ := convert.TemplateOf(cfg); convert.IsCheckpoint(cfg) && r.input.templateIn(namespace, name) == nil {
			templates[name] = true
		}
	}
	for _, name := range slices.Sorted(maps.Keys(templates)) {
		if presence := absence(v1alpha1.KindTemplateConfig, name, nil); presence != checkpoint.Missing {
			reason, message := presence.Reason()
			r.addNotice(namespace, checkpoint.Unknown, reason, "%s/%s: %s; its checkpoints are verified against the template UID recorded in them", v1alpha1.KindTemplateConfig, name, message)
		}
	}
}

// contentChecksum computes the content checksum that is needed to complete a checkpoint's verdict.
func (in *Input) contentChecksum(namespace string, request *inventory.ChecksumRequest) (string, error) {
	budget := checkpoint.NewBudget()
	return request.Compute(func(file inventory.File) ([]byte, error) {
		_, stored := inventory.Child(in.objects[objectKey{file.Kind, namespace, file.Name}].object)
		return checkpoint.DecodeContent(stored.Text, stored.Compressed, budget)
	})
}

// checkUnsupportedKinds adds notices for skipped objects in the HAPTIC API group. A known kind in
// an unknown version makes the result Unknown, because it may hold checkpoint data.
func (r *Report) checkUnsupportedKinds() {
	for _, kind := range slices.Sorted(maps.Keys(r.input.unsupportedKinds)) {
		state := checkpoint.Note
		if _, name, _ := strings.Cut(kind, " "); resourceOf(name) != nil {
			state = checkpoint.Unknown
		}
		r.addNotice("", state, checkpoint.ReasonUnsupportedKind, "skipped %d objects of unsupported kind %s", r.input.unsupportedKinds[kind], display.Quoted(kind))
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
	for _, t := range objectsOf[*unstructured.Unstructured](r.input, cfg.Namespace) {
		root := checkpoint.Template{Namespace: cfg.Namespace, Name: t.GetName(), UID: string(t.GetUID())}
		if problem := root.OwnerProblem(convert.ControllerOwner(&cfg.ObjectMeta), cfg.Namespace); problem != "" && cfg.Name == checkpoint.OrdinaryName(root.Name) {
			r.addNotice(cfg.Namespace, checkpoint.Damaged, checkpoint.ReasonOwnerMismatch, "%s: %s", object, problem)
		}
	}
	others := slices.ContainsFunc(objectsOf[*v1alpha1.HAProxyCfg](r.input, cfg.Namespace), convert.IsCheckpoint)
	for _, p := range pointers {
		presence := absence(v1alpha1.KindCfg, p.Name, &checkpoint.Meta{})
		switch {
		case r.input.checkpointIn(cfg.Namespace, p.Name) != nil:
		case r.input.onlyFromExports(cfg.Namespace):
			r.addNotice(cfg.Namespace, checkpoint.Note, checkpoint.ReasonNotGiven,
				"%s: status.retainedConfigs: checkpoint %s is not in the export, which contains only one checkpoint", object, display.Quoted(p.Name))
		case !others && !r.input.live:
			r.addNotice(cfg.Namespace, checkpoint.Unknown, checkpoint.ReasonNotGiven,
				"%s: status.retainedConfigs: checkpoint %s is not in the input, which contains no checkpoints", object, display.Quoted(p.Name))
		case !r.input.live && presence != checkpoint.Missing:
			reason, message := presence.Reason()
			r.addNotice(cfg.Namespace, checkpoint.Unknown, reason, "%s: status.retainedConfigs: checkpoint %s: %s", object, display.Quoted(p.Name), message)
		default:
			r.addNotice(cfg.Namespace, checkpoint.Damaged, checkpoint.ReasonCheckpointMissing,
				"%s: status.retainedConfigs: expected checkpoint %s, found none", object, display.Quoted(p.Name))
		}
	}
}
