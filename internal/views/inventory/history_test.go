package inventory

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/checkpoint"
	"github.com/holdfast-project/holdfast/internal/fencing"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

func TestIntentView_HistoryOutcomes(t *testing.T) {
	proof := checkpoint.PodEntry{
		PodName: "p", PodUID: "u", PodRuntimeID: "r", Checksum: checksum, AppliedPlanID: planID, RunningPlanID: planID, Mode: "reload",
	}
	tests := []struct {
		name   string
		change func(in *intentInput)
		// want holds the outcomes of the newest entry and of the previous one. The previous output
		// has no checkpoint.
		want [2]views.HistoryOutcome
	}{
		{"promoted checkpoint", func(*intentInput) {}, [2]views.HistoryOutcome{views.OutcomeRetained, views.OutcomeReplaced}},
		{"unpromoted checkpoint", func(in *intentInput) { in.Checkpoints[0].Status.Position = views.PositionUnpromoted },
			[2]views.HistoryOutcome{views.OutcomePending, views.OutcomeReplaced}},
		{"receipt but no checkpoint", func(in *intentInput) {
			in.Checkpoints = nil
			in.Pods = []checkpoint.PodEntry{proof}
		},
			[2]views.HistoryOutcome{views.OutcomeAcknowledged, views.OutcomeReplaced}},
		{"no receipt and no checkpoint", func(in *intentInput) { in.Checkpoints = nil }, [2]views.HistoryOutcome{views.OutcomePending, views.OutcomeReplaced}},
		{"no receipt and no checkpoint, and the intent has changed", func(in *intentInput) {
			in.Checkpoints = nil
			in.Intent.Intent.PlanID = "another"
		},
			[2]views.HistoryOutcome{views.OutcomeReplaced, views.OutcomeReplaced}},
		{"outcomes recorded in the history", func(in *intentInput) {
			in.Checkpoints = nil
			in.Intent.Intent.History[0].Outcome = fencing.OutcomeRefused
			in.Intent.Intent.History[1].Outcome = fencing.OutcomeRetained
		}, [2]views.HistoryOutcome{views.OutcomeRefused, views.OutcomeRetained}},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			in := validIntentInput()
			in.Intent.Intent.History = fencing.History{
				{PlanID: planID, Checksum: checksum, First: created, Last: modified, Epoch: 7, Routes: 3, Backends: 2},
				{PlanID: "p0", Checksum: "s0", First: created.Add(-time.Hour), Last: created.Add(-time.Hour), Epoch: 6, Routes: 2, Backends: 1},
			}
			tc.change(in)
			hour := metav1.NewTime(created.Add(-time.Hour))
			want := []views.HistoryEntry{
				{PlanID: planID, Checksum: checksum, FirstTime: metav1.NewTime(created), LastTime: metav1.NewTime(modified), Epoch: 7, Routes: 3, Backends: 2, Outcome: tc.want[0]},
				{PlanID: "p0", Checksum: "s0", FirstTime: hour, LastTime: hour, Epoch: 6, Routes: 2, Backends: 1, Outcome: tc.want[1]},
			}
			if diff := cmp.Diff(want, in.view().Status.History); diff != "" {
				t.Errorf("history (-want +got):\n%s", diff)
			}
		})
	}
}
