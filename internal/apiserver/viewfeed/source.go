package viewfeed

import (
	"context"
	"fmt"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/tools/cache"
	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/internal/apiserver/watchloop"
	"github.com/holdfast-project/holdfast/internal/util/backoff"
	"github.com/holdfast-project/holdfast/internal/util/wakeup"
	"github.com/holdfast-project/holdfast/internal/util/watcherrors"
	"github.com/holdfast-project/holdfast/internal/views/inventory"
)

const (
	// absentRetry is how often to check whether a missing CRD has been installed.
	absentRetry = watchloop.AbsentRetry
	// failedRetry is the first retry delay after any other error.
	failedRetry = time.Second
	// maxRetry is the longest delay for a forbidden or absent kind. Watches are renewed about as
	// often, so such a source costs about as much as a healthy one.
	maxRetry = 5 * time.Minute
	// minWakeupDelay is the part of a delay that retryForbidden cannot skip.
	minWakeupDelay = 5 * time.Second
)

var (
	failedBackoff = backoff.Exponential{Initial: failedRetry, Max: 5 * time.Second}
	// relistBackoff is for attempts that may have read every object before they failed.
	relistBackoff    = backoff.Exponential{Initial: failedRetry, Max: 30 * time.Second}
	forbiddenBackoff = backoff.Exponential{Initial: failedRetry, Max: maxRetry}
)

// streamState is the state of a source. Its values are used as metric labels.
type streamState string

const (
	stateWaiting   streamState = "waiting"
	stateStreaming streamState = "streaming"
	stateAbsent    streamState = "absent"
	stateForbidden streamState = "forbidden"
)

// source streams the objects of one kind, in one namespace or in all, into the feed. It is the
// store of a reflector.
type source struct {
	inventory.Resource
	// required is true if no view can be computed without this kind.
	required  bool
	namespace string
	feed      *Feed
	// wakeup ends the delay before the next attempt.
	wakeup wakeup.Signal

	// The fields below are guarded by feed.mu.
	state streamState
	// stop ends run, and removed is set once it was called.
	stop    context.CancelFunc
	removed bool
	// syncDeadline is set if the source was added to an available namespace. Until the deadline, the
	// namespace stays available although the source has not completed its initial list.
	syncDeadline time.Time
	// synced is set once the initial list has completed, or the kind is known to be absent or is
	// optional and forbidden.
	synced bool
	// failingSince is when the source started failing. It is zero while the source is healthy.
	failingSince time.Time
	// lastFailure is when the most recent failure began, and recoveredAt is when it ended.
	lastFailure, recoveredAt time.Time
}

var _ cache.TransformingStore = (*source)(nil)

func (s *source) covers(namespace string) bool { return s.namespace == "" || s.namespace == namespace }

func (s *source) String() string {
	if s.namespace == "" {
		return s.Kind
	}
	return s.Kind + " in namespace " + s.namespace
}

// run streams objects until ctx is done. The cause of a failure decides what happens before the next attempt:
//   - Absent: the objects are removed.
//   - Forbidden: a cluster-wide source is replaced by one per namespace, if possible. Any other
//     source becomes forbidden if it may not even list.
//   - Any other error: the objects are kept, and the source counts as failing.
func (s *source) run(ctx context.Context) {
	logger := klog.FromContext(ctx).WithValues("kind", s.Kind, "namespace", s.namespace)
	ctx = klog.NewContext(ctx, logger)

	loop := watchloop.Loop{Kind: s.Kind, Example: s.Example, List: s.list, Watch: s.watch, Store: s}
	for failure := range loop.Failures(ctx) {
		if failure.Listed {
			s.feed.markFailing(s)
		}

		var delay time.Duration
		switch failure.Cause {
		case watchloop.Absent:
			delay = s.absentBackoff().Delay(failure.Count)
			if failure.MayBeTransient {
				s.feed.markFailing(s)
			} else if s.feed.replace(s, nil, stateAbsent) {
				logger.Info("CRD is not installed, continuing without it")
			}
		case watchloop.Forbidden:
			delay = forbiddenBackoff.Delay(failure.Count)
			canSplit := s.feed.canSplit(s)
			if canSplit && !failure.MayBeTransient {
				logger.Info("No cluster-wide permission, watching each namespace separately")
				s.feed.split(s)
				return
			}
			if s.required {
				s.feed.markFailing(s)
			}
			if !canSplit && !failure.Listed && s.feed.replace(s, nil, stateForbidden) {
				logger.Info("No permission to list stored objects", "err", failure.Err)
			}
		case watchloop.Other:
			if failure.Listed {
				delay = relistBackoff.Delay(failure.Count)
				logger.Error(failure.Err, "Watching stored objects failed, will retry")
			} else {
				delay = failedBackoff.Delay(failure.Count)
				s.feed.markFailing(s)
				logger.V(2).Info("Listing stored objects failed, will retry", "err", failure.Err)
			}
		}

		if woken := s.wait(ctx, delay); woken {
			loop.ResetCount(watchloop.Forbidden) // a user has seen the error, and may be about to grant the permission
		}
	}
}

// absentBackoff lets the delay grow with the number of namespaces that wait for the same CRD.
func (s *source) absentBackoff() backoff.Exponential {
	sources := 1
	if s.namespace != "" {
		s.feed.mu.Lock()
		defer s.feed.mu.Unlock()
		sources = len(s.feed.inventories)
	}
	return backoff.Exponential{Initial: absentRetry, Max: min(time.Duration(sources)*absentRetry, maxRetry)}
}

// wait waits until the delay has passed, ctx is done, or a wakeup arrives.
func (s *source) wait(ctx context.Context, delay time.Duration) (woken bool) {
	elapsed := time.After(delay)
	wakeable := time.After(minWakeupDelay)
	var signal wakeup.Signal // nil, and so never ready, until minWakeupDelay has passed
	for {
		select {
		case <-ctx.Done():
			return false
		case <-elapsed:
			return false
		case <-wakeable:
			signal = s.wakeup
		case <-signal:
			return true
		}
	}
}

func (s *source) list(ctx context.Context, opts metav1.ListOptions) (runtime.Object, error) {
	return s.feed.config.Client.List(ctx, s.Kind, s.namespace, s.AddSelectors(s.namespace, opts))
}

// watch opens a watch. The source counts as healthy only while one is established, because lists can succeed while
// watches fail.
func (s *source) watch(ctx context.Context, opts metav1.ListOptions) (watch.Interface, error) {
	handleError := func(error) {
		if ctx.Err() == nil {
			s.feed.markFailing(s)
		}
	}
	w, err := s.feed.config.Client.Watch(ctx, s.Kind, s.namespace, s.AddSelectors(s.namespace, opts))
	if err != nil {
		handleError(err)
		return nil, err
	}

	s.feed.mu.Lock()
	defer s.feed.mu.Unlock()
	s.feed.markHealthy(s)
	return watcherrors.Observe(w, handleError), nil
}

// read reduces an object of the stream with ingest. Objects outside the served namespaces are not decoded.
func (s *source) read(obj any) (*inventory.Object, error) {
	var previous inventory.Previous
	if o, ok := obj.(metav1.Object); ok {
		if !s.feed.serves(o.GetNamespace()) {
			return &inventory.Object{Kind: s.Kind, Namespace: o.GetNamespace(), Name: o.GetName()}, nil
		}
		previous = s.feed.previous(s.Kind, o)
	}
	return ingest(obj, previous)
}

// Transformer discards content before the reflector buffers the objects.
func (s *source) Transformer() cache.TransformFunc {
	return func(obj any) (any, error) { return s.read(obj) }
}

// Add implements cache.ReflectorStore.
func (s *source) Add(obj any) error { return s.Update(obj) }

// Update implements cache.ReflectorStore.
func (s *source) Update(obj any) error {
	reduced, err := s.read(obj)
	if err != nil {
		return err
	}
	s.feed.applyEvent(s, reduced.Namespace, func(stored *inventory.Namespace) { stored.Put(s.feed.trackRenewal(reduced)) })
	return nil
}

// Delete implements cache.ReflectorStore.
func (s *source) Delete(obj any) error {
	gone, err := meta.Accessor(obj)
	if err != nil {
		return fmt.Errorf("reading metadata of deleted %s: %w", s.Kind, err)
	}
	s.feed.applyEvent(s, gone.GetNamespace(), func(stored *inventory.Namespace) {
		s.feed.remove(stored, task{gone.GetNamespace(), inventory.File{Kind: s.Kind, Name: gone.GetName()}})
	})
	return nil
}

// Replace implements cache.ReflectorStore.
func (s *source) Replace(objects []any, _ string) error {
	reducedObjects := make([]*inventory.Object, 0, len(objects))
	for i, obj := range objects {
		reduced, err := s.read(obj)
		if err != nil {
			return err
		}
		if s.feed.serves(reduced.Namespace) {
			reducedObjects = append(reducedObjects, reduced)
		}

		// Release each object now, so that its content can be garbage collected.
		objects[i] = nil
	}

	s.feed.replace(s, reducedObjects, stateStreaming)
	return nil
}

// Resync implements cache.ReflectorStore. It does nothing, because events drive all updates.
func (s *source) Resync() error { return nil }

// decodeMu serializes the decoding of stored objects to bound memory use. A few KiB of compressed
// data can need about 200 MiB to decode, and all streams run concurrently.
var decodeMu sync.Mutex

// ingest reduces a stored object to its metadata and digests. An object that was already
// transformed is returned unchanged.
func ingest(obj any, previous inventory.Previous) (*inventory.Object, error) {
	if known, ok := obj.(*inventory.Object); ok {
		return known, nil
	}
	decodeMu.Lock()
	defer decodeMu.Unlock()
	return inventory.ReadUpdate(obj, previous)
}
