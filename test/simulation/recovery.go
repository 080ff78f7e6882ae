package simulation

import "fmt"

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
