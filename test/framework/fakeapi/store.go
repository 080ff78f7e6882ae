package fakeapi

import (
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/watch"
)

// storedObject is one version of an object. It is immutable once stored.
type storedObject struct {
	kind    *kind
	object  runtime.Object
	meta    metav1.Object
	encoded []byte
	version int64
	// tree and partial are computed lazily, under the store's lock.
	tree    map[string]any
	partial []byte
}

// asMap returns the object as unstructured JSON. The caller must hold the store's lock.
func (o *storedObject) asMap() map[string]any {
	if o == nil {
		return nil
	}
	if o.tree == nil {
		o.tree = treeOf(o.object)
	}
	return o.tree
}

func treeOf(object runtime.Object) map[string]any {
	if u, ok := object.(*unstructured.Unstructured); ok {
		return u.Object
	}
	tree, err := runtime.DefaultUnstructuredConverter.ToUnstructured(object)
	if err != nil {
		panic(fmt.Errorf("converting a stored object to unstructured: %w", err))
	}
	return tree
}

type objectKey struct{ namespace, name string }

func (k objectKey) compare(other objectKey) int {
	if c := strings.Compare(k.namespace, other.namespace); c != 0 {
		return c
	}
	return strings.Compare(k.name, other.name)
}

// historyEntry is one change in a resource's history, which is a linked list. Each watch points to
// the last entry that it has read, so trimming the history does not affect running watches.
type historyEntry struct {
	event    watch.EventType
	version  int64
	old, new *storedObject
	next     *historyEntry
}

// table holds the objects and the history of one resource.
type table struct {
	objects map[objectKey]*storedObject
	// oldest is the entry before the first retained change. newest is the last entry.
	oldest, newest *historyEntry
	kept           int
	watches        map[*watchStream]struct{}
}

func newTable(version int64) *table {
	start := &historyEntry{version: version}
	return &table{
		objects: map[objectKey]*storedObject{},
		oldest:  start, newest: start,
		watches: map[*watchStream]struct{}{},
	}
}

// sorted returns the objects in a namespace, or in all namespaces if it is empty, sorted by key.
func (t *table) sorted(namespace string) []*storedObject {
	keys := make([]objectKey, 0, len(t.objects))
	for key := range t.objects {
		if namespace == "" || key.namespace == namespace {
			keys = append(keys, key)
		}
	}
	slices.SortFunc(keys, objectKey.compare)
	objects := make([]*storedObject, 0, len(keys))
	for _, key := range keys {
		objects = append(objects, t.objects[key])
	}
	return objects
}

func (t *table) append(change *historyEntry, limit int) {
	t.newest.next = change
	t.newest = change
	t.kept++
	if t.kept > limit {
		t.oldest = t.oldest.next
		t.kept = t.kept - 1
	}
	for w := range t.watches {
		w.wake()
	}
}

// compact drops the history up to version.
func (t *table) compact(version int64) {
	last := &historyEntry{version: version}
	t.newest.next = last
	t.oldest = last
	t.newest = last
	t.kept = 0
}

// commit stores an object with the next resourceVersion. It takes ownership of the object.
func (s *Server) commit(r *request, k *kind, object runtime.Object) (*storedObject, error) {
	o, err := s.encode(k, object, s.version+1)
	if err != nil {
		return nil, err
	}
	t := s.tables[k]
	key := objectKey{o.meta.GetNamespace(), o.meta.GetName()}
	old := t.objects[key]
	err = checkStoredSize(o, old != nil)
	if err != nil && slices.Contains([]string{"create", "update", "patch"}, r.Verb) {
		// Like kube-apiserver, retry an oversized object without managedFields. An apply needs
		// them, so it is not retried.
		o.meta.SetManagedFields(nil)
		if o, err = s.encode(k, object, s.version+1); err == nil {
			err = checkStoredSize(o, old != nil)
		}
	}
	if err != nil {
		return nil, err
	}
	change := &historyEntry{event: watch.Added, version: o.version, old: old, new: o}
	if old != nil {
		change.event = watch.Modified
	}
	t.objects[key] = o
	s.publish(r.Client, k, change)
	if k.gvr == crdResource {
		s.uninstall()
	}
	return o, nil
}

// discard deletes an object and returns its last state with the resourceVersion of the deletion,
// as watchers see it.
func (s *Server) discard(client string, old *storedObject) (*storedObject, error) {
	last, err := s.encode(old.kind, old.object.DeepCopyObject(), s.version+1)
	if err != nil {
		return nil, err
	}
	delete(s.tables[old.kind].objects, objectKey{old.meta.GetNamespace(), old.meta.GetName()})
	s.publish(client, old.kind, &historyEntry{event: watch.Deleted, version: last.version, old: old, new: last})
	if old.kind.gvr == crdResource {
		s.uninstall()
	}
	return last, nil
}

func (s *Server) publish(client string, k *kind, change *historyEntry) {
	s.version = change.version
	s.noGarbage = s.noGarbage && change.event == watch.Modified && reflect.DeepEqual(change.old.meta.GetOwnerReferences(), change.new.meta.GetOwnerReferences())
	s.tables[k].append(change, s.options.History)
	if len(s.observers) == 0 {
		return
	}
	c := Change{
		Type: string(change.event), GVR: k.gvr, Client: client,
		Namespace: change.new.meta.GetNamespace(), Name: change.new.meta.GetName(),
		Old: change.old.asMap(), New: change.new.asMap(), JSON: change.new.encoded,
	}
	for _, observe := range s.observers {
		observe(c)
	}
}

func (s *Server) encode(k *kind, object runtime.Object, version int64) (*storedObject, error) {
	accessor, err := meta.Accessor(object)
	if err != nil {
		return nil, err
	}
	accessor.SetResourceVersion(strconv.FormatInt(version, 10))
	encoded, err := marshal(object)
	if err != nil {
		return nil, err
	}
	return &storedObject{kind: k, object: object, meta: accessor, encoded: encoded, version: version}, nil
}

func marshal(object runtime.Object) ([]byte, error) {
	if u, ok := object.(*unstructured.Unstructured); ok {
		return encodeTree(u.Object)
	}
	encoded, err := json.Marshal(object)
	if err != nil {
		return nil, fmt.Errorf("encoding an object: %w", err)
	}
	return encoded, nil
}

func mustEncode(value any) []byte {
	encoded, err := json.Marshal(value)
	if err != nil {
		panic(fmt.Errorf("encoding a response: %w", err))
	}
	return encoded
}

func (s *Server) find(r *request) *storedObject {
	return s.tables[r.kind].objects[objectKey{r.Namespace, r.Name}]
}
