package status

import (
	"context"
	"errors"
	"sync"
	"time"

	"golang.org/x/time/rate"
	"k8s.io/client-go/util/workqueue"
	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/internal/stored/fencing"
)

const (
	// WriteTimeout bounds a write. It exceeds the longest timeout of an admission webhook, 30
	// seconds, so that a webhook that hangs can still be reported.
	WriteTimeout = 35 * time.Second
	// resyncInterval is how often every status is compared with the cache. The comparison sends
	// no requests.
	resyncInterval = time.Minute
	// The backoff of one object doubles from minRetryDelay to maxRetryDelay.
	minRetryDelay = time.Second
	maxRetryDelay = time.Minute
	// retryRate (per second) and retryBurst bound the retries of all objects together, because
	// a missing RBAC permission makes thousands of them fail at once.
	retryRate  = 10
	retryBurst = 100
)

// newQueue returns a rate-limited workqueue. The queue starts a goroutine, which ends when runWorkers returns.
func newQueue[K comparable]() workqueue.TypedRateLimitingInterface[K] {
	return workqueue.NewTypedRateLimitingQueue(workqueue.NewTypedMaxOfRateLimiter(
		workqueue.NewTypedItemExponentialFailureRateLimiter[K](minRetryDelay, maxRetryDelay),
		&workqueue.TypedBucketRateLimiter[K]{Limiter: rate.NewLimiter(retryRate, retryBurst)},
	))
}

// runWorkers calls syncKey for the queued keys until ctx ends or the term is fenced. It retries
// all other errors, including Forbidden, because permissions and admission policies change.
func runWorkers[K comparable](
	ctx context.Context, queue workqueue.TypedRateLimitingInterface[K], workers int, syncKey func(context.Context, K) error,
) {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	var running sync.WaitGroup
	for range workers {
		running.Go(func() {
			for {
				key, shutDown := queue.Get()
				if shutDown || ctx.Err() != nil {
					return
				}

				switch err := syncKey(ctx, key); {
				case err == nil:
					queue.Forget(key)
				case ctx.Err() != nil || errors.Is(err, fencing.ErrFenced):
					stop()
				case queue.NumRequeues(key) == 0:
					klog.FromContext(ctx).Error(err, "Could not write a status, will retry", "object", key)
					queue.AddRateLimited(key)
				default:
					klog.FromContext(ctx).V(2).Info("Could not write a status, will retry", "object", key, "err", err)
					queue.AddRateLimited(key)
				}

				queue.Done(key)
			}
		})
	}

	<-ctx.Done()
	queue.ShutDown()
	running.Wait()
}
