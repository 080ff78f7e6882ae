package server

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/client"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/filestore"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/haproxy"
	"github.com/holdfast-project/holdfast/test/framework/certificates"
	"github.com/holdfast-project/holdfast/test/framework/freeport"
	"github.com/holdfast-project/holdfast/test/framework/polling"
	"github.com/holdfast-project/holdfast/test/framework/requires"
)

const (
	testPodUID      = "11111111-aaaa-4aaa-8aaa-111111111111"
	testTemplateUID = "22222222-bbbb-4bbb-8bbb-222222222222"
	waitLimit       = 60 * time.Second // Only failing tests reach this timeout.
)

// pod simulates a proxy pod on this machine, with a directory, a real HAProxy, an agent and a
// client.
type pod struct {
	t              *testing.T
	dir            string
	layout         filestore.Layout
	port           int // frontend port
	agentAddr      string
	healthAddr     string
	haproxy        *exec.Cmd
	log            *lockedBuffer
	certs          *certificates.Authority
	disk           *filestore.Disk
	reloadInterval time.Duration
	uploadTimeout  time.Duration
	maxOld         int             // zero selects the default
	secondPort     int             // second frontend port, allocated by tlsPort
	logs           context.Context // carries the agent's logger
	agent          *agent
	stop           func()
	client         *client.Client
	target         client.Target
	seq            uint64
	// sent holds the api.Content of earlier requests by plan proof.
	sent sync.Map
}

// newPod initializes a directory and starts HAProxy and an agent. The options run before both start.
func newPod(t *testing.T, options ...func(*pod)) *pod {
	t.Helper()
	p := newStoppedPod(t)
	for _, option := range options {
		option(p)
	}
	p.startHAProxy()
	p.startAgent()
	return p
}

func newStoppedPod(t *testing.T) *pod {
	t.Helper()
	return newStoppedPodWith(t, func(string) {})
}

// newStoppedPodWith initializes a pod without starting it. prepare runs on the shared directory
// first.
func newStoppedPodWith(t *testing.T, prepare func(shared string)) *pod {
	t.Helper()
	if runtime.GOOS != "linux" {
		t.Skip("tests with a real HAProxy depend on /proc and other Linux features")
	}
	requires.HAProxy(t)
	// Prefer memory unless TMPDIR is set, because fsync on a disk also waits for other tests'
	// writes.
	dir, err := os.MkdirTemp(cmp.Or(os.Getenv("TMPDIR"), "/dev/shm"), "hf")
	must(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	l, err := filestore.NewLayout(filepath.Join(dir, "d"))
	must(t, err)
	must(t, os.Mkdir(l.Dir, 0o700))
	prepare(l.Dir)
	p := &pod{t: t, dir: dir, layout: l, port: freeport.Reserve(t), certs: newTestCA(t), disk: &filestore.Disk{},
		uploadTimeout: uploadTimeout, log: &lockedBuffer{}, logs: t.Context()}
	issueSecret(t, p.certs, filepath.Join(dir, "agent-tls"), api.AgentName)
	issueSecret(t, p.certs, filepath.Join(dir, "controller-tls"), api.ControllerName)
	must(t, initializeDir(t.Context(), p.disk, l, []byte(p.config("bootstrap"))))
	return p
}

// config returns a configuration that responds to every request with body, so that tests can tell
// outputs apart. The global section speeds up reloads: it skips loading the system CAs and avoids
// sizing tables for the maximum number of open files.
func (p *pod) config(body string) string {
	return fmt.Sprintf(`global
    default-path config
    maxconn 500
    httpclient.ssl.verify none
defaults
    mode http
    timeout connect 1s
    timeout client 10s
    timeout server 1s
frontend main
    bind "${POD_IP}:%d"
    http-request return status 200 content-type text/plain string %q
`, p.port, body)
}

// startAgent runs an agent with its listeners until the test ends.
func (p *pod) startAgent() {
	p.t.Helper()
	server := p.newServer()
	ctx, cancel := context.WithCancel(p.logs)
	done := make(chan struct{})
	var ended error
	go func() {
		defer close(done)
		ended = server.Run(ctx)
	}()
	stopped := sync.OnceFunc(func() {
		cancel()
		if <-done; ended != nil {
			p.t.Errorf("agent exited with an error: %v", ended)
		}
	})
	p.t.Cleanup(stopped)
	p.agent = server.agent
	p.stop = stopped
	polling.Pace{Delay: haproxy.PollStart}.Eventually(p.t, "starting the agent", waitLimit, func() error {
		select {
		case <-done:
			p.t.Fatalf("agent exited during startup: %v", ended)
		default:
		}
		return polling.Expect(server.agent.ready(), "not ready; HAProxy log:\n%s", p.log)
	})
}

// restartAgent restarts the agent and keeps the client's identity.
func (p *pod) restartAgent() {
	target := p.target
	p.stop()
	p.startAgent()
	target.Address = p.target.Address
	p.target = target
}

func (p *pod) newServer() *Server {
	p.t.Helper()
	server, err := New(p.newConfig())
	must(p.t, err)
	server.agent.disk = p.disk
	server.agent.slots = filestore.NewSlotPool(p.disk, server.agent.layout)
	server.agent.haproxy.ReloadTimeout = waitLimit
	return server
}

// newConfig returns the configuration for a new agent process and points the client at that agent.
func (p *pod) newConfig() Config {
	p.t.Helper()
	p.agentAddr = fmt.Sprintf("127.0.0.1:%d", freeport.Reserve(p.t))
	p.healthAddr = fmt.Sprintf("127.0.0.1:%d", freeport.Reserve(p.t))
	var err error
	p.client, err = client.New(filepath.Join(p.dir, "controller-tls"))
	must(p.t, err)
	p.t.Cleanup(p.client.Close)
	p.target = client.Target{PodName: "edge-0", PodUID: testPodUID, TemplateUID: testTemplateUID, Address: p.agentAddr}
	return Config{
		Dir: p.layout.Dir, PodName: "edge-0", PodUID: testPodUID,
		ListenAddress: p.agentAddr, HealthAddress: p.healthAddr, CertDir: filepath.Join(p.dir, "agent-tls"),
		Version: "test", MinReloadInterval: p.reloadInterval, MaxOldWorkers: cmp.Or(p.maxOld, defaultMaxOldWorkers), Registry: prometheus.NewRegistry(),
	}
}

func (p *pod) state(verify bool) *api.State {
	p.t.Helper()
	state, err := p.client.State(p.t.Context(), p.target, client.StateOptions{Verify: verify})
	must(p.t, err)
	return state
}

// locked runs change while holding the agent's lock.
func (p *pod) locked(change func(a *agent)) {
	p.t.Helper()
	must(p.t, p.agent.lock.Acquire(p.t.Context(), 1))
	defer p.agent.lock.Release(1)
	change(p.agent)
	p.agent.publishState()
}

// stateWithoutOldWorkers waits until all old workers have exited and returns the verified state.
func (p *pod) stateWithoutOldWorkers() *api.State {
	p.t.Helper()
	eventually(p.t, "exit of all old workers", func() bool { return p.state(true).OldWorkers.Count == 0 })
	return p.state(true)
}

// request returns an apply request for the output that expects the pod's current state.
func (p *pod) request(o output) client.ApplyRequest {
	p.t.Helper()
	state := p.state(true)
	p.seq++
	request := o.request(api.Token{LeaderEpoch: max(1, state.EpochFloor), RenderSeq: p.seq})
	request.Manifest.ExpectedPrevPlanID = state.AppliedPlanID
	request.Manifest.ExpectedPrevPlanProof = state.AppliedPlanProof
	request.Manifest.ExpectedPrevToken = state.AppliedToken
	request.Held = state.Files
	p.sent.Store(request.Manifest.PlanProof, contentOf(request))
	return request
}

func contentOf(r client.ApplyRequest) api.Content {
	return api.Content{Plan: r.Plan, Files: r.Manifest.Files, Parts: r.Parts}
}

// withPatch adds a patch to a request if the pod's plan is known, as the controller does.
func (p *pod) withPatch(request client.ApplyRequest) client.ApplyRequest {
	if base, ok := p.sent.Load(request.Manifest.ExpectedPrevPlanProof); ok {
		request.Patch = api.NewPatch(base.(api.Content), contentOf(request))
	}
	return request
}

func (p *pod) apply(o output) *api.Result {
	p.t.Helper()
	result, err := p.client.Apply(p.t.Context(), p.target, p.withPatch(p.request(o)))
	must(p.t, err)
	return result
}

// mustLoad applies an output and requires a successful reload.
func (p *pod) mustLoad(o output) *api.Result {
	p.t.Helper()
	result := p.apply(o)
	if !result.OK || result.Mode != api.OutcomeReload {
		p.t.Fatalf("apply outcome %s, want a reload: %+v\n%s", result.Mode, result.Error, p.log)
	}
	return result
}

// waitForHandover waits until only the current worker accepts connections. The previous worker
// also does until it has handled its stop signal.
func (p *pod) waitForHandover() {
	p.t.Helper()
	master := p.layout.MasterSocket()
	eventually(p.t, "soft stop of all old workers", func() bool {
		seen, _ := (&haproxy.Client{MasterSocket: master}).Observe(p.t.Context())
		return !slices.ContainsFunc(seen.Old, func(old haproxy.OldWorker) bool {
			ctx, cancel := context.WithTimeout(p.t.Context(), haproxy.CommandTimeout)
			defer cancel()
			info, _ := new(haproxy.Client).QueryWorker(ctx, master, fmt.Sprintf("@!%d ", old.PID), old.PID)
			return info.Stopping == 0
		})
	})
}

// served returns the frontend's response body, once only the current worker accepts connections.
func (p *pod) served() string {
	p.t.Helper()
	p.waitForHandover()
	return p.servedNow()
}

// servedNow is like served but does not wait. Use it when the master or an old worker is
// unresponsive.
func (p *pod) servedNow() string {
	p.t.Helper()
	// A reused connection could reach the previous worker.
	fresh := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	response, err := fresh.Get("http://" + p.frontend() + "/")
	if err != nil {
		return err.Error()
	}
	defer response.Body.Close()
	body, _ := io.ReadAll(response.Body)
	return string(body)
}

func (p *pod) frontend() string { return fmt.Sprintf("127.0.0.1:%d", p.port) }

func metricValue(t *testing.T, metric prometheus.Metric) float64 {
	t.Helper()
	var out dto.Metric
	must(t, metric.Write(&out))
	return out.GetCounter().GetValue() + out.GetGauge().GetValue()
}

// eventually polls until the condition is true and fails the test after waitLimit.
func eventually(t *testing.T, what string, condition func() bool) {
	t.Helper()
	polling.Fast.True(t, "waiting for "+what, waitLimit, condition)
}

// lockedBuffer is a buffer that a test can read while a process writes to it.
type lockedBuffer struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (b *lockedBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.b.Write(p)
}

func (b *lockedBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.b.String()
}
