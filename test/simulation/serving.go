package simulation

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/holdfast-project/holdfast/test/framework/fakeapi"
)

// servingChecker compares each output that a pod loads with the pod's previous one. No input
// may go back to an older revision (invariant 8). It stops checking once the store is restored from
// a backup, because that reverts the inputs.
type servingChecker struct {
	noopChecker
	w    *world
	pods map[string]served
	// frozen, if set, is the only plan that may be recorded, apart from those that no pod can load. A
	// change that leads to such a plan may still have been waiting.
	frozen string
}

// served is what a pod has loaded.
type served struct {
	*output
	// templateIndex is the earliest position in world.templates that the template can have.
	templateIndex int
}

func (c *servingChecker) onChange(change fakeapi.Change) {
	if plan := c.w.leases.intent().PlanID; change.Name == retainedName && c.frozen != "" && plan != c.frozen && !c.w.isUnloadable(plan) {
		c.w.violate(invariantRestart, "only the leader changed, but %s recorded %v in place of %v", change.Client, c.w.output(plan), c.w.output(c.frozen))
	}
}

func (c *servingChecker) onLoad(l load) {
	if c.w.restored || l.canary { // A canary pod may go back to the last known good template.
		return
	}
	before := c.pods[l.pod]
	next := served{output: c.w.output(l.plan)}
	distance := slices.Index(c.w.templates[before.templateIndex:], next.template)
	next.templateIndex = before.templateIndex + max(distance, 0)
	c.pods[l.pod] = next
	if before.output == nil {
		return
	}
	if distance < 0 {
		c.w.violate(invariantRestart, "%s took pod %s from template %v back to %v", l.process, l.pod, before.template, next.template)
	}
	if next.endpoint > 0 && next.endpoint < before.endpoint {
		c.w.violate(invariantRestart, "%s took pod %s from endpoint %d back to %d", l.process, l.pod, before.endpoint, next.endpoint)
	}
	for _, key := range slices.Sorted(maps.Keys(before.tenants)) {
		if now, kept := next.tenants[key]; kept && now.serial < before.tenants[key].serial {
			c.w.violate(invariantRestart, "%s took tenant %s on pod %s from revision %v back to %v", l.process, key, l.pod, before.tenants[key], now)
		}
	}
}

// staleInput describes an input that is outdated in the plan, or returns "" if there is none. An
// input may be left out or held back only if its newest revision is invalid in combination with the
// other inputs.
func (s *schedule) staleInput(plan string) string {
	o := s.output(plan)
	switch {
	case o == nil:
		return fmt.Sprintf("plan %q was never deployed", plan)
	case !s.isValid(o.template, o.tenants):
		return fmt.Sprintf("the served output %v is no longer valid", o)
	case o.template != s.inputs && s.isValid(s.inputs, o.tenants) && s.rendersEndpoints(s.inputs) && !s.newestIsRejected() && !s.removesTooMuch(o):
		return fmt.Sprintf("the valid template %v is not used in %v", s.inputs, o)
	}
	for _, key := range tenantKeys {
		was, isUsed := o.tenants[key]
		if isUsed && !slices.Contains(s.objects.sinceCreation(key), was) {
			return fmt.Sprintf("the deleted tenant %s is in %v", key, o)
		}
		updated := maps.Clone(o.tenants)
		updated[key] = s.objects.current(key)
		if s.objects.exists(key) && updated[key] != was && s.isValid(o.template, updated) {
			return fmt.Sprintf("the valid tenant %s %v is not in %v", key, updated[key], o)
		}
	}
	return cmp.Or(s.staleEndpoints(o), s.staleCertificate(o))
}

// removesTooMuch reports whether the newest template must be refused in place of that of the output.
// The fleet is so small that the percentage allows no more than the single removal that is always
// allowed.
func (s *schedule) removesTooMuch(o *output) bool {
	removed := 0
	for key, r := range o.tenants {
		if o.routes[key] && s.inputs.ignores(r.route) {
			removed++
		}
	}
	losesNames := s.inputs.state == inputsWrongClass && len(o.certificates) > 0
	return !s.strict && (removed > 1 || losesNames)
}

// ignoresTooMany is like removesTooMuch for tenants that may not be served yet. They count too, because
// both templates are rendered with the same objects.
func (s *schedule) ignoresTooMany(tenants map[string]revision) bool {
	ignored := 0
	for _, r := range tenants {
		if s.inputs.ignores(r.route) {
			ignored++
		}
	}
	return !s.strict && ignored > 1
}

// isChargedWithLosses reports whether the leader may not know the last known good template, and may
// therefore refuse the newest one for routes that their owners have removed.
func (s *schedule) isChargedWithLosses() bool {
	if s.strict || !s.stored.isLost() && s.leases.intent().Inputs.Template != "" {
		return false
	}
	// A checkpoint can outlive the pods that ran its output.
	for _, o := range s.losses.pods {
		removed := 0
		for key := range o.tenants {
			route := s.objects.current(key).route
			if o.routes[key] && (route == deleted || route == routeDormant || s.inputs.ignores(route)) {
				removed++
			}
		}
		revoked := len(o.certificates) > 0 && slices.ContainsFunc(s.objects[secretKey], isDeletion)
		if removed > 1 || revoked || s.removesTooMuch(o.output) {
			return true
		}
	}
	return false
}

// mayBeBlocked reports whether the inputs are in a state in which the leader may have no usable
// output. In every other state it must deploy.
func (s *schedule) mayBeBlocked() bool {
	intent := s.leases.intent()
	routes := s.objects.routes()
	switch {
	case s.newestIsRejected(): // A template whose canary failed counts as invalid.
	case !s.rendersEndpoints(s.inputs):
	case s.output(intent.PlanID) != nil && s.removesTooMuch(s.output(intent.PlanID)):
	case s.ignoresTooMany(routes):
	case s.inputs.state != inputsGood && s.isChargedWithLosses():
	case s.isValid(s.inputs, routes):
		return false
	case s.isValid(s.inputs, nil) && !intent.HasPlan() && s.counter.Loads == 0:
		return false // A first installation has no routes to lose.
	}
	if s.stored.isLost() {
		return true
	}
	// A rejected first output of a term stays the intent. A new template is blamed for it if the leader cannot try the
	// previous one (see docs/reference/limits.md). Otherwise the gate may protect what the leader would have to leave out.
	noFallback := s.strict || s.stored.lostInTerm
	templateAtFault := noFallback && (s.counter.Loads > 0 || len(s.templates) > 1)
	protected := s.counter.Loads > 0 && s.stored.lostInTerm
	if s.isUnloadable(intent.PlanID) && (templateAtFault || protected) {
		return true
	}
	// Only a receipt makes a template last known good, so an invalid one has no fallback if the pods have loaded nothing.
	if s.isUnloadable(intent.PlanID) && s.counter.Loads == 0 && !s.isValid(s.inputs, nil) {
		return true
	}
	// If the intended template is unloadable, no term that recorded it had one to go back to.
	if o := s.output(intent.PlanID); o == nil || s.strict && o.template != s.inputs || o.template.state == inputsUnloadable {
		return true
	}
	// Turning strict mode on makes a new revision of the template, which has no fallback either.
	if s.strict && s.stored.secretOf(intent.Inputs.Template).defaultMode {
		return true
	}
	// A new leader has no earlier revision of an EndpointSlice that the template cannot render, and must not omit it.
	if !s.rendersEndpoints(s.output(intent.PlanID).template) && s.stored.warmClaim != intent.Claim {
		return true
	}
	return slices.ContainsFunc(tenantKeys, s.brokeWithoutChange)
}

// brokeWithoutChange reports whether a tenant's revision, which may have been accepted, became
// invalid although the tenant did not change. The cause is an HAProxy upgrade or a deleted
// dependency. The leader must not quarantine the tenant in that case.
func (s *schedule) brokeWithoutChange(key string) bool {
	brokenBy := func(dependency string, r revision) bool {
		return !s.objects.exists(dependency) && r.serial < s.objects.current(dependency).serial
	}
	return slices.ContainsFunc(s.objects.sinceCreation(key), func(r revision) bool {
		switch r.route {
		case routeLegacy:
			return r.serial < s.upgraded
		case routeShared:
			return brokenBy(sharedKey, r)
		case routeLocal:
			// A leader does not know about the deletions before its term.
			return brokenBy(settingsKey(key), r) && s.deletedUnder[settingsKey(key)] != s.leases.intent().Claim
		}
		return false
	})
}
