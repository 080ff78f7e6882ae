package active

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	utilruntime "k8s.io/apimachinery/pkg/util/runtime"
	"k8s.io/apimachinery/pkg/util/wait"
	applydiscoveryv1 "k8s.io/client-go/applyconfigurations/discovery/v1"
	"k8s.io/klog/v2"
	"k8s.io/utils/ptr"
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
		select {
		case <-ctx.Done():
		case <-r.wake:
		case <-time.After(delay):
		}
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
	changed, err := desiredSlice(slice, r.Address)
	if err != nil || changed == nil {
		return err
	}
	lease, err := r.readLease(ctx)
	if err != nil || holder(lease) != r.lock.identity {
		return err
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
	return hasAddress(slice, r.Address), nil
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
	if err := r.lock.release(limited); err != nil {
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
	ctx, cancel := context.WithTimeout(ctx, RenewDeadline)
	defer cancel()
	slice, err := r.Slices.Get(ctx, r.sliceName(), metav1.GetOptions{})
	if err != nil {
		return fmt.Errorf("reading the EndpointSlice: %w", err)
	}
	if !hasAddress(slice, r.Address) {
		return nil
	}
	slice.Endpoints = nil
	if _, err := r.Slices.Update(ctx, slice, metav1.UpdateOptions{}); err != nil {
		return fmt.Errorf("clearing the EndpointSlice: %w", err)
	}
	return r.syncEndpoints(ctx)
}

// fieldManager is the field manager and the managed-by label of a recreated EndpointSlice.
const fieldManager = "holdfast-apiserver"

// SliceClient is the subset of a namespaced EndpointSlice client that this package uses.
type SliceClient interface {
	Get(ctx context.Context, name string, opts metav1.GetOptions) (*discoveryv1.EndpointSlice, error)
	Update(ctx context.Context, slice *discoveryv1.EndpointSlice, opts metav1.UpdateOptions) (*discoveryv1.EndpointSlice, error)
	Apply(ctx context.Context, slice *applydiscoveryv1.EndpointSliceApplyConfiguration, opts metav1.ApplyOptions) (*discoveryv1.EndpointSlice, error)
}

// hasAddress reports whether any endpoint of the slice has the given address.
func hasAddress(slice *discoveryv1.EndpointSlice, address string) bool {
	return slices.ContainsFunc(slice.Endpoints, func(e discoveryv1.Endpoint) bool {
		return slices.Contains(e.Addresses, address)
	})
}

// desiredSlice returns a copy of slice with address as its only, ready endpoint. It returns nil if
// no update is needed, and an error if the IP families differ.
func desiredSlice(slice *discoveryv1.EndpointSlice, address string) (*discoveryv1.EndpointSlice, error) {
	if want := addressType(address); slice.AddressType != want {
		return nil, fmt.Errorf("EndpointSlice %s/%s has address type %s, but this replica's address %s is %s",
			slice.Namespace, slice.Name, slice.AddressType, address, want)
	}
	if len(slice.Endpoints) == 1 && slices.Equal(slice.Endpoints[0].Addresses, []string{address}) &&
		ptr.Deref(slice.Endpoints[0].Conditions.Ready, true) {
		return nil, nil
	}
	changed := slice.DeepCopy()
	changed.Endpoints = []discoveryv1.Endpoint{{
		Addresses:  []string{address},
		Conditions: discoveryv1.EndpointConditions{Ready: ptr.To(true), Serving: ptr.To(true), Terminating: ptr.To(false)},
	}}
	return changed, nil
}

// sliceName returns the name of the EndpointSlice.
func (s *Settings) sliceName() string { return s.Service + "-active" }

// newSlice returns the same EndpointSlice as the manifests, for when it was deleted or a
// deployment tool skipped it. It has no endpoints, so a replica that applies it after a pause
// cannot overwrite its successor's address.
func (s *Settings) newSlice() *applydiscoveryv1.EndpointSliceApplyConfiguration {
	return applydiscoveryv1.EndpointSlice(s.sliceName(), s.Namespace).
		WithLabels(map[string]string{discoveryv1.LabelServiceName: s.Service, discoveryv1.LabelManagedBy: fieldManager}).
		WithAddressType(addressType(s.Address)).
		WithPorts(applydiscoveryv1.EndpointPort().WithName("https").WithPort(s.Port).WithProtocol(corev1.ProtocolTCP))
}

func addressType(address string) discoveryv1.AddressType {
	if parsed, err := netip.ParseAddr(address); err == nil && parsed.Is6() {
		return discoveryv1.AddressTypeIPv6
	}
	return discoveryv1.AddressTypeIPv4
}
