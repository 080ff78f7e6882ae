package server

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/client"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/freeport"
)

// canaryPod is a pod that serves "before", with a readiness path and an HTTPS listener.
type canaryPod struct {
	*pod
	pem    string
	probes []api.Probe
}

func newCanaryPod(t *testing.T) *canaryPod {
	t.Helper()
	p := &canaryPod{pod: newPod(t)}
	p.locked(func(a *agent) { a.probeTimeout = waitLimit }) // A slow machine must not fail a probe.
	certificate, key := p.certs.Issue("shop.example", nil)
	p.pem = string(certificate) + string(key)
	p.probes = []api.Probe{
		{Name: "ready", Protocol: api.ProtocolHTTP, Port: int32(p.port), Path: "/ready", ExpectedStatus: 204},
		{Name: "https", Protocol: api.ProtocolTCP, Port: int32(p.tlsPort())},
		{Name: "shop", Protocol: api.ProtocolHTTPS, Port: int32(p.tlsPort()), Host: "shop.example"},
	}
	p.mustLoad(p.site("before"))
	return p
}

// site returns the pod's output. edits are pairs of old and new configuration text.
func (p *canaryPod) site(body string, edits ...string) output {
	config := strings.Replace(p.config(body), "    http-request return", fmt.Sprintf(`    bind "${POD_IP}:%d" ssl crt shop.pem
    http-request return status 204 if { path /ready }
    http-request return`, p.tlsPort()), 1)
	return output{api.ConfigPath: strings.NewReplacer(edits...).Replace(config), "shop.pem": p.pem}
}

// movedHTTPS returns an output whose HTTPS listener is on another port.
func (p *canaryPod) movedHTTPS() output {
	return p.site("after", fmt.Sprint(":", p.tlsPort()), fmt.Sprint(":", freeport.Reserve(p.t)))
}

// heldSite returns an output whose readiness path leads to a server that fails the probe, but only
// after release is called. arrived is closed once a probe waits for that server.
func (p *canaryPod) heldSite() (o output, arrived <-chan struct{}, release func()) {
	waiting := make(chan struct{})
	released := make(chan struct{})
	arrive := sync.OnceFunc(func() { close(waiting) })
	release = sync.OnceFunc(func() { close(released) })
	backend := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		arrive()
		<-released
		w.WriteHeader(http.StatusServiceUnavailable)
	}))
	p.t.Cleanup(backend.Close)
	p.t.Cleanup(release)
	o = p.site("after", "timeout server 1s", "timeout server 1m",
		"http-request return status 204 if { path /ready }", "default_backend held", `string "after"`, `string "after" unless { path /ready }`)
	o[api.ConfigPath] += fmt.Sprintf("backend held\n    server s %s\n", backend.Listener.Addr())
	return o, waiting, release
}

func (p *canaryPod) canaryRequest(o output) client.ApplyRequest {
	request := p.request(o)
	request.Manifest.Canary = &api.Canary{Probes: p.probes}
	request.MinReloadInterval = api.MaxReloadInterval // A canary ignores it.
	return request
}

func (p *canaryPod) applyCanary(o output) *api.Result {
	p.t.Helper()
	result, err := p.client.Apply(p.t.Context(), p.target, p.canaryRequest(o))
	must(p.t, err)
	return result
}

// startCanary sends a canary apply in the background and returns when a probe has arrived.
func (p *canaryPod) startCanary(ctx context.Context, o output, arrived <-chan struct{}) <-chan error {
	p.t.Helper()
	request := p.canaryRequest(o)
	done := make(chan error, 1)
	go func() {
		_, err := p.client.Apply(ctx, p.target, request)
		done <- err
	}()
	select {
	case <-arrived:
	case err := <-done:
		p.t.Fatalf("apply ended before its probe arrived: %v\n%s", err, p.log)
	}
	return done
}

// wantRestored checks that the pod is back in the given state and serves "before".
func (p *canaryPod) wantRestored(before *api.State) {
	p.t.Helper()
	state := p.state(true)
	if diff := cmp.Diff(before.Plans, state.Plans); diff != "" {
		p.t.Errorf("plans (-want +got):\n%s", diff)
	}
	if state.AppliedToken != before.AppliedToken || state.Phase != api.PhaseConfigured || state.InvariantViolation != "" {
		p.t.Errorf("token %v, phase %s, violation %q; want token %v on a configured pod", state.AppliedToken, state.Phase, state.InvariantViolation, before.AppliedToken)
	}
	if got := p.served(); got != "before" {
		p.t.Errorf("pod serves %q, want the previous output", got)
	}
	p.checkNoLeftovers("after the canary")
}

func TestCanary_RestoresPreviousOutputIfProbeFails(t *testing.T) {
	t.Parallel()
	p := newCanaryPod(t)
	for _, tc := range []struct {
		name           string
		output         output
		probe, message string
	}{
		{"renamed readiness path", p.site("after", "/ready", "/readyz"), "ready", fmt.Sprintf(`probe "ready": GET :%d/ready responded with 200, want 204`, p.port)},
		{"moved HTTPS port", p.movedHTTPS(), "https", fmt.Sprintf(`probe "https": connection to :%d was refused`, p.tlsPort())},
		{"listener on another address", p.site("after", fmt.Sprint("${POD_IP}:", p.tlsPort()), fmt.Sprint("127.0.0.2:", p.tlsPort())),
			"https", fmt.Sprintf(`probe "https": connection to :%d was refused`, p.tlsPort())},
	} {
		before := p.state(true)
		began := time.Now()
		result := p.applyCanary(tc.output)
		t.Logf("%s: rejected and restored in %s", tc.name, time.Since(began))
		if diff := cmp.Diff(&api.ErrorDetail{Stage: api.StageProbe, Message: tc.message}, result.Error); diff != "" {
			t.Fatalf("%s: error (-want +got):\n%s", tc.name, diff)
		}
		if result.OK || result.Mode != api.OutcomeRejected || result.FailedProbe != tc.probe || result.Plans != before.Plans || result.AppliedToken != before.AppliedToken {
			t.Errorf("%s: result = %+v, want a rejection by %s with the previous plan running", tc.name, result, tc.probe)
		}
		p.wantRestored(before)
	}
	if got := metricValue(t, p.agent.metrics.violations.WithLabelValues(violationForeignWorker)); got != 0 {
		t.Errorf("counted %v foreign workers, want none", got)
	}
}

func TestCanary_CommitsIfNoProbeRegresses(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	p := newCanaryPod(t)
	for _, body := range []string{"all probes pass", "one probe already fails"} {
		began := time.Now()
		result := p.applyCanary(p.site(body))
		t.Logf("%s: committed in %s", body, time.Since(began))
		if !result.OK || result.Mode != api.OutcomeReload || result.RunningPlanID != result.PlanID || p.served() != body {
			t.Fatalf("%s: result = %+v, %+v; want a reload", body, result, result.Error)
		}
		p.probes = append(p.probes, api.Probe{Name: "closed", Protocol: api.ProtocolTCP, Port: int32(freeport.Reserve(t))})
	}
}

func TestCanary_RejectsProbeOfAgent(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	p := newCanaryPod(t)
	before := p.state(true)
	for _, address := range []string{p.agentAddr, p.healthAddr} {
		p.probes = []api.Probe{{Name: "agent", Protocol: api.ProtocolTCP, Port: int32(netip.MustParseAddrPort(address).Port())}}
		if result := p.applyCanary(p.site("after")); result.OK || result.FailedProbe != "agent" || result.HAProxy != before.HAProxy {
			t.Errorf("probe of %s: result = %+v, want a rejection without a reload", address, result)
		}
	}
	p.wantRestored(before)
}

func TestCanary_RestoresScheduledOutput(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	p := newCanaryPod(t)
	request := p.request(p.site("scheduled"))
	request.MinReloadInterval = api.MaxReloadInterval
	scheduled, err := p.client.Apply(t.Context(), p.target, request)
	if err != nil || scheduled.Mode != api.OutcomeScheduled {
		t.Fatalf("apply = %+v, %v; want it to be scheduled", scheduled, err)
	}
	result := p.applyCanary(p.movedHTTPS())
	if result.FailedProbe != "https" || result.AppliedToken != scheduled.AppliedToken || result.RunningPlanID != scheduled.PlanID || p.served() != "scheduled" {
		t.Errorf("result = %+v, want a rejection with plan %s running", result, scheduled.PlanID)
	}
}

// The previous worker keeps the dropped port open during its grace period.
func TestCanary_WaitsForPreviousWorkerToCloseListeners(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	p := newCanaryPod(t)
	p.mustLoad(p.site("before", "global\n", "global\n    grace 1s\n"))
	if result := p.applyCanary(p.movedHTTPS()); result.FailedProbe != "https" {
		t.Errorf("result = %+v, want a rejection by the https probe", result)
	}
}

func TestAwaitHandover_DoesNotWaitForConnections(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	p := newCanaryPod(t)
	o, arrived, _ := p.heldSite()
	previous := p.mustLoad(o).HAProxy.WorkerPID
	p.waitForHandover()
	conn, err := net.Dial("tcp", p.frontend())
	must(t, err)
	defer conn.Close()
	_, err = io.WriteString(conn, "GET /ready HTTP/1.1\r\nHost: shop.example\r\n\r\n")
	must(t, err)
	<-arrived
	p.mustLoad(p.site("after"))
	if began := time.Now(); !p.agent.haproxy.AwaitHandover(t.Context(), previous, waitLimit/2) || time.Since(began) >= waitLimit/2 {
		t.Error("awaitHandover() timed out, although the previous worker only has a connection left")
	}
}

func TestAwaitHandover_FailsWhilePreviousWorkerHangs(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	p := newCanaryPod(t)
	previous := p.mustLoad(p.site("before", "global\n", "global\n    grace 1h\n")).HAProxy.WorkerPID
	t.Cleanup(func() { _ = syscall.Kill(int(previous), syscall.SIGKILL) })
	p.mustLoad(p.site("after"))
	must(t, syscall.Kill(int(previous), syscall.SIGSTOP))
	if p.agent.haproxy.AwaitHandover(t.Context(), previous, 200*time.Millisecond) {
		t.Error("awaitHandover() = true, although the previous worker still has its listeners")
	}
}

// Without a worker, every probe would fail before the apply and be ignored.
func TestCanary_DoesNotStartWithoutWorker(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	p := newCanaryPod(t)
	before := p.state(true)
	request := p.canaryRequest(p.movedHTTPS())
	p.killHAProxy()
	if result, err := p.client.Apply(t.Context(), p.target, request); err == nil || !strings.Contains(err.Error(), "cannot start the canary") {
		t.Errorf("apply = %+v, %v; want it not to start", result, err)
	}
	p.startHAProxy()
	eventually(t, "a worker", func() bool { return p.state(true).WorkerStatus == api.WorkerOwned })
	p.wantRestored(before)
}

func TestCanary_FinishesAfterClientDisconnects(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	p := newCanaryPod(t)
	before := p.state(true)
	o, arrived, release := p.heldSite()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	done := p.startCanary(ctx, o, arrived)
	if diff := cmp.Diff(before.Plans, p.state(false).Plans); diff != "" {
		t.Errorf("plans during the canary (-want +got):\n%s", diff)
	}
	cancel()
	if err := <-done; !errors.Is(err, context.Canceled) {
		t.Errorf("apply error = %v, want a cancellation", err)
	}
	release()
	p.wantRestored(before)
	if last := p.state(true).LastApply; last.FailedProbe != "ready" {
		t.Errorf("last apply = %+v, want a rejection by the ready probe", last)
	}
}

// An ordinary apply that is interrupted after its reload is adopted at the next start.
func TestCanary_IsNotAdoptedAfterCrashDuringProbes(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	p := newCanaryPod(t)
	before := p.state(true)
	o, arrived, release := p.heldSite()
	done := p.startCanary(t.Context(), o, arrived)
	p.disk.Intercept(func(string) error { return errors.New("crashed") })
	release()
	must(t, <-done)
	p.stop()
	p.disk.Intercept(nil)
	if got := p.served(); got != "after" {
		t.Fatalf("pod serves %q before the restart, want the canary's output", got)
	}
	p.startAgent()
	if diff := cmp.Diff(before.Plans, p.state(false).Plans); diff != "" {
		t.Errorf("first plans after the restart (-want +got):\n%s", diff)
	}
	p.wantRestored(before)
}

// An agent process is killed at later and later disk writes of a failing canary, until HAProxy has
// loaded the output.
func TestCanary_RestoresPreviousSetAfterAgentIsKilled(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	p := newCanaryPod(t)
	before := p.state(true)
	harmful := p.movedHTTPS()
	p.probes = p.probes[1:2] // A TCP probe passes in time on any machine.
	killedAfterLoad := false
	for step := int64(1); !killedAfterLoad; step += int64(iterations(1, 4)) {
		p.stop()
		process := p.startAgentProcess(step)
		request := p.canaryRequest(harmful)
		writeFile(t, process.armed, "")
		_, err := p.client.Apply(t.Context(), p.target, request)
		if !process.wasKilled(t, err) {
			t.Fatalf("the agent was never killed while HAProxy ran the canary; tried %d steps", step)
		}
		killedAfterLoad = p.served() == "after"
		p.startAgent()
		if state := p.state(false); state.AppliedPlanID == request.Manifest.PlanID || state.RunningPlanID == request.Manifest.PlanID {
			t.Fatalf("killed before %s: the agent adopted the canary", process.where())
		}
		p.wantRestored(before)
	}
}
