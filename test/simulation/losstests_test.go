package simulation

import (
	"errors"
	"fmt"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/test/framework/effort"
)

func TestRenewal_UnusableCertificateKeepsServedOne(t *testing.T) {
	for _, content := range effort.Sample([]string{renewalFirstName, renewalOtherName, renewalExpired, renewalMalformed, renewalRecreated}) {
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

func TestNarrowTemplate_MayRemoveOneRoute(t *testing.T) {
	runSeed(t, 0, false, func(s *schedule) bool {
		s.must(errors.Join(s.setRoute("n0/t0", routeV2), s.setRoute("n0/t1", deleted), s.setRoute("n1/t0", routeV1)))
		ok := s.rest()
		s.editTemplate(inputsNarrow)
		return ok && s.rest()
	})
}

func TestIsolation_NoNamespaceDelaysAnother(t *testing.T) {
	for _, d := range effort.Sample(disturbances()) {
		t.Run(d.name, func(t *testing.T) {
			for seed := range uint64(effort.Choose(2, 1)) {
				runSeed(t, seed, false, func(s *schedule) bool { return s.runIsolation(d) })
			}
		})
	}
}

func TestOverride_DeploysRefusedTemplate(t *testing.T) {
	runConverged(t, false, (*schedule).testOverriddenTemplate)
}

// A TLS Secret and the retained-state Lease are deleted while no controller runs. The new leader cannot find the previous
// inputs, so it blames the template for the missing TLS names, and deploys only after an operator's override.
func TestOverride_ConfirmsDeletionAfterLostLease(t *testing.T) {
	for _, state := range []string{inputsGood, inputsPartial, inputsLargeTypo} {
		t.Run(state, func(t *testing.T) {
			runWithCertificates(t, 0, func(s *schedule) bool {
				s.must(errors.Join(s.setRoute("n0/t0", routeV1), s.setRoute("n0/t1", routeV1), s.setRoute("n1/t0", routeV1)))
				if !s.rest() {
					return false
				}
				s.restartControllers(func() {
					s.must(errors.Join(s.deleteLease(retainedName), s.renew(deleted), s.setInputState(state)))
				})
				if !s.rest() {
					return false
				}
				if len(s.overrides) != 1 {
					t.Errorf("%d overrides were needed, want 1", len(s.overrides))
				}
				return true
			})
		})
	}
}

func TestOverride_PermitsOneRefusalOnce(t *testing.T) {
	for seed := range uint64(effort.Choose(4, 1)) {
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
		s.deliver(2*checkTimeout+restTime, never)
		if inUse := s.leases.report.InUse; inUse.Status == metav1.ConditionFalse {
			t.Errorf("a timeout is reported as an invalid template: %+v", inUse)
		}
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
