package viewfeed

import (
	"context"
	"fmt"
	"sync"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/tools/cache"
	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/internal/util/watcherrors"
	"github.com/holdfast-project/holdfast/internal/views/inventory"
)

const (
	// absentRetry is how often to check whether a missing CRD has been installed.
	absentRetry = 5 * time.Second
	// failedRetry is the retry delay after any other error.
	failedRetry = time.Second
	// permissionCheckInterval is how often a source checks that it may still read its kind.
	permissionCheckInterval = 15 * time.Second
	// absentThreshold is the number of consecutive NotFound responses after which the objects of a
	// previously installed kind are removed. A restarting kube-apiserver may briefly not serve all
	// CRDs.
	absentThreshold = 3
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

	// The fields below are guarded by feed.mu.
	state streamState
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

// run streams objects until ctx is done. It probes the kind with a list request before it starts a
// reflector. A kind that is not installed or is forbidden is logged once and then polled, whereas
// a reflector would log an error on every retry.
func (s *source) run(ctx context.Context) {
	logger := klog.FromContext(ctx).WithValues("kind", s.Kind, "namespace", s.namespace)
	ctx = klog.NewContext(ctx, logger)
	// At startup, a single NotFound response is enough.
	missing := absentThreshold - 1
	for ctx.Err() == nil {
		_, err := s.feed.config.Client.List(ctx, s.Kind, s.namespace, s.AddSelectors(s.namespace, metav1.ListOptions{Limit: 1}))
		delay := failedRetry
		switch {
		case err == nil:
			missing = 0
			s.runReflector(ctx)
		case isAbsent(err):
			delay = absentRetry
			missing++
			if missing < absentThreshold {
				s.feed.markFailing(s)
			} else if s.feed.replace(s, nil, stateAbsent) {
				logger.Info("CRD is not installed, continuing without it")
			}
		case apierrors.IsForbidden(err):
			if s.required {
				s.feed.markFailing(s)
			}
			if s.feed.replace(s, nil, stateForbidden) {
				logger.Info("No permission to list stored objects", "err", err)
			}
		default:
			s.feed.markFailing(s)
			logger.V(2).Info("Listing stored objects failed, will retry", "err", err)
		}
		select {
		case <-ctx.Done():
		case <-time.After(delay):
		}
	}
}

// isAbsent reports whether err means that a kind is not installed. Listing an installed kind never
// returns 404.
func isAbsent(err error) bool {
	return apierrors.IsNotFound(err) || meta.IsNoMatchError(err)
}

// runReflector runs a reflector until ctx is done or the kind becomes absent or forbidden. The
// source counts as healthy only once a watch is established, because lists can succeed while
// watches fail.
func (s *source) runReflector(ctx context.Context) {
	var checking sync.WaitGroup
	defer checking.Wait()
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	handleError := func(err error) {
		if err != nil && ctx.Err() == nil {
			s.feed.markFailing(s)
		}
		if isAbsent(err) || apierrors.IsForbidden(err) {
			stop()
		}
	}
	checking.Go(func() { handleError(s.waitUntilForbidden(ctx)) })
	lw := &cache.ListWatch{
		ListWithContextFunc: func(ctx context.Context, opts metav1.ListOptions) (runtime.Object, error) {
			list, err := s.feed.config.Client.List(ctx, s.Kind, s.namespace, s.AddSelectors(s.namespace, opts))
			handleError(err)
			return list, err
		},
		WatchFuncWithContext: func(ctx context.Context, opts metav1.ListOptions) (watch.Interface, error) {
			w, err := s.feed.config.Client.Watch(ctx, s.Kind, s.namespace, s.AddSelectors(s.namespace, opts))
			handleError(err)
			if err != nil {
				return nil, err
			}
			s.feed.mu.Lock()
			defer s.feed.mu.Unlock()
			s.feed.markHealthy(s)
			return watcherrors.Observe(w, handleError), nil
		},
	}
	logger := klog.FromContext(ctx)
	cache.NewReflectorWithOptions(lw, s.Example, s, cache.ReflectorOptions{
		Name: "viewfeed", TypeDescription: s.Kind, Logger: &logger,
	}).RunWithContext(ctx)
}

// waitUntilForbidden returns the error with which the cluster denies access to the kind, or nil
// when ctx is done. kube-apiserver authorizes a watch only when it starts, so a revoked permission
// would otherwise go unnoticed for up to ten minutes. The request is served from the watch cache
// and selects no object. Unlike an access review, it does not appear as a write in audit logs.
func (s *source) waitUntilForbidden(ctx context.Context) error {
	opts := s.AddSelectors(s.namespace, metav1.ListOptions{ResourceVersion: "0"})
	opts.FieldSelector = "metadata.name=holdfast-permission-check"
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(permissionCheckInterval):
		}
		checkCtx, cancel := context.WithTimeout(ctx, permissionCheckInterval)
		_, err := s.feed.config.Client.List(checkCtx, s.Kind, s.namespace, opts)
		cancel()
		if apierrors.IsForbidden(err) { // the reflector handles all other failures
			return err
		}
	}
}

// Transformer discards content before the reflector buffers the objects.
func (s *source) Transformer() cache.TransformFunc {
	return func(obj any) (any, error) { return ingest(obj) }
}

// Add implements cache.ReflectorStore.
func (s *source) Add(obj any) error { return s.Update(obj) }

// Update implements cache.ReflectorStore.
func (s *source) Update(obj any) error {
	fact, err := ingest(obj)
	if err != nil {
		return err
	}
	s.feed.put(fact)
	return nil
}

// Delete implements cache.ReflectorStore.
func (s *source) Delete(obj any) error {
	gone, err := meta.Accessor(obj)
	if err != nil {
		return fmt.Errorf("reading metadata of deleted %s: %w", s.Kind, err)
	}
	s.feed.withInventory(gone.GetNamespace(), func(stored *inventory.Namespace) {
		s.feed.remove(stored, task{gone.GetNamespace(), inventory.File{Kind: s.Kind, Name: gone.GetName()}})
	})
	return nil
}

// Replace implements cache.ReflectorStore.
func (s *source) Replace(objects []any, _ string) error {
	facts := make([]*inventory.Object, 0, len(objects))
	for i, obj := range objects {
		fact, err := ingest(obj)
		if err != nil {
			return err
		}
		facts = append(facts, fact)
		// Release each object now, so that its content can be garbage collected.
		objects[i] = nil
	}
	s.feed.replace(s, facts, stateStreaming)
	return nil
}

// Resync implements cache.ReflectorStore. It does nothing, because events drive all updates.
func (s *source) Resync() error { return nil }

// decodeMu serializes the decoding of stored objects to bound memory use. A few KiB of compressed
// data can need about 200 MiB to decode, and all streams run concurrently.
var decodeMu sync.Mutex

// ingest reduces a stored object to its metadata and digests. An object that was already
// transformed is returned unchanged.
func ingest(obj any) (*inventory.Object, error) {
	if known, ok := obj.(*inventory.Object); ok {
		return known, nil
	}
	decodeMu.Lock()
	defer decodeMu.Unlock()
	return inventory.Read(obj)
}
