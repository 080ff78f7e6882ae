package ingress

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/utils/ptr"

	"github.com/holdfast-project/holdfast/internal/endpoints"
	"github.com/holdfast-project/holdfast/internal/endpoints/addresses"
	"github.com/holdfast-project/holdfast/internal/plan"
)

// resolveBackend returns the backend for a Service in the namespace of subject, and reports any problems on subject. A
// backend whose Service is missing names no Service port, so its requests fail until the Service's annotations and
// protocol have been read. The name is empty for a reference that can never be valid.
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
	backend := Backend{Service: Object{"Service", subject.Namespace, b.Service.Name}}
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
		backend.Reference.External = []plan.Server{externalServer(port)}
		protocol = cmp.Or(protocol, protocolOf(port))
	default:
		port := findPort(service, b.Service.Port)
		if port == nil {
			d.report(subject, ReasonServiceNotFound, "%s has no TCP port %s; its TCP ports are %s", backend.Service, portName(b), formatTCPPorts(service))
			break
		}
		clusterIP := r.wantsClusterIP && d.mayUseClusterIP(subject, service)
		key := endpoints.Key{Namespace: service.Namespace, Service: service.Name, Port: portName(b), ClusterIP: clusterIP}
		backend.Reference = Reference{Key: key, Subject: subject}
		protocol = cmp.Or(protocol, protocolOf(port))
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
	if backend.Reference.Key.ClusterIP {
		backend.Name += ".cluster-ip"
	}
	if backend.Reference.External != nil {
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

// findPort returns the Service's TCP port that matches want, or nil.
func findPort(service *corev1.Service, want networkingv1.ServiceBackendPort) *corev1.ServicePort {
	return addresses.FindPort(service, cmp.Or(want.Name, strconv.Itoa(int(want.Number))))
}

func formatTCPPorts(service *corev1.Service) string {
	var out []string
	for _, p := range service.Spec.Ports {
		if len(out) == maxListedKeys {
			out = append(out, "…")
			break
		}
		if addresses.IsTCP(p.Protocol) {
			out = append(out, strings.TrimPrefix(fmt.Sprintf("%s=%d", p.Name, p.Port), "="))
		}
	}
	return "[" + strings.Join(out, " ") + "]"
}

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
