package parse

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/policy"
)

// Options are the operator's settings, from the template value "ingress". The Ingress library derives
// that value from spec.ingress, and a custom template sets it in its extraContext.
type Options struct {
	// Class names the IngressClass that is served.
	Class string `json:"class"`
	// AdditionalClasses are served too. All classes share one set of hosts and one capacity.
	AdditionalClasses []string `json:"additionalClasses"`
	// HostOwners assigns hosts to namespaces, regardless of the age of their Ingresses.
	HostOwners map[string]string `json:"hostOwners"`
	// SharedHosts are hosts on which every namespace may add paths.
	SharedHosts []string `json:"sharedHosts"`
	// HostlessNamespaces may have rules without a host. Such rules serve all hosts that have no
	// owner. "*" stands for all namespaces.
	HostlessNamespaces Namespaces `json:"hostlessNamespaces"`
	// ExternalNames allows Services of type ExternalName.
	ExternalNames ExternalNames `json:"externalNames"`
	// DefaultBackend serves requests for hosts that have no owner.
	DefaultBackend ServicePort `json:"defaultBackend"`
	// DefaultCertificate is the Secret that is served when a client's SNI matches no other
	// certificate.
	DefaultCertificate model.Object `json:"defaultCertificate"`
	// FallbackCertificate is a generated Secret, of any type, that is served if DefaultCertificate
	// is unset or unusable. It may be missing or empty. No client trusts it, so problems with
	// certificates are still reported.
	FallbackCertificate model.Object `json:"fallbackCertificate"`
	// SharedClientCAs are the Secrets, as "namespace/name", that Ingresses of all namespaces may use to verify
	// client certificates.
	SharedClientCAs []string `json:"sharedClientCAs"`
	// SharedAuthSecrets are the Secrets, as "namespace/name", that Ingresses of all namespaces may name in auth-secret.
	SharedAuthSecrets []string `json:"sharedAuthSecrets"`
	// ServiceUpstreamNamespaces may send requests to the cluster IPs of their Services. "*" stands for all namespaces.
	ServiceUpstreamNamespaces Namespaces `json:"serviceUpstreamNamespaces"`
	// TLSForUnlistedHosts applies spec.tls to all hosts of an Ingress, as ingress-nginx does.
	TLSForUnlistedHosts bool `json:"tlsForUnlistedHosts"`
	// TLSAtLoadBalancer means that the proxies see no handshakes, so they neither serve nor verify certificates.
	TLSAtLoadBalancer bool `json:"tlsAtLoadBalancer"`
	// LargeCertificateNamespaces may use certificates and revocation lists that are too large to be
	// loaded without a reload. "*" stands for all namespaces.
	LargeCertificateNamespaces Namespaces `json:"largeCertificateNamespaces"`
	// PublishService is the Service through which clients reach the proxies. Its addresses are
	// written to the status of all served Ingresses.
	PublishService model.Object `json:"publishService"`
	// PublishAddresses are IP addresses and host names to publish instead of those of
	// PublishService.
	PublishAddresses []string `json:"publishAddresses"`
	// NamespaceLimits bounds what each namespace may use. The entry "*" applies to the namespaces
	// that have no entry of their own, and replaces the default limits.
	NamespaceLimits map[string]Limits `json:"namespaceLimits"`
	// AuthURLs are the authentication servers that every namespace may name in auth-url. An entry
	// without a path, or whose path ends with a slash, also allows the paths below it.
	AuthURLs []string `json:"authURLs"`
	// AuthResponseBytes is the room that the Ingress library reserves in each of HAProxy's buffers for the
	// headers from an authentication server. By default, they share 8 KiB with all other added headers.
	AuthResponseBytes int `json:"authResponseBytes"`
	// ErrorPages replace the proxy's own error responses, and those that custom-http-errors selects.
	ErrorPages ErrorPages `json:"errorPages"`
	// Defaults apply to all Ingresses.
	Defaults Defaults `json:"defaults"`
	// UseLightProfile is not a setting. It is true only for the unmodified Ingress library, because another template may
	// lack the profile "light", or have rules of its own that this profile would skip.
	UseLightProfile bool `json:"-"`

	authURLs          []*AuthURL
	trustedProxies    []netip.Prefix
	trustedProxiesErr error
}

// SetTrustedProxies sets the IP addresses and CIDRs whose X-Forwarded-For header names the client
// for source lists. An invalid entry closes the routes that have a source list.
func (o *Options) SetTrustedProxies(entries []string) {
	o.trustedProxies, o.trustedProxiesErr = parseNetworks(entries)
}

// Namespaces lists the namespaces that have a permission.
type Namespaces []string

// Has reports whether the list has the namespace or "*".
func (n Namespaces) Has(namespace string) bool {
	return slices.Contains(n, namespace) || slices.Contains(n, "*")
}

// ServicePort names a port of a Service, by its number or its name.
type ServicePort struct {
	Namespace string             `json:"namespace"`
	Service   string             `json:"service"`
	Port      intstr.IntOrString `json:"port"`
}

// OptionError says why an option is invalid.
type OptionError struct {
	// Option is the JSON name of a field of Options.
	Option string
	Err    error
}

func (e *OptionError) Error() string { return e.Option + ": " + e.Err.Error() }

func (e *OptionError) Unwrap() error { return e.Err }

func optionError(option, format string, args ...any) error {
	return &OptionError{Option: option, Err: fmt.Errorf(format, args...)}
}

// Complete validates the options, converts their hosts to canonical form, and fills in the kinds
// of the object references. An error is an *OptionError.
func (o *Options) Complete() error {
	if len(o.AdditionalClasses) > 0 && slices.Contains(o.Classes(), "") {
		return optionError("additionalClasses", "expected names that are not empty, and a class")
	}
	if err := o.canonicalizeHosts(); err != nil {
		return err
	}
	if err := cmp.Or(validateSecretNames("sharedClientCAs", o.SharedClientCAs), validateSecretNames("sharedAuthSecrets", o.SharedAuthSecrets)); err != nil {
		return err
	}
	for _, given := range o.PublishAddresses {
		if address := AddressOf(given); address.IP == "" && len(validation.IsDNS1123Subdomain(given)) > 0 {
			return optionError("publishAddresses", "%q: expected an IP address or a host name", given)
		}
	}
	for namespace, limits := range o.NamespaceLimits {
		isValidKey := namespace == "*" || len(validation.IsDNS1123Label(namespace)) == 0
		if !isValidKey || limits.Routes < 0 || limits.Endpoints < 0 {
			return optionError("namespaceLimits", `%q: expected a namespace or "*", with routes and endpoints that are not negative`, namespace)
		}
	}
	if o.AuthResponseBytes < 0 || o.AuthResponseBytes > policy.MaxResponseBytes {
		return optionError("authResponseBytes", "expected a number from 0 to %d", policy.MaxResponseBytes)
	}
	if err := o.parseAuthURLs(); err != nil {
		return err
	}
	if err := o.ExternalNames.complete(); err != nil {
		return optionError("externalNames", "%w", err)
	}
	if err := o.ErrorPages.validate(); err != nil {
		return optionError("errorPages", "%w", err)
	}
	if err := o.Defaults.complete(o.ErrorPages); err != nil {
		return optionError("defaults", "%w", err)
	}
	if c := o.Defaults.client; c != nil {
		o.SharedClientCAs = append(o.SharedClientCAs, c.CA.Namespace+"/"+c.CA.Name)
	}
	o.PublishService.Kind = "Service"
	o.DefaultCertificate.Kind = "Secret"
	o.FallbackCertificate.Kind = "Secret"
	return nil
}

func (o *Options) canonicalizeHosts() error {
	owners := make(map[string]string, len(o.HostOwners))
	for given, namespace := range o.HostOwners {
		host, err := canonicalHost(given)
		if err != nil || host == "" || namespace == "" {
			return optionError("hostOwners", "%q: %q: expected a valid host and a namespace", given, namespace)
		}
		owners[host] = namespace
	}
	o.HostOwners = owners
	for i, given := range o.SharedHosts {
		host, err := canonicalHost(given)
		if err != nil || host == "" {
			return optionError("sharedHosts", "%q: expected a valid host", given)
		}
		o.SharedHosts[i] = host
	}
	return nil
}

// Classes returns Class and AdditionalClasses.
func (o *Options) Classes() []string { return append([]string{o.Class}, o.AdditionalClasses...) }

// NamedObjects returns all Services and Secrets that the options name.
func (o *Options) NamedObjects() []model.Object {
	objects := []model.Object{
		o.DefaultCertificate, o.FallbackCertificate, o.PublishService, o.Defaults.AuthService(),
		{Kind: "Service", Namespace: o.DefaultBackend.Namespace, Name: o.DefaultBackend.Service},
	}
	for _, u := range o.authURLs {
		objects = append(objects, u.clusterService())
	}
	for _, name := range o.NamedSecrets() {
		objects = append(objects, secretName("", name))
	}
	return slices.DeleteFunc(objects, func(object model.Object) bool { return object.Name == "" })
}

// LimitsOf returns the limits that apply to a namespace.
func (o *Options) LimitsOf(namespace string) Limits {
	if limits, ok := o.NamespaceLimits[namespace]; ok {
		return limits
	}
	if limits, ok := o.NamespaceLimits["*"]; ok {
		return limits
	}
	return defaultLimits
}

// IsShared reports whether every namespace may add paths to a canonical host.
func (o *Options) IsShared(host string) bool {
	return len(o.SharedHosts) > 0 && (slices.Contains(o.SharedHosts, host) || slices.Contains(o.SharedHosts, model.WildcardOf(host)))
}

// MayUsePasswords reports whether the Secret is in the namespace, or is shared for this purpose.
func (o *Options) MayUsePasswords(namespace string, secret model.Object) bool {
	return secret.Namespace == namespace || slices.Contains(o.SharedAuthSecrets, secret.Namespace+"/"+secret.Name)
}

func validateSecretNames(option string, entries []string) error {
	for _, given := range entries {
		if secretName("", given).Name == "" {
			return optionError(option, "%q: expected namespace/name", given)
		}
	}
	return nil
}

// MayUseCA reports whether the Secret is in the namespace, or is shared for this purpose.
func (o *Options) MayUseCA(namespace string, ca model.Object) bool {
	return ca.Namespace == namespace || slices.Contains(o.SharedClientCAs, ca.Namespace+"/"+ca.Name)
}

// defaultLimits apply unless Options.NamespaceLimits has an entry for the namespace or for "*".
var defaultLimits = Limits{Routes: 1000, Endpoints: 3000}

// Limits bound what one namespace may use. Zero means no limit.
type Limits struct {
	// Routes bounds the sum of Size.Routes.
	Routes int `json:"routes"`
	// Endpoints bounds the servers of the namespace's backends. Each backend keeps at least one.
	Endpoints int `json:"endpoints"`
}

// AddressOf converts an IP address or a host name.
func AddressOf(given string) networkingv1.IngressLoadBalancerIngress {
	if _, err := netip.ParseAddr(given); err != nil {
		return networkingv1.IngressLoadBalancerIngress{Hostname: given}
	}
	return networkingv1.IngressLoadBalancerIngress{IP: given}
}

// OptionsFrom decodes and validates the options in a template's extraContext. It rejects unknown fields, because a
// misspelled option would silently change how hosts are served.
func OptionsFrom(context map[string]any) (options Options, err error) {
	raw, err := json.Marshal(context["ingress"])
	if err == nil {
		decoder := json.NewDecoder(bytes.NewReader(raw))
		decoder.DisallowUnknownFields()
		err = decoder.Decode(&options)
	}
	if err == nil {
		err = options.Complete()
	}
	if err != nil {
		return options, err
	}
	options.SetTrustedProxies(trustedProxies(context))
	return options, nil
}

// trustedProxies returns the entries of the Ingress library's setting of that name. The library
// prints them as the lines of a pattern file, which can have comments.
func trustedProxies(context map[string]any) (entries []string) {
	value := context["trustedProxies"]
	list, isList := value.([]any)
	if !isList && value != nil {
		list = []any{value}
	}
	for _, item := range list {
		for line := range strings.Lines(fmt.Sprint(item)) {
			if line = strings.TrimSpace(line); line != "" && line[0] != '#' {
				entries = append(entries, line)
			}
		}
	}
	return entries
}

// Backend returns the port in the form that an Ingress uses.
func (p ServicePort) Backend() *networkingv1.IngressServiceBackend {
	return &networkingv1.IngressServiceBackend{Name: p.Service, Port: networkingv1.ServiceBackendPort{Name: p.Port.StrVal, Number: p.Port.IntVal}}
}

// TrustedProxies returns the networks from SetTrustedProxies, or why they are invalid.
func (o *Options) TrustedProxies() ([]netip.Prefix, error) {
	return o.trustedProxies, o.trustedProxiesErr
}
