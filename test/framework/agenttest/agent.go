package agenttest

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/holdfast-project/holdfast/internal/endpoints/stream"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/client"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/server"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
	"github.com/holdfast-project/holdfast/test/framework/freeport"
	"github.com/holdfast-project/holdfast/test/framework/polling"
)

// startTimeout limits the wait for an agent to start. Only failing tests reach it.
const startTimeout = 30 * time.Second

// Agent is a test pod with an agent and HAProxy.
type Agent struct {
	t      testing.TB
	config server.Config
	client *client.Client
	stop   func()
	// master is the real HAProxy, and deployed is the plan of the last call of Deploy.
	master   *exec.Cmd
	deployed *plan.Plan
	// renderSeq is that of the last call of Try. A rejected output has used up its number too.
	renderSeq uint64
}

// Start creates a pod with the given HAProxy binary, and waits until its agent responds. The pod is stopped when the test ends.
func Start(t testing.TB, haproxy string, edits ...func(*server.Config)) *Agent {
	t.Helper()
	return StartWithOutput(t, haproxy, nil, edits...)
}

// StartWithOutput is like Start, and sets the standard output of HAProxy's container.
func StartWithOutput(t testing.TB, haproxy string, stdout io.Writer, edits ...func(*server.Config)) *Agent {
	t.Helper()
	return start(t, haproxy, NewCA(t), stdout, edits)
}

// StartWithCA is like Start, for a pod that trusts the controllers with a certificate from ca.
func StartWithCA(t testing.TB, haproxy string, ca *CA, edits ...func(*server.Config)) *Agent {
	t.Helper()
	return start(t, haproxy, ca, nil, edits)
}

func start(t testing.TB, haproxy string, ca *CA, stdout io.Writer, edits []func(*server.Config)) *Agent {
	t.Helper()
	// t.TempDir can exceed the length limit for Unix socket paths.
	root, err := os.MkdirTemp("", "hfa")
	check(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(root) })
	dir := filepath.Join(root, "d")
	certs := filepath.Join(root, "tls")
	ca.Issue(t, certs, api.AgentName)
	check(t, server.Initialize(t.Context(), dir, []byte(bootstrap)))
	a := &Agent{t: t, stop: func() {}}
	a.config = server.Config{
		Dir: dir, PodName: "edge-0", PodUID: "uid",
		ListenAddress: fmt.Sprint("127.0.0.1:", freeport.Reserve(t)), HealthAddress: "127.0.0.1:0", CertDir: certs,
		Version: "agenttest", MaxOldWorkers: 16,
	}
	for _, edit := range edits {
		edit(&a.config)
	}
	controller := filepath.Join(root, "controller")
	ca.Issue(t, controller, api.ControllerName)
	a.client, err = client.New(controller)
	check(t, err)
	t.Cleanup(a.client.Close)
	t.Cleanup(a.StopAgent)
	a.startMaster(haproxy, stdout)
	a.StartAgent()
	return a
}

// Target returns the pod's address and identity for use with a client.
func (a *Agent) Target() client.Target {
	return client.Target{PodName: a.config.PodName, PodUID: a.config.PodUID, TemplateUID: "template", Address: a.config.ListenAddress}
}

// StartAgent starts a new agent on the pod's directory, like a container restart, and waits until
// it responds.
func (a *Agent) StartAgent() {
	a.t.Helper()
	a.config.Registry = prometheus.NewRegistry()
	s, err := server.New(a.config)
	check(a.t, err)
	ctx, cancel := context.WithCancel(context.WithoutCancel(a.t.Context()))
	ended := make(chan error, 1)
	go func() { ended <- s.Run(ctx) }()
	a.stop = func() {
		a.stop = func() {}
		cancel()
		if err := <-ended; err != nil {
			a.t.Errorf("agent exited with an error: %v", err)
		}
	}
	polling.Pace{Delay: 5 * time.Millisecond}.Eventually(a.t, "starting the agent", startTimeout, func() error {
		select {
		case err := <-ended:
			ended <- nil
			a.t.Fatalf("agent exited during startup: %v", err)
		default:
		}
		_, err := a.client.State(a.t.Context(), a.Target(), client.StateOptions{})
		return err
	})
}

// StopAgent stops the agent without affecting its directory or HAProxy.
func (a *Agent) StopAgent() { a.stop() }

// EndpointStream opens the stream over which a controller sends endpoints.
func (a *Agent) EndpointStream() stream.SenderEnd {
	a.t.Helper()
	conn, err := a.client.Stream(a.t.Context(), a.Target())
	check(a.t, err)
	return conn
}

// Metric returns the sum of all series of a counter or a gauge.
func (a *Agent) Metric(name string) (sum int) {
	a.t.Helper()
	families, err := a.config.Registry.Gather()
	check(a.t, err)
	for _, family := range families {
		if family.GetName() != name {
			continue
		}
		for _, series := range family.GetMetric() {
			sum += int(series.GetCounter().GetValue() + series.GetGauge().GetValue())
		}
	}
	return sum
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
