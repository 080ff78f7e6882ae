package recovery

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/fleetmode"
	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
	"github.com/holdfast-project/holdfast/internal/stored/selection"
	"github.com/holdfast-project/holdfast/test/framework/fleettest"
)

func TestRecovery_DamagedPredecessorBlocksOnlyInStrictMode(t *testing.T) {
	for _, strict := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			old := fleettest.Publish(t, fleettest.SiteOutput(t, "one"))
			newest := fleettest.SiteOutput(t, "two")
			old.Checkpoint.Spec.Content += "# more"
			env := newTestEnv(t, fleettest.Publish(t, newest), old)
			env.intent = intentFor(newest)
			env.strict.Store(strict)
			fresh := env.add("new", fleettest.BootstrapState())
			env.runBlocked(t, func(*runningFleet) {
				env.advanceTime(time.Minute)
				events := strings.Join(env.recordedEvents(), "\n")
				if refused := strings.Contains(events, string(fleetstatus.ReasonCheckpointDamaged)); refused != strict || (fresh.applyCount() == 0) != strict {
					t.Errorf("strict = %t: %d applies, events:\n%s", strict, fresh.applyCount(), events)
				}
				if !strings.Contains(events, checkpoint.ViewName(old.Checkpoint.Name)+" (ContentModified)") {
					t.Errorf("strict = %t: no event names the checkpoint and its damage:\n%s", strict, events)
				}
			})
		})
	}
}

func TestRecovery_StrictModeWarnsOnceWithoutBootstrapPod(t *testing.T) {
	tests := []struct {
		name           string
		strict, outrun bool
		events         int
	}{
		{name: "strict mode without a checkpoint", strict: true, outrun: true, events: 1},
		{name: "strict mode with a checkpoint", strict: true},
		{name: "default mode without a checkpoint", outrun: true},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				running := fleettest.SiteOutput(t, "one")
				env := newTestEnv(t, fleettest.Publish(t, running))
				if tc.outrun {
					running = fleettest.SiteOutput(t, "two")
				}
				env.intent = intentFor(running)
				env.strict.Store(tc.strict)
				env.add("a", fleettest.ConfiguredState(t, running))
				env.runBlocked(t, func(*runningFleet) {
					env.advanceTime(3 * eventRepeatInterval)
					want := selection.EventUnavailable + ": Checkpoint with checksum " + env.intent.Checksum + ": " + string(fleetstatus.ReasonNoCheckpoint)
					if events := env.recordedEvents(); len(events) != tc.events || tc.events > 0 && !strings.HasPrefix(events[0], want) {
						t.Errorf("events = %q, want %d with the prefix %q", events, tc.events, want)
					}
				})
			})
		})
	}
}

func TestEmitEvent_RepeatsUnlessStrict(t *testing.T) {
	for _, strict := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			config := Config{Sink: newTestEnv(t), Mode: func() fleetmode.Mode { return fleetmode.Mode(strict) }}
			f := &Recovery{config: config}
			f.emitEvent(selection.EventActive, "key", "note")
			time.Sleep(eventRepeatInterval)
			if repeated := f.emitEvent(selection.EventActive, "key", "note"); repeated == strict {
				t.Errorf("strict = %t, but the event was repeated = %t", strict, repeated)
			}
		})
	}
}
