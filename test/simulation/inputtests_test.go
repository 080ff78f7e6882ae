package simulation

import (
	"errors"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-project/holdfast/test/framework/effort"
)

// runConverged runs a test on a converged system with tenants. The seeds cover the test's random
// choices.
func runConverged(t *testing.T, strict bool, test func(*schedule) bool) {
	t.Helper()
	for seed := range uint64(effort.Choose(4, 1)) {
		runSeed(t, seed, strict, test)
	}
}

func directedProfile(strict bool) profile {
	return profile{tenants: true, warmStart: true, strict: strict, versions: 6, publishInterval: 2 * time.Second}
}

func runSeed(t *testing.T, seed uint64, strict bool, test func(*schedule) bool) {
	t.Helper()
	runProfile(t, seed, directedProfile(strict), test)
}

func runProfile(t *testing.T, seed uint64, p profile, test func(*schedule) bool) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		s := &schedule{world: newWorld(t, true), rng: newDecisionRNG(seed), livenessRNG: rand.New(rand.NewPCG(seed, 0))}
		s.profile = p
		defer s.tearDown()
		s.setUp()
		if !test(s) || !s.repair() {
			end := s.history.lines
			if !*verbose {
				end = end[max(0, len(end)-historyLines):]
			}
			t.Fatalf("seed %d: %s\n%s", seed, strings.Join(s.currentViolations(), "\n"), strings.Join(end, "\n"))
		}
	})
}

func TestLeaderChange_TypoRemovesNoRoute(t *testing.T) {
	for _, strict := range []bool{false, true} {
		runConverged(t, strict, func(s *schedule) bool {
			s.must(s.setInputState(inputsTypo))
			return s.rest() && s.testRestart() && s.testRestart()
		})
	}
}

func TestLeaderChange_StaleCachesAreNotRendered(t *testing.T) {
	runConverged(t, false, (*schedule).testStaleFollower)
}

func TestLeaderChange_UnstoredTemplateRemovesNoRoute(t *testing.T) {
	runConverged(t, false, (*schedule).testUnwritableStore)
}

func TestLeaderChange_HeldRouteStays(t *testing.T) {
	runConverged(t, false, (*schedule).testHeldRestart)
}

func TestInputSecrets_LostOnesAreRewritten(t *testing.T) {
	runConverged(t, false, func(s *schedule) bool {
		subjects := s.inputSecretFaults()
		s.must(s.loseInputSecret(subjects[s.livenessRNG.IntN(len(subjects))]))
		return s.rest()
	})
}

func TestRecreation_DeletedRouteIsNotServed(t *testing.T) {
	runConverged(t, false, (*schedule).testRecreation)
}

func runWithCertificates(t *testing.T, seed uint64, test func(*schedule) bool) {
	t.Helper()
	p := directedProfile(false)
	p.certificates = true
	runProfile(t, seed, p, test)
}

func TestSecretDeletion_HarmsOnlyItsNamespace(t *testing.T) {
	runWithCertificates(t, 0, func(s *schedule) bool {
		s.must(errors.Join(s.setRoute("n0/t0", routeV1), s.setRoute("n0/t1", routeV1), s.setRoute("n1/t0", routeKeyed)))
		return s.rest() && s.runRenewal(deleted, false) && s.converge(s.deploymentProblem)
	})
}

func TestSecretDeletion_IsReportedWhileBlocked(t *testing.T) {
	for seed := range uint64(effort.Choose(4, 1)) {
		runWithCertificates(t, seed, (*schedule).testRevocationWhileBlocked)
	}
}

func TestInstallation_UnloadableInputsAreRepairedWithoutRestart(t *testing.T) {
	for _, strict := range []bool{false, true} {
		p := directedProfile(strict)
		p.warmStart = false
		runProfile(t, 0, p, func(s *schedule) bool {
			s.must(s.setInputState(inputsUnloadable))
			for _, pod := range s.podNames() {
				s.removePod(pod)
			}
			s.deliver(restTime, never)
			s.addPod()
			s.addPod()
			s.deliver(20*time.Second, never)
			return s.rest()
		})
	}
}

func TestHeldDeletion_RemovesNoRoute(t *testing.T) {
	runConverged(t, false, (*schedule).testHeldDeletion)
}

func TestEndpoints_ArriveUnderBrokenTemplate(t *testing.T) {
	runConverged(t, false, (*schedule).testBrokenTemplate)
}

func TestLeaderChange_LostInputSecretRemovesNoRoute(t *testing.T) {
	for n, total := 0, 1; n < total; n++ {
		runSeed(t, 0, false, func(s *schedule) bool {
			s.restartControllers(func() {
				subjects := s.inputSecretFaults()
				total = len(subjects)
				s.must(errors.Join(s.loseInputSecret(subjects[n]), s.setRoute("n1/t0", routeBad)))
			})
			return s.rest()
		})
	}
}
