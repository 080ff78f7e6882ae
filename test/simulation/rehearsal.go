package simulation

import (
	"fmt"
	"time"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
	"github.com/holdfast-project/holdfast/pkg/controller/fleet"
)

const (
	// rehearsalSettleTime is how long the rehearsal's inputs must be unchanged before its result
	// is tested. No watch reports an unreachable pod or a deleted Lease, so a result can be one
	// drift interval old, plus the time for the rehearsal's own requests. The grace period for a
	// checkpoint that is still being published is shorter than that.
	rehearsalSettleTime = fleet.DefaultDriftInterval + 15*time.Second
	// takeoverLimit is several times as long as it takes for a Lease to expire and for the new
	// leader to recover a pod.
	takeoverLimit = 2 * time.Minute
)

// rehearsalInputs returns a fingerprint of the state that determines a rehearsal's result.
func (s *schedule) rehearsalInputs() string {
	intent := s.leases.intent()
	text := fmt.Sprint(s.leases.election.Holder, intent.Claim, intent.PlanID, s.pointers.pointers, s.pointers.newestIsIntact(), s.strictAndDamaged(), s.canRebuild(intent))
	// Checks can still hang after the faults have stopped. Each one delays the next result by checkTimeout.
	s.mu.Lock()
	text += fmt.Sprint(s.hangingChecks)
	s.mu.Unlock()
	for _, a := range s.proxies() {
		a.mu.Lock()
		text += fmt.Sprint(a.name, a.state.Phase, a.state.AppliedPlanID, a.state.RunningPlanID, a.rejects > 0)
		a.mu.Unlock()
	}
	return text
}

// testRehearsal tests the leader's prediction of whether recovery would work. It breaks rendering,
// replaces all controllers and adds a pod, while unreachable pods stay unreachable. It returns
// false if any invariant was violated.
func (s *schedule) testRehearsal() bool {
	fingerprint := ""
	since := time.Now()
	current := func() bool {
		if now := s.rehearsalInputs(); now != fingerprint {
			fingerprint = now
			since = time.Now()
		}
		return s.leases.election.Holder != "" && time.Since(since) > rehearsalSettleTime
	}
	responded := s.settle(livenessLimit, current)
	result := s.leases.report.Rehearsal
	before := s.inputs
	switch {
	case len(s.currentViolations()) > 0:
		return false
	case !responded || result == nil:
		s.violate(invariantRehearsal, "no leader reported a rehearsal result")
		return false
	case result.Answer == fencing.RehearsalUnknown:
		return true
	}
	s.note("the rehearsal says %s, %s", result.Answer, result.Reason)
	s.checkUnreachablePods(result)
	plan := s.leases.intent().PlanID
	// Without a receipt, a rehearsal can judge only by the pods that have tried to load the output.
	isUnproven := !s.isRecoverable(s.leases.intent())
	saysUnloadable := result.Reason == string(fleetstatus.ReasonLoadFailed)
	dependsOnLoad := saysUnloadable || result.Answer == fencing.RehearsalTrue
	couldNotKnow := func() bool { return isUnproven && dependsOnLoad && saysUnloadable != s.isUnloadable(plan) }
	if couldNotKnow() {
		return true
	}
	pod := s.replaceControllers()
	served := s.settle(takeoverLimit, func() bool {
		pod.mu.Lock()
		defer pod.mu.Unlock()
		return pod.state.Phase == api.PhaseConfigured && pod.state.RunningPlanID == plan
	})
	if len(s.currentViolations()) > 0 {
		return false
	}
	// Ask again, because the simulation sees the content of an output only when it is checked or sent to a pod.
	if served != (result.Answer == fencing.RehearsalTrue) && !couldNotKnow() {
		s.violate(invariantRehearsal, "the rehearsal result was %s (%s), but pod %s recovered = %t", result.Answer, result.Reason, pod.name, served)
		return false
	}
	if served {
		s.counter.RehearsedYes++
	} else {
		s.counter.RehearsedNo++
	}
	s.setInputs(before)
	return true
}
