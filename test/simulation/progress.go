package simulation

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
	"github.com/holdfast-project/holdfast/pkg/controller/queue"
)

// staleInput describes an input that is outdated in the plan, or returns "". Every change must be merged, unless it
// fails on top of the plan's inputs and is reported as held.
func (s *schedule) staleInput(plan string) string {
	o := s.output(plan)
	switch {
	case o == nil:
		return fmt.Sprintf("plan %q was never deployed", plan)
	case !s.isValid(o.template, o.tenants):
		return fmt.Sprintf("the served output %v is no longer valid", o)
	case o.release != s.release:
		return fmt.Sprintf("the library of release %s is not used in %v", s.release, o)
	case o.template == s.inputs:
		// A switch of the mode keeps the inputs, but is a new revision.
		isSwitching := s.leases.intent().Inputs.Template != s.templateHash() && s.leases.report.InUse.Reason == fleetstatus.ReasonProgressing
		if isSwitching {
			return "the switch of the mode is still in progress"
		}
	case s.strict, s.acceptsTemplate(o.tenants) && !s.removesTooMuch(o):
		return fmt.Sprintf("the template %v is not used in %v", s.inputs, o)
	case s.heldReason(queue.TemplateName) == "":
		return "the template is neither used nor reported as held"
	}
	for _, key := range configMapKeys {
		was, isUsed := o.tenants[key]
		switch current := s.objects.existing()[key]; {
		case current == was:
		case current.route == routeUnloadable && s.heldReason(key) == queue.ReasonLoadFailed:
			// It is not retried, so the deletion of an earlier object with its name can stay held too.
		case current.route == routeUnloadable && slices.Contains(s.leases.report.Waiting, "tenants "+key):
			// Only an earlier revision is held. This one passes the check, so it will still be recorded.
			return fmt.Sprintf("the change of %s still waits", key)
		case isUsed && !slices.Contains(s.objects.sinceCreation(key), was) && s.isValidWith(o, key, revision{}):
			return fmt.Sprintf("the deleted object %s is in %v", key, o)
		case s.isValidWith(o, key, current):
			return fmt.Sprintf("the valid object %s %v is not in %v", key, current, o)
		case s.heldReason(key) == "":
			return fmt.Sprintf("the change of %s is neither merged nor reported as held", key)
		}
	}
	return cmp.Or(s.staleEndpoints(o), s.staleCertificate(o), s.staleSite(o), s.staleGatewayRoute(o))
}

// isValidWith reports whether an output stays valid if one object gets another revision.
func (w *world) isValidWith(o *output, key string, r revision) bool {
	changed := maps.Clone(o.tenants)
	changed[key] = r
	return w.isValid(o.template, changed)
}

// heldReason returns the reason with which the leader reports a change as held, or "".
func (w *world) heldReason(key string) string {
	for _, held := range w.leases.report.Held {
		if strings.HasSuffix(held.Input, key) {
			return held.Reason
		}
	}
	return ""
}

// acceptsTemplate reports whether the newest template works with the objects and the current endpoints.
func (s *schedule) acceptsTemplate(objects map[string]revision) bool {
	return s.isValid(s.inputs, objects) && s.rendersEndpoints(s.inputs) && !s.newestIsRejected()
}

// removesTooMuch reports whether the removal check must refuse the newest template in place of that of the output. The fleet is
// so small that the percentage allows no more than the single removal that is always allowed.
func (s *schedule) removesTooMuch(o *output) bool {
	removed := 0
	for key, r := range o.tenants {
		if o.routes[key] && s.inputs.ignores(r.route) {
			removed++
		}
	}
	return removed > 1 || s.inputs.state == inputsWrongClass && len(o.certificates) > 0
}

// mayBeBlocked reports whether the leader may have no usable output. That takes a faulty input in the cluster, and
// last known good inputs that cannot be used in its place.
func (s *schedule) mayBeBlocked() bool {
	if s.acceptsTemplate(s.objects.existing()) && (s.strict || !s.inputs.ignores(routeV2)) {
		return false
	}
	if !s.leases.intent().HasPlan() && s.counter.Loads == 0 {
		return !s.acceptsTemplate(nil) // The base of a first installation is the template alone.
	}
	return s.baseMayFail()
}

// baseMayFail reports whether the inputs of the intended output may be lost, forbidden or invalid.
func (s *schedule) baseMayFail() bool {
	intent := s.leases.intent()
	o := s.output(intent.PlanID)
	switch {
	case o == nil, s.stored.isLost(), s.strict && intent.Inputs.Template != s.templateHash():
		return true
	case o.release != s.release && !s.mustUpgrade(o):
		return true
	case o.contains(routeKeyed) && slices.ContainsFunc(s.objects[secretKey], isDeletion):
		return true // The base lacks a deleted Secret even if another one has its name.
	}
	return !s.isValid(o.template, o.tenants)
}

// mustUpgrade reports whether the inputs of an output of another release must pass with the current built-in template. Unlike a base,
// they are a new template, which may leave out no object and needs a canary.
func (s *schedule) mustUpgrade(o *output) bool {
	if cmp.Or(s.servedOutput(), o).gatewayRoute.attached && s.hasRouteLeft() {
		return false // The removal check counts deletions against a new release, and this is the Gateways' only route.
	}
	return s.isValid(o.template, s.objects.existing()) && s.rendersEndpoints(o.template) && !s.isRejected(o.template)
}

// servedOutput returns the output with which a new leader's removal check compares: that of the intent's checkpoint, or else that
// of the newest one. It returns nil if there is none.
func (s *schedule) servedOutput() *output {
	checksum := s.leases.intent().Checksum
	if !slices.ContainsFunc(s.pointers.pointers, func(p checkpoint.Pointer) bool { return p.Checksum == checksum }) {
		checksum = s.pointers.newest().Checksum
	}
	for _, recorded := range s.leases.intents {
		if recorded.intent.Checksum == checksum {
			return s.output(recorded.intent.PlanID)
		}
	}
	return nil
}

// reportsSource reports whether the current leader names one of these sources for new pods.
func (w *world) reportsSource(sources ...fleetstatus.Source) bool {
	return slices.Contains(sources, w.leases.report.Source) && w.leases.reporter == w.leases.leader
}

// reportsBlocked reports whether the current leader says that it has no usable output.
func (w *world) reportsBlocked() bool {
	if w.leases.report.Pin.Value != "" {
		return false
	}
	return w.reportsSource(fleetstatus.SourceCheckpoint, fleetstatus.SourceLastOutput) && w.leases.report.Rendering.Status == metav1.ConditionFalse
}

// actAsOperator does what the documents ask of people after faults that were not theirs. They edit a harmless input that
// a pod has rejected, and confirm the deletions that the removal check charges to a template if it has no base to compare with.
func (s *schedule) actAsOperator() {
	// An operator accepts the loss of routes only if the template selects all tenants. It may have other faults.
	selectsAll := !s.inputs.ignores(routeV2)
	if selectsAll && string(s.leases.report.Rendering.Reason) == queue.ReasonWouldRemoveRoutes && s.baseMayFail() && !s.mayBeBlocked() {
		value := s.offeredOverride()
		if value != "" && !slices.ContainsFunc(s.overrides, func(o *override) bool { return o.value == value }) {
			s.must(s.override(""))
		}
	}
	if s.rejectionsEdited == maxRejectionsEdited {
		return
	}
	isRejected := func(held fleetstatus.HeldChange) bool { return held.Reason == queue.ReasonLoadFailed }
	switch {
	case s.inputs.state != inputsHarmful && s.inputs.state != inputsUnloadable && s.newestIsRejected():
		s.rejectionsEdited++
		s.editTemplate(s.inputs.state)
	case s.rejectedValidTrial.Load() && slices.ContainsFunc(s.leases.report.Held, isRejected):
		s.rejectedValidTrial.Store(false)
		s.editTemplate(inputsGood) // A new template counts as an edit of every held change.
	}
}

// maxRejectionsEdited keeps actAsOperator from hiding a canary that always fails.
const maxRejectionsEdited = 3
