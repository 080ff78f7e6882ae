package recovery

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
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

func TestTakeover_NeverByRecovery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		output := fleettest.SiteOutput(t, "1")
		env := newTestEnv(t, fleettest.Publish(t, output))
		a := env.addForeign(web.Name, output, 3)
		b := env.add("b", fleettest.BootstrapState())
		env.runBlocked(t, func(*runningFleet) {
			env.advanceTime(time.Minute)
			events := strings.Join(env.recordedEvents(), "\n")
			if applies := a.applyCount() + b.applyCount(); applies != 0 || !strings.Contains(events, string(fleetstatus.ReasonPodDiffers)) {
				t.Errorf("%d applies and events %q, want no apply and a PodDiffers refusal", applies, events)
			}
		})
	})
}

func TestServed_IgnoresPodsOfAnotherTemplate(t *testing.T) {
	env := newTestEnv(t)
	env.addForeign("other", fleettest.SiteOutput(t, "1"), 3)
	inTerm(t, env, func(t *testing.T, f *runningFleet) {
		if served, err := f.Served(t.Context(), nil, Checkpoints{}); served != (RoutingTable{}) || err != nil {
			t.Errorf("Served() = %+v, %v, want nothing", served, err)
		}
	})
}
