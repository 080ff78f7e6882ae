package controller_test

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	. "github.com/holdfast-project/holdfast/test/framework/controllertest"
	"github.com/holdfast-project/holdfast/test/framework/effort"
)

// An idle installation only renews its Lease, reports every 15 seconds and reads.
func TestRequests_IdleLeaderWritesOnlyRenewals(t *testing.T) {
	Install(t, func(t *testing.T, in *Installation) {
		in.AddPod()
		in.AddPod()
		in.Set(Version(1))
		in.Start("c1")
		in.Start("c2")
		Pass(5 * time.Minute)
		if got := in.Report().Rehearsal; got == nil || got.Answer != fencing.RehearsalTrue {
			t.Errorf("rehearsal = %+v, want one with the answer yes", got)
		}
		in.Server.ResetRequests()
		idle := effort.Choose(time.Hour, 10*time.Minute)
		Pass(idle)
		writes := map[string]int{}
		writers := map[string]bool{}
		for _, r := range in.Server.Requests() {
			if r.Writes() {
				writes[DescribeRequest(r)]++
				writers[r.Client] = true
			}
		}
		renewals := writes["update leases web-leader"]
		delete(writes, "update leases web-leader")
		if diff := cmp.Diff(map[string]int{"update leases web-report": int(idle / (15 * time.Second))}, writes); diff != "" {
			t.Errorf("writes beside renewals (-want +got):\n%s", diff)
		}
		// One renewal per retry period of two seconds.
		periods := int(idle / (2 * time.Second))
		if renewals < periods*5/6 || renewals > periods+1 || len(writers) != 1 {
			t.Errorf("%d renewals in %s by %d processes", renewals, idle, len(writers))
		}
	})
}
