package server

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/test/framework/effort"
)

// newRateLimitedPod returns a pod that has just loaded the output "one". Its reload interval
// outlasts the test, so every further reload is scheduled.
func newRateLimitedPod(t *testing.T) *pod {
	t.Helper()
	p := newPod(t, func(p *pod) { p.reloadInterval = api.MaxReloadInterval })
	p.mustLoad(p.output("one"))
	return p
}

func (p *pod) waitForScheduledReload() *api.State {
	p.t.Helper()
	eventually(p.t, "the scheduled reload", func() bool { return p.state(false).ReloadPendingAt == nil })
	return p.state(true)
}

// rescheduleAndWait makes the scheduled reload due after the given time, as a clock change would,
// and waits until it has run.
func (p *pod) rescheduleAndWait(left time.Duration) *api.State {
	p.t.Helper()
	p.locked(func(a *agent) {
		moved := *a.journal.Scheduled
		moved.Due = time.Now().Add(left)
		a.journal.Scheduled = &moved
	})
	p.agent.wake <- struct{}{}
	return p.waitForScheduledReload()
}

// mustSchedule applies an output and requires that its reload is scheduled.
func (p *pod) mustSchedule(o output) *api.Result {
	p.t.Helper()
	result := p.apply(o)
	if !result.OK || result.Mode != api.OutcomeScheduled || result.ReloadPendingAt == nil {
		p.t.Fatalf("apply outcome %s, want scheduled: %+v", result.Mode, result)
	}
	return result
}

// Applies within the reload interval are accepted immediately. A single reload then loads the
// newest one.
func TestScheduledReload_LoadsNewestOutput(t *testing.T) {
	t.Parallel()
	p := newRateLimitedPod(t)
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
	const soon = 3 * minWatchDelay
	due := time.Now().Add(soon)
	state = p.rescheduleAndWait(soon)
	if early := due.Sub(state.LastApply.At); early > 0 {
		t.Errorf("the reload ran %s early", early)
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

// Resending the manifest, or the same output with a newer token, does not change the scheduled
// reload.
func TestScheduledReload_RetryKeepsDueTime(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	p := newRateLimitedPod(t)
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
	p.rescheduleAndWait(0)
	p.seq++ // The first request's token is now stale.
	_, err = p.client.Apply(t.Context(), p.target, request)
	wantConflict(t, err, api.ReasonStaleEpoch)
}

// A failed scheduled reload restores the previous set and removes the rejected one.
func TestScheduledReload_FailureRestoresPreviousSet(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	p := newRateLimitedPod(t)
	before := p.state(true)
	bad := output{api.ConfigPath: p.output("two")[api.ConfigPath] + "    no-such-keyword\n"}
	scheduled := p.mustSchedule(bad)
	state := p.rescheduleAndWait(0)
	if diff := cmp.Diff(before.Plans, state.Plans); diff != "" || state.AppliedToken != before.AppliedToken || p.served() != "one" {
		t.Errorf("frontend serves %q after the failed reload; plans (-before +after):\n%s", p.served(), diff)
	}
	last := state.LastApply
	if last.OK || last.Mode != api.OutcomeRejected || last.PlanID != scheduled.PlanID || last.Error.Stage != api.StageReload {
		t.Errorf("last apply: %+v", last)
	}
	p.checkNoLeftovers("after the failed reload")
}

// Once a pod has seen a later term, it must not load an output from an earlier one.
func TestScheduledReload_CanceledByLaterTerm(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	p := newRateLimitedPod(t)
	before := p.state(true)
	p.mustSchedule(p.output("two"))
	_, err := p.client.Announce(t.Context(), p.target, 9)
	must(t, err)
	state := p.state(true)
	if diff := cmp.Diff(before.Plans, state.Plans); diff != "" || state.ReloadPendingAt != nil || state.LastApply.Error.Stage != api.StageFenced {
		t.Errorf("after the announcement: %+v (-before +after):\n%s", state, diff)
	}
	p.mustSchedule(p.output("three"))
	// A rejected apply from a later term also cancels the reload.
	rejected := p.request(p.output("four"))
	rejected.Manifest.Token.LeaderEpoch = 12
	rejected.Manifest.ExpectedPrevPlanProof = api.PlanProof(nil)
	_, err = p.client.Apply(t.Context(), p.target, rejected)
	wantConflict(t, err, api.ReasonPrevMismatch)
	if state = p.state(true); state.ReloadPendingAt != nil || state.AppliedPlanID != before.AppliedPlanID {
		t.Errorf("state after the rejected apply from a later term: %+v", state)
	}
}

// Setting the clock back must not postpone a scheduled reload.
func TestScheduledReload_ClockSetBack(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	p := newRateLimitedPod(t)
	scheduled := p.mustSchedule(p.output("two"))
	if state := p.rescheduleAndWait(10 * time.Minute); state.RunningPlanID != scheduled.PlanID || p.served() != "two" {
		t.Errorf("frontend serves %q: %+v", p.served(), state)
	}
}

// A restarted agent resumes the scheduled reload. If HAProxy restarts before that, it loads the
// last verified set.
func TestScheduledReload_SurvivesAgentRestart(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	p := newRateLimitedPod(t)
	scheduled := p.mustSchedule(p.output("two").with("a.map", "a b\n"))
	p.stop()
	p.killHAProxy()
	p.startHAProxy()
	p.startAgent()
	if state := p.state(true); state.ReloadPendingAt == nil || state.AppliedPlanID != scheduled.PlanID || state.WorkerStatus != api.WorkerOwned || p.served() != "one" {
		t.Errorf("after the restarts, the frontend serves %q: %+v", p.served(), state)
	}
	if state := p.rescheduleAndWait(0); state.RunningPlanID != scheduled.PlanID || p.served() != "two" {
		t.Errorf("finally, the frontend serves %q: %+v", p.served(), state)
	}
}
