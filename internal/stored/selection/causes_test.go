package selection

import "testing"

func TestRefusal_ErrorStartsWithReasonForOperators(t *testing.T) {
	tests := []struct {
		name    string
		refusal Refusal
		want    string
	}{
		{
			name:    "message and remedy",
			refusal: Refusal{Cause: CauseCheckpointDamaged, Message: "a file is missing.", Remedy: "Restore it"},
			want:    "CheckpointDamaged: a file is missing. Restore it",
		},
		{
			name:    "causes with the same remedy share a reason",
			refusal: Refusal{Cause: CauseIntentOutranCheckpoint, Message: "none holds that output"},
			want:    "NoCheckpoint: none holds that output",
		},
		{
			name:    "a cause that needs no remedy is retried",
			refusal: Refusal{Cause: CauseSnapshotChanged, Message: "the pointers changed"},
			want:    "Retrying: the pointers changed",
		},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			if got := tc.refusal.Error(); got != tc.want {
				t.Errorf("Error() = %q, want %q", got, tc.want)
			}
		})
	}
}
