package core

import (
	"fmt"
	"testing"
	"time"
)

// newScarceHarness returns a fleet that is running out of old workers. Namespace a has just caused a reload.
func newScarceHarness(t *testing.T) *harness {
	h := newHarness(t, "a/ing1:reloads", "b/ing1:v1")
	h.pod.ManyOldWorkers = true
	h.settle()
	h.set("a/ing1:reloads v2")
	h.settle()
	h.wantServed("a/ing1:reloads v2", "b/ing1:v1")
	return h
}

func TestReloadBudget_DefersOnlyTheChangesThatNeedAReload(t *testing.T) {
	h := newScarceHarness(t)
	h.set("a/ing1:reloads v3", "a/ing2:v1", "b/ing1:v2")
	h.wait(namespaceReloadInterval - time.Second)
	h.wantServed("a/ing1:reloads v2", "a/ing2:v1", "b/ing1:v2")
	h.wantQuarantined("a/ing1")
	h.wantBlocked(false)

	h.wait(fleetReloadInterval + time.Second)
	h.wantServed("a/ing1:reloads v3", "a/ing2:v1", "b/ing1:v2")
	h.wantQuarantined()
}

func TestReloadBudget_DoesNotApplyWhileOldWorkersExit(t *testing.T) {
	h := newHarness(t)
	for i := range 5 {
		object := fmt.Sprint("a/ing1:reloads v", i)
		h.set(object)
		h.settle()
		h.wantServed(object)
	}
}

func TestReloadBudget_DeletionsNeverWait(t *testing.T) {
	h := newScarceHarness(t)
	delete(h.objects, "a/ing1")
	h.set("a/ing2:reloads", "b/ing1:v2")
	h.settle()
	h.wantServed("b/ing1:v2")
}

func TestReloadBudget_BusyNamespacesDoNotStarveAnother(t *testing.T) {
	h := newScarceHarness(t)
	h.set("b/ing1:reloads")
	h.settle()
	before := h.deploys
	const seconds = 300
	for second := 1; second <= seconds; second++ {
		h.set(fmt.Sprintf("busy%d/ing1:reloads v%d", second%7, second))
		h.wait(time.Second)
		if second >= int(fleetReloadInterval.Seconds()) && h.served["b/ing1"] != "reloads" {
			t.Fatalf("the change of namespace b still waits after %d s", second)
		}
	}
	if reloads := h.deploys - before; reloads > 2*seconds/60 {
		t.Errorf("got %d reloads in %d s, want at most two a minute", reloads, seconds)
	}
}

func TestReloadBudget_NewLeaderDeploysDeferredChanges(t *testing.T) {
	h := newScarceHarness(t)
	h.set("a/ing1:reloads v3")
	h.settle()
	h.wantQuarantined("a/ing1")
	h.restart()
	h.wait(time.Second)
	h.wantServed("a/ing1:reloads v3", "b/ing1:v1")
}
