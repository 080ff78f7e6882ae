package core

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/holdfast-project/holdfast/pkg/controller/build"
)

// Each reload leaves an old worker, and at their limit an agent closes the connections of one. While old workers are
// scarce, the Ingress changes that need a reload therefore have a budget. See docs/concepts/reloads.md.

// ReasonReloadDeferred means that a valid change of an Ingress waits, because it needs a reload and the proxies are
// running out of old workers. The message says when it will be deployed.
const ReasonReloadDeferred = "ReloadDeferred"

// The minimum times between the reloads that one namespace causes, and between those of all namespaces. Their sum is
// the longest wait.
const (
	namespaceReloadInterval = 5 * time.Minute
	fleetReloadInterval     = time.Minute
)

// reloadBudget remembers the recent reloads that Ingresses have caused.
type reloadBudget struct {
	// enforced means that a pod has used at least half of its old workers.
	enforced bool
	// last is the time of the last reload. byNamespace has those within namespaceReloadInterval.
	last        time.Time
	byNamespace map[string]time.Time
}

// waitUntil returns the time at which a namespace may cause a reload. ok is false if it may do so now. The time is a
// multiple of fleetReloadInterval, so that the waiting changes of many namespaces share one reload.
func (b *reloadBudget) waitUntil(namespace string, now time.Time) (at time.Time, ok bool) {
	at = b.byNamespace[namespace].Add(namespaceReloadInterval)
	if !at.After(now) {
		if now.Sub(b.last) >= fleetReloadInterval {
			return time.Time{}, false
		}
		at = now
	}
	return at.Truncate(fleetReloadInterval).Add(fleetReloadInterval), true
}

func (b *reloadBudget) charge(namespaces []string, now time.Time) {
	maps.DeleteFunc(b.byNamespace, func(_ string, at time.Time) bool { return now.Sub(at) >= namespaceReloadInterval })
	b.last = now
	for _, namespace := range namespaces {
		b.byNamespace[namespace] = now
	}
}

// budgetsReloads reports whether the budget applies to a round. It never delays the repair of a fleet.
func (m *Machine) budgetsReloads(r *round) bool {
	return m.reloads.enforced && !r.cold && !r.newTemplate && !r.wasBlocked && !r.onPod
}

// deferReload returns a failure if the candidate's changes need a reload for which some of them must wait. base is the
// round's last valid output, or nil.
func (m *Machine) deferReload(r *round, base, output *build.Output) *build.Failure {
	if !m.budgetsReloads(r) {
		return nil
	}
	deferred := map[Key]*build.Failure{}
	for _, change := range r.candidate.job.attempt.Changes {
		at, waits := m.reloads.waitUntil(change.Key.Namespace, m.now)
		if retry := m.retries[change.Key]; retry != nil && !retry.deadline.IsZero() {
			// Later reloads do not extend the wait.
			at = retry.deadline
			waits = waits && m.now.Before(at)
		}
		if waits && build.MayWait(change) {
			deferred[change.Key] = &build.Failure{Reason: ReasonReloadDeferred, RetryAt: at, Message: fmt.Sprintf(
				"the change needs a reload of HAProxy, and frequent reloads close long-lived connections; it will be deployed at %s",
				at.UTC().Format(time.RFC3339))}
		}
	}
	if base == nil {
		base = m.intended.output
	}
	if len(deferred) == 0 || !output.NeedsReload(base) {
		return nil
	}
	suspects := slices.SortedFunc(maps.Keys(deferred), Key.Compare)
	failure := *deferred[suspects[0]]
	failure.Suspects = suspects
	failure.NoRoom = deferred
	return &failure
}

// chargeReload charges the namespaces whose Ingresses a successful round changes, if its output needs a reload.
func (m *Machine) chargeReload(r *round) {
	if !m.budgetsReloads(r) {
		return
	}
	var namespaces []string
	for _, key := range r.suspects {
		if !r.isHeld(key) && r.changes[key].New.GetKind() == "Ingress" {
			namespaces = append(namespaces, key.Namespace)
		}
	}
	if len(namespaces) > 0 && r.candidate.job.output.NeedsReload(m.intended.output) {
		m.reloads.charge(namespaces, m.now)
	}
}
