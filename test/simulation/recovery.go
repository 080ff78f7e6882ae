package simulation

import (
	"fmt"
	"slices"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
)

const (
	// recoveryPod is the pod name of the processes that run as the recovery controller.
	recoveryPod = "r"
	// recoveryShare is the number of schedules of which one has a recovery controller.
	recoveryShare = 7
)

func (s *schedule) hasRecoveryController() bool { return s.trace.Seed%recoveryShare == recoveryShare-1 }

// crashRecoveryControllers leaves only the controllers running.
func (s *schedule) crashRecoveryControllers() {
	for _, p := range s.running() {
		if p.pod == recoveryPod {
			s.crash(p)
		}
	}
}

// runOutageWithoutControllers crashes all controllers of a converged fleet and adds a pod. The recovery controller must
// start that pod with the intended output and release the Lease. In strict mode it must not lead. It returns false if
// any invariant was violated.
func (s *schedule) runOutageWithoutControllers() bool {
	s.note("outage without controllers")
	defer s.crashRecoveryControllers()
	s.restartControllers(func() {
		before := s.leases.intent()
		recovery := s.start(recoveryPod)
		s.addPod()
		if s.strict {
			s.deliver(takeoverLimit, never)
			if s.leases.claimant == recovery.name {
				s.violate(invariantIntent, "%s claimed the retained-state Lease in strict mode", recovery.name)
			}
			return
		}
		s.converge(func() string {
			if holder := s.leases.election.Holder; holder != "" {
				return fmt.Sprintf("%s holds the Lease", holder)
			}
			return s.podNotRunning(before.PlanID)
		})
	})
	return s.converge(s.convergenceProblem)
}

const (
	// crashShare is the number of schedules of which one runs testCrashDuringChange.
	crashShare = 2
	// maxChangeDeliveries covers a change with its canary and its checkpoint.
	maxChangeDeliveries = 120
)

// testCrashDuringChange crashes all controllers of a converged fleet at a random step of the last of up to three changes.
// The recovery controller must then start a new pod with the intended output. It returns false if any invariant was violated.
func (s *schedule) testCrashDuringChange() bool {
	s.note("crash during a change")
	for range 1 + s.livenessRNG.IntN(3) {
		s.editTemplate(inputsGood)
		deliveries := s.livenessRNG.IntN(maxChangeDeliveries)
		s.settleUntil(func() bool {
			deliveries--
			return deliveries < 0
		})
	}
	s.restartControllers(func() {
		defer s.crashRecoveryControllers()
		s.start(recoveryPod)
		pod := s.addPod()
		started := s.settle(takeoverLimit, func() bool { return pod.runningPlan() == s.leases.intent().PlanID })
		if intent := s.leases.intent(); !started && !s.isUnloadable(intent.PlanID) {
			s.violate(invariantRecovery, "pod %s did not start with plan %s, whose origin is %+v", pod.name, intent.PlanID, intent.Origin)
		}
	})
	return s.converge(s.convergenceProblem)
}

// mustRecover reports whether nothing excuses a blocked leader from starting new pods. Faults must have stopped.
func (s *schedule) mustRecover() bool {
	intent := s.leases.intent()
	isRestorable := s.isRecoverable(intent) || s.canRebuild(intent)
	if s.strict || s.restored || !isRestorable || s.isUnloadable(intent.PlanID) || s.isRefused(s.leases.claimant, intent.PlanID) {
		return false
	}
	return !slices.ContainsFunc(s.proxies(), func(a *agent) bool {
		a.mu.Lock()
		defer a.mu.Unlock()
		differs := a.state.Phase != api.PhaseBootstrap && a.state.AppliedPlanID != intent.PlanID
		return differs && (intent.Origin.HMAC == "" || !a.isBehind(intent))
	})
}
