package record

import (
	"fmt"
	"maps"
	"math"
	"strconv"
	"strings"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/fencing"
)

// AnnotationLeaderTemplate is written to the leader-election Lease with the
// epoch: UID and name of the template that the term leads. Two templates that
// were given one Lease find out by it. Earlier releases neither write nor read it.
const AnnotationLeaderTemplate = "haproxy-haptic.org/leader-template"

// AnnotationRehearsal holds a fencing.Rehearsal on the retained-state Lease. Only
// our leaders write it.
const AnnotationRehearsal = "haproxy-haptic.org/rehearsal"

// ElectionLease translates the leader-election Lease. Nil is a Lease that does
// not exist.
func ElectionLease(lease *coordinationv1.Lease) fencing.ElectionLease {
	if lease == nil {
		return fencing.ElectionLease{}
	}
	recorded, present := lease.Annotations[v1alpha1.AnnotationDeploymentIntent]
	l := fencing.ElectionLease{
		Exists:      true,
		UID:         string(lease.UID),
		Copy:        fencing.ReadCopy(recorded, present),
		Holder:      ptr.Deref(lease.Spec.HolderIdentity, ""),
		Transitions: ptr.Deref(lease.Spec.LeaseTransitions, 0),
	}
	if uid, name, found := strings.Cut(lease.Annotations[AnnotationLeaderTemplate], "/"); found {
		l.Template = fencing.TemplateRef{Name: name, UID: uid}
	}
	if text, ok := lease.Annotations[v1alpha1.AnnotationLeaderEpoch]; ok {
		l.EpochPresent = true
		var err error
		if l.Epoch, err = strconv.ParseUint(text, 10, 64); err != nil {
			l.Epoch, l.EpochErr = 0, fmt.Errorf("%w: annotation %s is not a decimal epoch", fencing.ErrUnreadable, v1alpha1.AnnotationLeaderEpoch)
		}
	}
	return l
}

// RenewedAt is when a Lease was renewed last, by the clock of the API server where that is
// stored: the holder's may be wrong.
func RenewedAt(lease *coordinationv1.Lease) time.Time {
	for _, entry := range lease.ManagedFields {
		if entry.Time != nil && entry.FieldsV1 != nil && strings.Contains(entry.FieldsV1.GetRawString(), `"f:renewTime"`) {
			return entry.Time.Time
		}
	}
	return ptr.Deref(lease.Spec.RenewTime, metav1.MicroTime{}).Time
}

// RetainedLease translates the retained-state Lease. Nil is a Lease that does
// not exist. An owner counts with its group and kind only.
func RetainedLease(lease *coordinationv1.Lease) fencing.RetainedLease {
	if lease == nil {
		return fencing.RetainedLease{}
	}
	r := fencing.RetainedLease{
		Exists:      true,
		Terminating: lease.DeletionTimestamp != nil,
		Intent:      fencing.ReadIntent(lease.Annotations[v1alpha1.AnnotationDeploymentIntent]),
		Rehearsal:   fencing.ReadRehearsal(lease.Annotations[AnnotationRehearsal]),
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

// NewRetainedLease is the retained-state Lease before it is stored: owned by
// the template, so that it goes with it, and holding the intent.
func NewRetainedLease(namespace, name string, template fencing.TemplateRef, intent fencing.Intent) *coordinationv1.Lease {
	return Claimed(&coordinationv1.Lease{ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: name}}, template, intent)
}

// Claimed is a copy of a retained-state Lease that holds the intent and has an owner:
// the template, unless there is one.
func Claimed(lease *coordinationv1.Lease, template fencing.TemplateRef, intent fencing.Intent) *coordinationv1.Lease {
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

// WithIntent is a copy of the Lease that holds the intent.
func WithIntent(lease *coordinationv1.Lease, intent fencing.Intent) *coordinationv1.Lease {
	return withAnnotations(lease, map[string]string{v1alpha1.AnnotationDeploymentIntent: intent.Encode()})
}

// WithRehearsal is a copy of a retained-state Lease that holds the rehearsal.
func WithRehearsal(lease *coordinationv1.Lease, rehearsal *fencing.Rehearsal) *coordinationv1.Lease {
	return withAnnotations(lease, map[string]string{AnnotationRehearsal: rehearsal.Encode()})
}

// Renumbered is a copy of a retained-state Lease that differs in a number without
// a meaning. The server keeps the version of an object that a write does not
// change, and then an earlier write for that version may still land.
func Renumbered(lease *coordinationv1.Lease) *coordinationv1.Lease {
	changed, next := lease.DeepCopy(), int32(1)
	if n := changed.Spec.LeaseTransitions; n != nil && *n < math.MaxInt32 {
		next = *n + 1
	}
	changed.Spec.LeaseTransitions = &next
	return changed
}

// WithoutIntent is a copy of the Lease that holds no intent.
func WithoutIntent(lease *coordinationv1.Lease) *coordinationv1.Lease {
	changed := lease.DeepCopy()
	delete(changed.Annotations, v1alpha1.AnnotationDeploymentIntent)
	return changed
}

// WithEpoch is a copy of the leader-election Lease that holds the epoch and
// names the template it was claimed for.
func WithEpoch(lease *coordinationv1.Lease, epoch uint64, template fencing.TemplateRef) *coordinationv1.Lease {
	return withAnnotations(lease, map[string]string{
		v1alpha1.AnnotationLeaderEpoch: strconv.FormatUint(epoch, 10),
		AnnotationLeaderTemplate:       template.UID + "/" + template.Name,
	})
}

// WithoutHolder is a copy of the leader-election Lease that any candidate may take at
// once. Epoch and transitions stay, so that both keep counting.
func WithoutHolder(lease *coordinationv1.Lease) *coordinationv1.Lease {
	changed := lease.DeepCopy()
	changed.Spec.HolderIdentity, changed.Spec.LeaseDurationSeconds = ptr.To(""), ptr.To[int32](1)
	return changed
}

func withAnnotations(lease *coordinationv1.Lease, added map[string]string) *coordinationv1.Lease {
	changed := lease.DeepCopy()
	if changed.Annotations == nil {
		changed.Annotations = map[string]string{}
	}
	maps.Copy(changed.Annotations, added)
	return changed
}
