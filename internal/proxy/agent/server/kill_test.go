package server

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/client"
	"github.com/holdfast-project/holdfast/test/framework/effort"
)

// These environment variables make the test binary run as an agent that kills itself. They hold
// the agent's configuration, the number of the disk step to die before, and the path of a file
// that starts the step count once it exists.
const (
	envConfig = "HOLDFAST_TEST_AGENT_CONFIG"
	envStep   = "HOLDFAST_TEST_AGENT_STEP"
	envArmed  = "HOLDFAST_TEST_AGENT_ARMED"
)

func TestMain(m *testing.M) {
	if raw := os.Getenv(envConfig); raw != "" {
		if err := runAgentProcess(raw); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		return
	}
	os.Exit(m.Run())
}

func runAgentProcess(raw string) error {
	var config Config
	if err := json.Unmarshal([]byte(raw), &config); err != nil {
		return err
	}
	config.Registry = prometheus.NewRegistry()
	server, err := New(config)
	if err != nil {
		return err
	}
	step, err := strconv.ParseInt(os.Getenv(envStep), 10, 64)
	if err != nil {
		return err
	}
	var count atomic.Int64
	server.agent.disk.Intercept(func(what string) error {
		if _, err := os.Stat(os.Getenv(envArmed)); err != nil || count.Add(1) != step {
			return nil
		}
		fmt.Fprintln(os.Stderr, "killed before:", what)
		_ = syscall.Kill(os.Getpid(), syscall.SIGKILL)
		select {} // Block until the signal arrives.
	})
	return server.Run(context.Background())
}

// agentProcess is an agent that runs in a separate process, so that it can be killed.
type agentProcess struct {
	command *exec.Cmd
	output  *lockedBuffer
	ended   chan error
	armed   string
}

func (p *pod) startAgentProcess(step int64) *agentProcess {
	p.t.Helper()
	config := p.newConfig()
	config.Registry = nil
	raw, err := json.Marshal(config)
	must(p.t, err)
	d := &agentProcess{output: &lockedBuffer{}, ended: make(chan error, 1), armed: filepath.Join(p.dir, "armed")}
	_ = os.Remove(d.armed)
	d.command = exec.Command(os.Args[0])
	d.command.Env = append(os.Environ(), envConfig+"="+string(raw), envStep+"="+strconv.FormatInt(step, 10), envArmed+"="+d.armed)
	d.command.Stderr = d.output
	must(p.t, d.command.Start())
	go func() { d.ended <- d.command.Wait() }()
	p.t.Cleanup(func() { _ = d.command.Process.Kill() })
	eventually(p.t, "agent startup", func() bool {
		_, err := p.client.State(p.t.Context(), p.target, client.StateOptions{})
		return err == nil
	})
	return d
}

// wasKilled stops the process and reports whether it had killed itself at the chosen step.
// applyErr is the error from the apply request.
func (d *agentProcess) wasKilled(t *testing.T, applyErr error) bool {
	t.Helper()
	_ = d.command.Process.Kill()
	<-d.ended //nolint:errcheck // The process was killed, so it exits with an error.
	if applyErr != nil && d.where() == "" {
		t.Fatalf("apply failed although the agent did not kill itself: %v\n%s", applyErr, d.output)
	}
	return d.where() != ""
}

func (d *agentProcess) where() string {
	_, after, _ := strings.Cut(d.output.String(), "killed before: ")
	line, _, _ := strings.Cut(after, "\n")
	return line
}

// A real agent process gets SIGKILL before each disk write in turn. HAProxy then restarts from
// disk and must load exactly the old or the new set, and the next agent must report which. See
// jcmoraisjr/haproxy-ingress #127.
func TestApply_SurvivesKillAtEveryWrite(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	for name, pace := range map[string]time.Duration{"an apply that reloads at once": 0, "an apply that is scheduled": 400 * time.Millisecond} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := newPod(t)
			p.mustLoad(p.outputWithKey("round 0"))
			p.stop()
			p.reloadInterval = pace
			stride := int64(iterations(1, 4))
			for step := int64(1); ; step += stride {
				if !p.killAt(step) {
					t.Logf("killed with stride %d over %d steps", stride, step-1)
					return
				}
			}
		})
	}
}

// outputWithKey returns an output that includes a private key.
func (p *pod) outputWithKey(body string) output {
	certificate, key := p.certs.Issue("x.example", nil)
	return p.output(body).with("a.map", body+"\n").with("x.pem", string(bytes.Join([][]byte{certificate, key}, nil)))
}

func (p *pod) killAt(step int64) bool {
	t := p.t
	t.Helper()
	before := p.served()
	next := fmt.Sprintf("round %d", step)
	d := p.startAgentProcess(step)
	if p.reloadInterval > 0 {
		// Reload once in this process, so that the next reload is scheduled.
		before = "before " + next
		result := p.apply(p.outputWithKey(before))
		if !result.OK {
			t.Fatalf("step %d: %+v", step, result)
		}
		p.waitForScheduledReload()
	}
	want := p.outputWithKey(next)
	request := p.request(want)
	writeFile(t, d.armed, "")
	_, err := p.client.Apply(t.Context(), p.target, p.withPatch(request))
	eventually(t, "the apply to finish or the agent to die", func() bool {
		var state *api.State
		if err == nil {
			state, err = p.client.State(t.Context(), p.target, client.StateOptions{})
		}
		return err != nil || state.ReloadPendingAt == nil
	})
	killed := d.wasKilled(t, err)
	what := fmt.Sprintf("step %d (%s, apply: %v)", step, d.where(), err)

	p.killHAProxy()
	p.startHAProxy()
	eventually(t, "a start from disk after "+what, func() bool { got := p.served(); return got == before || got == next })
	got := p.served()
	p.checkPermissions(what)
	p.startAgent()
	state := p.waitForScheduledReload()
	if now := p.served(); now != got && now != next {
		t.Fatalf("%s: served %q first and %q in the end", what, got, now)
	}
	got = p.served()
	if state.Phase != api.PhaseConfigured || state.InvariantViolation != "" || state.WorkerStatus != api.WorkerOwned {
		t.Fatalf("%s: phase %s, worker %s, violation %q", what, state.Phase, state.WorkerStatus, state.InvariantViolation)
	}
	if isNext := state.RunningPlanID == request.Manifest.PlanID; isNext != (got == next) || state.AppliedPlanID != state.RunningPlanID {
		t.Fatalf("%s: serves %q, applied %s, running %s", what, got, state.AppliedPlanID, state.RunningPlanID)
	}
	if content, _ := os.ReadFile(filepath.Join(p.layout.Current(), "a.map")); strings.TrimSpace(string(content)) != got {
		t.Fatalf("%s: serves %q, but the map file contains %q", what, got, content)
	}
	p.checkNoLeftovers(what)
	p.stop()
	return killed
}

// checkPermissions checks that other users cannot read any file, and that the group cannot read
// private keys.
func (p *pod) checkPermissions(what string) {
	p.t.Helper()
	err := filepath.WalkDir(p.layout.Dir, func(name string, entry os.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() && !entry.IsDir() {
			return err // Skips HAProxy's sockets, which come and go.
		}
		info, err := entry.Info()
		if err != nil {
			return err
		}
		limit := os.FileMode(0o640)
		switch {
		case name == p.layout.Run():
			limit = 0o700
		case entry.IsDir():
			limit = 0o710
		case strings.HasSuffix(name, ".pem"):
			limit = 0o600
		}
		if mode := info.Mode().Perm(); mode&^limit != 0 {
			p.t.Errorf("%s: %s has mode %s", what, name, mode)
		}
		return nil
	})
	must(p.t, err)
}
