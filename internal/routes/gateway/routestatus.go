package gateway

import (
	"cmp"
	"reflect"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	v1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/holdfast-project/holdfast/internal/routes/model"
)

// routeStatuses returns the status of each rendered route, and then of each route whose creation is held.
func (g *Graph) routeStatuses(outcome Outcome) []ObjectStatus {
	closingProblems := map[model.Object][]model.Problem{}
	for _, p := range outcome.Problems {
		// Skip the reasons that concern only one parent, because they would otherwise appear in the entries of all parents.
		// Route.appendProgramming derives them for each parent.
		isReportedElsewhere := p.Reason == model.ReasonNotAttached || p.Reason == model.ReasonListenerClosed
		if p.Effect >= model.Closed && !isReportedElsewhere {
			closingProblems[p.Object] = append(closingProblems[p.Object], p)
		}
	}

	all := make([]ObjectStatus, 0, len(g.in.Rendered.Routes))
	heldRoutes := byObject(g.in.Held.Routes)
	for _, r := range g.in.Rendered.Routes {
		edit := heldRoutes[r.Object()]
		delete(heldRoutes, r.Object()) // leaves only the routes without a rendered revision for the next loop
		status := ObjectStatus{ObjectInfo: &cmp.Or(edit, r).ObjectInfo}
		for _, p := range g.attach(r).parents {
			const usualConditions = 3
			conditions := make([]metav1.Condition, 0, usualConditions)
			conditions = append(conditions, r.unless(accepted, p.refusal), r.unless(resolvedRefs, g.unresolved(r, outcome)))
			g.addParent(&status, p.ref, r.appendProgramming(conditions, &p, edit, closingProblems[r.Object()]))
		}

		if edit != nil {
			g.addHeldParents(&status, edit)
		}

		all = append(all, status)
	}

	for _, r := range g.in.Held.Routes {
		if heldRoutes[r.Object()] != nil {
			status := ObjectStatus{ObjectInfo: &r.ObjectInfo}
			g.addHeldParents(&status, r)
			all = append(all, status)
		}
	}
	return all
}

// addParent adds an entry, unless the status has one for that reference.
func (g *Graph) addParent(status *ObjectStatus, ref v1.ParentReference, conditions []metav1.Condition) {
	if !slices.ContainsFunc(status.Parents, func(p v1.RouteParentStatus) bool { return reflect.DeepEqual(p.ParentRef, ref) }) {
		controller := v1.GatewayController(g.in.Options.GatewayAPI.ControllerName())
		status.Parents = append(status.Parents, v1.RouteParentStatus{ParentRef: ref, ControllerName: controller, Conditions: conditions})
	}
}

// addHeldParents adds the parents that only a held revision names.
func (g *Graph) addHeldParents(status *ObjectStatus, held *Route) {
	for _, p := range g.attach(held).parents {
		g.addParent(status, p.ref, []metav1.Condition{held.unless(accepted, heldFault), held.unless(programmed, heldFault)})
	}
}

// unresolved describes the first invalid reference of a route.
func (g *Graph) unresolved(r *Route, outcome Outcome) fault {
	var filters []v1.HTTPRouteFilter
	for ref := range r.backendRefs {
		filters = append(filters, ref.Filters...)
		if cause := r.checkBackend(ref, g.attach(r).forbidden); cause.exists() {
			return cause
		}
		if service := r.serviceOf(ref); !outcome.Resolves(service, backendOf(ref).Port) {
			return newFault(v1.RouteReasonBackendNotFound, "%s does not exist, or has no usable TCP port %d; create it, or correct the backend", service, *ref.Port)
		}
	}

	for i := range r.rules {
		filters = append(filters, r.rules[i].Filters...)
	}

	if slices.ContainsFunc(filters, func(f v1.HTTPRouteFilter) bool { return f.Type == v1.HTTPRouteFilterExtensionRef }) {
		return newFault(v1.RouteReasonInvalidKind, "no kind of ExtensionRef is supported; %s", model.FixReplaceProtection)
	}
	return fault{}
}

// appendProgramming appends the conditions that say whether a route works as declared. Its faults never change Accepted,
// because external-dns would then delete the route's DNS records. edit is the held revision, or nil.
func (r *Route) appendProgramming(conditions []metav1.Condition, p *parent, edit *Route, problems []model.Problem) []metav1.Condition {
	const partiallyInvalid = string(v1.RouteConditionPartiallyInvalid)
	if p.refusal.exists() && edit != nil {
		return append(conditions, edit.unless(programmed, heldFault))
	}
	if p.refusal.exists() {
		return append(conditions, r.unless(programmed, p.refusal))
	}
	if edit != nil {
		fallBack := newFault(v1.RouteReasonUnsupportedValue, "Fall Back: %s", heldFault.message)
		cause := heldFault
		if at := slices.IndexFunc(problems, func(p model.Problem) bool { return p.Reason == model.ReasonAccessRuleRejected }); at >= 0 {
			cause = faultOf(problems[at])
		}
		return append(conditions, edit.unless(programmed, cause), edit.because(partiallyInvalid, fallBack))
	}

	cause := p.unserved()
	for _, l := range p.listeners {
		if l.isServed && l.closed != "" {
			cause = newFault(model.ReasonListenerClosed, "requests to the listener %s get 403 because %s", l.spec.Name, l.closed)
		}
	}

	droppedRules := sets.New[string]()
	hasUnsupportedRule := false
	for _, problem := range problems {
		cause = cmp.Or(cause, faultOf(problem))
		droppedRules.Insert(listItem.FindString(problem.Field))
		isUnsupported := problem.Reason == model.ReasonFieldUnsupported || problem.Reason == model.ReasonPathUnsupported
		hasUnsupportedRule = hasUnsupportedRule || isUnsupported
	}

	droppedRules.Delete("") // from problems whose field is in no rule
	if len(droppedRules) > 1 {
		cause.message += "; these rules are affected: " + strings.Join(sets.List(droppedRules), ", ")
	}

	conditions = append(conditions, r.unless(programmed, cause))
	dropsOnlySomeRules := len(droppedRules) > 0 && len(droppedRules) < len(r.rules)
	if hasUnsupportedRule && dropsOnlySomeRules {
		drop := newFault(v1.RouteReasonUnsupportedValue,
			"Dropped Rule: %s; see the route's events", strings.Join(sets.List(droppedRules), ", "))
		conditions = append(conditions, r.because(partiallyInvalid, drop))
	}
	return conditions
}

func faultOf(p model.Problem) fault { return newFault(p.Reason, "%s", p.ForTenant().Text()) }
