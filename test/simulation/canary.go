package simulation

import (
	"slices"
	"strings"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/test/framework/fakeagent"
	"github.com/holdfast-project/holdfast/test/framework/fakeapi"
)

// probeName is the name of the template's only probe. It fails for inputsHarmful and harmfulRelease.
const probeName = "ready"

// The steps of a canary at which an agent can crash.
const (
	crashBeforeLoad   = string(fakeagent.BeforeLoad)
	crashBeforeCommit = string(fakeagent.BeforeCommit)
	crashAfterCommit  = string(fakeagent.AfterCommit)
)

var agentCrashSteps = []string{crashBeforeLoad, crashBeforeCommit, crashAfterCommit}

// maxCanaryDeliveries is more than the number of requests and events from a change of the template
// to the intent write that ends its canary.
const maxCanaryDeliveries = 50

func (w *world) isHarmful(plan string) bool {
	o := w.output(plan)
	return o != nil && (o.template.state == inputsHarmful || o.release == harmfulRelease)
}

// crashAgentsInCanary makes every agent crash at the given step of its next canary.
func (s *schedule) crashAgentsInCanary(step string) error {
	for _, name := range s.podNames() {
		s.must(s.modifyAgent(name, func(a *agent) { a.CrashInCanary = fakeagent.CanaryStep(step) }))
	}
	return nil
}

// canaryChecker checks invariant 12.
type canaryChecker struct {
	noopChecker
	w      *world
	intent fencing.Intent
	// template is that of the intended output, or zero if it is unknown. An output that was neither
	// checked nor applied has the template of its predecessor, or that of the canary that it ends.
	template inputs
	// passed holds, by process, the templates whose canary a pod has committed.
	passed map[string][]inputs
	// proven is the template of the last output that a pod has loaded outside a canary.
	proven inputs
	// attempted maps each pod to the last process that sent it an output other than a canary.
	attempted map[string]string
}

func (c *canaryChecker) onChange(change fakeapi.Change) {
	if change.Name != retainedName {
		return
	}
	before := c.intent
	next := c.w.leases.intent()
	previous := c.template
	recorded := c.w.output(next.PlanID)
	c.intent = next
	if recorded != nil {
		c.template = recorded.template
	} else if !next.HasPlan() {
		c.template = inputs{}
	}
	p := c.w.process(change.Client)
	if p == nil || before.Claim == "" {
		return
	}
	if next.Claim != before.Claim {
		if next.PlanID == before.PlanID && !next.Canary.Equal(before.Canary) {
			c.w.violate(invariantCanary, "%s claimed the retained-state Lease without preserving the canary", p.name)
		}
		return
	}
	if isRollback(before, next) {
		return // pinChecker requires a pin for it.
	}
	passed := c.passed[p.name]
	if recorded == nil && len(passed) > 0 && before.Canary != nil && before.Canary.Template == next.Inputs.Template {
		c.template = passed[len(passed)-1]
	}
	if next.PlanID == before.PlanID || recorded == nil || previous == recorded.template || c.w.restored {
		return
	}
	// The simulation does not know the template of an output that was neither checked nor applied. The template is
	// unchanged if both intents reference the same stored one.
	if before.Inputs.Template != "" && before.Inputs.Template == next.Inputs.Template {
		return
	}
	// Returning from an output that no pod can load to the template that the pods run needs no canary.
	if c.w.isUnloadable(before.PlanID) && recorded.template == c.proven {
		return
	}
	if !slices.Contains(passed, recorded.template) && !p.sawStrictMode && !p.sawNothingServed {
		c.w.violate(invariantCanary, "%s recorded %v, whose template has not passed a canary", p.name, recorded)
	}
}

func (c *canaryChecker) onRestore() { c.intent = c.w.leases.intent() }

func (c *canaryChecker) onApply(process, pod string, m *api.Manifest) {
	if m.Canary == nil {
		c.attempted[pod] = process
		return
	}
	if !slices.ContainsFunc(c.w.leases.intents, func(r recordedIntent) bool {
		record := r.intent.Canary
		return r.held && c.w.process(process).owns(r.intent.Holder) &&
			record != nil && !record.IsRejected() && record.PlanID == m.PlanID && record.PodName == pod
	}) {
		c.w.violate(invariantCanary, "%s sent canary %s to pod %s without recording it", process, m.PlanID, pod)
	}
	if m.ExpectedPrevPlanID == "" && c.attempted[pod] == "" {
		c.w.violate(invariantCanary, "%s sent a canary to the bootstrap pod %s, where no probe can count", process, pod)
	}
}

func (c *canaryChecker) onLoad(l load) {
	if l.canary {
		c.passed[l.process] = append(c.passed[l.process], c.w.output(l.plan).template)
	} else {
		c.proven = c.w.output(l.plan).template
	}
}

// noteNothingServed records whether the running processes may see that no Ready pod has a
// configuration. They may then deploy a template without a canary.
func (w *world) noteNothingServed() {
	w.fleetMu.Lock()
	defer w.fleetMu.Unlock()
	if !slices.ContainsFunc(w.proxies(), func(a *agent) bool { return a.state.Phase == api.PhaseConfigured && a.notReady.IsZero() }) {
		for _, p := range w.processes {
			p.sawNothingServed = true
		}
	}
}

// ranCanary reports whether the pod runs an output that it received as a canary.
func (a *agent) ranCanary() bool { return a.CanaryPlan != "" && a.CanaryPlan == a.state.AppliedPlanID }

// newestIsRejected reports whether the intent rejects the current template.
func (s *schedule) newestIsRejected() bool { return s.isRejected(s.inputs) }

// isRejected reports whether the intent rejects a template for the current release.
func (s *schedule) isRejected(template inputs) bool {
	for record := s.leases.intent().Canary; record != nil; record = record.Displaced {
		if !record.IsRejected() {
			continue
		}
		tested := s.output(record.PlanID)
		if tested.template == template && (tested.release == s.release || record.Spec != "") {
			return true
		}
	}
	return false
}

// testCanary crashes the leader or the agent at a random step of a canary.
func (s *schedule) testCanary() bool {
	rng := s.livenessRNG
	state := []string{inputsGood, inputsHarmful}[rng.IntN(2)]
	if rng.IntN(4) == 0 {
		return s.runCanary(state, func() { s.must(s.crashAgentsInCanary(agentCrashSteps[rng.IntN(len(agentCrashSteps))])) })
	}
	return s.runCanary(state, func() { s.crashLeaderAfter(rng.IntN(maxCanaryDeliveries)) })
}

func (s *schedule) crashLeaderAfter(deliveries int) {
	s.settleUntil(func() bool { deliveries--; return deliveries < 0 })
	s.restartControllers(func() { s.addPod() })
}

// runCanary changes the template of a healthy fleet to the given state, and calls disturb. A harmful
// template must end up rejected, and stay rejected under the next leader.
func (s *schedule) runCanary(state string, disturb func()) bool {
	if !s.repair() || s.strict {
		return len(s.currentViolations()) == 0
	}
	s.note("canary")
	s.editTemplate(state)
	disturb()
	if !s.rest() {
		return false
	}
	s.must(s.crashAgentsInCanary(""))
	if state != inputsHarmful {
		return true
	}
	if !s.newestIsRejected() {
		s.violate(invariantCanary, "the harmful template was not rejected; the intent is %v", s.output(s.leases.intent().PlanID))
		return false
	}
	canaries := s.counter.Canaries
	if s.profile.tenants {
		s.must(s.changeEndpoint(""))
	}
	if s.rest() && s.testRestart() && s.counter.Canaries != canaries {
		s.violate(invariantCanary, "the canary of a rejected template was repeated")
	}
	return len(s.currentViolations()) == 0 && s.repair()
}

// isCanary reports whether the item is the apply of a canary.
func (i *item) isCanary() bool {
	return i.class == classAgent && strings.HasPrefix(i.target, "canary ")
}
