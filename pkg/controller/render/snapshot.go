package render

import (
	"cmp"
	"maps"
	"reflect"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/util/sets"
)

// Kind is everything that is known of one watched resource. The objects are
// only read.
type Kind struct {
	Objects []*unstructured.Unstructured
	// LeftOut are objects that exist, but are held back without an accepted revision.
	LeftOut []*unstructured.Unstructured
}

// Snapshot is the whole input of a render, by the names that the template gives
// its watched resources.
type Snapshot map[string]Kind

// DocumentResource has the fetched documents. No template can declare it.
const DocumentResource = "httpResources/"

// NewDocument makes an input of a document's text.
func NewDocument(name, text string) *unstructured.Unstructured {
	o := &unstructured.Unstructured{Object: map[string]any{"kind": KindDocument, "stringData": map[string]any{"text": text}}}
	o.SetName(name)
	return o
}

// Documents are the texts of fetched documents, by name.
func (s Snapshot) Documents() map[string]string {
	texts := map[string]string{}
	for _, o := range s[DocumentResource].Objects {
		texts[o.GetName()], _, _ = unstructured.NestedString(o.Object, "stringData", "text")
	}
	return texts
}

// ObjectKey names an object of a snapshot. An object that a template watches under
// two names has two keys.
type ObjectKey struct {
	// Resource is the name that watchedResources gives the kind.
	Resource, Namespace, Name string
}

func (k ObjectKey) compare(other ObjectKey) int {
	return cmp.Or(strings.Compare(k.Resource, other.Resource), strings.Compare(k.Namespace, other.Namespace), strings.Compare(k.Name, other.Name))
}

// Change is an object that differs between two snapshots.
type Change struct {
	Key ObjectKey
	// Old is nil for an object that is new, and New for one that was deleted.
	Old, New *unstructured.Unstructured
}

// Diff lists what became of an older snapshot, in order of the keys. Kinds that s
// does not watch are left out: their objects were not deleted.
func (s Snapshot) Diff(older Snapshot) []Change {
	var out []Change
	for resource, kind := range s {
		// Watches replace an object that changed, so most need no look inside.
		was, is := sets.New(older[resource].Objects...), sets.New(kind.Objects...)
		before := map[ObjectKey]*unstructured.Unstructured{}
		for o := range was.Difference(is) {
			before[keyIn(resource, o)] = o
		}
		for o := range is.Difference(was) {
			key := keyIn(resource, o)
			if old := before[key]; !SameRevision(old, o) {
				out = append(out, Change{Key: key, Old: old, New: o})
			}
			delete(before, key)
		}
		for key, old := range before {
			out = append(out, Change{Key: key, Old: old})
		}
	}
	slices.SortFunc(out, func(a, b Change) int { return a.Key.compare(b.Key) })
	return out
}

// With is the snapshot with other revisions of some objects, which are added if they
// are missing. Those without a revision are left out. Kinds that s does not watch
// stay unknown. Neither snapshot is changed, and they share all other objects.
func (s Snapshot) With(revisions map[ObjectKey]*unstructured.Unstructured) Snapshot {
	out := maps.Clone(s)
	touched := sets.New[string]() // none in most attempts
	for key := range revisions {
		touched.Insert(key.Resource)
	}
	for resource := range touched {
		kind, watched := s[resource]
		if !watched {
			continue
		}
		objects := make([]*unstructured.Unstructured, 0, len(kind.Objects))
		leftOut := slices.Clone(kind.LeftOut)
		for _, o := range kind.Objects {
			if revision, other := revisions[keyIn(resource, o)]; !other {
				objects = append(objects, o)
			} else if revision == nil {
				leftOut = append(leftOut, o)
			}
		}
		kind.Objects, kind.LeftOut = objects, leftOut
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

func keyIn(resource string, o *unstructured.Unstructured) ObjectKey {
	return ObjectKey{Resource: resource, Namespace: o.GetNamespace(), Name: o.GetName()}
}

// SameRevision tells an object that was only listed again from one that changed. Its
// version does not: after a restore of the store one version may mean two contents.
func SameRevision(a, b *unstructured.Unstructured) bool {
	return a == b || a != nil && b != nil && reflect.DeepEqual(a.Object, b.Object)
}
