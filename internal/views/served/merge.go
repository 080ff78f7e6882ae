package served

import (
	"cmp"
	"slices"

	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

var (
	worstStateFirst = []views.RouteState{
		views.RouteRemoving, views.RoutePending, views.RouteUnknown,
		views.RouteClosed, views.RouteUnavailable, views.RouteDegraded, views.RouteServed,
	}
	mostOpenFirst = []views.Access{
		views.AccessPublic, views.AccessUnknown, views.AccessRestricted, views.AccessAuthenticated, views.AccessNone,
	}
)

// Merge sorts the fleets of an object, of which there must be at least one, and returns its status without its identity or conditions.
// The status has the worst state, the most open access and the first expiry, so no fleet can hide what another one serves.
func Merge(fleets []views.RouteFleet) views.ServedRouteStatus {
	slices.SortFunc(fleets, func(a, b views.RouteFleet) int {
		return cmp.Or(cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Name, b.Name))
	})
	worst := fleets[0]
	s := worst.RouteSummary
	for _, f := range fleets[1:] {
		isWorse := slices.Index(worstStateFirst, f.State) < slices.Index(worstStateFirst, s.State)
		mayAddReason := f.State == s.State && s.Reason == ""
		if isWorse || mayAddReason {
			s.State = f.State
			s.Reason = f.Reason
			worst = f
		}
		if slices.Index(mostOpenFirst, f.Access) < slices.Index(mostOpenFirst, s.Access) {
			s.Access = f.Access
		}
		if s.CertificateNotAfter == nil || f.CertificateNotAfter.Before(s.CertificateNotAfter) {
			s.CertificateNotAfter = f.CertificateNotAfter
		}
	}

	s.Message = explain(&worst, s.Access)
	status := views.ServedRouteStatus{RouteSummary: s, Fleets: fleets}
	status.SetAccess(s.Access)
	return status
}

// MergeHosts returns the sorted hosts of two lists, without duplicates. It modifies neither.
func MergeHosts(a, b []string) []string {
	all := slices.Concat(a, b)
	slices.Sort(all)
	return slices.Compact(all)
}
