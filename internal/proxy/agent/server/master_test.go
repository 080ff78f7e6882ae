package server

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/filestore"
	"github.com/holdfast-project/holdfast/test/framework/effort"
)

// The master is killed while the agent keeps running. HAProxy restarts with the same set, and the
// agent must recognize it.
func TestMaster_RestartIsRecognized(t *testing.T) {
	t.Parallel()
	p := newPod(t)
	p.mustLoad(p.output("one").with("a.map", "a b\n"))
	before := p.stateWithoutOldWorkers()
	must(t, p.haproxy.Process.Kill())
	_ = p.haproxy.Wait()
	p.haproxy = nil
	// A container's other processes are killed when its first process exits.
	_ = syscall.Kill(int(before.HAProxy.WorkerPID), syscall.SIGKILL)
	eventually(t, "the agent to report the missing worker", func() bool { return p.state(false).WorkerStatus == api.WorkerAbsent })
	if state := p.state(true); state.MasterStatus != api.MasterAbsent || state.OldWorkers != nil || state.Phase != api.PhaseConfigured ||
		state.HAProxy.HasWorker() || state.RunningPlanID != "" {
		t.Errorf("without a master: %+v", state)
	}
	p.startHAProxy()
	eventually(t, "the agent to recognize the restarted worker", func() bool { return p.state(false).WorkerStatus == api.WorkerOwned })
	after := p.state(true)
	if diff := cmp.Diff(before, after, ignoreWorkerIdentity); diff != "" {
		t.Errorf("state across a restart of the master (-before +after):\n%s", diff)
	}
	if after.HAProxy == before.HAProxy || p.served() != "one" || metricValue(t, p.agent.metrics.masterRestarts) != 1 {
		t.Errorf("worker %+v serves %q, %v restarts", after.HAProxy, p.served(), metricValue(t, p.agent.metrics.masterRestarts))
	}
	if noop := p.apply(p.output("one").with("a.map", "a b\n")); noop.Mode != api.OutcomeNoop {
		t.Errorf("the same output after the restart: %+v", noop)
	}
}

// The right nonce is not enough after a master restart, because the master may have loaded
// modified files.
func TestMaster_RestartWithModifiedFilesDisownsPod(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	p := newPod(t)
	p.mustLoad(p.output("one"))
	p.killHAProxy()
	writeFile(t, filepath.Join(p.layout.Current(), api.ConfigPath), p.config("changed"))
	p.startHAProxy()
	// The agent must notice without a verified read.
	var state *api.State
	eventually(t, "the agent to report the modified files", func() bool { state = p.state(false); return state.InvariantViolation != "" })
	if state.InvariantViolation != violationFiles || state.Phase != api.PhaseDisowned || state.AppliedPlanID != "" || state.RunningPlanID != "" {
		t.Errorf("state: %+v", state)
	}
	p.mustLoad(p.output("two"))
	if state = p.state(true); state.Phase != api.PhaseConfigured || state.InvariantViolation != "" {
		t.Errorf("after the next apply: %+v", state)
	}
}

// A master that accepts connections but does not respond is reported as silent, not absent. Its
// worker keeps serving.
func TestMaster_UnresponsiveDefersReload(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	p := newPod(t)
	p.mustLoad(p.output("one"))
	p.stateWithoutOldWorkers()
	request := p.request(p.output("two"))
	must(t, p.haproxy.Process.Signal(syscall.SIGSTOP))
	eventually(t, "the agent to report the silent master", func() bool { return p.state(false).MasterStatus == api.MasterUnresponsive })
	state := p.state(false)
	if state.WorkerStatus != api.WorkerAbsent || state.OldWorkers != nil || state.Phase != api.PhaseConfigured || state.HAProxy.HasWorker() {
		t.Errorf("state of a silent master: %+v", state)
	}
	if p.servedNow() != "one" {
		t.Errorf("frontend serves %q", p.servedNow())
	}
	// The number of old workers is unknown, so the reload has to wait.
	result, err := p.client.Apply(t.Context(), p.target, request)
	if err != nil || result.Mode != api.OutcomeScheduled {
		t.Errorf("apply with a silent master: %+v, %v", result, err)
	}
	must(t, p.haproxy.Process.Signal(syscall.SIGCONT))
	eventually(t, "the reload", func() bool { return p.state(false).ReloadPendingAt == nil })
	if state := p.state(true); state.RunningPlanID != request.Manifest.PlanID || state.MasterStatus != api.MasterResponsive || p.served() != "two" {
		t.Errorf("finally, the frontend serves %q: %+v", p.served(), state)
	}
}

func TestRestart_PhaseAfterDataLoss(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	tests := []struct {
		name   string
		loaded bool
		damage func(t *testing.T, p *pod)
		want   api.Phase
	}{
		{"new pod", false, func(*testing.T, *pod) {}, api.PhaseBootstrap},
		{"new pod without its journal", false,
			func(t *testing.T, p *pod) { must(t, os.Remove(p.layout.Journal())) }, api.PhaseDisowned},
		{"configured pod without the current symlink", true,
			func(t *testing.T, p *pod) { must(t, os.Remove(p.layout.Current())) }, api.PhaseDisowned},
		{"configured pod without set.json", true,
			func(t *testing.T, p *pod) { must(t, os.Remove(p.layout.Current()+"/../"+filestore.MetadataFile)) }, api.PhaseDisowned},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			p := newPod(t)
			if tc.loaded {
				p.mustLoad(p.output("one"))
			}
			p.stop()
			tc.damage(t, p)
			p.startAgent()
			state := p.state(true)
			if state.Phase != tc.want || state.IsBootstrap() != (tc.want == api.PhaseBootstrap) {
				t.Errorf("phase %s, bootstrap %t; want %s", state.Phase, state.IsBootstrap(), tc.want)
			}
			p.mustLoad(p.output("healed"))
		})
	}
}
