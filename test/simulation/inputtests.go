package simulation

import (
	"cmp"
	"errors"
	"math/rand/v2"
	"strings"
	"time"
)

const (
	// inputRounds is the number of times that the liveness phase changes the inputs at random.
	inputRounds = 2
	// restTime is how long the leader must be idle before it is assumed to have reached a decision.
	restTime = 3 * time.Second
	// slowCheck is the duration of a configuration check in testSearch. maxSearchDelay allows for
	// two checks for each of the five changed objects, and a deferred reload.
	slowCheck      = 2 * time.Second
	maxSearchDelay = 10*slowCheck + 4*time.Second
)

// testInputs tests how a converged system handles invalid inputs. It returns false if any invariant
// was violated.
func (s *schedule) testInputs() bool {
	rng := s.livenessRNG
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
		s.testRestart, s.testRestart, s.testQuarantinedRestart, s.testBrokenTemplate, s.testSearch, s.testConflict,
		s.testStaleFollower, s.testQuota, s.testSharedDeletion, s.testLocalDeletion, s.testRecreation, s.testCanary,
		s.testIsolation, s.testIsolation, s.testIsolation, s.testWrongClass, s.testLargeTypo, s.testOverriddenTemplate, s.testSpentOverride,
	}
	if s.profile.certificates && rng.IntN(2) == 0 {
		return s.testRenewals()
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
	return s.converge(func() string { return cmp.Or(s.convergenceProblem(), s.unprovenTenant()) })
}

// testRestart replaces all controllers and adds a pod. Nothing that is served may change, whichever
// inputs are invalid (invariant 8).
func (s *schedule) testRestart() bool {
	s.settle(takeoverLimit, func() bool { return s.unprovenTenant() == "" }) // A search on a pod may be in its backoff.
	if s.deploymentProblem() != "" {
		return true // The leader is blocked, so an earlier change may be pending.
	}
	s.note("restart")
	s.serving.frozen = s.leases.intent().PlanID
	defer func() { s.serving.frozen = "" }()
	s.restartControllers(func() { s.addPod() })
	return s.rest()
}

// testQuarantinedRestart restarts the controllers while a route is served in an earlier revision.
func (s *schedule) testQuarantinedRestart() bool {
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
	s.setInputs(inputs{version: (s.inputs.version + 1) % s.profile.versions, state: inputsGood})
	if !s.converge(s.convergenceProblem) {
		return false
	}
	s.serving.frozen = s.leases.intent().PlanID
	defer func() { s.serving.frozen = "" }()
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

// testQuota lets the leader deploy a template that it cannot store. Its successor finds a typo and
// changed objects. It must neither use an older template nor remove a route.
func (s *schedule) testQuota() bool {
	if !s.repair() {
		return false
	}
	s.note("the template cannot be stored")
	s.quotaExceeded = true
	s.setInputs(inputs{version: (s.inputs.version + 1) % s.profile.versions, state: inputsGood})
	deployed := s.converge(func() string {
		plan := s.leases.intent().PlanID
		return cmp.Or(s.staleInput(plan), s.podNotRunning(plan))
	})
	s.quotaExceeded = false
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

// testLocalDeletion breaks a route by deleting an object in its own namespace. Only that route may
// be affected.
func (s *schedule) testLocalDeletion() bool {
	s.must(s.setRoute("n0/t0", routeLocal))
	if !s.repair() {
		return false
	}
	s.note("a deletion breaks its own namespace")
	s.must(errors.Join(s.setRoute(settingsKey("n0/t0"), deleted), s.changeEndpoint("")))
	return s.rest()
}

// testSharedDeletion breaks a route by deleting an object in another namespace, while a second
// route in the first route's namespace becomes invalid or is deleted. The first route must still be
// served.
func (s *schedule) testSharedDeletion() bool {
	s.must(s.setRoute("n0/t0", routeShared))
	if !s.repair() {
		return false
	}
	s.note("a shared object is deleted")
	change := func() {
		s.must(errors.Join(s.setRoute(sharedKey, deleted), s.setRoute("n0/t1", []string{routeBad, deleted}[s.livenessRNG.IntN(2)])))
	}
	if s.livenessRNG.IntN(2) == 0 {
		s.restartControllers(change)
	} else {
		change()
	}
	return s.rest()
}

// testSearch makes all tenants invalid at once. The search must end although the listed servers keep
// changing, and those changes must then arrive.
func (s *schedule) testSearch() bool {
	// The term may be new, so make the leader deploy first.
	s.must(s.changeEndpoint(""))
	if !s.repair() {
		return false
	}
	s.note("endpoint churn during a search")
	s.setCheckDuration(slowCheck)
	for _, key := range tenantKeys {
		s.must(s.setRoute(key, routeBad))
	}
	first := s.endpoint
	began := time.Now()
	s.churning = true
	s.endpointChanged = began
	s.settle(takeoverLimit, func() bool {
		due := first + int((time.Since(began)-maxSearchDelay)/churnInterval)
		if o := s.output(s.proxies()[0].runningPlan()); o.endpoint < due {
			s.violate(invariantSearch, "endpoint %d did not arrive within %s during a search; the pod has %v", due, maxSearchDelay, o)
		}
		return due > first+1
	})
	s.churning = false
	defer s.setCheckDuration(s.profile.checkDuration)
	return s.rest()
}

func (s *schedule) setCheckDuration(d time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.checkDuration = d
}

// testConflict lets a new leader find two new objects that conflict. It must serve the older one.
func (s *schedule) testConflict() bool {
	// After a restore, resourceVersions no longer show what has changed.
	if !s.repair() || s.restored {
		return len(s.currentViolations()) == 0
	}
	s.note("conflict between leaders")
	s.restartControllers(func() { s.must(s.createConflict("")) })
	if !s.rest() {
		return false
	}
	if o := s.output(s.leases.intent().PlanID); o.tenants[olderTenant] != s.objects.current(olderTenant) {
		s.violate(invariantLiveness, "%s was created before %s, which conflicts with it, but the output is %v", olderTenant, newerTenant, o)
	}
	return len(s.currentViolations()) == 0
}
