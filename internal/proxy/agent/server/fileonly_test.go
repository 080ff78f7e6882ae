package server

import (
	"fmt"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/test/framework/effort"
)

// Files that workers do not load are replaced without a reload, and the result survives restarts
// of the agent and HAProxy.
func TestFileOnly_ReplacesFilesWithoutReload(t *testing.T) {
	t.Parallel()
	p := newPod(t)
	first := p.mustLoad(p.output("one").with("notes.txt", "a"))
	for i, o := range []output{
		p.output("one").with("notes.txt", "b"),
		p.output("one").with("notes.txt", "b").with("more.txt", "c"),
		p.output("one"),
	} {
		result := p.apply(o)
		if result.Mode != api.OutcomeFileOnly || result.HAProxy != first.HAProxy || result.AppliedPlanID != result.PlanID || result.RunningPlanID != result.PlanID {
			t.Fatalf("update %d: %+v", i, result)
		}
		if state := p.state(true); state.InvariantViolation != "" || state.LKGPlanID != result.PlanID || int(state.Generation) != 2*(i+1) {
			t.Errorf("state after update %d: %+v", i, state)
		}
		if repeat := p.apply(o); repeat.Mode != api.OutcomeNoop {
			t.Errorf("repeating update %d: outcome %s, want noop", i, repeat.Mode)
		}
	}
	before := p.stateWithoutOldWorkers()
	p.restartAgent()
	if diff := cmp.Diff(before, p.state(true)); diff != "" {
		t.Errorf("state across a restart of the agent (-before +after):\n%s", diff)
	}
	p.restartHAProxy()
	if diff := cmp.Diff(before, p.state(true), ignoreWorkerIdentity); diff != "" {
		t.Errorf("state across a restart of HAProxy (-before +after):\n%s", diff)
	}
	// A file that workers load needs a reload.
	p.mustLoad(p.output("one").with("a.map", "a b\n"))
	p.mustLoad(p.output("two").with("notes.txt", "b").with("a.map", "a b\n"))
	// So does a pod whose files were modified.
	writeFile(t, filepath.Join(p.layout.Current(), "notes.txt"), "changed")
	p.mustLoad(p.output("two").with("notes.txt", "d").with("a.map", "a b\n"))
}

// Like a reload, a file-only update is atomic at whichever step the agent crashes.
func TestFileOnly_SurvivesCrashAtEveryWrite(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	p := newPod(t)
	p.mustLoad(p.output("one").with("notes.txt", "0"))
	worker := p.state(true).HAProxy
	for step := int64(1); ; step++ {
		var count atomic.Int64
		p.agent.disk.Intercept(func(string) error {
			if count.Add(1) < step {
				return nil
			}
			return errCrash
		})
		next := fmt.Sprint(step)
		request := p.request(p.output("one").with("notes.txt", next))
		before := p.state(false).AppliedPlanID
		_, err := p.client.Apply(t.Context(), p.target, request)
		crashed := count.Load() >= step
		p.stop()
		p.agent.disk.Intercept(nil)
		p.startAgent()
		state := p.state(true)
		what := fmt.Sprintf("step %d (apply: %v)", step, err)
		notes, _ := os.ReadFile(filepath.Join(p.layout.Current(), "notes.txt"))
		if isNext := string(notes) == next; state.AppliedPlanID != before && !isNext || state.AppliedPlanID != request.Manifest.PlanID && isNext {
			t.Fatalf("%s: notes.txt contains %q, applied plan is %s, previous plan was %s", what, notes, state.AppliedPlanID, before)
		}
		if state.Phase != api.PhaseConfigured || state.InvariantViolation != "" || state.HAProxy != worker {
			t.Fatalf("%s: %+v", what, state)
		}
		p.checkNoLeftovers(what)
		if !crashed {
			t.Logf("crashed at each of %d steps", step-1)
			return
		}
	}
}
