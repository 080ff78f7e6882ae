package fleet

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/test/framework/fleettest"
)

func TestDeploy_AnnouncesEpochBeforeFirstApply(t *testing.T) {
	f := newEnvWithPods(t, "a")
	inTerm(t, f, func(t *testing.T, d *Fleet) {
		synctest.Wait()
		c := rendered(t, 1, "one")
		d.Deploy(c)
		synctest.Wait()
		id := c.Plan.ID
		if diff := cmp.Diff([]string{"announce a 7", "apply a " + id}, f.callOrder()); diff != "" {
			t.Errorf("order (-want +got):\n%s", diff)
		}
		if diff := cmp.Diff(map[string]string{"a": "reload receipt"}, f.entries()); diff != "" {
			t.Errorf("reports (-want +got):\n%s", diff)
		}
		report := f.lastReport()
		if !report.Entry.Confirms(c.Checksum(), id) || report.Output.Sequence != 1 {
			t.Errorf("report %+v does not confirm the output", report)
		}
		if got := f.agent("a").token(); got != (api.Token{LeaderEpoch: 7, RenderSeq: 1}) {
			t.Errorf("token = %+v, want epoch 7, sequence 1", got)
		}
	})
}

func TestDeploy_SkipsUpToDatePod(t *testing.T) {
	f := newEnvWithPods(t, "a")
	c := rendered(t, 1, "one")
	inTerm(t, f, func(t *testing.T, d *Fleet) {
		d.Deploy(c)
		synctest.Wait()
	})
	f.epoch = 8
	f.reports = nil // the next term, with the same output
	// Without this result, the state does not show how the pod loaded the output.
	f.agent("a").State.LastApply = nil
	inTerm(t, f, func(t *testing.T, d *Fleet) {
		d.Deploy(rendered(t, 1, "one"))
		synctest.Wait()
		if diff := cmp.Diff(map[string]string{"a": "noop receipt"}, f.entries()); diff != "" {
			t.Errorf("reports (-want +got):\n%s", diff)
		}
		if applies := f.agent("a").applyCount(); applies != 1 {
			t.Errorf("%d applies, want only the first term's", applies)
		}
	})
}

func TestDeploy_RepairsDrift(t *testing.T) {
	tests := []struct {
		name  string
		drift func(*api.State)
	}{
		{"a changed file", func(s *api.State) {
			s.Files = map[string]api.FileState{"haproxy.cfg": s.Files["haproxy.cfg"], "maps/a.map": {Digest: "0"}}
		}},
		{"an extra file", func(s *api.State) {
			files := map[string]api.FileState{"x": {}}
			for path, state := range s.Files {
				files[path] = state
			}
			s.Files = files
		}},
		{"a foreign worker", func(s *api.State) { s.WorkerStatus = api.WorkerForeign }},
		{"a worker that runs something else", func(s *api.State) { s.RunningPlanID = "" }},
		{"a plan of the same ID with another proof", func(s *api.State) { s.AppliedPlanProof = api.PlanProof(nil) }},
		{"an agent that lost its state", func(s *api.State) {
			s.Phase = api.PhaseDisowned
			s.Plans = api.Plans{}
			s.AppliedToken = api.Token{}
		}},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			f := newEnvWithPods(t, "a")
			inTerm(t, f, func(t *testing.T, d *Fleet) {
				d.Deploy(rendered(t, 1, "one"))
				synctest.Wait()
				a := f.agent("a")
				a.With(func() { tc.drift(a.State) })
				advanceTime(DefaultDriftInterval + time.Second)
				if applies := a.applyCount(); applies != 2 {
					t.Errorf("%d applies, want a second one", applies)
				}
			})
		})
	}
}

func TestDeploy_SyncsNewAndRestartedPods(t *testing.T) {
	f := newEnvWithPods(t, "a")
	inTerm(t, f, func(t *testing.T, d *Fleet) {
		d.Deploy(rendered(t, 1, "one"))
		synctest.Wait()
		f.add("b", fleettest.BootstrapState())
		d.Wake()
		synctest.Wait()
		if diff := cmp.Diff(map[string]string{"a": "reload receipt", "b": "reload receipt"}, f.entries()); diff != "" {
			t.Errorf("after a new pod (-want +got):\n%s", diff)
		}
		a := f.agent("a")
		a.With(func() { a.State.WorkerStatus = api.WorkerForeign }) // the container came back with something else
		f.mu.Lock()
		a.pod.Incarnation = "haproxy/1"
		f.mu.Unlock()
		d.Wake()
		synctest.Wait()
		if applies := a.applyCount(); applies != 2 {
			t.Errorf("the restarted pod got %d applies, want 2", applies)
		}
		if diff := cmp.Diff([]uint64{7}, f.agent("b").Announced); diff != "" {
			t.Errorf("announcements to the new pod (-want +got):\n%s", diff)
		}
	})
}

func TestDeploy_ReusesStateBetweenOutputs(t *testing.T) {
	f := newEnvWithPods(t, "a")
	inTerm(t, f, func(t *testing.T, d *Fleet) {
		for i := range 4 {
			if i == 3 { // after a conflict, the state must be read again
				f.agent("a").Conflicts = 1
			}
			d.Deploy(rendered(t, uint64(i+1), fmt.Sprint("output ", i)))
			synctest.Wait()
		}
		if a := f.agent("a"); a.Reads != 2 || a.Applies != 4 {
			t.Errorf("%d reads and %d applies, want 2 and 4", a.Reads, a.Applies)
		}
	})
}

func TestEpoch_AnnouncedToNewPodsWithoutOutput(t *testing.T) {
	f := newEnvWithPods(t)
	inTerm(t, f, func(t *testing.T, d *Fleet) {
		synctest.Wait()
		b := f.add("b", fleettest.BootstrapState())
		b.Down = errors.New("connection refused")
		d.Wake()
		synctest.Wait()
		b.With(func() { b.Down = nil })
		advanceTime(5 * time.Second)
		if diff := cmp.Diff([]uint64{7}, b.Announced); diff != "" {
			t.Errorf("announcements (-want +got):\n%s", diff)
		}
		if b.applyCount() != 0 {
			t.Errorf("%d applies without an output", b.applyCount())
		}
	})
}

func TestDeploy_SlowPodSkipsToLatestOutput(t *testing.T) {
	f := newEnvWithPods(t, "a", "slow")
	f.agent("slow").Delay = 5 * time.Second
	inTerm(t, f, func(t *testing.T, d *Fleet) {
		first := rendered(t, 1, "one")
		last := rendered(t, 4, "four")
		d.Deploy(first)
		synctest.Wait()
		d.Deploy(rendered(t, 2, "two"))
		d.Deploy(rendered(t, 3, "three"))
		d.Deploy(last)
		advanceTime(20 * time.Second)
		if applies := f.agent("slow").applyCount(); applies != 2 {
			t.Errorf("%d applies to the slow pod, want the first output and the last", applies)
		}
		if got := f.agent("slow").plan(); got != last.Plan.ID {
			t.Errorf("the slow pod ended at %s, want %s", got, last.Plan.ID)
		}
	})
}

// Only reloads are rate-limited, and the agent does that. The controller sends every output
// immediately.
func TestDeploy_DoesNotWaitForEarlierOutput(t *testing.T) {
	f := newEnvWithPods(t, "a", "slow", "paced")
	f.agent("slow").Delay = 5 * time.Second
	f.agent("paced").Schedule = 2 * time.Second
	inTerm(t, f, func(t *testing.T, d *Fleet) {
		last := rendered(t, 3, "three")
		d.Deploy(rendered(t, 1, "one"))
		synctest.Wait()
		d.Deploy(rendered(t, 2, "two"))
		synctest.Wait()
		d.Deploy(last)
		synctest.Wait()
		for _, name := range []string{"a", "paced"} {
			if got := f.agent(name).plan(); got != last.Plan.ID {
				t.Errorf("pod %s has plan %s, want %s without delay", name, got, last.Plan.ID)
			}
		}
		advanceTime(5 * time.Second)
		if err := d.StopRecovery(t.Context()); err != nil {
			t.Error(err)
		}
		if got := f.agent("slow").applyCount(); got != 1 {
			t.Errorf("%d completed applies to the slow pod, want 1 with the second in flight", got)
		}
		advanceTime(6 * time.Second)
		advanceTime(2 * DefaultDriftInterval)
		want := map[string]string{"a": "reload receipt", "slow": "reload receipt", "paced": "reload receipt"}
		if diff := cmp.Diff(want, f.entries()); diff != "" {
			t.Errorf("reports (-want +got):\n%s", diff)
		}
		if d.converged != last {
			t.Error("the fleet did not converge on the last output")
		}
	})
}

func TestDeploy_AppliesConcurrently(t *testing.T) {
	names := make([]string, 100)
	for i := range names {
		names[i] = "pod-" + string(rune('a'+i%26)) + string(rune('a'+i/26))
	}
	f := newEnvWithPods(t, names...)
	for _, a := range f.agents {
		a.Delay = time.Second
	}
	inTerm(t, f, func(t *testing.T, d *Fleet) {
		d.Deploy(rendered(t, 1, "one"))
		advanceTime(1100 * time.Millisecond)
		if got := len(f.entries()); got != 100 {
			t.Errorf("%d of 100 pods were reported after 1.1s, want all because applies run concurrently", got)
		}
	})
}

func notReadyNow() PodStatus { return PodStatus{NotReady: true, NotReadySince: time.Now()} }

func TestDeploy_ReadinessChangeSyncsNoPod(t *testing.T) {
	env := newEnvWithPods(t, "a")
	inTerm(t, env, func(t *testing.T, f *Fleet) {
		f.Deploy(rendered(t, 1, "one"))
		env.advanceTime(time.Second)
		a := env.agent("a")
		env.with(func() { a.pod.Status = notReadyNow() })
		f.Wake()
		env.advanceTime(time.Second)
		if len(env.reports) != 1 {
			t.Errorf("%d reports, want 1", len(env.reports))
		}
	})
}
