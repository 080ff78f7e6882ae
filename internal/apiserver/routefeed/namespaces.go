package routefeed

import (
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// NamespaceCreated returns when a namespace was created. The result is current only while Check succeeds.
func (f *Feed) NamespaceCreated(name string) (created time.Time, exists bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	namespace := f.namespaces.get(metav1.NamespaceNone, name)
	if namespace == nil {
		return time.Time{}, false
	}
	return namespace.CreationTimestamp.Time, true
}

// MayReportOn reports whether the fleets in one namespace may report on the objects of another.
func (f *Feed) MayReportOn(fleetNamespace, namespace string) bool {
	return f.allowed[fleetNamespace].HasAny(metav1.NamespaceAll, namespace)
}
