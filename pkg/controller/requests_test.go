package controller

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/fakeapi"
)

func text(r fakeapi.Request) string {
	return strings.TrimRight(strings.Join([]string{r.Verb, r.Resource, r.Name, r.Subresource}, " "), " ")
}

// An idle installation only renews its Lease, reports every 15 seconds and reads.
func TestRequests_IdleLeaderWritesOnlyRenewals(t *testing.T) {
	install(t, func(t *testing.T, in *installation) {
		in.addPod()
		in.addPod()
		in.set(version(1))
		in.start("c1")
		in.start("c2")
		pass(5 * time.Minute)
		if got := in.report().Rehearsal; got == nil || got.Answer != fencing.RehearsalTrue {
			t.Errorf("rehearsal = %+v, want one with the answer yes", got)
		}
		in.server.ResetRequests()
		idle := effort.Choose(time.Hour, 10*time.Minute)
		pass(idle)
		writes := map[string]int{}
		writers := map[string]bool{}
		for _, r := range in.server.Requests() {
			if r.Writes() {
				writes[text(r)]++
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
