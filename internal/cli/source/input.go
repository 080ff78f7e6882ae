package source

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"sort"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/cli/manifests"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/convert"
	"github.com/holdfast-project/holdfast/internal/util/timeutil"
	"github.com/holdfast-project/holdfast/internal/views/inventory"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// Input holds all objects that were read from files or from a cluster.
type Input struct {
	Budget manifests.Budget
	// namespace, if set, is the default for objects that have none. Objects in other namespaces
	// are dropped.
	namespace string
	// Live is true if the input comes from a cluster. A missing object then does not exist,
	// whereas files may just omit it.
	Live    bool
	objects map[ObjectKey]*inputObject
	// sorted caches the sorted keys of objects. It is valid while the lengths match, so removing a key must reset it.
	sorted []ObjectKey
	// outOfFocus are the checkpoints that exist, but were removed from objects. See Cluster.FocusOn.
	outOfFocus sets.Set[ObjectKey]
	// forbiddenKinds are the kinds that the user has no permission to list. forbiddenObjects are
	// the objects that the user has no permission to get.
	forbiddenKinds   map[string]bool
	forbiddenObjects map[ObjectKey]bool
	// replacedFiles are the deltas, and the files of ordinary outputs, that were replaced while the cluster was read.
	replacedFiles map[ObjectKey]bool
	// Ignored counts the objects that are irrelevant to verification. unsupportedKinds counts
	// those in the HAPTIC API group, by apiVersion and kind.
	Ignored          int
	unsupportedKinds map[string]int
	// partialKinds are the kinds for which the input has only one page of a List.
	partialKinds map[string]bool
	// withoutUID counts the objects in the HAPTIC API group that were skipped because they have no
	// UID.
	withoutUID int
	Exports    []*exportedFiles
	Records    []*views.ChangeRecord
	// now is the API server's time. It is zero for files. See TimeOf.
	now time.Time
}

// ObjectKey identifies an object in an Input.
type ObjectKey struct{ Kind, Namespace, Name string }

func (id ObjectKey) String() string { return id.Kind + "/" + id.Name }

// inputObject is a decoded object with its raw JSON and the source that it was read from.
type inputObject struct {
	object metav1.Object
	raw    json.RawMessage
	source string
}

// NewInput returns an empty input. See Input.Live for the argument.
func NewInput(live bool) *Input {
	return &Input{
		Budget:           manifests.NewBudget(),
		Live:             live,
		objects:          map[ObjectKey]*inputObject{},
		outOfFocus:       sets.New[ObjectKey](),
		forbiddenKinds:   map[string]bool{},
		forbiddenObjects: map[ObjectKey]bool{},
		replacedFiles:    map[ObjectKey]bool{},
		unsupportedKinds: map[string]int{},
		partialKinds:     map[string]bool{},
	}
}

// sortedKeys returns the keys of all objects, sorted by namespace, kind and name.
func (in *Input) sortedKeys() []ObjectKey {
	if len(in.sorted) != len(in.objects) {
		in.sorted = slices.SortedFunc(maps.Keys(in.objects), func(a, b ObjectKey) int {
			return cmp.Or(cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Name, b.Name))
		})
	}
	return in.sorted
}

// keysIn returns the keys of the objects in one namespace, sorted by kind and name.
func (in *Input) keysIn(namespace string) []ObjectKey {
	all := in.sortedKeys()
	start := sort.Search(len(all), func(i int) bool { return all[i].Namespace >= namespace })
	end := sort.Search(len(all), func(i int) bool { return all[i].Namespace > namespace })
	return all[start:end]
}

// ObjectsOf returns the objects of type T in a namespace, sorted by name. An empty namespace means
// all namespaces.
func ObjectsOf[T metav1.Object](in *Input, namespace string) []T {
	ids := in.sortedKeys()
	if namespace != "" {
		ids = in.keysIn(namespace)
	}

	var found []T
	for _, id := range ids {
		if o, ok := in.objects[id].object.(T); ok {
			found = append(found, o)
		}
	}
	return found
}

// ReferencesOf returns the keys of the objects that store an output's files, or nil if its status
// has no references.
func ReferencesOf(cfg *v1alpha1.HAProxyCfg) []ObjectKey {
	references := convert.Checkpoint(cfg).References
	if references == nil {
		return nil
	}
	found := make([]ObjectKey, len(references.Lists))
	for i, ref := range references.Lists {
		found[i] = ObjectKey{ref.Kind, cfg.Namespace, ref.Name}
	}
	return found
}

// CheckpointIn returns the named checkpoint, or nil if it is not in the input.
func (in *Input) CheckpointIn(namespace, name string) *v1alpha1.HAProxyCfg {
	entry := in.objects[ObjectKey{v1alpha1.KindCfg, namespace, name}]
	if entry != nil && convert.IsCheckpoint(entry.object.(*v1alpha1.HAProxyCfg)) {
		return entry.object.(*v1alpha1.HAProxyCfg)
	}
	return nil
}

// TemplateIn returns the named template, or nil if it is not in the input.
func (in *Input) TemplateIn(namespace, name string) *unstructured.Unstructured {
	if entry := in.objects[ObjectKey{v1alpha1.KindTemplateConfig, namespace, name}]; entry != nil {
		return entry.object.(*unstructured.Unstructured)
	}
	return nil
}

// Raw returns the JSON of an object, or nil if it is not in the input.
func (in *Input) Raw(id ObjectKey) json.RawMessage {
	if entry := in.objects[id]; entry != nil {
		return entry.raw
	}
	return nil
}

// ReadFile decodes the file that an object stores. The object must be in the input.
func (in *Input) ReadFile(id ObjectKey, budget *checkpoint.Budget) ([]byte, error) {
	_, stored := inventory.Child(in.objects[id].object)
	return checkpoint.DecodeContent(stored.Text, stored.Compressed, budget)
}

// ReadVerified returns the content of a file in a complete view, if it still has the checksum that was verified.
func (in *Input) ReadVerified(v *views.RetainedCheckpoint, path string, budget *checkpoint.Budget) ([]byte, error) {
	i := slices.IndexFunc(v.Status.StoredFiles, func(f views.ArtifactStatus) bool { return f.Path == path })
	if i < 0 {
		return nil, fmt.Errorf("the checkpoint has no file %s", path)
	}

	f := &v.Status.StoredFiles[i]
	if f.Verdict != views.FileVerified || f.Object == nil {
		return nil, fmt.Errorf("file %s is not verified: %s", f.Path, f.Reason)
	}

	id := ObjectKey{f.Object.Kind, v.Namespace, f.Object.Name}
	if in.objects[id] == nil {
		return nil, fmt.Errorf("reading file %s: %s", f.Path, in.MissingReason(id))
	}

	content, err := in.ReadFile(id, budget)
	if err == nil && checkpoint.FileChecksum(content) != f.Checksum {
		err = inventory.ErrChanged
	}
	if err != nil {
		return nil, fmt.Errorf("reading file %s: %w", f.Path, err)
	}
	return content, nil
}

// TimeOf returns the time as of which a namespace is judged. For files, that is the newest timestamp in
// that namespace, because a backup tool can take minutes to get from one namespace to the next.
func (in *Input) TimeOf(namespace string) time.Time {
	if in.Live {
		return in.now
	}

	times := []time.Time{{}}
	for _, x := range in.Exports {
		if x.key.Namespace == namespace {
			times = append(times, x.ObservedAt)
		}
	}

	for _, id := range in.keysIn(namespace) {
		times = append(times, timestampsOf(in.objects[id].object)...)
	}
	return timeutil.Latest(times...)
}

// timestampsOf returns the times at which an object was written. It omits deletionTimestamp, which can
// be in the future.
func timestampsOf(object metav1.Object) []time.Time {
	times := []time.Time{object.GetCreationTimestamp().Time}
	for _, entry := range object.GetManagedFields() {
		if entry.Time != nil {
			times = append(times, entry.Time.Time)
		}
	}

	switch o := object.(type) {
	case *coordinationv1.Lease:
		times = append(times, convert.RenewedAt(o))
	case *corev1.Event:
		times = append(times, o.LastTimestamp.Time)
	}
	return times
}
