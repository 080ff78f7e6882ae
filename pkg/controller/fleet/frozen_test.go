package fleet

import (
	"context"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/agent/api"
	"github.com/holdfast-project/holdfast/internal/fencing"
	"github.com/holdfast-project/holdfast/internal/plan"
)

func planWithServers(servers ...plan.Server) *plan.Plan {
	return &plan.Plan{Backends: map[string]plan.Backend{"app": {Servers: servers}}}
}

func TestAddresses_Compare(t *testing.T) {
	current := &Addresses{
		Endpoints: sets.New(netip.MustParseAddr("10.0.0.1"), netip.MustParseAddr("fd00::1")),
		Static:    sets.New(netip.MustParseAddr("10.96.0.10")),
	}
	tests := map[string]struct {
		servers []plan.Server
		want    fencing.FrozenEndpoints
	}{
		"current endpoints in any notation": {[]plan.Server{{Address: "::ffff:10.0.0.1"}, {Address: "fd00:0::1"}}, fencing.FrozenEndpoints{Served: 2}},
		"an address counts once":            {[]plan.Server{{Address: "10.0.0.2", Port: 80}, {Address: "10.0.0.2", Port: 443}}, fencing.FrozenEndpoints{Served: 1, Stale: 1}},
		"servers that are not endpoints": {
			servers: []plan.Server{{Address: "10.96.0.10"}, {Address: "app.example"}, {Address: "127.0.0.1"}, {Address: "10.0.0.3", Disabled: true}},
		},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			if got := current.compare([]*plan.Plan{planWithServers(tc.servers...), planWithServers(tc.servers...)}); got != tc.want {
				t.Errorf("compare() = %+v, want %+v", got, tc.want)
			}
		})
	}
}

func TestStaleEndpointsMetric_ExistsOnlyWhileFrozenAndKnown(t *testing.T) {
	env := newTestEnv(t)
	current := &Addresses{}
	state := &api.State{Phase: api.PhaseConfigured, Plans: api.Plans{AppliedPlanID: "plan", AppliedPlanProof: "proof"}}
	env.add("a", state)
	pods, _ := env.discovered()
	f := New(Settings{Template: web}, Dependencies{Agents: env, Term: env, Addresses: func(context.Context) *Addresses { return current }}, NewMetrics(prometheus.NewRegistry()))
	f.plans.Add("proof", planWithServers(plan.Server{Address: "10.0.0.1"}))
	series := func(frozen bool) int {
		f.SetFrozen(frozen)
		f.countFrozenEndpoints(t.Context(), []observation{{pod: pods[0], state: state}})
		return testutil.CollectAndCount(f.metrics.StaleEndpoints)
	}
	if series(true) != 1 || testutil.ToFloat64(f.metrics.StaleEndpoints) != 1 {
		t.Error("the metric is not 1 while a removed endpoint is served")
	}
	if series(false) != 0 {
		t.Error("the metric exists while rendering works")
	}
	if current = nil; series(true) != 0 {
		t.Error("the metric exists although the endpoints are unknown")
	}
}

func TestRehearsal_AdvisesToFixRenderingOnlyIfItFails(t *testing.T) {
	for _, frozen := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			env := newTestEnv(t, publish(t, siteOutput(t, "one")))
			env.intent = intentFor(siteOutput(t, "two"))
			env.runRehearsing(t, func(running *runningFleet) {
				running.SetFrozen(frozen)
				env.advanceTime(minRehearsalInterval)
				env.with(func() {
					if len(env.rehearsals) == 0 || strings.Contains(env.rehearsals[0].Message, "Fix rendering") != frozen {
						t.Errorf("frozen = %t: the rehearsals are %+v", frozen, env.rehearsals)
					}
				})
			})
		})
	}
}
