package simulation

import (
	"errors"
	"fmt"
	"slices"
	"time"
)

// maxDelayByOthers is how long the objects of one namespace may delay a change in another.
const maxDelayByOthers = 30 * time.Second

// maxDelayByTimeouts replaces maxDelayByOthers while the check of
// another object hangs. Each split of its batch costs a timeout, and so does a retry.
const maxDelayByTimeouts = 3*checkTimeout + maxDelayByOthers

// testWrongClass changes the template so that it selects no tenant. The checkers require that it is
// refused outside strict mode, also by a leader that does not know the last known good template.
func (s *schedule) testWrongClass() bool {
	s.must(errors.Join(s.setRoute("n0/t0", routeV1), s.setRoute("n1/t0", routeV1)))
	if !s.repair() {
		return false
	}
	s.note("the template selects no tenant")
	s.must(s.setInputState(inputsWrongClass))
	if !s.rest() {
		return false
	}
	if s.livenessRNG.IntN(2) == 0 {
		s.loseLeases()
	}
	return s.rest()
}

// loseLeases deletes both Leases while no controller runs. The next leader does not know the
// last known good inputs.
func (s *schedule) loseLeases() {
	s.note("both Leases are lost")
	s.restartControllers(func() { s.must(errors.Join(s.deleteLease(electionName), s.deleteLease(retainedName))) })
}

// testLargeTypo combines a large backend with a template that cannot render it, in either order.
func (s *schedule) testLargeTypo() bool {
	return s.runLargeTypo(s.livenessRNG.IntN(2) == 0)
}

// runLargeTypo makes the backend large before or after the template gets its typo. The backend must
// keep a server in both cases.
func (s *schedule) runLargeTypo(largeFirst bool) bool {
	if s.large != largeFirst {
		s.must(s.scaleEndpoints(""))
	}
	if !s.repair() {
		return false
	}
	s.note("a typo in the branch for large backends")
	s.must(s.setInputState(inputsLargeTypo))
	if !s.rest() {
		return false
	}
	if largeFirst {
		s.loseLeases()
		return s.rest()
	}
	s.must(s.scaleEndpoints(""))
	if !s.rest() {
		return false
	}
	s.must(s.changeEndpoint(""))
	return s.rest()
}

// testRenewals renews the certificate twice, with random content and sometimes between two leaders.
func (s *schedule) testRenewals() bool {
	rng := s.livenessRNG
	renewals := s.renewals()
	s.must(s.renew(renewalValid))
	return s.repair() &&
		s.runRenewal(renewals[rng.IntN(len(renewals))], rng.IntN(2) == 0) &&
		s.runRenewal(renewals[rng.IntN(len(renewals))], rng.IntN(2) == 0)
}

func (s *schedule) runRenewal(content string, betweenLeaders bool) bool {
	if betweenLeaders {
		s.restartControllers(func() { s.must(s.renew(content)) })
	} else {
		s.must(s.renew(content))
	}
	return s.rest()
}

// disturbance is a way in which the namespace n1 may cause work for the leader.
type disturbance struct {
	name string
	// route is what both tenants of n1 have before. start begins the disturbance.
	route string
	start func(s *schedule) error
}

func disturbances() []disturbance {
	setBoth := func(first, second string) func(*schedule) error {
		return func(s *schedule) error { return errors.Join(s.setRoute("n1/t0", first), s.setRoute("n1/t1", second)) }
	}
	return []disturbance{
		{"invalid objects", routeV1, setBoth(routeBad, routeBad)},
		{"conflicting objects", routeV1, setBoth(routeLeft, routeRight)},
		{"object that pods reject", routeV1, setBoth(routeV2, routeUnloadable)},
		{"object whose check hangs", routeV1, setBoth(routeV2, routeSlow)},
		{"deleted dependency", routeLocal, func(s *schedule) error { return s.setRoute("n1/settings", deleted) }},
		{"activated dormant objects", routeDormant, func(s *schedule) error { return s.setRoute(holderKey, deleted) }},
	}
}

// testIsolation checks invariant 11 with a random disturbance.
func (s *schedule) testIsolation() bool {
	all := disturbances()
	return s.runIsolation(all[s.livenessRNG.IntN(len(all))])
}

// runIsolation starts a disturbance in n1, and then makes valid changes in n0 at random times. Each
// must reach every pod within maxDelayByOthers.
func (s *schedule) runIsolation(d disturbance) bool {
	rng := s.livenessRNG
	// The term may be new, so make the leader deploy first.
	s.must(errors.Join(s.changeEndpoint(""), s.setRoute("n0/t0", routeV1), s.setRoute("n0/t1", routeV1)))
	if !s.repair() {
		return false
	}
	s.must(errors.Join(s.setRoute("n1/t0", d.route), s.setRoute("n1/t1", d.route)))
	if !s.rest() {
		return false
	}
	s.note("isolation from %s", d.name)
	s.setCheckDuration(min(s.profile.checkDuration, time.Second))
	defer s.setCheckDuration(s.profile.checkDuration)
	s.must(d.start(s))

	changes := []func() error{
		func() error { return s.changeEndpoint("") },
		func() error { return s.setRoute("n0/t0", routeLocal) }, // No tenant has this route, so it needs a check.
		func() error { return s.setRoute("n0/t1", deleted) },
	}
	for _, n := range rng.Perm(len(changes)) {
		if pause := time.Duration(rng.IntN(3)*rng.IntN(10)) * time.Second; pause > 0 {
			s.deliver(pause, never)
		}
		s.must(changes[n]())
		limit := maxDelayByOthers
		if s.objects.current("n1/t1").route == routeSlow {
			limit = maxDelayByTimeouts
		}
		if !s.settle(limit, func() bool { return s.podBehindOn("n0/t0", "n0/t1") == "" }) {
			s.violate(invariantSearch, "%s in n1 delayed a change in n0 for more than %s: %s", d.name, limit, s.podBehindOn("n0/t0", "n0/t1"))
		}
		if len(s.currentViolations()) > 0 {
			return false
		}
	}
	return s.rest()
}

// podBehindOn describes a pod that lacks the current endpoints or the current revision of one of the
// tenants, or returns "".
func (s *schedule) podBehindOn(keys ...string) string {
	routes := s.objects.existing()
	for _, a := range s.proxies() {
		o := s.output(a.runningPlan())
		if o == nil || s.staleEndpoints(o) != "" || slices.ContainsFunc(keys, func(key string) bool { return o.tenants[key] != routes[key] }) {
			return fmt.Sprintf("pod %s runs %v", a.name, o)
		}
	}
	return ""
}
