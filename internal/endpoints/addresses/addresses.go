// Package addresses decides which endpoints of a Service become servers. It is pure.
package addresses

import (
	"net/netip"
	"slices"
	"strconv"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/utils/ptr"

	"github.com/holdfast-project/holdfast/internal/endpoints"
)

// Resolve returns the servers for a Service port, up to endpoints.MaxAddresses. service is nil if it does not exist,
// and from holds its EndpointSlices. If no endpoint is ready, those that are terminating but still serving count as ready.
//
// With key.ClusterIP, the cluster IP is the only server, unless it is unusable or could lead to a forbidden address.
func Resolve(key endpoints.Key, service *corev1.Service, from []*discoveryv1.EndpointSlice, reserved Reserved) endpoints.Answer {
	absent := endpoints.Answer{State: endpoints.Absent}
	if service == nil || service.Spec.Type == corev1.ServiceTypeExternalName {
		return absent
	}

	port := FindPort(service, key.Port)
	if port == nil {
		return absent
	}
	if key.ClusterIP {
		address := ClusterIP(service)
		if address.IsValid() && !slices.ContainsFunc(from, reserved.HasForbiddenAddress) {
			return endpoints.Answer{State: endpoints.Known, Ready: []netip.AddrPort{netip.AddrPortFrom(address, uint16(port.Port))}}
		}
	}
	if len(service.Spec.Selector) > 0 && isInTransition(service, port.Name, from) {
		return absent
	}
	return resolveSlices(service, port, from, reserved)
}

// resolveSlices returns the usable addresses that the EndpointSlices have for a port.
func resolveSlices(
	service *corev1.Service, port *corev1.ServicePort, from []*discoveryv1.EndpointSlice, reserved Reserved,
) endpoints.Answer {
	var ready, serving []netip.AddrPort
	for _, slice := range from {
		number := targetPort(slice, port.Name)
		if len(service.Spec.Ports) == 0 {
			number = uint16(port.Port) // a headless Service without ports; see FindPort
		}

		// The API server rejects loopback addresses in IPv4 and IPv6 slices. Skip FQDN slices, which escape that
		// check because "127.0.0.1" is a valid DNS name.
		if number == 0 || slice.AddressType == discoveryv1.AddressTypeFQDN {
			continue
		}

		for i := range slice.Endpoints {
			e := &slice.Endpoints[i]
			if len(e.Addresses) == 0 {
				continue
			}

			address, err := netip.ParseAddr(e.Addresses[0]) // the API defines no meaning for further addresses
			if err != nil || !MayBeServer(address) || reserved.contains(address, number) {
				continue
			}

			at := netip.AddrPortFrom(address.Unmap(), number)
			// The API's default for serving is true. As in kube-proxy, that does not override a lone "ready: false".
			isTerminating := ptr.Deref(e.Conditions.Terminating, false)
			if ptr.Deref(e.Conditions.Ready, true) {
				ready = append(ready, at)
			} else if ptr.Deref(e.Conditions.Serving, isTerminating) {
				serving = append(serving, at)
			}
		}
	}
	return newAnswer(sorted(ready), sorted(serving)).Truncate(endpoints.MaxAddresses)
}

// isInTransition reports whether the slices lack a port only because they belong to another version of the Service.
// Resolve then answers Absent instead of an empty list, so that agents keep the servers for a grace period. This happens:
//
//   - while the Service is created or deleted, when it has no slices;
//   - after a port is renamed, when the slices still have a name that the Service no longer declares.
func isInTransition(service *corev1.Service, portName string, from []*discoveryv1.EndpointSlice) bool {
	undeclared := map[string]bool{}
	for _, slice := range from {
		if len(service.Spec.Ports) == 0 || targetPort(slice, portName) != 0 {
			return false
		}

		for _, p := range slice.Ports {
			undeclared[ptr.Deref(p.Name, "")] = true
		}
	}

	for i := range service.Spec.Ports {
		delete(undeclared, service.Spec.Ports[i].Name)
	}
	return len(from) == 0 || len(undeclared) > 0
}

func newAnswer(ready, serving []netip.AddrPort) endpoints.Answer {
	if len(ready) == 0 {
		return endpoints.Answer{State: endpoints.Known, Ready: serving, NoneReady: len(serving) > 0}
	}
	// An endpoint is listed twice while it moves between slices.
	serving = slices.DeleteFunc(serving, func(at netip.AddrPort) bool {
		_, isReady := slices.BinarySearchFunc(ready, at, netip.AddrPort.Compare)
		return isReady
	})
	return endpoints.Answer{State: endpoints.Known, Ready: ready, Terminating: serving}
}

func sorted(all []netip.AddrPort) []netip.AddrPort {
	slices.SortFunc(all, netip.AddrPort.Compare)
	return slices.Compact(all)
}

// FindPort returns the Service's TCP port with the given name or decimal number, or nil. A headless Service that
// declares no ports matches any number.
func FindPort(service *corev1.Service, nameOrNumber string) *corev1.ServicePort {
	number, err := strconv.ParseUint(nameOrNumber, 10, 16)
	isNumber := err == nil
	for i := range service.Spec.Ports {
		p := &service.Spec.Ports[i]
		matches := p.Name == nameOrNumber
		if isNumber {
			matches = p.Port == int32(number)
		}
		if matches && IsTCP(p.Protocol) {
			return p
		}
	}

	acceptsAnyPort := service.Spec.ClusterIP == corev1.ClusterIPNone && len(service.Spec.Ports) == 0
	if acceptsAnyPort && isNumber && number > 0 {
		return &corev1.ServicePort{Port: int32(number)}
	}
	return nil
}

// IsTCP reports whether a port's protocol is TCP, which is the default.
func IsTCP(p corev1.Protocol) bool { return p == "" || p == corev1.ProtocolTCP }

// ClusterIP returns the Service's cluster IP if it may be a server, and the zero address otherwise. A Service without a
// selector does not qualify, because its endpoints are written by hand.
func ClusterIP(service *corev1.Service) netip.Addr {
	address, err := netip.ParseAddr(service.Spec.ClusterIP)
	if err != nil || !MayBeServer(address) || len(service.Spec.Selector) == 0 {
		return netip.Addr{}
	}
	return address.Unmap()
}

// targetPort returns the slice's port number for the named Service port, or 0 if it has none.
func targetPort(slice *discoveryv1.EndpointSlice, name string) uint16 {
	for _, p := range slice.Ports {
		if ptr.Deref(p.Name, "") == name && p.Port != nil {
			return uint16(*p.Port)
		}
	}
	return 0
}
