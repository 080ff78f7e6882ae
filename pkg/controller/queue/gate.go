package queue

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/inspect/contents"
	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/pkg/controller/build"
)

// The removal check keeps a valid output from losing routes, backends or TLS names by accident. It has four rules:
//
//   - Leaving out an invalid object may remove nothing that is served (refuseOmissions).
//   - A new template or release may remove at most maxRemovedPercent of what is served (refuseRemovals).
//   - An edit of the template may not replace the default certificate by an unusable Secret (refuseLostDefault).
//   - A missing or reinstalled CRD may not lack objects that the base has (refuseLostCRDs).
//
// runRemovalCheck asks the caller for the routing tables, and onCompared applies the rules to them. Each refusal has an ID,
// with which the operator can accept that loss in the override annotation; see policy.go.

// ReasonWouldRemoveRoutes means that Validated is False, because the configuration would lose routes, backends or
// TLS names that no valid edit or deletion removes. The message says what would be lost.
const ReasonWouldRemoveRoutes = "WouldRemoveRoutes"

// refusal is a loss that the removal check does not allow.
type refusal struct {
	// subject identifies what would be lost. message describes it without route keys, which can be credentials.
	subject, message string
}

// mustCheckRemovals reports whether the proposal comes from a new template or release, which may remove only a percentage
// of what is served.
func (m *Machine) mustCheckRemovals(ev *evaluation) bool {
	return m.latest.Policy.Mode.LimitsRemovals() && (ev.hasTemplate() || m.otherRelease)
}

// runRemovalCheck passes a proposal to which no rule applies. Otherwise it asks for the routing tables to compare.
func (m *Machine) runRemovalCheck(ev *evaluation) {
	omitted := map[Key]*Object{}
	for _, key := range ev.keysForRemovalCheck() {
		omitted[key] = nil // makes Objects.With remove the object
	}

	if len(omitted) == 0 && !m.mustCheckRemovals(ev) && len(m.refuseLostCRDs(ev)) == 0 {
		ev.moveTo(stepCanary)
		return
	}

	compare := Compare{Job: ev.job, Served: m.currentlyServed().Table, Proposal: ev.output.Table}
	if len(omitted) > 0 && m.intended() != nil {
		// The reference is the base without the omitted objects. If it still has a route that the proposal lacks,
		// the omission did not cause that loss. For example, the batch also deletes another Ingress.
		// Without a reference, every loss counts, except that of a renamed backend.
		compare.Reference = new(m.attempt(m.base.Template, m.base.Objects.With(omitted)))
	}

	ev.pending = true
	m.await(compare)
}

func (m *Machine) onCompared(tables Compared) {
	ev := m.evaluation
	if !ev.is(tables.Job) {
		return
	}

	policy := m.latest.Policy
	refusals := m.refuseOmissions(ev, tables)

	// Skip refuseRemovals if refuseOmissions has refused, so that the operator need not override the same loss twice.
	// The refusal of a new template may name only the omitted objects and not the loss, so both rules apply to it.
	if m.mustCheckRemovals(ev) && (len(refusals) == 0 || m.changesKnownTemplate(ev)) {
		tables.Served = tables.Served.WithoutRoutesOf(ev.expendedObjects())
		for _, r := range refuseRemovals(tables, ev.output.Routes.NamesWithoutCertificate, policy.MaxRemovedPercent) {
			refusals = append(refusals, m.explainDeletions(r))
		}
	}
	if m.mustCheckRemovals(ev) && m.changesKnownTemplate(ev) {
		refusals = append(refusals, refuseLostDefault(ev.output.Routes.LostDefaultCertificate)...)
	}

	refusals = append(m.refuseLostCRDs(ev), refusals...)
	for _, r := range refusals {
		id := policy.refusalID(m.base.Override, ev.attempt.Template, r.subject)
		if !policy.overrides(id) {
			m.fail(ev, &build.Failure{Reason: ReasonWouldRemoveRoutes, Message: r.message, Override: policy.overrideFor(id)})
			return
		}

		ev.overridden = true
	}

	ev.moveTo(stepCanary)
}

// refuseOmissions applies the rule that an object that is left out may remove nothing that is served.
//
// A renamed backend is not lost if its routes still lead to the same Service port or server.
func (m *Machine) refuseOmissions(ev *evaluation, tables Compared) []refusal {
	keys := ev.keysForRemovalCheck()
	switch {
	case len(keys) == 0:
		return nil
	case m.changesKnownTemplate(ev) && m.base.Objects != nil:
		// The base's template and objects are both known, so the new template is to blame. It is refused even if the
		// objects serve nothing.
		return []refusal{refuseForTemplate(keys)}
	}

	// Start with everything that the proposal loses, and subtract the losses that the omission did not cause: TLS names
	// whose Secret is unusable, and whatever the reference still has (see runRemovalCheck).
	loss := contents.Lost(tables.Served, tables.Proposal).Without(contents.Loss{TLSNames: ev.output.Routes.NamesWithoutCertificate})
	if tables.Reference != nil {
		loss = loss.Without(loss.KeptBy(tables.Reference))
	} else {
		loss = loss.Without(contents.Loss{Backends: contents.RenamedBackends(tables.Served, tables.Proposal)})
	}
	if loss.IsEmpty() {
		return nil
	}

	message := fmt.Sprintf("omitting the invalid objects would remove %s; %s is invalid: %s", loss, keys[0],
		ev.omitted[keys[0]].failure.Message)
	return []refusal{{subject: loss.Digest(), message: message}}
}

// expendedObjects returns the objects that are left out because their namespace has outgrown its limit. Their routes do not
// count against maxRemovedPercent, or the only route of a Gateway could block all namespaces.
func (ev *evaluation) expendedObjects() sets.Set[model.Object] {
	objects := sets.New[model.Object]()
	for key, o := range ev.omitted {
		if o.extent == dropObject && o.failure.Expendable {
			objects.Insert(model.Object{Kind: o.tried.GetKind(), Namespace: key.Namespace, Name: key.Name})
		}
	}
	return objects
}

// refuseRemovals applies maxRemovedPercent. unusable are the TLS names whose Secret has no valid certificate.
//
// It compares counts, so a template may rename its backends and map keys, and a host may move from an Ingress to an
// HTTPRoute. A count may always drop by one, unless it would reach zero.
//
// Deletions during an upgrade count against the new release, because a release that overlooks objects looks the same.
// docs/reference/limits.md#the-removal-check lists the mistakes that counting misses.
func refuseRemovals(tables Compared, unusable []string, percent int) []refusal {
	excess := contents.ExcessRemovals(tables.Served, tables.Proposal, unusable, percent)
	if excess == nil {
		return nil
	}
	return []refusal{{subject: excess.Subject, message: excess.Message}}
}

// explainDeletions says that deleted objects count against a new release. They must, because a release that fails to
// watch an object sees it as deleted too.
func (m *Machine) explainDeletions(r refusal) refusal {
	since := "during the upgrade"
	if m.base.isPinned {
		since = "after the pinned checkpoint"
	}
	if m.otherRelease && len(m.deleted) > 0 {
		r.message += ". Objects that were deleted " + since + " count too, so use the override if they explain this loss"
	}
	return r
}

// refuseLostDefault catches a misspelled name of the default certificate, whose hosts need not be among the TLS names.
//
// It needs the last known good template, so it does not apply after the stored inputs are lost.
func refuseLostDefault(secret string) []refusal {
	if secret == "" {
		return nil
	}
	message := "the new configuration would remove the default certificate, because " + secret +
		" is missing or unusable; create it with the type kubernetes.io/tls, or correct spec.ingress.tls.defaultCertificate"
	return []refusal{{subject: secret, message: message}}
}

// refuseLostCRDs waits for the objects that have disappeared with their CRD. It allows no percentage, because they are
// applied again one by one. For example, the route for / would otherwise serve /admin until its protected route is back.
//
// The base records the UID of each CRD. If a rollback has left no base, the comparison is with the objects that
// were rendered last.
//
// If the stored inputs are lost, the objects of a reinstalled CRD, or of a missing optional one, count as deleted.
func (m *Machine) refuseLostCRDs(ev *evaluation) []refusal {
	before := m.base.Objects
	if before == nil {
		before = m.base.beforeRollback
	}

	var crd Key
	var missing []Key
	for _, resource := range slices.Sorted(maps.Keys(ev.attempt.Objects)) {
		for _, old := range before[resource+render.CRDSuffix].Objects {
			key := render.KeyOf(resource+render.CRDSuffix, old)
			if !isGone(render.ObjectChange{Old: old, New: find(ev.attempt.Objects, key)}) {
				continue
			}

			for _, c := range (render.Snapshot{resource: ev.attempt.Objects[resource]}).Diff(before) {
				if c.New == nil {
					crd = cmp.Or(crd, key)
					missing = append(missing, c.Key)
				}
			}
		}
	}

	if len(missing) == 0 {
		return nil
	}

	format := "the CRD %s was reinstalled, which deleted its objects; apply these again: %s"
	if cluster := m.source(ev.attempt.Template); cluster.loaded() && find(cluster.Objects, crd) == nil {
		format = "the CRD %s is missing or does not serve v1, but the fleet uses it; install it, and apply these again: %s"
	}
	return []refusal{{subject: fmt.Sprint(missing), message: fmt.Sprintf(format, crd.Name, listKeys(missing))}}
}

// refuseForTemplate returns the refusal of a new template that fails on objects.
func refuseForTemplate(keys []Key) refusal {
	return refusal{subject: fmt.Sprint(keys), message: "the template would omit " + listKeys(keys)}
}

// offerOverride handles a new template whose failure names objects. It adds the value of the override annotation with which
// the operator can leave those objects out. More objects may fail, but finding them all can take long, so that search
// starts only once the annotation is set.
func (m *Machine) offerOverride(ev *evaluation, failure *build.Failure) *build.Failure {
	policy := m.latest.Policy
	if !m.changesKnownTemplate(ev) || policy.hasCurrentOverride() {
		return failure
	}

	offer := *failure
	if named := ev.suspects(failure); len(named) > 0 {
		r := refuseForTemplate(named)
		offer.Message += "; with the override, " + r.message
		offer.Override = policy.overrideFor(policy.refusalID(m.base.Override, ev.attempt.Template, r.subject))
	}
	return &offer
}

// expireOverride treats the override annotation as used once the fleet has no refusal that it could lift. For example,
// one operator restores a deleted Secret while another overrides the loss that the deletion would cause. That override
// must not remove routes when the Secret is deleted again.
func (m *Machine) expireOverride() {
	if m.latest.Policy.hasCurrentOverride() && !m.mayHaveRefusal() {
		m.base.Override = m.latest.Policy.overrideHash()
	}
}

// mayHaveRefusal reports whether the base or the newest template is refused, or has no verdict yet.
func (m *Machine) mayHaveRefusal() bool {
	if m.intended() == nil || m.blocked != nil {
		return true
	}
	if m.base.Template == m.latest.Newest.Template {
		return false
	}

	failure := m.templateFailure()
	if failure == nil || failure.Reason == build.ReasonCheckUnfinished {
		return true // the newest template has no verdict yet
	}
	canBeOverridden := failure.Override != ""
	return canBeOverridden
}
