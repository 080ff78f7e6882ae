package simulation

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/holdfast-project/holdfast/test/framework/fakeapi"
)

// lossChecker compares each output that a pod loads with the pod's previous one. No input may go back to an older
// revision (invariant 8), and every route, TLS name and last server that is lost needs an explanation (invariant 9). The
// checker reasons from the history of the simulated inputs, and shares no code with the removal check. It stops once the store is
// restored from a backup, because that reverts the inputs.
type lossChecker struct {
	noopChecker
	w *world
	// pods holds the last output of each pod that was not a canary.
	pods map[string]loaded
	// frozen, if set, is the only plan that may be recorded.
	frozen string
	// revoked is the serial number of a deletion of the Secret that the leader has reported.
	revoked int
}

// loaded is an output with the earliest position that it can have in leaseHistory.intents, and that of its template in
// world.templates.
type loaded struct {
	*output
	recorded, templateIndex int
}

func (c *lossChecker) onChange(change fakeapi.Change) {
	if plan := c.w.leases.intent().PlanID; change.Name == retainedName && c.frozen != "" && plan != c.frozen {
		c.w.violate(invariantRestart, "only the leader changed, but %s recorded %v in place of %v", change.Client, c.w.output(plan), c.w.output(c.frozen))
	}
}

func (c *lossChecker) onLoad(l load) {
	before := c.pods[l.pod]
	invariant, problem := c.compare(before, l)
	// After a rollback, the pod may continue from the pinned output, even if it has skipped that.
	for at, r := range c.w.leases.intents {
		if r.rollback && at > before.recorded && problem != "" {
			before = loaded{output: c.w.output(r.intent.PlanID), recorded: at}
			invariant, problem = c.compare(before, l)
		}
	}
	if problem != "" {
		c.w.violate(invariant, "%s", problem)
	}
	if !l.canary {
		next := c.w.output(l.plan)
		distance := slices.Index(c.w.templates[before.templateIndex:], next.template)
		c.pods[l.pod] = loaded{next, c.recordedAt(l), before.templateIndex + max(distance, 0)}
	}
}

// compare returns the violation of a pod that goes from before to the loaded output, or empty strings.
func (c *lossChecker) compare(before loaded, l load) (invariant, problem string) {
	if before.output == nil || c.w.restored {
		return "", ""
	}
	next := c.w.output(l.plan)
	if !slices.Contains(c.w.templates[before.templateIndex:], next.template) || next.hasOlderObjectThan(before.output) {
		return invariantRestart, fmt.Sprintf("%s took pod %s from %v back to %v", l.process, l.pod, before.output, next)
	}
	for _, served := range next.certificates {
		if served.serial < c.revoked && next != before.output {
			return invariantInputs, fmt.Sprintf("%s deployed %v with the certificate of a deleted Secret", l.process, next)
		}
	}
	t := transition{w: c.w, before: before.output, next: next, intents: c.w.leases.intents[before.recorded:]}
	if lost := t.unexplainedLoss(); lost != "" {
		return invariantLosses, fmt.Sprintf("%s removed %s when it took pod %s from %v to %v", l.process, lost, l.pod, before.output, next)
	}
	return "", ""
}

// recordedAt returns the position at which the loaded output was recorded. Recovery loads the output of an earlier term.
func (c *lossChecker) recordedAt(l load) int {
	return max(0, slices.IndexFunc(c.w.leases.intents, func(r recordedIntent) bool {
		return r.intent.PlanID == l.plan && (l.token.RenderSeq == 0 || r.intent.Claim == l.term)
	}))
}

func (o *output) hasOlderObjectThan(other *output) bool {
	for key, r := range o.tenants {
		if r.serial < other.tenants[key].serial {
			return true
		}
	}
	return o.endpoint > 0 && o.endpoint < other.endpoint
}

// transition is a pod's change from one output to the next. The pod may have skipped some.
type transition struct {
	w            *world
	before, next *output
	// intents is the history of the intent since before was recorded.
	intents []recordedIntent
}

// unexplainedLoss names something that the pod must not have lost, or returns "".
func (t transition) unexplainedLoss() string {
	ignored := 0
	for _, key := range slices.Sorted(maps.Keys(t.before.routes)) {
		switch {
		case t.next.routes[key]:
		case t.next.tenants[key] == t.before.tenants[key]:
			ignored++
		case !t.mayLoseRoute(key):
			return "the route " + key
		}
	}
	// The removal check compares counts, so new routes offset those that a template ignores.
	if min(ignored, len(t.before.routes)-len(t.next.routes)) > t.removalsAllowed() {
		return "too many routes"
	}
	if len(t.before.servers) > 0 && len(t.next.servers) == 0 && !t.mayLoseServers() {
		return "the last server"
	}
	for name, was := range t.before.certificates {
		now, has := t.next.certificates[name]
		if !was.expired && (!has || now.expired || now.serial < was.serial) && !t.mayLoseCertificate(was) {
			return "the certificate of " + name
		}
	}
	return ""
}

// templates returns the templates of the transition in order, from that of before to that of next.
func (t transition) templates() (templates []inputs) {
	for _, r := range t.intents {
		if o := t.w.output(r.intent.PlanID); o != nil {
			templates = append(templates, o.template)
		}
	}
	return slices.Compact(append(templates, t.next.template))
}

func isDeletion(r revision) bool { return r.route == deleted }

func (t transition) mayLoseRoute(key string) bool {
	was := t.before.tenants[key]
	return slices.ContainsFunc(append(t.w.objects.after(key, was.serial), was), func(r revision) bool {
		switch {
		case isDeletion(r), r.route == routeDormant:
			return true // Its owner removed it.
		case slices.ContainsFunc(t.templates(), func(i inputs) bool { return i.ignores(r.route) }):
			return true
		case r.route == routeV1 && !slices.ContainsFunc(t.templates(), func(i inputs) bool { return i.breaks(r.route) }):
			return false // No error can have named it.
		case strings.HasPrefix(key, siteNamespace) && slices.ContainsFunc(t.w.objects[secretKey], isDeletion):
			return true // Its own namespace deleted a Secret.
		}
		return t.useOverride(func(o *override) bool { return r.serial <= o.serial })
	})
}

// useOverride reports whether an override covers a loss. It does not if it was spent when t.before was recorded.
func (t transition) useOverride(covers func(*override) bool) bool {
	now := len(t.w.leases.intents)
	for _, o := range t.w.overrides {
		if (o.spentAt == 0 || o.spentAt > now-len(t.intents)) && covers(o) {
			o.spentAt = cmp.Or(o.spentAt, now)
			return true
		}
	}
	return false
}

// removalsAllowed returns how many routes new templates may remove. The fleet is so small that each may remove one.
func (t transition) removalsAllowed() (allowed int) {
	for _, i := range t.templates()[1:] {
		switch {
		case !i.ignores(routeV2):
		case t.isUnlimited(i):
			return len(tenantKeys)
		default:
			allowed++
		}
	}
	return allowed
}

// isUnlimited reports whether a template may remove everything, because of strict mode or an override.
func (t transition) isUnlimited(i inputs) bool {
	return slices.ContainsFunc(t.w.overrides, func(o *override) bool { return o.template == i }) || slices.Contains(t.w.strictTemplates, i)
}

// mayLoseServers reports whether the EndpointSlice may be left out. The template must fail on it, and either the
// operator agrees, or a new leader has only the hash of the last known good revision.
func (t transition) mayLoseServers() bool {
	if !slices.ContainsFunc(t.templates(), func(i inputs) bool { return i.state == inputsLargeTypo }) {
		return false
	}
	return t.intents[0].intent.Claim != t.w.leases.intent().Claim || t.useOverride(func(*override) bool { return true })
}

// mayLoseCertificate reports whether a TLS name may lose a valid certificate, or go back to an older one.
func (t transition) mayLoseCertificate(was certificate) bool {
	later := t.w.objects.after(secretKey, was.serial)
	switch {
	case slices.ContainsFunc(later, isDeletion):
		return true
	case slices.ContainsFunc(t.templates(), func(i inputs) bool { return i.state == inputsWrongClass && t.isUnlimited(i) }):
		return true
	}
	// The Secret has changed, and a new leader had no copy of the certificate.
	return len(later) > 0 && slices.ContainsFunc(t.intents[1:], func(r recordedIntent) bool { return r.withoutCheckpoint })
}
