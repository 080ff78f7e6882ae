package addresses

import (
	"net/netip"
	"slices"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
)

// MetadataNetworks contain the metadata and host services of cloud providers that are not link-local.
var MetadataNetworks = []netip.Prefix{
	netip.MustParsePrefix("100.100.100.200/32"),     // Alibaba Cloud
	netip.MustParsePrefix("168.63.129.16/32"),       // Azure WireServer
	netip.MustParsePrefix("192.0.0.192/32"),         // Oracle Cloud Classic
	netip.MustParsePrefix("fd00:42::42/128"),        // Scaleway
	netip.MustParsePrefix("fd00:c1::a9fe:a9fe/128"), // Oracle Cloud
	netip.MustParsePrefix("fd00:ec2::/64"),          // AWS, including EKS Pod Identity
	netip.MustParsePrefix("fd00:a9fe:a9fe::1/128"),  // Akamai
	netip.MustParsePrefix("fd20:ce::254/128"),       // Google Cloud
}

// nat64Network embeds an IPv4 address in its last four bytes (RFC 6052).
var nat64Network = netip.MustParsePrefix("64:ff9b::/96")

// MayBeServer rejects the addresses of metadata services and disguised addresses of the proxy's
// own pod. An example is ::ffff:127.0.0.1, whereas a plain loopback address is allowed. It also rejects an address
// with an IPv6 zone, because a zone is local to a node and can contain arbitrary text.
func MayBeServer(address netip.Addr) bool {
	if nat64Network.Contains(address) {
		embedded := netip.AddrFrom4([4]byte(address.AsSlice()[12:]))
		return !embedded.IsLoopback() && MayBeServer(embedded)
	}
	if address.Zone() != "" || slices.ContainsFunc(MetadataNetworks, func(n netip.Prefix) bool { return n.Contains(address.Unmap()) }) {
		return false
	}
	isPlainLoopback := address.IsLoopback() && !address.Is4In6()
	return address.Unmap().IsGlobalUnicast() || isPlainLoopback
}

// Reserved holds the administrative ports of a fleet's pods. They never become servers, because their metrics name all
// tenants. Other ports of the same addresses are allowed, because a pod with hostNetwork shares its address.
type Reserved map[netip.AddrPort]bool

var (
	// administrativePorts are the default ports for HAProxy's probes and metrics, and for the agent.
	administrativePorts = []uint16{8404, 8405, 9444, 9445}
	// administrativePortNames are the names of those ports, and of the controller's, in the shipped manifests.
	administrativePortNames = []string{"status", "metrics", "agent", "health"}
)

// AddPod reserves the administrative ports on all addresses of a pod.
func (r Reserved) AddPod(pod *corev1.Pod) {
	ports := slices.Clone(administrativePorts)
	for i := range pod.Spec.Containers {
		for _, p := range pod.Spec.Containers[i].Ports {
			if slices.Contains(administrativePortNames, p.Name) {
				ports = append(ports, uint16(p.ContainerPort))
			}
		}
	}

	for _, given := range append([]corev1.PodIP{{IP: pod.Status.PodIP}}, pod.Status.PodIPs...) {
		address, err := netip.ParseAddr(given.IP)
		if err != nil {
			continue
		}

		for _, port := range ports {
			r[netip.AddrPortFrom(address.Unmap(), port)] = true
		}
	}
}

func (r Reserved) contains(address netip.Addr, port uint16) bool {
	if nat64Network.Contains(address) {
		address = netip.AddrFrom4([4]byte(address.AsSlice()[12:]))
	}
	return r[netip.AddrPortFrom(address.Unmap(), port)]
}

// HasForbiddenAddress reports whether the cluster IP of a slice's Service could lead to an address that must not be a
// server.
func (r Reserved) HasForbiddenAddress(slice *discoveryv1.EndpointSlice) bool {
	for i := range slice.Endpoints {
		for _, given := range slice.Endpoints[i].Addresses {
			address, err := netip.ParseAddr(given)
			if err != nil || !MayBeServer(address) {
				return true
			}

			for _, p := range slice.Ports {
				if p.Port != nil && r.contains(address, uint16(*p.Port)) {
					return true
				}
			}
		}
	}
	return slice.AddressType == discoveryv1.AddressTypeFQDN
}
