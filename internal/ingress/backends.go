package ingress

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/utils/ptr"

	"github.com/holdfast-project/holdfast/internal/plan"
	"github.com/holdfast-project/holdfast/internal/util/sliceutil"
)

// resolveBackend returns the backend for a Service in the namespace of subject, and reports any problems on subject. A
// backend whose Service is missing has no servers, so its requests fail instead of reaching another backend. The name
// is empty for a reference that can never be valid.
func (d *decision) resolveBackend(subject Object, b *networkingv1.IngressBackend, r *routeConfig) Backend {
	if r.redirects {
		return redirectBackend(subject)
	}
	if b.Service == nil {
		d.report(subject, ReasonBackendUnsupported, "resource backends are not supported; use a Service")
		return Backend{}
	}
	if !hasValidNames(b.Service) {
		d.report(subject, ReasonBackendUnsupported, "invalid Service name %s or port %s", quoteTruncated(b.Service.Name), quoteTruncated(portName(b)))
		return Backend{}
	}
	backend := Backend{Service: Object{"Service", subject.Namespace, b.Service.Name}, subject: subject}
	if d.serviceCloses(subject, backend.Service) {
		return Backend{Name: Forbidden}
	}
	service := d.services[backend.Service]
	protocol := r.protocol
	switch {
	case service == nil:
		d.report(subject, ReasonServiceNotFound, "%s does not exist", backend.Service)
	case service.Spec.Type == corev1.ServiceTypeExternalName:
		port, err := r.routeExternally(service, b.Service.Port)
		if err != nil {
			d.report(subject, ReasonBackendUnsupported, "%s %v", backend.Service, err)
			break
		}
		backend.Servers = []plan.Server{externalServer(port)}
		protocol = cmp.Or(protocol, protocolOf(port))
	default:
		backend.port = findPort(service, b.Service.Port)
		if backend.port == nil {
			d.report(subject, ReasonServiceNotFound, "%s has no TCP port %s; its TCP ports are %s", backend.Service, portName(b), formatTCPPorts(service))
			break
		}
		if r.wantsClusterIP {
			backend.clusterIP = d.clusterIPOf(subject, service)
		}
		backend.undeclared = len(service.Spec.Ports) == 0
		protocol = cmp.Or(protocol, protocolOf(backend.port))
	}
	// HAProxy cannot change the profile or the protocol of a running backend, so they are part of its name.
	backend.Name = shorten(subject.Namespace + "_" + b.Service.Name + "_" + portName(b))
	backend.Profile = r.profile
	backend.ServerOptions = protocolOptions[protocol]
	if r.profile != "" {
		backend.Name += "." + r.profile
	}
	if len(backend.ServerOptions) > 0 {
		backend.Name += "." + strings.ToLower(protocol)
	}
	if backend.clusterIP.IsValid() {
		backend.Name += ".cluster-ip"
	}
	if backend.Servers != nil {
		// Only routes whose rules set a destination may reach an externalServer, also during an update.
		backend.Name += ".external"
	} else if r.profile == hashProfile {
		// By default, the choice of a server depends on the order in which the servers were added.
		backend.ServerOptions = slices.Concat(backend.ServerOptions, []string{"hash-key addr-port"})
	}
	if slices.Contains(backend.ServerOptions, "ssl") {
		backend.Profile = strings.TrimPrefix(r.profile+"-"+tlsProfile, "-")
		backend.Options = []string{"timeout connect 5s"}
	}
	return backend
}

func digest(lines ...string) string {
	sum := sha256.Sum256([]byte(strings.Join(lines, "\n")))
	return hex.EncodeToString(sum[:8])
}

// addBackend adds a result of resolveBackend unless it exists, and returns its name.
func (d *decision) addBackend(backend Backend) string {
	if backend.Name == Forbidden {
		return d.addForbidden()
	}
	if backend.Name != "" && !d.backends[backend.Name] {
		d.backends[backend.Name] = true
		d.result.Backends = append(d.result.Backends, backend)
	}
	return backend.Name
}

// updateServers computes the servers of new backends, and of those whose EndpointSlices changed.
func (d *decision) updateServers() {
	changed := d.indexEndpoints()
	for i := range d.result.Backends {
		b := &d.result.Backends[i]
		if b.port != nil && (b.Servers == nil || changed[b.Service]) {
			b.Servers = b.serversFor(d.endpoints[b.Service])
		}
	}
}

// indexEndpoints brings d.endpoints up to date, and returns the Services whose EndpointSlices changed.
func (d *decision) indexEndpoints() map[Object]bool {
	removed, added := sliceutil.Diff(d.indexedSlices, d.in.EndpointSlices)
	d.indexedSlices = d.in.EndpointSlices
	changed := make(map[Object]bool, len(added))
	for _, slice := range removed {
		service := serviceOfSlice(slice)
		changed[service] = true
		at := slices.Index(d.endpoints[service], slice)
		d.endpoints[service] = slices.Delete(d.endpoints[service], at, at+1)
		if len(d.endpoints[service]) == 0 {
			delete(d.endpoints, service)
		}
	}
	for _, slice := range added {
		service := serviceOfSlice(slice)
		changed[service] = true
		d.endpoints[service] = append(d.endpoints[service], slice)
	}
	return changed
}

func serviceOfSlice(s *discoveryv1.EndpointSlice) Object {
	return Object{"Service", s.Namespace, s.Labels[discoveryv1.LabelServiceName]}
}

// hasValidNames reports whether the Service and port names are safe to print in a configuration. The API server
// rejects invalid names too, but an Ingress that was stored with one would make the configuration invalid and block
// the changes of all tenants.
func hasValidNames(s *networkingv1.IngressServiceBackend) bool {
	return len(validation.IsDNS1123Label(s.Name)) == 0 && (s.Port.Name == "" || len(validation.IsValidPortName(s.Port.Name)) == 0)
}

func portName(b *networkingv1.IngressBackend) string {
	return cmp.Or(b.Service.Port.Name, strconv.Itoa(int(b.Service.Port.Number)))
}

// shortenedPrefixBytes is how much of a long name shorten keeps.
const shortenedPrefixBytes = 60

// shorten limits a name to 100 bytes, so that it is a valid HAProxy and file name and stays
// readable. A shortened name contains "__", so it cannot collide with a name built from Kubernetes
// object names.
func shorten(name string) string {
	if len(name) <= 100 {
		return name
	}
	return fmt.Sprintf("%s__%x", name[:shortenedPrefixBytes], sha256.Sum256([]byte(name)))[:93]
}

// findPort returns the Service's TCP port that matches want, or nil. A headless Service that
// declares no ports matches any port number.
func findPort(service *corev1.Service, want networkingv1.ServiceBackendPort) *corev1.ServicePort {
	for i := range service.Spec.Ports {
		p := &service.Spec.Ports[i]
		if isTCP(p.Protocol) && (want.Name != "" && p.Name == want.Name || want.Name == "" && p.Port == want.Number) {
			return p
		}
	}
	if service.Spec.ClusterIP == corev1.ClusterIPNone && len(service.Spec.Ports) == 0 && want.Number > 0 {
		return &corev1.ServicePort{Port: want.Number}
	}
	return nil
}

func formatTCPPorts(service *corev1.Service) string {
	var out []string
	for _, p := range service.Spec.Ports {
		if len(out) == maxListedKeys {
			out = append(out, "…")
			break
		}
		if isTCP(p.Protocol) {
			out = append(out, strings.TrimPrefix(fmt.Sprintf("%s=%d", p.Name, p.Port), "="))
		}
	}
	return "[" + strings.Join(out, " ") + "]"
}

func isTCP(p corev1.Protocol) bool { return p == "" || p == corev1.ProtocolTCP }

// protocolOptions has the HAProxy server keywords for each value of backend-protocol. The Ingress
// API provides no CA or server name with which to verify the pods. WebSockets use HTTP/1.1, because
// few servers accept them over HTTP/2.
var protocolOptions = map[string][]string{
	"HTTP":  nil,
	"GRPC":  {"proto h2", "ws h1"},
	"HTTPS": {"ssl", "verify none", "alpn h2,http/1.1", "ws h1", "sni req.hdr(host),field(1,:)"},
	"GRPCS": {"ssl", "verify none", "alpn h2", "ws h1", "sni req.hdr(host),field(1,:)"},
}

// protocolOf returns the key of protocolOptions for a port's appProtocol.
func protocolOf(port *corev1.ServicePort) string {
	switch strings.ToLower(ptr.Deref(port.AppProtocol, "")) {
	case "kubernetes.io/h2c", "h2c", "grpc":
		return "GRPC"
	case "https", "kubernetes.io/wss":
		return "HTTPS"
	}
	return "HTTP"
}

// dashes makes an IP address usable in a server name. Names stay unique because they always end
// with the port.
var dashes = strings.NewReplacer(".", "-", ":", "-")

// servers returns the ready endpoints of a port, sorted by address and port. If none is ready, it
// falls back to terminating endpoints that are still serving.
func servers(endpoints []*discoveryv1.EndpointSlice, port *corev1.ServicePort, undeclared bool) []plan.Server {
	var ready, serving []netip.AddrPort
	for _, slice := range endpoints {
		// The API server rejects loopback addresses in IPv4 and IPv6 slices. An FQDN slice can
		// hold any address, because "127.0.0.1" is a valid DNS name.
		if slice.AddressType == discoveryv1.AddressTypeFQDN {
			continue
		}
		number := endpointPort(slice, port.Name)
		if undeclared {
			number = uint16(port.Port)
		}
		for i := range slice.Endpoints {
			e := &slice.Endpoints[i]
			if number == 0 || len(e.Addresses) == 0 {
				continue
			}
			address, err := netip.ParseAddr(e.Addresses[0]) // the API defines no meaning for further addresses
			if err != nil || !mayBeServer(address) {
				continue
			}
			at := netip.AddrPortFrom(address.Unmap(), number)
			if ptr.Deref(e.Conditions.Ready, true) {
				ready = append(ready, at)
			} else if ptr.Deref(e.Conditions.Serving, false) {
				serving = append(serving, at)
			}
		}
	}
	if len(ready) == 0 {
		ready = serving
	}
	slices.SortFunc(ready, netip.AddrPort.Compare)
	ready = slices.Compact(ready)
	out := make([]plan.Server, 0, len(ready))
	for _, at := range ready {
		out = append(out, serverAt(at))
	}
	return out
}

// serversFor returns the servers of a backend that has a port.
func (b *Backend) serversFor(endpoints []*discoveryv1.EndpointSlice) []plan.Server {
	if b.clusterIP.IsValid() && !slices.ContainsFunc(endpoints, hasForbiddenAddress) {
		return []plan.Server{serverAt(netip.AddrPortFrom(b.clusterIP, uint16(b.port.Port)))}
	}
	return servers(endpoints, b.port, b.undeclared)
}

func serverAt(at netip.AddrPort) plan.Server {
	return plan.Server{
		Name:    "srv-" + dashes.Replace(at.Addr().String()) + "-" + strconv.Itoa(int(at.Port())),
		Address: at.Addr().String(), Port: int64(at.Port()),
	}
}

// metadataNetworks contain the metadata and host services of cloud providers that are not link-local.
var metadataNetworks = []netip.Prefix{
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

// mayBeServer rejects the addresses of metadata services and disguised addresses of the proxy's
// own pod. An IPv6 zone is local to a node, and can contain arbitrary text.
func mayBeServer(address netip.Addr) bool {
	if nat64Network.Contains(address) {
		embedded := netip.AddrFrom4([4]byte(address.AsSlice()[12:]))
		return !embedded.IsLoopback() && mayBeServer(embedded)
	}
	if address.Zone() != "" || slices.ContainsFunc(metadataNetworks, func(n netip.Prefix) bool { return n.Contains(address.Unmap()) }) {
		return false
	}
	return address.Unmap().IsGlobalUnicast() || address.IsLoopback() && !address.Is4In6()
}

// endpointPort returns the slice's port number for the named Service port, or 0 if it has none.
func endpointPort(slice *discoveryv1.EndpointSlice, name string) uint16 {
	for _, p := range slice.Ports {
		if ptr.Deref(p.Name, "") == name && p.Port != nil {
			return uint16(*p.Port)
		}
	}
	return 0
}
