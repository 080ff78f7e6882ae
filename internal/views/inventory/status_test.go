package inventory

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

func TestViews_State(t *testing.T) {
	type change = func(in *checkpointInput)
	var (
		damaged = func(in *checkpointInput) {
			in.Verdict.State = checkpoint.Damaged
			in.Verdict.Reason = checkpoint.ReasonContentModified
		}
		forbidden = func(in *checkpointInput) {
			in.Verdict.State = checkpoint.Unknown
			in.Verdict.Reason = checkpoint.ReasonNotPermitted
		}
		superseded = func(in *checkpointInput) { in.Intent.Value.Checksum = "newer" }
		noReceipt  = func(in *checkpointInput) { in.Verdict.Acknowledged = false }
		unpromoted = func(in *checkpointInput) { in.Output.Pointers = nil }
		expired    = func(in *checkpointInput) { in.Leases.Expired = recorded }
		isNew      = func(in *checkpointInput) { in.Now = created.Add(19 * time.Second) }
		overdue    = func(in *checkpointInput) { in.Now = created.Add(20 * time.Second) }
		slow       = func(in *checkpointInput) { in.Template.PublishInterval = time.Minute }
		wrongClock = func(in *checkpointInput) { in.Now = created.Add(-time.Hour) }
		verifying  = func(in *checkpointInput) {
			in.Verdict.State = checkpoint.Unknown
			in.Verdict.Reason = checkpoint.ReasonVerifying
		}
		foundNone = func(in *checkpointInput) {
			in.Leases.Report.Rehearsal = &fencing.Rehearsal{Answer: fencing.RehearsalFalse, Reason: "NoCheckpoint"}
		}
		recovering = func(in *checkpointInput) { in.Intent.Value.Active = &fencing.ActiveRecovery{} }
	)
	tests := []struct {
		name               string
		changes            []change
		checkpoint, intent string
	}{
		{"healthy", nil, "Recoverable", "Recoverable"},
		{"recovering", []change{recovering}, "Recoverable", "Recovering"},
		{"damaged", []change{damaged}, "Damaged ContentModified", "Unrecoverable NotVerified"},
		{"damaged during a recovery", []change{damaged, recovering}, "Damaged ContentModified", "Unrecoverable NotVerified"},
		{"not readable", []change{forbidden}, "Unknown NotPermitted", "Unknown NotPermitted"},
		{"not promoted", []change{unpromoted}, "Unrecoverable NotPromoted", "Unrecoverable NotPromoted"},
		{"new and not promoted", []change{isNew, unpromoted}, "Pending", "Unrecoverable NotPromoted"},
		{"new and not verified", []change{isNew, verifying}, "Pending", "Unknown Verifying"},
		{"new and already superseded", []change{isNew, verifying, superseded}, "Pending", "Unrecoverable NoCheckpoint"},
		{"new and not rehearsed again", []change{isNew, foundNone}, "Pending", "Unrecoverable NoCheckpoint"},
		{"new and damaged", []change{isNew, unpromoted, damaged}, "Damaged ContentModified", "Unrecoverable NotPromoted"},
		{"new and not readable", []change{isNew, unpromoted, forbidden}, "Unknown NotPermitted", "Unrecoverable NotPromoted"},
		{"new without a leader", []change{isNew, expired}, "Unrecoverable NoLeader", "Unrecoverable NoLeader"},
		{"promotion is overdue", []change{overdue, unpromoted}, "Unrecoverable NotPromoted", "Unrecoverable NotPromoted"},
		{"verification is overdue", []change{overdue, verifying}, "Unknown Verifying", "Unknown Verifying"},
		{"a long publish interval", []change{overdue, slow, unpromoted}, "Pending", "Unrecoverable NotPromoted"},
		{"created in the future", []change{wrongClock, unpromoted}, "Unrecoverable NotPromoted", "Unrecoverable NotPromoted"},
		{"no leader", []change{expired}, "Unrecoverable NoLeader", "Unrecoverable NoLeader"},
		{"superseded", []change{superseded}, "Superseded", "Unrecoverable NoCheckpoint"},
		{"superseded and awaiting deletion", []change{superseded, unpromoted}, "Superseded", "Unrecoverable NoCheckpoint"},
		{"superseded and damaged", []change{superseded, damaged}, "Damaged ContentModified", "Unrecoverable NoCheckpoint"},
		{"superseded and not readable", []change{superseded, forbidden}, "Unknown NotPermitted", "Unrecoverable NoCheckpoint"},
		{"superseded without a receipt", []change{superseded, noReceipt}, "Unrecoverable ReceiptMissing", "Unrecoverable NoCheckpoint"},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			in := validInput()
			for _, change := range tc.changes {
				change(in)
			}
			v := in.view()
			intent := (&intentInput{leadership: in.leadership, Checkpoints: []*views.RetainedCheckpoint{v}}).view()
			if got := strings.TrimSpace(CheckpointFields(v)[views.FieldState] + " " + v.Status.Reason); got != tc.checkpoint {
				t.Errorf("checkpoint is %s, want %s", got, tc.checkpoint)
			}
			if got := strings.TrimSpace(IntentFields(intent)[views.FieldRecovery] + " " + intent.Status.Reason); got != tc.intent {
				t.Errorf("intent is %s, want %s", got, tc.intent)
			}
		})
	}
}

func TestIntentView_ReportsOnlyCurrentFacts(t *testing.T) {
	const noLeader = "Unknown NoLeader, False NoLeader, "
	tests := []struct {
		name   string
		change func(in *leadership)
		// want holds the conditions Rehearsed and Rendering, and the state.
		want string
	}{
		{"current", func(*leadership) {}, "True Recoverable, True AsExpected, Recoverable"},
		{"an earlier output was rehearsed", func(in *leadership) { in.Leases.Report.Rehearsal.Checksum = "earlier" },
			"Unknown NotRehearsed, True AsExpected, Recoverable"},
		{"an earlier leader rehearsed", func(in *leadership) { in.Leases.Report.Rehearsal.Epoch-- },
			"Unknown NotRehearsed, True AsExpected, Recoverable"},
		{"a failure outlasts its output", func(in *leadership) {
			in.Leases.Report.Rehearsal = &fencing.Rehearsal{Answer: fencing.RehearsalFalse, Reason: "PodsCannotStart", Checksum: "earlier"}
		}, "False PodsCannotStart, True AsExpected, Unrecoverable"},
		{"the Lease expired", func(in *leadership) { in.Leases.Expired = recorded }, noLeader + "Unrecoverable"},
		{"the Lease expired during a recovery", func(in *leadership) {
			in.Leases.Expired = recorded
			in.Intent.Value.Active = &fencing.ActiveRecovery{}
		}, noLeader + "Unrecoverable"},
		{"the Lease was just released", func(in *leadership) { in.Leases.Election.Holder = "" }, "Unknown NoLeader, Unknown Progressing, Recoverable"},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			in := validInput()
			in.Leases.Report.Rehearsal = &fencing.Rehearsal{Answer: fencing.RehearsalTrue, Reason: "Recoverable", Checksum: checksum, Epoch: 7}
			tc.change(&in.leadership)
			v := (&intentInput{leadership: in.leadership, Checkpoints: []*views.RetainedCheckpoint{in.view()}}).view()
			c := conditionsOf(v.Status.Conditions)
			if got := fmt.Sprintf("%s, %s, %s", c["Rehearsed"], c["Rendering"], v.Status.Recovery); got != tc.want {
				t.Errorf("got %s, want %s", got, tc.want)
			}
		})
	}
}
