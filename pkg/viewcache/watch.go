package viewcache

import (
	"cmp"
	"context"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metainternalversion "k8s.io/apimachinery/pkg/apis/meta/internalversion"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/watch"
)

// resultBuffer smooths short pauses of the reader, so that a timer is needed
// only for a reader that really lags.
const resultBuffer = 64

// watcher follows the history with a cursor of its own. It pulls: a change
// costs the writer the same with one watcher or a thousand.
type watcher[V any, P View[V]] struct {
	cache    *Cache[V, P]
	selected selection
	result   chan watch.Event
	cancel   context.CancelFunc

	// initial is sent first, with a bookmark that ends a streaming list if closing.
	initial []P
	closing bool
	// cursor is the version after which changes are sent, and restarts tells the
	// history that it is a place in.
	cursor   uint64
	restarts int
	// bookmarks asks for periodic ones.
	bookmarks bool
}

// Watch sends what opts ask for until ctx ends, the watcher is stopped, or the
// client reads too slowly.
//
// A version that cannot be resumed is answered by a stream that holds one ERROR
// event, which is what the built-in server does, and spares clients the waits
// that their libraries put before repeating a failed request.
func (c *Cache[V, P]) Watch(ctx context.Context, namespace string, opts *metainternalversion.ListOptions) (watch.Interface, error) {
	opts = cmp.Or(opts, &metainternalversion.ListOptions{})
	selected, err := c.selection(namespace, opts)
	if err != nil {
		return nil, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return nil, apierrors.NewServiceUnavailable("the server is shutting down")
	}
	w := &watcher[V, P]{
		cache: c, selected: selected, cursor: c.current, restarts: c.restarts, bookmarks: opts.AllowWatchBookmarks,
		result: make(chan watch.Event, resultBuffer),
	}
	err = w.begin(opts)
	switch {
	case apierrors.IsBadRequest(err):
		return nil, err
	case err != nil:
		w.result <- errorEvent(err)
		close(w.result)
		return watch.NewProxyWatcher(w.result), nil
	}
	// The handler ends the watch when the client's own timeout is over, if that is shorter.
	ctx, w.cancel = context.WithTimeout(ctx, maxWatch)
	c.watchers.Go(func() { w.run(ctx) })
	return w, nil
}

// begin decides where a watch starts. The caller holds the cache's lock, so that the
// snapshot and the version belong together.
func (w *watcher[V, P]) begin(opts *metainternalversion.ListOptions) error {
	version, err := w.cache.check(opts.ResourceVersion)
	// The API server sets SendInitialEvents for an unversioned watch of an old
	// client too, so only the permission for bookmarks tells a streaming list.
	sendState := version == 0
	if opts.SendInitialEvents != nil {
		sendState = *opts.SendInitialEvents
		w.closing = sendState && opts.AllowWatchBookmarks
	}
	switch {
	case sendState && err == nil:
		w.initial = w.cache.snapshot(w.selected)
	case !sendState && version != 0:
		if version > w.cache.current || version < w.cache.floor {
			return errExpired(version)
		}
		w.cursor = version
	}
	return err
}

// errorEvent holds the Status of an error. Every error of this package has one.
func errorEvent(err error) watch.Event {
	status := err.(apierrors.APIStatus).Status()
	return watch.Event{Type: watch.Error, Object: &status}
}

// ResultChan returns the stream. It is closed when the watch is over.
func (w *watcher[V, P]) ResultChan() <-chan watch.Event { return w.result }

// Stop ends the watch. It may be called any number of times, by any goroutine.
func (w *watcher[V, P]) Stop() { w.cancel() }

func (w *watcher[V, P]) run(ctx context.Context) {
	defer close(w.result)
	defer w.cancel()

	if !w.sendState(ctx) {
		return
	}
	// One ticker for the whole watch: a bookmark too many is harmless.
	ticker := time.NewTicker(bookmarkInterval)
	defer ticker.Stop()
	for {
		c := w.cache
		c.mu.RLock()
		steps, known := c.since(w.cursor, w.restarts)
		changed, closed := c.changed, c.closed
		c.mu.RUnlock()
		if closed {
			return
		}
		if !known {
			w.send(ctx, errorEvent(errExpired(w.cursor)))
			return
		}
		for _, step := range steps {
			if event, relevant := w.event(step); relevant && !w.send(ctx, event) {
				return
			}
			w.cursor = step.version
		}
		if len(steps) > 0 {
			continue
		}
		select {
		case <-ctx.Done():
			return
		case <-changed:
		case <-ticker.C:
			if w.bookmarks && !w.send(ctx, bookmark[V, P](w.cursor, false)) {
				return
			}
		}
	}
}

// sendState sends what exists, and the bookmark that ends it where asked for.
func (w *watcher[V, P]) sendState(ctx context.Context) bool {
	for _, obj := range w.initial {
		if !w.send(ctx, watch.Event{Type: watch.Added, Object: own[V, P](obj)}) {
			return false
		}
	}
	w.initial = nil
	return !w.closing || w.send(ctx, bookmark[V, P](w.cursor, true))
}

// event translates a step into what this watcher's selection sees of it.
func (w *watcher[V, P]) event(step change[V, P]) (watch.Event, bool) {
	had := step.before != nil && w.cache.matches(w.selected, step.before)
	has := step.after != nil && w.cache.matches(w.selected, step.after)
	switch {
	case has && had:
		return watch.Event{Type: watch.Modified, Object: own[V, P](step.after)}, true
	case has:
		return watch.Event{Type: watch.Added, Object: own[V, P](step.after)}, true
	case had:
		// The state the client knew, under the version at which it ended.
		last := own[V, P](step.before)
		last.SetResourceVersion(formatVersion(step.version))
		return watch.Event{Type: watch.Deleted, Object: last}, true
	}
	return watch.Event{}, false
}

// send waits for the reader, but not for ever: it reports false when the watch
// is over. A client that comes back resumes where it stopped reading.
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

func bookmark[V any, P View[V]](version uint64, closing bool) watch.Event {
	obj := P(new(V))
	obj.SetResourceVersion(formatVersion(version))
	if closing {
		obj.SetAnnotations(map[string]string{metav1.InitialEventsAnnotationKey: "true"})
	}
	return watch.Event{Type: watch.Bookmark, Object: obj}
}
