package recovery

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/holdfast-project/holdfast/internal/haproxy/check"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/internal/stored/selection"
	"github.com/holdfast-project/holdfast/test/framework/fleettest"
)

func TestRecovery_StartsNoPod(t *testing.T) {
	one := fleettest.SiteOutput(t, "one")
	two := fleettest.SiteOutput(t, "two")
	tests := []struct {
		name  string
		setup func(env *testEnv)
		want  selection.Cause
		// mentions is a substring of the event's note.
		mentions string
		// outcome is set instead of want if recovery has no reason to refuse.
		outcome string
		// quiet means that no event is expected. later is the number of additional events, which
		// the next attempt emits when it detects the same problem at an earlier step.
		quiet bool
		later int
		// unknown means that the rehearsal result is Unknown rather than False.
		unknown bool
	}{
		{name: "without an intent", want: selection.CauseNoIntent, setup: func(env *testEnv) { env.intent = fencing.Intent{UID: web.UID} }},
		{name: "when the intent is newer than the checkpoint", want: selection.CauseIntentOutranCheckpoint, mentions: "there is no override",
			setup: func(env *testEnv) { env.intent = intentFor(two) }},
		{name: "when the leases cannot be read", want: selection.CauseIntentUnreadable, unknown: true,
			setup: func(env *testEnv) { env.leaseErr = errors.New("etcd is down") }},
		{name: "when the store cannot be read", want: selection.CauseStoreUnreadable, unknown: true, mentions: "forbidden",
			setup: func(env *testEnv) { env.store.err = errors.New("forbidden") }},
		{name: "when a configured pod runs something else", want: selection.CausePodOnAnotherPlan, mentions: "pod b",
			setup: func(env *testEnv) { env.add("b", fleettest.ConfiguredState(env.t, two)) }},
		{name: "when a pod is disowned", want: selection.CausePodDisowned, mentions: "pod b", setup: func(env *testEnv) {
			env.add("b", modifiedState(fleettest.ConfiguredState(env.t, one), func(s *api.State) {
				s.Phase = api.PhaseDisowned
				s.Plans = api.Plans{}
			}))
		}},
		{name: "when a pod on a dead node is unreachable", want: selection.CausePodUnreachable,
			mentions: "If its node is dead, delete the pod: kubectl delete pod -n ns b --force",
			setup:    func(env *testEnv) { env.add("b", fleettest.BootstrapState()).Hang = true }},
		{name: "when the current HAProxy rejects the checkpoint", want: selection.CauseCheckFailed, mentions: "HAProxy 2.6.12 rejected it: unknown keyword 'nbproc'",
			setup: func(env *testEnv) {
				env.verdict = check.Validation{Outcome: check.Refused, Version: "2.6.12", Message: "unknown keyword 'nbproc'"}
			}},
		{name: "when the HAProxy check cannot run", want: selection.CauseCheckUnfinished, unknown: true, mentions: "not found",
			setup: func(env *testEnv) {
				env.verdict = check.Validation{Outcome: check.Unknown, Message: "haproxy: not found"}
			}},
		{name: "when the check is canceled", want: selection.CauseCheckUnfinished, quiet: true,
			setup: func(env *testEnv) { env.checkErr = context.Canceled }},
		{name: "when a later intent is recorded before the apply", want: selection.CauseIntentSuperseded, later: 1,
			setup: func(env *testEnv) { env.duringCheck = func() { env.with(func() { env.intent = intentFor(two) }) } }},
		{name: "when a pod turns out to run something else before the apply", want: selection.CausePodOnAnotherPlan, mentions: "pod a",
			setup: func(env *testEnv) {
				env.duringCheck = func() { env.with(func() { env.agents["a:9444"].State = fleettest.ConfiguredState(env.t, two) }) }
			}},
		{name: "when a pod with something else is discovered before the apply", want: selection.CausePodOnAnotherPlan, mentions: "pod d",
			setup: func(env *testEnv) { env.duringCheck = func() { env.add("d", fleettest.ConfiguredState(env.t, two)) } }},
		{name: "when the leases cannot be read before the apply", want: selection.CauseIntentUnreadable, later: 1,
			setup: func(env *testEnv) {
				env.duringCheck = func() { env.with(func() { env.leaseErr = errors.New("etcd is down") }) }
			}},
		{name: "when the pod itself was configured before the apply", outcome: "scheduled", quiet: true,
			setup: func(env *testEnv) {
				env.duringCheck = func() { env.with(func() { env.agents["new:9444"].State = fleettest.ConfiguredState(env.t, one) }) }
			}},
		{name: "when the pod itself is gone before the apply", outcome: "scheduled", quiet: true,
			setup: func(env *testEnv) { env.beforeConfirm = func() { env.remove("new") } }},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				env := newTestEnv(t, fleettest.Publish(t, one))
				env.t = t
				env.add("a", fleettest.ConfiguredState(t, one))
				fresh := env.add("new", fleettest.BootstrapState())
				tc.setup(env)
				env.runBlocked(t, func(running *runningFleet) {
					env.advanceTime(time.Minute)
					if fresh.Applies != 0 {
						t.Errorf("%d applies, want none", fresh.Applies)
					}
					unavailable := slices.DeleteFunc(env.recordedEvents(), func(event string) bool {
						return !strings.HasPrefix(event, selection.EventUnavailable)
					})
					if tc.quiet {
						if len(unavailable) > 0 {
							t.Errorf("RetainedConfigUnavailable events: %q, want none", unavailable)
						}
						want := cmp.Or(tc.outcome, "refused")
						refused := running.metrics.Refusals
						if testutil.ToFloat64(running.metrics.Attempts.WithLabelValues(want)) == 0 {
							t.Errorf("no attempt had the outcome %q", want)
						}
						if tc.want == "" && testutil.CollectAndCount(refused) > 0 ||
							tc.want != "" && testutil.ToFloat64(refused.WithLabelValues(string(tc.want.Reason()))) == 0 {
							t.Errorf("%d refusal reasons were counted, want %q; health: %q", testutil.CollectAndCount(refused), tc.want, env.health)
						}
						if len(fresh.Manifests) > 0 {
							t.Errorf("%d applies were sent, want none", len(fresh.Manifests))
						}
						return
					}
					if len(unavailable) != 1+tc.later {
						t.Errorf("%d RetainedConfigUnavailable events in a minute, want %d: %q", len(unavailable), 1+tc.later, unavailable)
						return
					}
					if first := unavailable[0]; !strings.Contains(first, string(tc.want.Reason())+": ") || !strings.Contains(first, tc.mentions) {
						t.Errorf("event %q, want %s that mentions %q", first, tc.want, tc.mentions)
					}
					if got := testutil.ToFloat64(running.metrics.Refusals.WithLabelValues(string(tc.want.Reason()))); got == 0 {
						t.Errorf("no refusal for %s was counted", tc.want)
					}
					if tc.later > 0 {
						return
					}
					// A rehearsal reports the same reason, provided that it can write to the
					// Lease.
					running.rehearseOnce(t.Context())
					result := fencing.RehearsalFalse
					metric := "0"
					if tc.unknown {
						result = fencing.RehearsalUnknown
						metric = ""
					}
					if got := readyMetric(running.metrics); got != metric {
						t.Errorf("holdfast_recovery_ready = %q, want %q", got, metric)
					}
					if env.leaseErr != nil {
						return
					}
					if len(env.rehearsals) != 1 || env.rehearsals[0].Answer != result || env.rehearsals[0].Reason != string(tc.want.Reason()) ||
						!strings.Contains(env.rehearsals[0].Message, tc.mentions) {
						t.Errorf("rehearsals = %+v, want one with the answer %s for %s that mentions %q", env.rehearsals, result, tc.want, tc.mentions)
					}
				})
			})
		})
	}
}

func TestRecovery_RetriesAfterPointerChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		one := fleettest.SiteOutput(t, "one")
		two := fleettest.SiteOutput(t, "two")
		env := newTestEnv(t, fleettest.Publish(t, one))
		fresh := env.add("new", fleettest.BootstrapState())
		moved := fleettest.Ordinary(fleettest.Publish(t, two), fleettest.Publish(t, one))
		env.store.onChildren = func() {
			if moved == nil {
				return
			}
			if err := replaceOrdinary(env, moved); err != nil {
				t.Error(err)
			}
			moved = nil
		}
		env.runBlocked(t, func(running *runningFleet) {
			env.advanceTime(time.Second)
			if events := env.recordedEvents(); fresh.Applies != 0 || len(events) != 1 || !strings.Contains(events[0], "Retrying") {
				t.Errorf("%d applies and events %q, want none and Retrying", fresh.Applies, events)
			}
			env.advanceTime(recoveryRetryDelay)
			if fresh.Applies != 1 {
				t.Errorf("%d applies after the pointers stopped changing, want 1", fresh.Applies)
			}
		})
	})
}

func TestRecovery_FencedTermStartsNoPod(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		env := newTestEnv(t, fleettest.Publish(t, fleettest.SiteOutput(t, "one")))
		fresh := env.add("new", fleettest.BootstrapState())
		env.duringCheck = func() { env.with(func() { env.fenced = true }) }
		env.runBlocked(t, func(running *runningFleet) {
			env.advanceTime(time.Minute)
			if fresh.Applies != 0 || strings.Contains(strings.Join(env.recordedEvents(), " "), selection.EventUnavailable) {
				t.Errorf("%d applies, events %q, want none", fresh.Applies, env.recordedEvents())
			}
		})
	})
}

func TestRecovery_RechecksFleetAfterConflict(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		one := fleettest.SiteOutput(t, "one")
		two := fleettest.SiteOutput(t, "two")
		env := newTestEnv(t, fleettest.Publish(t, one))
		fresh := env.add("new", fleettest.BootstrapState())
		fresh.Conflicts = 1
		// The fleet changes between the first apply and its retry.
		fresh.Before = func() { env.add("b", fleettest.ConfiguredState(t, two)) }
		env.runBlocked(t, func(running *runningFleet) {
			env.advanceTime(time.Second)
			if env.confirmed() != 1 || len(fresh.Manifests) != 1 || fresh.Applies != 0 || !strings.Contains(env.health, "PodDiffers: pod b") {
				t.Errorf("%d intent checks passed, %d applies sent, %d performed, health %q, want 1, 1, 0 and pod b",
					env.confirmed(), len(fresh.Manifests), fresh.Applies, env.health)
			}
		})
	})
}

func TestRecovery_EmitsEventForEachRenderErrorReason(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		env := newTestEnv(t, fleettest.Publish(t, fleettest.SiteOutput(t, "one")))
		env.intent = fencing.Intent{UID: web.UID}
		env.add("new", fleettest.BootstrapState())
		env.runBlocked(t, func(running *runningFleet) {
			env.advanceTime(time.Minute)
			running.Activate("CheckFailed", "unknown keyword")
			env.advanceTime(time.Minute)
			running.Activate("CheckFailed", "unknown keyword")
			env.advanceTime(time.Minute)
			if got := env.recordedEvents(); len(got) != 2 || !strings.Contains(got[1], "CheckFailed: unknown keyword") {
				t.Errorf("events = %q, want one for each render error", got)
			}
		})
	})
}
