// Package watchloop keeps a store filled from a watch, and tells its caller why that fails.
//
// A reflector retries every error in the same way, and logs it each time. The feeds must tell a missing CRD or
// permission from an outage, and both from a kube-apiserver that has just restarted.
package watchloop

import (
	"context"
	"iter"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/tools/cache"
	"k8s.io/klog/v2"
	"k8s.io/utils/clock"
)

// Cause classifies a Failure.
type Cause int

const (
	// Other is any error that says nothing about the kind.
	Other Cause = iota
	// Absent means that the CRD is missing, or does not serve the version. Listing an installed kind never returns 404.
	Absent
	// Forbidden means that the permission to list or to watch is missing.
	Forbidden
)

// AbsentRetry is the shortest delay after Absent that gives a restarting kube-apiserver time to serve all CRDs.
const AbsentRetry = 5 * time.Second

// conclusiveAfter is the number of failures after which their cause is certain, although a watch has worked before.
// A restarting kube-apiserver may briefly hide CRDs and deny requests.
var conclusiveAfter = map[Cause]int{Absent: 3, Forbidden: 5}

// relistBackoff paces the lists after watches that have ended, like a reflector's own backoff.
var relistBackoff = wait.Backoff{Duration: 800 * time.Millisecond, Factor: 2, Jitter: 1, Steps: 10, Cap: 30 * time.Second}

const relistBackoffReset = 2 * time.Minute

// Failure is the end of an attempt to watch.
type Failure struct {
	Err   error
	Cause Cause
	// Count is the number of failures with this cause since a watch was last established.
	Count int
	// MayBeTransient means that the caller must keep its objects, because the cause is not certain yet.
	MayBeTransient bool
	// Listed means that the attempt could list the kind before it failed.
	Listed bool
}

// Loop watches one kind. It is not safe for concurrent use.
type Loop struct {
	// Kind is for log messages. Example has the expected type, and may be nil.
	Kind    string
	Example runtime.Object
	List    cache.ListWithContextFunc
	Watch   cache.WatchFuncWithContext
	// Client may be nil. A fake clientset tells the reflector that it cannot stream lists.
	Client any
	Store  cache.ReflectorStore

	hasWatched bool
	counts     [Forbidden + 1]int
}

// Failures fills the store until ctx is done, and yields each failure. The next attempt starts as soon as the caller
// continues, so the caller must wait first.
func (l *Loop) Failures(ctx context.Context) iter.Seq[Failure] {
	return func(yield func(Failure) bool) {
		for {
			// A short list finds a missing CRD or permission with one request.
			_, err := l.List(ctx, metav1.ListOptions{Limit: 1})
			listed := err == nil
			if listed {
				err = l.runReflector(ctx)
			}
			if ctx.Err() != nil {
				return
			}

			f := Failure{Err: err, Cause: causeOf(err), Listed: listed}
			l.counts[f.Cause]++
			f.Count = l.counts[f.Cause]
			f.MayBeTransient = l.hasWatched && f.Count < conclusiveAfter[f.Cause]
			if !yield(f) {
				return
			}
		}
	}
}

// ResetCount restarts the count of the failures with a cause.
func (l *Loop) ResetCount(cause Cause) { l.counts[cause] = 0 }

// runReflector lists and watches until a request fails. An open watch keeps delivering events after its permission is
// revoked, so the store stays current until the reflector renews it.
func (l *Loop) runReflector(ctx context.Context) error {
	lw := cache.ToListWatcherWithWatchListSemantics(&cache.ListWatch{
		ListWithContextFunc: l.List,
		WatchFuncWithContext: func(ctx context.Context, opts metav1.ListOptions) (watch.Interface, error) {
			w, err := l.Watch(ctx, opts)
			if err == nil {
				l.hasWatched = true
				clear(l.counts[:])
			}
			return w, err
		},
	}, l.Client)

	logger := klog.FromContext(ctx)
	options := cache.ReflectorOptions{Name: "watchloop", TypeDescription: l.Kind, Logger: &logger}
	reflector := cache.NewReflectorWithOptions(lw, l.Example, l.Store, options)
	listAndWatch := func(ctx context.Context) (done bool, _ error) { return false, reflector.ListAndWatchWithContext(ctx) }
	return relistBackoff.DelayWithReset(clock.RealClock{}, relistBackoffReset).Until(ctx, true, true, listAndWatch)
}

func causeOf(err error) Cause {
	switch {
	case apierrors.IsNotFound(err), meta.IsNoMatchError(err):
		return Absent
	case apierrors.IsForbidden(err):
		return Forbidden
	}
	return Other
}
