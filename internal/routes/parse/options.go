package parse

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/utils/ptr"
	kjson "sigs.k8s.io/json"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/policy"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// Options are the operator's settings, and the values that NewOptions derives from them.
type Options struct {
	v1alpha1.IngressConfig

	// These are the objects that the settings name. An unset reference has no name.
	DefaultCertificate, FallbackCertificate, PublishService, DefaultBackend model.Object
	DefaultBackendPort                                                      networkingv1.ServiceBackendPort
	// HostOwners is keyed by canonical hosts.
	HostOwners     map[string]string
	TrustedProxies []netip.Prefix
	// ExternalNetworks is nil unless some namespace may use Services of type ExternalName.
	ExternalNetworks *ExternalNetworks
	ErrorPages       ErrorPages
	Defaults         Defaults
	// IsLibrary is true only for the unmodified built-in template. Another template may lack the profile "light" or the
	// variable with the server name, or have rules of its own that this profile would skip.
	IsLibrary bool
	// LacksProtectedPaths is true if the template has no map of protected paths, like a copy of the built-in template of release 0.2.0.
	LacksProtectedPaths bool
	// LacksRequestTests is true if the template cannot evaluate a model.RequestTest, like such a copy.
	LacksRequestTests bool
	// LacksResponseRules is true if the template can neither rewrite redirects and cookies nor keep a route out of the log.
	LacksResponseRules bool

	sharedHosts     []string
	sharedClientCAs []string
	authURLs        []*AuthURL
}

// NewOptions validates settings that have their defaults. An error begins with the path of the invalid field, and
// comes with the options as far as they are valid.
func NewOptions(config *v1alpha1.IngressConfig) (Options, error) {
	backend := ptr.Deref(config.Traffic.DefaultBackend, v1alpha1.ServicePortReference{})
	o := Options{
		IngressConfig:       *config,
		DefaultCertificate:  referencedObject("Secret", config.TLS.DefaultCertificate),
		FallbackCertificate: referencedObject("Secret", config.TLS.FallbackCertificate),
		PublishService:      referencedObject("Service", config.Publish.Service),
		DefaultBackend:      model.Object{Kind: "Service", Namespace: string(backend.Namespace), Name: string(backend.Service)},
		DefaultBackendPort:  networkingv1.ServiceBackendPort{Name: backend.Port.StrVal, Number: backend.Port.IntVal},
		ErrorPages:          config.Traffic.ErrorPages,
		Defaults:            Defaults{IngressDefaults: config.Defaults},
		sharedClientCAs:     slices.Clone(config.Tenants.SharedClientCAs),
	}

	err := cmp.Or(o.validate(), o.parseHosts(), o.parseTrustedProxies(), o.parseAuthURLs(), o.parseExternalNames(),
		o.Defaults.complete(o.ErrorPages), o.validateGatewayAPI(), o.validatePassthrough())
	if c := o.Defaults.client; c != nil {
		o.sharedClientCAs = append(o.sharedClientCAs, c.CA.Namespace+"/"+c.CA.Name)
	}
	return o, err
}

func referencedObject(kind string, reference *v1alpha1.NamespacedReference) model.Object {
	r := ptr.Deref(reference, v1alpha1.NamespacedReference{})
	return model.Object{Kind: kind, Namespace: string(r.Namespace), Name: r.Name}
}

func (o *Options) validate() error {
	if slices.Contains(o.AdditionalClasses, "") {
		return errors.New("additionalClasses: expected names that are not empty")
	}

	for _, given := range o.Publish.Addresses {
		if address := AddressOf(given); address.IP == "" && len(validation.IsDNS1123Subdomain(given)) > 0 {
			return fmt.Errorf("publish.addresses: %q: expected an IP address or a host name", given)
		}
	}

	for namespace, limits := range o.Limits.Namespaces {
		isValidKey := namespace == "*" || len(validation.IsDNS1123Label(namespace)) == 0
		if !isValidKey || limits.Routes < 0 || limits.Endpoints < 0 {
			return fmt.Errorf(`limits.namespaces: %q: expected a namespace or "*", with routes and endpoints that are not negative`, namespace)
		}
	}

	if size := o.Limits.AuthResponseBytes; size < 0 || size > policy.MaxResponseBytes {
		return fmt.Errorf("limits.authResponseBytes: expected a number from 0 to %d", policy.MaxResponseBytes)
	}

	if err := o.ErrorPages.validate(); err != nil {
		return fmt.Errorf("traffic.errorPages: %w", err)
	}
	return cmp.Or(validateSecretNames("tenants.sharedClientCAs", o.Tenants.SharedClientCAs),
		validateSecretNames("tenants.sharedAuthSecrets", o.Tenants.SharedAuthSecrets))
}

// validateGatewayAPI needs the completed defaults.
func (o *Options) validateGatewayAPI() error {
	if o.GatewayAPI == nil {
		return nil
	}
	if o.PassesThrough() && o.Listeners.TLSAtLoadBalancer {
		return errors.New("gatewayAPI.passthrough: no TLS connection reaches a fleet with listeners.tlsAtLoadBalancer; remove one of them, or use two fleets")
	}
	if o.Defaults.client != nil {
		return errors.New("gatewayAPI: routes cannot enforce the default auth-tls-secret; set that annotation on the Ingresses instead, or use two fleets")
	}

	for _, entry := range o.GatewayAPI.Gateways {
		namespace, name, _ := strings.Cut(entry, "/")
		if name == "*" {
			name = "any"
		}
		if entry != "*" && !IsValidName(model.Object{Namespace: namespace, Name: name}) {
			return fmt.Errorf("gatewayAPI.gateways: %q: expected namespace/name, namespace/* or *", entry)
		}
	}
	return nil
}

// ServesIngresses is false if the fleet serves only the Gateway API.
func (o *Options) ServesIngresses() bool { return o.GatewayAPI == nil || !o.GatewayAPI.Exclusive }

// PassesThrough reports whether listeners may have the protocol TLS.
func (o *Options) PassesThrough() bool { return o.GatewayAPI != nil && o.GatewayAPI.Passthrough }

func (o *Options) parseHosts() error {
	o.HostOwners = map[string]string{}
	for _, given := range slices.Sorted(maps.Keys(o.Tenants.HostOwners)) {
		namespace := string(o.Tenants.HostOwners[given])
		host, err := canonicalHost(given)
		if err != nil || host == "" || namespace == "" {
			return fmt.Errorf("tenants.hostOwners: %q: %q: expected a valid host and a namespace", given, namespace)
		}
		if other := o.HostOwners[host]; other != "" && other != namespace {
			return fmt.Errorf("tenants.hostOwners: two spellings of %s name the namespaces %s and %s; remove one", host, other, namespace)
		}

		o.HostOwners[host] = namespace
	}

	for _, given := range o.Tenants.SharedHosts {
		host, err := canonicalHost(given)
		if err != nil || host == "" {
			return fmt.Errorf("tenants.sharedHosts: %q: expected a valid host", given)
		}

		o.sharedHosts = append(o.sharedHosts, host)
	}
	return nil
}

func (o *Options) parseTrustedProxies() (err error) {
	o.TrustedProxies, err = parseNetworks(o.Listeners.TrustedProxies)
	if err != nil {
		return fmt.Errorf("listeners.trustedProxies: %w", err)
	}
	return nil
}

// Classes returns Class and AdditionalClasses.
func (o *Options) Classes() []string {
	classes := []string{string(o.Class)}
	for _, class := range o.AdditionalClasses {
		classes = append(classes, string(class))
	}
	return classes
}

// NamedObjects returns all Services and Secrets that the options name.
func (o *Options) NamedObjects() []model.Object {
	objects := []model.Object{o.DefaultCertificate, o.FallbackCertificate, o.PublishService, o.Defaults.AuthService(), o.DefaultBackend}
	for _, u := range o.authURLs {
		objects = append(objects, u.clusterService())
	}
	for _, name := range o.NamedSecrets() {
		objects = append(objects, secretName("", name))
	}
	return slices.DeleteFunc(objects, func(object model.Object) bool { return object.Name == "" })
}

// LimitsOf returns the limits that apply to a namespace.
func (o *Options) LimitsOf(namespace string) v1alpha1.NamespaceLimits {
	if limits, ok := o.Limits.Namespaces[namespace]; ok {
		return limits
	}
	if limits, ok := o.Limits.Namespaces["*"]; ok {
		return limits
	}
	return v1alpha1.NamespaceLimits{Routes: 1000, Endpoints: 3000}
}

// IsShared reports whether every namespace may add paths to a canonical host.
func (o *Options) IsShared(host string) bool {
	return len(o.sharedHosts) > 0 && (slices.Contains(o.sharedHosts, host) || slices.Contains(o.sharedHosts, model.WildcardOf(host)))
}

// AssignedOwner returns the namespace in the most specific entry of HostOwners that covers a host, or "".
// A wildcard covers any depth.
func (o *Options) AssignedOwner(host string) string {
	if len(o.HostOwners) == 0 {
		return "" // avoids building the wildcards
	}
	for name := range model.CoveringSeq(host) {
		if namespace := o.HostOwners[name]; namespace != "" {
			return namespace
		}
	}
	return ""
}

// MayUsePasswords reports whether the Secret is in the namespace, or is shared for this purpose.
func (o *Options) MayUsePasswords(namespace string, secret model.Object) bool {
	return secret.Namespace == namespace || slices.Contains(o.Tenants.SharedAuthSecrets, secret.Namespace+"/"+secret.Name)
}

func validateSecretNames(path string, entries []string) error {
	for _, given := range entries {
		if secretName("", given).Name == "" {
			return fmt.Errorf("%s: %q: expected namespace/name", path, given)
		}
	}
	return nil
}

// MayUseCA reports whether the Secret is in the namespace, or is shared for this purpose.
func (o *Options) MayUseCA(namespace string, ca model.Object) bool {
	return ca.Namespace == namespace || o.IsSharedCA(ca)
}

// IsSharedCA reports whether the Secret is in tenants.sharedClientCAs, or is the default auth-tls-secret.
func (o *Options) IsSharedCA(ca model.Object) bool {
	return slices.Contains(o.sharedClientCAs, ca.Namespace+"/"+ca.Name)
}

// AddressOf converts an IP address or a host name.
func AddressOf(given string) networkingv1.IngressLoadBalancerIngress {
	if _, err := netip.ParseAddr(given); err != nil {
		return networkingv1.IngressLoadBalancerIngress{Hostname: given}
	}
	return networkingv1.IngressLoadBalancerIngress{IP: given}
}

// OptionsFrom is NewOptions for the key "ingress" of a template's extraContext, if it has one. namespace is the fleet's.
// It rejects unknown fields, because a misspelled setting would silently change how hosts are served.
func OptionsFrom(context map[string]any, namespace string) (Options, error) {
	var config v1alpha1.IngressConfig
	if context["ingress"] == nil {
		return NewOptions(&config)
	}

	raw, _ := json.Marshal(context["ingress"]) // it was decoded from JSON
	unknown, err := kjson.UnmarshalStrict(raw, &config)
	switch {
	case len(unknown) > 0:
		err = fmt.Errorf("%w; use the fields that kubectl explain haproxytemplateconfig.spec.ingress shows", unknown[0])
	case config.Watch.Namespaces != nil, config.RequestRules != "":
		err = errors.New("watch and requestRules apply only in spec.ingress; use watchedResources and haproxyConfig instead")
	}

	options, invalid := NewOptions(config.WithDefaults(namespace))
	return options, cmp.Or(err, invalid)
}

// CheckMisplacedSettings returns an error if the extraContext of a template that serves Ingresses says at its top level
// who may name a client's address. Its own rules would then disagree with the source lists and the reported access.
func CheckMisplacedSettings(context map[string]any) error {
	for _, name := range []string{"trustedProxies", "proxyProtocol"} {
		if _, found := context[name]; found {
			return fmt.Errorf("templatingSettings.extraContext.%s: move it to extraContext.ingress.listeners.%[1]s", name)
		}
	}
	return nil
}
