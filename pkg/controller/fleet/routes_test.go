package fleet

import (
	"errors"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/internal/agent/api"
	"github.com/holdfast-project/holdfast/internal/plan"
)

// routingPlan returns a plan with one map and the named backends.
func routingPlan(rows string, backends ...string) *plan.Plan {
	p := &plan.Plan{
		SchemaVersion: plan.SchemaVersion, Backends: map[string]plan.Backend{},
		Maps: map[string]plan.Map{"a.map": {Path: "a.map", Entries: plan.MapEntries([]byte(rows))}},
	}
	for _, name := range backends {
		p.Backends[name] = plan.Backend{Name: name}
	}
	return p
}

func TestMissingRoutes_ComparesPlans(t *testing.T) {
	withFiles := &plan.Plan{Files: []plan.File{{Path: "ssl/a.pem", Kind: plan.FileCert}, {Path: "503.http", Kind: plan.FileGeneral}}}
	tests := []struct {
		name   string
		served []*plan.Plan
		next   *plan.Plan
		want   []string
	}{
		{name: "nothing is served", next: routingPlan("")},
		{name: "additions", served: []*plan.Plan{routingPlan("a/ a", "a")}, next: routingPlan("b/ b\na/ a", "a", "b")},
		{name: "a route moves to another backend", served: []*plan.Plan{routingPlan("a/ a", "a", "b")}, next: routingPlan("a/ b", "a", "b")},
		{name: "a route is removed", served: []*plan.Plan{routingPlan("a/ a\na/x a", "a")}, next: routingPlan("a/ a", "a"), want: []string{"route a/x in a.map"}},
		{name: "a key no longer names a backend", served: []*plan.Plan{routingPlan("a a", "a")}, next: routingPlan("a no_route", "a"), want: []string{"route a in a.map"}},
		{name: "other keys are not quoted", served: []*plan.Plan{routingPlan("token alice", "a")}, next: routingPlan("", "a")},
		{name: "only certificate files count", served: []*plan.Plan{withFiles}, next: routingPlan(""), want: []string{"certificate ssl/a.pem"}},
		{name: "control characters", served: []*plan.Plan{routingPlan("a\x1b a", "a")}, next: routingPlan("", "a"), want: []string{"route a? in a.map"}},
		{
			name: "every served plan counts", served: []*plan.Plan{routingPlan("b/ b", "b"), routingPlan("", "a", "b")}, next: routingPlan(""),
			want: []string{"backend a", "backend b", "route b/ in a.map"},
		},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			if diff := cmp.Diff(tc.want, missingRoutes(tc.served, tc.next)); diff != "" {
				t.Errorf("missingRoutes (-want +got):\n%s", diff)
			}
		})
	}
}

func TestMissingRoutes_ReadsPodsAndCheckpoint(t *testing.T) {
	output := siteOutput(t, "1")
	stored := publish(t, output)
	damaged := &storedCheckpoint{output: output, checkpoint: stored.checkpoint} // its files are missing
	configured := configuredState(t, output)
	var err error
	if configured.AppliedPlan, err = output.Plan.Marshal(); err != nil {
		t.Fatal(err)
	}
	planLost := modifiedState(configured, func(s *api.State) { s.AppliedPlan, s.AppliedPlanStored = nil, false })
	disowned := modifiedState(bootstrapState(), func(s *api.State) { s.Phase = api.PhaseDisowned })
	certificate := []string{"certificate ssl/site.pem"}
	tests := []struct {
		name        string
		checkpoints []*storedCheckpoint
		pod         *api.State
		// unreachable adds a second pod that does not respond.
		unreachable bool
		// recreated gives the template a UID that the pod and the checkpoints do not have.
		recreated bool
		want      []string
		wantErr   bool
	}{
		{name: "first installation", pod: bootstrapState()},
		{name: "configured pod", pod: configured, want: certificate},
		{name: "checkpoint", checkpoints: []*storedCheckpoint{stored}, pod: bootstrapState(), want: certificate},
		{name: "unreachable pod", pod: bootstrapState(), unreachable: true, wantErr: true},
		{name: "unreachable pod and configured pod", pod: configured, unreachable: true, want: certificate},
		{name: "unreachable pod and checkpoint", checkpoints: []*storedCheckpoint{stored}, pod: bootstrapState(), unreachable: true, want: certificate},
		{name: "pod lost its plan", pod: planLost, wantErr: true},
		{name: "disowned pod", pod: disowned, wantErr: true},
		{name: "damaged checkpoint", checkpoints: []*storedCheckpoint{damaged}, pod: bootstrapState(), wantErr: true},
		{name: "damaged checkpoint and configured pod", checkpoints: []*storedCheckpoint{damaged}, pod: configured, want: certificate},
		{name: "pod of the old UID", pod: configured, recreated: true, want: certificate},
		{name: "checkpoint of the old UID", checkpoints: []*storedCheckpoint{stored}, pod: bootstrapState(), recreated: true, want: certificate},
		{name: "partly collected checkpoint of the old UID", checkpoints: []*storedCheckpoint{damaged}, pod: bootstrapState(), recreated: true},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			env, template := newTestEnv(t, tc.checkpoints...), web
			env.add("a", tc.pod)
			if tc.unreachable {
				env.add("b", configured).down = errors.New("no route to host")
			}
			if tc.recreated {
				template.UID = "new-uid"
			}
			f := New(Settings{Template: template}, Dependencies{Agents: env, Term: env, Haptic: env.store.haptic, Core: env.store.core, Pods: env.discovered}, nil)
			got, err := f.MissingRoutes(t.Context(), routingPlan(""))
			if diff := cmp.Diff(tc.want, got); diff != "" || (err != nil) != tc.wantErr {
				t.Errorf("MissingRoutes: error = %v, want an error: %t; names (-want +got):\n%s", err, tc.wantErr, diff)
			}
		})
	}
}
