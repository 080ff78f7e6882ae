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
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/util/memsize"
)

const (
	// defaultHistoryLimit and maxHistoryBytes bound the history, and thus how far a watcher may lag
	// and how old a resumed resource version may be. A count alone is not enough, because the view
	// of a large fleet's checkpoint takes tens of kilobytes.
	defaultHistoryLimit = 4096
	maxHistoryBytes     = 16 << 20
	// Beyond the newest minHistoryLength changes, the history keeps only those of the last maxHistoryAge, so that
	// a steady rate of changes soon takes a steady amount of memory. kube-apiserver sizes its watch cache by the same
	// values. The age must exceed bookmarkInterval, so that a watch can resume from its last bookmark.
	minHistoryLength = 100
	maxHistoryAge    = 75 * time.Second
	// bookmarkInterval matches the interval of kube-apiserver.
	bookmarkInterval = time.Minute
	// sendTimeout is how long a watcher waits for its client to accept one event.
	sendTimeout = 30 * time.Second
	// maxWatchDuration limits every watch, regardless of the requested timeout, because
	// authorization is only checked when a watch starts.
	maxWatchDuration = time.Hour
)

// View is the constraint for *V, where V is an API object type.
type View[V any] interface {
	*V
	runtime.Object
	metav1.Object
}

// Options configures a Cache.
type Options[V any] struct {
	// Versions issues resource versions and is shared by all caches of the process. It is
	// required. Restart replaces it.
	Versions *Versions
	// Fields returns an object's selectable fields, other than metadata.name and
	// metadata.namespace. It is required and must return a new, non-nil set.
	Fields func(obj *V) fields.Set
	// HistoryLimit is the maximum number of changes to keep. Zero means 4096.
	HistoryLimit int
	// OnSlowWatcher is called when a watch is closed because its client stopped reading. It is
	// required.
	OnSlowWatcher func()
}

// Cache holds the current views of one resource and their recent changes.
type Cache[V any, P View[V]] struct {
	opts             Options[V]
	selectableFields fields.Set

	// watchers tracks the watch goroutines, so that Close can wait for them.
	watchers sync.WaitGroup

	mu      sync.RWMutex
	closed  bool
	objects map[key]P
	// history holds the most recent changes, oldest first. A watch can resume from any version
	// between oldest and current.
	history []change[V, P]
	oldest  uint64
	current uint64
	// historyBytes is the sum of the changes' bytes.
	historyBytes int
	// omitted holds the namespaces that requests across all namespaces skip. Such requests cannot
	// continue from a version before omittedSince.
	omitted      sets.Set[string]
	omittedSince uint64
	// generation is incremented by Restart. Watches of an earlier generation expire.
	generation int
	// changed is closed and replaced to wake up the watchers.
	changed chan struct{}
}

type key struct{ namespace, name string }

func keyOf(obj metav1.Object) key { return key{obj.GetNamespace(), obj.GetName()} }

// compare defines the order of lists.
func (k key) compare(other key) int {
	return cmp.Or(cmp.Compare(k.namespace, other.namespace), cmp.Compare(k.name, other.name))
}

// change is one entry of the history. before is nil for a creation, and after is nil for a
// deletion.
type change[V any, P View[V]] struct {
	version       uint64
	at            time.Time
	before, after P
	// bytes is the memory that before does not share with after. after is not counted, because it is either a current
	// view or is counted by a later change.
	bytes int
	// omitted is true if the view's namespace was omitted at the time.
	omitted bool
	// shared holds the objects of the change's watch events.
	shared *sharedSlots
}

// New returns an empty cache.
func New[V any, P View[V]](opts Options[V]) *Cache[V, P] {
	opts.HistoryLimit = cmp.Or(opts.HistoryLimit, defaultHistoryLimit)
	c := &Cache[V, P]{
		opts:    opts,
		objects: map[key]P{},
		oldest:  opts.Versions.base,
		current: opts.Versions.base,
		changed: make(chan struct{}),
	}
	c.selectableFields = c.fieldsOf(P(new(V)))
	return c
}

// Set adds or updates a view and assigns it a new resource version. It does nothing if the view is
// unchanged. The caller must not modify obj afterwards.
func (c *Cache[V, P]) Set(obj P) {
	c.mu.Lock()
	defer c.mu.Unlock()
	k := keyOf(obj)
	before := c.objects[k]
	if before != nil {
		// Exclude the resource version from the comparison.
		obj.SetResourceVersion(before.GetResourceVersion())
		if equality.Semantic.DeepEqual(before, obj) {
			return
		}
	}

	version := c.opts.Versions.next()
	obj.SetResourceVersion(formatVersion(version))
	c.objects[k] = obj
	c.append(change[V, P]{version: version, before: before, after: obj, omitted: c.omitted.Has(k.namespace)})
}

// Delete removes a view if it exists.
func (c *Cache[V, P]) Delete(namespace, name string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	k := key{namespace, name}
	if before := c.objects[k]; before != nil {
		delete(c.objects, k)
		c.append(change[V, P]{version: c.opts.Versions.next(), before: before, omitted: c.omitted.Has(namespace)})
	}
}

// Omit sets the namespaces that lists and watches across all namespaces skip. If that hides or
// reveals a view, those watches and their continue tokens expire, so that clients list again. A
// DELETED event would wrongly say that the stored object is gone.
func (c *Cache[V, P]) Omit(namespaces []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	omitted := sets.New(namespaces...)
	changed := omitted.SymmetricDifference(c.omitted)
	if changed.Len() == 0 {
		return
	}

	c.omitted = omitted
	for k := range c.objects {
		if changed.Has(k.namespace) {
			c.current = c.opts.Versions.next()
			c.omittedSince = c.current
			c.wakeWatchers()
			return
		}
	}
}

// omissionsChanged reports whether Omit has changed the result of a request since a version. The
// caller must hold c.mu.
func (c *Cache[V, P]) omissionsChanged(selected selection, version uint64) bool {
	return selected.namespace == "" && version < c.omittedSince
}

// DropHistory discards the history and keeps the views. Watches can then no longer replay earlier
// changes, and get 410 Expired instead.
func (c *Cache[V, P]) DropHistory() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.history = nil
	c.historyBytes = 0
	c.oldest = c.current
}

// Restart switches to another version counter, so that clients see the cache as a newly started
// server. The history is discarded and open watches end with 410 Expired. The content of the views
// is unchanged.
//
// Every view gets a new resource version. Clients may compare the versions of an object, and a
// view that kept its old version could appear older than a stale copy.
func (c *Cache[V, P]) Restart(versions *Versions) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.opts.Versions = versions
	c.generation++
	c.omittedSince = 0
	c.history = nil
	c.historyBytes = 0

	// Start at the counter's last version, not at its base. The counter may have been used before,
	// and watches must not resume from the versions it issued then.
	c.current = versions.last.Load()
	for k, obj := range c.objects {
		c.current = versions.next()
		// Copy the view, because clients may still be reading it.
		renumbered := shallowCopy[V, P](obj)
		renumbered.SetResourceVersion(formatVersion(c.current))
		c.objects[k] = renumbered
	}

	c.oldest = c.current
	c.wakeWatchers()
}

func (c *Cache[V, P]) append(step change[V, P]) {
	step.at = time.Now()
	step.shared = new(sharedSlots)
	step.bytes = memsize.Unshared[V](step.before, step.after)
	c.history = append(c.history, step)
	c.historyBytes += step.bytes
	c.current = step.version

	// The newest change stays whatever its size, so that watchers can still send it.
	for len(c.history) > 1 && c.isHistoryTooLarge() {
		c.oldest = c.history[0].version
		c.historyBytes -= c.history[0].bytes
		clear(c.history[:1]) // the backing array must not keep the views alive
		c.history = c.history[1:]
	}

	c.wakeWatchers()
}

func (c *Cache[V, P]) isHistoryTooLarge() bool {
	hasExpired := len(c.history) > minHistoryLength && time.Since(c.history[0].at) > maxHistoryAge
	return hasExpired || len(c.history) > c.opts.HistoryLimit || c.historyBytes > maxHistoryBytes
}

func (c *Cache[V, P]) wakeWatchers() {
	close(c.changed)
	c.changed = make(chan struct{})
}

// Get returns a shallow copy of a view, or nil if it does not exist.
func (c *Cache[V, P]) Get(namespace, name string) P {
	obj := c.Peek(namespace, name)
	if obj == nil {
		return nil
	}
	return shallowCopy[V, P](obj)
}

// Peek returns a view without copying it, or nil if it does not exist. The caller must not modify
// the result or pass it to an encoder.
func (c *Cache[V, P]) Peek(namespace, name string) P {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.objects[key{namespace, name}]
}

// shallowCopy copies the top-level struct, because encoders set the kind on the object that they
// encode. Nested data is shared and must not be modified.
func shallowCopy[V any, P View[V]](obj P) P {
	copied := *obj
	return &copied
}

// snapshot returns the matching objects after start, sorted by namespace and name. The caller
// must hold c.mu.
func (c *Cache[V, P]) snapshot(objects map[key]P, selected selection, start position) []P {
	found := make([]P, 0, len(objects))
	for k, obj := range objects {
		omitted := selected.namespace == "" && c.omitted.Has(k.namespace)
		if !omitted && start.isBefore(obj) && c.matches(selected, obj) {
			found = append(found, obj)
		}
	}
	slices.SortFunc(found, func(a, b P) int { return keyOf(a).compare(keyOf(b)) })
	return found
}

// changesSince returns the changes after version. It returns false if some of them have been
// discarded or the cache was restarted. The caller must hold c.mu while it uses the result.
func (c *Cache[V, P]) changesSince(version uint64, generation int) ([]change[V, P], bool) {
	if version < c.oldest || generation != c.generation {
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

// Close ends all watches and waits for their goroutines to exit.
func (c *Cache[V, P]) Close() {
	c.mu.Lock()
	c.closed = true
	c.wakeWatchers()
	c.mu.Unlock()
	c.watchers.Wait()
}
