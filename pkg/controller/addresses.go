package controller

import (
	"context"
	"encoding/json"
	"net/netip"
	"regexp"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/klog/v2"
	"k8s.io/utils/ptr"

	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/controller/fleet"
)

// addresses returns the current endpoints, or nil if the template watches no EndpointSlices or they cannot be read. It
// reads no other input, so it works even while another input blocks rendering.
func (in *inputs) addresses(ctx context.Context) *fleet.Addresses {
	in.mu.Lock()
	spec := in.lastGood // the revision that the served output was rendered from
	if len(spec.WatchedResources) == 0 {
		spec = in.newest
	}
	in.mu.Unlock()

	resources := map[string]v1alpha1.WatchedResource{}
	hasEndpoints := false
	for name, r := range spec.WatchedResources {
		isEndpoints := r.APIVersion == discoveryv1.SchemeGroupVersion.String() && r.Resources == "endpointslices"
		if isEndpoints || r.APIVersion == corev1.SchemeGroupVersion.String() && r.Resources == "services" {
			resources[name] = r
			hasEndpoints = hasEndpoints || isEndpoints
		}
	}
	if !hasEndpoints {
		return nil
	}
	var found *fleet.Addresses
	objects, err := in.watches.Snapshot(ctx, resources)
	if err == nil {
		found, err = addressesOf(&spec, objects)
	}
	if err != nil {
		klog.FromContext(ctx).V(2).Info("Could not read the endpoints to count the stale ones", "err", err)
	}
	return found
}

// addressLiteral matches text that may be an IPv4 or IPv6 address.
var addressLiteral = regexp.MustCompile(`\d+(?:\.\d+){3}|[[:xdigit:]]*(?::[[:xdigit:]]*){2,}`)

// addressesOf collects the addresses of EndpointSlices, of Services, and in the template's text.
func addressesOf(spec *v1alpha1.HAProxyTemplateConfigSpec, objects render.Snapshot) (*fleet.Addresses, error) {
	found := &fleet.Addresses{Endpoints: sets.New[netip.Addr](), Static: sets.New[netip.Addr]()}
	text, err := json.Marshal(spec)
	if err != nil {
		return nil, err
	}
	insertAddresses(found.Static, addressLiteral.FindAllString(string(text), -1))
	for _, kind := range objects {
		for _, o := range kind.Objects {
			if o.GetKind() == "Service" {
				clusterIPs, _, _ := unstructured.NestedStringSlice(o.Object, "spec", "clusterIPs")
				insertAddresses(found.Static, clusterIPs)
				continue
			}
			var slice discoveryv1.EndpointSlice
			if err := runtime.DefaultUnstructuredConverter.FromUnstructured(o.Object, &slice); err != nil {
				return nil, err
			}
			for i := range slice.Endpoints {
				if e := &slice.Endpoints[i]; ptr.Deref(e.Conditions.Ready, true) || ptr.Deref(e.Conditions.Serving, false) {
					insertAddresses(found.Endpoints, e.Addresses)
				}
			}
		}
	}
	return found, nil
}

// insertAddresses adds the texts that are IP addresses to a set.
func insertAddresses(set sets.Set[netip.Addr], texts []string) {
	for _, text := range texts {
		if address, err := netip.ParseAddr(text); err == nil {
			set.Insert(address.Unmap())
		}
	}
}
