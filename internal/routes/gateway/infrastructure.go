package gateway

import (
	"maps"
	"path"
	"slices"
	"strings"

	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/utils/ptr"
	v1 "sigs.k8s.io/gateway-api/apis/v1"
)

// anyValue stands for every value of an annotation except "false".
const anyValue = ""

// internalAnnotations has the values with which clouds and other implementations are asked for a load balancer that is
// not public. The keys have no prefix, because several have had more than one.
var internalAnnotations = map[string]string{
	"aws-load-balancer-internal":               anyValue,
	"aws-load-balancer-scheme":                 "internal",
	"scheme":                                   "internal", // AWS Application Load Balancer
	"azure-load-balancer-internal":             anyValue,
	"load-balancer-type":                       "internal", // Google Cloud
	"alibaba-cloud-loadbalancer-address-type":  "intranet",
	"do-loadbalancer-network":                  "internal",
	"disable-public-network":                   anyValue, // Hetzner
	"ibm-load-balancer-cloud-provider-ip-type": "private",
	"oci-load-balancer-internal":               anyValue,
	"internal":                                 "true", // Oracle's network load balancer
	"openstack-internal-load-balancer":         anyValue,
	"qcloud-loadbalancer-internal-subnetid":    anyValue,
	"scw-loadbalancer-private":                 anyValue,
	"load-balancer-source-ranges":              anyValue,
	"service-type":                             "clusterip", // Istio
	// A pool or an address of MetalLB, kube-vip or Cilium can be private.
	"address-pool":    anyValue,
	"loadBalancerIPs": anyValue,
	"lb-ipam-ips":     anyValue,
	"ips":             anyValue,
}

// loadBalancerRequest names the annotations with which a Gateway asks for a load balancer of its own, or returns "".
//
// Only a "*" in gatewayAPI.gateways skips such a Gateway. If it is listed by name, it is served on the fleet's address, and
// the annotations have no effect.
func (gw *Gateway) loadBalancerRequest() string {
	if gw.Spec.Infrastructure != nil && len(gw.Spec.Infrastructure.Annotations) > 0 {
		return "spec.infrastructure.annotations"
	}

	for _, key := range slices.Sorted(maps.Keys(gw.Annotations)) {
		value := strings.ToLower(gw.Annotations[key])
		internal, isListed := internalAnnotations[path.Base(key)]
		if isListed && (value == internal || internal == anyValue && value != "false") {
			return "the annotation " + key
		}
	}
	return ""
}

// checkInfrastructure refuses a Gateway that may not be meant for the fleet's address.
func (g *Graph) checkInfrastructure(source *Gateway) fault {
	const ownFleet = "give an internal Gateway a fleet of its own"
	const fix = "; " + ownFleet + ", and remove the field only if the Gateway may have its fleet's address"
	if source.Spec.Infrastructure != nil && source.Spec.Infrastructure.ParametersRef != nil {
		return newFault(v1.GatewayReasonInvalidParameters, "spec.infrastructure.parametersRef is not supported"+fix)
	}

	config := g.in.Options.GatewayAPI
	if request := source.loadBalancerRequest(); request != "" && !config.Names(source.Namespace, source.Name) {
		return newFault(v1.GatewayReasonInvalidParameters, "the Gateway asks for its own load balancer with %s, so no wildcard admits it; "+
			"%s, and add %s/%s to spec.ingress.gatewayAPI.gateways of the fleet whose address it may have",
			request, ownFleet, source.Namespace, source.Name)
	}

	for at, address := range source.Spec.Addresses {
		kind := ptr.Deref(address.Type, v1.IPAddressType)
		switch {
		case kind != v1.IPAddressType && kind != v1.HostnameAddressType:
			return newFault(v1.GatewayReasonUnsupportedAddress, "the type of spec.addresses[%d] is not supported"+fix, at)
		case address.Value != "" && !g.claimAddress(address.Value):
			return newFault(v1.GatewayReasonAddressNotUsable, "spec.addresses[%d] is not an address of the fleet"+fix, at)
		}
	}
	return fault{}
}

// claimAddress records an address in g.Addresses if it is the fleet's, and reports whether it is. While the fleet has no
// address, those of the served output count. For example, recreating the load balancer's Service must remove no route.
func (g *Graph) claimAddress(address string) bool {
	isOurs := slices.ContainsFunc(g.in.Addresses, func(a networkingv1.IngressLoadBalancerIngress) bool {
		return a.IP == address || a.Hostname == address
	})
	if len(g.in.Addresses) == 0 {
		isOurs = g.in.ServedAddresses.Has(address)
	}

	if isOurs {
		g.Addresses.Insert(address)
	}
	return isOurs
}
