package sender

import (
	"cmp"
	"maps"
	"sync"
	"sync/atomic"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/cache"

	"github.com/holdfast-project/holdfast/internal/endpoints"
	"github.com/holdfast-project/holdfast/internal/endpoints/addresses"
	"github.com/holdfast-project/holdfast/internal/endpoints/stream"
)

// scope holds the two watchers for one namespace, or for all.
type scope struct{ services, slices *watcher }

// catalog looks up the endpoints of Service ports in the watchers' caches, and tells the sessions about changes.
type catalog struct {
	// scopes is keyed by namespace, or has the single key "" for all namespaces. scopes and watchers are set only by
	// newCatalog, so they need no lock.
	scopes   map[string]scope
	watchers []*watcher
	// reserved has the administrative ports of the fleet's pods, which must never become servers.
	reserved atomic.Pointer[addresses.Reserved]
	// changes counts the calls of notify.
	changes atomic.Uint64

	mu       sync.Mutex
	sessions sets.Set[*session]
}

func newCatalog(client kubernetes.Interface, namespaces []string) *catalog {
	c := &catalog{scopes: map[string]scope{}, sessions: sets.New[*session]()}
	c.reserved.Store(&addresses.Reserved{})
	if len(namespaces) == 0 {
		namespaces = []string{metav1.NamespaceAll}
	}

	for _, namespace := range sets.List(sets.New(namespaces...)) {
		s := scope{
			services: newWatcher(client.CoreV1().Services(namespace), "services", namespace, c.notify),
			slices:   newWatcher(client.DiscoveryV1().EndpointSlices(namespace), "endpointslices", namespace, c.notify),
		}
		c.scopes[namespace] = s
		c.watchers = append(c.watchers, s.services, s.slices)
	}
	return c
}

func (c *catalog) scopeOf(namespace string) (s scope, watched bool) {
	if all, ok := c.scopes[metav1.NamespaceAll]; ok {
		return all, true
	}
	s, watched = c.scopes[namespace]
	return s, watched
}

// lookup returns the endpoints of a Service port. The answer is Unknown if the namespace is not watched, or if one of
// its watchers is failing or has not listed its objects yet.
func (c *catalog) lookup(key endpoints.Key) endpoints.Answer {
	s, watched := c.scopeOf(key.Namespace)
	if !watched || !s.services.state().readable() || !s.slices.state().readable() {
		return endpoints.Answer{}
	}
	return c.resolve(s, key)
}

// resolve answers from the caches, whether or not they are current.
func (c *catalog) resolve(s scope, key endpoints.Key) endpoints.Answer {
	name := cache.NewObjectName(key.Namespace, key.Service)
	var service *corev1.Service
	for _, object := range s.services.store.objectsOf(name) {
		service = object.(*corev1.Service)
	}
	var from []*discoveryv1.EndpointSlice
	for _, object := range s.slices.store.objectsOf(name) {
		from = append(from, object.(*discoveryv1.EndpointSlice))
	}
	return addresses.Resolve(key, service, from, *c.reserved.Load())
}

// progress returns the resource versions that the watchers have reached. It omits the scopes that cannot be read.
func (c *catalog) progress() stream.Progress {
	progress := stream.Progress{}
	for namespace, s := range c.scopes {
		services := s.services.state()
		slices := s.slices.state()
		if services.readable() && slices.readable() {
			progress[namespace] = stream.Positions{Services: services.position, EndpointSlices: slices.position}
		}
	}
	return progress
}

// problem returns the first error if every scope has one, and nil if any scope works.
func (c *catalog) problem() (first error) {
	for _, namespace := range sets.List(sets.KeySet(c.scopes)) {
		s := c.scopes[namespace]
		err := cmp.Or(s.services.state().err, s.slices.state().err)
		if err == nil {
			return nil
		}
		first = cmp.Or(first, err)
	}
	return first
}

// setReserved replaces the reserved ports, and notifies the sessions of the Services whose answers may change as a result.
func (c *catalog) setReserved(after addresses.Reserved) {
	before := *c.reserved.Swap(&after)
	if maps.Equal(before, after) {
		return
	}

	for _, s := range c.scopes {
		for _, object := range s.slices.store.all() {
			slice := object.(*discoveryv1.EndpointSlice)
			if before.HasForbiddenAddress(slice) || after.HasForbiddenAddress(slice) {
				c.notify(serviceOf(slice))
			}
		}
	}
}

// notify tells all sessions that the given Services, or the state of a watcher, have changed.
func (c *catalog) notify(services ...cache.ObjectName) {
	c.changes.Add(1)
	c.mu.Lock()
	defer c.mu.Unlock()
	for s := range c.sessions {
		s.notify(services)
	}
}

// register makes notify call a session until the returned function is called.
func (c *catalog) register(s *session) (unregister func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.sessions.Insert(s)
	return func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.sessions.Delete(s)
	}
}
