package convert

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// AnnotationLeaderTemplate is written to the leader-election Lease together with the epoch. Its
// value is "<UID>/<name>" of the leader's template, which detects two templates that are
// configured with the same Lease. HAPTIC neither writes nor reads it.
const AnnotationLeaderTemplate = "haproxy-haptic.org/leader-template"

// ElectionLease converts the leader-election Lease. Pass nil if the Lease does not exist.
func ElectionLease(lease *coordinationv1.Lease) fencing.ElectionLease {
	if lease == nil {
		return fencing.ElectionLease{}
	}

	recorded, present := lease.Annotations[v1alpha1.AnnotationDeploymentIntent]
	l := fencing.ElectionLease{
		Exists:       true,
		UID:          string(lease.UID),
		LegacyIntent: fencing.ReadLegacyIntent(recorded, present),
		Holder:       ptr.Deref(lease.Spec.HolderIdentity, ""),
		Transitions:  ptr.Deref(lease.Spec.LeaseTransitions, 0),
	}
	if uid, name, found := strings.Cut(lease.Annotations[AnnotationLeaderTemplate], "/"); found {
		l.Template = fencing.TemplateRef{Name: name, UID: uid}
	}
	if text, ok := lease.Annotations[v1alpha1.AnnotationLeaderEpoch]; ok {
		l.EpochPresent = true
		var err error
		l.Epoch, err = strconv.ParseUint(text, 10, 64)
		if err != nil {
			l.Epoch = 0
			l.EpochErr = fmt.Errorf("%w: annotation %s is not an unsigned decimal number", fencing.ErrUnreadable,
				v1alpha1.AnnotationLeaderEpoch)
		}
	}
	return l
}

// RenewedAt returns when a Lease was last renewed. It prefers the API server's timestamp in
// managedFields to spec.renewTime, because the holder's clock may be wrong.
func RenewedAt(lease *coordinationv1.Lease) time.Time {
	for _, entry := range lease.ManagedFields {
		if entry.Time != nil && entry.FieldsV1 != nil && strings.Contains(entry.FieldsV1.GetRawString(), `"f:renewTime"`) {
			return entry.Time.Time
		}
	}
	return ptr.Deref(lease.Spec.RenewTime, metav1.MicroTime{}).Time
}

// RetainedLease converts the retained-state Lease. Pass nil if the Lease does not exist. The
// controller owner is only recognized if it is an HAProxyTemplateConfig, in any API version.
func RetainedLease(lease *coordinationv1.Lease) fencing.RetainedLease {
	if lease == nil {
		return fencing.RetainedLease{}
	}

	r := fencing.RetainedLease{
		Exists:      true,
		Terminating: lease.DeletionTimestamp != nil,
		Intent:      fencing.ReadIntent(lease.Annotations[v1alpha1.AnnotationDeploymentIntent]),
	}
	owner := metav1.GetControllerOf(lease)
	switch {
	case owner == nil:
		r.Orphaned = ptr.Deref(lease.Spec.HolderIdentity, "") == ""
	case schema.FromAPIVersionAndKind(owner.APIVersion, owner.Kind).GroupKind() == v1alpha1.Kind(v1alpha1.KindTemplateConfig):
		r.Owner = fencing.TemplateRef{Name: owner.Name, UID: string(owner.UID)}
	}
	return r
}

// NewRetainedLease returns a new retained-state Lease that holds the intent. The template owns it,
// so it is garbage collected with the template.
func NewRetainedLease(namespace, name string, template fencing.TemplateRef, intent fencing.Intent) *coordinationv1.Lease {
	return WithClaim(&coordinationv1.Lease{ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: name}}, template, intent)
}

// WithClaim returns a copy of the retained-state Lease that holds the intent. If the Lease has no
// controller owner, the template becomes its owner.
func WithClaim(lease *coordinationv1.Lease, template fencing.TemplateRef, intent fencing.Intent) *coordinationv1.Lease {
	changed := WithIntent(lease, intent)
	if metav1.GetControllerOfNoCopy(changed) == nil {
		changed.OwnerReferences = append(changed.OwnerReferences, metav1.OwnerReference{
			APIVersion: v1alpha1.SchemeGroupVersion.String(),
			Kind:       v1alpha1.KindTemplateConfig,
			Name:       template.Name,
			UID:        types.UID(template.UID),
			Controller: ptr.To(true),
		})
	}
	return changed
}

// WithIntent returns a copy of the Lease that holds the intent.
func WithIntent(lease *coordinationv1.Lease, intent fencing.Intent) *coordinationv1.Lease {
	return withAnnotations(lease, map[string]string{v1alpha1.AnnotationDeploymentIntent: intent.Encode()})
}

// WithForcedChange returns a copy of the retained-state Lease with spec.leaseTransitions
// incremented, which has no meaning on this Lease. The API server keeps the resourceVersion if an
// update changes nothing. Forcing a change ensures that an earlier, delayed write for that
// resourceVersion fails with a conflict.
func WithForcedChange(lease *coordinationv1.Lease) *coordinationv1.Lease {
	changed := lease.DeepCopy()
	next := int32(1)
	if n := changed.Spec.LeaseTransitions; n != nil && *n < math.MaxInt32 {
		next = *n + 1
	}
	changed.Spec.LeaseTransitions = &next
	return changed
}

// WithoutIntent returns a copy of the Lease without the intent annotation.
func WithoutIntent(lease *coordinationv1.Lease) *coordinationv1.Lease {
	changed := lease.DeepCopy()
	delete(changed.Annotations, v1alpha1.AnnotationDeploymentIntent)
	return changed
}

// WithEpoch returns a copy of the leader-election Lease that holds the epoch and the template it
// was claimed for.
func WithEpoch(lease *coordinationv1.Lease, epoch uint64, template fencing.TemplateRef) *coordinationv1.Lease {
	return withAnnotations(lease, map[string]string{
		v1alpha1.AnnotationLeaderEpoch: strconv.FormatUint(epoch, 10),
		AnnotationLeaderTemplate:       template.UID + "/" + template.Name,
	})
}

// WithoutHolder returns a released copy of the leader-election Lease, which any candidate can
// acquire immediately. It preserves the epoch and the transition count, so that both keep
// increasing.
func WithoutHolder(lease *coordinationv1.Lease) *coordinationv1.Lease {
	changed := lease.DeepCopy()
	changed.Spec.HolderIdentity = ptr.To("")
	changed.Spec.LeaseDurationSeconds = ptr.To[int32](1)
	return changed
}

func withAnnotations(lease *coordinationv1.Lease, added map[string]string) *coordinationv1.Lease {
	changed := lease.DeepCopy()
	changed.Annotations = labels.Merge(changed.Annotations, added)
	return changed
}
