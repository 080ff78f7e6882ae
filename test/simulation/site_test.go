package simulation

import (
	"testing"

	"github.com/holdfast-project/holdfast/test/framework/effort"
)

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

func TestResume_HoldsTypo(t *testing.T) {
	for seed := range uint64(effort.Choose(8, 2)) {
		runResume(t, seed, false)
	}
}

func TestResume_UndoneEditNeverReturns(t *testing.T) {
	for seed := range uint64(effort.Choose(4, 1)) {
		runResume(t, seed, true)
	}
}

func runResume(t *testing.T, seed uint64, undoesSite bool) {
	t.Helper()
	runWithCertificates(t, seed, func(s *schedule) bool {
		if !s.testResume(undoesSite) {
			return false
		}
		if isHeld := s.counter.HeldOnResume > 0; s.counter.Rollbacks == 0 || !isHeld {
			t.Errorf("seed %d: after %d rollbacks, the typo is held: %t", seed, s.counter.Rollbacks, isHeld)
		}
		return true
	})
}
