package check

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/google/go-cmp/cmp"
)

// queueHarness adds callers to a queue one at a time and records the order in which they run.
type queueHarness struct {
	queue queue
	order []string
	next  chan struct{}
}

func (l *queueHarness) enter(ctx context.Context, name string, priority Priority) {
	go func() {
		_, release, err := l.queue.acquire(ctx, priority, "plan")
		if err != nil {
			l.order = append(l.order, name+" gave up")
			return
		}
		l.order = append(l.order, name)
		<-l.next
		release()
	}()
	synctest.Wait()
}

func (l *queueHarness) proceed() {
	l.next <- struct{}{}
	synctest.Wait()
}

func TestQueue_RunsAllChecksInPriorityOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &queueHarness{next: make(chan struct{})}
		l.enter(t.Context(), "running", Rehearsal)
		l.enter(t.Context(), "rehearsal", Rehearsal)
		l.enter(t.Context(), "isolation", Isolation)
		l.enter(t.Context(), "first output", NewOutput)
		l.enter(t.Context(), "second output", NewOutput)
		l.enter(t.Context(), "recovery", Recovery)
		for range 6 {
			l.proceed()
		}
		want := []string{"running", "recovery", "first output", "second output", "isolation", "rehearsal"}
		if diff := cmp.Diff(want, l.order); diff != "" {
			t.Errorf("order of checks (-want +got):\n%s", diff)
		}
		l.enter(t.Context(), "after the queue emptied", Rehearsal)
		if last := l.order[len(l.order)-1]; last != "after the queue emptied" {
			t.Errorf("a check did not run although the queue was empty")
		}
		l.proceed()
	})
}

func TestQueue_RemovesCanceledCaller(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &queueHarness{next: make(chan struct{})}
		ctx, cancel := context.WithCancel(t.Context())
		l.enter(t.Context(), "running", NewOutput)
		l.enter(ctx, "hasty", Recovery)
		l.enter(t.Context(), "patient", Rehearsal)
		cancel()
		synctest.Wait()
		l.proceed()
		l.proceed()
		if diff := cmp.Diff([]string{"running", "hasty gave up", "patient"}, l.order); diff != "" {
			t.Errorf("order of checks (-want +got):\n%s", diff)
		}
	})
}

func TestQueue_ReleasesSlotGrantedDuringCancellation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := &queue{}
		for range 50 {
			_, release, err := q.acquire(t.Context(), NewOutput, "plan")
			if err != nil {
				t.Fatalf("acquire() = %v, want a free slot", err)
			}
			ctx, cancel := context.WithCancel(t.Context())
			go func() {
				if _, release, err := q.acquire(ctx, NewOutput, "plan"); err == nil {
					release()
				}
			}()
			synctest.Wait()
			cancel()
			release() // usually runs before the canceled caller has left the queue
			synctest.Wait()
			if len(q.slots) > 0 {
				t.Fatal("the canceled caller's slot was not released")
			}
		}
	})
}

func TestQueue_PreemptsRunningRehearsal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &queueHarness{next: make(chan struct{})}
		running, release, err := l.queue.acquire(t.Context(), Rehearsal, "plan")
		if err != nil {
			t.Fatal(err)
		}
		l.enter(t.Context(), "rehearsal", Rehearsal)
		if running.Err() != nil {
			t.Error("a rehearsal was preempted by another rehearsal")
		}
		l.enter(t.Context(), "output", NewOutput)
		if running.Err() == nil {
			t.Error("the rehearsal was not canceled although a more urgent check is waiting")
		}
		release()
		synctest.Wait()
		if diff := cmp.Diff([]string{"output"}, l.order); diff != "" {
			t.Errorf("order of checks (-want +got):\n%s", diff)
		}
		l.proceed()
		l.proceed()
	})
}

func TestQueue_RecoveryWaitsForRehearsalOfSamePlan(t *testing.T) {
	for rehearsed, want := range map[string]bool{"plan": false, "other": true} {
		synctest.Test(t, func(t *testing.T) {
			l := &queueHarness{next: make(chan struct{})}
			running, release, err := l.queue.acquire(t.Context(), Rehearsal, rehearsed)
			if err != nil {
				t.Fatal(err)
			}
			l.enter(t.Context(), "recovery", Recovery)
			if canceled := running.Err() != nil; canceled != want {
				t.Errorf("the rehearsal of %q was canceled = %t, want %t", rehearsed, canceled, want)
			}
			release()
			l.proceed()
		})
	}
}
