package queue

import (
	"fmt"
	"testing"
	"time"

	"github.com/holdfast-project/holdfast/internal/stored/fleetmode"
	"github.com/holdfast-project/holdfast/pkg/controller/fleet"
)

// runUnderChurn runs the machine for d. An EndpointSlice changes during every effect, so the machine is never idle.
func (h *harness) runUnderChurn(d time.Duration) {
	for end := h.now.Add(d); h.now.Before(end); h.now = h.now.Add(time.Second / 10) {
		h.set(fmt.Sprint("busy/ep:@", h.version))
		if _, isRender := h.blocking.(Render); isRender || h.blocking == nil {
			h.observe() // as the loop does
		}
		if effect := h.blocking; effect != nil {
			h.blocking = nil
			h.run(effect)
		}
		if len(h.checks) > 0 && !h.checks[0].ends.After(h.now) {
			h.finishCheck()
		}
	}
}

// wantValue checks the served value of one object. "" means that it is not served.
func (h *harness) wantValue(id, want string) {
	h.t.Helper()
	if got := h.served[id]; got != want {
		h.t.Fatalf("%s is served as %q, want %q", id, got, want)
	}
}

func TestChurn_DoesNotStarveSearchOrRetry(t *testing.T) {
	for _, fault := range []string{"bad", "unloadable", "hangs"} {
		t.Run(fault, func(t *testing.T) {
			h := newHarness(t, "a/r:1", "b/r:slow", "b/old:1")
			h.runUnderChurn(time.Minute)
			h.set("a/r:"+fault, "b/r:slow 2")
			delete(h.objects, "b/old")
			h.runUnderChurn(5 * time.Minute)
			h.wantValue("b/r", "slow 2")
			h.wantValue("b/old", "")
			h.wantHeld("a/r")

			before := h.served["busy/ep"]
			h.runUnderChurn(time.Minute)
			if h.served["busy/ep"] == before {
				t.Error("retries keep the listed servers from changing")
			}

			h.set("a/r:fixed")
			h.runUnderChurn(checkTimeout + mediumBackoff.Max + 3*slowCheck)
			h.wantValue("a/r", "fixed")
		})
	}
}

func TestChurn_DoesNotStarveNewTemplate(t *testing.T) {
	for _, strict := range []bool{false, true} {
		h := newHarness(t, "a/r:slow")
		h.policy.Mode = fleetmode.Mode(strict)
		h.runUnderChurn(time.Minute)
		h.template = "v2"
		h.runUnderChurn(15 * time.Second)
		if h.servedTemplate != "v2" {
			t.Errorf("strict = %t: the served template is %q, want v2", strict, h.servedTemplate)
		}
	}
}

func TestChurn_DoesNotOutrunRejectionBySlowPod(t *testing.T) {
	const lag = 2 * maxUnproven
	h := newHarness(t, "a/r:1")
	h.settle()
	m := h.machine
	proven := m.proven
	for range 2 * lag {
		h.intendAnother()
	}
	rejected := m.base.sequence - lag
	m.onPodsReported([]fleet.PodResult{{Ready: true, Answered: rejected, Rejected: rejected, Version: proven.output.Check.Version}})
	if m.base.PlanID != proven.PlanID {
		t.Error("the machine has not returned to the proven output")
	}
}

// intendAnother records another output, which no pod answers.
func (h *harness) intendAnother() {
	m := h.machine
	before := m.base.output
	m.base = new(*m.base)
	m.base.PlanID += "x"
	m.base.output = new(*before)
	m.base.output.ID.PlanID = m.base.PlanID
	m.intend(before)
}

// During a long search, a deletion and an edit in another namespace each wait for one attempt.
func TestChurn_LongSearchDelaysNobodyElse(t *testing.T) {
	h := newHarness(t, "a/r:1", "a/old:1", "b/r:1")
	h.settle()
	h.set("b/other:bad")
	h.settle()
	var invalid []string
	for i := range 100 {
		invalid = append(invalid, fmt.Sprintf("evil/r%d:bad", i))
	}
	within := func(attempts int, id, want string) {
		t.Helper()
		for range attempts {
			h.set(invalid...)
			h.step()
		}
		h.wantValue(id, want)
	}
	h.set("a/r:2")
	within(2, "a/r", "2")
	within(10, "a/old", "1")
	delete(h.objects, "a/old")
	within(2, "a/old", "")
	h.set("a/r:3")
	within(3, "a/r", "3")
	h.set("b/r:2") // its namespace has a held change, so it shares the queue's turns
	within(5, "b/r", "2")
	if len(h.machine.queue) == 0 {
		t.Error("the search has ended too early for this test")
	}
}

func TestChurn_UnprovenOutputsAreBoundedByBytes(t *testing.T) {
	for mebibytes, want := range map[int]int{1: maxUnproven, 15: 4, 65: 2} {
		h := newHarness(t, "a/r:1")
		h.settle()
		m := h.machine
		m.base.output.Prepared.Configuration = make([]byte, mebibytes<<20)
		h.intendAnother()
		oldest := m.base
		for range 2 * maxUnproven {
			h.intendAnother()
		}
		if len(m.unproven) != want {
			t.Errorf("%d outputs of %d MiB are kept, want %d", len(m.unproven), mebibytes, want)
		}
		if m.unproven[0] != oldest || m.unproven[len(m.unproven)-1] != m.base {
			t.Errorf("the oldest or the newest output of %d MiB was dropped", mebibytes)
		}
	}
}
