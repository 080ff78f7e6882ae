package fakeapi

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/apis/meta/internalversion"
	"k8s.io/apimachinery/pkg/apis/meta/internalversion/validation"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/apiserver/pkg/storage"
)

const (
	// bookmarkInterval is how often a watch that allows bookmarks receives one, if the
	// resourceVersion has advanced.
	bookmarkInterval = time.Minute
	// defaultWatchTimeout ends a watch without timeoutSeconds. kube-apiserver picks a random
	// timeout between 30 and 60 minutes.
	defaultWatchTimeout = 45 * time.Minute
)

// frame is a watch event that is waiting to be sent.
type frame struct {
	event   watch.EventType
	name    string
	encoded []byte
	version int64
}

// watchStream is the response body of a watch. It has no goroutine: Read blocks until the next
// event.
type watchStream struct {
	server    *Server
	table     *table
	kind      *kind
	call      Call
	match     selection
	hooks     Hooks
	bookmarks bool
	woken     chan struct{}
	ctx       context.Context
	cancel    context.CancelCauseFunc

	// The remaining fields are used only by the reader.
	pending []frame
	// ends is true if the watch ends after the pending frames.
	ends         bool
	position     *historyEntry
	from         int64
	sent         int64
	deadline     time.Time
	nextBookmark time.Time
	buffer       bytes.Buffer
}

func (s *Server) watch(ctx context.Context, r *request, hooks Hooks) (apiResponse, error) {
	match, err := selectionOf(r)
	if err != nil {
		return apiResponse{}, err
	}
	if r.Name != "" {
		return apiResponse{}, apierrors.NewMethodNotSupported(r.kind.gvr.GroupResource(), r.Verb)
	}
	options, err := listOptions(r)
	if err != nil {
		return apiResponse{}, err
	}
	w := &watchStream{
		server: s, table: s.tables[r.kind], kind: r.kind, call: r.Call, match: match, hooks: hooks,
		bookmarks: options.AllowWatchBookmarks, woken: make(chan struct{}, 1),
	}
	w.ctx, w.cancel = context.WithCancelCause(ctx)
	lasts := defaultWatchTimeout
	if options.TimeoutSeconds != nil && *options.TimeoutSeconds > 0 {
		lasts = time.Duration(*options.TimeoutSeconds) * time.Second
	}
	now := time.Now()
	w.deadline = now.Add(lasts)
	w.nextBookmark = now.Add(bookmarkInterval)
	if err := w.start(options); err != nil {
		w.cancel(err)
		return apiResponse{}, err
	}
	w.table.watches[w] = struct{}{}
	return apiResponse{code: http.StatusOK, contentType: jsonType, stream: w}, nil
}

func listOptions(r *request) (*internalversion.ListOptions, error) {
	options := &internalversion.ListOptions{
		Watch:                r.Verb == "watch",
		AllowWatchBookmarks:  r.query.Get("allowWatchBookmarks") == "true" || r.query.Get("allowWatchBookmarks") == "1",
		ResourceVersion:      r.query.Get("resourceVersion"),
		ResourceVersionMatch: metav1.ResourceVersionMatch(r.query.Get("resourceVersionMatch")),
	}
	if text := r.query.Get("timeoutSeconds"); text != "" {
		seconds, err := strconv.ParseInt(text, 10, 64)
		if err != nil {
			return nil, apierrors.NewBadRequest(err.Error())
		}
		options.TimeoutSeconds = &seconds
	}
	if text := r.query.Get("sendInitialEvents"); text != "" {
		send := text == "true" || text == "1"
		options.SendInitialEvents = &send
	}
	if errs := validation.ValidateListOptions(options, true); len(errs) > 0 {
		return nil, apierrors.NewInvalid(schema.GroupKind{Group: metav1.GroupName, Kind: "ListOptions"}, "", errs)
	}
	return options, nil
}

// start sets the watch's starting position and initial events. The caller must hold the server's
// lock.
func (w *watchStream) start(options *internalversion.ListOptions) error {
	version := int64(0)
	now := w.server.version
	if options.ResourceVersion != "" {
		var err error
		if version, err = parseVersion(options.ResourceVersion); err != nil {
			return storageError(err.Error())
		}
	}
	initial := options.SendInitialEvents
	if initial != nil && *initial {
		if version > now {
			return storage.NewTooLargeResourceVersionError(uint64(version), uint64(now), 1)
		}
		w.sendState()
		if w.bookmarks {
			w.pending = append(w.pending, w.bookmark(now, map[string]string{metav1.InitialEventsAnnotationKey: "true"}))
		}
		return nil
	}
	if version == 0 {
		w.sendState()
		if initial != nil {
			w.pending = nil
		}
		return nil
	}
	w.position = w.table.oldest
	w.from = version
	if version < w.table.oldest.version {
		status := statusOf(expired(version, w.table.oldest.version))
		w.pending = []frame{{event: watch.Error, encoded: mustEncode(status)}}
		w.ends = true
	}
	return nil
}

// sendState queues an Added event for every current object that matches.
func (w *watchStream) sendState() {
	for _, o := range w.table.sorted(w.match.namespace) {
		if w.match.matches(o) {
			w.pending = append(w.pending, frame{event: watch.Added, name: o.meta.GetName(), encoded: o.encoded})
		}
	}
	w.position = w.table.newest
	w.from = w.server.version
	w.sent = w.server.version
}

func (w *watchStream) bookmark(version int64, annotations map[string]string) frame {
	return frame{event: watch.Bookmark, encoded: w.kind.bookmark(strconv.FormatInt(version, 10), annotations), version: version}
}

func (w *watchStream) wake() {
	select {
	case w.woken <- struct{}{}:
	default:
	}
}

// Read returns the next event. It blocks until there is one or the watch ends.
func (w *watchStream) Read(p []byte) (int, error) {
	for w.buffer.Len() == 0 {
		if err := context.Cause(w.ctx); err != nil {
			return 0, err
		}
		next, err := w.next()
		if err != nil {
			return 0, err
		}
		if next == nil {
			if err := w.wait(); err != nil {
				return 0, err
			}
			continue
		}
		if w.hooks.Event != nil {
			if err := w.hooks.Event(w.ctx, w.call, string(next.event), next.name); err != nil {
				return 0, errors.Join(fmt.Errorf("watch aborted by hook: %w", err), w.Close())
			}
			if err := w.ctx.Err(); err != nil {
				return 0, err
			}
		}
		fmt.Fprintf(&w.buffer, `{"type":%q,"object":`, next.event)
		w.buffer.Write(next.encoded)
		w.buffer.WriteString("}\n")
		w.sent = max(w.sent, next.version)
	}
	return w.buffer.Read(p)
}

// next returns the next event, or nil if there is none yet.
func (w *watchStream) next() (*frame, error) {
	if len(w.pending) > 0 {
		next := w.pending[0]
		w.pending = w.pending[1:]
		return &next, nil
	}
	if w.ends {
		return nil, io.EOF
	}
	w.server.mu.Lock()
	defer w.server.mu.Unlock()
	for w.position.next != nil {
		w.position = w.position.next
		if w.position.new == nil || w.position.version <= w.from {
			continue
		}
		next, err := w.frameFor(w.position)
		if err != nil || next != nil {
			return next, err
		}
	}
	now := time.Now()
	over := !now.Before(w.deadline)
	if over {
		w.ends = true
	}
	if w.bookmarks && (over || !now.Before(w.nextBookmark)) {
		w.nextBookmark = now.Add(bookmarkInterval)
		if w.server.version > w.sent {
			next := w.bookmark(w.server.version, nil)
			return &next, nil
		}
	}
	if over {
		return nil, io.EOF
	}
	return nil, nil
}

// frameFor returns the event that this watch sends for a change, or nil. An object that stops
// matching the selectors is sent as Deleted, with its old state and the new resourceVersion.
func (w *watchStream) frameFor(change *historyEntry) (*frame, error) {
	was := w.match.matches(change.old)
	is := change.event != watch.Deleted && w.match.matches(change.new)
	next := &frame{name: change.new.meta.GetName(), version: change.version, encoded: change.new.encoded}
	switch {
	case is && was:
		next.event = watch.Modified
	case is:
		next.event = watch.Added
	case was:
		next.event = watch.Deleted
		if change.event != watch.Deleted {
			left, err := w.server.encode(w.kind, change.old.object.DeepCopyObject(), change.version)
			if err != nil {
				return nil, err
			}
			next.encoded = left.encoded
		}
	default:
		return nil, nil
	}
	return next, nil
}

func (w *watchStream) wait() error {
	until := w.deadline
	if w.bookmarks && w.nextBookmark.Before(until) {
		until = w.nextBookmark
	}
	timer := time.NewTimer(time.Until(until))
	defer timer.Stop()
	select {
	case <-w.ctx.Done():
		return context.Cause(w.ctx)
	case <-w.woken:
	case <-timer.C:
	}
	return nil
}

// Close ends the watch and unblocks Read.
func (w *watchStream) Close() error {
	w.cancel(nil)
	w.server.mu.Lock()
	defer w.server.mu.Unlock()
	delete(w.table.watches, w)
	return nil
}
