package ingress

import (
	"net/netip"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
)

type serviceUpstream struct{ enabled bool }

var serviceUpstreamFeature = register(feature[serviceUpstream]{
	annotations: []annotation[serviceUpstream]{{
		keys: keys(ingressNginx, "service-upstream"),
		description: "`true` sends requests to the cluster IP, if the namespace is in [`serviceUpstreamNamespaces`](templating.md#ingress-settings) and the Service has a selector. " +
			"Otherwise, and while the Service has an endpoint with a forbidden address, they go to the pods.",
		parse: func(s *serviceUpstream, value string) (err error) {
			s.enabled, err = parseBool(value)
			return err
		},
	}},
	apply: func(s *serviceUpstream, r *routeConfig) { r.wantsClusterIP = s.enabled },
})

// clusterIPOf returns the address for service-upstream, or reports why there is none. The operator must allow it,
// because a node forwards to a new endpoint before the controller has checked its address.
func (d *decision) clusterIPOf(subject Object, service *corev1.Service) netip.Addr {
	const effect = "annotation " + ingressNginx + "service-upstream has no effect, so requests go to the pods; "
	address, err := netip.ParseAddr(service.Spec.ClusterIP)
	switch {
	case !d.options.allowsServiceUpstream(service.Namespace):
		d.report(subject, ReasonAnnotationNotApplied, effect+"ask the operator to add this namespace to serviceUpstreamNamespaces")
	case err != nil || !mayBeServer(address) || len(service.Spec.Selector) == 0:
		d.report(subject, ReasonAnnotationNotApplied, effect+"give Service %s a cluster IP and a selector", service.Name)
	default:
		return address.Unmap()
	}
	return netip.Addr{}
}

// hasForbiddenAddress reports whether a cluster IP could lead to an address that must not be a server.
func hasForbiddenAddress(slice *discoveryv1.EndpointSlice) bool {
	for i := range slice.Endpoints {
		for _, given := range slice.Endpoints[i].Addresses {
			if address, err := netip.ParseAddr(given); err != nil || !mayBeServer(address) {
				return true
			}
		}
	}
	return slice.AddressType == discoveryv1.AddressTypeFQDN
}
