package core

import (
	"testing"
	"time"
)

func TestGate_NewLeaderDoesNotOmitEndpoints(t *testing.T) {
	h := newHarness(t, "a/route:1", "a/ep:1")
	h.settle()
	h.set("a/ep:bad")
	h.restart()
	h.wait(time.Minute)
	h.wantServed("a/route:1", "a/ep:1")
	h.wantBlocked(true)
}

func TestGate_LastRouteIsRemovedOnlyInStrictMode(t *testing.T) {
	for _, strict := range []bool{false, true} {
		h := newHarness(t, "a/route:x")
		h.policy.Strict = strict
		h.settle()
		h.template = "v2 drops=x"
		h.wait(time.Minute)
		if deployed := h.servedTemplate == h.template; deployed != strict {
			t.Errorf("strict = %t: the served template is %q", strict, h.servedTemplate)
		}
	}
}
