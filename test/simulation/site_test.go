package simulation

import "testing"

func TestBreakingEdit_StaysHeldThroughCrashAndUpgrade(t *testing.T) {
	for _, content := range []string{siteTypo, siteMoved} {
		t.Run(content, func(t *testing.T) {
			runWithCertificates(t, 0, func(s *schedule) bool {
				s.rollOut(firstRelease)
				s.setInputs(s.inputs) // replaces the custom template
				if !s.rest() {
					return false
				}

				working := s.objects.current(ingressKey)
				isHeld := func(when string) bool {
					if !s.rest() {
						return false
					}
					if o := s.output(s.leases.intent().PlanID); o.site != working || o.release != s.release {
						t.Errorf("%s, the Ingress is %v in %v, want %v", when, o.site, o, working)
					}
					return true
				}

				s.must(s.setSite(content))
				s.crashLeaderAfter(s.livenessRNG.IntN(maxChangeDeliveries))
				if !isHeld("after a crash") {
					return false
				}
				s.rollOut(secondRelease)
				if !isHeld("after an upgrade") {
					return false
				}

				s.must(s.setNextService(noRoute))
				return s.rest()
			})
		})
	}
}
