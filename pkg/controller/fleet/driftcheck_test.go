package fleet

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/runtimeops"
)

func TestDriftCheck_RunsOncePerIntervalAndDelaysNoUpdate(t *testing.T) {
	for _, tc := range []struct {
		name   string
		period time.Duration
	}{
		{"frequent updates", 7 * time.Second},
		{"rare updates", 70 * time.Second},
	} {
		t.Run(tc.name, func(t *testing.T) {
			env := newEnvWithPods(t, "a")
			a := env.agent("a")
			a.supportOps(runtimeops.OperationKinds()...)
			inTerm(t, env, func(t *testing.T, f *Fleet) {
				for i := range uint64(210 * time.Second / tc.period) {
					o := outputWithMap(t, i+1, "one", fmt.Sprintf("a %d\n", i))
					f.Deploy(o)
					synctest.Wait()
					if a.plan() != o.Plan.ID {
						t.Fatalf("update %d had to wait", i)
					}
					advanceTime(tc.period)
				}
				a.With(func() {
					if a.Reads != 4 || a.BlockingReads != 1 {
						t.Errorf("%d reads, of which %d block applies; want 4 and 1", a.Reads, a.BlockingReads)
					}
				})
			})
		})
	}
}

// A state that is older than the last apply must not become a receipt, but its finding must not be lost.
func TestDriftCheck_OvertakenByApply(t *testing.T) {
	for violation, wantRead := range map[string]bool{"": false, "worker_maps_are_the_files": true} {
		f := New(Settings{}, Dependencies{})
		check := &driftCheck{overlapped: true, done: make(chan struct{}), verifiedAt: time.Now(), state: &api.State{
			Phase: api.PhaseConfigured, WorkerStatus: api.WorkerOwned, InvariantViolation: violation, AppliedToken: api.Token{LeaderEpoch: 1, RenderSeq: 1},
		}}
		close(check.done)
		w := &podWorker{member: &member{}, check: check, predictedState: &api.State{AppliedToken: api.Token{LeaderEpoch: 1, RenderSeq: 2}}}
		usable, wait := f.syncDriftCheck(t.Context(), w, Pod{})
		if read := wait == 0 && w.predictedState == nil; usable != nil || read != wantRead {
			t.Errorf("violation %q: state is used: %t, pod is read again: %t", violation, usable != nil, read)
		}
	}
}
