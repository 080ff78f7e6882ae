package recovery

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
	"github.com/holdfast-project/holdfast/test/framework/fakeagent"
	"github.com/holdfast-project/holdfast/test/framework/fleettest"
)

func TestStartPod(t *testing.T) {
	tests := []struct {
		name  string
		setup func(env *testEnv, a *fakeAgent)
		// sent is the number of applies sent, and landed the number that the agent performed.
		sent, landed int
		// refusal is a substring of the event that explains why the pod was not started.
		refusal string
	}{
		{name: "a single apply", sent: 1, landed: 1},
		{name: "a pod that was just configured is not started", sent: 1,
			setup: func(env *testEnv, a *fakeAgent) {
				a.Before = func() { a.State = fleettest.ConfiguredState(env.t, fleettest.SiteOutput(env.t, "two")) }
			}},
		{name: "a lost apply is retried after another check", sent: 2, landed: 1,
			setup: func(env *testEnv, a *fakeAgent) { a.DropApplies = 1 }},
		{name: "an earlier rejection is not attributed to a lost apply", sent: 2, landed: 1, setup: func(env *testEnv, a *fakeAgent) {
			a.DropApplies = 1
			a.State.LastApply = &api.Result{PlanID: fleettest.SiteOutput(env.t, "one").Plan.ID, Error: &api.ErrorDetail{Stage: api.StageReload}}
		}},
		{name: "a lost response is resolved by reading the state", sent: 1, landed: 1,
			setup: func(env *testEnv, a *fakeAgent) { a.DropResponse = true }},
		{name: "a lost response is resolved once the pod responds again", sent: 1, landed: 1,
			setup: func(env *testEnv, a *fakeAgent) {
				a.DropResponse = true
				a.FailReads = 5
			}},
		{name: "a scheduled reload is awaited", sent: 1, landed: 1,
			setup: func(env *testEnv, a *fakeAgent) { a.Schedule = 3 * time.Second }},
		{name: "a rejected scheduled reload is reported", sent: 1, landed: 1, refusal: "LoadFailed: pod a: HAProxy rejected the checkpoint: unknown keyword",
			setup: func(env *testEnv, a *fakeAgent) {
				a.Schedule = 3 * time.Second
				a.RejectLater = "unknown keyword"
			}},
		{name: "a rejection is not retried immediately", sent: 1, landed: 1, refusal: "LoadFailed: pod a: HAProxy rejected the checkpoint: cannot bind socket",
			setup: func(env *testEnv, a *fakeAgent) { a.Rejects = fakeagent.RejectAll("cannot bind socket") }},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				env := newTestEnv(t, fleettest.Publish(t, fleettest.SiteOutput(t, "one")))
				env.t = t
				a := env.add("a", fleettest.BootstrapState())
				if tc.setup != nil {
					tc.setup(env, a)
				}
				env.runBlocked(t, func(running *runningFleet) {
					env.advanceTime(20 * time.Second)
					moved := testutil.ToFloat64(running.metrics.Refusals.WithLabelValues(string(fleetstatus.ReasonRetrying)))
					if want := float64(max(tc.sent-1, 1-tc.landed)); moved != want {
						t.Errorf("%v Retrying refusals, want %v", moved, want)
					}
					if len(a.Manifests) != tc.sent || a.Applies != tc.landed {
						t.Errorf("%d applies sent and %d carried out, want %d and %d", len(a.Manifests), a.Applies, tc.sent, tc.landed)
					}
					unavailable := slices.DeleteFunc(env.recordedEvents(), func(event string) bool { return strings.HasPrefix(event, "RetainedConfigActive") })
					if tc.refusal == "" && len(unavailable) > 0 || !strings.Contains(strings.Join(unavailable, "\n"), tc.refusal) {
						t.Errorf("refusal events = %q, want %q", unavailable, tc.refusal)
					}
					// Every apply must directly follow a check of the intent.
					order := slices.DeleteFunc(env.callOrder(), func(line string) bool { return strings.HasPrefix(line, "announce") })
					for i, line := range order {
						if strings.HasPrefix(line, "apply") && !strings.HasPrefix(order[i-1], "confirm") {
							t.Errorf("%q followed %q, want it to follow an intent check", line, order[i-1])
						}
					}
				})
			})
		})
	}
}

func TestStartPod_RequiresBootstrapState(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		one := fleettest.SiteOutput(t, "one")
		env := newTestEnv(t, fleettest.Publish(t, one))
		a := env.add("a", fleettest.BootstrapState())
		env.runBlocked(t, func(*runningFleet) {
			env.advanceTime(time.Second)
			configured := fleettest.ConfiguredState(t, one)
			var files []api.File
			for _, f := range one.Plan.Files {
				files = append(files, api.File{Path: f.Path, Kind: f.Kind, FileState: configured.Files[f.Path]})
			}
			want := api.Manifest{
				IdentityVersion: api.IdentityVersion, PlanID: one.Plan.ID, PlanProof: configured.AppliedPlanProof, PlanSchemaVersion: api.PlanSchemaVersion,
				Token: api.Token{LeaderEpoch: 5}, ExpectedPhase: api.PhaseBootstrap, Files: files, Mode: api.ModeAuto,
			}
			if diff := cmp.Diff([]api.Manifest{want}, a.Manifests); diff != "" {
				t.Errorf("manifests (-want +got):\n%s", diff)
			}
		})
	})
}
