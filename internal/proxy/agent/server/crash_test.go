package server

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/filestore"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/runtimeops"
	"github.com/holdfast-project/holdfast/test/framework/effort"
)

var errCrash = errors.New("simulated crash")

// This test simulates an agent crash before each disk write in turn, by failing that write and all
// later ones. HAProxy must then run exactly the old or the new set, and a restarted agent must
// report which. See jcmoraisjr/haproxy-ingress #127 and haproxytech/dataplaneapi #114.
func TestApply_SurvivesCrashAtEveryWrite(t *testing.T) {
	t.Parallel()
	for _, restart := range []bool{false, true} {
		name := "HAProxy keeps running"
		if restart {
			name = "HAProxy restarts too"
		}
		t.Run(name, func(t *testing.T) {
			p := newPod(t)
			p.mustLoad(p.output("round 0").with("a.map", "round 0\n"))
			for step := int64(1); ; step += effort.Choose[int64](1, 5) {
				if !p.crashAt(step, restart) {
					t.Logf("an apply has fewer than %d steps", step)
					return
				}
			}
		})
	}
}

// crashAt applies a new output and simulates a crash before the given disk step. It reports
// whether the apply reached that step.
func (p *pod) crashAt(step int64, restartHAProxy bool) bool {
	t := p.t
	t.Helper()
	before := p.served()
	next := fmt.Sprintf("round %d", step)
	var count atomic.Int64
	var at atomic.Value
	p.agent.disk.Intercept(func(what string) error {
		if count.Add(1) < step {
			return nil
		}
		at.CompareAndSwap(nil, what)
		return errCrash
	})
	o := p.output(next).with("a.map", next+"\n").with("keep.map", "k v\n")
	_, err := p.client.Apply(t.Context(), p.target, p.request(o))
	crashed := count.Load() >= step
	p.stop()
	p.agent.disk.Intercept(nil)
	if restartHAProxy {
		p.killHAProxy()
		p.startHAProxy()
	}
	p.startAgent()
	state := p.state(true)
	got := p.served()
	what := fmt.Sprintf("crash at step %d (%v, apply: %v)", step, at.Load(), err)
	if got != before && got != next {
		t.Fatalf("%s: serves %q, want %q or %q", what, got, before, next)
	}
	if state.Phase != api.PhaseConfigured || state.InvariantViolation != "" || state.WorkerStatus != api.WorkerOwned {
		t.Fatalf("%s: phase %s, worker %s, violation %q", what, state.Phase, state.WorkerStatus, state.InvariantViolation)
	}
	hosts, _ := os.ReadFile(filepath.Join(p.layout.Current(), "a.map"))
	if strings.TrimSpace(string(hosts)) != got {
		t.Fatalf("%s: serves %q, but the map file contains %q", what, got, hosts)
	}
	want := p.output(got).with("a.map", got+"\n")
	if got != "round 0" {
		want = want.with("keep.map", "k v\n")
	}
	if plan := want.request(api.Token{}).Manifest.PlanID; state.RunningPlanID != plan {
		t.Fatalf("%s: state reports plan %s, but the worker runs %s", what, state.RunningPlanID, plan)
	}
	p.checkNoLeftovers(what)
	return crashed
}

func (p *pod) checkNoLeftovers(what string) {
	p.t.Helper()
	var entries []os.DirEntry
	var err error
	p.locked(func(*agent) { entries, err = os.ReadDir(p.layout.Dir) }) // The watch loop may be writing the journal.
	must(p.t, err)
	for _, entry := range entries {
		switch entry.Name() {
		case "current", "current.back", "nonce.cfg", "journal.json", "sets", "run":
		default:
			p.t.Errorf("%s: left %s behind", what, entry.Name())
		}
	}
	filled := 0
	for i := range filestore.MaxSlots {
		if _, err := os.Stat(filepath.Join(p.layout.Slot(fmt.Sprintf("s%d", i)), filestore.MetadataFile)); err == nil {
			filled++
		}
	}
	if filled > filestore.MaxGoodSets {
		p.t.Errorf("%s: %d sets are kept, want at most %d", what, filled, filestore.MaxGoodSets)
	}
}

// A single failed disk write must leave the pod consistent, and the next apply must work.
func TestApply_SurvivesEveryFailedWrite(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	p := newPod(t)
	p.mustLoad(p.output("before"))
	for step := int64(1); ; step++ {
		var count atomic.Int64
		p.agent.disk.Intercept(func(string) error {
			if count.Add(1) == step {
				return syscall.ENOSPC
			}
			return nil
		})
		next := fmt.Sprintf("round %d", step)
		result, err := p.client.Apply(t.Context(), p.target, p.request(p.output(next)))
		failed := count.Load() >= step
		p.agent.disk.Intercept(nil)
		state := p.state(true)
		got := p.served()
		if state.Phase != api.PhaseConfigured || state.InvariantViolation != "" {
			t.Fatalf("step %d: phase %s, violation %q, apply %+v %v", step, state.Phase, state.InvariantViolation, result, err)
		}
		if want := p.output(got).request(api.Token{}).Manifest.PlanID; state.RunningPlanID != want {
			t.Fatalf("step %d: state reports plan %s, but the worker runs %s (%q)", step, state.RunningPlanID, want, got)
		}
		if err == nil && got != next {
			t.Fatalf("step %d: apply returned %+v, but the pod serves %q", step, result, got)
		}
		if !failed {
			return
		}
	}
}

// An in-place update fails halfway, and a disk write then prevents the reload that should follow.
func TestInPlace_FailedFallbackRestoresWorker(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	p := newPod(t)
	start := p.richOutput("start")
	next := start.edit(t, "maps/hosts.map", "two words", "x")
	accepted := runtimeops.Operation{Kind: runtimeops.OpMapSet, Path: "maps/hosts.map", Key: "b.example", Value: "x"}
	rejected := runtimeops.Operation{Kind: runtimeops.OpMapSet, Path: "maps/hosts.map", Key: "missing", Value: "x"}
	for step := int64(1); ; step++ {
		p.apply(start)
		request := p.requestWithOps(next, accepted, rejected)
		var count atomic.Int64
		p.agent.disk.Intercept(func(string) error {
			if count.Add(1) == step {
				return syscall.ENOSPC
			}
			return nil
		})
		_, err := p.client.Apply(t.Context(), p.target, request)
		p.agent.disk.Intercept(nil)
		if count.Load() < step {
			return
		}
		if err != nil {
			p.mustRun(start, fmt.Sprintf("after write %d failed", step))
		}
	}
}

// The init container can be killed at any step and must succeed when it runs again.
func TestInitialize_SurvivesCrashAtEveryStep(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	for step := int64(1); ; step++ {
		l, err := filestore.NewLayout(filepath.Join(t.TempDir(), "d"))
		if err != nil {
			t.Skip("temporary directory path is too long")
		}
		var count atomic.Int64
		d := &filestore.Disk{}
		d.Intercept(func(string) error {
			if count.Add(1) >= step {
				return errCrash
			}
			return nil
		})
		err = initializeDir(t.Context(), d, l, nil)
		if (err == nil) != (count.Load() < step) {
			t.Fatalf("step %d: %v", step, err)
		}
		must(t, initializeDir(t.Context(), &filestore.Disk{}, l, nil))
		j, loadErr := loadJournal(l)
		must(t, loadErr)
		bootstrap, loadErr := filestore.LoadSet(l, j.Current)
		must(t, loadErr)
		a := newAgent(Config{Registry: prometheus.NewRegistry()}, l, &filestore.Disk{})
		a.journal = j
		a.current = bootstrap
		must(t, a.checkFiles())
		if err == nil {
			return
		}
	}
}
