package recovery

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/pkg/controller/fleet"
	"github.com/holdfast-project/holdfast/test/framework/fleettest"
)

func TestServed(t *testing.T) {
	// Version N of the site has the map row "host-N".
	first := fleettest.Publish(t, fleettest.SiteOutput(t, "1"))
	second := fleettest.Publish(t, fleettest.SiteOutput(t, "2"))
	damaged := &fleettest.StoredCheckpoint{Output: first.Output, Checkpoint: first.Checkpoint} // its files are missing
	running := func(version string, sequence uint64) *api.State {
		output := fleettest.SiteOutput(t, version)
		state := fleettest.ConfiguredState(t, output)
		encoded, err := output.Plan.Marshal()
		if err != nil {
			t.Fatal(err)
		}
		state.TemplateName = web.Name
		state.AppliedPlan = encoded
		state.AppliedToken.RenderSeq = sequence
		return state
	}
	planLost := modifiedState(running("4", 9), func(s *api.State) { s.AppliedPlanStored = false })
	disowned := modifiedState(fleettest.BootstrapState(), func(s *api.State) { s.Phase = api.PhaseDisowned })
	type checkpoints = []*fleettest.StoredCheckpoint
	type pods = []*api.State
	tests := []struct {
		name        string
		checkpoints checkpoints
		intended    *fleettest.StoredCheckpoint
		pods        pods
		// canary makes the first pod run a canary. recreated gives the template a new UID.
		canary, recreated, apiDown bool
		// extra adds a pod that "hangs", or that hangs and is "not ready".
		extra                     string
		wantTable, wantCheckpoint string
		wantErr                   bool
	}{
		{name: "first installation", pods: pods{fleettest.BootstrapState()}},
		{name: "newest token", pods: pods{running("1", 1), running("3", 3), running("2", 2)}, checkpoints: checkpoints{first}, wantTable: "3", wantCheckpoint: "1"},
		{name: "checkpoint", checkpoints: checkpoints{second, first}, pods: pods{fleettest.BootstrapState()}, wantTable: "2", wantCheckpoint: "2"},
		{name: "older intent", checkpoints: checkpoints{second, first}, intended: first, wantTable: "2", wantCheckpoint: "1"},
		{name: "canary and another pod", pods: pods{running("3", 3), running("2", 2)}, canary: true, wantTable: "2"},
		{name: "canary and checkpoint", pods: pods{running("3", 3)}, checkpoints: checkpoints{first}, canary: true, wantTable: "1", wantCheckpoint: "1"},
		{name: "only the canary", pods: pods{running("3", 3)}, canary: true, wantTable: "3"},
		{name: "hanging pod", extra: "hangs", wantErr: true},
		{name: "hanging pod that is not Ready", extra: "not ready"},
		{name: "hanging pod and configured pod", pods: pods{running("1", 1)}, extra: "hangs", wantTable: "1"},
		{name: "hanging pod and checkpoint", checkpoints: checkpoints{first}, extra: "hangs", wantTable: "1", wantCheckpoint: "1"},
		{name: "pod lost its plan", pods: pods{planLost}, wantErr: true},
		{name: "newest pod lost its plan", pods: pods{planLost, running("1", 1)}, wantTable: "1"},
		{name: "disowned pod", pods: pods{disowned}, wantErr: true},
		{name: "damaged checkpoint", checkpoints: checkpoints{damaged}, pods: pods{fleettest.BootstrapState()}},
		{name: "damaged checkpoint and configured pod", checkpoints: checkpoints{damaged}, pods: pods{running("1", 1)}, wantTable: "1"},
		{name: "pod of the old UID", pods: pods{running("1", 1)}, recreated: true, wantTable: "1"},
		{name: "checkpoint of the old UID", checkpoints: checkpoints{first}, recreated: true, wantTable: "1", wantCheckpoint: "1"},
		{name: "unavailable API server", checkpoints: checkpoints{first}, apiDown: true, wantErr: true},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				env := newTestEnv(t, tc.checkpoints...)
				template := web
				var canary *fencing.CanaryRecord
				for i, state := range tc.pods {
					if a := env.add(strings.Repeat("a", i+1), state); i == 0 && tc.canary {
						canary = &fencing.CanaryRecord{PodUID: a.pod.UID, PlanID: state.AppliedPlanID}
					}
				}
				if tc.extra != "" {
					a := env.add("extra", fleettest.BootstrapState())
					a.Hang = true
					a.pod.Status.NotReady = tc.extra == "not ready"
				}
				if tc.intended != nil {
					env.intent = intentFor(tc.intended.Output)
				}
				if tc.recreated {
					template.UID = "new-uid"
				}
				if tc.apiDown {
					env.leaseErr = errors.New("connection refused")
				}
				pods := fleet.New(fleet.Settings{Template: template}, fleet.Dependencies{Agents: env, Term: env, Pods: env.discovered})
				f := &Recovery{fleet: pods, config: Config{Template: template, Term: env, Haptic: env.store.haptic, Core: env.store.core}}
				began := time.Now()
				var served RoutingTable
				stored, err := f.ReadCheckpoints(t.Context())
				if err == nil {
					served, err = f.Served(t.Context(), canary, stored)
				}
				if took := time.Since(began); (err != nil) != tc.wantErr || took > 3*time.Second {
					t.Fatalf("Served() took %s, error = %v, want an error: %t", took, err, tc.wantErr)
				}
				if (served.Table == nil) != (tc.wantTable == "") || served.Table != nil && served.PlanID != fleettest.SiteOutput(t, tc.wantTable).Plan.ID {
					t.Errorf("the table is not that of version %q", tc.wantTable)
				}
				if c := stored.Served(); (c == nil) != (tc.wantCheckpoint == "") || c != nil && c.ID() != fleettest.SiteOutput(t, tc.wantCheckpoint).ID() {
					t.Errorf("the checkpoint is not that of version %q", tc.wantCheckpoint)
				}
			})
		})
	}
}
