package simulation

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/holdfast-project/holdfast/test/framework/fakeapi"
)

// lossChecker checks invariant 9. Whenever a pod loads an output, every route, TLS name and last
// server that the pod loses must have an explanation. The checker reasons from the history of the
// simulated inputs and shares no code with the controller's gate. It stops checking once the store
// is restored from a backup, because that reverts the inputs.
type lossChecker struct {
	noopChecker
	w *world
	// pods holds the last output of each pod that was not a canary.
	pods map[string]loaded
	// claim is the claim of the newest term.
	claim string
}

// loaded is an output with the position in leaseHistory.intents at which it was recorded.
type loaded struct {
	*output
	recorded int
}

func newLossChecker(w *world) *lossChecker { return &lossChecker{w: w, pods: map[string]loaded{}} }

// onChange notes whether a new term can read the certificates of its predecessor from a checkpoint.
func (c *lossChecker) onChange(change fakeapi.Change) {
	intents := c.w.leases.intents
	if change.Name != retainedName || len(intents) == 0 {
		return
	}
	newest := &intents[len(intents)-1]
	if newest.intent.Claim != c.claim {
		c.claim = newest.intent.Claim
		newest.withoutCheckpoint = !c.w.isRecoverable(newest.intent)
	}
}

func (c *lossChecker) onLoad(l load) {
	before := c.pods[l.pod]
	next := c.w.output(l.plan)
	if !l.canary {
		c.pods[l.pod] = loaded{next, c.recordedAt(l)}
	}
	if before.output == nil || c.w.restored {
		return
	}
	since := c.w.leases.intents[before.recorded:]
	var ignored []string
	for _, key := range slices.Sorted(maps.Keys(before.routes)) {
		was, isTenant := before.tenants[key]
		switch {
		case next.routes[key]:
		case isTenant && next.tenants[key] == was:
			ignored = append(ignored, key)
		case isTenant && l.canary && c.leaderChanged(since) && (c.w.objects.current(key) != was || c.wasInheritedUnproven(was, since)):
			// A new leader's search for an object that pods reject leaves out changed objects on one pod.
		case !isTenant || !c.mayLoseRoute(key, was, next.template, since):
			c.w.violate(invariantLosses, "%s removed route %s %v from pod %s with %v", l.process, key, was, l.pod, next)
		}
	}
	unprotected := l.canary && c.firstOutputIsUnproven(before.output)
	if len(ignored)-c.offsettingRoutes(before.output, next) > c.removalsAllowed(next.template, since) && !unprotected {
		c.w.violate(invariantLosses, "%s removed the routes %v from pod %s with template %v", l.process, ignored, l.pod, next.template)
	}
	if len(before.servers) > 0 && len(next.servers) == 0 && !c.mayLoseServers(next, since) {
		c.w.violate(invariantLosses, "%s removed the last server from pod %s, although the endpoints are %v", l.process, l.pod, c.w.addresses())
	}
	for _, name := range tlsNames {
		was, had := before.certificates[name]
		now, has := next.certificates[name]
		if had && !was.expired && (!has || now.expired || now.serial < was.serial) && !c.mayLoseCertificate(was, next.template, since) {
			c.w.violate(invariantLosses, "%s removed the valid certificate of %s from pod %s after the renewals %v", l.process, name, l.pod, c.w.objects.after(secretKey, was.serial))
		}
	}
}

// firstOutputIsUnproven reports whether the pod runs the fleet's first output, and no leader has recorded a receipt
// yet. The gate compares with proven outputs, so a canary that was decided before the receipt may lose anything.
func (c *lossChecker) firstOutputIsUnproven(loaded *output) bool {
	intents := c.w.leases.intents
	first := slices.IndexFunc(intents, func(r recordedIntent) bool { return r.intent.HasPlan() })
	return first >= 0 && c.w.output(intents[first].intent.PlanID) == loaded &&
		!slices.ContainsFunc(intents, func(r recordedIntent) bool { return len(r.intent.Inputs.ResourceVersions) > 0 })
}

// recordedAt returns the position at which the loaded output was recorded. Recovery loads the output
// of an earlier term.
func (c *lossChecker) recordedAt(l load) int {
	return max(0, slices.IndexFunc(c.w.leases.intents, func(r recordedIntent) bool {
		return r.intent.PlanID == l.plan && (l.token.RenderSeq == 0 || r.intent.Claim == l.term)
	}))
}

// templatesOf returns the templates of the recorded outputs. An output that was neither checked nor
// applied has the template of another one.
func (c *lossChecker) templatesOf(intents []recordedIntent) (templates []inputs) {
	for _, r := range intents {
		if o := c.w.output(r.intent.PlanID); o != nil {
			templates = append(templates, o.template)
		}
	}
	return slices.Compact(templates)
}

func isDeletion(r revision) bool { return r.route == deleted }

// mayLoseRoute reports whether a route may be lost that was served in the given revision. since is
// the history of the intent from the output that served it.
func (c *lossChecker) mayLoseRoute(key string, was revision, template inputs, since []recordedIntent) bool {
	later := c.w.objects.after(key, was.serial)
	for _, r := range append(later, was) {
		switch {
		case isDeletion(r), r.route == routeDormant:
			return true // Its owner removed it.
		case r.route == routeLocal && slices.ContainsFunc(c.w.objects[settingsKey(key)], isDeletion):
			return true // A deletion in its own namespace broke it.
		case slices.ContainsFunc(append(c.templatesOf(since), template), func(t inputs) bool { return t.ignores(r.route) }):
			return true // An accepted template does not select this revision.
		case (r != was || c.wasInheritedUnproven(was, since)) && c.failedForSuccessor(r, since):
			return true
		}
	}
	return c.useOverride(since, func(o *override) bool {
		templates := append(c.templatesOf(since), o.template)
		return slices.ContainsFunc(append(later, was), func(r revision) bool {
			return r.serial <= o.serial && slices.ContainsFunc(templates, func(t inputs) bool { return c.canFail(t, r.route) })
		})
	})
}

// useOverride reports whether an override covers the loss of something that the first output of since
// served. It does not if it had been used before that output was recorded.
func (c *lossChecker) useOverride(since []recordedIntent, covers func(*override) bool) bool {
	now := len(c.w.leases.intents)
	for _, o := range c.w.overrides {
		if (o.spentAt == 0 || o.spentAt > now-len(since)) && covers(o) {
			o.spentAt = cmp.Or(o.spentAt, now)
			return true
		}
	}
	return false
}

// failedForSuccessor reports whether a term that never saw the served revision of an object can have
// found this later one invalid. Only templates that an earlier term recorded count.
func (c *lossChecker) failedForSuccessor(r revision, since []recordedIntent) bool {
	all := c.w.leases.intents
	firstOfTerm := slices.IndexFunc(all, func(r recordedIntent) bool { return r.intent.Claim == c.claim })
	templates := c.templatesOf(all[:max(firstOfTerm, 0)])
	return c.leaderChanged(since) && (c.w.hasTimedOut(r) || slices.ContainsFunc(templates, func(t inputs) bool { return c.canFail(t, r.route) }))
}

// wasInheritedUnproven reports whether a term began before the intent's resourceVersions covered a
// revision. They follow a pod's receipt within seconds. Until then, a successor takes it for a change.
func (c *lossChecker) wasInheritedUnproven(r revision, since []recordedIntent) bool {
	for i := 1; i < len(since); i++ {
		intent := since[i].intent
		if intent.Claim != since[i-1].intent.Claim && intent.Inputs.ResourceVersions != nil && !c.w.isProven(r, intent) {
			return true
		}
	}
	return false
}

// leaderChanged reports whether another term has begun since the first intent.
func (c *lossChecker) leaderChanged(since []recordedIntent) bool {
	return since[0].intent.Claim != c.claim
}

// canFail reports whether a route can have been invalid with a template at some time in this run.
func (c *lossChecker) canFail(template inputs, route string) bool {
	switch route {
	case routeBad, routeLeft, routeRight, routeUnloadable, routeSlow:
		return true
	case routeShared:
		return len(c.w.objects[sharedKey]) > 1 || template.breaks(route)
	case routeLegacy:
		return c.w.upgraded > 0 || template.breaks(route)
	}
	return template.breaks(route)
}

// removalsAllowed returns how many unchanged tenants may lose their routes because the template no
// longer selects them. The fleet is so small that each new template may remove only one.
func (c *lossChecker) removalsAllowed(template inputs, since []recordedIntent) int {
	templates := slices.Compact(append(c.templatesOf(since), template))
	allowed := 0
	for _, t := range templates[1:] {
		switch {
		case !t.ignores(routeV2):
		case c.isUnlimited(t):
			return len(tenantKeys)
		default:
			allowed++
		}
	}
	return allowed
}

// offsettingRoutes returns how many new routes count against those that a new template removes. A leader that has
// lost the previous template can only compare the number of routes with the number that is served.
func (c *lossChecker) offsettingRoutes(before, next *output) (added int) {
	if !c.w.stored.lostInTerm || next.template == before.template {
		return 0
	}
	for key := range next.routes {
		if !before.routes[key] {
			added++
		}
	}
	return added
}

// isUnlimited reports whether a template may remove everything, because of strict mode or an override.
func (c *lossChecker) isUnlimited(t inputs) bool {
	return slices.ContainsFunc(c.w.overrides, func(o *override) bool { return o.template == t }) || slices.Contains(c.w.strictTemplates, t)
}

// mayLoseServers reports whether the backend may have no servers. The operator must have overridden a refusal that
// named the backend.
func (c *lossChecker) mayLoseServers(next *output, since []recordedIntent) bool {
	templates := append(c.templatesOf(since), next.template)
	return c.useOverride(since, func(o *override) bool {
		return slices.Contains(templates, o.template) && strings.Contains(o.refusal, "backend app")
	})
}

// mayLoseCertificate reports whether a TLS name may lose a valid certificate, or go back to an older one.
func (c *lossChecker) mayLoseCertificate(was certificate, template inputs, since []recordedIntent) bool {
	later := c.w.objects.after(secretKey, was.serial)
	switch {
	case slices.ContainsFunc(later, isDeletion):
		return true
	case slices.ContainsFunc(append(c.templatesOf(since), template), func(t inputs) bool { return t.state == inputsWrongClass && c.isUnlimited(t) }):
		return true
	}
	// The Secret has changed, and a new leader had no copy of the certificate.
	return len(later) > 0 && slices.ContainsFunc(since[1:], func(r recordedIntent) bool { return r.withoutCheckpoint })
}
