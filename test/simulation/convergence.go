package simulation

import (
	"fmt"
	"strings"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
)

// resumeAll resumes all paused processes and ensures that at least two are running.
func (s *schedule) resumeAll() {
	for _, p := range s.processes {
		p.paused = false
	}
	for len(s.activeProcesses()) < 2 {
		s.start("c")
	}
}

// heal clears the faults of pods, and usually repairs the inputs.
func (s *schedule) heal() {
	for _, a := range s.proxies() {
		s.must(s.reconnect(a.name))
		a.mu.Lock()
		a.rejects = 0
		a.CrashInCanary = ""
		a.mu.Unlock()
	}
	s.must(s.hangChecks("0"))
	if len(s.proxies()) == 0 {
		s.addPod()
	}
	if s.inputs.state != inputsGood && s.livenessRNG.IntN(3) > 0 {
		s.setInputs(inputs{version: s.livenessRNG.IntN(s.profile.versions), state: inputsGood})
	}
}

// convergenceProblem returns why the system has not converged, or "". In a converged system, a
// process leads, and it has deployed the newest valid inputs unless it may be blocked.
func (s *schedule) convergenceProblem() string {
	if s.leases.election.Holder == "" {
		return "no process leads"
	}
	problem := s.deploymentProblem()
	if problem != "" && s.mayBeBlocked() {
		if !s.reportsBlocked() {
			return "the leader does not report that it is blocked, but " + problem
		}
		// Do not check the claim: an idle leader notices that its claim is gone only when it next
		// has work to do.
		return s.unservedWhileBlocked()
	}
	return problem
}

// deploymentProblem returns why the newest valid inputs are not deployed and retained, or "".
func (s *schedule) deploymentProblem() string {
	intent := s.leases.intent()
	if intent.Holder != s.leases.election.Holder {
		return fmt.Sprintf("%s leads, but %s holds the claim", s.leases.election.Holder, intent.Holder)
	}
	if problem := s.podNotRunning(intent.PlanID); problem != "" {
		return problem
	}
	if problem := s.staleInput(intent.PlanID); problem != "" {
		return problem
	}
	if !s.reportsSource(fleetstatus.SourceFreshRender, fleetstatus.SourceProvenInputs) {
		return fmt.Sprintf("the leader does not report a usable output: %+v", s.leases.report.Rendering)
	}
	if !s.stored.isStored() {
		return fmt.Sprintf("the proven inputs are not stored: %+v", intent.Inputs)
	}
	if newest := s.pointers.newest(); newest.Checksum != intent.Checksum {
		return fmt.Sprintf("the newest checkpoint is %s, but the intent is %s", newest.Checksum, intent.Checksum)
	}
	if !s.pointers.newestIsIntact() {
		return "the newest checkpoint is damaged"
	}
	// Nothing would prevent a recovery, so the leader's rehearsal (a dry run of recovery) must
	// report True.
	if r := s.leases.report.Rehearsal; (r == nil || r.Answer != fencing.RehearsalTrue) && !s.strictAndDamaged() {
		return fmt.Sprintf("the last rehearsal result is %+v, want True", r)
	}
	return ""
}

// podNotRunning describes a pod that does not run the plan, or returns "".
func (s *schedule) podNotRunning(plan string) string {
	for _, a := range s.proxies() {
		if runs := a.runningPlan(); runs == "" || runs != plan {
			return fmt.Sprintf("pod %s runs plan %q, the intent is %q", a.name, runs, plan)
		}
	}
	return ""
}

// podsWithPlan counts the pods that have applied the plan, even if their reload is pending.
func (s *schedule) podsWithPlan(plan string) int {
	n := 0
	for _, a := range s.proxies() {
		a.mu.Lock()
		if a.state.AppliedPlanID == plan {
			n++
		}
		a.mu.Unlock()
	}
	return n
}

// recoveryProblem returns why a recovery that should succeed is not complete, or "".
func (s *schedule) recoveryProblem() string {
	intent := s.leases.intent()
	if problem := s.podNotRunning(intent.PlanID); problem != "" {
		return problem
	}
	if intent.Active == nil {
		return "the retained-state Lease does not record an active recovery"
	}
	return ""
}

// unservedWhileBlocked describes a bootstrap pod that was not recovered although it must be or no Event explains
// why, or returns "".
func (s *schedule) unservedWhileBlocked() string {
	// A restore can lose an Event, and strict mode does not repeat it within a term.
	// Pods report an intended output that they cannot load in the template's conditions.
	reported := s.strict && s.restored || s.isUnloadable(s.leases.intent().PlanID)
	var reasons []string
	for _, event := range s.server.Objects("events") {
		reason, _ := event["reason"].(string)
		reasons = append(reasons, reason)
		if strings.HasPrefix(reason, "RetainedConfig") {
			reported = true
		}
	}
	for _, a := range s.proxies() {
		a.mu.Lock()
		phase := a.state.Phase
		a.mu.Unlock()
		if phase == api.PhaseBootstrap && s.mustRecover() {
			return fmt.Sprintf("rendering is blocked, and pod %s was not recovered although the intent can be restored", a.name)
		}
		if phase == api.PhaseBootstrap && !reported {
			return fmt.Sprintf("rendering is blocked, pod %s was not recovered, and no Event explains why; events: %s", a.name, strings.Join(reasons, ", "))
		}
	}
	return ""
}
