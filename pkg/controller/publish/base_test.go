package publish

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-project/holdfast/internal/checkpoint"
)

func TestBaseState_DefersCheckpoint(t *testing.T) {
	promotedAt := time.Unix(1000, 0)
	id := checkpoint.OutputID{PlanID: "plan", Checksum: "checksum"}
	for name, tc := range map[string]struct {
		delta           *checkpoint.ServerDelta
		changedAt, want time.Duration // since promotedAt; want is 0 if the checkpoint is not deferred
	}{
		"no delta":                         {changedAt: time.Minute},
		"until changes pause":              {&checkpoint.ServerDelta{Base: id}, time.Minute, 70 * time.Second},
		"for at most five minutes":         {&checkpoint.ServerDelta{Base: id}, 295 * time.Second, 5 * time.Minute},
		"the delta has half its limit":     {&checkpoint.ServerDelta{Base: id, Servers: strings.Repeat("A", 4<<10)}, time.Minute, 0},
		"the base is from an earlier term": {&checkpoint.ServerDelta{}, time.Minute, 0},
	} {
		state := baseState{newest: checkpoint.NewBase(nil, id), promotedAt: promotedAt, delta: tc.delta}
		want := time.Time{}
		if tc.want != 0 {
			want = promotedAt.Add(tc.want)
		}
		if got := state.deferUntil(promotedAt.Add(tc.changedAt), 10*time.Second); !got.Equal(want) {
			t.Errorf("%s: deferUntil() = %v, want %v", name, got, want)
		}
	}
}

// A new route has no server delta. Storing the receipt before it would use up the publish interval,
// and the fleet would be unrecoverable for that long.
func TestPublisher_DeferredReceiptDoesNotDelayNextCheckpoint(t *testing.T) {
	t.Parallel()
	for name, acknowledged := range map[string]bool{"the route is acknowledged": true, "the route is never acknowledged": false} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := startPublisher(t, newAPI(t), &fakeFence{})
				defer r.stop()
				r.deploy(sampleOutput(t, "base"), 1)
				time.Sleep(2 * r.settings.Interval)
				base := r.PinNewestBase()
				r.ConfirmBase(base, &checkpoint.ServerDelta{Base: base.ID})
				r.deploy(sampleOutput(t, "endpoint"), 2)
				time.Sleep(time.Second)

				route := sampleOutput(t, "route")
				r.ConfirmBase(base, nil)
				synctest.Wait()
				r.EnqueueOutput(route, route.ID(), 3)
				time.Sleep(2 * time.Second) // the pods reload
				if !acknowledged {
					time.Sleep(r.settings.Interval)
					wantPointers(t, r.api, "endpoint", "base")
					return
				}
				r.EnqueueReceipt(route, route.ID(), 3, entryFor(route, "p1"))
				synctest.Wait()
				wantPointers(t, r.api, "route", "base")
			})
		})
	}
}
