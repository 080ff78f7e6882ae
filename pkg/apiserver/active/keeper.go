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

// keep reconciles the EndpointSlice until ctx ends.
func (r *Replica) keep(ctx context.Context) {
	for ctx.Err() == nil {
		pause := checkPeriod
		if err := r.step(ctx); err != nil && ctx.Err() == nil {
			pause = hurry
			// Conflicts happen when a successor was faster, and are looked at again.
			if !apierrors.IsConflict(err) {
				utilruntime.HandleErrorWithContext(ctx, err, "Could not reconcile the endpoint slice, will retry")
			}
		}
		select {
		case <-ctx.Done():
		case <-r.wake:
		case <-time.After(pause):
		}
	}
}

func (r *Replica) step(ctx context.Context) error {
	r.mu.Lock()
	now, lost := r.role, r.lost
	r.mu.Unlock()
	switch now {
	case leading:
		return r.lead(ctx)
	case former:
		led, err := r.ledHere(ctx)
		// A replica that cannot even read that is replaced once the Lease has expired,
		// and clients that stayed would see stale views.
		if err != nil && time.Since(lost) < leaseDuration || led {
			return err
		}
		if r.leave() {
			klog.FromContext(ctx).Info("Became a standby, because clients are led elsewhere")
		}
	}
	return nil
}

// lead makes the EndpointSlice lead here. The order is what fences a replica that
// was paused: the slice, then the Lease, then a write over the slice as read.
func (r *Replica) lead(ctx context.Context) error {
	slice, err := r.Slices.Get(ctx, r.sliceName(), metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		// A right to apply, unlike one to create, can be confined to a name.
		slice, err = r.Slices.Apply(ctx, r.newSlice(), metav1.ApplyOptions{FieldManager: fieldManager})
	}
	if err != nil {
		return fmt.Errorf("reading the endpoint slice: %w", err)
	}
	changed, err := leadingTo(slice, r.Address)
	if err != nil || changed == nil {
		return err
	}
	lease, err := r.readLease(ctx)
	if err != nil || holder(lease) != r.lock.identity {
		return err
	}
	if _, err := r.Slices.Update(ctx, changed, metav1.UpdateOptions{}); err != nil {
		return fmt.Errorf("writing the endpoint slice: %w", err)
	}
	klog.FromContext(ctx).Info("Became the active replica", "address", r.Address, "endpointSlice", klog.KObj(slice))
	return nil
}

func (r *Replica) ledHere(ctx context.Context) (bool, error) {
	slice, err := r.Slices.Get(ctx, r.sliceName(), metav1.GetOptions{})
	if err != nil {
		return false, fmt.Errorf("reading the endpoint slice: %w", err)
	}
	return leadsTo(slice, r.Address), nil
}

// HandOver ends Run, gives the Lease to a standby, and returns when no client is
// sent here any more: the EndpointSlice leads elsewhere, and has for a moment. The
// server must serve until then. A standby returns at once. If no standby takes over
// within the limit, the EndpointSlice is emptied, because clients of an address
// without a listener wait instead of being refused. It can be called once.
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
	r.mu.Lock()
	now := r.role
	r.mu.Unlock()
	if now == standby {
		return
	}
	if err := r.lock.release(limited); err != nil {
		// The successor waits until the Lease runs out, which is within the limit.
		utilruntime.HandleErrorWithContext(ctx, err, "Releasing the Lease failed")
	}
	began := time.Now()
	err := wait.PollUntilContextCancel(limited, hurry, true, func(ctx context.Context) (bool, error) {
		led, err := r.ledHere(ctx)
		return err == nil && !led, nil
	})
	if err == nil {
		klog.FromContext(ctx).Info("Handed over to another replica", "seconds", time.Since(began).Seconds())
		// Clients connect again from now on. The history stays until the process ends.
		r.mu.Lock()
		r.left = time.Now()
		r.mu.Unlock()
		time.Sleep(r.Lag)
		return
	}
	klog.FromContext(ctx).Info("Found no successor", "limit", r.HandOverLimit)
	if err := r.withdraw(ctx); err != nil {
		utilruntime.HandleErrorWithContext(ctx, err, "Leaving the endpoint slice failed")
	}
}

// withdraw empties the EndpointSlice if it still leads here.
func (r *Replica) withdraw(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, RenewDeadline)
	defer cancel()
	slice, err := r.Slices.Get(ctx, r.sliceName(), metav1.GetOptions{})
	if err != nil {
		return fmt.Errorf("reading the endpoint slice: %w", err)
	}
	if !leadsTo(slice, r.Address) {
		return nil
	}
	slice.Endpoints = nil
	if _, err := r.Slices.Update(ctx, slice, metav1.UpdateOptions{}); err != nil {
		return fmt.Errorf("emptying the endpoint slice: %w", err)
	}
	return nil
}

// fieldManager writes the EndpointSlice.
const fieldManager = "holdfast-apiserver"

// SliceClient is what is needed of the EndpointSlices of one namespace.
type SliceClient interface {
	Get(ctx context.Context, name string, opts metav1.GetOptions) (*discoveryv1.EndpointSlice, error)
	Update(ctx context.Context, slice *discoveryv1.EndpointSlice, opts metav1.UpdateOptions) (*discoveryv1.EndpointSlice, error)
	Apply(ctx context.Context, slice *applydiscoveryv1.EndpointSliceApplyConfiguration, opts metav1.ApplyOptions) (*discoveryv1.EndpointSlice, error)
}

// leadsTo tells whether requests may be sent to address.
func leadsTo(slice *discoveryv1.EndpointSlice, address string) bool {
	return slices.ContainsFunc(slice.Endpoints, func(e discoveryv1.Endpoint) bool {
		return slices.Contains(e.Addresses, address)
	})
}

// leadingTo returns the slice that leads to address alone, or nil if it does.
func leadingTo(slice *discoveryv1.EndpointSlice, address string) (*discoveryv1.EndpointSlice, error) {
	if want := addressType(address); slice.AddressType != want {
		return nil, fmt.Errorf("endpoint slice %s/%s is for addresses of type %s, and ours, %s, is of type %s",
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

// sliceName is the name of the EndpointSlice.
func (s *Settings) sliceName() string { return s.Service + "-active" }

// newSlice is what the manifests bring, for tools that leave EndpointSlices out. Without
// endpoints: applied by a replica that was paused, it takes nothing from its successor.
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
