package recovery

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-project/holdfast/internal/endpoints"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/pkg/controller/fleet"
	"github.com/holdfast-project/holdfast/test/framework/fleettest"
)

func outputWithService(t *testing.T) *checkpoint.Output {
	reference := endpoints.Reference{Key: endpoints.Key{Namespace: "shop", Service: "web", Port: "80"}}
	return fleettest.SiteOutput(t, "one\nbackend shop\n    # "+reference.Comment())
}

func TestRecovery_MissingEndpointsAreReportedAndRetried(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		env := newTestEnv(t, fleettest.Publish(t, fleettest.SiteOutput(t, "one")))
		fresh := env.add("new", fleettest.BootstrapState())
		env.withoutSender.Store(true)
		env.runBlocked(t, func(*runningFleet) {
			env.advanceTime(time.Minute)
			if events := strings.Join(env.recordedEvents(), "\n"); strings.Count(events, "EndpointsUnavailable: pod new") != 1 {
				t.Errorf("events = %q, want one EndpointsUnavailable", events)
			}
			env.withoutSender.Store(false)
			env.advanceTime(fleet.EndpointsRetryDelay)
			if fresh.applyCount() != 1 {
				t.Error("the pod was not started")
			}
		})
	})
}

func TestRehearsal_NeedsSenderOnlyIfOutputNamesServices(t *testing.T) {
	for want, output := range map[string]*checkpoint.Output{"EndpointsUnavailable": outputWithService(t), "Recoverable": fleettest.SiteOutput(t, "one")} {
		synctest.Test(t, func(t *testing.T) {
			env := newTestEnv(t, fleettest.Publish(t, output))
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
