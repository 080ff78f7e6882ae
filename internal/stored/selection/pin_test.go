package selection

import (
	"testing"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/fleettest"
)

func TestChoosePinned_SelectsNamedCheckpoint(t *testing.T) {
	older := publish(t, "one")
	newer := publish(t, "two")
	tests := []struct {
		name, pin string
		want      *stored
	}{
		{name: "name of the view", pin: checkpoint.ViewName(older.Checkpoint.Name), want: older},
		{name: "name of the HAProxyCfg", pin: older.Checkpoint.Name, want: older},
		{name: "current", pin: v1alpha1.PinCurrent, want: newer},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			choice, refusal := ChoosePinned(fleettest.Template, snapshotOf(newer, older), tc.pin, newer.Output.ID())
			checkChoice(t, choice, refusal, tc.want)
		})
	}
}

func TestChoosePinned_PauseIsNeverARollback(t *testing.T) {
	older := publish(t, "one")
	newer := publish(t, "two")
	tests := []struct {
		name     string
		promoted []*stored
		intended checkpoint.OutputID
		want     Cause
	}{
		{name: "there is no checkpoint", intended: newer.Output.ID(), want: CauseNoCheckpoint},
		{name: "the intended output is not promoted yet", promoted: []*stored{older}, intended: newer.Output.ID(), want: CauseNoCheckpoint},
		{name: "the intent names an earlier output", promoted: []*stored{newer, older}, intended: older.Output.ID(), want: CauseNoCheckpoint},
		{
			name:     "the intent names another plan with the same content",
			promoted: []*stored{newer},
			intended: checkpoint.OutputID{PlanID: "another", Checksum: newer.Output.Checksum()},
			want:     CauseIntentOutranCheckpoint,
		},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			choice, refusal := ChoosePinned(fleettest.Template, snapshotOf(tc.promoted...), v1alpha1.PinCurrent, tc.intended)
			checkRefusal(t, choice, refusal, tc.want, ErrNotCurrent.Error())
		})
	}
}
