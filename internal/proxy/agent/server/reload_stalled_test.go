package server

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
)

// HAProxy stalls after reading the whole configuration and continues only after the apply was
// reported as rejected. The agent must then reload the previous output.
func TestReload_LateSuccessOfRejectedOutputIsReverted(t *testing.T) {
	t.Parallel()
	p := newPod(t)
	first := p.mustLoad(p.output("one"))
	// HAProxy reads the server state file after the configuration. Making it a FIFO lets the test
	// stall HAProxy there.
	pipe := filepath.Join(p.dir, "states")
	must(t, syscall.Mkfifo(pipe, 0o600))
	second := p.output("two")
	second[api.ConfigPath] = strings.NewReplacer("global\n", "global\n    server-state-file "+pipe+"\n",
		"defaults\n", "defaults\n    load-server-state-from-file global\n").Replace(second[api.ConfigPath]) + "backend b\n    server s 127.0.0.1:1\n"
	request := p.request(second)
	p.locked(func(a *agent) { a.haproxy.ReloadTimeout = 3 * time.Second })
	ended := make(chan *api.Result, 1)
	go func() {
		result, err := p.client.Apply(p.t.Context(), p.target, request)
		if err != nil {
			t.Errorf("apply: %v", err)
		}
		ended <- result
	}()
	var held *os.File
	eventually(t, "HAProxy to open the state file", func() bool {
		var err error
		held, err = os.OpenFile(pipe, os.O_WRONLY|syscall.O_NONBLOCK, 0)
		return err == nil // Fails until the FIFO has a reader.
	})
	if result := <-ended; result == nil || result.OK || result.Error.Stage != api.StageUnresolved {
		t.Fatalf("apply: %+v", result)
	}
	p.locked(func(a *agent) { a.haproxy.ReloadTimeout = waitLimit })
	before := metricValue(t, p.agent.metrics.reloads.WithLabelValues(string(api.OutcomeReload)))
	must(t, held.Close())
	eventually(t, "another reload", func() bool {
		return metricValue(t, p.agent.metrics.reloads.WithLabelValues(string(api.OutcomeReload))) > before
	})
	if state := p.state(true); state.WorkerStatus != api.WorkerOwned || state.RunningPlanID != first.PlanID || p.served() != "one" {
		t.Errorf("worker %s runs %s and serves %q, want %s", state.WorkerStatus, state.RunningPlanID, p.served(), first.PlanID)
	}
}
