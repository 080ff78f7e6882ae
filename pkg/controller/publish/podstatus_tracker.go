package publish

import (
	"encoding/json"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// podStatusTracker tracks the desired and the applied pod entries, the items of status.deployedToPods. It is
// guarded by Publisher.busy. Other goroutines queue their updates in the Publisher.
//
// See podstatus.go for an overview, and for the terms "resync" and "unread".
type podStatusTracker struct {
	// entries holds the newest entry of each pod. dirty holds the pods whose entry must be applied
	// to the ordinary output.
	entries map[string]v1alpha1.PodDeploymentStatus
	dirty   map[string]bool
	// pods maps pod names to UIDs, and is nil until the fleet is known. fleetChanged is true if it
	// has changed since the last resync.
	pods         map[string]string
	fleetChanged bool
	// output and files describe the ordinary output that this term last published.
	output publishedObject
	files  map[objectKey]publishedObject
	// budget is the number of bytes left for status.deployedToPods in the object that is closest
	// to the size limit.
	budget int
	// applied holds the entries that were applied or permanently rejected.
	applied map[appliedKey]appliedEntry
	// lastResync is when the entries were last compared with the stored objects.
	lastResync time.Time
	// resyncs counts the completed resyncs.
	resyncs int
}

type publishedObject struct {
	uid      types.UID
	checksum string
}

type appliedKey struct {
	pod    string
	object objectKey
}

// appliedEntry is the state of an object after an entry was applied to it.
type appliedEntry struct {
	uid     types.UID
	entry   v1alpha1.PodDeploymentStatus
	managed []metav1.ManagedFieldsEntry
	// rejected is true if the API server rejected the entry permanently.
	rejected bool
	// resync is the value of podStatusTracker.resyncs at the time of the apply.
	resync int
}

// setPublished records the objects and the entry budget of the output that was just published.
func (s *podStatusTracker) setPublished(e *encodedOutput, uid types.UID, files []desiredObject) {
	s.output = publishedObject{uid: uid, checksum: e.checksum}
	s.budget = e.podEntryBudget
	s.files = make(map[objectKey]publishedObject, len(files))
	for _, f := range files {
		s.files[f.key] = publishedObject{uid: f.stored.GetUID(), checksum: f.file.checksum}
	}
}

// unreadFiles returns placeholders for the published files of one kind, sorted by name.
func (s *podStatusTracker) unreadFiles(kind *kindClient) (files []*storedObject) {
	for key, file := range s.files {
		if key.kind == kind.name {
			files = append(files, &storedObject{
				Object:  &metav1.ObjectMeta{Name: key.name, UID: file.uid},
				kind:    kind,
				entries: new([]v1alpha1.PodDeploymentStatus),
			})
		}
	}

	slices.SortFunc(files, func(a, b *storedObject) int { return strings.Compare(a.GetName(), b.GetName()) })
	return files
}

// update merges newly reported entries and forgets the pods that are not in pods. A nil pods map
// means that the fleet is not known yet.
func (s *podStatusTracker) update(entries map[string]v1alpha1.PodDeploymentStatus, pods map[string]string) {
	for pod, entry := range entries {
		// Ignore a no-op deployment that changes only the mode, because a dirty entry causes a write.
		previous := s.entries[pod]
		withPreviousMode := entry
		withPreviousMode.Mode = previous.Mode
		if entry.Mode == v1alpha1.ModeNoop && reflect.DeepEqual(previous, withPreviousMode) {
			continue
		}

		s.entries[pod] = entry
		s.dirty[pod] = true
	}

	if pods == nil {
		return
	}
	if s.pods == nil || !maps.Equal(s.pods, pods) {
		s.pods = pods
		s.fleetChanged = true
	}

	maps.DeleteFunc(s.entries, func(_ string, entry v1alpha1.PodDeploymentStatus) bool { return isGone(entry, pods) })
	maps.DeleteFunc(s.dirty, func(pod string, _ bool) bool { _, known := s.entries[pod]; return !known })
	maps.DeleteFunc(s.applied, func(_ appliedKey, previous appliedEntry) bool { return isGone(previous.entry, pods) })
}

// pending reports whether there is work to do before the next periodic resync.
func (s *podStatusTracker) pending() bool { return s.fleetChanged || len(s.dirty) > 0 }

// untilResync returns the time until the next periodic resync.
func (s *podStatusTracker) untilResync(now time.Time) time.Duration {
	if len(s.entries) == 0 {
		return verifyInterval
	}
	return max(0, verifyInterval-now.Sub(s.lastResync))
}

// pruneApplied forgets the entries that were applied to objects other than targets.
func (s *podStatusTracker) pruneApplied(targets []*storedObject) {
	current := sets.New[objectKey]()
	for _, target := range targets {
		current.Insert(target.key())
	}
	maps.DeleteFunc(s.applied, func(key appliedKey, _ appliedEntry) bool { return !current.Has(key.object) })
}

// mergedInto returns a copy of stored that has the newest entries of the given pods.
func (s *podStatusTracker) mergedInto(stored []v1alpha1.PodDeploymentStatus, pods []string) []v1alpha1.PodDeploymentStatus {
	merged := slices.Clone(stored)
	for _, pod := range pods {
		if i := slices.IndexFunc(merged, func(e v1alpha1.PodDeploymentStatus) bool { return e.PodName == pod }); i >= 0 {
			merged[i] = s.entries[pod]
		} else {
			merged = append(merged, s.entries[pod])
		}
	}
	return merged
}

// entryToApply returns the pod's entry for target, and whether it must be applied. A new or changed entry must be. An
// unchanged one is applied again, unless the API server has rejected it, in these cases:
//
//   - target is the ordinary output, and the pod has reported again.
//   - target was read, and no longer shows exactly what was applied.
//   - target is unread, and has not been sent the entry during this resync.
//
// A file gets entries only for pods that run the output with outputChecksum. These entries omit the fields that a
// reload changes, so an unchanged file needs no write.
func (s *podStatusTracker) entryToApply(
	target *storedObject, pod, outputChecksum string, resync bool,
) (entry v1alpha1.PodDeploymentStatus, wanted bool) {
	entry = s.entries[pod]
	key := target.key()
	reportedAgain := key.kind == v1alpha1.KindCfg && s.dirty[pod]
	if key.kind != v1alpha1.KindCfg {
		file := s.files[key]
		isPublishedFile := file.uid == target.GetUID()
		podRunsOutput := entry.Checksum == outputChecksum && entry.LastError == ""
		if !isPublishedFile || !podRunsOutput {
			return entry, false
		}

		entry = v1alpha1.PodDeploymentStatus{PodName: pod, PodUID: entry.PodUID, Checksum: file.checksum}
	}

	previous, known := s.applied[appliedKey{pod: pod, object: key}]
	if !known || !reflect.DeepEqual(previous.entry, entry) {
		return entry, true
	}
	if target.isUnread() {
		firstInResync := resync && previous.resync != s.resyncs
		return entry, !previous.rejected && (reportedAgain || firstInResync)
	}
	return entry, !previous.rejected && (reportedAgain || !previous.presentIn(target))
}

// presentIn reports whether target is the same object, and still has the entry and its managed fields unchanged.
func (a appliedEntry) presentIn(target *storedObject) bool {
	if target.GetUID() != a.uid || !reflect.DeepEqual(managedBy(target, managerOf(a.entry.PodName)), a.managed) {
		return false
	}
	return slices.ContainsFunc(*target.entries, func(e v1alpha1.PodDeploymentStatus) bool { return reflect.DeepEqual(e, a.entry) })
}

// visiblePods returns the sorted names of the pods whose entries fit into the budget. The pods
// that sort last are omitted, because an object at the size limit would reject every update,
// including a change of its pointers.
func (s *podStatusTracker) visiblePods() []string {
	pods := slices.Sorted(maps.Keys(s.entries))
	used := 0
	for i, pod := range pods {
		if used += entryBytes(s.entries[pod]); used > s.budget {
			return pods[:i]
		}
	}
	return pods
}

// removalFilter returns a predicate that matches the entries to remove: those of deleted pods and
// those that do not fit into the budget.
func (s *podStatusTracker) removalFilter() func(v1alpha1.PodDeploymentStatus) bool {
	shown := s.visiblePods()
	return func(entry v1alpha1.PodDeploymentStatus) bool {
		_, known := s.entries[entry.PodName]
		_, fits := slices.BinarySearch(shown, entry.PodName)
		hidden := known && !fits
		return hidden || isGone(entry, s.pods)
	}
}

// isGone reports whether the entry's pod is absent from pods. UIDs are compared only if both are
// set.
func isGone(entry v1alpha1.PodDeploymentStatus, pods map[string]string) bool {
	uid, ok := pods[entry.PodName]
	recreated := uid != "" && entry.PodUID != "" && uid != entry.PodUID
	return !ok || recreated
}

func managedBy(object metav1.Object, manager string) []metav1.ManagedFieldsEntry {
	return slices.DeleteFunc(slices.Clone(object.GetManagedFields()), func(e metav1.ManagedFieldsEntry) bool {
		return e.Manager != manager
	})
}

const (
	// maxErrorBytes limits the error in an entry. HAProxy's messages can be long, and one object
	// stores the errors of all pods.
	maxErrorBytes = 256
	// managedFieldBytes is the fixed size of a managedFields entry, excluding the names of the
	// manager, the pod and the fields. It was measured and rounded up.
	managedFieldBytes = 260
)

// entryBytes returns the stored size of an entry including its managed fields, which repeat each
// field name.
func entryBytes(entry v1alpha1.PodDeploymentStatus) int {
	raw, _ := json.Marshal(entry) // Strings, lists and numbers always encode.
	fields := map[string]json.RawMessage{}
	_ = json.Unmarshal(raw, &fields) // raw is valid JSON.
	size := len(raw) + managedFieldBytes + len(managerOf(entry.PodName)) + len(entry.PodName)
	for field := range fields {
		size += len(field) + len(`"f:":{},`)
	}
	return size
}
