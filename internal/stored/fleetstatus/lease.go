package fleetstatus

import (
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// ReportOf returns the report on a Lease, or nil if it has none.
func ReportOf(lease *coordinationv1.Lease) *LeaderReport {
	return Decode(lease.Annotations[Annotation])
}

// WithReport returns a copy of the report Lease that holds the report, and that expires after MaxAge. The template
// becomes its owner, so it is garbage collected with the template.
func WithReport(lease *coordinationv1.Lease, template metav1.Object, r *LeaderReport, now time.Time) *coordinationv1.Lease {
	next := lease.DeepCopy()
	metav1.SetMetaDataAnnotation(&next.ObjectMeta, Annotation, r.Encode())
	next.OwnerReferences = []metav1.OwnerReference{{
		APIVersion: v1alpha1.SchemeGroupVersion.String(), Kind: v1alpha1.KindTemplateConfig,
		Name: template.GetName(), UID: template.GetUID(), Controller: new(true),
	}}
	next.Spec = coordinationv1.LeaseSpec{
		HolderIdentity: new(r.Holder), RenewTime: new(metav1.NewMicroTime(now)), LeaseDurationSeconds: new(int32(MaxAge / time.Second)),
	}
	return next
}
