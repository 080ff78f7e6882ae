package simulation

import "testing"

func TestGrant_StaysRevoked(t *testing.T) {
	for name, content := range map[string]string{"deletion": deleted, "held edit": routeBad} {
		t.Run(name, func(t *testing.T) {
			p := directedProfile(false)
			p.tenants = false
			p.gateways = true
			runProfile(t, 0, p, func(s *schedule) bool { return s.testRevokedGrant(content) })
		})
	}
}

func TestUpgrade_OverrideConfirmsDeletion(t *testing.T) {
	for _, key := range []string{gatewayKey, httpRouteKey} {
		t.Run(key, func(t *testing.T) {
			p := directedProfile(false)
			p.tenants = false
			p.gateways = true
			runProfile(t, 0, p, func(s *schedule) bool {
				s.rollOut(firstRelease)
				s.setInputs(s.inputs) // replaces the custom template
				if !s.rest() {
					return false
				}

				s.restartControllers(func() {
					s.release = secondRelease
					s.must(s.setGatewayObject(key, deleted))
				})
				return s.rest() && len(s.overrides) == 1
			})
		})
	}
}

// The previous release records the deletion, but no pod loads that output. The new release is compared with what the
// pods serve, so the deletion counts against it.
func TestUpgrade_OverrideConfirmsUndeployedDeletion(t *testing.T) {
	p := directedProfile(false)
	p.tenants = false
	p.gateways = true
	runProfile(t, 0, p, func(s *schedule) bool {
		s.rollOut(firstRelease)
		s.setInputs(s.inputs) // replaces the custom template
		if !s.rest() {
			return false
		}

		served := s.leases.intent().PlanID
		for _, pod := range s.proxies() {
			s.must(s.cutOff(pod.name))
		}
		s.must(s.setGatewayObject(gatewayKey, deleted))
		s.settleUntil(func() bool { return s.leases.intent().PlanID != served })
		s.restartControllers(func() {
			s.release = secondRelease
			s.heal()
		})
		return s.rest() && len(s.overrides) == 1
	})
}
