package active

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	utilruntime "k8s.io/apimachinery/pkg/util/runtime"
	"k8s.io/apimachinery/pkg/util/wait"
	applydiscoveryv1 "k8s.io/client-go/applyconfigurations/discovery/v1"
	applymetav1 "k8s.io/client-go/applyconfigurations/meta/v1"
	"k8s.io/client-go/util/retry"
	"k8s.io/klog/v2"
	"k8s.io/utils/ptr"

	"github.com/holdfast-project/holdfast/internal/util/wakeup"
)

// runSliceSync reconciles the EndpointSlice until ctx is done.
func (r *Replica) runSliceSync(ctx context.Context) {
	for ctx.Err() == nil {
		delay := syncPeriod
		if err := r.syncSlice(ctx); err != nil && ctx.Err() == nil {
			delay = pollInterval
			// A conflict is expected when a successor wrote first. Retry without logging it.
			if !apierrors.IsConflict(err) {
				utilruntime.HandleErrorWithContext(ctx, err, "Could not reconcile the EndpointSlice, will retry")
			}
		}

		wakeup.Sleep(ctx, delay, r.wake)
	}
}

func (r *Replica) syncSlice(ctx context.Context) error {
	r.mu.Lock()
	currentRole := r.role
	lost := r.lostAt
	r.mu.Unlock()
	switch currentRole {
	case roleLeader:
		if err := r.claimSlice(ctx); err != nil {
			return err
		}
		return r.syncEndpoints(ctx)
	case roleFormerLeader:
		pointsHere, err := r.slicePointsHere(ctx)
		// If the EndpointSlice cannot be read, assume a successor once the Lease has expired.
		// Clients that stayed on this replica would see stale views.
		mayPointHere := err != nil && time.Since(lost) < leaseDuration
		if mayPointHere || pointsHere {
			return err
		}
		if r.becomeStandby() {
			klog.FromContext(ctx).Info("Became a standby because another replica is active")
		}
	}
	return nil
}

// claimSlice points the EndpointSlice to this replica. The order of the requests fences a replica
// that was paused: read the slice, confirm the Lease, and update the slice with the resource
// version that was read.
func (r *Replica) claimSlice(ctx context.Context) error {
	slice, err := r.Slices.Get(ctx, r.sliceName(), metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		// Use apply, because RBAC can restrict it to one name, unlike create.
		slice, err = r.Slices.Apply(ctx, r.newSlice(), metav1.ApplyOptions{FieldManager: fieldManager})
	}
	if err != nil {
		return fmt.Errorf("reading the EndpointSlice: %w", err)
	}

	changed := r.desiredSlice(slice)
	if equality.Semantic.DeepEqual(slice, changed) {
		return nil
	}

	lease, err := r.readLease(ctx)
	if err != nil || holder(lease) != r.lock.identity {
		return err
	}
	if slice.AddressType != changed.AddressType {
		// The address type is immutable, so the slice must be created again.
		unchanged := &metav1.Preconditions{UID: &slice.UID, ResourceVersion: &slice.ResourceVersion}
		if err := r.Slices.Delete(ctx, slice.Name, metav1.DeleteOptions{Preconditions: unchanged}); err != nil {
			return fmt.Errorf("deleting the EndpointSlice of another IP family: %w", err)
		}
		return nil
	}
	if _, err := r.Slices.Update(ctx, changed, metav1.UpdateOptions{}); err != nil {
		return fmt.Errorf("updating the EndpointSlice: %w", err)
	}

	klog.FromContext(ctx).Info("Became the active replica", "address", r.Address, "endpointSlice", klog.KObj(slice))
	return nil
}

func (r *Replica) slicePointsHere(ctx context.Context) (bool, error) {
	slice, err := r.Slices.Get(ctx, r.sliceName(), metav1.GetOptions{})
	if err != nil {
		return false, fmt.Errorf("reading the EndpointSlice: %w", err)
	}
	return r.isTargetOf(slice), nil
}

// HandOver stops Run, releases the Lease and blocks until clients no longer reach this replica,
// which is Lag after the EndpointSlice points elsewhere. The server must keep serving until it
// returns. On a standby it returns immediately.
//
// If no replica takes over within HandOverLimit, HandOver removes this replica's address from the
// EndpointSlice. Requests to a dead address would hang instead of failing fast.
//
// It must be called only once.
func (r *Replica) HandOver(ctx context.Context) {
	ctx = klog.NewContext(ctx, klog.FromContext(ctx).WithName("active"))
	close(r.stopping)
	limited, cancel := context.WithTimeout(ctx, r.HandOverLimit)
	defer cancel()
	select {
	case <-r.stopped:
	case <-limited.Done():
		return
	}

	if r.currentRole() == roleStandby {
		return
	}

	// A slow renewal can still be stored after the elector has canceled it, and cause a conflict.
	if err := retry.RetryOnConflict(retry.DefaultRetry, func() error { return r.lock.release(limited) }); err != nil {
		// A successor can still take over when the Lease expires, which is within HandOverLimit.
		utilruntime.HandleErrorWithContext(ctx, err, "Releasing the Lease failed")
	}

	began := time.Now()
	err := wait.PollUntilContextCancel(limited, pollInterval, true, func(ctx context.Context) (bool, error) {
		pointsHere, err := r.slicePointsHere(ctx)
		return err == nil && !pointsHere, nil
	})
	if err == nil {
		klog.FromContext(ctx).Info("Handed over to another replica", "seconds", time.Since(began).Seconds())
		time.Sleep(r.Lag)
		return
	}

	klog.FromContext(ctx).Info("No replica took over within the handover limit", "limit", r.HandOverLimit)
	if err := r.withdraw(ctx); err != nil {
		utilruntime.HandleErrorWithContext(ctx, err, "Could not remove this replica from the EndpointSlice")
	}
}

// withdraw empties the EndpointSlice and the Endpoints if the slice still points to this replica.
func (r *Replica) withdraw(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, withdrawTimeout)
	defer cancel()
	slice, err := r.Slices.Get(ctx, r.sliceName(), metav1.GetOptions{})
	if err != nil {
		return fmt.Errorf("reading the EndpointSlice: %w", err)
	}
	if !r.isTargetOf(slice) {
		return nil
	}

	slice.Endpoints = nil
	if _, err := r.Slices.Update(ctx, slice, metav1.UpdateOptions{}); err != nil {
		return fmt.Errorf("clearing the EndpointSlice: %w", err)
	}
	return r.syncEndpoints(ctx)
}

// fieldManager is the field manager and the managed-by label of the EndpointSlice.
const fieldManager = "holdfast-apiserver"

// portName is the name of the Service's port. Kubernetes ignores the EndpointSlice if they differ.
const portName = "https"

// SliceClient is the subset of a namespaced EndpointSlice client that this package uses.
type SliceClient interface {
	Get(ctx context.Context, name string, opts metav1.GetOptions) (*discoveryv1.EndpointSlice, error)
	Update(ctx context.Context, slice *discoveryv1.EndpointSlice, opts metav1.UpdateOptions) (*discoveryv1.EndpointSlice, error)
	Apply(
		ctx context.Context, slice *applydiscoveryv1.EndpointSliceApplyConfiguration, opts metav1.ApplyOptions,
	) (*discoveryv1.EndpointSlice, error)
	Delete(ctx context.Context, name string, opts metav1.DeleteOptions) error
}

// isTargetOf reports whether the slice has this replica's address and port. Replicas in a node's
// network can share an address.
func (s *Settings) isTargetOf(slice *discoveryv1.EndpointSlice) bool {
	hasAddress := slices.ContainsFunc(slice.Endpoints, func(e discoveryv1.Endpoint) bool { return slices.Contains(e.Addresses, s.Address) })
	hasPort := slices.ContainsFunc(slice.Ports, func(p discoveryv1.EndpointPort) bool { return ptr.Deref(p.Port, 0) == s.Port })
	return hasAddress && hasPort
}

// desiredSlice returns a copy of slice with this replica as its only, ready endpoint.
func (r *Replica) desiredSlice(slice *discoveryv1.EndpointSlice) *discoveryv1.EndpointSlice {
	changed := slice.DeepCopy()
	r.owner.adopt(changed)
	changed.AddressType = addressType(r.Address)
	changed.Ports = []discoveryv1.EndpointPort{{Name: ptr.To(portName), Port: ptr.To(r.Port), Protocol: ptr.To(corev1.ProtocolTCP)}}
	changed.Endpoints = []discoveryv1.Endpoint{{
		Addresses:  []string{r.Address},
		Conditions: discoveryv1.EndpointConditions{Ready: ptr.To(true), Serving: ptr.To(true), Terminating: ptr.To(false)},
	}}
	return changed
}

// sliceName returns the name of the EndpointSlice.
func (s *Settings) sliceName() string { return s.Service + "-active" }

// newSlice returns the EndpointSlice without endpoints, so a replica that applies it after a pause
// cannot overwrite its successor's address.
func (r *Replica) newSlice() *applydiscoveryv1.EndpointSliceApplyConfiguration {
	slice := applydiscoveryv1.EndpointSlice(r.sliceName(), r.Namespace).
		WithLabels(map[string]string{discoveryv1.LabelServiceName: r.Service, discoveryv1.LabelManagedBy: fieldManager}).
		WithAddressType(addressType(r.Address)).
		WithPorts(applydiscoveryv1.EndpointPort().WithName(portName).WithPort(r.Port).WithProtocol(corev1.ProtocolTCP))
	if o := r.owner.reference.Load(); o != nil {
		slice.WithOwnerReferences(
			applymetav1.OwnerReference().WithAPIVersion(o.APIVersion).WithKind(o.Kind).WithName(o.Name).WithUID(o.UID))
	}
	return slice
}

func addressType(address string) discoveryv1.AddressType {
	if parsed, err := netip.ParseAddr(address); err == nil && parsed.Is6() {
		return discoveryv1.AddressTypeIPv6
	}
	return discoveryv1.AddressTypeIPv4
}
