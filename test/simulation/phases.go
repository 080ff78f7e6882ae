package simulation

import (
	"slices"
	"time"
)

// runLivenessPhase stops injecting faults and waits for the system to converge.
//
// Some schedules first test the leader's rehearsal result, before the pods are healed. After
// convergence, a schedule may test changes to the inputs and simulate an outage. Finally, the
// processes are stopped gracefully, one at a time.
func (s *schedule) runLivenessPhase() {
	s.note("faults stop")
	s.crashRecoveryControllers() // the tests below expect that only controllers start pods
	s.quotaFull.Store(false)
	s.resumeAll()
	s.finishRollout()
	if !s.endPin() {
		return
	}
	if s.livenessRNG.IntN(3) == 0 && !s.testRehearsal() {
		return
	}
	s.heal()
	if !s.converge(s.convergenceProblem) || !s.checkSearchEnded() || !s.checkRetained() || !s.testInputs() || !s.checkRetained() {
		return
	}
	if s.profile.tenants && !s.repair() {
		return
	}
	if s.release != "" && !s.testUpgrade() {
		return
	}
	if s.profile.tenants && !s.restored && s.trace.Seed%healthyChurnShare == 0 && !s.testHealthyChurn(healthyChurnTime) {
		return
	}
	if s.inputs.state == inputsGood && !s.profile.outageFirst && s.livenessRNG.IntN(3) == 0 && !s.strictAndDamaged() && !s.runOutage() {
		return
	}
	if s.inputs.state == inputsGood && s.hasRecoveryController() && !s.runOutageWithoutControllers() {
		return
	}
	rollsBack := s.hasRecoveryController() && HasPins(s.trace.Seed)
	if s.inputs.state == inputsGood && rollsBack && !s.testRollbackWithoutControllers() {
		return
	}
	resumes := s.profile.certificates && !s.strict && !s.restored
	if resumes && !s.testResume(s.livenessRNG.IntN(4) == 0) {
		return
	}
	crashes := !s.strict && s.trace.Seed%crashShare == 0
	if s.inputs.state == inputsGood && crashes && !s.testCrashDuringChange() {
		return
	}
	if s.inputs.state == inputsGood && s.livenessRNG.IntN(2) == 0 {
		s.changeBeforeStop()
	}
	for _, p := range s.running() {
		s.note("stop %s gracefully", p.name)
		p.stopping = true
		p.stopped = time.Now()
		p.disturbed = false
		p.stop()
		if !s.settle(stopLimit, p.ended) {
			s.violate(invariantLiveness, "%s did not exit within %s of a graceful stop", p.name, stopLimit)
		}
		if len(s.currentViolations()) > 0 {
			return
		}
		s.checkStops()
	}
}

// converge delivers all items until problem returns "", and reports a liveness violation if that
// takes too long. It returns false if any invariant was violated.
func (s *schedule) converge(problem func() string) bool {
	converged := s.settle(livenessLimit, func() bool {
		s.actAsOperator()
		return problem() == ""
	})
	if !converged {
		s.violate(invariantLiveness, "not converged %s after faults stopped: %s", livenessLimit, problem())
	} else if s.profile.streamed {
		s.checkStreams()
	}
	if s.reportsBlocked() {
		s.counter.Blocked++
	}
	s.counter.Held += len(s.leases.report.Held)
	return len(s.currentViolations()) == 0
}

// runOutage simulates the situation that Holdfast exists for. In a converged fleet, rendering
// breaks, all controllers crash, and their successors must start a new pod from the checkpoint. It
// returns false if any invariant was violated.
func (s *schedule) runOutage() bool {
	s.note("outage")
	s.startOutage()
	if s.livenessRNG.IntN(2) == 0 {
		s.repairDuringRecovery()
	} else if !s.converge(s.recoveryProblem) {
		return false
	}
	s.note("repair")
	s.setInputs(inputs{version: s.livenessRNG.IntN(s.profile.versions), state: inputsGood})
	return s.converge(s.convergenceProblem)
}

// startWithOutage lets the fleet converge, starts an outage, and returns when the first new
// controller has claimed the retained-state Lease.
func (s *schedule) startWithOutage() {
	if !s.converge(s.convergenceProblem) {
		return
	}
	s.note("outage")
	before := s.leases.intent().Epoch
	s.startOutage()
	s.settleUntil(func() bool { return s.leases.intent().Epoch > before })
	s.note("decisions begin")
}

// repairDuringRecovery repairs the inputs while it holds recovery's applies on the network. The
// leader must wait for those applies before it records the new intent.
func (s *schedule) repairDuringRecovery() {
	recovering := func() bool { return slices.ContainsFunc(s.network.snapshot(), (*item).isRecovery) }
	s.settleUntil(recovering)
	if !recovering() {
		return
	}
	s.note("repair during recovery")
	s.editTemplate(inputsGood)
	s.held = (*item).isRecovery
	s.deliver(repairLimit, func(bool) bool { return !recovering() })
	s.held = nil
}

func (s *schedule) startOutage() {
	if pods := s.proxies(); len(pods) > 1 && s.step()%4 < 2 {
		s.removePod(pods[0].name)
	}
	s.replaceControllers()
}

// replaceControllers breaks rendering, crashes all controllers and starts two new ones. It adds a
// bootstrap pod and returns its agent.
//
// In the default mode, a broken template blocks rendering only if the stored inputs are
// lost too. testRestart and testBrokenTemplate cover the case in which they are not.
func (s *schedule) replaceControllers() (added *agent) {
	s.setInputs(inputs{version: s.inputs.version, state: []string{inputsBroken, inputsRefused}[s.step()%2]})
	s.restartControllers(func() {
		if !s.strict {
			s.loseStoredInputs()
		}
		added = s.addPod()
	})
	return added
}

// changeBeforeStop changes the inputs and advances the deployment to a random stage between
// recording the intent and the last reload. The graceful stops that follow then interrupt a
// deployment.
func (s *schedule) changeBeforeStop() {
	before := s.leases.intent().PlanID
	s.editTemplate(inputsGood)
	stages := []func() bool{
		func() bool { return s.leases.intent().PlanID != before },
		func() bool { return s.leases.intent().PlanID != before && s.podsWithPlan(s.leases.intent().PlanID) > 0 },
		func() bool {
			return s.leases.intent().PlanID != before && s.podNotRunning(s.leases.intent().PlanID) == ""
		},
	}
	stage := s.livenessRNG.IntN(len(stages))
	s.note("late change, up to stage %d", stage)
	s.settleUntil(stages[stage])
}

// repairDetectionTime is how long a process may take to notice repaired inputs and check the new
// output. Until then it considers rendering blocked, and its drain publishes nothing.
const repairDetectionTime = 6 * time.Second

// checkStops checks the graceful stops that have completed since the last call.
func (s *schedule) checkStops() {
	for _, p := range s.processes {
		if p.stopping && p.ended() && !p.disturbed && s.inputs.state == inputsGood && p.stopped.Sub(s.repaired) >= repairDetectionTime {
			s.drains.checkStop(p)
		}
		if p.ended() {
			p.stopping = false
		}
	}
}
