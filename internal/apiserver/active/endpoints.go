package active

import (
	"context"
	"fmt"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	applycorev1 "k8s.io/client-go/applyconfigurations/core/v1"
	applymetav1 "k8s.io/client-go/applyconfigurations/meta/v1"
	"k8s.io/utils/ptr"
)

// legacyEndpoints is deprecated, but the aggregator of Kubernetes 1.33 and earlier reads nothing
// else.
type legacyEndpoints = corev1.Endpoints //nolint:staticcheck // see above

//nolint:staticcheck // Deprecated for the same reason as legacyEndpoints.
type legacyEndpointsConfiguration = applycorev1.EndpointsApplyConfiguration

// EndpointsClient is the subset of a namespaced Endpoints client that this package uses.
type EndpointsClient interface {
	Get(ctx context.Context, name string, opts metav1.GetOptions) (*legacyEndpoints, error)
	Update(ctx context.Context, endpoints *legacyEndpoints, opts metav1.UpdateOptions) (*legacyEndpoints, error)
	Apply(ctx context.Context, endpoints *legacyEndpointsConfiguration, opts metav1.ApplyOptions) (*legacyEndpoints, error)
}

// syncEndpoints copies the EndpointSlice to the Service's Endpoints. It does so on every Kubernetes
// version, because a control plane runs two versions while it is upgraded.
//
// The Endpoints are read before the slice, so a replica that was paused gets a conflict instead of
// overwriting its successor's address.
func (r *Replica) syncEndpoints(ctx context.Context) error {
	endpoints, err := r.Endpoints.Get(ctx, r.Service, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		endpoints, err = r.createEndpoints(ctx)
	}
	if err != nil {
		return fmt.Errorf("reading the Endpoints: %w", err)
	}

	slice, err := r.Slices.Get(ctx, r.sliceName(), metav1.GetOptions{})
	if err != nil {
		return fmt.Errorf("reading the EndpointSlice: %w", err)
	}

	desired := desiredEndpoints(endpoints, slice)
	if equality.Semantic.DeepEqual(endpoints, desired) {
		return nil
	}
	if _, err := r.Endpoints.Update(ctx, desired, metav1.UpdateOptions{}); err != nil {
		return fmt.Errorf("updating the Endpoints: %w", err)
	}
	return nil
}

// createEndpoints creates empty Endpoints that the EndpointSlice owns. Kubernetes deletes Endpoints
// with their Service, but a replica that stops later during an uninstallation creates them again.
// The owner reference lets the garbage collector delete those.
func (r *Replica) createEndpoints(ctx context.Context) (*legacyEndpoints, error) {
	slice, err := r.Slices.Get(ctx, r.sliceName(), metav1.GetOptions{})
	if err != nil {
		return nil, fmt.Errorf("reading their owner: %w", err)
	}
	owner := applymetav1.OwnerReference().
		WithAPIVersion(discoveryv1.SchemeGroupVersion.String()).WithKind("EndpointSlice").WithName(slice.Name).WithUID(slice.UID)
	empty := applycorev1.Endpoints(r.Service, r.Namespace).
		WithLabels(map[string]string{discoveryv1.LabelSkipMirror: "true"}).WithOwnerReferences(owner)
	return r.Endpoints.Apply(ctx, empty, metav1.ApplyOptions{FieldManager: fieldManager})
}

// desiredEndpoints returns a copy of endpoints with the addresses and ports of slice.
func desiredEndpoints(endpoints *legacyEndpoints, slice *discoveryv1.EndpointSlice) *legacyEndpoints {
	desired := endpoints.DeepCopy()

	// Without this label, Kubernetes would copy the Endpoints to a second EndpointSlice, which
	// would keep a dead replica's address while kube-controller-manager is down.
	metav1.SetMetaDataLabel(&desired.ObjectMeta, discoveryv1.LabelSkipMirror, "true")
	var addresses []corev1.EndpointAddress
	for _, endpoint := range slice.Endpoints {
		for _, address := range endpoint.Addresses {
			addresses = append(addresses, corev1.EndpointAddress{IP: address})
		}
	}

	var ports []corev1.EndpointPort
	for _, port := range slice.Ports {
		ports = append(ports, corev1.EndpointPort{
			Name:     ptr.Deref(port.Name, ""),
			Port:     ptr.Deref(port.Port, 0),
			Protocol: corev1.ProtocolTCP,
		})
	}

	desired.Subsets = nil
	if len(addresses) > 0 {
		desired.Subsets = []corev1.EndpointSubset{{Addresses: addresses, Ports: ports}} //nolint:staticcheck // see legacyEndpoints
	}
	return desired
}
