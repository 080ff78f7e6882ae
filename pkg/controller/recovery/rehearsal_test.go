package recovery

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/internal/haproxy/check"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/fleetmode"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/controller/fleet"
	"github.com/holdfast-project/holdfast/test/framework/fleettest"
)

// runRehearsing runs a test during a term in which Recovery.Rehearse is running.
func (e *testEnv) runRehearsing(t *testing.T, test func(running *runningFleet)) {
	t.Helper()
	e.promoted = make(chan struct{}, 1)
	running := e.startFleet()
	ctx, end := context.WithCancel(t.Context())
	ended := make(chan struct{})
	go func() { defer close(ended); running.Rehearse(ctx) }()
	test(running)
	end()
	<-ended
	if got := readyMetric(running.metrics); got != "" {
		t.Errorf("holdfast_recovery_ready = %s after the term, want it to be absent", got)
	}
	running.stop()
}

// rehearsalSummaries returns one line for each recorded rehearsal.
func (e *testEnv) rehearsalSummaries() (all []string) {
	e.with(func() {
		for _, r := range e.rehearsals {
			all = append(all, fmt.Sprintf("%s %s %s %v", r.Answer, r.Reason, r.Checksum, r.Pods))
		}
	})
	return all
}

// wantRehearsals compares the recorded rehearsals, ignoring consecutive duplicates. Two
// simultaneous changes can trigger either one rehearsal or two.
func (e *testEnv) wantRehearsals(t *testing.T, when string, want ...string) {
	t.Helper()
	if diff := cmp.Diff(want, slices.Compact(e.rehearsalSummaries())); diff != "" {
		t.Errorf("rehearsals %s (-want +got):\n%s", when, diff)
	}
}

func TestRehearsal_KeepsResultWhileCheckpointIsPending(t *testing.T) {
	for _, inTime := range []bool{true, false} {
		t.Run(fmt.Sprintf("promoted in time: %t", inTime), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				one := fleettest.SiteOutput(t, "one")
				next := prepared(t, fleettest.SiteOutput(t, "two"), 1)
				env := newTestEnv(t, fleettest.Publish(t, one))
				env.add("a", fleettest.BootstrapState())
				yes := "True Recoverable " + one.Checksum() + " []"
				env.runRehearsing(t, func(running *runningFleet) {
					env.advanceTime(minRehearsalInterval)
					env.wantRehearsals(t, "at first", yes)
					env.with(func() { env.intent = intentFor(next.Output) })
					running.Deploy(next)
					env.advanceTime(checkpointGrace / 2)
					if inTime {
						env.store.promote(t, fleettest.Publish(t, next.Output))
						env.promoted <- struct{}{}
						env.advanceTime(minRehearsalInterval)
						env.wantRehearsals(t, "after the promotion", yes, "True Recoverable "+next.Checksum()+" []")
						return
					}
					env.promoted <- struct{}{} // an unrelated checkpoint
					env.advanceTime(checkpointGrace/2 - time.Second)
					env.wantRehearsals(t, "before the checkpoint is overdue", yes)
					env.advanceTime(minRehearsalInterval + 2*time.Second)
					env.wantRehearsals(t, "after the checkpoint is overdue", yes, "False NoCheckpoint "+next.Checksum()+" []")
				})
			})
		})
	}
}

func TestRehearsal_RunsOnPodChangesAndEveryDriftInterval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		one := fleettest.SiteOutput(t, "one")
		env := newTestEnv(t, fleettest.Publish(t, one))
		env.add("a", fleettest.ConfiguredState(t, one))
		yes := "True Recoverable " + one.Checksum() + " []"
		env.runRehearsing(t, func(running *runningFleet) {
			env.advanceTime(minRehearsalInterval)
			reads := env.store.reads
			env.advanceTime(10 * fleet.DefaultDriftInterval)
			if rounds := len(env.rehearsalSummaries()) - 1; rounds != 10 || env.store.reads != 11*reads {
				t.Errorf("%d rehearsals with %d reads in ten idle drift intervals, want 10 with %d each", rounds, env.store.reads-reads, reads)
			}
			env.with(func() { env.rehearsals = nil })

			// A starting pod is transient and is not reported. A pod that rejects the checkpoint
			// is.
			late := env.add("late", fleettest.BootstrapState())
			late.Down = errors.New("connection refused")
			running.Wake()
			env.advanceTime(startGrace - 2*time.Second)
			env.wantRehearsals(t, "while a pod starts")
			late.With(func() {
				late.Down = nil
				late.State = modifiedState(fleettest.BootstrapState(), func(s *api.State) {
					s.LastApply = &api.Result{PlanID: one.Plan.ID, Error: &api.ErrorDetail{Stage: api.StageReload, Message: "cannot bind socket"}}
				})
			})
			env.advanceTime(minRehearsalInterval)
			env.wantRehearsals(t, "after a pod rejected the checkpoint", "False LoadFailed "+one.Checksum()+" [late]")
			env.remove("late")
			running.Wake()
			env.advanceTime(minRehearsalInterval)
			env.wantRehearsals(t, "after that pod was removed", "False LoadFailed "+one.Checksum()+" [late]", yes)
		})
	})
}

func TestRehearsal_ChecksHAProxyAtLowestPriority(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		one := fleettest.SiteOutput(t, "one")
		env := newTestEnv(t, fleettest.Publish(t, one))
		env.add("a", fleettest.ConfiguredState(t, one))
		env.verdict = check.Validation{Outcome: check.Refused, Version: "3.4.1", Message: "unknown keyword 'nbproc'"}
		env.runRehearsing(t, func(*runningFleet) {
			env.advanceTime(minRehearsalInterval)
			env.wantRehearsals(t, "when HAProxy rejects the checkpoint", "False CheckFailed "+one.Checksum()+" []")
			if diff := cmp.Diff([]check.Priority{check.Rehearsal}, env.priorities); diff != "" {
				t.Errorf("priorities of checks (-want +got):\n%s", diff)
			}
			// A preempted check does not change the result.
			env.with(func() { env.checkErr = context.Canceled })
			env.advanceTime(2 * fleet.DefaultDriftInterval)
			env.wantRehearsals(t, "with preempted checks", "False CheckFailed "+one.Checksum()+" []")
		})
	})
}

func TestRehearsal_ReportsHAProxyVersionMismatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		one := fleettest.SiteOutput(t, "one")
		env := newTestEnv(t, fleettest.Publish(t, one))
		for name, version := range map[string]string{"a": "3.2.4", "b": "3.0.11", "c": ""} {
			env.add(name, modifiedState(fleettest.ConfiguredState(t, one), func(s *api.State) { s.HAProxy.Version = version }))
		}
		env.verdict.Version = "3.2.4-1+deb14u1"
		env.runRehearsing(t, func(running *runningFleet) {
			env.advanceTime(minRehearsalInterval)
			differs := "True HAProxyDiffers " + one.Checksum() + " [b]"
			env.wantRehearsals(t, "with two versions", differs)
			env.with(func() {
				want := "1 of 3 pods run a different HAProxy version than the controller, which validates configurations with 3.2.4: b runs 3.0.11"
				if got := env.rehearsals[0].Message; !strings.HasPrefix(got, want) {
					t.Errorf("message %q, want %q", got, want)
				}
			})
			env.remove("b")
			running.Wake()
			env.advanceTime(minRehearsalInterval)
			env.wantRehearsals(t, "with one version", differs, "True Recoverable "+one.Checksum()+" []")
		})
	})
}

// failingCache fails every read, and counts the verifications.
type failingCache struct {
	Cache
	verifications *int
}

func (c failingCache) Verify(b checkpoint.Bundle) (checkpoint.Verification, *checkpoint.Output) {
	*c.verifications++
	return b.Verify()
}

func (failingCache) GetOutput(context.Context, string) (*v1alpha1.HAProxyCfg, error) {
	return nil, errors.New("cache was used")
}

func TestSelectCheckpoint_RecoveryAndStrictModeReadNoCache(t *testing.T) {
	env := newTestEnv(t, fleettest.Publish(t, fleettest.SiteOutput(t, "one")))
	r := newReadOnlyRecovery(env.store.haptic, env.store.core)
	r.config.Term = env
	r.config.Check = env.checkOutput
	for _, strict := range []bool{false, true} {
		verifications := 0
		r.config.Cache = failingCache{verifications: &verifications}
		r.config.Mode = func() fleetmode.Mode { return fleetmode.Mode(strict) }
		for _, priority := range []check.Priority{check.Recovery, check.Rehearsal} {
			_, err := r.selectCheckpoint(t.Context(), nil, priority)
			if want := !strict && priority == check.Rehearsal; (err != nil) != want {
				t.Errorf("strict %t, priority %d: error %v, want the cache to be used: %t", strict, priority, err, want)
			}
		}
		if shared := verifications > 0; shared == strict {
			t.Errorf("strict %t: verifications are shared: %t", strict, shared)
		}
	}
}

func TestRehearsal_ReusesVerdictOfDeployingTerm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		running := newTestEnv(t).startFleet()
		defer running.stop()

		type method struct {
			Checks  []check.Priority
			Unpacks bool
			Outcome check.Validity
		}
		var got method
		outcome := check.Valid
		var preempted error
		r := New(running.Fleet, Config{Cache: failingCache{}, Mode: func() fleetmode.Mode { return fleetmode.Default }}, nil)
		r.config.Check = func(_ context.Context, _ *checkpoint.Output, priority check.Priority) (check.Validation, error) {
			got.Checks = append(got.Checks, priority)
			return check.Validation{Outcome: outcome}, preempted
		}
		rehearse := func(when string, want method) {
			t.Helper()
			got = method{}
			cache, validate := r.rehearsalMethod()
			verdict, _ := validate(t.Context(), nil, check.Rehearsal)
			got.Outcome = verdict.Outcome
			_, got.Unpacks = cache.(unpackingCache)
			if diff := cmp.Diff(want, got); diff != "" {
				t.Errorf("%s (-want +got):\n%s", when, diff)
			}
		}
		reused := method{Outcome: check.Valid}
		complete := method{Checks: []check.Priority{check.PeriodicRehearsal}, Unpacks: true, Outcome: check.Valid}

		r.OnValidated(check.Validation{Outcome: check.Valid})
		running.Deploy(prepared(t, fleettest.SiteOutput(t, "one"), 1))
		rehearse("after the first deployment", reused)

		r.blocked.Store(true)
		rehearse("while blocked", method{Checks: []check.Priority{check.Rehearsal}, Outcome: check.Valid})
		r.blocked.Store(false)

		time.Sleep(completeRehearsalInterval)
		preempted = context.Canceled
		rehearse("after the interval", complete)
		preempted = nil
		rehearse("after a preempted check", complete)
		rehearse("after a complete check", reused)

		time.Sleep(completeRehearsalInterval)
		outcome = check.Refused
		complete.Outcome = check.Refused
		rehearse("when HAProxy rejects the checkpoint", complete)
		rehearse("after a rejection", complete)
	})
}

func TestRehearsal_ReadsOnlyIntendedCheckpoint(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		env := newTestEnv(t, fleettest.Publish(t, fleettest.SiteOutput(t, "two")), fleettest.Publish(t, fleettest.SiteOutput(t, "one")))
		env.runRehearsing(t, func(*runningFleet) { advanceTime(minRehearsalInterval + time.Second) })
		if env.store.reads != 3 {
			t.Errorf("%d HAProxyCfgs were read, want one checkpoint and twice the pointers", env.store.reads)
		}
	})
}

func TestRehearsal_AdvisesToFixRenderingOnlyIfItFails(t *testing.T) {
	for _, blocked := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			env := newTestEnv(t, fleettest.Publish(t, fleettest.SiteOutput(t, "one")))
			env.intent = intentFor(fleettest.SiteOutput(t, "two"))
			env.runRehearsing(t, func(running *runningFleet) {
				running.SetBlocked(blocked)
				env.advanceTime(minRehearsalInterval)
				env.with(func() {
					if len(env.rehearsals) == 0 || strings.Contains(env.rehearsals[0].Message, "Fix rendering") != blocked {
						t.Errorf("blocked = %t: the rehearsals are %+v", blocked, env.rehearsals)
					}
				})
			})
		})
	}
}

func TestRehearsal_ReliesOnDriftChecksOnlyAfterDeployment(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		env := newTestEnv(t)
		a := env.add("a", fleettest.BootstrapState())
		blocksWithinInterval := func() (blocked bool) {
			a.With(func() { a.BlockingReads = 0 })
			advanceTime(fleet.DefaultDriftInterval + time.Second)
			a.With(func() { blocked = a.BlockingReads > 0 })
			return blocked
		}
		env.runRehearsing(t, func(f *runningFleet) {
			for range 3 {
				advanceTime(fleet.DefaultDriftInterval + time.Second)
				a.With(func() {
					if time.Since(a.VerifiedAt) > fleet.DefaultDriftInterval {
						t.Error("nothing verified the pod in an interval before the first deployment")
					}
				})
			}
			f.Deploy(prepared(t, fleettest.SiteOutput(t, "one"), 1))
			synctest.Wait()
			if blocksWithinInterval() {
				t.Error("a rehearsal blocked the pod's applies")
			}
		})
	})
}
