package render

import (
	"cmp"
	"maps"
	"reflect"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/util/sliceutil"
)

// Kind holds the objects of one watched resource. They are shared with the informer cache and must
// not be modified.
type Kind struct {
	Objects []*unstructured.Unstructured
	// Waiting and Held are the newest revisions that are not rendered, whether or not Objects has an earlier one. A
	// held revision has failed, and a waiting one has no verdict yet. Both reserve hosts and close protected paths.
	Waiting, Held []*unstructured.Unstructured
}

// omitted returns the waiting and held objects of which no revision is rendered.
func (k Kind) omitted() []*unstructured.Unstructured {
	left := slices.Concat(k.Waiting, k.Held)
	if len(left) == 0 {
		return nil
	}
	rendered := sets.New[ObjectKey]()
	for _, o := range k.Objects {
		rendered.Insert(KeyOf("", o))
	}
	return slices.DeleteFunc(left, func(o *unstructured.Unstructured) bool { return rendered.Has(KeyOf("", o)) })
}

// equal reports whether both have the same objects in the same order. It compares pointers.
func (k Kind) equal(other Kind) bool {
	return slices.Equal(k.Objects, other.Objects) && slices.Equal(k.Waiting, other.Waiting) && slices.Equal(k.Held, other.Held)
}

// Snapshot is the complete input of a render, keyed by the names in watchedResources.
type Snapshot map[string]Kind

// DocumentResource is the Snapshot key of the fetched documents. It cannot collide with a name in
// watchedResources.
const DocumentResource = "httpResources/"

// CRDSuffix follows the name of a watched resource of the Gateway API, in the Snapshot key of an object that has the name
// and the UID of its CRD. That object is missing while the cluster does not serve an optional kind.
const CRDSuffix = "/crd"

// NewDocument wraps the text of an httpResource in an object, so that it can be part of a
// Snapshot.
func NewDocument(name, text string) *unstructured.Unstructured {
	o := &unstructured.Unstructured{Object: map[string]any{"kind": KindDocument, "stringData": map[string]any{"text": text}}}
	o.SetName(name)
	return o
}

// MarkCritical marks a document as one that no render may omit.
func MarkCritical(document *unstructured.Unstructured) { document.Object["critical"] = true }

// IsCritical reports whether an input is a document that no render may omit.
func IsCritical(o *unstructured.Unstructured) bool {
	return o.GetKind() == KindDocument && o.Object["critical"] == true
}

// Documents returns the texts of the fetched documents, keyed by name.
func (s Snapshot) Documents() map[string]string {
	texts := map[string]string{}
	for _, o := range s[DocumentResource].Objects {
		texts[o.GetName()], _, _ = unstructured.NestedString(o.Object, "stringData", "text")
	}
	return texts
}

// ObjectKey identifies an object in a Snapshot. An object that matches two entries of
// watchedResources has two keys.
type ObjectKey struct {
	// Resource is the key in watchedResources.
	Resource, Namespace, Name string
}

// String returns the name of the input as conditions and events show it.
func (k ObjectKey) String() string {
	switch {
	case k.Resource == DocumentResource:
		return KindDocument + " " + k.Name
	case k.Namespace == "":
		return k.Resource + " " + k.Name
	}
	return k.Resource + " " + k.Namespace + "/" + k.Name
}

// Compare orders keys by resource, namespace and name.
func (k ObjectKey) Compare(other ObjectKey) int {
	return cmp.Or(strings.Compare(k.Resource, other.Resource), strings.Compare(k.Namespace, other.Namespace),
		strings.Compare(k.Name, other.Name))
}

// ObjectChange is an object that differs between two snapshots.
type ObjectChange struct {
	Key ObjectKey
	// Old is nil if the object was created. New is nil if it was deleted.
	Old, New *unstructured.Unstructured
	// IsOldLost means that the object was in use and has been edited, but that Old is nil because only its hash was stored.
	IsOldLost bool
}

// Diff returns the changes from older to s, sorted by key. Resources that s no longer watches are
// skipped, because their objects were not deleted.
func (s Snapshot) Diff(older Snapshot) []ObjectChange {
	var out []ObjectChange
	for resource, kind := range s {
		// An informer replaces an object when it changes, so equal pointers need no deep
		// comparison.
		removed, added := sliceutil.Diff(older[resource].Objects, kind.Objects)
		before := map[ObjectKey]*unstructured.Unstructured{}
		for _, o := range removed {
			before[KeyOf(resource, o)] = o
		}

		for _, o := range added {
			key := KeyOf(resource, o)
			if old := before[key]; !SameRevision(old, o) {
				out = append(out, ObjectChange{Key: key, Old: old, New: o})
			}

			delete(before, key)
		}

		for key, old := range before {
			out = append(out, ObjectChange{Key: key, Old: old})
		}
	}

	slices.SortFunc(out, func(a, b ObjectChange) int { return a.Key.Compare(b.Key) })
	return out
}

// With returns a copy of s that renders the given revisions instead of its own. For each key:
//
//   - The object that s has moves from Objects to Held, unless it is the given revision.
//   - The given revision is added to Objects. If it is nil, the object is not rendered at all.
//
// Keys of resources that s does not watch are ignored. s is not modified and shares all other objects with the copy.
func (s Snapshot) With(revisions map[ObjectKey]*unstructured.Unstructured) Snapshot {
	out := maps.Clone(s)
	touched := sets.New[string]() // usually empty
	for key := range revisions {
		touched.Insert(key.Resource)
	}

	for resource := range touched {
		kind, watched := s[resource]
		if !watched {
			continue
		}

		objects := make([]*unstructured.Unstructured, 0, len(kind.Objects))
		held := slices.Clone(kind.Held)
		for _, o := range kind.Objects {
			if revision, isReplaced := revisions[KeyOf(resource, o)]; !isReplaced {
				objects = append(objects, o)
			} else if revision != o {
				held = append(held, o)
			}
		}

		kind.Objects = objects
		kind.Held = held
		out[resource] = kind
	}

	for key, o := range revisions {
		if kind, watched := out[key.Resource]; watched && o != nil {
			kind.Objects = append(kind.Objects, o)
			out[key.Resource] = kind
		}
	}
	return out
}

// Unmerged returns the revisions that can close paths although they are not rendered: the held ones, and the waiting
// objects of which no revision is rendered.
func (s Snapshot) Unmerged() map[ObjectKey]*unstructured.Unstructured {
	revisions := map[ObjectKey]*unstructured.Unstructured{}
	for resource, kind := range s {
		for _, o := range slices.Concat(kind.Held, kind.omitted()) {
			revisions[KeyOf(resource, o)] = o
		}
	}
	return revisions
}

// KeyOf returns the key of an object of the named watched resource.
func KeyOf(resource string, o *unstructured.Unstructured) ObjectKey {
	return ObjectKey{Resource: resource, Namespace: o.GetNamespace(), Name: o.GetName()}
}

// Content returns the fields of an object, except those that change without an edit: the resourceVersion, the last
// writer and the status of an Ingress, a route or a Gateway. The result shares memory with o.
func Content(o *unstructured.Unstructured) map[string]any {
	content := maps.Clone(o.Object)
	if metadata, ok := content["metadata"].(map[string]any); ok {
		metadata = maps.Clone(metadata)
		delete(metadata, "resourceVersion")
		delete(metadata, "fieldManager")
		content["metadata"] = metadata
	}
	if TraitsOf(o).IgnoresStatus {
		delete(content, "status")
	}
	return content
}

// SameRevision reports whether two objects have equal content. Either may be nil. Comparing
// resourceVersions is not enough: after an etcd restore, one resourceVersion can refer to two
// different contents.
func SameRevision(a, b *unstructured.Unstructured) bool {
	if a == b {
		return true
	}
	return a != nil && b != nil && reflect.DeepEqual(a.Object, b.Object)
}
