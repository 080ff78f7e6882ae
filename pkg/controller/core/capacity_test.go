package core

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-project/holdfast/pkg/controller/build"
)

// checkRoom refuses the attempt's new objects with the value "route" if the output has more than
// h.room of them. The first round of a term admits those that are being served.
func (h *harness) checkRoom(attempt build.Attempt, values map[string]string, output *build.Output) *build.Failure {
	if h.room == 0 {
		return nil
	}
	used := 0
	for _, value := range values {
		used += strings.Count(value, "route")
	}
	output.NearlyFull = used >= h.room
	failure := &build.Failure{Reason: build.ReasonCapacityExceeded, NoRoom: map[Key]*build.Failure{}}
	for _, c := range attempt.Changes {
		if attempt.Intended == nil && h.served[c.Key.Namespace+"/"+c.Key.Name] != "" {
			continue
		}
		if used > h.room && c.Old == nil && strings.Contains(c.New.Object["value"].(string), "route") {
			failure.NoRoom[c.Key] = &build.Failure{Reason: build.ReasonCapacityExceeded}
			failure.Suspects = append(failure.Suspects, c.Key)
		}
	}
	if len(failure.NoRoom) == 0 {
		return nil
	}
	return failure
}

func TestCapacity_RefusesAndRetriesInGroups(t *testing.T) {
	h := newHarness(t, routes("n", 500, "route")...)
	h.room = 100
	expect := func(step string, maxAttempts int, served, refused string) {
		t.Helper()
		h.attempts = 0
		h.wait(10 * time.Second)
		if h.attempts > maxAttempts || h.served[served] == "" || h.served[refused] != "" {
			t.Errorf("%s: %d attempts, %s is %q and %s is %q; want at most %d attempts and only the first served",
				step, h.attempts, served, h.served[served], refused, h.served[refused], maxAttempts)
		}
	}
	expect("first installation", 40, "n099/route", "n100/route")
	delete(h.objects, "n000/route")
	expect("a deletion", 20, "n100/route", "n101/route")
	h.restart()
	expect("a new leader", 10, "n100/route", "n101/route")

	// The retries that endpoint changes cause back off, so they add little to each change.
	h.attempts = 0
	const changes = 200
	for i := range changes {
		h.set(fmt.Sprint("n001/ep:", i))
		h.wait(time.Second)
	}
	if h.attempts > changes+40 {
		t.Errorf("%d endpoint changes took %d attempts", changes, h.attempts)
	}
}

func TestCapacity_LargeObjectsOfOneNamespaceDoNotBlockOthers(t *testing.T) {
	h := newHarness(t)
	h.room = 2
	for i := range 100 {
		h.set(fmt.Sprintf("filler/large%d:route route route", i))
	}
	h.set("shop/small:route")
	h.settle()
	h.wantServed("shop/small:route")
	if h.attempts > 50 {
		t.Errorf("the search took %d attempts, want at most 50", h.attempts)
	}
}

func TestCapacity_NewLeaderKeepsRefusedObjectWithoutStoredRevision(t *testing.T) {
	h := newHarness(t, "a/served:route")
	h.room = 1
	h.settle()
	h.set("a/served:route route", "b/new:route")
	for _, o := range h.objects {
		key := Key{Resource: "Route", Namespace: o.GetNamespace(), Name: o.GetName()}
		h.record.Quarantined = append(h.record.Quarantined, Entry{Key: key, UID: o.GetUID(), Hash: ContentHash(o), Reason: build.ReasonCapacityExceeded})
	}
	h.restart()
	h.settle()
	h.wantServed("a/served:route route")
	h.wantQuarantined("b/new")
}

func TestCapacity_RefusalDoesNotRejectNewTemplate(t *testing.T) {
	h := newHarness(t, "a/served:route")
	h.room = 1
	h.policy.Strict = true
	h.settle()
	h.template = "v2"
	h.set("b/new:route")
	h.settle()
	h.wantBlocked(false)
	h.wantQuarantined("b/new")

	// The search for room does not let a new template quarantine an object that it fails on.
	h.template = "v3 rejects=other"
	h.set("c/new:route", "d/new:other")
	h.settle()
	h.wantBlocked(true)
	if h.servedTemplate != "v2" {
		t.Errorf("the served template is %q, want v2", h.servedTemplate)
	}
}
