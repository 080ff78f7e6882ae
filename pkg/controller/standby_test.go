package controller_test

import (
	"context"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/internal/haproxy/check"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/pkg/controller"
	. "github.com/holdfast-project/holdfast/test/framework/controllertest"
	"github.com/holdfast-project/holdfast/test/framework/effort"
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
	return AcceptingChecker{}.Check(ctx, o, p)
}

func (r *standbyRecorder) checked() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return strings.Join(r.plans, " ")
}

func TestStandby_ChecksEachNewestCheckpointOnceAndWritesNothing(t *testing.T) {
	effort.SkipIfShort(t)
	Install(t, func(t *testing.T, in *Installation) {
		checker := &standbyRecorder{} // the leader has it too, and must request no such check
		in.Checker = checker
		in.AddPod()
		in.Set(Version(1))
		in.Start("leader")
		Pass(2 * Throttle)
		first := in.Intent().PlanID

		var writes atomic.Int64
		in.Start("standby")
		Pass(controller.FirstStandbyCheck / 2)
		in.Server.Hooks(fakeapi.Hooks{Before: func(_ context.Context, c fakeapi.Call) error {
			if c.Client == "standby" && c.Writes() {
				writes.Add(1)
			}
			return nil
		}})
		Pass(3 * controller.StandbyCheckInterval)
		in.Set(Version(2))
		Pass(3 * controller.StandbyCheckInterval)

		if diff := cmp.Diff(first+" "+in.Intent().PlanID, checker.checked()); diff != "" {
			t.Errorf("checked plans (-want +got):\n%s", diff)
		}
		if writes.Load() > 0 {
			t.Errorf("the standby has sent %d writes", writes.Load())
		}
	})
}
