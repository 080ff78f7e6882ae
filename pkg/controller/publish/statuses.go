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

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// statuses knows the per-pod entries. All of it belongs to the holder of
// Publisher.busy; what other goroutines hand over waits in the Publisher.
type statuses struct {
	// entries are the newest of each living pod, and due the pods whose own must
	// be applied to the output.
	entries map[string]v1alpha1.PodDeploymentStatus
	due     map[string]bool
	// living is the fleet, nil until it is known. fleetChanged says that it changed since
	// the last drift round.
	living       map[string]string
	fleetChanged bool
	// files are those of the ordinary output as this term published it.
	files map[objectKey]publishedFile
	// room is how many bytes of entries the fullest of these objects takes.
	room int
	// applied are the entries that objects are known to carry, or to refuse.
	applied map[appliedKey]applied
	// compared is when they were last compared with live objects.
	compared time.Time
}

type publishedFile struct {
	uid      types.UID
	checksum string
}

type appliedKey struct {
	pod    string
	object objectKey
}

// applied is what an object showed after an entry was applied.
type applied struct {
	uid     types.UID
	entry   v1alpha1.PodDeploymentStatus
	managed []metav1.ManagedFieldsEntry
	// refused says that the API server will never take the entry.
	refused bool
}

// published takes the files of the output that was just published.
func (s *statuses) published(e *encoded, files []wantedObject) {
	s.room, s.files = e.entryRoom, make(map[objectKey]publishedFile, len(files))
	for _, f := range files {
		s.files[f.key] = publishedFile{uid: f.stored.GetUID(), checksum: f.file.checksum}
	}
}

// take adds what was handed over since, and forgets the pods that are gone.
func (s *statuses) take(entries map[string]v1alpha1.PodDeploymentStatus, living map[string]string) {
	for pod, entry := range entries {
		// A deployment that found nothing to do says nothing new of the pod.
		was, same := s.entries[pod], entry
		if same.Mode, same.Reasons = was.Mode, was.Reasons; entry.Mode == v1alpha1.ModeNoop && reflect.DeepEqual(was, same) {
			continue
		}
		s.entries[pod], s.due[pod] = entry, true
	}
	if living == nil {
		return
	}
	if s.living == nil || !maps.Equal(s.living, living) {
		s.living, s.fleetChanged = living, true
	}
	maps.DeleteFunc(s.entries, func(_ string, entry v1alpha1.PodDeploymentStatus) bool { return isGone(entry, living) })
	maps.DeleteFunc(s.due, func(pod string, _ bool) bool { _, known := s.entries[pod]; return !known })
	maps.DeleteFunc(s.applied, func(_ appliedKey, was applied) bool { return isGone(was.entry, living) })
}

// pending says that something waits which is no drift round.
func (s *statuses) pending() bool { return s.fleetChanged || len(s.due) > 0 }

// untilRound is the time until the next drift round.
func (s *statuses) untilRound(now time.Time) time.Duration {
	if len(s.entries) == 0 {
		return verifyInterval
	}
	return max(0, verifyInterval-now.Sub(s.compared))
}

// forget drops what was applied to objects that are no more.
func (s *statuses) forget(carriers []*child) {
	current := map[objectKey]bool{}
	for _, on := range carriers {
		current[on.key()] = true
	}
	maps.DeleteFunc(s.applied, func(key appliedKey, _ applied) bool { return !current[key.object] })
}

// missing is a pod's entry for an object, if it must be applied: on the output
// when the pod reported anything, and anywhere when the object does not show exactly
// what was applied last. A file has entries of the pods that run its output. Those
// carry nothing that a reload changes, so that they stay while the file does.
func (s *statuses) missing(on *child, pod, running string) (entry v1alpha1.PodDeploymentStatus, wanted bool) {
	entry, key := s.entries[pod], on.key()
	due := key.kind == v1alpha1.KindCfg && s.due[pod]
	if key.kind != v1alpha1.KindCfg {
		file := s.files[key]
		if file.uid != on.GetUID() || entry.Checksum != running || entry.LastError != "" {
			return entry, false
		}
		entry = v1alpha1.PodDeploymentStatus{PodName: pod, PodUID: entry.PodUID, Checksum: file.checksum}
	}
	was, known := s.applied[appliedKey{pod: pod, object: key}]
	if !known || !reflect.DeepEqual(was.entry, entry) {
		return entry, true
	}
	return entry, !was.refused && (due || !was.shownBy(on))
}

func (a applied) shownBy(on *child) bool {
	if on.GetUID() != a.uid || !reflect.DeepEqual(managedBy(on, managerOf(a.entry.PodName)), a.managed) {
		return false
	}
	return slices.ContainsFunc(*on.entries, func(e v1alpha1.PodDeploymentStatus) bool { return reflect.DeepEqual(e, a.entry) })
}

// shown are the pods whose entries fit into the objects that carry them, in
// order. An object that is full cannot be changed at all any more, by its
// pointers neither, so the last pods by name are left out instead.
func (s *statuses) shown() []string {
	pods := slices.Sorted(maps.Keys(s.entries))
	used := 0
	for i, pod := range pods {
		if used += entryBytes(s.entries[pod]); used > s.room {
			return pods[:i]
		}
	}
	return pods
}

// unwanted tells entries that must go: those of gone pods, and of living pods
// that there is no room for.
func (s *statuses) unwanted() func(v1alpha1.PodDeploymentStatus) bool {
	shown := s.shown()
	return func(entry v1alpha1.PodDeploymentStatus) bool {
		_, known := s.entries[entry.PodName]
		_, fits := slices.BinarySearch(shown, entry.PodName)
		return isGone(entry, s.living) || known && !fits
	}
}

// isGone matches by name, and by UID where both sides have one.
func isGone(entry v1alpha1.PodDeploymentStatus, living map[string]string) bool {
	uid, ok := living[entry.PodName]
	return !ok || uid != "" && entry.PodUID != "" && uid != entry.PodUID
}

func managedBy(object metav1.Object, manager string) []metav1.ManagedFieldsEntry {
	return slices.DeleteFunc(slices.Clone(object.GetManagedFields()), func(e metav1.ManagedFieldsEntry) bool { return e.Manager != manager })
}

const (
	// maxErrorBytes bounds the error in an entry. HAProxy's own messages can be
	// long, and every pod's is stored on one object.
	maxErrorBytes = 256
	// maxReasons and maxReasonBytes bound the reasons; the first is the schema's.
	maxReasons     = 8
	maxReasonBytes = 64
	// managedFieldBytes is what the API server stores for a field manager beyond
	// its name and the names of the pod and its fields, measured and rounded up.
	managedFieldBytes = 260
)

// bounded cuts an entry to what one pod may take of an object.
func bounded(entry v1alpha1.PodDeploymentStatus) v1alpha1.PodDeploymentStatus {
	entry.LastError = cut(entry.LastError, maxErrorBytes)
	var reasons []string
	for _, reason := range entry.Reasons[:min(len(entry.Reasons), maxReasons)] {
		reasons = append(reasons, cut(reason, maxReasonBytes))
	}
	entry.Reasons = reasons
	return entry
}

// cut shortens at a character's border.
func cut(text string, limit int) string {
	return strings.ToValidUTF8(text[:min(len(text), limit)], "")
}

// entryBytes is what an entry takes of an object, with the managed fields that
// the API server keeps for it: each field's name once more.
func entryBytes(entry v1alpha1.PodDeploymentStatus) int {
	raw, _ := json.Marshal(entry) // strings, lists and numbers always encode
	fields := map[string]json.RawMessage{}
	_ = json.Unmarshal(raw, &fields) // it was just written
	size := len(raw) + managedFieldBytes + len(managerOf(entry.PodName)) + len(entry.PodName)
	for field := range fields {
		size += len(field) + len(`"f:":{},`)
	}
	return size
}
