package cli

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

	"github.com/holdfast-project/holdfast/internal/cli/rawinput"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/convert"
	"github.com/holdfast-project/holdfast/internal/views/inventory"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// Input holds all objects that were read from files or from a cluster.
type Input struct {
	Budget rawinput.Budget
	// namespace, if set, is the default for objects that have none. Objects in other namespaces
	// are dropped.
	namespace string
	// lenient skips documents that are not Kubernetes objects instead of failing.
	lenient bool
	// Live is true if the input comes from a cluster. A missing object then does not exist,
	// whereas files may just omit it.
	Live    bool
	objects map[ObjectKey]*inputObject
	// sorted caches the sorted keys of objects. Keys are never removed, so the cache is valid
	// while the lengths match.
	sorted []ObjectKey
	// forbiddenKinds are the kinds that the user has no permission to list. forbiddenObjects are
	// the objects that the user has no permission to get.
	forbiddenKinds   map[string]bool
	forbiddenObjects map[ObjectKey]bool
	// replacedFiles are files of an ordinary output that was replaced while the cluster was read.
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
		Budget: rawinput.NewBudget(), Live: live, objects: map[ObjectKey]*inputObject{}, forbiddenKinds: map[string]bool{}, forbiddenObjects: map[ObjectKey]bool{},
		unsupportedKinds: map[string]int{}, partialKinds: map[string]bool{}, replacedFiles: map[ObjectKey]bool{},
	}
}

// add adds an object to the input. If the object is already present, the higher resourceVersion
// wins. Copies of the same version are merged. It returns an error if the copies conflict and
// cannot be ordered.
func (in *Input) add(id ObjectKey, entry *inputObject) error {
	before := in.objects[id]
	if before == nil || reflect.DeepEqual(before.object, entry.object) {
		in.objects[id] = entry
		return nil
	}
	order, err := resourceversion.CompareResourceVersion(before.object.GetResourceVersion(), entry.object.GetResourceVersion())
	if err == nil && order == 0 && before.object.GetUID() == entry.object.GetUID() {
		if whole := mergeCopies(before.raw, entry.raw); whole != nil {
			delete(in.objects, id)
			return in.decode(whole, ResourceOf(id.Kind), entry.source)
		}
	}
	if err != nil || order == 0 {
		return fmt.Errorf("%s in namespace %s appears twice with different content: in %s and in %s", id, id.Namespace, before.source, entry.source)
	}
	if order < 0 {
		in.objects[id] = entry
	}
	return nil
}

// mergeCopies merges two copies of the same object version, or returns nil if they conflict.
// Copies can differ because exports redact fields and kubectl omits managedFields.
func mergeCopies(a, b json.RawMessage) json.RawMessage {
	var left, right any
	if kjson.UnmarshalCaseSensitivePreserveInts(a, &left) != nil || kjson.UnmarshalCaseSensitivePreserveInts(b, &right) != nil {
		return nil
	}
	all, ok := mergeValues(left, right)
	if !ok {
		return nil
	}
	raw, _ := json.Marshal(all) // decoded JSON can always be encoded
	return raw
}

// mergeValues returns the union of two JSON values, and may modify a. ok is false if they disagree about a field.
func mergeValues(a, b any) (all any, ok bool) {
	left, leftIsObject := a.(map[string]any)
	right, rightIsObject := b.(map[string]any)
	switch {
	case a == nil:
		return b, true
	case b == nil:
		return a, true
	case !leftIsObject || !rightIsObject:
		return a, reflect.DeepEqual(a, b)
	}
	for name, value := range right {
		left[name], ok = mergeValues(left[name], value)
		if !ok {
			return nil, false
		}
	}
	return left, true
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

// isStripped reports whether essential content was removed from an object: the data of a Secret,
// the content of a CA bundle, or the status of an ordinary output.
func isStripped(object metav1.Object) bool {
	switch o := object.(type) {
	case *corev1.Secret:
		return isRedacted(o.Data)
	case *v1alpha1.HAProxyGeneralFile:
		return o.Spec.CAFile && o.Spec.Content == "" && !o.Spec.Empty
	case *v1alpha1.HAProxyCfg:
		return !convert.IsCheckpoint(o) && reflect.DeepEqual(o.Status, v1alpha1.HAProxyCfgStatus{})
	}
	return false
}

// isRedacted reports whether a backup tool has hidden the values of a Secret. An intact Secret has a file's path and its
// content, which differ. A redacted Secret has one of these forms:
//   - It has no values.
//   - It has several values that are all the same placeholder, such as "REDACTED".
//   - Its values are replaced with their lengths, such as "42 bytes long", as must-gather does.
func isRedacted(data map[string][]byte) bool {
	path := data[v1alpha1.SecretKeyPath]
	for _, value := range data {
		if !bytes.Equal(value, path) {
			return bytes.HasSuffix(path, []byte(" bytes long")) // the values differ, so only the last form is possible
		}
	}
	// The Secret is empty, or all its values are equal. Equality means nothing if there is only one value.
	return len(data) != 1
}

// absence returns a function that says why an object is not in the input. Only Missing is evidence of damage.
// The function's referencedBy is the checkpoint that needs the object, or nil if none does.
func (in *Input) absence(namespace string) inventory.AbsenceFunc {
	if in.Live {
		return in.absenceInCluster(namespace)
	}
	return in.absenceInFiles(namespace)
}

// absenceInCluster treats an object as Missing, unless the user may not read it or it was replaced during the read.
func (in *Input) absenceInCluster(namespace string) inventory.AbsenceFunc {
	return func(kind, name string, referencedBy *checkpoint.Meta) checkpoint.Presence {
		id := ObjectKey{kind, namespace, name}
		// The files of checkpoints were fetched individually if they could not be listed, so only forbiddenObjects counts for them.
		hiddenByForbiddenList := in.forbiddenKinds[kind] && (referencedBy == nil || !ResourceOf(kind).StoresFiles())
		switch {
		case hiddenByForbiddenList, in.forbiddenObjects[id]:
			return checkpoint.Forbidden
		case in.replacedFiles[id] && referencedBy == nil:
			return checkpoint.Pending
		}
		return checkpoint.Missing
	}
}

// absenceInFiles distinguishes an object that the cluster lacked (Missing) from one that the backup omits (NotInInput).
//
// A backup covers a kind if it has an unstripped object of that kind, and not just one page of a List. It is then assumed
// to have all of them. For example, a backup without Secrets says nothing about certificates, but a backup with two of a
// checkpoint's three Secrets shows that the third is missing.
//
// The first matching rule applies:
//  1. If the backup does not cover the kind, the object is NotInInput.
//  2. A Pod or an Event is Missing.
//  3. A stripped object is NotInInput. So is an object that is neither a Lease nor referenced by a checkpoint.
//  4. A Lease is Missing.
//  5. An object that a checkpoint references is Missing, or InconsistentInput if the output changed during the backup.
func (in *Input) absenceInFiles(namespace string) inventory.AbsenceFunc {
	coversKind := map[string]bool{}
	for _, id := range in.keysIn(namespace) {
		coversKind[id.Kind] = coversKind[id.Kind] || !isStripped(in.objects[id].object)
	}
	for kind := range in.partialKinds {
		coversKind[kind] = false
	}
	isInconsistent := in.isInconsistentSnapshot(namespace, coversKind)
	return func(kind, name string, referencedBy *checkpoint.Meta) checkpoint.Presence {
		wasStripped := in.objects[ObjectKey{kind, namespace, name}] != nil // inventoryOf skips stripped objects, so they count as absent
		isExpected := kind == inventory.KindLease || referencedBy != nil
		switch {
		case !coversKind[kind]:
			return checkpoint.NotInInput
		case kind == inventory.KindPod, kind == inventory.KindEvent:
			return checkpoint.Missing
		case wasStripped, !isExpected:
			return checkpoint.NotInInput
		case kind == inventory.KindLease:
			return checkpoint.Missing
		case isInconsistent:
			return checkpoint.InconsistentInput
		}
		return checkpoint.Missing
	}
}

// isInconsistentSnapshot reports whether the output changed while the input was being written, so
// that its objects are from different points in time. See absenceInFiles for coversKind.
func (in *Input) isInconsistentSnapshot(namespace string, coversKind map[string]bool) bool {
	for _, cfg := range ObjectsOf[*v1alpha1.HAProxyCfg](in, namespace) {
		if convert.IsCheckpoint(cfg) {
			continue
		}
		if in.isOutdated(cfg) || in.disagreesWithFiles(cfg, coversKind) {
			return true
		}
	}
	return false
}

// disagreesWithFiles reports whether an ordinary output references an absent file, or owns one that it does not reference.
func (in *Input) disagreesWithFiles(cfg *v1alpha1.HAProxyCfg, coversKind map[string]bool) bool {
	referenced := ReferencesOf(cfg)
	if referenced == nil {
		return false
	}
	isMissing := func(id ObjectKey) bool { return coversKind[id.Kind] && in.objects[id] == nil }
	isUnreferenced := func(id ObjectKey) bool {
		owner := metav1.GetControllerOf(in.objects[id].object)
		return owner != nil && owner.UID == cfg.UID && !slices.Contains(referenced, id)
	}
	return slices.ContainsFunc(referenced, isMissing) || slices.ContainsFunc(in.keysIn(cfg.Namespace), isUnreferenced)
}

// isOutdated reports whether the intent names a different output than the ordinary HAProxyCfg. The
// documented kubectl command reads Leases last, so the intent is the newer of the two. This
// detects a change to the configuration alone, which leaves the file references intact.
func (in *Input) isOutdated(cfg *v1alpha1.HAProxyCfg) bool {
	template, _ := convert.TemplateOf(cfg)
	entry := in.objects[ObjectKey{inventory.KindLease, cfg.Namespace, checkpoint.RetainedStateLeaseName(template)}]
	if entry == nil || cfg.Name != checkpoint.OrdinaryName(template) {
		return false
	}
	intent := convert.RetainedLease(entry.object.(*coordinationv1.Lease)).Intent.Intent
	return intent.HasPlan() && intent.Checksum != cfg.Spec.Checksum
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
	if entry := in.objects[ObjectKey{v1alpha1.KindCfg, namespace, name}]; entry != nil && convert.IsCheckpoint(entry.object.(*v1alpha1.HAProxyCfg)) {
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

// ReadRecords returns the verified records file of a checkpoint, or nil if the checkpoint is not packed.
// That file is part of the packed format (see package pack), and is unrelated to change records.
func (in *Input) ReadRecords(v *views.RetainedCheckpoint) ([]byte, error) {
	f := inventory.RecordsFile(v)
	if f == nil {
		return nil, nil
	}
	if f.Verdict != string(checkpoint.Verified) || f.Object == nil || f.Size == nil {
		return nil, fmt.Errorf("file %s is not verified: %s", f.Path, f.Reason)
	}
	id := ObjectKey{f.Object.Kind, v.Namespace, f.Object.Name}
	if in.objects[id] == nil {
		return nil, fmt.Errorf("reading file %s: %s", f.Path, in.MissingReason(id))
	}
	records, err := in.ReadFile(id, checkpoint.NewBudgetWithLimit(*f.Size))
	if err == nil && checkpoint.FileChecksum(records) != f.Checksum {
		err = inventory.ErrChanged
	}
	if err != nil {
		return nil, fmt.Errorf("reading file %s: %w", f.Path, err)
	}
	return records, nil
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
	return slices.MaxFunc(times, time.Time.Compare)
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
