package server

import (
	"strings"
	"testing"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/runtimeapi"
)

// HAProxy splits a map row that exceeds its buffer into two, so the end of a long path can become
// a route of its own. The apply must report the violation. Applying the same output again must not
// reload, because that would not help.
func TestReload_ReportsOverlongMapRow(t *testing.T) {
	t.Parallel()
	p := newPod(t)
	p.mustLoad(p.richOutput("start"))
	long := p.richOutput("long").with(hostsMap, "a.example one\n"+strings.Repeat("x", 16_383)+"other.example stolen\nb.example two\n")
	result := p.apply(long)
	if !result.OK || result.Mode != api.OutcomeReload || result.InvariantViolation != runtimeapi.ViolationMaps {
		t.Fatalf("apply outcome %s with violation %q: %+v", result.Mode, result.InvariantViolation, result.Error)
	}
	state := p.state(false)
	if state.InvariantViolation != runtimeapi.ViolationMaps || !strings.HasPrefix(state.ViolationDetail, hostsMap+": row") {
		t.Errorf("state reports violation %q with detail %q", state.InvariantViolation, state.ViolationDetail)
	}
	again := p.apply(long)
	if again.Mode != api.OutcomeNoop || again.InvariantViolation != runtimeapi.ViolationMaps || again.HAProxy != result.HAProxy {
		t.Errorf("reapplying the same output: outcome %s, violation %q", again.Mode, again.InvariantViolation)
	}
	// Additional drift from a manual change does trigger a reload.
	p.runCLI("clear map " + hostsMap)
	if again = p.apply(long); again.Mode != api.OutcomeReload || again.InvariantViolation != runtimeapi.ViolationMaps {
		t.Errorf("apply after a manual change: outcome %s, violation %q", again.Mode, again.InvariantViolation)
	}
	if result = p.mustLoad(p.richOutput("short")); result.InvariantViolation != "" || p.state(true).ViolationDetail != "" {
		t.Errorf("violation %q remains after removing the long row", result.InvariantViolation)
	}
}
