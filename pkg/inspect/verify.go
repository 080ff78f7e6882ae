package inspect

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	coordinationv1 "k8s.io/api/coordination/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/checkpoint"
	"github.com/holdfast-project/holdfast/pkg/inventory"
	"github.com/holdfast-project/holdfast/pkg/record"
)

// Report is everything that was found out, sorted by namespace and name, and the way to
// what checkpoints hold.
type Report struct {
	Checkpoints []Checkpoint
	Intents     []*views.DeploymentIntent
	Notices     []Notice
	// Unserved is why the aggregated API was asked and did not answer; nil if it did.
	Unserved error
	// in is what was judged. If only views could be read it is empty, and served gives
	// the content.
	in     *Input
	served *Cluster
	// elsewhere are templates of other namespaces, if this one has none.
	elsewhere []string
}

// Checkpoint is one stored checkpoint as judged.
type Checkpoint struct {
	View *views.RetainedCheckpoint
	// Verdict and Terminating, that it is being deleted, are of stored objects alone.
	Verdict     checkpoint.Verdict
	Terminating bool
}

// Notice is a finding on the input as a whole, not on one checkpoint.
type Notice struct {
	Namespace string
	checkpoint.Finding
}

// Outcome sums a report up. Its values are the exit codes of the plugin.
type Outcome int

const (
	// Sound: every promoted checkpoint is verified and acknowledged.
	Sound Outcome = iota
	// Damaged: something stored is not what it must be.
	Damaged
	// Unjudged: nothing is known to be damaged, but something could not be judged.
	Unjudged
)

// Outcome tells how much can be relied on. Damage counts wherever it is; what
// cannot be judged counts only where a promoted checkpoint depends on it, since
// others may be in the middle of their publication.
func (r *Report) Outcome() Outcome {
	found := map[Outcome]bool{}
	for i := range r.Checkpoints {
		found[r.Checkpoints[i].outcome()] = true
	}
	for i := range r.Notices {
		found[outcomeOf(r.Notices[i].State)] = true
	}
	switch {
	case found[Damaged]:
		return Damaged
	case found[Unjudged]:
		return Unjudged
	}
	return Sound
}

func outcomeOf(state checkpoint.State) Outcome {
	switch state {
	case checkpoint.Damaged:
		return Damaged
	case checkpoint.Unknown:
		return Unjudged
	}
	return Sound
}

func (c *Checkpoint) outcome() Outcome {
	promoted := conditionOf(c.View, views.ConditionPromoted).Status
	switch {
	case c.Verdict.State == checkpoint.Damaged && promoted == metav1.ConditionFalse && c.Terminating:
		return Sound // its collection goes on as it should
	case c.Verdict.State == checkpoint.Damaged:
		return Damaged
	case promoted == metav1.ConditionFalse:
		return Sound
	case promoted == metav1.ConditionUnknown, c.Verdict.State == checkpoint.Unknown:
		return Unjudged
	case !c.Verdict.Acknowledged:
		return Damaged // a receipt is stored before a pointer, so that this one was lost
	}
	return Sound
}

// checkpoint is one by its name, nil if there is none.
func (r *Report) checkpoint(id identity) *Checkpoint {
	i := slices.IndexFunc(r.Checkpoints, func(c Checkpoint) bool { return c.View.Namespace == id.namespace && c.View.Name == id.name })
	if i < 0 {
		return nil
	}
	return &r.Checkpoints[i]
}

func (r *Report) notice(namespace string, state checkpoint.State, reason checkpoint.Reason, format string, args ...any) {
	r.Notices = append(r.Notices, Notice{namespace, checkpoint.Finding{
		State: state, Reason: reason, Message: fmt.Sprintf(format, args...),
	}})
}

// Verify judges everything in the input, as the API server does.
func Verify(in *Input) (*Report, error) {
	r := &Report{in: in}
	var namespaces []string
	for _, id := range in.identities() {
		namespaces = append(namespaces, id.namespace)
	}
	for _, namespace := range slices.Compact(namespaces) {
		if err := r.verifyNamespace(namespace); err != nil {
			return nil, err
		}
		r.noticeGaps(namespace)
	}
	r.noticeForeign()
	r.noticeCopies()
	if in.unstored > 0 {
		r.notice("", checkpoint.Unknown, checkpoint.ReasonNotGiven, "%d objects have no metadata.uid, as manifests and tidied exports have none, and are not judged", in.unstored)
	}
	if len(of[*v1alpha1.HAProxyCfg](in, "")) == 0 && (len(r.Intents) == 0 || !in.live) && r.Outcome() == Sound {
		r.notice("", checkpoint.Unknown, checkpoint.ReasonNothingFound, "there is no HAProxyCfg, so that nothing was verified")
	}
	return r, nil
}

func (r *Report) verifyNamespace(namespace string) error {
	known := inventory.New(namespace, r.in.absence(namespace))
	for _, id := range r.in.within(namespace) {
		if g := r.in.objects[id]; !isFleet(id.kind) && (r.in.live || !bare(g.object)) {
			object, err := inventory.Read(g.object)
			if err != nil {
				return err
			}
			if lease, ok := g.object.(*coordinationv1.Lease); ok && !object.Renewed.IsZero() {
				object.Renewed = record.RenewedAt(lease)
			}
			if !r.in.now.IsZero() && !object.Renewed.IsZero() && r.in.now.Sub(object.Renewed) > object.Duration {
				object = object.Expired()
			}
			known.Put(object)
		}
	}
	checkpoints, intents := map[string]*inventory.Judged{}, map[string]*views.DeploymentIntent{}
	setCheckpoint := func(j *inventory.Judged) *views.RetainedCheckpoint {
		checkpoints[j.Name] = j
		return j.View
	}
	setIntent := func(template string, view *views.DeploymentIntent) { intents[template] = view }
	known.Update(setCheckpoint, setIntent)
	for name, judged := range checkpoints {
		if judged.Reading == nil {
			continue
		}
		checksum, err := r.in.stream(namespace, name, judged.Reading)
		if err != nil {
			return fmt.Errorf("checkpoint %s/%s: %w", namespace, name, err)
		}
		known.Remember(name, judged.Reading, checksum)
	}
	known.Update(setCheckpoint, setIntent)
	for _, name := range slices.Sorted(maps.Keys(checkpoints)) {
		judged := checkpoints[name]
		r.Checkpoints = append(r.Checkpoints, Checkpoint{judged.View, judged.Verdict, r.in.checkpointIn(namespace, name).DeletionTimestamp != nil})
	}
	for _, template := range of[*unstructured.Unstructured](r.in, namespace) {
		r.Intents = append(r.Intents, intents[template.GetName()])
	}
	return nil
}

// noticeGaps reports what a namespace's objects belong to or point at, and is not there.
func (r *Report) noticeGaps(namespace string) {
	absence := r.in.absence(namespace)
	templates, outputs := map[string]bool{}, of[*v1alpha1.HAProxyCfg](r.in, namespace)
	if !r.in.live && len(outputs) == 0 && slices.ContainsFunc(r.in.within(namespace), func(id identity) bool { return resourceOf(id.kind).StoresFiles() }) {
		r.notice(namespace, checkpoint.Unknown, checkpoint.ReasonNotGiven, "there are files of outputs, and no HAProxyCfg that they belong to")
	}
	for _, cfg := range outputs {
		r.noticePointers(cfg, absence)
		if name, _ := record.TemplateOf(cfg); record.IsCheckpoint(cfg) && r.in.templateIn(namespace, name) == nil {
			templates[name] = true
		}
	}
	for _, name := range slices.Sorted(maps.Keys(templates)) {
		if presence := absence(v1alpha1.KindTemplateConfig, name, nil); presence != checkpoint.Missing {
			reason, message := presence.Reason()
			r.notice(namespace, checkpoint.Unknown, reason, "%s/%s: %s; its checkpoints are judged by the UID they carry themselves", v1alpha1.KindTemplateConfig, name, message)
		}
	}
}

// stream computes the content checksum that a verdict lacks.
func (in *Input) stream(namespace, name string, reading *inventory.Reading) (string, error) {
	budget := checkpoint.NewBudget()
	cfg := in.checkpointIn(namespace, name)
	configuration, err := checkpoint.Load(cfg.Spec.Content, cfg.Spec.Compressed, budget)
	if err != nil {
		return "", err
	}
	return reading.Stream(configuration, func(file inventory.File) ([]byte, error) {
		_, stored := inventory.Child(in.objects[identity{file.Kind, namespace, file.Name}].object)
		return checkpoint.Load(stored.Text, stored.Compressed, budget)
	})
}

// noticeForeign reports objects of our group that cannot be read: a later
// version may hold what is looked for.
func (r *Report) noticeForeign() {
	for _, kind := range slices.Sorted(maps.Keys(r.in.foreign)) {
		state := checkpoint.Note
		if _, name, _ := strings.Cut(kind, " "); resourceOf(name) != nil {
			state = checkpoint.Unknown
		}
		r.notice("", state, checkpoint.ReasonUnsupportedKind, "%d objects of %s are not read", r.in.foreign[kind], quoted(kind))
	}
}

// noticePointers reports what no checkpoint can tell itself: that an ordinary
// output names one that is not there, or belongs to another template.
func (r *Report) noticePointers(cfg *v1alpha1.HAProxyCfg, absence inventory.Absence) {
	pointers, _ := record.Ordinary(cfg)
	if record.IsCheckpoint(cfg) || len(pointers) == 0 {
		return
	}
	object := v1alpha1.KindCfg + "/" + cfg.Name
	for _, t := range of[*unstructured.Unstructured](r.in, cfg.Namespace) {
		root := checkpoint.Template{Namespace: cfg.Namespace, Name: t.GetName(), UID: string(t.GetUID())}
		if problem := root.OwnerProblem(record.Controller(&cfg.ObjectMeta), cfg.Namespace); problem != "" && cfg.Name == checkpoint.OrdinaryName(root.Name) {
			r.notice(cfg.Namespace, checkpoint.Damaged, checkpoint.ReasonOwnerMismatch, "%s: %s", object, problem)
		}
	}
	others := slices.ContainsFunc(of[*v1alpha1.HAProxyCfg](r.in, cfg.Namespace), record.IsCheckpoint)
	for _, p := range pointers {
		presence := absence(v1alpha1.KindCfg, p.Name, &checkpoint.Meta{})
		switch {
		case r.in.checkpointIn(cfg.Namespace, p.Name) != nil:
		case r.in.isExported(cfg.Namespace):
			r.notice(cfg.Namespace, checkpoint.Note, checkpoint.ReasonNotGiven,
				"%s: status.retainedConfigs: checkpoint %s is not in the export, which holds one alone", object, quoted(p.Name))
		case !others && !r.in.live:
			r.notice(cfg.Namespace, checkpoint.Unknown, checkpoint.ReasonNotGiven,
				"%s: status.retainedConfigs: checkpoint %s is not in the input, and no other is", object, quoted(p.Name))
		case !r.in.live && presence != checkpoint.Missing:
			reason, message := presence.Reason()
			r.notice(cfg.Namespace, checkpoint.Unknown, reason, "%s: status.retainedConfigs: checkpoint %s: %s", object, quoted(p.Name), message)
		default:
			r.notice(cfg.Namespace, checkpoint.Damaged, checkpoint.ReasonCheckpointMissing,
				"%s: status.retainedConfigs: expected checkpoint %s, found none", object, quoted(p.Name))
		}
	}
}
