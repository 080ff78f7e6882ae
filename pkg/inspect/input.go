package inspect

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"sort"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/util/resourceversion"
	kjson "sigs.k8s.io/json"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/checkpoint"
	"github.com/holdfast-project/holdfast/pkg/inventory"
	"github.com/holdfast-project/holdfast/pkg/record"
)

// Input is everything that was read, from files or from a cluster.
type Input struct {
	// allowance is how much may still be read.
	allowance allowance
	// namespace, if it is not empty, is given to objects that have none; those of others
	// are left out.
	namespace string
	// fleet has pods and events read too.
	fleet bool
	// lenient: JSON that is no object is left out.
	lenient bool
	// live: it was read from a cluster, so that what is not in it does not exist.
	live bool
	// objects only grow, and sorted are their identities as of the last question.
	objects map[identity]*given
	sorted  []identity
	// unreadable are kinds that a cluster gives no right to list, and denied are
	// objects that it gives no right to read.
	unreadable map[string]bool
	denied     map[identity]bool
	// Ignored counts objects of kinds that no verdict depends on, and foreign those
	// of them that are of our group, by apiVersion and kind.
	Ignored int
	foreign map[string]int
	// partial are kinds of which a List was only a page.
	partial map[string]bool
	// unstored counts objects of our group without a UID.
	unstored int
	exports  []*exportedFiles
	// now is the cluster's clock; zero for files, whose Leases say nothing of today.
	now time.Time
}

type identity struct{ kind, namespace, name string }

func (id identity) String() string { return id.kind + "/" + id.name }

// given is one object as it was read, and where.
type given struct {
	object metav1.Object
	raw    json.RawMessage
	where  string
}

func newInput(live bool) *Input {
	return &Input{
		allowance: newAllowance(), live: live, objects: map[identity]*given{}, unreadable: map[string]bool{}, denied: map[identity]bool{},
		foreign: map[string]int{}, partial: map[string]bool{},
	}
}

// add takes an object in. Of two versions of one object the newer counts; without
// versions neither could be judged.
func (in *Input) add(id identity, g *given) error {
	before := in.objects[id]
	if before == nil || reflect.DeepEqual(before.object, g.object) {
		in.objects[id] = g
		return nil
	}
	order, err := resourceversion.CompareResourceVersion(before.object.GetResourceVersion(), g.object.GetResourceVersion())
	if err == nil && order == 0 && before.object.GetUID() == g.object.GetUID() {
		if whole := joined(before.raw, g.raw); whole != nil {
			delete(in.objects, id)
			return in.decode(whole, resourceOf(id.kind), g.where)
		}
	}
	if err != nil || order == 0 {
		return fmt.Errorf("%s in namespace %s is given twice with different content: in %s and in %s", id, id.namespace, before.where, g.where)
	}
	if order < 0 {
		in.objects[id] = g
	}
	return nil
}

// joined is what two copies of one version say together, nil if they contradict each
// other. Exports leave members out, and kubectl leaves out managedFields.
func joined(a, b json.RawMessage) json.RawMessage {
	var left, right any
	if kjson.UnmarshalCaseSensitivePreserveInts(a, &left) != nil || kjson.UnmarshalCaseSensitivePreserveInts(b, &right) != nil {
		return nil
	}
	all, ok := join(left, right)
	if !ok {
		return nil
	}
	raw, _ := json.Marshal(all) // what was read can be written
	return raw
}

func join(a, b any) (all any, ok bool) {
	left, isObject := a.(map[string]any)
	right, both := b.(map[string]any)
	switch {
	case a == nil:
		return b, true
	case b == nil:
		return a, true
	case !isObject || !both:
		return a, reflect.DeepEqual(a, b)
	}
	for name, value := range right {
		if left[name], ok = join(left[name], value); !ok {
			return nil, false
		}
	}
	return left, true
}

// identities are sorted: by namespace, then kind, then name.
func (in *Input) identities() []identity {
	if len(in.sorted) != len(in.objects) {
		in.sorted = slices.SortedFunc(maps.Keys(in.objects), func(a, b identity) int {
			return cmp.Or(cmp.Compare(a.namespace, b.namespace), cmp.Compare(a.kind, b.kind), cmp.Compare(a.name, b.name))
		})
	}
	return in.sorted
}

// within are the identities in one namespace, sorted by kind, then name.
func (in *Input) within(namespace string) []identity {
	all := in.identities()
	start := sort.Search(len(all), func(i int) bool { return all[i].namespace >= namespace })
	end := sort.Search(len(all), func(i int) bool { return all[i].namespace > namespace })
	return all[start:end]
}

// of are the objects of one type in a namespace, or in all if that is empty, by name.
func of[T metav1.Object](in *Input, namespace string) []T {
	ids := in.identities()
	if namespace != "" {
		ids = in.within(namespace)
	}
	var found []T
	for _, id := range ids {
		if o, ok := in.objects[id].object.(T); ok {
			found = append(found, o)
		}
	}
	return found
}

// bare tells objects of which files leave out what matters, as the data of Secrets or
// the status of outputs.
func bare(object metav1.Object) bool {
	switch o := object.(type) {
	case *corev1.Secret:
		return isWithheld(o.Data)
	case *v1alpha1.HAProxyGeneralFile:
		return o.Spec.CAFile && o.Spec.Content == "" && !o.Spec.Empty
	case *v1alpha1.HAProxyCfg:
		return !record.IsCheckpoint(o) && reflect.DeepEqual(o.Status, v1alpha1.HAProxyCfgStatus{})
	}
	return false
}

// isWithheld tells the data of a Secret whose values were all replaced: by nothing, by one
// text, or by their lengths, as must-gather does.
func isWithheld(data map[string][]byte) bool {
	path := data[v1alpha1.SecretKeyPath]
	for _, value := range data {
		if !bytes.Equal(value, path) {
			return bytes.HasSuffix(path, []byte(" bytes long"))
		}
	}
	return len(data) != 1
}

// absence says what it means that a namespace's object is not in the input.
func (in *Input) absence(namespace string) inventory.Absence {
	if in.live {
		return func(kind, name string, _ *checkpoint.Meta) checkpoint.Presence {
			// Files that cannot be listed were read one by one.
			if in.unreadable[kind] && !resourceOf(kind).StoresFiles() || in.denied[identity{kind, namespace, name}] {
				return checkpoint.Unreadable
			}
			return checkpoint.Missing
		}
	}
	given := map[string]bool{}
	for _, id := range in.within(namespace) {
		given[id.kind] = given[id.kind] || !bare(in.objects[id].object)
	}
	for kind := range in.partial {
		given[kind] = false
	}
	missing := checkpoint.Missing
	if in.spansMoments(namespace, given) {
		missing = checkpoint.OtherMoment
	}
	return func(kind, name string, referencedBy *checkpoint.Meta) checkpoint.Presence {
		switch {
		case !given[kind], in.objects[identity{kind, namespace, name}] != nil, kind != inventory.KindLease && referencedBy == nil:
			return checkpoint.NotGiven
		case kind == inventory.KindLease:
			return checkpoint.Missing
		}
		return missing
	}
}

// spansMoments tells that a namespace's files were read before or after its
// outputs, while outputs changed: at any one moment the ordinary output references
// the files that it owns, and no others.
func (in *Input) spansMoments(namespace string, given map[string]bool) bool {
	for _, cfg := range of[*v1alpha1.HAProxyCfg](in, namespace) {
		referenced := referencesOf(cfg)
		if !record.IsCheckpoint(cfg) && in.isPast(cfg) {
			return true
		}
		if record.IsCheckpoint(cfg) || referenced == nil {
			continue
		}
		isMissing := func(id identity) bool { return given[id.kind] && in.objects[id] == nil }
		isUnreferenced := func(id identity) bool {
			owner := metav1.GetControllerOf(in.objects[id].object)
			return owner != nil && owner.UID == cfg.UID && !slices.Contains(referenced, id)
		}
		if slices.ContainsFunc(referenced, isMissing) || slices.ContainsFunc(in.within(namespace), isUnreferenced) {
			return true
		}
	}
	return false
}

// isPast tells that the Leases, which kubectl reads last, name another output than the
// ordinary one. It may differ in the configuration alone, and then no file tells.
func (in *Input) isPast(cfg *v1alpha1.HAProxyCfg) bool {
	template, _ := record.TemplateOf(cfg)
	g := in.objects[identity{inventory.KindLease, cfg.Namespace, checkpoint.RetainedStateLeaseName(template)}]
	if g == nil || cfg.Name != checkpoint.OrdinaryName(template) {
		return false
	}
	intent := record.RetainedLease(g.object.(*coordinationv1.Lease)).Intent.Intent
	return intent.HasPlan() && intent.Checksum != cfg.Spec.Checksum
}

// referencesOf are the objects that store an output's files, nil if it does not say.
func referencesOf(cfg *v1alpha1.HAProxyCfg) []identity {
	references := record.Checkpoint(cfg).References
	if references == nil {
		return nil
	}
	found := make([]identity, len(references.Lists))
	for i, ref := range references.Lists {
		found[i] = identity{ref.Kind, cfg.Namespace, ref.Name}
	}
	return found
}

// checkpointIn is a checkpoint by its name, nil if there is none.
func (in *Input) checkpointIn(namespace, name string) *v1alpha1.HAProxyCfg {
	if g := in.objects[identity{v1alpha1.KindCfg, namespace, name}]; g != nil && record.IsCheckpoint(g.object.(*v1alpha1.HAProxyCfg)) {
		return g.object.(*v1alpha1.HAProxyCfg)
	}
	return nil
}

// templateIn is a template by its name, nil if there is none.
func (in *Input) templateIn(namespace, name string) *unstructured.Unstructured {
	if g := in.objects[identity{v1alpha1.KindTemplateConfig, namespace, name}]; g != nil {
		return g.object.(*unstructured.Unstructured)
	}
	return nil
}
