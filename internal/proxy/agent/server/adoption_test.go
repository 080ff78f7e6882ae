package server

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/client"
)

// Until an apply has adopted its new worker, that worker looks foreign. A verified read must wait
// for the apply instead of reporting it.
func TestVerify_WaitsForReloadAdoption(t *testing.T) {
	t.Parallel()
	p := newPod(t)
	p.mustLoad(p.output("one"))
	request := p.request(p.output("two"))
	var reads atomic.Int32
	p.agent.disk.Intercept(func(string) error {
		// The agent writes its journal after the reload, to adopt the new worker.
		if reads.Load() > 0 {
			return nil
		}
		if seen, err := p.agent.haproxy.Observe(t.Context()); err != nil || seen.Info.PID == p.agent.published.Load().state.HAProxy.WorkerPID {
			return nil
		}
		reads.Add(1)
		ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
		defer cancel()
		if state, err := p.agent.verifiedState(ctx); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("a verified read during the reload returned %+v, %v, want it to wait", state, err)
		}
		return nil
	})
	result, err := p.client.Apply(t.Context(), p.target, request)
	if err != nil || !result.OK {
		t.Fatalf("apply: %+v, %v", result, err)
	}
	state, err := p.client.State(t.Context(), p.target, client.StateOptions{Verify: true})
	must(t, err)
	if reads.Load() != 1 || state.WorkerStatus != api.WorkerOwned || state.RunningPlanID != result.PlanID {
		t.Errorf("%d reads during the reload, then the state %+v; want 1 and an owned worker with plan %s", reads.Load(), state, result.PlanID)
	}
}
