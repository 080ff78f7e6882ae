package queue

import (
	"slices"

	"k8s.io/apimachinery/pkg/util/sets"
)

// A new leader may have another built-in template than the one that rendered the base. It cannot render that base, so it
// has no output until one of two trial templates has passed `haproxy -c`, the removal check and a canary:
//
//  1. The newest template.
//  2. The upgraded base, which is the base's spec with this leader's built-in template.
//
// They differ only if the template was edited. For example, Friday's typo is still held when Monday's release arrives.
// The upgraded base then passes, and the typo stays held.
//
// The trial templates run as fallbacks. If the base's template is lost, the newest template is the only one.

// isUpgrading reports whether a trial template has yet to replace an outdated base. Strict mode needs no such rule, because it
// renders only the newest template.
func (m *Machine) isUpgrading() bool {
	isOutdated := m.base.Template == m.latest.Outdated
	if m.base.Template == "" {
		isOutdated = m.latest.OtherLibrary
	}
	return isOutdated && m.base.output == nil && m.latest.Policy.Mode.HoldsTemplate()
}

// upgradedBase returns the second trial template. It is meaningful only during an upgrade.
func (m *Machine) upgradedBase() *Source {
	if m.latest.Previous != nil {
		return m.latest.Previous
	}
	return &m.latest.Newest
}

// editsSpec reports whether a proposal has another spec than the base, and not only another built-in template. The upgraded base
// may leave out the same invalid objects as the base, so that one tenant's object cannot block an upgrade.
func (m *Machine) editsSpec(ev *evaluation) bool {
	isUpgradedBase := m.isUpgrading() && m.base.Template != "" && ev.template == m.upgradedBase().Template
	return ev.hasTemplate() && !isUpgradedBase
}

// otherTrialTemplate returns the hash of the trial template that is not the given one, or "" if there is none.
func (m *Machine) otherTrialTemplate(template string) string {
	switch {
	case !m.isUpgrading(), m.latest.Previous == nil:
		return ""
	case template == m.latest.Newest.Template:
		return m.latest.Previous.Template
	}
	return m.latest.Newest.Template
}

// withReplacements adds the waiting changes that may replace a deleted object. Deletions are in every proposal, so the
// route of a renamed Ingress would otherwise be missing during the canary.
func (m *Machine) withReplacements(keys []Key) []Key {
	given := sets.New(keys...)
	deleting := m.namespacesWithDeletions()
	return m.keysWhere(func(c *change) bool {
		mayReplace := c.isUntried() && deleting.Has(c.Key.Namespace)
		return mayReplace || given.Has(c.Key)
	})
}

// awaitCanary keeps the batch of a valid trial template as the next fallback, until its canary has a result.
func (m *Machine) awaitCanary(b batch) {
	m.blocked = nil
	m.fallbacks = slices.Insert(slices.DeleteFunc(m.fallbacks, b.repeats), 0, b)
}
