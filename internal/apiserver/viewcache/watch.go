package viewcache

import (
	"cmp"
	"context"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metainternalversion "k8s.io/apimachinery/pkg/apis/meta/internalversion"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/watch"
)

// resultBuffer is the capacity of a watcher's channel. It is small, because a buffered event keeps
// its view in memory after the history has dropped it.
const resultBuffer = 2

// checkInterval is how often an open watch checks that its views are still current.
const checkInterval = 2 * time.Second

// watcher reads the history with its own cursor. Because watchers pull changes, the cost of a
// write does not depend on the number of watchers.
type watcher[V any, P View[V]] struct {
	cache    *Cache[V, P]
	selected selection
	result   chan watch.Event
	cancel   context.CancelFunc
	check    func() error

	// initial holds the objects to send as initial events. If sendEndBookmark is set, they are
	// followed by the bookmark that ends a streaming list.
	initial         []P
	sendEndBookmark bool
	// cursor is the version of the last change that was processed. It is only valid within the
	// cache's generation at the start of the watch.
	cursor     uint64
	generation int
	// startedAt is the cache's version at the start of the watch.
	startedAt uint64
	// bookmarks is true if the client accepts periodic bookmarks.
	bookmarks bool
}

// Watch starts a watch. It ends when ctx is done, the watcher is stopped, the client stops reading
// for 30 seconds, or one hour has passed. Watch returns 400 for invalid options and 503 after
// Close.
//
// If the resource version cannot be resumed, the watch sends a single ERROR event and closes, as
// kube-apiserver does. Returning an error instead would make client libraries back off before they
// retry.
//
// check is called periodically unless it is nil. If it fails, the watch ends with an ERROR event.
// It must return an API status error.
func (c *Cache[V, P]) Watch(
	ctx context.Context, namespace string, opts *metainternalversion.ListOptions, check func() error,
) (watch.Interface, error) {
	opts = cmp.Or(opts, &metainternalversion.ListOptions{})
	selected, err := c.parseSelection(namespace, opts)
	if err != nil {
		return nil, err
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return nil, apierrors.NewServiceUnavailable("the server is shutting down")
	}

	w := &watcher[V, P]{
		cache:      c,
		selected:   selected,
		cursor:     c.current,
		startedAt:  c.current,
		generation: c.generation,
		bookmarks:  opts.AllowWatchBookmarks,
		result:     make(chan watch.Event, resultBuffer),
		check:      check,
	}
	err = w.setStart(opts)
	switch {
	case apierrors.IsBadRequest(err):
		return nil, err
	case err != nil:
		w.result <- errorEvent(err)
		close(w.result)
		return watch.NewProxyWatcher(w.result), nil
	}

	// If the client requested a shorter timeout, the HTTP handler enforces it.
	ctx, w.cancel = context.WithTimeout(ctx, maxWatchDuration)
	c.watchers.Go(func() { w.run(ctx) })
	return w, nil
}

// setStart determines the initial events and the starting version. The caller must hold the
// cache's lock, so that both are consistent.
func (w *watcher[V, P]) setStart(opts *metainternalversion.ListOptions) error {
	version, err := w.cache.checkVersionLocked(opts.ResourceVersion)

	// The API server library also sets SendInitialEvents for legacy watches without a resource
	// version. Only AllowWatchBookmarks distinguishes a streaming list from those.
	sendInitial := version == 0
	if opts.SendInitialEvents != nil {
		sendInitial = *opts.SendInitialEvents
		w.sendEndBookmark = sendInitial && opts.AllowWatchBookmarks
	}

	switch {
	case sendInitial && err == nil:
		w.initial = w.cache.snapshot(w.cache.objects, w.selected, position{})
	case !sendInitial && version != 0:
		if version > w.cache.current || version < w.cache.oldest {
			return errExpired(version)
		}

		w.cursor = version
	}
	return err
}

// errorEvent wraps err in an ERROR event. err must be an API status error, as all errors of this
// package are.
func errorEvent(err error) watch.Event {
	status := err.(apierrors.APIStatus).Status()
	return watch.Event{Type: watch.Error, Object: &status}
}

// ResultChan implements watch.Interface. The channel is closed when the watch ends.
func (w *watcher[V, P]) ResultChan() <-chan watch.Event { return w.result }

// Stop implements watch.Interface. It is idempotent and safe for concurrent use.
func (w *watcher[V, P]) Stop() { w.cancel() }

func (w *watcher[V, P]) run(ctx context.Context) {
	defer close(w.result)
	defer w.cancel()

	if !w.sendInitialEvents(ctx) {
		return
	}

	// The ticker is not reset after events, because an extra bookmark is harmless.
	ticker := time.NewTicker(bookmarkInterval)
	defer ticker.Stop()
	var checks <-chan time.Time
	if w.check != nil {
		checks = time.Tick(checkInterval)
	}

	for {
		c := w.cache
		c.mu.RLock()
		current := c.current
		changed := c.changed
		closed := c.closed
		c.mu.RUnlock()
		if closed || !w.sendChanges(ctx, current) {
			return
		}

		select {
		case <-ctx.Done():
			return
		case <-changed:
		case <-checks:
			if err := w.check(); err != nil {
				w.send(ctx, errorEvent(err))
				return
			}
		case <-ticker.C:
			if w.bookmarks && !w.send(ctx, bookmark[V, P](w.cursor, false)) {
				return
			}
		}
	}
}

// sendChanges sends the changes up to a version. It returns false if the watch has ended. It takes
// one change at a time, so that a blocked watcher does not keep a discarded history in memory.
func (w *watcher[V, P]) sendChanges(ctx context.Context, until uint64) bool {
	for {
		step, found, err := w.nextChange()
		if err != nil {
			w.send(ctx, errorEvent(err))
			return false
		}
		if !found || step.version > until {
			return true
		}
		if event, relevant := w.event(step); relevant && !w.send(ctx, event) {
			return false
		}

		w.cursor = step.version
	}
}

// nextChange returns the first change after the cursor, or 410 Expired if the watch cannot continue.
func (w *watcher[V, P]) nextChange() (step change[V, P], found bool, err error) {
	c := w.cache
	c.mu.RLock()
	defer c.mu.RUnlock()
	steps, known := c.changesSince(w.cursor, w.generation)
	if !known || c.omissionsChanged(w.selected, w.cursor) {
		return step, false, errExpired(w.cursor)
	}
	if len(steps) == 0 {
		return step, false, nil
	}
	return steps[0], true, nil
}

// sendInitialEvents sends the existing objects and, if requested, the end bookmark. It returns
// false if the watch has ended.
func (w *watcher[V, P]) sendInitialEvents(ctx context.Context) bool {
	for _, obj := range w.initial {
		if !w.send(ctx, watch.Event{Type: watch.Added, Object: shallowCopy[V, P](obj)}) {
			return false
		}
	}
	w.initial = nil
	return !w.sendEndBookmark || w.send(ctx, bookmark[V, P](w.cursor, true))
}

// event converts a change to a watch event. It returns false if the object matches the watcher's
// selection neither before nor after the change.
func (w *watcher[V, P]) event(step change[V, P]) (watch.Event, bool) {
	if step.omitted && w.selected.namespace == "" {
		// Cache.Omit hides the view's namespace from watches across all namespaces.
		return watch.Event{}, false
	}

	had := step.before != nil && w.cache.matches(w.selected, step.before)
	has := step.after != nil && w.cache.matches(w.selected, step.after)
	switch {
	case has && had:
		return watch.Event{Type: watch.Modified, Object: w.share(step.version, &step.shared.after, step.after)}, true
	case has:
		return watch.Event{Type: watch.Added, Object: w.share(step.version, &step.shared.after, step.after)}, true
	case had:
		// A DELETED event carries the last matching state with the version of this change.
		last := shallowCopy[V, P](step.before)
		last.SetResourceVersion(formatVersion(step.version))
		return watch.Event{Type: watch.Deleted, Object: w.share(step.version, &step.shared.before, last)}, true
	}
	return watch.Event{}, false
}

// share returns the object for the event of a change. Watchers share that object to reuse its encodings. Changes from
// before the start of the watch are not shared, because an earlier encoding as a table would show an outdated age.
func (w *watcher[V, P]) share(version uint64, slot *sharedSlot, view P) runtime.Object {
	if version <= w.startedAt {
		return shallowCopy[V, P](view)
	}
	return slot.get(view)
}

// send delivers an event and waits up to sendTimeout for the client. It returns false if the watch
// must end. A client that reconnects resumes from the last event it read.
func (w *watcher[V, P]) send(ctx context.Context, event watch.Event) bool {
	if ctx.Err() != nil {
		return false
	}

	select {
	case w.result <- event:
		return true
	default:
	}

	select {
	case w.result <- event:
		return true
	case <-ctx.Done():
		return false
	case <-time.After(sendTimeout):
		w.cache.opts.OnSlowWatcher()
		return false
	}
}

func bookmark[V any, P View[V]](version uint64, initialEventsEnd bool) watch.Event {
	obj := P(new(V))
	obj.SetResourceVersion(formatVersion(version))
	if initialEventsEnd {
		obj.SetAnnotations(map[string]string{metav1.InitialEventsAnnotationKey: "true"})
	}
	return watch.Event{Type: watch.Bookmark, Object: obj}
}
