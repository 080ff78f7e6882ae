package simulation

import (
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// runConverged runs a test on a converged system with tenants. The seeds cover the test's random
// choices.
func runConverged(t *testing.T, strict bool, test func(*schedule) bool) {
	t.Helper()
	for seed := range uint64(4) {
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
	runConverged(t, false, (*schedule).testQuota)
}

func TestLeaderChange_QuarantinedRouteStays(t *testing.T) {
	runConverged(t, false, (*schedule).testQuarantinedRestart)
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

func TestLocalDeletion_BlocksNoOtherNamespace(t *testing.T) {
	runConverged(t, false, (*schedule).testLocalDeletion)
}

func TestLeaderChange_OlderObjectWinsConflict(t *testing.T) {
	runConverged(t, false, (*schedule).testConflict)
}

func TestSharedDeletion_RemovesNoRoute(t *testing.T) {
	runConverged(t, false, (*schedule).testSharedDeletion)
}

func TestEndpoints_ArriveUnderBrokenTemplate(t *testing.T) {
	runConverged(t, false, (*schedule).testBrokenTemplate)
}

func TestEndpoints_ArriveDuringSearch(t *testing.T) {
	runConverged(t, false, (*schedule).testSearch)
}
