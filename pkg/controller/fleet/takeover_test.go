package fleet

import (
	"testing"
	"time"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/test/framework/fleettest"
)

// addForeign adds a pod that runs the output for a template with another UID.
func (e *testEnv) addForeign(templateName string, o *checkpoint.Output, floor uint64) *fakeAgent {
	state := fleettest.ConfiguredState(e.t, o)
	state.TemplateUID = "other-uid"
	state.TemplateName = templateName
	a := e.add("a", state)
	a.Fence.Token = api.Token{LeaderEpoch: floor}
	a.Fence.Term = "other-claim"
	a.Applied.Files = map[string][]byte{api.ConfigPath: o.Configuration}
	for _, artifact := range o.Artifacts {
		a.Applied.Files[artifact.RuntimePath] = artifact.Content
	}
	return a
}

// A GitOps tool may delete a template and create it again. Its Leases are deleted with it, so the
// new template starts at epoch 1.
func TestTakeover_Deploy(t *testing.T) {
	tests := []struct {
		name, storedName, version string
		schedule                  time.Duration
		wantTakeover              bool
	}{
		{name: "same output", storedName: web.Name, version: "1", wantTakeover: true},
		{name: "new output", storedName: web.Name, version: "2", wantTakeover: true},
		{name: "scheduled reload", storedName: web.Name, version: "2", schedule: 2 * time.Second, wantTakeover: true},
		{name: "template with another name", storedName: "other", version: "1"},
		{name: "no name stored", version: "1"},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			env := newTestEnv(t)
			env.epoch = 1
			a := env.addForeign(tc.storedName, fleettest.SiteOutput(t, "1"), 40)
			a.Schedule = tc.schedule
			inTerm(t, env, func(t *testing.T, f *Fleet) {
				f.Deploy(prepared(t, fleettest.SiteOutput(t, tc.version), 1))
				env.advanceTime(2 * DefaultDriftInterval)
				wantUID := "other-uid"
				wantEpoch := uint64(1)
				wantApplies := 0
				if tc.wantTakeover {
					wantUID = web.UID
					wantEpoch = 41
					wantApplies = 1
				}
				var uid string
				a.With(func() { uid = a.State.TemplateUID })
				if uid != wantUID || env.Epoch() != wantEpoch || a.applyCount() != wantApplies || env.lastReport().Receipt != tc.wantTakeover {
					t.Errorf("template UID %s, epoch %d, %d applies, report %q; want %s, %d and %d",
						uid, env.Epoch(), a.applyCount(), env.entries()["a"], wantUID, wantEpoch, wantApplies)
				}
			})
		})
	}
}

// A pod that only ever belonged to the recreated template can have a floor below the epoch of the
// deleted template's paused leader.
func TestTakeover_PausedLeaderTakesNothing(t *testing.T) {
	env := newTestEnv(t)
	env.epoch = 40
	env.fenced = true
	a := env.addForeign(web.Name, fleettest.SiteOutput(t, "2"), 3)
	inTerm(t, env, func(t *testing.T, f *Fleet) {
		f.Deploy(prepared(t, fleettest.SiteOutput(t, "1"), 1))
		env.advanceTime(time.Minute)
		if a.applyCount() != 0 {
			t.Error("a leader without Leases applied its output to a pod of another template UID")
		}
	})
}
