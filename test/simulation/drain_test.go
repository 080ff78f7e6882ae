package simulation

import "testing"

func TestDrain_WaitsForScheduledReload(t *testing.T) {
	runSeed(t, 0, true, func(s *schedule) bool {
		for _, pod := range s.podNames() {
			s.must(s.modifyAgent(pod, func(a *agent) { a.Schedule = restTime }))
		}
		plan := s.leases.intent().PlanID
		s.must(s.changeEndpoint(""))
		s.settleUntil(func() bool { return s.podsWithPlan(plan) == 0 })
		leader := s.process(s.leases.claimant)
		s.must(s.stopNamed(leader.name))
		s.settleUntil(leader.ended)
		s.checkStops()
		return s.rest()
	})
}
