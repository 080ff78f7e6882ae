package v1alpha1

import (
	"cmp"
)

// FallbackCertificateName is the default name in tls.fallbackCertificate.
const FallbackCertificateName = "holdfast-fallback-certificate"

// WithDefaults returns a copy that has the defaults, and a namespace in every reference. namespace is the fleet's.
func (c *IngressConfig) WithDefaults(namespace string) *IngressConfig {
	c = c.DeepCopy()
	setDefault(&c.Class, "holdfast")
	setDefault(&c.Listeners.HTTPPort, 8080)
	setDefault(&c.Listeners.HTTPSPort, 8443)
	setDefault(&c.Listeners.HealthPath, new("/holdfast-healthz"))
	setDefault(&c.Publish.Service, &NamespacedReference{Name: "proxy"})
	setDefault(&c.TLS.FallbackCertificate, &NamespacedReference{Name: FallbackCertificateName})
	setDefault(&c.Limits.MaxConnections, 5000)
	setDefault(&c.Limits.ProbeConnections, 200)
	setDefault(&c.Limits.MaxHeaderBytes, 24576)
	setDefault(&c.Limits.KeepAliveSeconds, 65)
	setDefault(&c.Traffic.RateLimitStatus, 503)
	setDefault(&c.Traffic.OutlierDetection, new(true))
	setDefault(&c.AccessLog.Enabled, new(true))
	setDefault(&c.AccessLog.Format, "text")
	if c.GatewayAPI != nil {
		setDefault(&c.GatewayAPI.Class, "holdfast")
	}
	if len(c.Listeners.Addresses) == 0 {
		c.Listeners.Addresses = []ListenAddress{"0.0.0.0", "::"}
	}
	if len(c.TLS.Versions) == 0 {
		c.TLS.Versions = []TLSVersion{"TLSv1.2", "TLSv1.3"}
	}

	for _, reference := range []*NamespacedReference{c.Publish.Service, c.TLS.FallbackCertificate, c.TLS.DefaultCertificate} {
		if reference != nil && reference.Name != "" {
			setDefault(&reference.Namespace, NamespaceName(namespace))
		}
	}

	if backend := c.Traffic.DefaultBackend; backend != nil {
		setDefault(&backend.Namespace, NamespaceName(namespace))
	}
	return c
}

func setDefault[T comparable](field *T, value T) { *field = cmp.Or(*field, value) }
