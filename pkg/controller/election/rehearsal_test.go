package election

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/internal/fencing"
)

func TestRecordRehearsal_WritesOnChangeOrWithNextIntent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := newLeaseStore()
		first := startProcess(t, settings("pod-1_a"), store, &fakeLeader{}, nil)
		term := first.waitForTerm(t, 1, 5*time.Second)
		store.takeCalls()
		rehearse := func(result fencing.RehearsalResult, message string, pods ...string) {
			t.Helper()
			time.Sleep(time.Minute)
			if err := term.RecordRehearsal(t.Context(), fencing.Rehearsal{
				Answer: result, Reason: "R", Message: message, Pods: pods, Since: time.Now().UTC(),
			}); err != nil {
				t.Fatal(err)
			}
		}
		expect := func(what string, writes int, want *fencing.Rehearsal) {
			t.Helper()
			written := 0
			for _, c := range store.takeCalls() {
				if c.Name == retainedLeaseName && c.Verb == "update" {
					written++
				}
			}
			if diff := cmp.Diff(want, storedRetained(store).Rehearsal); diff != "" || written != writes {
				t.Errorf("%s: %d writes, want %d, rehearsal (-want +got):\n%s", what, written, writes, diff)
			}
		}

		rehearse(fencing.RehearsalTrue, "one")
		want := fencing.Rehearsal{Answer: fencing.RehearsalTrue, Reason: "R", Message: "one", Since: time.Now().UTC(), Epoch: 1}
		expect("first rehearsal", 1, &want)
		rehearse(fencing.RehearsalTrue, "two")
		expect("only the message changed", 0, &want)
		if err := term.Record(t.Context(), fencing.Output{PlanID: "p1", Checksum: "s1"}); err != nil {
			t.Fatal(err)
		}
		want.Message = "two"
		expect("after Record", 1, &want)
		rehearse(fencing.RehearsalFalse, "three", "a")
		want = fencing.Rehearsal{Answer: fencing.RehearsalFalse, Reason: "R", Message: "three", Pods: []string{"a"}, Since: time.Now().UTC(), Epoch: 1}
		expect("the answer changed", 1, &want)

		first.shutDown(t)
		second := startProcess(t, settings("pod-2_b"), store, &fakeLeader{}, nil)
		defer second.shutDown(t)
		term = second.waitForTerm(t, 1, time.Minute)
		expect("the next leader's claim", 1, &want)
		rehearse(fencing.RehearsalFalse, "four", "a")
		want.Message = "four"
		want.Epoch = 2
		expect("same result from the next leader", 1, &want)
	})
}
