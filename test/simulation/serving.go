package simulation

import (
	"fmt"
	"maps"
	"slices"

	"github.com/holdfast-project/holdfast/test/framework/fakeapi"
)

// servingChecker compares each output that a pod loads with the pod's previous one. No input
// may go back to an older revision (invariant 8), and a route may disappear only for the
// reasons that invariant 9 lists. It stops checking once the store is restored from a backup,
// because that reverts the inputs.
type servingChecker struct {
	noopChecker
	w    *world
	pods map[string]served
	// accepted maps the template of each recorded output to the first term that recorded it.
	accepted map[inputs]string
	// frozen, if set, is the only plan that may be recorded or loaded.
	frozen string
}

// served is what a pod has loaded.
type served struct {
	*output
	term string
	// templateIndex is the earliest position in world.templates that the template can have.
	templateIndex int
}

func (c *servingChecker) onChange(change fakeapi.Change) {
	if change.Name != retainedName {
		return
	}
	plan := c.w.leases.intent().PlanID
	if o := c.w.output(plan); o != nil && c.accepted[o.template] == "" {
		c.accepted[o.template] = c.w.leases.intent().Claim
	}
	if c.frozen != "" && plan != c.frozen {
		c.w.violate(invariantRestart, "only the leader changed, but %s recorded %v in place of %v", change.Client, c.w.output(plan), c.w.output(c.frozen))
	}
}

func (c *servingChecker) onLoad(l load) {
	before, next := c.pods[l.pod], served{output: c.w.output(l.plan), term: l.term}
	if c.w.restored || l.canary { // A canary pod may go back to the last known good template.
		return
	}
	if l.token.RenderSeq == 0 {
		next.term = "" // Recovery loads the output of an earlier term.
	} else if c.accepted[next.template] == "" {
		// An output that needed no check of its own was still unknown when it was recorded.
		c.accepted[next.template] = l.term
	}
	distance := slices.Index(c.w.templates[before.templateIndex:], next.template)
	next.templateIndex = before.templateIndex + max(distance, 0)
	c.pods[l.pod] = next
	if before.output == nil {
		return
	}
	if distance < 0 {
		c.w.violate(invariantRestart, "%s took pod %s from template %v back to %v", l.process, l.pod, before.template, next.template)
	}
	if next.endpoint < before.endpoint {
		c.w.violate(invariantRestart, "%s took pod %s from endpoint %d back to %d", l.process, l.pod, before.endpoint, next.endpoint)
	}
	for _, key := range slices.Sorted(maps.Keys(before.routes)) {
		was := before.routes[key]
		if now, kept := next.routes[key]; kept && now.serial < was.serial {
			c.w.violate(invariantRestart, "%s took route %s on pod %s from revision %v back to %v", l.process, key, l.pod, was, now)
		} else if !kept && !c.mayRemove(key, was, before.term, l.term) {
			c.w.violate(invariantRoutes, "%s removed route %s %v from pod %s with template %v", l.process, key, was, l.pod, next.template)
		}
	}
}

// mayRemove reports whether a route that was served in this revision may be omitted.
// servedBy and omittedBy are terms.
func (c *servingChecker) mayRemove(key string, was revision, servedBy, omittedBy string) bool {
	w, later := c.w, c.w.objects.after(key, was.serial)
	isDeletion := func(r revision) bool { return r.route == deleted }
	if slices.ContainsFunc(later, isDeletion) {
		return true
	}
	for _, r := range append(later, was) {
		// A deletion in the route's own namespace broke it.
		if r.route == routeLocal && slices.ContainsFunc(w.objects[settingsKey(key)], isDeletion) {
			return true
		}
		// The operator's override allowed the removal.
		if slices.ContainsFunc(w.overridden, func(t inputs) bool { return c.canFail(t, r.route) }) {
			return true
		}
		// The route itself became invalid, and the new leader never saw the served revision. Only
		// templates that an earlier leader accepted count.
		for template, term := range c.accepted {
			if r != was && servedBy != omittedBy && term != omittedBy && c.canFail(template, r.route) {
				return true
			}
		}
	}
	return false
}

// canFail reports whether a route can have been invalid with a template at some time in this run.
func (c *servingChecker) canFail(template inputs, route string) bool {
	switch {
	case template.breaks(route):
		return true
	case route == routeShared:
		return len(c.w.objects[sharedKey]) > 1
	case route == routeLegacy:
		return c.w.upgraded > 0
	}
	return route == routeBad || route == routeLeft || route == routeRight
}

// staleInput describes an input that is outdated in the plan, or returns "" if there is none. An
// input may be left out or held back only if its newest revision is invalid in combination with the
// other inputs.
func (s *schedule) staleInput(plan string) string {
	o := s.output(plan)
	switch {
	case o == nil:
		return fmt.Sprintf("plan %q was never deployed", plan)
	case !s.isValid(o.template, o.routes):
		return fmt.Sprintf("the served output %v is no longer valid", o)
	case o.template != s.inputs && s.isValid(s.inputs, o.routes) && !s.newestIsRejected():
		return fmt.Sprintf("the valid template %v is not used in %v", s.inputs, o)
	case o.endpoint != s.endpoint:
		return fmt.Sprintf("endpoint %d is not in %v", s.endpoint, o)
	}
	for _, key := range tenantKeys {
		was, isServed := o.routes[key]
		if isServed && !slices.Contains(s.objects.sinceCreation(key), was) {
			return fmt.Sprintf("the deleted route %s is in %v", key, o)
		}
		updated := maps.Clone(o.routes)
		if updated[key] = s.objects.current(key); s.objects.exists(key) && updated[key] != was && s.isValid(o.template, updated) {
			return fmt.Sprintf("the valid route %s %v is not in %v", key, updated[key], o)
		}
	}
	return ""
}

// mayBeBlocked reports whether the inputs are in a state in which the leader may have no usable
// output. In every other state it must deploy.
func (s *schedule) mayBeBlocked() bool {
	intent, routes := s.leases.intent(), s.objects.routes()
	switch {
	case s.newestIsRejected(): // A template whose canary failed counts as invalid.
	case s.isValid(s.inputs, routes):
		return false
	case s.isValid(s.inputs, nil) && s.overriding:
		return false
	case s.isValid(s.inputs, nil) && !intent.HasPlan() && s.counter.Loads == 0:
		return false // A first installation has no routes to lose.
	}
	if s.stored.isLost() {
		return true
	}
	if o := s.output(intent.PlanID); o == nil || s.strict && o.template != s.inputs {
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
