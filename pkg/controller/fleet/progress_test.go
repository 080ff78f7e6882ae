package fleet

import (
	"testing"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
)

func TestProgress_CountsRuntimeUpdatesOfThePredecessor(t *testing.T) {
	for _, tc := range []struct {
		name  string
		plans api.Plans
		want  fleetstatus.PodState
	}{
		{"loaded the intent", api.Plans{RunningPlanID: "intended"}, fleetstatus.PodCurrent},
		{"updated to the intent", api.Plans{RunningPlanID: "other", WorkerOpsPlanID: "intended"}, fleetstatus.PodCurrent},
		{"updated to another plan", api.Plans{RunningPlanID: "intended", WorkerOpsPlanID: "other"}, fleetstatus.PodOverdue},
		{"lost the updated worker", api.Plans{WorkerOpsPlanID: "intended"}, fleetstatus.PodUnverified},
	} {
		t.Run(tc.name, func(t *testing.T) {
			f := &Fleet{members: map[string]*member{"uid": {}}}
			f.noteObserved("uid", &api.State{Plans: tc.plans})
			if got := f.Progress(checkpoint.OutputID{PlanID: "intended"})["uid"].State; got != tc.want {
				t.Errorf("state = %s, want %s", got, tc.want)
			}
		})
	}
}
