package served

import (
	"testing"

	"github.com/holdfast-project/holdfast/internal/fleetstatus"
)

func TestSameEntries_IgnoresOnlyIrrelevantChanges(t *testing.T) {
	c := &Checkpoint{checksum: "a"}
	for name, tc := range map[string]struct {
		change func(*Live)
		want   bool
	}{
		"held change":   {func(l *Live) { l.Report.Held = []fleetstatus.HeldChange{{}} }, true},
		"empty backend": {func(l *Live) { l.Report.EmptyBackends = []string{"shop"} }, false},
		"drift":         {func(l *Live) { l.Report.Drift = []fleetstatus.Drift{{}} }, false},
		"no report":     {func(l *Live) { l.Report = nil }, false},
		"unverified":    {func(l *Live) { l.Unknown = "CheckpointUnverified" }, false},
	} {
		before := Live{Report: &fleetstatus.Report{}}
		before.Intent.Checksum = c.checksum
		after := Live{Intent: before.Intent, Report: &fleetstatus.Report{}}
		tc.change(&after)
		if got := c.SameEntries(before, after); got != tc.want {
			t.Errorf("%s: SameEntries = %t, want %t", name, got, tc.want)
		}
	}
}
