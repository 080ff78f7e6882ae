package publish

import (
	"context"
	"errors"
	"net/http"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// runningPublisher is a Publisher whose Run loop runs in the test's synctest bubble.
type runningPublisher struct {
	*Publisher
	api  *testServer
	stop func()
}

func startPublisher(t *testing.T, api *testServer, f Fence, options ...func(*Publisher)) *runningPublisher {
	t.Helper()
	ctx, cancel := context.WithCancel(quietContext())
	p := newPublisher(api, f)
	for _, option := range options {
		option(p)
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		p.Run(ctx)
	}()
	return &runningPublisher{Publisher: p, api: api, stop: func() { cancel(); <-done }}
}

// deploy queues an output together with a receipt for it.
func (r *runningPublisher) deploy(o *checkpoint.Output, sequence uint64) {
	r.EnqueueOutput(o, o.ID(), sequence)
	r.EnqueueReceipt(o, o.ID(), sequence, entryFor(o, "pod-1"))
}

func (r *runningPublisher) ordinary() string {
	if cfg := read[v1alpha1.HAProxyCfg](r.api, ordinaryKey); cfg != nil {
		return cfg.Spec.Checksum
	}
	return ""
}

func TestPublisher_ThrottlesAfterFirstPublication(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := startPublisher(t, newStrictAPI(t), &fakeFence{})
		defer r.stop()
		r.deploy(sampleOutput(t, "a"), 1)
		synctest.Wait()
		wantPointers(t, r.api, "a")

		time.Sleep(time.Second)
		r.deploy(sampleOutput(t, "b"), 2)
		time.Sleep(time.Second)
		r.deploy(sampleOutput(t, "c"), 3)
		synctest.Wait()
		wantPointers(t, r.api, "a")
		time.Sleep(9 * time.Second)
		synctest.Wait()
		// Output "b" is never stored, because output "c" superseded it during the throttle
		// interval.
		wantPointers(t, r.api, "c", "a")
		if got := r.ordinary(); got != sampleOutput(t, "c").Checksum() {
			t.Errorf("ordinary output %s, want c", got)
		}
	})
}

func TestPublisher_WaitsForReceiptBeforePublishingOutput(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := startPublisher(t, newAPI(t), &fakeFence{})
		defer r.stop()
		a := sampleOutput(t, "a")
		r.EnqueueOutput(a, a.ID(), 1)
		time.Sleep(receiptWait / 2)
		synctest.Wait()
		if got := r.ordinary(); got != "" {
			t.Errorf("ordinary output %s was published before the wait for a receipt ended", got)
		}
		b := sampleOutput(t, "b")
		r.EnqueueOutput(b, b.ID(), 2)
		time.Sleep(receiptWait / 2) // No receipt arrives.
		synctest.Wait()
		if got := r.ordinary(); got != b.Checksum() {
			t.Errorf("ordinary output %q, want b", got)
		}
	})
}

func TestReceipts_OlderOutputDoesNotBecomeNewest(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := startPublisher(t, newAPI(t), &fakeFence{})
		defer r.stop()
		r.deploy(sampleOutput(t, "b"), 2)
		synctest.Wait()
		a := sampleOutput(t, "a")
		r.EnqueueReceipt(a, a.ID(), 1, entryFor(a, "pod-2"))
		time.Sleep(5 * time.Minute)
		synctest.Wait()
		wantPointers(t, r.api, "b")
	})
}

func TestReceipts_ScheduledReloadIsIgnored(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := startPublisher(t, newAPI(t), &fakeFence{})
		defer r.stop()
		a := sampleOutput(t, "a")
		r.EnqueueOutput(a, a.ID(), 1)
		scheduled := entryFor(a, "pod-1")
		scheduled.Mode = v1alpha1.ModeScheduled
		r.EnqueueReceipt(a, a.ID(), 1, scheduled)
		time.Sleep(time.Minute)
		wantPointers(t, r.api)
	})
}

func TestBlock_PreventsPublication(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := startPublisher(t, newAPI(t), &fakeFence{})
		defer r.stop()
		r.Block()
		r.deploy(sampleOutput(t, "a"), 1)
		time.Sleep(time.Hour)
		synctest.Wait()
		wantNoWrites(t, r.api)
		if err := r.Flush(t.Context()); !errors.Is(err, errBlocked) {
			t.Errorf("Flush() = %v, want errBlocked", err)
		}
		r.Unblock() // The output is unchanged, and its receipt is still queued.
		synctest.Wait()
		wantPointers(t, r.api, "a")
	})
}

func TestBlock_CancelsPublicationInProgress(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		api := newAPI(t)
		r := startPublisher(t, api, &fakeFence{})
		defer r.stop()
		var writes atomic.Int32
		api.setHooks(func(q request) error {
			if q.writes() && writes.Add(1) == 3 {
				r.Block()
			}
			return nil
		}, nil)
		r.deploy(sampleOutput(t, "a"), 1)
		synctest.Wait()
		// Files are written concurrently, so several writes were in flight.
		under := writes.Load()
		if under > 2+maxParallelWrites {
			t.Errorf("%d writes had started when Block was called", under)
		}
		time.Sleep(time.Minute)
		synctest.Wait()
		if after := writes.Load(); after != under {
			t.Errorf("%d writes were tried, want none after the block", after-under)
		}
		if cfg := read[v1alpha1.HAProxyCfg](api, ordinaryKey); cfg.Status.AuxiliaryFiles != nil {
			t.Error("references were committed after the block")
		}
		api.setHooks(nil, nil)
		r.Unblock()
		time.Sleep(time.Minute)
		synctest.Wait()
		wantPointers(t, api, "a")
	})
}

func TestFlush_BypassesThrottle(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		api := newAPI(t)
		r := startPublisher(t, api, &fakeFence{})
		defer r.stop()
		r.deploy(sampleOutput(t, "a"), 1)
		time.Sleep(defaultMinCheckpointInterval / 2)
		r.deploy(sampleOutput(t, "b"), 2)
		synctest.Wait()
		failures := 0
		api.setHooks(func(q request) error {
			if q.writes() && failures < 3 {
				failures++
				return apierrors.NewInternalError(errDown)
			}
			return nil
		}, nil)
		began := time.Now()
		must(t, r.Flush(t.Context()))
		if took := time.Since(began); took > 3*time.Second {
			t.Errorf("flush took %s", took)
		}
		wantPointers(t, api, "b", "a")
	})
}

func TestFlush_StopsAtDeadline(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		api := newAPI(t)
		r := startPublisher(t, api, &fakeFence{})
		defer r.stop()
		r.deploy(sampleOutput(t, "a"), 1)
		synctest.Wait()
		api.setHooks(func(request) error { return apierrors.NewInternalError(errDown) }, nil)
		r.deploy(sampleOutput(t, "b"), 2)
		ctx, cancel := context.WithTimeout(t.Context(), 15*time.Second)
		defer cancel()
		began := time.Now()
		if err := r.Flush(ctx); err == nil {
			t.Error("flush succeeded without an API server")
		}
		if took := time.Since(began); took > 15*time.Second {
			t.Errorf("flush took %s", took)
		}
		api.setHooks(nil, nil)
		wantPointers(t, api, "a")
	})
}

func TestDrainPublishesNothingAfterAnotherReplicaTookTheLease(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		api := newAPI(t)
		f := &fakeFence{}
		r := startPublisher(t, api, f)
		defer r.stop()
		r.deploy(sampleOutput(t, "a"), 1)
		time.Sleep(defaultMinCheckpointInterval / 2)
		r.deploy(sampleOutput(t, "b"), 2)
		synctest.Wait()
		f.set(func(f *fakeFence) { f.endAt = 1 })
		api.takeRequests()
		if err := r.Flush(t.Context()); !errors.Is(err, fencing.ErrFenced) {
			t.Errorf("Flush() = %v, want ErrFenced", err)
		}
		wantNoWrites(t, api)
		wantPointers(t, api, "a")
	})
}

func TestPublisher_DoesNotRetryPermanentRejection(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		api := newAPI(t)
		r := startPublisher(t, api, &fakeFence{})
		defer r.stop()
		tries := 0
		api.setHooks(func(q request) error {
			if q.writes() {
				tries++
				return statusError(http.StatusInternalServerError, "etcdserver: request is too large")
			}
			return nil
		}, nil)
		r.accept(sampleOutput(t, "a"), 1)
		time.Sleep(time.Hour)
		synctest.Wait()
		if tries != 1 {
			t.Errorf("%d attempts, want 1", tries)
		}
		api.setHooks(nil, nil)
		r.accept(sampleOutput(t, "b"), 2)
		time.Sleep(time.Minute)
		synctest.Wait()
		if got := r.ordinary(); got != sampleOutput(t, "b").Checksum() {
			t.Errorf("ordinary output %q, want the next one", got)
		}
	})
}

func TestPublisher_RetriesWithBackoff(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		api := newAPI(t)
		r := startPublisher(t, api, &fakeFence{})
		defer r.stop()
		tries := 0
		api.setHooks(func(q request) error {
			tries++
			return apierrors.NewInternalError(errDown)
		}, nil)
		r.deploy(sampleOutput(t, "a"), 1)
		time.Sleep(time.Hour)
		synctest.Wait()
		if tries < 60 || tries > 200 {
			t.Errorf("%d attempts in an hour, want about one per minute for each of the two publications", tries)
		}
		api.setHooks(nil, nil)
		time.Sleep(2 * time.Minute)
		synctest.Wait()
		wantPointers(t, api, "a")
	})
}

func TestPublisher_WritesWhileIdleOnlyToRepair(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		api := newAPI(t)
		r := startPublisher(t, api, &fakeFence{})
		defer r.stop()
		r.deploy(sampleOutput(t, "a"), 1)
		time.Sleep(time.Minute)
		api.takeRequests()
		time.Sleep(time.Hour)
		synctest.Wait()
		wantNoWrites(t, api)
		api.remove(sharedMap(t, api))
		api.remove(ordinaryKey)
		time.Sleep(3 * time.Minute)
		synctest.Wait()
		wantPointers(t, api, "a")
	})
}

func TestSettingsFor_PublishIntervalDefaultsToTenSeconds(t *testing.T) {
	t.Parallel()
	if got := SettingsFor(&v1alpha1.HAProxyTemplateConfig{}).Interval; got != 10*time.Second {
		t.Errorf("Interval = %s, want the 10s of ADR-0033", got)
	}
}
