package server

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/haproxy"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/requires"
)

// For each way in which a reload can succeed or fail, the result must reflect what the worker
// actually runs. See haproxy/haproxy #2992 and jcmoraisjr/haproxy-ingress #1351.
func TestReload_ResultReflectsWorker(t *testing.T) {
	t.Parallel()
	p := newPod(t)
	held, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	defer held.Close()
	good := p.output("good")
	warnings := ""
	for i := range 1500 {
		warnings += fmt.Sprintf("backend b%d\n    timeout http-request 1s\n    http-request redirect location /\n    http-request set-header x%d y\n", i, i)
	}
	bigMap := strings.Builder{}
	for i := range 4 << 20 / 256 {
		fmt.Fprintf(&bigMap, "host-%012d.example %s\n", i, strings.Repeat("x", 229))
	}

	// This case follows failed reloads, so HAProxy replaces the Unix sockets, and the agent must reload the committed set.
	const losesSockets = "port in use, in a form that the agent does not test"
	tests := []struct {
		name    string
		output  output
		wantErr string // expected part of the error message; empty if the reload must succeed
	}{
		{"valid configuration", good, ""},
		{"syntax error", output{api.ConfigPath: good[api.ConfigPath] + "    no-such-keyword\n"}, "unknown keyword 'no-such-keyword'"},
		{"missing map", output{api.ConfigPath: good[api.ConfigPath] + "    http-request deny if { path,map(absent.map) -m found }\n"}, "absent.map"},
		{"missing certificate", output{api.ConfigPath: good[api.ConfigPath] + "    bind 127.0.0.1:1 ssl crt absent.pem\n"}, "absent.pem"},
		{"port in use, which haproxy -c does not detect",
			output{api.ConfigPath: good[api.ConfigPath] + fmt.Sprintf("    bind %s\n", held.Addr())}, "in use"},
		{losesSockets, output{api.ConfigPath: good[api.ConfigPath] + fmt.Sprintf("    bind ipv4@%s\n", held.Addr())}, "in use"},
		{"1,500 warnings", output{api.ConfigPath: good[api.ConfigPath] + warnings}, ""},
		{"4 MiB map", output{api.ConfigPath: good[api.ConfigPath] +
			"    http-request deny if { path,map(big.map) -m found }\n"}.with("big.map", bigMap.String()), ""},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			before := p.state(true)
			began := time.Now()
			result := p.apply(tc.output)
			if took := time.Since(began); took > haproxy.ReloadTimeout/2 {
				t.Errorf("apply took %s, so a command probably timed out", took)
			}
			// HAProxy pauses the old worker while it cannot bind a port. The apply must outlast that pause.
			if got := p.served(); got != "good" {
				t.Errorf("frontend serves %q right after the apply", got)
			}
			after := p.state(true)
			if tc.wantErr == "" {
				checkLoaded(t, p, before, result, after)
				return
			}
			if tc.name == losesSockets {
				if after.HAProxy == before.HAProxy {
					t.Error("the worker without Unix sockets still serves")
				}
				before.HAProxy = after.HAProxy
			}
			checkRejected(t, before, result, after, tc.wantErr)
		})
	}
}

func checkLoaded(t *testing.T, p *pod, before *api.State, result *api.Result, after *api.State) {
	t.Helper()
	if !result.OK || result.Mode != api.OutcomeReload {
		t.Fatalf("apply outcome %s: %+v\n%s", result.Mode, result.Error, p.log)
	}
	if before.HAProxy.WorkerPID == result.HAProxy.WorkerPID || !result.HAProxy.HasWorker() {
		t.Errorf("worker is %+v, was %+v: want a new one", result.HAProxy, before.HAProxy)
	}
	if after.RunningPlanID != result.PlanID || after.Phase != api.PhaseConfigured || after.WorkerStatus != api.WorkerOwned {
		t.Errorf("unexpected state: running plan %s, phase %s, worker %s", after.RunningPlanID, after.Phase, after.WorkerStatus)
	}
}

func checkRejected(t *testing.T, before *api.State, result *api.Result, after *api.State, message string) {
	t.Helper()
	if result.OK || result.Mode != api.OutcomeRejected || result.Error == nil || result.Error.Stage != api.StageReload {
		t.Fatalf("apply outcome %s: %+v", result.Mode, result.Error)
	}
	if !strings.Contains(result.Error.Message, message) {
		t.Errorf("message is %q, want it to contain %q", result.Error.Message, message)
	}
	if diff := cmp.Diff(before.Plans, after.Plans); diff != "" {
		t.Errorf("plans changed (-before +after):\n%s", diff)
	}
	if before.HAProxy != after.HAProxy || after.InvariantViolation != "" {
		t.Errorf("worker is %+v, was %+v; violation %q", after.HAProxy, before.HAProxy, after.InvariantViolation)
	}
}

// Reloads must not refuse or reset any client connection.
func TestReload_DropsNoConnections(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	p := newPod(t)
	p.mustLoad(p.output("start"))
	stop := p.keepRequesting()
	defer stop()
	for i := range iterations(100, 15) {
		p.mustLoad(p.output(fmt.Sprint("reload-", i)))
	}
}

// While the port is in use, the previous output stays on disk. The same request succeeds once the
// port is free. See haproxy/haproxy #1883 and jcmoraisjr/haproxy-ingress #696.
func TestReload_SucceedsOncePortIsFree(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	p := newPod(t)
	p.mustLoad(p.output("before"))
	held, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	o := output{api.ConfigPath: p.output("after")[api.ConfigPath] + fmt.Sprintf("    bind %s\n", held.Addr())}
	request := p.request(o)
	result, err := p.client.Apply(t.Context(), p.target, request)
	if err != nil || result.Mode != api.OutcomeRejected {
		t.Fatalf("apply with the port in use: %+v, %v", result, err)
	}
	if got := p.served(); got != "before" {
		t.Errorf("frontend serves %q", got)
	}
	config, err := os.ReadFile(p.layout.Current() + "/haproxy.cfg")
	if err != nil || string(config) != p.config("before") {
		t.Errorf("previous configuration is not on disk (read error: %v)", err)
	}
	held.Close()
	if result, err = p.client.Apply(t.Context(), p.target, request); err != nil || result.Mode != api.OutcomeReload {
		t.Fatalf("the same apply with the port free: %+v, %v", result, err)
	}
	if got := p.served(); got != "after" {
		t.Errorf("frontend serves %q", got)
	}
}

// After a rejected first apply, recovery can still configure the pod, but leaders of earlier terms
// are fenced.
func TestApply_RejectedFirstOutputKeepsBootstrapPhase(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	p := newPod(t)
	if !p.state(true).IsBootstrap() {
		t.Fatalf("a new pod is not a bootstrap pod: %+v", p.state(true))
	}
	request := output{api.ConfigPath: "nonsense\n"}.request(api.Token{LeaderEpoch: 7, RenderSeq: 1})
	result, err := p.client.Apply(t.Context(), p.target, request)
	if err != nil || result.Mode != api.OutcomeRejected {
		t.Fatalf("apply: %+v, %v", result, err)
	}
	state := p.state(true)
	if !state.IsBootstrap() || state.EpochFloor != 7 {
		t.Errorf("pod is %s with floor %d, want bootstrap with floor 7", state.Phase, state.EpochFloor)
	}
	older := p.output("older").request(api.Token{LeaderEpoch: 6, RenderSeq: 9})
	_, err = p.client.Apply(t.Context(), p.target, older)
	wantConflict(t, err, api.ReasonStaleEpoch)
}

// Applying the same output again is a no-op. Resending the same manifest returns the original
// result.
func TestApply_NoopAndRetry(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	p := newPod(t)
	request := p.request(p.output("one"))
	first, err := p.client.Apply(t.Context(), p.target, request)
	if err != nil || first.Mode != api.OutcomeReload {
		t.Fatalf("apply: %+v, %v", first, err)
	}
	again, err := p.client.Apply(t.Context(), p.target, request)
	must(t, err)
	if diff := cmp.Diff(first, again); diff != "" {
		t.Errorf("repeat (-first +again):\n%s", diff)
	}
	noop := p.apply(p.output("one"))
	if noop.Mode != api.OutcomeNoop || noop.HAProxy != first.HAProxy || noop.AppliedToken.RenderSeq != 2 {
		t.Errorf("same output with a new token: %+v", noop)
	}
	forced := p.request(p.output("one"))
	forced.Manifest.Mode = api.ModeReload
	result, err := p.client.Apply(t.Context(), p.target, forced)
	if err != nil || result.Mode != api.OutcomeReload || result.HAProxy == first.HAProxy {
		t.Errorf("forced reload: %+v, %v", result, err)
	}
}

// If the result of a reload cannot be determined, the apply reports that and restores the previous set, so
// HAProxy restarts with the previous set.
func TestReload_UnresolvedRestoresPreviousSet(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	p := newPod(t)
	first := p.mustLoad(p.output("one"))
	request := p.request(p.output("two"))
	p.killHAProxy()
	p.locked(func(a *agent) { a.haproxy.ReloadTimeout = time.Millisecond })
	result, err := p.client.Apply(t.Context(), p.target, request)
	if err != nil || result.OK || result.Error.Stage != api.StageUnresolved {
		t.Fatalf("apply without HAProxy: %+v, %v", result, err)
	}
	p.locked(func(a *agent) { a.haproxy.ReloadTimeout = waitLimit }) // repairWorker needs time to reload the restarted HAProxy.
	p.startHAProxy()
	eventually(t, "the agent to recognize the restarted worker", func() bool { return p.state(false).WorkerStatus == api.WorkerOwned })
	if state := p.state(true); state.RunningPlanID != first.PlanID {
		t.Errorf("runs %s, want %s", state.RunningPlanID, first.PlanID)
	}
	eventually(t, "the previous output to be served", func() bool { return p.served() == "one" })
	p.mustLoad(p.output("two"))
}

func TestDefaultBootstrap_IsValid(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	binary := requires.HAProxy(t)
	path := filepath.Join(t.TempDir(), "bootstrap.cfg")
	must(t, os.WriteFile(path, defaultBootstrap, 0o600))
	check := exec.CommandContext(t.Context(), binary, "-c", "-dW", "-f", path)
	check.Env = append(os.Environ(), "POD_IP=127.0.0.1")
	if output, err := check.CombinedOutput(); err != nil {
		t.Errorf("check of the built-in bootstrap: %v\n%s", err, output)
	}
}
