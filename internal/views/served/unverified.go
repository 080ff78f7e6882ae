package served

import (
	"slices"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// A checkpoint lags behind the fleet. For example, it still shows a route as Authenticated just after an output without
// the password was deployed. A view must never claim a protection that a proxy may lack, so:
//
//  1. possibleOutputs lists the outputs that Ready pods may run, starting from the evidence: what the leader last saw them run.
//  2. findUnverifiedAccess looks up in the intent's fencing.AccessTrail which objects have changed their access since those
//     outputs, or since the checkpoint.
//  3. withdrawFrom withdraws the protections of those objects, or of all objects if the answer is not known.

// unverifiedAccess identifies the objects whose access the checkpoint may not describe.
type unverifiedAccess struct {
	// fleetReason and fleetCause are set if that applies to the whole fleet.
	fleetReason, fleetCause string
	// changedNamespaces are those in which every object counts as changed.
	changed           sets.Set[model.Object]
	changedNamespaces sets.Set[string]
}

func unverifiedFleet(reason, cause string) unverifiedAccess {
	return unverifiedAccess{fleetReason: reason, fleetCause: cause}
}

func (c *Checkpoint) findUnverifiedAccess(live *Live) unverifiedAccess {
	names, known := live.Intent.AccessChangedSince(c.checksum)
	evidence := live.evidence()
	canary := live.Intent.Canary
	canaryActive := canary != nil && !canary.IsRejected()
	switch {
	case live.UnverifiedReason != "":
		return unverifiedFleet(live.UnverifiedReason, "the fleet's checkpoint is not verified")
	case c.libraryModified:
		return unverifiedFleet(ReasonLibraryModified, "the fleet has a custom template instead of spec.ingress")
	case !known:
		return unverifiedFleet(ReasonAccessChanging, "too much has changed since the fleet's last checkpoint")
	case canaryActive, isAfterEvidence(evidence, live.Intent.CanaryEnded):
		return unverifiedFleet(ReasonAccessChanging, "a proxy may be testing another configuration")
	case live.Report == nil:
		return unverifiedFleet("ProxiesUnverified", "no controller has reported on the proxies")
	case slices.ContainsFunc(live.Report.Drift, func(d fleetstatus.Drift) bool { return d.Repaired.IsZero() }):
		return unverifiedFleet("ProxiesUnverified", "a proxy differs from its configuration")
	}

	u := unverifiedAccess{changed: sets.New[model.Object](), changedNamespaces: sets.New[string]()}
	u.addChanged(names)
	for checksum := range live.possibleOutputs(evidence) {
		names, known = live.Intent.AccessChangedSince(checksum)
		if !known {
			return unverifiedFleet("ProxiesUnverified", "a proxy may not run the intended configuration")
		}

		u.addChanged(names)
	}
	return u
}

// addChanged decodes the names of a fencing.AccessTrail.
func (u unverifiedAccess) addChanged(names []string) {
	for _, name := range names {
		if o := model.ParseQualifiedName(name); o.Name != "" {
			u.changed.Insert(o)
		} else {
			u.changedNamespaces.Insert(o.Namespace)
		}
	}
}

func (u unverifiedAccess) equal(other unverifiedAccess) bool {
	sameChanges := u.changed.Equal(other.changed) && u.changedNamespaces.Equal(other.changedNamespaces)
	return u.fleetReason == other.fleetReason && u.fleetCause == other.fleetCause && sameChanges
}

var accessChanging = views.RouteProblem{
	Reason:  ReasonAccessChanging,
	Message: "a change of access is not yet verified for all proxies",
	Fix:     askOperator,
}

// withdrawFrom removes the unverified protections from s, which is a copy of the status of e.
func (u unverifiedAccess) withdrawFrom(s *views.RouteFleet, e *loadedEntry) {
	switch {
	case u.fleetReason != "":
		withdrawProtections(s, views.AccessUnknown)
		prependProblem(s, views.RouteProblem{
			Reason:  u.fleetReason,
			Message: "access is unknown because " + u.fleetCause,
			Fix:     askOperator,
		})
	case u.changeAffects(e):
		mayBeProtected := s.Access != views.AccessPublic || s.OmittedRoutes > 0 || slices.ContainsFunc(s.Routes, isProtected)
		if mayBeProtected {
			appendProblem(s, accessChanging)
		}

		withdrawProtections(s, views.AccessPublic)
	}
}

func (u unverifiedAccess) changeAffects(e *loadedEntry) bool {
	if len(u.changed) == 0 && len(u.changedNamespaces) == 0 {
		return false
	}
	return e.dependsOnAll || u.hasChanged(e.Object) || slices.ContainsFunc(e.dependencies, u.hasChanged)
}

func (u unverifiedAccess) hasChanged(o model.Object) bool {
	return u.changed.Has(o) || u.changedNamespaces.Has(o.Namespace)
}

func isProtected(r views.RoutePath) bool {
	return r.Access != views.AccessPublic || len(r.Protections) > 0
}

// withdrawProtections removes the listed protections, and sets each access to Unknown unless it equals kept. Keeping
// AccessPublic is safe, because it claims no protection. With AccessUnknown, nothing is kept.
func withdrawProtections(s *views.RouteFleet, kept views.Access) {
	if s.Access != kept {
		s.Access = views.AccessUnknown
	}

	s.Routes = slices.Clone(s.Routes)
	for i := range s.Routes {
		s.Routes[i].Protections = nil
		s.Routes[i].AccessNote = ""
		if s.Routes[i].Access != kept {
			s.Routes[i].Access = views.AccessUnknown
		}
	}
}
