package simulation

import (
	"testing"
	"time"

	"github.com/holdfast-project/holdfast/internal/stored/fencing"
)

// wantRecovery tests the rehearsal with a real outage, and checks whether it started a pod. It then
// heals the pods.
func (s *schedule) wantRecovery(want bool) bool {
	ok := s.testRehearsal()
	if got := s.counter.RehearsedYes == 1; ok && got != want {
		s.violate(invariantRehearsal, "recovered = %t, want %t; the rehearsal is %+v", got, want, s.leases.report.Rehearsal)
		return false
	}
	s.heal()
	return ok
}

// addConfiguredPod adds a pod and waits until it runs the intent.
func (s *schedule) addConfiguredPod() *agent {
	a := s.addPod()
	s.converge(s.convergenceProblem)
	return a
}

// moveEndpoint changes the endpoint and waits for the checkpoint of the new output.
func (s *schedule) moveEndpoint() {
	before := s.leases.intent()
	s.must(s.changeEndpoint(""))
	s.settle(time.Minute, func() bool {
		return s.leases.intent().PlanID != before.PlanID && s.pointers.newest().Checksum == s.leases.intent().Checksum
	})
}

func TestRecovery_IgnoresLostAndStuckPodsUnlessStrict(t *testing.T) {
	for _, strict := range []bool{false, true} {
		runConverged(t, strict, func(s *schedule) bool {
			s.must(s.loseNode(s.addConfiguredPod().name))
			s.must(s.addStuckPod(""))
			s.moveEndpoint()
			return s.wantRecovery(!strict)
		})
	}
}

func TestRecovery_LaggingPodBlocksOnlyInStrictMode(t *testing.T) {
	for _, strict := range []bool{false, true} {
		runConverged(t, strict, func(s *schedule) bool {
			s.must(s.modifyAgent(s.addConfiguredPod().name, func(a *agent) { a.rejects = 1000 }))
			s.moveEndpoint()
			return s.wantRecovery(!strict)
		})
	}
}

func TestRecovery_PodAheadOfRestoredStoreBlocks(t *testing.T) {
	runConverged(t, false, func(s *schedule) bool {
		s.repair()
		// The backup has a broken template without a fallback, so that no render follows the restore.
		before := s.inputs
		s.replaceControllers()
		s.converge(s.recoveryProblem)
		s.must(s.backUp(""))
		s.setInputs(before)
		s.moveEndpoint()
		s.converge(s.convergenceProblem)
		var added *agent
		s.restartControllers(func() {
			s.must(s.restore(caughtUp))
			added = s.addPod()
		})
		s.deliver(takeoverLimit, never)
		if r := s.leases.report.Rehearsal; added.runningPlan() != "" || r == nil || r.Answer != fencing.RehearsalFalse {
			s.violate(invariantTerms, "pod %s runs plan %q and the rehearsal is %+v, want a refusal", added.name, added.runningPlan(), r)
		}
		return len(s.currentViolations()) == 0
	})
}

func TestRecovery_UnreachableReadyPodBlocks(t *testing.T) {
	runSeed(t, 0, false, func(s *schedule) bool {
		s.must(s.cutOff(s.addConfiguredPod().name))
		return s.wantRecovery(false)
	})
}
