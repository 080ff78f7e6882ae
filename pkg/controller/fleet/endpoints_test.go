package fleet

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-project/holdfast/internal/checkpoint"
	"github.com/holdfast-project/holdfast/internal/endpoints"
	"github.com/holdfast-project/holdfast/internal/fencing"
)

func outputWithService(t *testing.T) *checkpoint.Output {
	reference := endpoints.Reference{Key: endpoints.Key{Namespace: "shop", Service: "web", Port: "80"}}
	return siteOutput(t, "one\nbackend shop\n    # "+reference.Comment())
}

func TestDeploy_MissingEndpointsAreRetriedAndSayNothingAboutOutput(t *testing.T) {
	env := newEnvWithPods(t, "a")
	env.withoutSender.Store(true)
	inTerm(t, env, func(t *testing.T, f *Fleet) {
		f.Deploy(rendered(t, 1, "one"))
		env.advanceTime(5 * time.Minute)
		if r := env.lastReport(); r.Rejected || r.Failures < 3 || r.Failures > 12 || !strings.Contains(r.Entry.LastError, "no sender") {
			t.Errorf("report = %+v, want the error with a few failures, and no rejection", r)
		}
		if r := f.Results()[0]; r.Answered != 0 || r.Rejected != 0 {
			t.Errorf("result = %+v, want no answer", r)
		}
		env.withoutSender.Store(false)
		env.advanceTime(endpointsRetryDelay)
		if r := env.lastReport(); !r.Receipt {
			t.Errorf("report = %+v, want a receipt", r)
		}
	})
}

func TestCanary_DoesNotStartWithoutEndpoints(t *testing.T) {
	for _, cause := range []string{"no sender", errNoStreams.Error()} {
		env := newEnvWithPods(t, "a")
		inTerm(t, env, func(t *testing.T, f *Fleet) {
			f.Deploy(rendered(t, 1, "one"))
			env.advanceTime(time.Second)
			f.Results()
			trial := prepared(t, outputWithService(t), 2)
			if cause == "no sender" {
				env.withoutSender.Store(true)
				trial = rendered(t, 2, "two")
			}
			f.StartCanary(Canary{Pod: env.agent("a").pod, Output: trial})
			env.advanceTime(time.Second)
			if r, _ := f.CanaryResult(); r.Outcome != fencing.CanaryNotStarted || !strings.Contains(r.Detail, cause) {
				t.Errorf("result = %+v, want a canary that did not start because of %q", r, cause)
			}
			if events := env.recordedEvents(); len(events) != 1 || !strings.Contains(events[0], cause) {
				t.Errorf("events = %q, want one about %q", events, cause)
			}
		})
	}
}

func TestRecovery_MissingEndpointsAreReportedAndRetried(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		env := newTestEnv(t, publish(t, siteOutput(t, "one")))
		fresh := env.add("new", bootstrapState())
		env.withoutSender.Store(true)
		env.runBlocked(t, func(*runningFleet) {
			env.advanceTime(time.Minute)
			if events := strings.Join(env.recordedEvents(), "\n"); strings.Count(events, "EndpointsUnavailable: pod new") != 1 {
				t.Errorf("events = %q, want one EndpointsUnavailable", events)
			}
			env.withoutSender.Store(false)
			env.advanceTime(endpointsRetryDelay)
			if fresh.applyCount() != 1 {
				t.Error("the pod was not started")
			}
		})
	})
}

func TestAgentWithoutStreams_IsNeverSentReferences(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		output := outputWithService(t)
		env := newTestEnv(t, publish(t, output))
		old := env.add("old", bootstrapState())
		env.runBlocked(t, func(running *runningFleet) {
			env.advanceTime(time.Minute)
			if err := running.StopRecovery(t.Context()); err != nil {
				t.Error(err)
			}
			running.Deploy(prepared(t, output, 1))
			env.advanceTime(time.Minute)
			if len(old.Manifests) > 0 {
				t.Errorf("%d applies were sent", len(old.Manifests))
			}
			for _, reported := range []string{strings.Join(env.recordedEvents(), "\n"), env.entries()["old"]} {
				if !strings.Contains(reported, errNoStreams.Error()) {
					t.Errorf("reported %q, want %q", reported, errNoStreams)
				}
			}
		})
	})
}

func TestRehearsal_NeedsSenderOnlyIfOutputNamesServices(t *testing.T) {
	for want, output := range map[string]*checkpoint.Output{"EndpointsUnavailable": outputWithService(t), "Recoverable": siteOutput(t, "one")} {
		synctest.Test(t, func(t *testing.T) {
			env := newTestEnv(t, publish(t, output))
			env.runRehearsing(t, func(running *runningFleet) {
				expect := func(problem error, reason string) {
					running.SetEndpointsProblem(problem)
					env.advanceTime(minRehearsalInterval)
					if last := env.rehearsals[len(env.rehearsals)-1]; last.Reason != reason {
						t.Errorf("with problem %v, the rehearsal is %+v, want %s", problem, last, reason)
					}
				}
				expect(errors.New("forbidden"), want)
				expect(nil, "Recoverable")
			})
		})
	}
}
