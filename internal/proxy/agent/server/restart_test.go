package server

import (
	"context"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/fence"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/filestore"
	"github.com/holdfast-project/holdfast/test/framework/effort"
)

// ignoreWorkerIdentity ignores the fields that change when HAProxy restarts.
var ignoreWorkerIdentity = cmpopts.IgnoreFields(api.State{}, "HAProxy")

// A restarted agent must report the same state as before, without reloading HAProxy.
func TestRestart_PreservesState(t *testing.T) {
	t.Parallel()
	p := newPod(t)
	p.mustLoad(p.output("one").with("maps/hosts.map", "a b\n"))
	if _, err := p.client.Announce(t.Context(), p.target, 40); err != nil {
		t.Fatal(err)
	}
	before := p.stateWithoutOldWorkers()
	p.restartAgent()
	after := p.state(true)
	if diff := cmp.Diff(before, after); diff != "" {
		t.Errorf("state across a restart of the agent (-before +after):\n%s", diff)
	}
	if after.EpochFloor != 40 || !after.AppliedPlanStored {
		t.Errorf("floor %d, plan stored %t", after.EpochFloor, after.AppliedPlanStored)
	}
}

// HAProxy exits the master when a worker is killed, so the container restarts. An apply that
// arrives in between must succeed.
func TestApply_SucceedsAcrossHAProxyRestart(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	p := newPod(t)
	p.mustLoad(p.output("one"))
	must(t, syscall.Kill(int(p.state(true).HAProxy.WorkerPID), syscall.SIGKILL))
	_ = p.haproxy.Wait()
	p.haproxy = nil
	request := p.request(p.output("two"))
	done := make(chan *api.Result, 1)
	go func() {
		result, err := p.client.Apply(context.WithoutCancel(t.Context()), p.target, request)
		if err != nil {
			t.Errorf("apply: %v", err)
		}
		done <- result
	}()
	// Let the apply switch sets while HAProxy is down, then restart HAProxy.
	eventually(t, "the switch", func() bool {
		content, _ := os.ReadFile(filepath.Join(p.layout.Current(), api.ConfigPath))
		return string(content) == p.config("two")
	})
	p.startHAProxy()
	if result := <-done; result == nil || !result.OK {
		t.Fatalf("apply result: %+v", result)
	}
	if got := p.served(); got != "two" {
		t.Errorf("frontend serves %q", got)
	}
}

// A worker that loaded something else is reported as foreign, and the next apply repairs the pod.
func TestVerify_ReportsForeignWorker(t *testing.T) {
	t.Parallel()
	p := newPod(t)
	p.mustLoad(p.output("one"))
	nonce := filepath.Join(p.layout.Current(), "..", filestore.NonceFile)
	ours, err := os.ReadFile(nonce)
	must(t, err)
	writeFile(t, nonce, "global\n    description foreign\n    stats socket "+p.layout.WorkerSocket()+" mode 600 level admin expose-fd listeners\n")
	if _, err := queryCLI(t.Context(), p.layout.MasterSocket(), "reload"); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the foreign worker", func() bool {
		seen, err := p.agent.haproxy.Observe(t.Context())
		return err == nil && seen.Info.Description == "foreign"
	})
	writeFile(t, nonce, string(ours))
	var state *api.State
	eventually(t, "the agent to report the foreign worker", func() bool { state = p.state(false); return state.WorkerStatus == api.WorkerForeign })
	if state.Phase != api.PhaseDisowned || state.AppliedPlanID != "" || state.RunningPlanID != "" || state.InvariantViolation != violationForeignWorker {
		t.Errorf("state of a foreign worker: %+v", state)
	}
	p.mustLoad(p.output("two"))
	if state = p.state(true); state.Phase != api.PhaseConfigured || state.InvariantViolation != "" {
		t.Errorf("state after the next apply: %+v", state)
	}
}

// Any change to the committed set's files must be detected.
func TestVerify_ModifiedFilesDisownPod(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	tests := []struct {
		name   string
		damage func(t *testing.T, files string)
	}{
		{"one changed byte", func(t *testing.T, files string) { writeFile(t, filepath.Join(files, "a.map"), "a c\n") }},
		{"a removed file", func(t *testing.T, files string) { must(t, os.Remove(filepath.Join(files, "a.map"))) }},
		{"an added file", func(t *testing.T, files string) { writeFile(t, filepath.Join(files, "b.map"), "") }},
		{"a symlink to equal content in the set", func(t *testing.T, files string) {
			must(t, os.Remove(filepath.Join(files, "a.map")))
			must(t, os.Symlink("same.map", filepath.Join(files, "a.map")))
		}},
		{"a symlink to equal content elsewhere", func(t *testing.T, files string) {
			elsewhere := filepath.Join(t.TempDir(), "a.map")
			writeFile(t, elsewhere, "a b\n")
			must(t, os.Remove(filepath.Join(files, "a.map")))
			must(t, os.Symlink(elsewhere, filepath.Join(files, "a.map")))
		}},
	}
	p := newPod(t)
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			o := p.output(tc.name).with("a.map", "a b\n").with("same.map", "a b\n")
			p.mustLoad(o)
			tc.damage(t, p.layout.Current())
			state := p.state(true)
			if state.Phase != api.PhaseDisowned || state.InvariantViolation != violationFiles || state.AppliedPlanID != "" {
				t.Errorf("state after the damage: phase %s, violation %q, plan %q", state.Phase, state.InvariantViolation, state.AppliedPlanID)
			}
			// Applying the same output must reload, and must not reuse the modified file.
			p.mustLoad(o)
			if state = p.state(true); state.Phase != api.PhaseConfigured {
				t.Errorf("state after the next apply: %s", state.Phase)
			}
		})
	}
}

// A no-op must be based on hashing the files now, not on an earlier check.
func TestApply_ModifiedFilesPreventNoop(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	p := newPod(t)
	o := p.output("one").with("a.map", "a b\n")
	p.mustLoad(o)
	request := p.request(o)
	writeFile(t, filepath.Join(p.layout.Current(), "a.map"), "a c\n")
	result, err := p.client.Apply(t.Context(), p.target, request)
	if err != nil || result.Mode != api.OutcomeReload {
		t.Errorf("apply over damaged files: %+v, %v", result, err)
	}
	if state := p.state(true); state.Phase != api.PhaseConfigured {
		t.Errorf("phase after the apply: %s", state.Phase)
	}
}

// A pod that has files but no readable journal is disowned, so it rejects a recovery apply that
// expects a bootstrap pod.
func TestRestart_LostJournalDisownsPod(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	p := newPod(t)
	for _, damage := range []string{"", "{", `{"version":2,"current":"s0-00000000000000000000000000000000"}`} {
		p.mustLoad(p.output("one"))
		p.stop()
		if damage == "" {
			must(t, os.Remove(p.layout.Journal()))
		} else {
			writeFile(t, p.layout.Journal(), damage)
		}
		p.startAgent()
		state := p.state(true)
		if state.Phase != api.PhaseDisowned || state.IsBootstrap() || p.served() != "one" {
			t.Errorf("journal %q: phase %s, serves %q", damage, state.Phase, p.served())
		}
		recovery := p.request(p.output("recovered"))
		recovery.Manifest.ExpectedPhase = api.PhaseBootstrap
		_, err := p.client.Apply(t.Context(), p.target, recovery)
		wantConflict(t, err, api.ReasonPhaseMismatch)
		p.mustLoad(p.output("healed"))
	}
}

// After the "current" symlink is lost, the pod must still accept the term that it last saw.
func TestInitialize_KeepsFence(t *testing.T) {
	l := filestore.Layout{Dir: t.TempDir()}
	d := &filestore.Disk{}
	must(t, saveJournal(d, l, &journal{Current: filestore.NewSetID("s0"), Fence: fence.Fence{Token: api.Token{LeaderEpoch: 3}, Term: "leader"}}))
	must(t, initializeDir(t.Context(), d, l, nil))
	j, err := loadJournal(l)
	must(t, err)
	if _, c := j.Fence.Announce(3, "leader"); c != nil {
		t.Errorf("current leader is rejected: %v", c)
	}
}

func writeFile(t *testing.T, path, content string) {
	t.Helper()
	must(t, os.WriteFile(path, []byte(content), 0o600))
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
