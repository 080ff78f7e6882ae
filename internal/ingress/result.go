package ingress

import (
	"cmp"
	"errors"
	"slices"
	"strings"
	"time"

	networkingv1 "k8s.io/api/networking/v1"

	"github.com/holdfast-project/holdfast/internal/endpoints"
	"github.com/holdfast-project/holdfast/internal/plan"
	"github.com/holdfast-project/holdfast/internal/routing"
)

// CertificateDir is the directory of an output's certificate files.
const CertificateDir = "ssl/"

// CADir is the directory of the CA files and revocation lists for client certificates.
const CADir = "ca/"

// AnyHost is the name of the Host that stands for all hosts without an owner.
const AnyHost = "*"

// Result holds the routing for all Ingresses. Lists are sorted by name unless stated otherwise.
// Templates read these fields, so their names are part of the API.
type Result struct {
	// Hosts are all hosts that have an owner, plus AnyHost. A request is served by the most
	// specific match: the exact name, then its wildcard, then AnyHost.
	Hosts []Host
	// Exact and Prefixes are the paths of those hosts. An exact match wins, then the longest
	// prefix. Both lists are sorted by Ingress age, so a new Ingress appends to the map file,
	// which HAProxy can apply without replacing the whole map.
	Exact, Prefixes []Route
	Backends        []Backend
	Certificates    []Certificate
	// HasDefaultCertificate is true if the first of Certificates is the default or the fallback certificate.
	// Otherwise a template must set strict-sni, or HAProxy would present a tenant's certificate
	// for unknown hosts.
	HasDefaultCertificate bool
	// Secure are the hosts whose owner asks for TLS, whether or not they have a usable certificate.
	Secure []string
	// ExternalNetworks is nil unless the operator allows Services of type ExternalName.
	ExternalNetworks *ExternalNetworks `json:",omitempty"`
	// subjects are the rows of the map that matches the subjects of client certificates.
	subjects []plan.MapEntry
	// SecretFiles are the contents of the files that are stored only in Secrets and that HAProxy does not read, by path.
	SecretFiles map[string][]byte `json:"-"`
	Report
	// settings and sources are the rows of the maps with these names.
	settings, sources []plan.MapEntry
	// These fields are set by buildRegexMaps. regexHosts are further rows of settings, and protectedTargets of sources.
	expressions                  []Route
	regexMaps                    [regexMaps][]plan.MapEntry
	regexHosts, protectedTargets []plan.MapEntry
}

// Report is the information that the controller publishes as Ingress events and status.
type Report struct {
	Problems []Problem
	// Served are the Ingresses of the served class that are neither omitted nor in a terminating
	// namespace, oldest first.
	Served []*networkingv1.Ingress
	// Unserved are the Ingresses of the served class that must not have an address: those that are
	// not in Served, and those in Served that may use none of their hosts.
	Unserved []*networkingv1.Ingress `json:"-"`
	// Addresses are the addresses for status.loadBalancer. The list is empty until they are known.
	Addresses []networkingv1.IngressLoadBalancerIngress
	// ServedCertificates are the certificates of this result. Once it is served, pass them as Input.Served.
	ServedCertificates ServedCertificates `json:"-"`
	// KeptCertificates are the Secrets whose content is not used for some name, which keeps an earlier
	// certificate instead. Each has a message that never quotes its data.
	KeptCertificates map[Object]string `json:"-"`
	// NamesWithoutCertificate are the TLS names whose Secret exists but is unusable for them, and that have no
	// other certificate. Their Ingresses have a Problem.
	NamesWithoutCertificate []string `json:"-"`
	// RenderAgainAt is when a kept or second certificate is due to be replaced although no object changes, because it expires
	// or its successor becomes valid. It is zero if there is no such time.
	RenderAgainAt time.Time `json:"-"`
	// Usage counts the routes and certificates.
	Usage Usage `json:"-"`
}

// Host is a host name or a single-label wildcard. Backend serves the requests that match none of
// its paths, and may be empty.
type Host struct {
	Name, Backend string
	route         Route
}

func (h *Host) setRoute(route Route) {
	h.Backend = route.Backend
	h.route = route
}

// NoRoute is the backend for hosts without a default backend. The template must define it.
const NoRoute = "no_route"

// String returns the map entry from the host to its default backend.
func (h Host) String() string { return h.Name + " " + cmp.Or(h.Backend, NoRoute) }

// Route maps requests to a backend. Match is the canonical host followed by the canonical path.
// For a prefix route it ends with a slash, unless it is closed.
type Route struct {
	Match, Backend string
	// Ingress is the Ingress that declares the route.
	Ingress Object
	service Object
	// settings has the fields of the route's row with the ID, the flags and the path's ID. It may be empty.
	settings string
	// guarded and literalSegments are set by guardProtectedServices.
	guarded         bool
	literalSegments int
	// literalSeparators is the result of needsLiteralSeparators.
	literalSeparators bool
	// needsGuard is false if only a quarantined revision makes the route guarded. That must not fail a render.
	needsGuard bool
	// isStringPrefix is true if the route also matches without the last slash of Match. It depends on stringPrefixMode.
	isStringPrefix   bool
	stringPrefixMode stringPrefixMode
}

// String returns the route as a map entry that has only the backend.
func (r Route) String() string { return r.Match + " " + r.Backend }

// Backend is an HAProxy backend for one port of a Service with one profile and protocol. The backends
// for closed routes and for redirects have no Service.
type Backend struct {
	Name    string
	Service Object
	// Profile is the defaults section of the Ingress library that the backend inherits from, if it needs one.
	Profile string
	// Options replace the profiles "closed" and "tls" in a template that has no profiles.
	Options []string
	// Reference is the value for the key "service" of the template function "backend".
	Reference Reference
	// ServerOptions are the HAProxy keywords that select the protocol for all servers.
	ServerOptions []string
}

// Servers always fails. It tells the author of a template that reads .Servers what to use instead.
func (Backend) Servers() (any, error) {
	return nil, errors.New("backends from the ingress function list no servers; pass .Reference as the key service of the backend function")
}

// Reference says where a backend's servers come from. The zero value stands for no servers.
type Reference struct {
	// Key is the Service port whose endpoints are the servers. Problems with them are reported on Subject.
	Key     endpoints.Key
	Subject Object
	// External replaces Key for a Service of type ExternalName.
	External []plan.Server
}

// NamesPort reports whether Key is set.
func (r Reference) NamesPort() bool { return r.Key != endpoints.Key{} }

// Certificate is a TLS Secret together with the hosts that it is served for.
type Certificate struct {
	File   string
	Secret Object
	*KeyPair
	// Hosts are the hosts that the certificate is served for.
	Hosts []string
	// Filters has the SNI filters for each of the certificate's crt-list lines: Hosts, plus
	// "!host" for each host that matches one of its wildcards but belongs to another namespace.
	Filters []string
	// ClientCA is nil unless the hosts ask for client certificates.
	ClientCA *ClientCA `json:"-"`
}

// String returns the certificate's crt-list lines.
func (c Certificate) String() string {
	file := CertificateDir + c.File + " " + c.ClientCA.options()
	return file + strings.Join(c.Filters, "\n"+file)
}

// Object identifies a Kubernetes object.
type Object struct{ Kind, Namespace, Name string }

func (o Object) String() string {
	if o.Namespace == "" {
		return o.Kind + " " + o.Name
	}
	return o.Kind + " " + o.Namespace + "/" + o.Name
}

func (o Object) compare(other Object) int {
	return cmp.Or(cmp.Compare(o.Kind, other.Kind), cmp.Compare(o.Namespace, other.Namespace), cmp.Compare(o.Name, other.Name))
}

// Reason classifies a Problem. Only the values below are used, so it is safe as a metric label.
type Reason string

const (
	// ReasonHostInvalid means that a host is not a valid DNS name.
	ReasonHostInvalid Reason = "HostInvalid"
	// ReasonHostTaken means that a host belongs to another namespace. On a shared host, only the
	// owner can set the certificate and ACME challenge paths. The owner of a wildcard gets this
	// reason for the hosts below it that other namespaces serve.
	ReasonHostTaken Reason = "HostTaken"
	// ReasonHostMissing means that a rule has no host and the namespace is not in
	// hostlessNamespaces, or that a TLS entry matches no rule's host.
	ReasonHostMissing Reason = "HostMissing"
	// ReasonPathTaken means that an older Ingress has the same host and path, or that the path is
	// closed because another Ingress protects it. It also reports a defaultBackend that is ignored
	// because the host already has one or belongs to another namespace.
	ReasonPathTaken Reason = "PathTaken"
	// ReasonPathUnsupported means that a path is an unsupported regular expression or is invalid, or that a rule
	// has no paths and the Ingress has no defaultBackend.
	ReasonPathUnsupported Reason = "PathUnsupported"
	// ReasonBackendUnsupported means that a backend is not a Service, has an invalid name, or is
	// an ExternalName Service that is not allowed or not valid.
	ReasonBackendUnsupported Reason = "BackendUnsupported"
	// ReasonServiceNotFound means that a Service does not exist, is omitted because it is invalid,
	// or has no such TCP port.
	ReasonServiceNotFound Reason = "ServiceNotFound"
	// ReasonSecretNotFound means that a TLS Secret does not exist. It also
	// reports an empty secretName if there is no usable default certificate.
	ReasonSecretNotFound Reason = "SecretNotFound"
	// ReasonCertificateInvalid means that a Secret has no valid key pair or was rejected, or that its
	// certificate does not match the host or is outside its validity period.
	ReasonCertificateInvalid Reason = "CertificateInvalid"
	// ReasonRenewalHeldBack means that the newest content of a TLS Secret is not in use, so an earlier
	// certificate is still served. The message has that certificate's expiry time.
	ReasonRenewalHeldBack Reason = "RenewalHeldBack"
	// ReasonAnnotationIgnored means that the annotations in the message have no effect, because
	// they are safe to ignore or ingress-nginx does not define them.
	ReasonAnnotationIgnored Reason = "AnnotationIgnored"
	// ReasonAnnotationNotApplied means that routes are served without an annotation whose absence
	// applications can notice, or that was waived.
	ReasonAnnotationNotApplied Reason = "AnnotationNotApplied"
	// ReasonAnnotationUnsupported means that routes are closed because the Ingress or its Service
	// has an unsupported annotation. It also reports an ignored canary Ingress.
	ReasonAnnotationUnsupported Reason = "AnnotationUnsupported"
	// ReasonAnnotationInvalid means that routes are closed because an implemented annotation has an
	// invalid value.
	ReasonAnnotationInvalid Reason = "AnnotationInvalid"
	// ReasonAccessRuleRejected means that routes are closed because a quarantined revision adds or
	// changes an access rule.
	ReasonAccessRuleRejected Reason = "AccessRuleRejected"
	// ReasonEndpointsLimited means that some endpoints of a Service get no requests, because its
	// namespace exceeds its limit.
	ReasonEndpointsLimited Reason = "EndpointsLimited"
)

// Problem describes one error in an object. Each cause is reported once per object.
type Problem struct {
	Object
	Reason Reason
	// Message names the field, the value found and the value expected. It never quotes a Secret's
	// data.
	Message string
	// Host is the contested host if the Ingress is not served there because another namespace owns
	// it.
	Host string
	// Annotation is the key, if ReasonAnnotationNotApplied is about one annotation that was not waived.
	Annotation string
}

func (p Problem) String() string { return p.Object.String() + ": " + p.Message }

func compareProblems(a, b Problem) int {
	return cmp.Or(a.compare(b.Object), cmp.Compare(a.Reason, b.Reason), cmp.Compare(a.Message, b.Message))
}

// Origins returns the objects that produced a part of an output. word is the key of a map entry,
// the name of a certificate file, or the name of a backend.
func (r *Result) Origins(word string) (out []Object) {
	id, _, _ := strings.Cut(word, "|")
	for route := range r.allRoutes {
		hasRow := route.settings != "" && strings.HasPrefix(id+"/", settingsID(route.Ingress)+"/")
		if (route.Match == strings.TrimPrefix(word, routing.IgnoreCase) || hasRow) && route.Ingress.Name != "" && !slices.Contains(out, route.Ingress) {
			out = append(out, route.Ingress)
		}
	}
	for i := range r.Backends {
		if r.Backends[i].Name == word && r.Backends[i].Service.Name != "" {
			out = append(out, r.Backends[i].Service)
		}
	}
	for i := range r.Certificates {
		if r.Certificates[i].File == word {
			out = append(out, r.Certificates[i].Secret)
		}
		if ca := r.Certificates[i].ClientCA; ca != nil && strings.Contains(word, ca.id) && !slices.Contains(out, ca.secret.Object) {
			out = append(out, ca.secret.Object)
		}
	}
	return out
}
