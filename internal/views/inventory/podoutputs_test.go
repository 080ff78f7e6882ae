package inventory

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
)

func TestPodOutputs(t *testing.T) {
	entry := func(mode string) []checkpoint.PodEntry {
		return []checkpoint.PodEntry{{
			PodName: "p1", PodUID: "u1", PodRuntimeID: "r", Checksum: "new", AppliedPlanID: planID, RunningPlanID: planID, Mode: mode,
		}}
	}
	seenWith := func(checksums ...string) []PodOutput {
		return []PodOutput{{UID: "u1", Ready: true, Checksums: checksums}}
	}
	current := fleetstatus.Progress{State: fleetstatus.PodCurrent, Checksum: "old"}

	for _, tc := range []struct {
		name     string
		reported fleetstatus.Progress
		entries  []checkpoint.PodEntry
		change   func(in *leadership)
		want     []PodOutput
	}{
		{name: "only the report", reported: current, want: seenWith("old")},
		{name: "the entry is ahead of the report", reported: current, entries: entry("runtime"), want: seenWith("old", "new")},
		{name: "the reload is only scheduled", reported: current, entries: entry("scheduled"), want: seenWith("old")},
		{name: "a new pod"},
		{name: "the leader cannot reach the pod", reported: fleetstatus.Progress{State: fleetstatus.PodUnverified}, want: seenWith()},
		{name: "a terminating pod", reported: current, change: func(in *leadership) { in.Proxies.pods[0].Terminating = true }},
		{
			name: "the report has expired, and pods cannot be read", reported: current, want: seenWith("old"),
			change: func(in *leadership) {
				in.Leases.ReportExpired = recorded
				in.Proxies = nil
			},
		},
		{
			name: "the reported output was replaced and restored", reported: current, entries: entry("runtime"), want: seenWith("new"),
			change: func(in *leadership) {
				in.Intent.Value.History = fencing.History{{Checksum: "old", First: recorded.Add(time.Second)}, {Checksum: "new"}}
			},
		},
	} {
		t.Run(tc.name, func(t *testing.T) {
			in := validLeadership()
			in.Proxies.pods = []fleetstatus.Pod{{UID: "u1", Ready: true}}
			in.Leases.Report.Pods = []fleetstatus.Pod{{UID: "u1", Ready: true, Progress: tc.reported}}
			in.Leases.Report.Evidence.Since = recorded
			if tc.change != nil {
				tc.change(&in)
			}

			if diff := cmp.Diff(tc.want, in.podOutputs(tc.entries)); diff != "" {
				t.Errorf("outputs (-want +got):\n%s", diff)
			}
		})
	}
}
