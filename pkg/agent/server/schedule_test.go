package server

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/pkg/agent/api"
)

// pacedPod loads "one" at once, so that whatever follows is scheduled, for longer than
// a test takes.
func pacedPod(t *testing.T) *pod {
	t.Helper()
	p := layPod(t)
	p.pace = api.MaxReloadInterval
	p.startHAProxy()
	p.startAgent()
	p.mustLoad(p.output("one"))
	return p
}

func (p *pod) settled() *api.State {
	p.t.Helper()
	eventually(p.t, "the end of the scheduled reload", func() bool { return p.state(false).ReloadPendingAt == nil })
	return p.state(true)
}

// dueIn moves the scheduled reload, as a clock that jumps would, and waits for its end.
func (p *pod) dueIn(left time.Duration) *api.State {
	p.t.Helper()
	p.locked(func(a *agent) {
		moved := *a.journal.Scheduled
		moved.Due = time.Now().Add(left)
		a.journal.Scheduled = &moved
	})
	p.agent.wake <- struct{}{}
	return p.settled()
}

// mustSchedule applies an output that has to wait.
func (p *pod) mustSchedule(o output) *api.Result {
	p.t.Helper()
	result := p.apply(o)
	if !result.OK || result.Mode != api.OutcomeScheduled || result.ReloadPendingAt == nil {
		p.t.Fatalf("apply ended as %s, want a scheduled one: %+v", result.Mode, result)
	}
	return result
}

// TestScheduledReload: an apply that comes too soon is taken at once, and the
// newest of those that came is what the one reload at the end loads.
func TestScheduledReload(t *testing.T) {
	t.Parallel()
	p := pacedPod(t)
	first := p.state(true)
	second := p.mustSchedule(p.output("two"))
	want := api.Plans{
		AppliedPlanID: second.PlanID, AppliedPlanProof: second.AppliedPlanProof,
		RunningPlanID: first.RunningPlanID, RunningPlanProof: first.RunningPlanProof,
		LKGPlanID: first.LKGPlanID, LKGPlanProof: first.LKGPlanProof,
	}
	if diff := cmp.Diff(want, second.Plans); diff != "" {
		t.Errorf("plans of the scheduled apply (-want +got):\n%s", diff)
	}
	state := p.state(true)
	if diff := cmp.Diff(want, state.Plans); diff != "" || !state.AppliedPlanStored || state.InvariantViolation != "" || state.Phase != api.PhaseConfigured {
		t.Errorf("state while scheduled: %+v (-want +got):\n%s", state, diff)
	}
	third := p.mustSchedule(p.output("three").with("a.map", "a b\n"))
	if !third.ReloadPendingAt.Equal(*second.ReloadPendingAt) {
		t.Errorf("a newer apply moved the reload from %s to %s", second.ReloadPendingAt, third.ReloadPendingAt)
	}
	if p.served() != "one" {
		t.Errorf("frontend serves %q before the reload", p.served())
	}
	const soon = 3 * leastWait
	due := time.Now().Add(soon)
	state = p.dueIn(soon)
	if early := due.Sub(state.LastApply.At); early > 0 {
		t.Errorf("the reload came %s early", early)
	}
	if p.served() != "three" || state.RunningPlanID != third.PlanID || state.AppliedToken != third.AppliedToken {
		t.Errorf("serves %q, state %+v", p.served(), state)
	}
	if last := state.LastApply; last.Mode != api.OutcomeReload || last.PlanID != third.PlanID || last.HAProxy != state.HAProxy || last.HAProxy == first.HAProxy {
		t.Errorf("last apply: %+v", last)
	}
	if state.Generation != first.Generation+1 {
		t.Errorf("generation %d after one reload, was %d", state.Generation, first.Generation)
	}
}

// TestScheduledReloadRepeats: the same manifest, and the same output under a
// newer token, change nothing about what is scheduled.
func TestScheduledReloadRepeats(t *testing.T) {
	t.Parallel()
	p := pacedPod(t)
	request := p.request(p.output("two"))
	first, err := p.client.Apply(t.Context(), p.target, request)
	must(t, err)
	again, err := p.client.Apply(t.Context(), p.target, request)
	must(t, err)
	if diff := cmp.Diff(first, again); diff != "" || first.Mode != api.OutcomeScheduled {
		t.Errorf("repeat of a scheduled apply (-first +again):\n%s", diff)
	}
	newer := p.mustSchedule(p.output("two"))
	if newer.AppliedToken == first.AppliedToken || !newer.ReloadPendingAt.Equal(*first.ReloadPendingAt) {
		t.Errorf("the same output under a newer token: %+v", newer)
	}
	p.dueIn(0)
	p.seq++ // not the newest request, so its token is behind by now
	_, err = p.client.Apply(t.Context(), p.target, request)
	wantConflict(t, err, api.ReasonStaleEpoch)
}

// TestScheduledReloadFails: the set before is the pod's again, and nothing of
// the refused one is left.
func TestScheduledReloadFails(t *testing.T) {
	t.Parallel()
	p := pacedPod(t)
	before := p.state(true)
	bad := output{api.ConfigPath: p.output("two")[api.ConfigPath] + "    no-such-keyword\n"}
	scheduled := p.mustSchedule(bad)
	state := p.dueIn(0)
	if diff := cmp.Diff(before.Plans, state.Plans); diff != "" || state.AppliedToken != before.AppliedToken || p.served() != "one" {
		t.Errorf("after the refusal it serves %q (-before +after):\n%s", p.served(), diff)
	}
	last := state.LastApply
	if last.OK || last.Mode != api.OutcomeRejected || last.PlanID != scheduled.PlanID || !last.Rollback || last.Error.Stage != api.StageReload {
		t.Errorf("last apply: %+v", last)
	}
	p.checkNoLeftovers("after the refusal")
}

// TestLaterTermCallsOffAScheduledReload: a pod that heard of a term loads
// nothing from an older one.
func TestLaterTermCallsOffAScheduledReload(t *testing.T) {
	t.Parallel()
	p := pacedPod(t)
	before := p.state(true)
	p.mustSchedule(p.output("two"))
	_, err := p.client.Announce(t.Context(), p.target, 9)
	must(t, err)
	state := p.state(true)
	if diff := cmp.Diff(before.Plans, state.Plans); diff != "" || state.ReloadPendingAt != nil || state.LastApply.Error.Stage != api.StageFenced {
		t.Errorf("after the announcement: %+v (-before +after):\n%s", state, diff)
	}
	p.mustSchedule(p.output("three"))
	// A later term that is only heard of through a refused apply counts too.
	refused := p.request(p.output("four"))
	refused.Manifest.Token.LeaderEpoch, refused.Manifest.ExpectedPrevPlanProof = 12, api.PlanProof(nil)
	_, err = p.client.Apply(t.Context(), p.target, refused)
	wantConflict(t, err, api.ReasonPrevMismatch)
	if state = p.state(true); state.ReloadPendingAt != nil || state.AppliedPlanID != before.AppliedPlanID {
		t.Errorf("after the refused apply of a later term: %+v", state)
	}
}

// TestAClockThatIsSetBackPutsNoReloadOff: the reload comes sooner then, not later.
func TestAClockThatIsSetBackPutsNoReloadOff(t *testing.T) {
	t.Parallel()
	p := pacedPod(t)
	scheduled := p.mustSchedule(p.output("two"))
	if state := p.dueIn(10 * time.Minute); state.RunningPlanID != scheduled.PlanID || p.served() != "two" {
		t.Errorf("it serves %q: %+v", p.served(), state)
	}
}

func TestUntilDue(t *testing.T) {
	now := time.Unix(1_700_000_000, 0)
	tests := []struct {
		name string
		due  time.Duration
		want time.Duration
	}{
		{name: "within the interval it waits", due: time.Second, want: time.Second},
		{name: "for the whole of it as well", due: api.MaxReloadInterval, want: api.MaxReloadInterval},
		{name: "beyond it the clock was set back", due: api.MaxReloadInterval + 1},
		{name: "the past is due", due: -time.Second, want: -time.Second},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			if got := untilDue(now.Add(tc.due), now); got != tc.want {
				t.Errorf("untilDue() = %s, want %s", got, tc.want)
			}
		})
	}
}

// TestScheduledReloadOutlivesTheAgent: a new process takes the reload up, and a
// restart of HAProxy before it starts with the set that is proven to run.
func TestScheduledReloadOutlivesTheAgent(t *testing.T) {
	t.Parallel()
	p := pacedPod(t)
	scheduled := p.mustSchedule(p.output("two").with("a.map", "a b\n"))
	p.stop()
	p.killHAProxy()
	p.startHAProxy()
	p.startAgent()
	if state := p.state(true); state.ReloadPendingAt == nil || state.AppliedPlanID != scheduled.PlanID || state.WorkerStatus != api.WorkerOwned || p.served() != "one" {
		t.Errorf("after the restarts it serves %q: %+v", p.served(), state)
	}
	if state := p.dueIn(0); state.RunningPlanID != scheduled.PlanID || p.served() != "two" {
		t.Errorf("in the end it serves %q: %+v", p.served(), state)
	}
}
