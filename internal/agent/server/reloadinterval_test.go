package server

import (
	"strings"
	"testing"
	"time"

	"github.com/holdfast-project/holdfast/internal/agent/api"
	"github.com/holdfast-project/holdfast/internal/plan"
)

// The minimum reload interval must not delay changes that need no reload.
func TestReloadInterval_DoesNotDelayRuntimeOperations(t *testing.T) {
	t.Parallel()
	p := newPod(t)
	start := p.richOutput("start").with("maps/hosts.map", "a.example one\n")
	p.mustLoad(start)
	next := start.with("maps/hosts.map", "a.example one\nb.example two\n")
	request := p.request(next)
	request.MinReloadInterval = time.Minute
	request.Manifest.InPlaceOps = true
	request.Manifest.Ops = []plan.Operation{{Kind: plan.OpMapAdd, Path: "maps/hosts.map", Key: "b.example", Value: "two"}}
	result, err := p.client.Apply(t.Context(), p.target, request)
	if err != nil || result.Mode != api.OutcomeRuntime {
		t.Fatalf("map row change within the interval: %+v, %v", result, err)
	}
	request = p.request(p.richOutput("other"))
	request.MinReloadInterval = time.Minute
	result, err = p.client.Apply(t.Context(), p.target, request)
	if err != nil || result.Mode != api.OutcomeScheduled || time.Until(*result.ReloadPendingAt) < 30*time.Second {
		t.Fatalf("a reload within the interval: %+v, %v", result, err)
	}

	// While that reload is scheduled, an address change still takes effect immediately. The output
	// as a whole waits for the reload.
	moved := p.richOutput("other").edit(t, api.ConfigPath, "127.0.0.1:1 weight", "127.0.0.9:99 weight")
	result = p.applyOps(moved, plan.Operation{Kind: plan.OpServerAddress, Backend: "b", Server: "s1", Address: "127.0.0.9", Port: 99})
	if result.Mode != api.OutcomeScheduled {
		t.Errorf("address change while a reload is scheduled: %+v", result)
	}
	eventually(t, "the server's new address", func() bool { // HAProxy applies it asynchronously.
		response, err := queryCLI(t.Context(), p.layout.WorkerSocket(), "show servers state b")
		return err == nil && strings.Contains(response, " s1 127.0.0.9 ")
	})
	if p.served() != "start" {
		t.Errorf("frontend serves %q", p.served())
	}
	if state := p.state(true); state.InvariantViolation != "" || state.AppliedPlanID != result.PlanID {
		t.Errorf("state before the scheduled reload: %+v", state)
	}
}
