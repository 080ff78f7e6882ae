package server

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/haproxy"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/runtimeapi"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/runtimeops"
	"github.com/holdfast-project/holdfast/internal/util/backoff"
	"github.com/holdfast-project/holdfast/test/framework/effort"
)

// A worker that starts after an in-place update loads the updated files. The agent must not
// attribute the previous worker's operations to it.
func TestInPlace_WorkerRestart(t *testing.T) {
	t.Parallel()
	p := newPod(t)
	start := p.richOutput("start")
	p.mustLoad(start)
	set := runtimeops.Operation{Kind: runtimeops.OpMapSet, Path: "maps/hosts.map", Key: "b.example", Value: "x"}
	next := start.edit(t, "maps/hosts.map", "two words", "x")
	p.mustApplyInPlace(next, set)
	before := p.stateWithoutOldWorkers()
	p.restartAgent()
	if diff := cmp.Diff(before, p.state(true)); diff != "" {
		t.Errorf("state across a restart of the agent (-before +after):\n%s", diff)
	}
	p.restartHAProxy()
	p.mustRun(next, "after a restart of HAProxy")
	// A file-only update must preserve which plan the worker originally loaded.
	p.mustApplyInPlace(start, runtimeops.Operation{Kind: runtimeops.OpMapSet, Path: "maps/hosts.map", Key: "b.example", Value: "two words"})
	noted := start.with("note.txt", "x")
	if result := p.apply(noted); result.Mode != api.OutcomeFileOnly || result.WorkerOpsPlanID != result.PlanID || result.RunningPlanID == result.PlanID {
		t.Errorf("file-only update after an in-place update: %+v", result)
	}
	// Kill the worker between the state request and the apply.
	request := p.requestWithOps(next.with("note.txt", "x"), set)
	must(t, syscall.Kill(int(p.state(true).HAProxy.WorkerPID), syscall.SIGKILL))
	_ = p.haproxy.Wait()
	p.haproxy = nil
	p.startHAProxy()
	result, err := p.client.Apply(t.Context(), p.target, p.withPatch(request))
	if err != nil || !result.OK {
		t.Fatalf("apply: %+v, %v", result, err)
	}
	if state := p.waitForScheduledReload(); state.InvariantViolation != "" || state.AppliedPlanID != request.Manifest.PlanID {
		t.Errorf("unexpected final state: %+v", state)
	}
}

// The agent is killed at each step of an in-place update. After a restart, the update must be
// either complete or undone, with a partially updated worker reloaded.
func TestInPlace_SurvivesKillAtEveryStep(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	p := newPod(t)
	current := p.richOutput("start").with("maps/hosts.map", "k 0\n")
	p.mustLoad(current)
	p.stop()
	between := false
	stride := int64(iterations(1, 3))
	for step := int64(1); ; step += stride {
		value := fmt.Sprint(step)
		next := current.with("maps/hosts.map", "k "+value+"\n")
		doomed := p.startAgentProcess(step)
		request := p.requestWithOps(next, runtimeops.Operation{Kind: runtimeops.OpMapSet, Path: "maps/hosts.map", Key: "k", Value: value})
		writeFile(t, doomed.armed, "")
		_, err := p.client.Apply(t.Context(), p.target, p.withPatch(request))
		killed := doomed.wasKilled(t, err)
		rows := func() string {
			rows, err := queryCLI(t.Context(), p.layout.WorkerSocket(), "show map maps/hosts.map")
			must(t, err)
			return rows
		}
		changed := strings.HasSuffix(rows(), " k "+value+"\n\n")
		p.startAgent()
		state := p.state(true)
		what := fmt.Sprintf("step %d (%s, apply: %v)", step, doomed.where(), err)
		file, _ := os.ReadFile(filepath.Join(p.layout.Current(), "maps/hosts.map"))
		applied := state.AppliedPlanID == request.Manifest.PlanID
		if applied != (string(file) == "k "+value+"\n") || state.Phase != api.PhaseConfigured {
			t.Fatalf("%s: file is %q, %+v", what, file, state)
		}
		if moved := strings.HasSuffix(rows(), " k "+value+"\n\n"); state.InvariantViolation != "" || moved != applied {
			t.Fatalf("%s: applied %t, rows %q, violation %q", what, applied, rows(), state.InvariantViolation)
		}
		between = between || changed && !applied
		p.checkNoLeftovers(what)
		if killed {
			if result := p.apply(next); !result.OK {
				t.Fatalf("%s: reapplying the same output had outcome %s", what, result.Mode)
			}
		}
		p.stop()
		if !killed {
			t.Logf("killed with stride %d over %d steps", stride, step-1)
			break
		}
		current = next
	}
	if !between {
		t.Error("no step left the worker partially updated, so the test did not cover that case")
	}
}

// HAProxy restarts while an in-place update switches sets. It could have loaded either set, so the
// agent must reload.
func TestInPlace_ReloadsIfWorkerRestartsDuringSwitch(t *testing.T) {
	t.Parallel()
	p := newPod(t)
	start := p.richOutput("start")
	p.mustLoad(start)
	next := start.edit(t, "maps/hosts.map", "two words", "x")
	request := p.requestWithOps(next, runtimeops.Operation{Kind: runtimeops.OpMapSet, Path: "maps/hosts.map", Key: "b.example", Value: "x"})
	worker := p.state(true).HAProxy
	restarted := false
	p.agent.disk.Intercept(func(step string) error {
		if restarted || step != "rename "+p.layout.Current() {
			return nil
		}
		restarted = true // HAProxy restarts from the old set, which is still current.
		_ = syscall.Kill(int(worker.WorkerPID), syscall.SIGKILL)
		_ = p.haproxy.Wait()
		p.haproxy = nil
		p.startHAProxy()
		s := &haproxy.Client{MasterSocket: p.layout.MasterSocket(), WorkerSocket: p.layout.WorkerSocket()}
		for {
			if seen, err := s.ObserveBoth(t.Context()); err == nil && seen.Info.PID != worker.WorkerPID {
				return nil
			}
			if err := backoff.Sleep(t.Context(), haproxy.PollStart); err != nil {
				return err
			}
		}
	})
	result, err := p.client.Apply(t.Context(), p.target, p.withPatch(request))
	must(t, err)
	if !restarted || result.Mode != api.OutcomeReload || len(result.OpResults) != 1 {
		t.Fatalf("apply outcome %s: %+v", result.Mode, result)
	}
	p.agent.disk.Intercept(nil)
	p.mustRun(next, "after the worker was lost")
	p.mustApplyInPlace(start, runtimeops.Operation{Kind: runtimeops.OpMapSet, Path: "maps/hosts.map", Key: "b.example", Value: "two words"})
	p.checkNoLeftovers("afterwards")
}

// A file that cannot be reused is requested before any operation runs.
func TestInPlace_RequestsMissingFileFirst(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	p := newPod(t)
	start := p.richOutput("start")
	p.mustLoad(start)
	next := start.edit(t, "maps/hosts.map", "two words", "x")
	request := p.requestWithOps(next, runtimeops.Operation{Kind: runtimeops.OpMapSet, Path: "maps/hosts.map", Key: "b.example", Value: "x"})
	must(t, os.Remove(filepath.Join(p.layout.Current(), "paths.lst")))
	if result, err := p.client.Apply(t.Context(), p.target, p.withPatch(request)); err != nil || result.Mode != api.OutcomeRuntime {
		t.Fatalf("apply: %+v, %v", result, err)
	}
	if state := p.state(true); state.Phase != api.PhaseConfigured || state.InvariantViolation != "" {
		t.Errorf("phase %s, violation %q", state.Phase, state.InvariantViolation)
	}
	p.checkNoLeftovers("afterwards")
}

// In-place updates ignore the minimum reload interval. A fallback to a reload is scheduled as
// usual, and the partially updated worker is reported as drifted until then.
func TestInPlace_FallbackRespectsReloadInterval(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	p := newPod(t, func(p *pod) { p.reloadInterval = api.MaxReloadInterval })
	start := p.richOutput("start")
	p.mustLoad(start)
	set := runtimeops.Operation{Kind: runtimeops.OpMapSet, Path: "maps/hosts.map", Key: "b.example", Value: "x"}
	next := start.edit(t, "maps/hosts.map", "two words", "x")
	p.mustApplyInPlace(next, set)
	set.Value = "y"
	last := start.edit(t, "maps/hosts.map", "two words", "y")
	result := p.applyOps(last, set, runtimeops.Operation{Kind: runtimeops.OpMapDelete, Path: "maps/hosts.map", Key: "not-there"})
	if result.Mode != api.OutcomeScheduled || len(result.OpResults) != 2 || result.ReloadPendingAt == nil {
		t.Fatalf("apply outcome %s: %+v", result.Mode, result)
	}
	if state := p.state(true); state.InvariantViolation != runtimeapi.ViolationMaps {
		t.Errorf("state before the scheduled reload: %+v", state)
	}
	p.rescheduleAndWait(0)
	p.mustRun(last, "after the scheduled reload")
}
