package queue

import (
	"slices"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/render"
)

// A namespace can have so many objects that not even their hashes fit into the stored inputs. The missing objects are
// unlisted. A new leader cannot tell them from new ones, so it assumes that they are served in an unknown revision.

const (
	// UnlistedResource is a resource of a restored snapshot. It has a stub for each namespace with unlisted objects.
	UnlistedResource = "$unlisted"
	// UnknownHash is the hash of those stubs and of the stubs of unlisted objects. No content has it.
	UnknownHash = "unknown"
)

func isUnlisted(o *Object) bool { return IsStub(o) && ContentHash(o) == UnknownHash }

// stubUnlisted adds a stub to a restored base for each object of the cluster that may be unlisted.
func (m *Machine) stubUnlisted(cluster render.Snapshot) {
	namespaces := sets.New[string]()
	for _, marker := range m.base.Objects[UnlistedResource].Objects {
		namespaces.Insert(marker.GetNamespace())
	}

	if len(namespaces) == 0 {
		return
	}

	objects := render.Snapshot{}
	for resource, kind := range m.base.Objects {
		objects[resource] = render.Kind{Objects: slices.Clone(kind.Objects)}
	}

	for _, d := range cluster.Diff(m.base.Objects) {
		isKnown := d.Old != nil || m.changes[d.Key] != nil
		if !isKnown && namespaces.Has(d.Key.Namespace) {
			stub := NewStub(d.Key, d.New.GetKind(), d.New.GetUID(), UnknownHash)
			objects[d.Key.Resource] = render.Kind{Objects: append(objects[d.Key.Resource].Objects, stub)}
		}
	}

	m.base.Objects = objects
}
