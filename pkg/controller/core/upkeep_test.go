package core

import (
	"fmt"
	"testing"
	"time"

	"github.com/holdfast-project/holdfast/pkg/controller/build"
)

// newFloodedHarness returns a fleet in which namespace a has just created 100 invalid objects between valid ones.
func newFloodedHarness(t *testing.T, objects ...string) *harness {
	h := newHarness(t, objects...)
	h.wait(time.Minute)
	for i := range 100 {
		h.set(fmt.Sprintf("a/bad%d:bad", i), fmt.Sprintf("a/good%d:v1", i))
	}
	return h
}

// runUnderChurn runs the machine for d. An attempt takes a quarter of a second, and endpoints change every second.
func (h *harness) runUnderChurn(d time.Duration) {
	for end := h.now.Add(d); h.now.Before(end); h.now = h.now.Add(time.Second / 4) {
		if h.now.Nanosecond() == 0 {
			h.set(fmt.Sprint("busy/ep:@", h.version))
		}
		for len(h.checks) > 0 && !h.checks[0].ends.After(h.now) {
			h.finishCheck()
		}
		h.step()
	}
}

// wantValue checks the served value of one object. "" means that it is not served.
func (h *harness) wantValue(id, want string) {
	h.t.Helper()
	if got := h.served[id]; got != want {
		h.t.Fatalf("%s is served as %q, want %q", id, got, want)
	}
}

func TestUpkeep_ManyFaultsDoNotDelayAnotherNamespace(t *testing.T) {
	h := newFloodedHarness(t, "b/r:slow")
	for i := range 30 {
		value := fmt.Sprint("slow edit", i)
		h.set("b/r:" + value)
		h.runUnderChurn(30 * time.Second)
		h.wantValue("b/r", value)
	}
	h.wantValue("a/good99", "v1")
	if got := len(h.machine.Status().Quarantined); got != 100 {
		t.Errorf("got %d quarantined objects, want 100", got)
	}
}

func TestUpkeep_EndpointChangesDoNotStarveADeletion(t *testing.T) {
	h := newFloodedHarness(t, "b/r:slow", "a/old:v1")
	h.runUnderChurn(patience)
	delete(h.objects, "a/old")
	h.runUnderChurn(2 * slowCheck)
	h.wantValue("a/old", "")
}

func TestUpkeep_EditsOfANamespaceStayTogether(t *testing.T) {
	h := newFloodedHarness(t, "b/r:v1", "c/r:v1", "d/r:v1", "d/fixed:bad")
	h.runUnderChurn(patience)
	h.set("b/new:v1", "b/broken:bad", "c/r:v2", "d/r:v2", "d/fixed:v1")
	h.runUnderChurn(patience)
	h.set("b/r:v2")
	h.runUnderChurn(patience)
	h.wantValue("b/r", "v1")
	h.wantValue("c/r", "v2")
	h.wantValue("d/r", "v1")

	h.wait(time.Minute)
	h.wantValue("b/r", "v2")
	h.wantValue("b/new", "v1")
	h.wantValue("d/fixed", "v1")
}

func TestUpkeep_EditDoesNotMarkEarlierChangesAsAccepted(t *testing.T) {
	h := newFloodedHarness(t, "b/r:v1")
	h.runUnderChurn(patience)
	h.set("a/late:bad", "b/r:v2")
	late, _ := resourceVersion(h.objects["a/late"])
	for h.served["a/good99"] == "" {
		h.runUnderChurn(time.Second / 4)
	}
	h.wantValue("b/r", "v2")
	if got := h.machine.Stored().ResourceVersions["Route"]; got >= late {
		t.Errorf("the stored resourceVersion %d covers the untried object with %d", got, late)
	}
}

func TestUpkeep_EditsDoNotBypassTheReloadBudget(t *testing.T) {
	h := newScarceHarness(t)
	h.set(routes("c/r", 100, "bad")...)
	h.runUnderChurn(patience)
	h.set("a/ing1:reloads v3")
	h.runUnderChurn(patience)
	h.wantValue("a/ing1", "reloads v2")
}

func TestUpkeep_EditIsStoredAsAccepted(t *testing.T) {
	h := newFloodedHarness(t, "b/r:v1")
	h.runUnderChurn(patience)
	h.set("b/r:v2")
	h.wait(time.Minute)
	want, _ := resourceVersion(h.objects["b/r"])
	if got := h.record.ResourceVersions["Route"]; got != want {
		t.Errorf("got the stored resourceVersion %d, want %d", got, want)
	}
}

func TestUpkeep_ConflictingEditsRestartASearchOnlyOnce(t *testing.T) {
	h := newHarness(t, "b/r:v1")
	h.settle()
	h.set("a/first:host=0", "a/second:host=1")
	h.set(routes("a/r", 50, "bad")...)
	h.set("a/last:v1")
	for i := range 2 {
		h.runUnderChurn(patience)
		h.set(fmt.Sprint("b/r:host=", i))
		for r := h.machine.round; r != nil && h.machine.round == r; {
			h.runUnderChurn(time.Second / 4)
		}
	}
	h.wantValue("a/last", "v1")
}

func TestUpkeep_FailureOfAReplacedObjectDoesNotBlameItsGroup(t *testing.T) {
	h := newHarness(t, "c/r:slow")
	h.wait(time.Minute)
	h.set("a/r:bad", "b/r:v1", "a/innocent:v1")
	for r := h.machine.round; r == nil || len(r.failures) == 0; r = h.machine.round {
		h.step()
	}
	h.now = h.now.Add(patience)
	h.set("b/r:v2")
	h.settle() // starts the check of b/r:v1 with a/innocent, and then that of the edit
	if len(h.checks) != 2 {
		t.Fatalf("got %d running checks, want 2", len(h.checks))
	}
	group := h.checks[0]
	h.checks = h.checks[1:]
	h.finishCheck()
	h.settle()
	h.wantValue("b/r", "v2")
	h.send(Checked{Job: group.Job, Result: build.Result{Failure: &build.Failure{Reason: "Invalid"}}})
	h.wait(time.Minute)
	h.wantQuarantined("a/r")
}
