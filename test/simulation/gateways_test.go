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
