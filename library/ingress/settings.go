package library

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/holdfast-project/holdfast/internal/routes/parse"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

const (
	defaultHTTPPort            = 8080
	defaultHTTPSPort           = 8443
	defaultFallbackCertificate = "holdfast-fallback-certificate"
	defaultPublishService      = "proxy"
)

// settings maps each field of spec.ingress to the value that the templates read. The values below "ingress" are
// parse.Options. The fields watch and requestRules are not values.
var settings = []struct {
	field, value string
	// byDefault is decoded JSON. If it is nil, the value of an unset field is absent.
	byDefault any
}{
	{"class", "ingress.class", "holdfast"},
	{"additionalClasses", "ingress.additionalClasses", nil},
	{"listeners.addresses", "listenAddresses", []any{"0.0.0.0", "::"}},
	{"listeners.statusAddresses", "statusAddresses", []any{}},
	{"listeners.metricsAddresses", "metricsAddresses", []any{}},
	{"listeners.httpPort", "httpPort", int64(defaultHTTPPort)},
	{"listeners.httpsPort", "httpsPort", int64(defaultHTTPSPort)},
	{"listeners.proxyProtocol", "proxyProtocol", false},
	{"listeners.tlsAtLoadBalancer", "ingress.tlsAtLoadBalancer", nil},
	{"listeners.trustedProxies", "trustedProxies", []any{}},
	{"listeners.healthPath", "healthPath", "/holdfast-healthz"},
	{"publish.service", "ingress.publishService", nil},
	{"publish.addresses", "ingress.publishAddresses", nil},
	{"tls.defaultCertificate", "ingress.defaultCertificate", map[string]any{}},
	{"tls.fallbackCertificate", "ingress.fallbackCertificate", nil},
	{"tls.versions", "tlsVersions", []any{"TLSv1.2", "TLSv1.3"}},
	{"tls.ciphers", "tlsCiphers", ""},
	{"tls.hsts", "hsts", ""},
	{"tls.includeUnlistedHosts", "ingress.tlsForUnlistedHosts", nil},
	{"limits.maxConnections", "maxConnections", int64(5000)},
	{"limits.probeConnections", "probeConnections", int64(200)},
	{"limits.threads", "threads", int64(0)},
	{"limits.maxHeaderBytes", "maxHeaderBytes", int64(24576)},
	{"limits.authResponseBytes", "ingress.authResponseBytes", nil},
	{"limits.keepAliveSeconds", "keepAliveSeconds", int64(65)},
	{"limits.namespaces", "ingress.namespaceLimits", nil},
	{"traffic.defaultBackend", "ingress.defaultBackend", nil},
	{"traffic.errorPages", "ingress.errorPages", map[string]any{}},
	{"traffic.rateLimitStatus", "rateLimitStatus", int64(503)},
	{"traffic.compressedTypes", "compressedTypes", []any{}},
	{"traffic.retryUnanswered", "retryUnanswered", false},
	{"traffic.outlierDetection", "outlierDetection", true},
	{"accessLog.enabled", "accessLog", true},
	{"accessLog.format", "accessLogFormat", "text"},
	{"tenants.hostOwners", "ingress.hostOwners", nil},
	{"tenants.sharedHosts", "ingress.sharedHosts", nil},
	{"tenants.hostlessNamespaces", "ingress.hostlessNamespaces", nil},
	{"tenants.serviceUpstreamNamespaces", "ingress.serviceUpstreamNamespaces", nil},
	{"tenants.largeCertificateNamespaces", "ingress.largeCertificateNamespaces", nil},
	{"tenants.externalNames", "ingress.externalNames", nil},
	{"tenants.authURLs", "ingress.authURLs", []any{}},
	{"tenants.sharedAuthSecrets", "ingress.sharedAuthSecrets", nil},
	{"tenants.sharedClientCAs", "ingress.sharedClientCAs", nil},
	{"defaults", "ingress.defaults", map[string]any{}},
}

// Values returns the top-level values of the library's templates, as decoded JSON with all defaults, and the
// options among them. namespace is the fleet's. An error names the invalid field of spec.ingress.
func Values(config *v1alpha1.IngressConfig, namespace string) (map[string]any, *parse.Options, error) {
	fields, err := runtime.DefaultUnstructuredConverter.ToUnstructured(withCompleteReferences(config, v1alpha1.NamespaceName(namespace)))
	if err != nil {
		return nil, nil, fmt.Errorf("encoding spec.ingress: %w", err)
	}
	values := map[string]any{}
	for _, s := range settings {
		value := getPath(fields, s.field)
		if value == nil {
			value = s.byDefault
		}
		setPath(values, s.value, value)
	}
	options, err := parse.OptionsFrom(values)
	if err != nil {
		return nil, nil, withFieldName(err)
	}
	if _, err := options.TrustedProxies(); err != nil {
		return nil, nil, fmt.Errorf("spec.ingress.listeners.trustedProxies: %w", err)
	}
	return values, &options, nil
}

// Fields returns the part of spec.ingress that sets the given template values, as unstructured data.
func Fields(values map[string]any) (map[string]any, error) {
	normalized, err := runtime.DefaultUnstructuredConverter.ToUnstructured(&values)
	if err != nil {
		return nil, fmt.Errorf("encoding the values: %w", err)
	}
	fields := map[string]any{}
	for _, s := range settings {
		setPath(fields, s.field, getPath(normalized, s.value))
	}
	return fields, nil
}

// getPath returns the value at a path with dots, or nil.
func getPath(object map[string]any, path string) any {
	value, _, _ := unstructured.NestedFieldNoCopy(object, strings.Split(path, ".")...)
	return value
}

// setPath stores a copy of decoded JSON at a path with dots, unless it is nil.
func setPath(object map[string]any, path string, value any) {
	if value != nil {
		_ = unstructured.SetNestedField(object, value, strings.Split(path, ".")...) // no path of settings is below another
	}
}

// withCompleteReferences returns a copy that has the default references, and a namespace in every reference.
func withCompleteReferences(config *v1alpha1.IngressConfig, namespace v1alpha1.NamespaceName) *v1alpha1.IngressConfig {
	config = config.DeepCopy()
	config.Publish.Service = cmp.Or(config.Publish.Service, &v1alpha1.NamespacedReference{Name: defaultPublishService})
	config.TLS.FallbackCertificate = cmp.Or(config.TLS.FallbackCertificate, &v1alpha1.NamespacedReference{Name: defaultFallbackCertificate})
	for _, reference := range []*v1alpha1.NamespacedReference{config.Publish.Service, config.TLS.FallbackCertificate, config.TLS.DefaultCertificate} {
		if reference != nil && reference.Name != "" {
			reference.Namespace = cmp.Or(reference.Namespace, namespace)
		}
	}
	if backend := config.Traffic.DefaultBackend; backend != nil {
		backend.Namespace = cmp.Or(backend.Namespace, namespace)
	}
	return config
}

// withFieldName replaces the name of an invalid option with the field that the user wrote.
func withFieldName(err error) error {
	if invalid, ok := errors.AsType[*parse.OptionError](err); ok {
		for _, s := range settings {
			if s.value == "ingress."+invalid.Option {
				return fmt.Errorf("spec.ingress.%s: %w", s.field, invalid.Err)
			}
		}
	}
	return fmt.Errorf("spec.ingress: %w", err)
}
