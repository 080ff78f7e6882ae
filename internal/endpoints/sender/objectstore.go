package sender

import (
	"maps"
	"slices"
	"sync"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/cache"
)

// objectStore holds Services or EndpointSlices, and finds them by their Service. It is safe for concurrent use.
//
// A cache.Indexer would keep a map for each Service, and allocate a key and a list for each lookup.
type objectStore struct {
	mu     sync.RWMutex
	byName map[cache.ObjectName]metav1.Object
	// byService has lists that are replaced instead of modified, so that a reader can keep them.
	byService map[cache.ObjectName][]metav1.Object
}

// objectsOf returns the objects of a Service. The result must not be modified.
func (s *objectStore) objectsOf(service cache.ObjectName) []metav1.Object {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.byService[service]
}

// all returns a new map with all objects.
func (s *objectStore) all() map[cache.ObjectName]metav1.Object {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return maps.Clone(s.byName)
}

// replace discards all objects, and stores those of byName, which it keeps. It must precede the first call of set.
func (s *objectStore) replace(byName map[cache.ObjectName]metav1.Object) {
	byService := make(map[cache.ObjectName][]metav1.Object, len(byName))
	for _, object := range byName {
		service := serviceOf(object)
		byService[service] = append(byService[service], object)
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.byName = byName
	s.byService = byService
}

// set stores an object, or deletes it if object is nil. It returns the previous version, or nil.
func (s *objectStore) set(name cache.ObjectName, object metav1.Object) (previous metav1.Object) {
	s.mu.Lock()
	defer s.mu.Unlock()
	previous = s.byName[name]
	if previous != nil {
		delete(s.byName, name)
		service := serviceOf(previous)
		s.byService[service] = slices.DeleteFunc(slices.Clone(s.byService[service]), func(o metav1.Object) bool { return o == previous })
		if len(s.byService[service]) == 0 {
			delete(s.byService, service)
		}
	}

	if object != nil {
		s.byName[name] = object
		service := serviceOf(object)
		s.byService[service] = append(slices.Clip(s.byService[service]), object)
	}
	return previous
}
