package served

import (
	"cmp"
	"slices"

	"k8s.io/apimachinery/pkg/types"

	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// View lists the kinds of views that convert to each other.
type View interface {
	views.ServedIngress | views.ServedHTTPRoute | views.ServedGRPCRoute
}

var (
	worstStateFirst = []views.IngressState{
		views.IngressRemoving, views.IngressPending, views.IngressUnknown,
		views.IngressClosed, views.IngressUnavailable, views.IngressDegraded, views.IngressServed,
	}
	mostOpenFirst = []views.Access{
		views.AccessPublic, views.AccessUnknown, views.AccessRestricted, views.AccessAuthenticated, views.AccessNone,
	}
)

// Merge sorts the fleets of an object, of which there must be at least one, and returns its status without conditions.
// The status has the worst state, the most open access and the first expiry, so no fleet can hide what another one serves.
func Merge(uid types.UID, fleets []views.IngressFleet) views.ServedIngressStatus {
	slices.SortFunc(fleets, func(a, b views.IngressFleet) int {
		return cmp.Or(cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Name, b.Name))
	})
	worst := fleets[0]
	s := worst.IngressSummary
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
	status := views.ServedIngressStatus{IngressSummary: s, IngressUID: uid, Fleets: fleets}
	status.SetAccess(s.Access)
	return status
}
