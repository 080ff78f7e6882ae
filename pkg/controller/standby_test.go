package controller

import (
	"context"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/internal/haproxy/check"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/test/framework/fakeapi"
)

// standbyRecorder accepts every output, and records the plans of the Standby checks.
type standbyRecorder struct {
	mu    sync.Mutex
	plans []string
}

func (r *standbyRecorder) Check(ctx context.Context, o *checkpoint.Output, p check.Priority) (check.Validation, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if p == check.Standby {
		r.plans = append(r.plans, o.PlanID())
	}
	return acceptingChecker{}.Check(ctx, o, p)
}

func (r *standbyRecorder) checked() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return strings.Join(r.plans, " ")
}

func TestStandby_ChecksEachNewestCheckpointOnceAndWritesNothing(t *testing.T) {
	install(t, func(t *testing.T, in *installation) {
		checker := &standbyRecorder{} // the leader has it too, and must request no such check
		in.checker = checker
		in.addPod()
		in.set(version(1))
		in.start("leader")
		pass(2 * throttle)
		first := in.intent().PlanID

		var writes atomic.Int64
		in.start("standby")
		pass(firstStandbyCheck / 2)
		in.server.Hooks(fakeapi.Hooks{Before: func(_ context.Context, c fakeapi.Call) error {
			if c.Client == "standby" && c.Writes() {
				writes.Add(1)
			}
			return nil
		}})
		pass(3 * standbyCheckInterval)
		in.set(version(2))
		pass(3 * standbyCheckInterval)

		if diff := cmp.Diff(first+" "+in.intent().PlanID, checker.checked()); diff != "" {
			t.Errorf("checked plans (-want +got):\n%s", diff)
		}
		if writes.Load() > 0 {
			t.Errorf("the standby has sent %d writes", writes.Load())
		}
	})
}
