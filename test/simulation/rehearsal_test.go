package simulation

import (
	"testing"
	"time"

	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
	"github.com/holdfast-project/holdfast/pkg/controller/fleet"
)

// A refusal stays in the report until the next rehearsal ends, which takes longer if its check hangs.
func TestRehearsal_HangingCheckDelaysResult(t *testing.T) {
	runSeed(t, 0, false, func(s *schedule) bool {
		s.deliver(fleet.DefaultDriftInterval/2, never)
		p := player{schedule: s}
		request := "agent state " + s.proxies()[0].name
		s.must(p.when(Step{When: request, Fate: fateDeliver})) // the drift check
		s.must(p.when(Step{When: request, Fate: fateDrop}))    // the rehearsal
		refused := s.settle(20*time.Second, func() bool {
			result := s.leases.report.Rehearsal
			return result != nil && result.Reason == string(fleetstatus.ReasonPodUnreachable)
		})
		if !refused {
			s.violate(invariantRehearsal, "no rehearsal found the pod unreachable")
			return false
		}
		s.must(s.hangChecks("3"))
		return s.testRehearsal()
	})
}
