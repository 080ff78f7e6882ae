package fakeapi

import (
	"context"
	"net/http"
	"slices"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/rest"
)

// Admin is the client name whose requests bypass the hooks. Tests use it for their own requests.
const Admin = "admin"

// Options configure a Server. The zero value is usable.
type Options struct {
	// Now returns the time for object timestamps. It defaults to time.Now, which is virtual in a
	// synctest bubble.
	Now func() time.Time
	// AutoGC runs garbage collection as part of every request that deletes an object.
	AutoGC bool
	// TrackFromApply omits managedFields until the first server-side apply to an object, as early
	// Kubernetes releases did. This halves the cost of an update. The entries of appliers are
	// unaffected, but all earlier updates become one entry named "before-first-apply".
	TrackFromApply bool
	// History is the number of changes per resource that are kept for watches. It defaults to
	// 1024. A watch from an older resourceVersion gets 410 Expired.
	History int
}

// Call describes a request to hooks.
type Call struct {
	Client string
	// Verb is get, list, watch, create, update, patch, apply or delete.
	Verb                         string
	Group, Resource, Subresource string
	Namespace, Name              string
	// Object is the request body. It must not be modified.
	Object []byte
	// MetadataOnly is true for a get or a list that asks for PartialObjectMetadata.
	MetadataOnly bool
}

// Writes reports whether the call can modify an object.
func (c Call) Writes() bool {
	return c.Verb != "get" && c.Verb != "list" && c.Verb != "watch"
}

// Hooks intercept the requests of all clients except Admin. They run in the client's goroutine. A
// hook may block, but must return when ctx is done.
type Hooks struct {
	// Before runs before the request is served. If it returns an error, the request has no effect.
	// The client receives the error as an API status if it is an apierrors.APIStatus, and as a
	// transport error otherwise.
	Before func(ctx context.Context, c Call) error
	// After runs after the request was served. If it returns an error, the response is lost and
	// the client receives a transport error.
	After func(ctx context.Context, c Call, code int) error
	// Event runs before each watch event is delivered. For bookmarks, name is empty. If it returns
	// an error, the watch ends.
	Event func(ctx context.Context, c Call, eventType, name string) error
}

// Change is a committed change. Observers receive changes in commit order.
type Change struct {
	// Type is ADDED, MODIFIED or DELETED.
	Type            string
	GVR             schema.GroupVersionResource
	Namespace, Name string
	// Old and New are shared with the store and must not be modified. For a deletion, New is the
	// last state with the resourceVersion of the deletion.
	Old, New map[string]any
	// JSON is the encoding of New that clients receive.
	JSON   []byte
	Client string
}

// Request is an entry in the request log. It does not include the body.
type Request struct {
	Call
	Code int
}

// Server is an in-memory API server. It is safe for concurrent use.
type Server struct {
	options Options
	kinds   *kinds

	hooksMu sync.RWMutex
	hooks   Hooks

	mu      sync.Mutex
	tables  map[*kind]*table
	version int64
	names   int64
	// noGarbage is true if no object was created, deleted or given other owners since a garbage
	// collection that found nothing.
	noGarbage bool
	observers []func(Change)
	requests  []Request
}

// firstVersion is the resourceVersion of a new server. As in a real cluster, version 1 has long
// expired.
const firstVersion = 1000

// New returns an empty server. It panics if the CRD manifests cannot be loaded.
func New(o Options) *Server {
	if o.Now == nil {
		o.Now = time.Now
	}
	if o.History == 0 {
		o.History = 1024
	}
	s := &Server{options: o, kinds: loadKinds(), tables: map[*kind]*table{}, version: firstVersion}
	for _, k := range s.kinds.all {
		s.tables[k] = newTable(s.version)
	}
	return s
}

// Config returns a client configuration for the server. The client name appears in hooks, changes
// and the request log. Requests stay in the process and are not rate limited.
func (s *Server) Config(client string) *rest.Config {
	return &rest.Config{
		Host:      "http://fakeapi.invalid",
		Transport: transport{server: s, client: client},
		QPS:       -1,
		ContentConfig: rest.ContentConfig{
			ContentType:        jsonType,
			AcceptContentTypes: jsonType,
		},
	}
}

// Hooks replaces the hooks.
func (s *Server) Hooks(h Hooks) {
	s.hooksMu.Lock()
	defer s.hooksMu.Unlock()
	s.hooks = h
}

func (s *Server) hooksFor(client string) Hooks {
	if client == Admin {
		return Hooks{}
	}
	s.hooksMu.RLock()
	defer s.hooksMu.RUnlock()
	return s.hooks
}

// Observe registers a function that is called for every change. It runs under the store's lock, so
// it must not call the server.
func (s *Server) Observe(f func(Change)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.observers = append(s.observers, f)
}

// Objects returns the stored objects of a resource, given by its plural name, sorted by namespace
// and name. The maps are shared with the store and must not be modified.
func (s *Server) Objects(resource string) []map[string]any {
	s.mu.Lock()
	defer s.mu.Unlock()
	var objects []map[string]any
	for _, k := range s.kinds.all {
		if k.gvr.Resource != resource {
			continue
		}
		for _, o := range s.tables[k].sorted("") {
			objects = append(objects, o.asMap())
		}
	}
	return objects
}

// Requests returns the requests that were served since the last ResetRequests, in order. It omits
// those that Hooks.Before rejected, and includes those whose response was lost.
func (s *Server) Requests() []Request {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.requests)
}

// ResetRequests clears the request log.
func (s *Server) ResetRequests() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.requests = nil
}

// Compact discards the watch history of all resources. A new watch from any resourceVersion but
// the newest then gets 410 Expired. Running watches continue.
func (s *Server) Compact() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, t := range s.tables {
		t.compact(s.version)
	}
}

// transport is the http.RoundTripper of one client.
type transport struct {
	server *Server
	client string
}

// RoundTrip serves the request in the caller's goroutine.
func (t transport) RoundTrip(req *http.Request) (*http.Response, error) {
	return t.server.roundTrip(t.client, req)
}
