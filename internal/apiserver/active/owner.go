package active

import (
	"context"
	"sync/atomic"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	utilruntime "k8s.io/apimachinery/pkg/util/runtime"
	"k8s.io/apimachinery/pkg/util/wait"
)

// ServiceClient is the subset of a namespaced Service client that this package uses.
type ServiceClient interface {
	Get(ctx context.Context, name string, opts metav1.GetOptions) (*corev1.Service, error)
}

// owner is the Service as last read. It is remembered after the Service is deleted, so that the
// garbage collector also deletes what a replica creates during an uninstallation.
type owner struct {
	reference atomic.Pointer[metav1.OwnerReference]
}

// follow reads the Service until ctx is done. The election does not depend on it.
func (o *owner) follow(ctx context.Context, services ServiceClient, name string) {
	wait.UntilWithContext(ctx, func(ctx context.Context) {
		service, err := services.Get(ctx, name, metav1.GetOptions{})
		if err == nil {
			o.reference.Store(&metav1.OwnerReference{APIVersion: "v1", Kind: "Service", Name: name, UID: service.UID})
		} else if ctx.Err() == nil {
			utilruntime.HandleErrorWithContext(ctx, err, "Could not read the Service, will retry")
		}
	}, syncPeriod)
}

// adopt makes the Service the object's only owner. It does nothing until the Service has been read.
func (o *owner) adopt(object metav1.Object) {
	if reference := o.reference.Load(); reference != nil {
		object.SetOwnerReferences([]metav1.OwnerReference{*reference})
	}
}
