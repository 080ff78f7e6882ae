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

	"github.com/holdfast-project/holdfast/pkg/inventory"
)

const (
	// absentRetry is how soon a kind is noticed after its installation.
	absentRetry = 5 * time.Second
	// failedRetry is the pause after an answer that says nothing about the kind.
	failedRetry = time.Second
	// absentAnswers is how often in a row a kind that was there must be missing
	// before its objects count as gone: an API server that restarts may not know
	// every kind at once.
	absentAnswers = 3
)

// state is what is known of a stream.
type state string

const (
	waiting   state = "waiting"
	streaming state = "streaming"
	absent    state = "absent"
	forbidden state = "forbidden"
)

// source streams the objects of one kind, in one namespace or in all, into the feed.
// A reflector stores in it what it reads, one event after another.
type source struct {
	inventory.Resource
	// needed kinds must be readable before anything can be said at all.
	needed    bool
	namespace string
	feed      *Feed

	// What follows is guarded by the feed's lock.
	state state
	// settled is set once its content, or absence, is known.
	settled bool
	// failing is since when it should be followed and is not, zero if it is.
	failing time.Time
}

var _ cache.TransformingStore = (*source)(nil)

func (s *source) covers(namespace string) bool { return s.namespace == "" || s.namespace == namespace }

func (s *source) String() string {
	if s.namespace == "" {
		return s.Kind
	}
	return s.Kind + " in namespace " + s.namespace
}

// run streams until ctx ends. A kind that is not installed, or not permitted,
// is said once and looked for again; a reflector would fail and log for ever.
func (s *source) run(ctx context.Context) {
	logger := klog.FromContext(ctx).WithValues("kind", s.Kind, "namespace", s.namespace)
	ctx = klog.NewContext(ctx, logger)
	// A kind that never was there is believed at once.
	missing := absentAnswers - 1
	for ctx.Err() == nil {
		_, err := s.feed.config.Client.List(ctx, s.Kind, s.namespace, s.Narrow(s.namespace, metav1.ListOptions{Limit: 1}))
		pause := failedRetry
		switch {
		case err == nil:
			missing = 0
			s.stream(ctx)
		case isAbsent(err):
			pause = absentRetry
			missing++
			if missing < absentAnswers {
				s.feed.fails(s)
			} else if s.feed.replace(s, nil, absent) {
				logger.Info("Stored kind is not installed, going on without it")
			}
		case apierrors.IsForbidden(err):
			if s.needed {
				s.feed.fails(s)
			}
			if s.feed.replace(s, nil, forbidden) {
				logger.Info("Reading is not permitted", "err", err)
			}
		default:
			s.feed.fails(s)
			logger.V(2).Info("Reading failed, will retry", "err", err)
		}
		select {
		case <-ctx.Done():
		case <-time.After(pause):
		}
	}
}

// isAbsent tells a missing kind. Lists of an installed kind never answer 404.
func isAbsent(err error) bool {
	return apierrors.IsNotFound(err) || meta.IsNoMatchError(err)
}

// stream runs a reflector until ctx ends or the kind is no longer readable. What is
// stored is followed as long as there is a watch: a list may succeed without one.
func (s *source) stream(ctx context.Context) {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	lost := func(err error) {
		if err != nil && ctx.Err() == nil {
			s.feed.fails(s)
		}
		if isAbsent(err) || apierrors.IsForbidden(err) {
			stop()
		}
	}
	lw := &cache.ListWatch{
		ListWithContextFunc: func(ctx context.Context, opts metav1.ListOptions) (runtime.Object, error) {
			list, err := s.feed.config.Client.List(ctx, s.Kind, s.namespace, s.Narrow(s.namespace, opts))
			lost(err)
			return list, err
		},
		WatchFuncWithContext: func(ctx context.Context, opts metav1.ListOptions) (watch.Interface, error) {
			w, err := s.feed.config.Client.Watch(ctx, s.Kind, s.namespace, s.Narrow(s.namespace, opts))
			lost(err)
			if err == nil {
				s.feed.mu.Lock()
				defer s.feed.mu.Unlock()
				s.feed.follows(s)
			}
			return w, err
		},
	}
	logger := klog.FromContext(ctx)
	cache.NewReflectorWithOptions(lw, s.Example, s, cache.ReflectorOptions{
		Name: "viewfeed", TypeDescription: s.Kind, Logger: &logger,
	}).RunWithContext(ctx)
}

// Transformer drops bytes before even the reflector keeps them.
func (s *source) Transformer() cache.TransformFunc {
	return func(obj any) (any, error) { return ingest(obj) }
}

// Add takes an object that appeared.
func (s *source) Add(obj any) error { return s.Update(obj) }

// Update takes an object that changed.
func (s *source) Update(obj any) error {
	fact, err := ingest(obj)
	if err != nil {
		return err
	}
	s.feed.put(fact)
	return nil
}

// Delete takes an object that is gone.
func (s *source) Delete(obj any) error {
	gone, err := meta.Accessor(obj)
	if err != nil {
		return fmt.Errorf("deleted object of kind %s: %w", s.Kind, err)
	}
	s.feed.in(gone.GetNamespace(), func(stored *inventory.Namespace) {
		s.feed.remove(stored, task{gone.GetNamespace(), inventory.File{Kind: s.Kind, Name: gone.GetName()}})
	})
	return nil
}

// Replace takes everything there is.
func (s *source) Replace(objects []any, _ string) error {
	facts := make([]*inventory.Object, 0, len(objects))
	for i, obj := range objects {
		fact, err := ingest(obj)
		if err != nil {
			return err
		}
		facts = append(facts, fact)
		// Let go of the bytes one by one where the reflector still had them.
		objects[i] = nil
	}
	s.feed.replace(s, facts, streaming)
	return nil
}

// Resync has nothing to do: nothing is derived but through events.
func (s *source) Resync() error { return nil }

// decoding is held by the one who decodes a stored object. What a few KiB may expand
// to is bounded for each object, at some 200 MiB, and streams of all kinds and
// namespaces read at the same time; this process promises to be a small one.
var decoding sync.Mutex

// ingest reads a stored object and drops its bytes. What was read already passes
// through.
func ingest(obj any) (*inventory.Object, error) {
	if known, ok := obj.(*inventory.Object); ok {
		return known, nil
	}
	decoding.Lock()
	defer decoding.Unlock()
	return inventory.Read(obj)
}
