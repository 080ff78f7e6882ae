package server

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/pkg/agent/api"
	"github.com/holdfast-project/holdfast/pkg/agent/client"
	"github.com/holdfast-project/holdfast/pkg/plan"
)

// TestOperationsOnAKilledWorker: a worker that restarted with its container
// was loaded from the files, whatever was known of the one before.
func TestOperationsOnAKilledWorker(t *testing.T) {
	t.Parallel()
	p := newPod(t)
	start := p.rich("start")
	p.mustLoad(start)
	set := plan.Operation{Kind: plan.OpMapSet, Path: "maps/hosts.map", Key: "b.example", Value: "x"}
	next := start.edit(t, "maps/hosts.map", "two words", "x")
	p.mustMove(next, set)
	before := p.withoutOld()
	p.stop()
	p.startAgent()
	if diff := cmp.Diff(before, p.state(true)); diff != "" {
		t.Errorf("state over a restart of the agent (-before +after):\n%s", diff)
	}
	p.restartHAProxy()
	p.mustRun(next, "after a restart of HAProxy")
	// A file that no worker loads does not hide what the worker was loaded with.
	p.mustMove(start, plan.Operation{Kind: plan.OpMapSet, Path: "maps/hosts.map", Key: "b.example", Value: "two words"})
	noted := start.with("note.txt", "x")
	if result := p.apply(noted); result.Mode != api.OutcomeFileOnly || result.WorkerOpsPlanID != result.PlanID || result.RunningPlanID == result.PlanID {
		t.Errorf("a file exchanged beneath a changed worker: %+v", result)
	}
	// Killed between the read and the apply: there is no worker to change.
	request := p.request(next.with("note.txt", "x"))
	request.Manifest.InPlaceOps, request.Manifest.Ops = true, []plan.Operation{set}
	must(t, syscall.Kill(int(p.state(true).HAProxy.WorkerPID), syscall.SIGKILL))
	_ = p.haproxy.Wait()
	p.haproxy = nil
	p.startHAProxy()
	result, err := p.client.Apply(t.Context(), p.target, request)
	if err != nil || !result.OK {
		t.Fatalf("apply: %+v, %v", result, err)
	}
	if state := p.settled(); state.InvariantViolation != "" || state.AppliedPlanID != request.Manifest.PlanID {
		t.Errorf("afterwards: %+v", state)
	}
}

// TestP20KilledAtEveryOperation: an agent that is killed anywhere in an apply in
// place is found to have carried it out or not, and a worker in between is loaded
// again.
func TestP20KilledAtEveryOperation(t *testing.T) {
	t.Parallel()
	p := newPod(t)
	current := p.rich("start").with("maps/hosts.map", "k 0\n")
	p.mustLoad(current)
	p.stop()
	between, stride := false, int64(oftenUnlessFull(1, 3))
	for step := int64(1); ; step += stride {
		value := fmt.Sprint(step)
		next := current.with("maps/hosts.map", "k "+value+"\n")
		doomed := p.startDoomed(step)
		request := p.request(next)
		request.Manifest.InPlaceOps = true
		request.Manifest.Ops = []plan.Operation{{Kind: plan.OpMapSet, Path: "maps/hosts.map", Key: "k", Value: value}}
		writeFile(t, doomed.armed, "")
		_, err := p.client.Apply(t.Context(), p.target, request)
		killed := doomed.wasKilled(t, err)
		rows := func() string {
			rows, err := ask(t.Context(), p.layout.workerSocket(), "show map maps/hosts.map")
			must(t, err)
			return rows
		}
		changed := strings.HasSuffix(rows(), " k "+value+"\n\n")
		p.startAgent()
		state := p.state(true)
		what := fmt.Sprintf("step %d (%s, apply: %v)", step, doomed.where(), err)
		file, _ := os.ReadFile(filepath.Join(p.layout.current(), "maps/hosts.map"))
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
				t.Fatalf("%s: the same output again ended as %s", what, result.Mode)
			}
		}
		p.stop()
		if !killed {
			t.Logf("killed at one in %d of %d steps", stride, step-1)
			break
		}
		current = next
	}
	if !between {
		t.Error("no worker was left between two sets, so that nothing was tested")
	}
}

// TestAWorkerLostAtTheSwitch: HAProxy restarts while an apply in place makes
// its set current, so that it is unknown which set was loaded.
func TestAWorkerLostAtTheSwitch(t *testing.T) {
	t.Parallel()
	p := newPod(t)
	start := p.rich("start")
	p.mustLoad(start)
	next := start.edit(t, "maps/hosts.map", "two words", "x")
	request := p.request(next)
	request.Manifest.InPlaceOps = true
	request.Manifest.Ops = []plan.Operation{{Kind: plan.OpMapSet, Path: "maps/hosts.map", Key: "b.example", Value: "x"}}
	worker, restarted := p.state(true).HAProxy, false
	p.agent.disk.intercept(func(step string) error {
		if restarted || step != "rename "+p.layout.current() {
			return nil
		}
		restarted = true // from the old set, which is current still
		_ = syscall.Kill(int(worker.WorkerPID), syscall.SIGKILL)
		_ = p.haproxy.Wait()
		p.haproxy = nil
		p.startHAProxy()
		s := &haproxy{master: p.layout.masterSocket(), worker: p.layout.workerSocket()}
		for {
			if seen, err := s.observeBoth(t.Context()); err == nil && seen.Info.PID != worker.WorkerPID {
				return nil
			}
			if err := pause(t.Context(), pollStart); err != nil {
				return err
			}
		}
	})
	result, err := p.client.Apply(t.Context(), p.target, request)
	must(t, err)
	if !restarted || result.Mode != api.OutcomeReload || len(result.OpResults) != 1 {
		t.Fatalf("ended as %s: %+v", result.Mode, result)
	}
	p.agent.disk.intercept(nil)
	p.mustRun(next, "after the worker was lost")
	p.mustMove(start, plan.Operation{Kind: plan.OpMapSet, Path: "maps/hosts.map", Key: "b.example", Value: "two words"})
	p.checkNoLeftovers("afterwards")
}

// TestOperationsBesideALostFile: a file that cannot be carried over is missed after the
// operations. They are not committed, and the next apply brings everything.
func TestOperationsBesideALostFile(t *testing.T) {
	t.Parallel()
	p := newPod(t)
	start := p.rich("start")
	p.mustLoad(start)
	next := start.edit(t, "maps/hosts.map", "two words", "x")
	request := p.request(next)
	request.Manifest.InPlaceOps = true
	request.Manifest.Ops = []plan.Operation{{Kind: plan.OpMapSet, Path: "maps/hosts.map", Key: "b.example", Value: "x"}}
	must(t, os.Remove(filepath.Join(p.layout.current(), "paths.lst")))
	var conflict *client.ConflictError
	if result, err := p.client.Apply(t.Context(), p.target, request); !errors.As(err, &conflict) || conflict.Conflict.Reason != api.ReasonUnknownBaseline {
		t.Fatalf("apply: %+v, %v", result, err)
	}
	p.mustLoad(next)
	p.mustRun(next, "after the file was sent again")
	p.checkNoLeftovers("afterwards")
}

// TestOperationsAndPacing: what needs no reload waits for none. What falls back to
// one inside the interval waits like any other, and the worker in between is named.
func TestOperationsAndPacing(t *testing.T) {
	t.Parallel()
	p := layPod(t)
	p.pace = api.MaxReloadInterval
	p.startHAProxy()
	p.startAgent()
	start := p.rich("start")
	p.mustLoad(start)
	set := plan.Operation{Kind: plan.OpMapSet, Path: "maps/hosts.map", Key: "b.example", Value: "x"}
	next := start.edit(t, "maps/hosts.map", "two words", "x")
	p.mustMove(next, set)
	set.Value = "y"
	last := start.edit(t, "maps/hosts.map", "two words", "y")
	result := p.move(last, set, plan.Operation{Kind: plan.OpMapDelete, Path: "maps/hosts.map", Key: "not-there"})
	if result.Mode != api.OutcomeScheduled || len(result.OpResults) != 2 || result.ReloadPendingAt == nil {
		t.Fatalf("ended as %s: %+v", result.Mode, result)
	}
	if state := p.state(true); state.InvariantViolation != violationMaps {
		t.Errorf("in between: %+v", state)
	}
	p.dueIn(0)
	p.mustRun(last, "after the scheduled reload")
}
