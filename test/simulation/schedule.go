package simulation

import (
	"fmt"
	globalrand "math/rand"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

const (
	// safetySteps is the number of decisions in the safety phase.
	safetySteps = 160
	// livenessLimit is the virtual time within which the system must converge after the last
	// fault. It is several times the sum of a Lease expiry, restarts of leader election, and the
	// longest retry backoff.
	livenessLimit = 10 * time.Minute
	// A replay waits up to replayRetries times replayRetryDelay for a recorded item.
	replayRetries    = 50
	replayRetryDelay = 100 * time.Millisecond
	// maxFeed limits the informer items that one "feed" decision delivers.
	maxFeed = 40
	// maxPerInstant limits the items that may be delivered without virtual time advancing.
	// Exceeding it indicates a busy loop.
	maxPerInstant = 5000
	// repairLimit is how long repairDuringRecovery holds recovery's applies.
	repairLimit = 5 * time.Second
	// stopLimit is the time limit for a graceful stop. The controller's own limit is shorter.
	stopLimit = time.Minute
)

// Options configure one schedule.
type Options struct {
	Seed uint64
	// Replay, if set, supplies the decisions instead of the random generator.
	Replay *Trace
	// Verbose adds controller logs and store changes to the history.
	Verbose bool
}

// Result is the result of a schedule or scenario.
type Result struct {
	Trace   Trace
	History []string
	// Diverged is set if a replay could not perform a recorded decision.
	Diverged error
	Coverage Coverage
}

// Run executes one schedule. It must be called inside a testing/synctest bubble.
func Run(t testing.TB, o Options) *Result {
	// client-go draws its jitter from the global generator and offers no way to inject another
	// one, so a repeatable run must seed it.
	//nolint:staticcheck // See above.
	globalrand.Seed(int64(o.Seed))
	w := newWorld(t, o.Verbose)
	s := &schedule{
		world: w, rng: newDecisionRNG(o.Seed), livenessRNG: rand.New(rand.NewPCG(o.Seed, 0x66617374)),
		trace: Trace{Seed: o.Seed},
	}
	if o.Replay != nil {
		s.replay = o.Replay.Decisions
	}
	w.profile = newProfile(s.rng)
	w.profile.streamed = !w.profile.tenants && o.Seed%streamedShare == 0
	if HasPins(o.Seed) {
		for _, f := range pinFaults() {
			w.profile.faults[f.name] = 1
		}
	}
	if usesLibrary(o.Seed) {
		w.release = firstRelease
		w.profile.warmStart = true // an upgrade needs an output to replace
		for _, f := range libraryFaults() {
			w.profile.faults[f.name] = 1
		}
	}
	if reportsExits(o.Seed) {
		w.profile.controllerPods = true
		for _, f := range exitFaults() {
			w.profile.faults[f.name] = 1
		}
	}
	if HasGateways(o.Seed) {
		w.profile.gateways = true
		w.profile.warmStart = true // a revocation needs a route that is served
		w.profile.faults[runUndisturbed] = 2
		for _, f := range gatewayFaults() {
			w.profile.faults[f.name] = 1
		}
	}
	defer s.tearDown()
	s.setUp()
	err := s.runSafetyPhase()
	if err == nil && len(w.currentViolations()) == 0 {
		s.runLivenessPhase()
	}
	s.trace.Violations = w.currentViolations()
	return &Result{Trace: s.trace, History: w.history.lines, Diverged: err, Coverage: w.counter.Coverage}
}

func newDecisionRNG(seed uint64) *rand.Rand { return rand.New(rand.NewPCG(seed, 0x686f6c64)) }

// HasTenants reports whether the schedule with this seed has watched objects.
func HasTenants(seed uint64) bool { return newProfile(newDecisionRNG(seed)).tenants }

// schedule makes and performs the decisions of one run.
type schedule struct {
	*world
	// rng makes the decisions of the safety phase. The liveness phase has its own generator, so
	// that it behaves the same in a replay, which draws no decisions from rng.
	rng, livenessRNG *rand.Rand
	replay           []Decision
	trace            Trace
	// held, if set, selects the items that deliver must not release.
	held func(*item) bool
	// clockAhead is the name of the process whose clock has jumped ahead, if any.
	clockAhead string
	// rejectionsEdited counts the changes that actAsOperator has made.
	rejectionsEdited int
	// streamedMoves numbers the address of the streamed Service.
	streamedMoves int
	// churning turns on steady endpoint churn. endpointChanged is the time of the last change.
	churning        bool
	endpointChanged time.Time
}

func (s *schedule) setUp() {
	s.strict = s.profile.strict
	s.checkDuration = s.profile.checkDuration
	if s.profile.streamed {
		s.createStreamedService()
	}
	if s.profile.tenants {
		s.createTenants()
	}
	if s.profile.gateways {
		s.createGateways()
	}
	s.setInputs(inputs{version: s.rng.IntN(s.profile.versions), state: inputsGood})
	for range 1 + s.rng.IntN(3) {
		s.addPod()
	}
	if s.rng.IntN(8) == 0 {
		s.createLegacyIntent(s.rng.IntN(2) == 0)
	}
	s.start("a")
	s.start("b")
	if s.hasRecoveryController() {
		s.start(recoveryPod)
	}
	if HasPins(s.trace.Seed) {
		s.storeEarlierCheckpoint()
	}
	if s.profile.outageFirst {
		s.startWithOutage()
	} else if s.profile.warmStart {
		s.converge(s.convergenceProblem)
	}
	// Faults would otherwise rarely hit a rollback.
	if HasPins(s.trace.Seed) && len(s.pointers.pointers) > 1 && s.rng.IntN(3) > 0 {
		s.must(s.setPin("1"))
	}
}

// runSafetyPhase makes random decisions, including faults. It returns an error if a replay
// diverges.
func (s *schedule) runSafetyPhase() error {
	s.churning = s.profile.churn
	defer func() { s.churning = false }()
	for len(s.trace.Decisions) < safetySteps {
		synctest.Wait()
		if s.churn() {
			synctest.Wait()
		}
		s.restartFailed()
		if len(s.currentViolations()) > 0 {
			return nil
		}
		d, more := s.next()
		if !more {
			return nil
		}
		if err := s.perform(d); err != nil {
			return err
		}
	}
	return nil
}

// next returns the next recorded decision in a replay, and otherwise a random one. It returns
// false at the end of a replay.
func (s *schedule) next() (Decision, bool) {
	n := len(s.trace.Decisions)
	if s.replay != nil {
		if n >= len(s.replay) {
			return Decision{}, false
		}
		return s.replay[n], true
	}
	return s.choose(), true
}

// perform records a decision and executes it.
func (s *schedule) perform(d Decision) error {
	s.steps.Add(1)
	s.network.setStep(s.step())
	s.trace.Decisions = append(s.trace.Decisions, d)
	s.note("%3d %s", s.step(), d)
	switch d.Do {
	case "release":
		i, ok := s.network.release(d.What, d.Fate)
		for range replayRetries {
			if ok || s.replay == nil {
				break
			}
			// Timers can fire in a slightly different order, so wait for the recorded item.
			s.sleep(replayRetryDelay)
			synctest.Wait()
			i, ok = s.network.release(d.What, d.Fate)
		}
		if !ok {
			return fmt.Errorf("%w at decision %d: item %q is not waiting", errDiverged, len(s.trace.Decisions), d.What)
		}
		if p := s.process(i.process); p != nil && p.stopping && d.Fate != fateDeliver {
			p.disturbed = true
		}
	case "wait":
		s.sleep(d.For)
	case "feed":
		s.feed(d.What)
	default:
		return s.inject(d)
	}
	return nil
}

// sleep advances virtual time until a new item arrives on the network, for at most limit.
func (s *schedule) sleep(limit time.Duration) {
	s.verdicts.check()
	select {
	case <-s.network.arrived: // Discard the signal for items that are already waiting.
	default:
	}
	timer := time.NewTimer(limit)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-s.network.arrived:
	}
}

// settle delivers items in key order until none is waiting and done returns true. It returns false
// if limit passes first.
func (s *schedule) settle(limit time.Duration, done func() bool) bool {
	return s.deliver(limit, func(quiet bool) bool { return quiet && done() })
}

// settleUntil delivers items in key order until done returns true, even if more are waiting.
func (s *schedule) settleUntil(done func() bool) {
	s.deliver(stopLimit, func(bool) bool { return done() })
}

// never makes deliver run until its limit.
func never(bool) bool { return false }

func (s *schedule) deliver(limit time.Duration, done func(quiet bool) bool) bool {
	deadline := time.Now().Add(limit)
	instant := time.Now()
	moved := 0
	for {
		synctest.Wait()
		s.restartFailed()
		if now := time.Now(); now != instant {
			instant = now
			moved = 0
		}
		if moved++; moved > maxPerInstant {
			s.violate(invariantLiveness, "%d network items were delivered without virtual time advancing", moved)
			return true
		}
		if len(s.currentViolations()) > 0 {
			return true
		}
		items := slices.DeleteFunc(s.network.snapshot(), func(i *item) bool {
			p := s.process(i.process)
			return p != nil && p.paused || s.held != nil && s.held(i)
		})
		if done(len(items) == 0) {
			return true
		}
		if len(items) == 0 {
			if time.Now().After(deadline) {
				return false
			}
			if s.churn() {
				continue
			}
			s.server.CollectGarbage()
			s.steps.Add(1)
			s.sleep(time.Second)
			continue
		}
		slices.SortFunc(items, func(a, b *item) int { return strings.Compare(a.key, b.key) })
		s.steps.Add(1)
		if s.verbose {
			s.note("    deliver %s", items[0].key)
		}
		s.network.release(items[0].key, s.fateOf(items[0]))
	}
}

// fateOf returns the fate of an item that deliver releases.
func (s *schedule) fateOf(i *item) string {
	if i.process == s.clockAhead && i.target == readElection && !s.process(s.clockAhead).owns(s.leases.election.Holder) {
		return fateExpired
	}
	return fateDeliver
}

// tearDown stops all processes and waits for them to exit.
func (s *schedule) tearDown() {
	for _, p := range s.processes {
		s.network.kill(p.name)
		p.stop()
	}
	s.network.close()
	for _, p := range s.processes {
		<-p.done
	}
}
