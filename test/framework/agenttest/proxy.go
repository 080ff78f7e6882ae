package agenttest

import (
	"context"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/holdfast-project/holdfast/internal/endpoints"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/client"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/runtimeops"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/test/framework/polling"
	"github.com/holdfast-project/holdfast/test/framework/proxycommand"
)

// bootstrap listens on no port, so that pods can run in parallel.
const bootstrap = "global\n    httpclient.ssl.verify none\n"

// MallocConf is the value of MALLOC_CONF in the shipped HAProxy container.
const MallocConf = "lg_extent_max_active_fit:30"

// RunDir returns the directory of the pod's sockets, which is /var/lib/holdfast/run in a cluster.
func (a *Agent) RunDir() string { return filepath.Join(a.config.Dir, "run") }

// startMaster starts HAProxy as the manifests do.
func (a *Agent) startMaster(haproxy string, stdout io.Writer) {
	a.t.Helper()
	log, err := os.Create(filepath.Join(a.t.TempDir(), "log"))
	check(a.t, err)
	command := proxycommand.Wrap(a.RunDir(), haproxy, "-W", "-dr", "-S", a.RunDir()+"/master.sock,level,admin",
		"-f", a.config.Dir+"/current/haproxy.cfg", "-f", a.config.Dir+"/nonce.cfg")
	a.master = exec.CommandContext(a.t.Context(), command[0], command[1:]...)
	a.master.Env = append(os.Environ(), "MALLOC_CONF="+MallocConf)
	a.master.Stdout = stdout
	a.master.Stderr = log
	a.master.Cancel = func() error { return a.master.Process.Signal(syscall.SIGTERM) }
	a.master.WaitDelay = startTimeout
	check(a.t, a.master.Start())
	a.t.Cleanup(func() {
		_ = a.master.Wait() // stopped by the test's context
		_ = log.Close()
		if text, _ := os.ReadFile(log.Name()); a.t.Failed() {
			a.t.Logf("haproxy: %s", text)
		}
	})
}

// Signal sends a signal to the main process of HAProxy's container.
func (a *Agent) Signal(signal os.Signal) {
	a.t.Helper()
	check(a.t, a.master.Process.Signal(signal))
}

// Deploy applies an output, with runtime operations if possible, and reports whether HAProxy reloaded.
func (a *Agent) Deploy(output *checkpoint.Output) (reloaded bool) {
	a.t.Helper()
	result := a.Try(output, nil)
	if !result.OK {
		a.t.Fatalf("the agent rejected the output: %+v", result.Error)
	}
	return result.Mode == api.OutcomeReload
}

// Try applies an output, with a canary unless that is nil, and returns the agent's verdict.
func (a *Agent) Try(output *checkpoint.Output, canary *api.Canary) *api.Result {
	a.t.Helper()
	state, err := a.client.State(a.t.Context(), a.Target(), client.StateOptions{})
	check(a.t, err)
	encoded, err := output.EncodedPlan()
	check(a.t, err)
	parts := map[string][]byte{api.ConfigPath: output.Configuration}
	for _, artifact := range output.Artifacts {
		parts[artifact.RuntimePath] = artifact.Content
	}
	a.renderSeq = max(a.renderSeq, state.AppliedToken.RenderSeq) + 1
	manifest := api.Manifest{
		IdentityVersion: api.IdentityVersion, PlanID: output.PlanID(), PlanProof: api.PlanProof(encoded), PlanSchemaVersion: api.PlanSchemaVersion,
		Token: api.Token{LeaderEpoch: 1, RenderSeq: a.renderSeq}, Mode: api.ModeAuto,
		ExpectedPrevPlanID: state.AppliedPlanID, ExpectedPrevPlanProof: state.AppliedPlanProof, ExpectedPrevToken: state.AppliedToken,
		Canary: canary,
	}
	for _, f := range output.Plan.Files {
		manifest.Files = append(manifest.Files, api.Declare(api.File{Path: f.Path, Kind: f.Kind, ReloadOnChange: f.ReloadOnChange}, parts[f.Path]))
	}
	if a.deployed != nil && canary == nil {
		ops, ok := runtimeops.Diff(a.deployed, output.Plan, slices.Collect(maps.Keys(runtimeops.FindCRTLists(output.Configuration)))...)
		if ok && state.SupportsOps(ops) {
			manifest.InPlaceOps = true
			manifest.Ops = ops
		}
	}
	result, err := a.client.Apply(a.t.Context(), a.Target(), client.ApplyRequest{Manifest: manifest, Plan: encoded, Parts: parts})
	check(a.t, err)
	if result.OK {
		a.deployed = output.Plan
	}
	return result
}

// PreStop runs the agent's preStop hook until cancel is called or the test ends.
func (a *Agent) PreStop() (cancel func()) {
	a.t.Helper()
	ctx, cancel := context.WithCancel(a.t.Context())
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://agent"+api.RouteDrain+"?bound=5m", http.NoBody)
	check(a.t, err)
	transport := &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", a.RunDir()+"/agent.sock")
	}}
	var running sync.WaitGroup
	running.Go(func() {
		if response, err := transport.RoundTrip(request); err == nil {
			_ = response.Body.Close()
		}
	})
	a.t.Cleanup(running.Wait)
	return cancel
}

var workerLine = regexp.MustCompile(`(?m)^(\d+) +worker`)

// Terminate runs the preStop hook and sends HAProxy its stop signal. It waits until all workers are
// stopping, and none of them counts on a successor.
func (a *Agent) Terminate() {
	a.t.Helper()
	a.PreStop()
	check(a.t, a.master.Process.Signal(syscall.SIGUSR1))
	unaware := func(worker []string) bool {
		return strings.Contains(a.queryMaster("@!"+worker[1]+" show info"), "Stopping: 0") ||
			strings.Contains(a.queryMaster("@!"+worker[1]+" get var proc.replaced"), "value=<1>")
	}
	err := polling.Pace{Delay: 20 * time.Millisecond}.Until(context.Background(), "stopping HAProxy", startTimeout, func(context.Context) error {
		workers := workerLine.FindAllStringSubmatch(a.queryMaster("show proc"), -1)
		return polling.Expect(!slices.ContainsFunc(workers, unaware), "a worker does not know that the pod terminates")
	})
	if err != nil {
		a.t.Error(err)
	}
}

// Workers returns the PIDs of HAProxy's current and old workers.
func (a *Agent) Workers() (pids []string) {
	for _, line := range workerLine.FindAllStringSubmatch(a.queryMaster("show proc"), -1) {
		pids = append(pids, line[1])
	}
	return pids
}

// queryMaster returns the response to a command, or "" if its process has exited.
func (a *Agent) queryMaster(command string) string {
	connection, err := new(net.Dialer).DialContext(a.t.Context(), "unix", a.RunDir()+"/master.sock")
	if err != nil {
		return ""
	}
	defer connection.Close()
	_ = connection.SetDeadline(time.Now().Add(startTimeout / 3))
	_, _ = fmt.Fprintln(connection, command+"; quit")
	response, _ := io.ReadAll(connection)
	return string(response)
}

// Verify compares HAProxy's worker with its files. It also fails if the agent has found drift earlier.
func (a *Agent) Verify() error {
	state, err := a.client.State(a.t.Context(), a.Target(), client.StateOptions{Verify: true})
	if err == nil && state.LastDrift != nil {
		return fmt.Errorf("the agent found drift: %s", state.LastDrift.Detail)
	}
	return err
}

// HasServer reports whether the current worker has a streamed server for an address.
func (a *Agent) HasServer(address netip.AddrPort) bool {
	return strings.Contains(a.queryMaster("@1 show servers state"), endpoints.ServerName(address)+" ")
}
