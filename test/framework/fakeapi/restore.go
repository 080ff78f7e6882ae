package fakeapi

import (
	"io"
	"maps"
	"slices"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
)

// versionJump is how far the resourceVersion advances after a snapshot. It simulates the writes of
// the rest of a cluster, so that a restored server stays behind the versions that clients have
// seen.
const versionJump = 1_000_000

// Snapshot is a copy of the whole store, like an etcd backup.
type Snapshot struct {
	version int64
	objects map[*kind]map[objectKey]*storedObject
}

// Snapshot copies the store and then advances the resourceVersion like AdvanceVersion.
func (s *Server) Snapshot() *Snapshot {
	s.mu.Lock()
	defer s.mu.Unlock()
	made := &Snapshot{version: s.version, objects: map[*kind]map[objectKey]*storedObject{}}
	for k, t := range s.tables {
		made.objects[k] = maps.Clone(t.objects)
	}
	s.version += versionJump
	return made
}

// AdvanceVersion increases the resourceVersion by one million, as unrelated writes in a cluster
// would.
func (s *Server) AdvanceVersion() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.version += versionJump
}

// Restore resets the objects and the resourceVersion to a snapshot. It ends all watches cleanly,
// like a server that shuts down. Observers are not notified.
//
// As with kube-apiserver, a watch from a future resourceVersion is accepted and delivers no
// events.
func (s *Server) Restore(made *Snapshot) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for k, objects := range made.objects {
		for w := range s.tables[k].watches {
			w.cancel(io.EOF)
		}
		s.tables[k] = newTable(made.version)
		s.tables[k].objects = maps.Clone(objects)
	}
	s.version = made.version
	s.noGarbage = false
}

// StoreSpec replaces the spec of a custom resource without pruning or validating it, as if another release's CRD had
// admitted it. object is a result of Objects.
func (s *Server) StoreSpec(object, spec map[string]any) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	next := (&unstructured.Unstructured{Object: object}).DeepCopy()
	next.Object["spec"] = spec
	next.SetGeneration(next.GetGeneration() + 1)
	next.SetManagedFields(nil)
	i := slices.IndexFunc(s.kinds.all, func(k *kind) bool { return k.gvk == next.GroupVersionKind() })
	_, err := s.commit(&request{Call: Call{Client: Admin}}, s.kinds.all[i], next)
	return err
}
