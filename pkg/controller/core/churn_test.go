package core

import (
	"fmt"
	"testing"
	"time"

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
			h.wantQuarantined("a/r")

			before := h.served["busy/ep"]
			h.runUnderChurn(time.Minute)
			if h.served["busy/ep"] == before {
				t.Error("retries keep the listed servers from changing")
			}

			h.set("a/r:fixed")
			h.runUnderChurn(time.Minute)
			h.wantValue("a/r", "fixed")
		})
	}
}

func TestChurn_DoesNotStarveNewTemplate(t *testing.T) {
	for _, strict := range []bool{false, true} {
		h := newHarness(t, "a/r:slow")
		h.policy.Strict = strict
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
		output := *m.intended.output
		output.ID.PlanID += "x"
		m.intend(*m.intended, &job{output: &output})
	}
	rejected := m.intended.sequence - lag
	m.onPodsReported([]fleet.PodResult{{Ready: true, Answered: rejected, Rejected: rejected, Version: proven.output.Check.Version}})
	if m.intended.id != proven.id {
		t.Error("the machine has not returned to the proven output")
	}
}
