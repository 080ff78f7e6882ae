package viewcache

import (
	"cmp"
	"slices"
	"sort"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/runtime"
)

const (
	// defaultHistoryLimit is how many changes a watcher may lag behind, and how
	// old a version may be to be resumed. Each costs about one view in memory.
	defaultHistoryLimit = 1024
	// bookmarkInterval is the built-in server's.
	bookmarkInterval = time.Minute
	// sendTimeout is how long one event may wait for its reader.
	sendTimeout = 30 * time.Second
	// maxWatch bounds every watch, whatever the client asks for: rights are checked when
	// it begins, and never again.
	maxWatch = time.Hour
)

// View is the pointer type of a view V.
type View[V any] interface {
	*V
	runtime.Object
	metav1.Object
}

// Options are what a cache needs.
type Options[V any] struct {
	// Versions is shared by every cache of the process. Restart replaces it.
	Versions *Versions
	// Fields returns the selectable fields of an object beside
	// metadata.name and metadata.namespace.
	Fields func(obj *V) fields.Set
	// HistoryLimit is defaultHistoryLimit if it is 0.
	HistoryLimit int
	// OnSlowWatcher is called for every watch that is closed because its
	// client did not read.
	OnSlowWatcher func()
}

// Cache holds the present views of one resource and the history of how they
// came about.
type Cache[V any, P View[V]] struct {
	opts  Options[V]
	known fields.Set

	// watchers are waited for by Close.
	watchers sync.WaitGroup

	mu      sync.RWMutex
	closed  bool
	objects map[key]P
	// history holds the newest changes, oldest first. A watch can be resumed
	// from floor or later.
	history []change[V, P]
	floor   uint64
	current uint64
	// restarts counts the histories before this one. A watch belongs to one.
	restarts int
	// changed is closed and replaced whenever the history grows.
	changed chan struct{}
}

type key struct{ namespace, name string }

// change is one step of the history: before or after is nil for a creation or
// a deletion.
type change[V any, P View[V]] struct {
	version       uint64
	before, after P
}

// New returns an empty cache.
func New[V any, P View[V]](opts Options[V]) *Cache[V, P] {
	opts.HistoryLimit = cmp.Or(opts.HistoryLimit, defaultHistoryLimit)
	c := &Cache[V, P]{
		opts:    opts,
		objects: map[key]P{},
		floor:   opts.Versions.base,
		current: opts.Versions.base,
		changed: make(chan struct{}),
	}
	c.known = c.fieldsOf(P(new(V)))
	return c
}

// Set makes obj the present view of its name. The cache owns obj from then on.
func (c *Cache[V, P]) Set(obj P) {
	c.mu.Lock()
	defer c.mu.Unlock()
	k := key{obj.GetNamespace(), obj.GetName()}
	before := c.objects[k]
	if before != nil {
		// Compared under the same version, because that is not part of the view.
		obj.SetResourceVersion(before.GetResourceVersion())
		if equality.Semantic.DeepEqual(before, obj) {
			return
		}
	}
	version := c.opts.Versions.next()
	obj.SetResourceVersion(formatVersion(version))
	c.objects[k] = obj
	c.append(change[V, P]{version: version, before: before, after: obj})
}

// Delete removes a view, if there is one.
func (c *Cache[V, P]) Delete(namespace, name string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	k := key{namespace, name}
	if before := c.objects[k]; before != nil {
		delete(c.objects, k)
		c.append(change[V, P]{version: c.opts.Versions.next(), before: before})
	}
}

// Forget drops the history but not the views. Called once when the first
// round is over: no client can have a version from before, and the steps that led
// here would otherwise stay in memory.
func (c *Cache[V, P]) Forget() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.history = nil
	c.floor = c.current
}

// Restart goes on with another counter, as a new process would: every view gets
// a version of it, the history is empty, and open watches end as expired. What
// the views say does not change.
//
// Views get new versions because a client may compare the versions of one
// object: under its old number a newer view could pass for an older one.
func (c *Cache[V, P]) Restart(versions *Versions) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.opts.Versions = versions
	c.restarts++
	c.history = nil
	// Not the base: a counter that was in use before has issued more than that,
	// and nothing of it can be resumed.
	c.current = versions.last.Load()
	for k, obj := range c.objects {
		c.current = versions.next()
		// A copy: clients may still be reading the one before.
		renumbered := own[V, P](obj)
		renumbered.SetResourceVersion(formatVersion(c.current))
		c.objects[k] = renumbered
	}
	c.floor = c.current
	c.wakeWatchers()
}

func (c *Cache[V, P]) append(step change[V, P]) {
	c.history = append(c.history, step)
	c.current = step.version
	// Cut in halves, so that a change costs constant time on average and the
	// array underneath is really released.
	if len(c.history) >= 2*c.opts.HistoryLimit {
		cut := len(c.history) - c.opts.HistoryLimit
		c.floor = c.history[cut-1].version
		c.history = slices.Clone(c.history[cut:])
	}
	c.wakeWatchers()
}

func (c *Cache[V, P]) wakeWatchers() {
	close(c.changed)
	c.changed = make(chan struct{})
}

// Get returns one view, or nil.
func (c *Cache[V, P]) Get(namespace, name string) P {
	obj := c.Present(namespace, name)
	if obj == nil {
		return nil
	}
	return own[V, P](obj)
}

// Present returns one view without a copy, or nil. Nothing of it may be changed
// or given to an encoder.
func (c *Cache[V, P]) Present(namespace, name string) P {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.objects[key{namespace, name}]
}

// own returns a copy of the top level, because encoders write the kind into
// what they are given. Everything below is shared and never written.
func own[V any, P View[V]](obj P) P {
	copied := *obj
	return &copied
}

// snapshot returns the matching views, sorted. The caller holds the lock.
func (c *Cache[V, P]) snapshot(selected selection) []P {
	found := make([]P, 0, len(c.objects))
	for _, obj := range c.objects {
		if c.matches(selected, obj) {
			found = append(found, obj)
		}
	}
	slices.SortFunc(found, func(a, b P) int {
		return cmp.Or(cmp.Compare(a.GetNamespace(), b.GetNamespace()), cmp.Compare(a.GetName(), b.GetName()))
	})
	return found
}

// since returns the steps after a version of a history, or false if some of them
// are gone. The caller holds the lock.
func (c *Cache[V, P]) since(version uint64, restarts int) ([]change[V, P], bool) {
	if version < c.floor || restarts != c.restarts {
		return nil, false
	}
	first := sort.Search(len(c.history), func(i int) bool { return c.history[i].version > version })
	return c.history[first:], true
}

func (c *Cache[V, P]) fieldsOf(obj P) fields.Set {
	set := c.opts.Fields(obj)
	set["metadata.name"] = obj.GetName()
	set["metadata.namespace"] = obj.GetNamespace()
	return set
}

// Close ends every watch and waits until their goroutines are gone.
func (c *Cache[V, P]) Close() {
	c.mu.Lock()
	c.closed = true
	c.wakeWatchers()
	c.mu.Unlock()
	c.watchers.Wait()
}
