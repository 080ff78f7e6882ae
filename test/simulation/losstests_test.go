package simulation

import (
	"errors"
	"fmt"
	"testing"
)

func TestRenewal_UnusableCertificateKeepsServedOne(t *testing.T) {
	for _, content := range []string{renewalFirstName, renewalOtherName, renewalExpired, renewalMalformed, renewalRecreated} {
		for _, betweenLeaders := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s, between leaders %t", content, betweenLeaders), func(t *testing.T) {
				runWithCertificates(t, 0, func(s *schedule) bool {
					return s.runRenewal(content, betweenLeaders) && s.testRestart() && s.runRenewal(deleted, false)
				})
			})
		}
	}
}

func TestLargeTypo_BackendKeepsOnlyCurrentEndpoints(t *testing.T) {
	for _, largeFirst := range []bool{true, false} {
		t.Run(fmt.Sprint("large first ", largeFirst), func(t *testing.T) {
			runSeed(t, 0, false, func(s *schedule) bool { return s.runLargeTypo(largeFirst) })
		})
	}
}

func TestWrongClass_RemovesNoRoute(t *testing.T) {
	runConverged(t, false, (*schedule).testWrongClass)
}

func TestIsolation_NoNamespaceDelaysAnother(t *testing.T) {
	for _, d := range disturbances() {
		t.Run(d.name, func(t *testing.T) {
			for seed := range uint64(2) {
				runSeed(t, seed, false, func(s *schedule) bool { return s.runIsolation(d) })
			}
		})
	}
}

func TestOverride_DeploysRefusedTemplate(t *testing.T) {
	runConverged(t, false, (*schedule).testOverriddenTemplate)
}

func TestOverride_PermitsOneRefusalOnce(t *testing.T) {
	for seed := range uint64(4) {
		runWithCertificates(t, seed, (*schedule).testSpentOverride)
	}
}

func TestLeaderChange_InvalidChangeHarmsOnlyItsOwner(t *testing.T) {
	runSeed(t, 0, false, func(s *schedule) bool {
		s.restartControllers(func() { s.must(errors.Join(s.setRoute("n1/t0", routeBad), s.changeEndpoint(""))) })
		return s.rest()
	})
}

func TestTimeouts_RejectNothing(t *testing.T) {
	runSeed(t, 0, false, func(s *schedule) bool {
		s.must(s.hangChecks("3"))
		s.editTemplate(inputsGood)
		if !s.rest() {
			return false
		}
		s.must(errors.Join(s.hangChecks("3"), s.setRoute("n1/t1", routeLeft)))
		return s.rest()
	})
}

// The renewal has no checkpoint yet, so the new leader can only take it from the Secret.
func TestTimeouts_NewLeaderKeepsServedRenewal(t *testing.T) {
	runWithCertificates(t, 0, func(s *schedule) bool {
		served := s.leases.intent().PlanID
		s.must(s.renew(renewalValid))
		s.settleUntil(func() bool {
			plan := s.proxies()[0].runningPlan()
			return plan != served
		})
		s.restartControllers(func() { s.must(s.hangChecks("2")) })
		s.deliver(4*checkTimeout, never)
		return s.rest()
	})
}
