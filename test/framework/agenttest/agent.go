package agenttest

import (
	"context"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/holdfast-project/holdfast/internal/agent/api"
	"github.com/holdfast-project/holdfast/internal/agent/client"
	"github.com/holdfast-project/holdfast/internal/agent/server"
	"github.com/holdfast-project/holdfast/internal/plan"
)

// startTimeout limits the wait for an agent to start. Only failing tests reach it.
const startTimeout = 30 * time.Second

// Options configures a test pod.
type Options struct {
	PodName, PodUID, TemplateUID string
	// CA issues the agent's certificate. Pods of one fleet share a CA.
	CA                *CA
	MinReloadInterval time.Duration
	// Reject, if set, returns HAProxy's error message for a configuration, or "" to accept it. It
	// may be called from any goroutine.
	Reject func(config []byte) string
	// HAProxy, if set, is the path of a real HAProxy that replaces the fake. It runs until the test ends.
	HAProxy string
}

// Agent is a test pod that runs the real agent with a fake or a real HAProxy.
type Agent struct {
	t       testing.TB
	options Options
	config  server.Config
	haproxy *fakeHAProxy
	client  *client.Client
	stop    func()
	// master is the real HAProxy, and deployed is the plan of the last call of Deploy.
	master   *exec.Cmd
	deployed *plan.Plan
}

// Start creates a pod and waits until its agent responds. The pod is stopped when the test ends.
func Start(t testing.TB, options Options) *Agent {
	t.Helper()
	// t.TempDir can exceed the length limit for Unix socket paths.
	root, err := os.MkdirTemp("", "hfa")
	check(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(root) })
	dir := filepath.Join(root, "d")
	certs := filepath.Join(root, "tls")
	options.CA.Issue(t, certs, api.AgentName)
	check(t, server.Initialize(t.Context(), dir, []byte(bootstrap)))
	a := &Agent{t: t, options: options, haproxy: &fakeHAProxy{dir: dir, reject: options.Reject}, stop: func() {}}
	a.config = server.Config{
		Dir: dir, PodName: options.PodName, PodUID: options.PodUID,
		ListenAddress: freeAddress(t), HealthAddress: "127.0.0.1:0", CertDir: certs,
		Version: "agenttest", MinReloadInterval: options.MinReloadInterval, MaxOldWorkers: 16,
	}
	controller := filepath.Join(root, "controller")
	options.CA.Issue(t, controller, api.ControllerName)
	a.client, err = client.New(controller)
	check(t, err)
	t.Cleanup(a.client.Close)
	t.Cleanup(func() { a.stop(); a.StopHAProxy() })
	if options.HAProxy == "" {
		a.StartHAProxy()
	} else {
		a.startMaster()
	}
	a.StartAgent()
	return a
}

// Target returns the pod's address and identity for use with a client.
func (a *Agent) Target() client.Target {
	return client.Target{PodName: a.options.PodName, PodUID: a.options.PodUID, TemplateUID: a.options.TemplateUID, Address: a.config.ListenAddress}
}

// Client returns a client whose certificate the agent trusts.
func (a *Agent) Client() *client.Client { return a.client }

// Loaded returns the configuration that the current worker loaded.
func (a *Agent) Loaded() string {
	a.haproxy.mu.Lock()
	defer a.haproxy.mu.Unlock()
	return string(a.haproxy.config)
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
	for deadline := time.Now().Add(startTimeout); ; {
		_, err := a.client.State(a.t.Context(), a.Target(), client.StateOptions{})
		if err == nil {
			return
		}
		select {
		case err := <-ended:
			ended <- nil
			a.t.Fatalf("agent exited during startup: %v", err)
		case <-time.After(5 * time.Millisecond):
		}
		if time.Now().After(deadline) {
			a.t.Fatalf("agent did not start: %v", err)
		}
	}
}

// StopAgent stops the agent without affecting its directory or HAProxy.
func (a *Agent) StopAgent() { a.stop() }

// StartHAProxy starts the fake HAProxy with the files on disk.
func (a *Agent) StartHAProxy() {
	a.t.Helper()
	check(a.t, a.haproxy.start(a.t.Context()))
}

// StopHAProxy stops the fake master and worker immediately. It is idempotent.
func (a *Agent) StopHAProxy() {
	if a.haproxy.close != nil {
		_ = a.haproxy.stop() // Fails only if the listeners are already closed.
		a.haproxy.close = nil
	}
}

func freeAddress(t testing.TB) string {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	check(t, err)
	defer listener.Close()
	return listener.Addr().String()
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
