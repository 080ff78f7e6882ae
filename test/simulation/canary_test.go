package simulation

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/holdfast-project/holdfast/test/framework/effort"
)

func TestCanary_SurvivesLeaderCrashAtEveryStep(t *testing.T) {
	for _, state := range []string{inputsGood, inputsHarmful} {
		ended := false
		for deliveries := 0; !ended; deliveries += effort.Choose(1, 10) {
			if deliveries >= maxCanaryDeliveries {
				t.Fatalf("a canary of a %s template takes more than %d deliveries", state, deliveries)
			}
			runSeed(t, 0, false, func(s *schedule) bool {
				before := s.leases.intent().PlanID
				return s.runCanary(state, func() {
					s.crashLeaderAfter(deliveries)
					ended = s.leases.intent().PlanID != before || s.newestIsRejected()
				})
			})
		}
	}
}

func TestCanary_SurvivesAgentCrashAtEveryStep(t *testing.T) {
	for _, step := range agentCrashSteps {
		for _, state := range []string{inputsGood, inputsHarmful} {
			t.Run(fmt.Sprint(state, " ", step), func(t *testing.T) {
				runSeed(t, 0, false, func(s *schedule) bool {
					ok := s.runCanary(state, func() {
						s.must(s.crashAgentsInCanary(step))
						s.settleUntil(func() bool { return s.counter.Canaries > 0 })
						s.must(s.crashAgentsInCanary(""))
					})
					// A canary without a result is repeated.
					if want := state == inputsHarmful; (s.counter.Rejections == 1) != want {
						t.Errorf("%d rejections, want a rejection: %t", s.counter.Rejections, want)
					}
					return ok
				})
			})
		}
	}
}

func TestCanary_TemplateThatKillsAgentsIsRejected(t *testing.T) {
	runSeed(t, 0, false, func(s *schedule) bool {
		s.editTemplate(inputsGood)
		rejected := s.deliver(takeoverLimit, func(bool) bool {
			s.must(s.crashAgentsInCanary(crashBeforeCommit))
			return s.newestIsRejected()
		})
		s.heal()
		return rejected
	})
}

func (s *schedule) canaryIsWaiting() bool {
	return slices.ContainsFunc(s.network.snapshot(), (*item).isCanary)
}

func TestCanary_PodIsResetAfterRevert(t *testing.T) {
	runConverged(t, false, func(s *schedule) bool {
		before := s.inputs
		epoch := s.leases.intent().Epoch
		s.held = (*item).isCanary
		s.editTemplate(inputsGood)
		s.settleUntil(s.canaryIsWaiting)
		s.setInputs(before)
		s.deliver(time.Second, never)
		s.held = nil
		ok := s.rest()
		if got := s.leases.intent().Epoch; got != epoch {
			t.Errorf("resetting the canary pod raised the epoch from %d to %d", epoch, got)
		}
		return ok
	})
}

func TestCanary_ResultDoesNotApplyToNextRevision(t *testing.T) {
	runSeed(t, 0, false, func(s *schedule) bool {
		s.held = (*item).isCanary
		s.editTemplate(inputsGood)
		s.settleUntil(s.canaryIsWaiting)
		s.must(s.setInputState(inputsHarmful))
		s.deliver(time.Second, never)
		s.held = nil
		ok := s.rest()
		if !s.newestIsRejected() {
			t.Errorf("the harmful template was not rejected; the intent is %v", s.output(s.leases.intent().PlanID))
		}
		return ok
	})
}

func TestRecovery_IgnoresCanaryPod(t *testing.T) {
	runConverged(t, false, func(s *schedule) bool {
		s.addConfiguredPod()
		plan := s.leases.intent().PlanID
		s.editTemplate(inputsGood)
		s.settleUntil(func() bool { return s.counter.Canaries > 0 && s.podNotRunning(plan) != "" })
		added := s.replaceControllers()
		if !s.settle(takeoverLimit, func() bool { return added.runningPlan() == plan }) {
			s.violate(invariantCanary, "the canary pod blocks recovery: %+v", s.leases.report.Rehearsal)
		}
		return len(s.currentViolations()) == 0
	})
}

func TestCanary_ProtectsPodsWithoutStoredInputs(t *testing.T) {
	runSeed(t, 0, false, func(s *schedule) bool {
		s.editTemplate(inputsHarmful)
		s.restartControllers(s.loseStoredInputs)
		return s.rest()
	})
}
