package fleet

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/test/framework/fleettest"
)

func TestDrain_WaitsForInFlightAndLatestOutput(t *testing.T) {
	f := newEnvWithPods(t, "a")
	f.agent("a").Delay = 3 * time.Second
	inTerm(t, f, func(t *testing.T, d *Fleet) {
		last := rendered(t, 2, "two")
		d.Deploy(rendered(t, 1, "one"))
		synctest.Wait()
		d.Deploy(last)
		started := time.Now()
		if err := d.Drain(t.Context()); err != nil {
			t.Fatal(err)
		}
		if took := time.Since(started); took != 6*time.Second {
			t.Errorf("Drain() took %s, want the 6 s that both applies took", took)
		}
		if diff := cmp.Diff(map[string]string{"a": "reload receipt"}, f.entries()); diff != "" {
			t.Errorf("reports at the end of the drain (-want +got):\n%s", diff)
		}
		if report := f.lastReport(); report.Output != last {
			t.Errorf("the last report is about sequence %d, want %d", report.Output.Sequence, last.Sequence)
		}
	})
}

func TestDeploy_NoReportsAfterTermEnds(t *testing.T) {
	f := newEnvWithPods(t, "a")
	f.agent("a").Delay = 3 * time.Second
	inTerm(t, f, func(t *testing.T, d *Fleet) {
		d.Deploy(rendered(t, 1, "one"))
		synctest.Wait()
	})
	if len(f.reports) > 0 {
		t.Errorf("reports after the end of the term: %+v", f.reports)
	}
}

// ADR-0033 specifies this test. For a scheduled reload, only the follow-up state request yields a
// receipt.
func TestSchedulerDrainFollowsUpThePendingReloadAndDispatchesNoNewerPlan(t *testing.T) {
	f := newEnvWithPods(t, "a", "b")
	f.agent("a").Schedule = 5 * time.Second
	inTerm(t, f, func(t *testing.T, d *Fleet) {
		d.Deploy(rendered(t, 1, "one"))
		synctest.Wait()
		if diff := cmp.Diff(map[string]string{"a": "scheduled", "b": "reload receipt"}, f.entries()); diff != "" {
			t.Errorf("reports before the drain (-want +got):\n%s", diff)
		}
		started := time.Now()
		newer := rendered(t, 2, "two")
		time.AfterFunc(time.Second, func() { d.Deploy(newer) })
		if err := d.Drain(t.Context()); err != nil {
			t.Fatal(err)
		}
		if took := time.Since(started); took < 5*time.Second || took > 5*time.Second+maxFollowUp {
			t.Errorf("Drain() took %s, want the 5 s of the scheduled reload and little more", took)
		}
		if diff := cmp.Diff(map[string]string{"a": "reload receipt", "b": "reload receipt"}, f.entries()); diff != "" {
			t.Errorf("reports at the end of the drain (-want +got):\n%s", diff)
		}
		if a, b := f.agent("a").applyCount(), f.agent("b").applyCount(); a != 1 || b != 1 {
			t.Errorf("%d and %d applies, want only the first plan on each pod", a, b)
		}
	})
}

// The reload time comes from the pod's clock, which may be wrong.
func TestDrain_ToleratesClockSkew(t *testing.T) {
	f := newEnvWithPods(t, "a")
	f.agent("a").Schedule = 5 * time.Second
	f.agent("a").ClockSkew = 40 * time.Second
	inTerm(t, f, func(t *testing.T, d *Fleet) {
		d.Deploy(rendered(t, 1, "one"))
		synctest.Wait()
		started := time.Now()
		if err := d.Drain(t.Context()); err != nil {
			t.Fatal(err)
		}
		if took := time.Since(started); took > 5*time.Second+maxFollowUp {
			t.Errorf("Drain() took %s, want little more than the 5 s of the scheduled reload", took)
		}
		if diff := cmp.Diff(map[string]string{"a": "reload receipt"}, f.entries()); diff != "" {
			t.Errorf("reports at the end of the drain (-want +got):\n%s", diff)
		}
	})
}

func TestNextFollowUp(t *testing.T) {
	tests := []struct {
		name      string
		due, want time.Duration
	}{
		{name: "shortly after the reload is due", due: time.Second, want: time.Second + followUpDelay},
		{name: "overdue reload", due: -time.Hour, want: minFollowUp},
		{name: "reload far in the future", due: time.Hour, want: maxFollowUp},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			if got := nextFollowUp(tc.due); got != tc.want {
				t.Errorf("nextFollowUp(%s) = %s, want %s", tc.due, got, tc.want)
			}
		})
	}
}

func TestDrain_ReportsFailedScheduledReload(t *testing.T) {
	f := newEnvWithPods(t, "a")
	f.agent("a").Schedule = 5 * time.Second
	f.agent("a").RejectLater = "cannot bind socket"
	inTerm(t, f, func(t *testing.T, d *Fleet) {
		d.Deploy(rendered(t, 1, "one"))
		synctest.Wait()
		if err := d.Drain(t.Context()); err != nil {
			t.Fatal(err)
		}
		want := map[string]string{"a": "rejected: rejected at stage reload: cannot bind socket"}
		if diff := cmp.Diff(want, f.entries()); diff != "" {
			t.Errorf("reports at the end of the drain (-want +got):\n%s", diff)
		}
	})
}

func TestDrain_NoApplyStartsAfterwards(t *testing.T) {
	for name, timeout := range map[string]time.Duration{"completed": time.Minute, "timed out": time.Second} {
		t.Run(name, func(t *testing.T) {
			f := newEnvWithPods(t, "slow", "down")
			down := f.agent("down")
			f.agent("slow").Delay = 3 * time.Second
			down.Down = errors.New("connection refused")
			inTerm(t, f, func(t *testing.T, d *Fleet) {
				d.Deploy(rendered(t, 1, "one"))
				synctest.Wait()
				ctx, cancel := context.WithTimeout(t.Context(), timeout)
				defer cancel()
				if err := d.Drain(ctx); (err != nil) != (name == "timed out") {
					t.Errorf("Drain() error = %v", err)
				}
				down.With(func() { down.Down = nil })
				added := f.add("added", fleettest.BootstrapState())
				d.Wake()
				f.advanceTime(2 * DefaultDriftInterval)
				if down.applyCount() != 0 || added.applyCount() != 0 {
					t.Errorf("%d applies to the pod that came back and %d to the new pod, want none", down.applyCount(), added.applyCount())
				}
				if entry, reported := f.entries()["added"]; reported {
					t.Errorf("the new pod was reported as %q, although nothing was sent to it", entry)
				}
			})
		})
	}
}
