package simulation

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"time"
)

const (
	// inputRounds is the number of times that the liveness phase changes the inputs at random.
	inputRounds = 2
	// restTime is how long the leader must be idle before it is assumed to have reached a decision.
	restTime = 3 * time.Second
)

// testInputs tests how a converged system handles invalid inputs. It returns false if any invariant
// was violated.
func (s *schedule) testInputs() bool {
	rng := s.livenessRNG
	if s.profile.gateways {
		return s.testRevokedGrant([]string{deleted, routeBad}[rng.IntN(2)])
	}
	if !s.profile.tenants {
		return (rng.IntN(8) > 0 || s.testRestart()) && (rng.IntN(6) > 0 || s.testCanary())
	}
	for range inputRounds {
		if rng.IntN(2) == 0 {
			s.changeSeveralInputs(rng)
		} else {
			s.restartControllers(func() { s.changeSeveralInputs(rng) })
		}
		if !s.rest() {
			return false
		}
	}
	if s.offeredOverride() != "" && rng.IntN(3) == 0 {
		s.must(s.override(""))
		return s.rest()
	}
	tests := []func() bool{
		s.testRestart, s.testRestart, s.testHeldRestart, s.testBrokenTemplate,
		s.testStaleFollower, s.testUnwritableStore, s.testHeldDeletion, s.testHeldDeletion, s.testRecreation, s.testCanary,
		s.testIsolation, s.testIsolation, s.testIsolation, s.testWrongClass, s.testLargeTypo, s.testOverriddenTemplate,
	}
	if s.profile.certificates && rng.IntN(2) == 0 {
		tests = []func() bool{s.testRenewals, s.testRenewals, s.testRevocationWhileBlocked, s.testSpentOverride}
	}
	return tests[rng.IntN(len(tests))]()
}

// changeSeveralInputs injects up to three faults that affect the inputs or their stored copies.
func (s *schedule) changeSeveralInputs(rng *rand.Rand) {
	var weighted []fault
	for _, f := range faults() {
		for range f.inputWeight {
			weighted = append(weighted, f)
		}
	}
	for range 1 + rng.IntN(3) {
		f := weighted[rng.IntN(len(weighted))]
		if subjects := f.subjects(s); len(subjects) > 0 {
			subject := subjects[rng.IntN(len(subjects))]
			s.note("    %s %s", f.name, subject)
			s.must(f.inject(s, subject))
		}
	}
}

// changeBetweenLeaders changes inputs while no controller runs. It uses its own random generator,
// because a replay does not advance s.rng and must make the same changes.
func (s *schedule) changeBetweenLeaders(string) error {
	rng := rand.New(rand.NewPCG(s.trace.Seed, uint64(len(s.trace.Decisions))))
	s.restartControllers(func() { s.changeSeveralInputs(rng) })
	return nil
}

// restartControllers crashes all controllers, calls between, and starts two new ones.
func (s *schedule) restartControllers(between func()) {
	s.note("    all controllers crash")
	s.checks = 0 // a new leader repeats the search of a predecessor that was blocked
	for _, p := range s.running() {
		s.crash(p)
	}
	between()
	s.start("a")
	s.start("b")
}

// rest waits until a running leader has been idle for restTime, and then until the system has
// converged. The first wait gives a leader that should be blocked the time to deploy a wrong
// output, which the checkers would then detect.
func (s *schedule) rest() bool {
	s.settle(takeoverLimit, func() bool {
		s.mu.Lock()
		defer s.mu.Unlock()
		if p := s.process(s.leases.claimant); p == nil || p.crashed || p.ended() {
			s.lastActivity = time.Now()
		}
		return time.Since(s.lastActivity) >= restTime
	})
	return s.converge(s.convergenceProblem) && s.checkSearchEnded()
}

func (s *schedule) checkSearchEnded() bool {
	if s.checks > maxChecksAtRest {
		s.violate(invariantSearch, "%d configuration checks since the last input change", s.checks)
	}
	return s.checks <= maxChecksAtRest
}

// repair fixes the template and all objects. That alone must end any outage.
func (s *schedule) repair() bool {
	s.note("repair")
	s.repairObjects()
	if s.inputs.state != inputsGood {
		s.setInputs(inputs{version: s.livenessRNG.IntN(s.profile.versions), state: inputsGood})
	}
	return s.converge(s.convergenceProblem)
}

// testRestart replaces all controllers and adds a pod. Nothing that is served may change, whichever
// inputs are invalid (invariant 8).
func (s *schedule) testRestart() bool {
	if s.deploymentProblem() != "" {
		return true // The leader is blocked, so an earlier change may be pending.
	}
	s.note("restart")
	s.losses.frozen = s.leases.intent().PlanID
	defer func() { s.losses.frozen = "" }()
	s.restartControllers(func() { s.addPod() })
	return s.rest()
}

// testHeldRestart restarts the controllers while a route is served in an earlier revision.
func (s *schedule) testHeldRestart() bool {
	s.must(s.setRoute(tenantKeys[0], routeV1))
	if !s.repair() {
		return false
	}
	s.must(s.setRoute(tenantKeys[0], routeBad))
	return s.rest() && s.testRestart()
}

// testStaleFollower hands leadership to a follower whose watches have missed the last changes. It
// must not undo them (invariant 8).
func (s *schedule) testStaleFollower() bool {
	if !s.repair() {
		return false
	}
	s.note("leader change to a follower with stale caches")
	leader := s.process(s.leases.claimant)
	stalled := []string{"haproxytemplateconfigs", resourceTenants}[s.livenessRNG.IntN(2)]
	if s.restored {
		return true // After a restore, the leader is not known.
	}
	s.held = func(i *item) bool { return i.process != leader.name && strings.Contains(i.key, " event "+stalled) }
	s.must(s.setRoute(tenantKeys[0], []string{routeV1, deleted}[s.livenessRNG.IntN(2)]))
	s.editTemplate(inputsGood)
	if !s.converge(s.convergenceProblem) {
		return false
	}
	s.losses.frozen = s.leases.intent().PlanID
	defer func() { s.losses.frozen = "" }()
	s.must(s.stopNamed(leader.name))
	s.settleUntil(func() bool { return s.leases.claimant != leader.name })
	s.deliver(s.profile.checkDuration+restTime, never)
	s.held = nil
	leader.stopping = false
	s.resumeAll()
	return s.rest()
}

// testBrokenTemplate breaks the template and then changes the endpoint. The change must arrive in
// the default mode, also under a new leader, and must not arrive in strict mode.
func (s *schedule) testBrokenTemplate() bool {
	if !s.repair() {
		return false
	}
	s.note("endpoint change under a broken template")
	s.setInputs(inputs{version: s.livenessRNG.IntN(s.profile.versions), state: []string{inputsBroken, inputsRefused}[s.livenessRNG.IntN(2)]})
	if s.livenessRNG.IntN(2) == 0 {
		s.restartControllers(func() {})
	}
	if !s.rest() {
		return false
	}
	plan := s.leases.intent().PlanID
	s.must(s.changeEndpoint(""))
	if s.rest() && s.strict && s.leases.intent().PlanID != plan {
		s.violate(invariantLatch, "an output was recorded in strict mode although the template is broken")
	}
	return len(s.currentViolations()) == 0
}

// testUnwritableStore lets the leader deploy inputs while the quota for Secrets is full or writing them hangs. Its
// successor finds a typo and changed objects. It must neither use older inputs nor remove a route.
func (s *schedule) testUnwritableStore() bool {
	if !s.repair() {
		return false
	}
	s.note("the inputs cannot be stored")
	if s.livenessRNG.IntN(2) == 0 {
		s.quotaFull.Store(true)
	} else {
		s.held = func(i *item) bool { return i.component == componentInputs && i.class == classWrite }
	}
	s.must(s.setRoute(tenantKeys[0], routeV1))
	s.editTemplate(inputsGood)
	deployed := s.converge(func() string {
		plan := s.leases.intent().PlanID
		return cmp.Or(s.staleInput(plan), s.podNotRunning(plan))
	})
	s.quotaFull.Store(false)
	s.held = nil
	if !deployed {
		return false
	}
	s.restartControllers(func() {
		s.must(s.setInputState(inputsTypo))
		for _, key := range tenantKeys {
			s.must(s.setRoute(key, routeV1))
		}
	})
	return s.rest()
}

// testRecreation replaces a tenant with an invalid object of the same name. The deleted object's
// route must not be used in its place.
func (s *schedule) testRecreation() bool {
	s.must(errors.Join(s.setRoute(tenantKeys[0], deleted), s.setRoute(tenantKeys[0], routeBad)))
	return s.rest()
}

// testHeldDeletion deletes a ConfigMap that a route needs, before or during a change of leader. The deletion must be
// held, and other changes must continue.
func (s *schedule) testHeldDeletion() bool {
	s.must(errors.Join(s.setRoute("n0/t0", routeShared), s.setRoute("n0/t1", routeLocal)))
	if !s.repair() {
		return false
	}
	s.note("a required object is deleted")
	s.must(s.setRoute([]string{sharedKey, settingsKey("n0/t1")}[s.livenessRNG.IntN(2)], deleted))
	s.crashLeaderAfter(s.livenessRNG.IntN(maxCanaryDeliveries))
	s.must(errors.Join(s.setRoute("n1/t0", routeV1), s.changeEndpoint("")))
	return s.rest() && s.converge(s.deploymentProblem)
}

// testRevocationWhileBlocked blocks the leader by deleting a Secret that another namespace needs. The report must name
// the changes that wait. A new Secret of that name ends the outage, and must not get the deleted certificate.
func (s *schedule) testRevocationWhileBlocked() bool {
	s.must(errors.Join(s.renew(renewalValid), s.setRoute("n0/t0", routeKeyed)))
	if !s.repair() || !s.rest() {
		return false
	}
	s.note("a required Secret is deleted")
	s.must(errors.Join(s.renew(deleted), s.setRoute("n1/t0", routeV1)))
	if s.livenessRNG.IntN(2) == 0 {
		s.restartControllers(func() {})
	}
	reported := s.rest() && s.converge(func() string {
		if waiting := fmt.Sprint(s.leases.report.Waiting); !strings.Contains(waiting, secretKey) || !strings.Contains(waiting, "n1/t0") {
			return "the report names these waiting changes: " + waiting
		}
		return ""
	})
	s.losses.revoked = s.objects.current(secretKey).serial
	return reported && s.runRenewal(renewalMalformed, false)
}

func (s *schedule) setCheckDuration(d time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.checkDuration = d
}
