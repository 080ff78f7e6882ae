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
