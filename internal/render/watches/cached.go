package watches

import (
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/tools/cache"
)

// Client returns the client of the watches.
func (s *Set) Client() dynamic.Interface { return s.config.Client }

// Cached returns the newest revision of an object, with its current status, or nil. The object need not be an input.
func (s *Set) Cached(resource schema.GroupVersionResource, name cache.ObjectName) *unstructured.Unstructured {
	for _, w := range s.watchesOf(resource) {
		if o := w.get(name); o != nil {
			return o
		}
	}
	return nil
}

// Names lists the objects that Cached has.
func (s *Set) Names(resource schema.GroupVersionResource) (names []cache.ObjectName) {
	for _, w := range s.watchesOf(resource) {
		w.mu.Lock()
		for _, informer := range w.informers {
			for _, cached := range informer.GetStore().List() {
				e := cached.(*entry)
				names = append(names, cache.NewObjectName(e.namespace, e.name))
			}
		}

		w.mu.Unlock()
	}
	return names
}

// Namespaces returns the namespaces in which a resource of the Gateway API is watched. They may include metav1.NamespaceAll.
func (s *Set) Namespaces(resource schema.GroupVersionResource) []string {
	return gatewayNamespaces(s.watchesOf(resource))
}

func (s *Set) watchesOf(resource schema.GroupVersionResource) (found []*watch) {
	for _, w := range s.currentWatches() {
		if w.resource.Resources == resource.Resource && w.resource.APIVersion == resource.GroupVersion().String() {
			found = append(found, w)
		}
	}
	return found
}
