package convert

import (
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/resourceversion"
	"k8s.io/utils/ptr"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
)

// ControllerOwner returns an object's controller owner, or the zero Owner if there is none.
func ControllerOwner(m *metav1.ObjectMeta) checkpoint.Owner {
	if ref := metav1.GetControllerOfNoCopy(m); ref != nil {
		return owner(ref)
	}
	return checkpoint.Owner{}
}

func owner(o *metav1.OwnerReference) checkpoint.Owner {
	return checkpoint.Owner{
		APIVersion: o.APIVersion,
		Kind:       o.Kind,
		Name:       o.Name,
		UID:        string(o.UID),
		Controller: ptr.Deref(o.Controller, false),
	}
}

// ModifiedAt returns the time of the last write recorded in an object's managedFields, or its
// creation time. Writes to subresources only count if withStatus is set. Leave it unset for kinds
// whose status does not affect verdicts, because pod entries in the status of files change
// constantly.
func ModifiedAt(m *metav1.ObjectMeta, withStatus bool) time.Time {
	newest := m.CreationTimestamp.Time
	for i := range m.ManagedFields {
		entry := &m.ManagedFields[i]
		counts := withStatus || entry.Subresource == ""
		if counts && entry.Time != nil && entry.Time.After(newest) {
			newest = entry.Time.Time
		}
	}
	return newest
}

// ResourceVersionDecreased reports whether an object's resourceVersion is now lower than before.
// That only happens after etcd is restored from a backup. A watch from a resourceVersion seen
// before the restore then receives no events. It returns false if either version is malformed.
func ResourceVersionDecreased(before, now string) bool {
	order, err := resourceversion.CompareResourceVersion(now, before)
	return err == nil && order < 0
}
