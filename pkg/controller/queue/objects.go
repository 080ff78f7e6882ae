package queue

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"maps"
	"reflect"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/internal/util/textutil"
	"github.com/holdfast-project/holdfast/pkg/controller/build"
)

// ContentHash identifies the content of a revision, which includes its UID. o may be a stub (see NewStub), or nil for a deletion.
func ContentHash(o *Object) string {
	switch {
	case o == nil:
		return "deleted"
	case IsStub(o):
		return string(o.Object[stubField].(stubHash))
	}
	_, hash := EncodeContent(o)
	return hash
}

// EncodeContent returns the JSON of an object's render.Content, and its ContentHash. o must not be a stub.
func EncodeContent(o *Object) (content []byte, hash string) {
	content, _ = json.Marshal(render.Content(o)) // the content was decoded from JSON
	sum := sha256.Sum256(append(content, '\n'))  // stored hashes include the newline
	return content, hex.EncodeToString(sum[:16])
}

// SameContent reports whether two revisions have the same ContentHash. It does not encode equal objects.
func SameContent(a, b *Object) bool {
	areEqual := a != nil && b != nil && equalJSON(render.Content(a), render.Content(b))
	return areEqual || ContentHash(a) == ContentHash(b)
}

// Hashes has the ContentHash of each revision that has replaced a stub, so that a new leader computes it only once.
type Hashes map[*Object]string

// ContentHash is like the function of that name. h may be nil.
func (h Hashes) ContentHash(o *Object) string {
	if hash, known := h[o]; known {
		return hash
	}
	return ContentHash(o)
}

// SameContent is like the function of that name. h may be nil.
func (h Hashes) SameContent(stored, o *Object) bool {
	if hash, known := h[o]; known {
		return hash == ContentHash(stored)
	}
	return SameContent(stored, o)
}

// equalJSON compares decoded JSON. It avoids reflection on maps, which costs as much as encoding them.
func equalJSON(a, b any) bool {
	switch a := a.(type) {
	case map[string]any:
		b, ok := b.(map[string]any)
		return ok && maps.EqualFunc(a, b, equalJSON)
	case []any:
		b, ok := b.([]any)
		return ok && slices.EqualFunc(a, b, equalJSON)
	}
	return reflect.DeepEqual(a, b)
}

// stubField holds the stubHash of a stub. No decoded object can have a value of that type.
const stubField = "hash"

type stubHash string

// NewStub returns a stand-in for a revision of which only the ContentHash is known. Stubs are never rendered.
func NewStub(key Key, kind string, uid types.UID, hash string) *Object {
	o := &Object{Object: map[string]any{"kind": kind, stubField: stubHash(hash)}}
	o.SetNamespace(key.Namespace)
	o.SetName(key.Name)
	o.SetUID(uid)
	return o
}

// IsStub reports whether o, which may be nil, is a result of NewStub.
func IsStub(o *Object) bool {
	if o == nil {
		return false
	}
	_, ok := o.Object[stubField].(stubHash)
	return ok
}

// find returns the object with the given key, or nil.
func find(s render.Snapshot, key Key) *Object {
	for _, o := range s[key.Resource].Objects {
		if o.GetName() == key.Name && o.GetNamespace() == key.Namespace {
			return o
		}
	}
	return nil
}

// isGone reports whether the old object of a change has been deleted. Another one may have taken its name.
func isGone(c render.ObjectChange) bool {
	return c.Old != nil && (c.New == nil || c.New.GetUID() != c.Old.GetUID())
}

// mayOutliveDeletion reports whether the deletion of an object may be held. A deletion that revokes access, such as
// that of an Ingress, must take effect. The deletion of a stub cannot be held either, because there is no content to keep.
func mayOutliveDeletion(o *Object) bool {
	return !IsStub(o) && !render.TraitsOf(o).GivesAccess
}

func isCRD(key Key) bool { return strings.HasSuffix(key.Resource, render.CRDSuffix) }

// isEdit reports whether a change is to anything but an EndpointSlice or an Endpoints object. Only edits make held
// changes retry early. Endpoints change so often that the retries would never stop.
func isEdit(c render.ObjectChange) bool { return !build.IsEndpointChange(c) }

func sortedKeys[V any](m map[Key]V) []Key { return slices.SortedFunc(maps.Keys(m), Key.Compare) }

func namespacesOf(keys []Key) sets.Set[string] {
	namespaces := sets.New[string]()
	for _, key := range keys {
		namespaces.Insert(key.Namespace)
	}
	return namespaces
}

// maxListedObjects bounds the objects that a message names.
const maxListedObjects = 3

func listKeys(keys []Key) string {
	return textutil.List(keys, maxListedObjects)
}
