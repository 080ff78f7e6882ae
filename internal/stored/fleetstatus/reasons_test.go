package fleetstatus

import (
	"testing"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
)

func TestDecode_AcceptsFormerReasons(t *testing.T) {
	for stored, want := range map[string]checkpoint.Reason{
		"IntentOutranCheckpoint": ReasonNoCheckpoint,
		"PodRejected":            ReasonLoadFailed,
		"QuotaExceeded":          ReasonPodsCannotStart,
		"ReplicaFailure":         ReasonPodsCannotStart,
		"PodDisowned":            "PodDisowned",
	} {
		t.Run(stored, func(t *testing.T) {
			written := &Report{
				Rendering: True("Rendering", ""), Serving: True("ProxiesCurrent", ""), InUse: Unknown("LeaderChanging", ""),
				Rehearsal: &fencing.Rehearsal{Answer: fencing.RehearsalFalse, Reason: stored},
			}
			report := Decode(written.Encode())
			if report == nil || !report.Rendering.IsTrue() {
				t.Fatalf("Decode() = %+v, want a report in which Rendering is True", report)
			}
			if got := RehearsalVerdict(report.Rehearsal); !got.IsFalse() || got.Reason != want {
				t.Errorf("the rehearsal is %s %s, want False %s", got.Status, got.Reason, want)
			}
		})
	}
}
