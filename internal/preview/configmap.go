package preview

import (
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
)

// globalSetting is a group of keys in the ConfigMap of ingress-nginx.
type globalSetting struct {
	// keys are separated by spaces. harmless has the values that match what Holdfast does, besides an empty one.
	keys     string
	harmless []string
	fix      string
	// protects is true if requests that the setting denies could reach the applications.
	protects bool
	// isOverridden is set if annotations can replace the key.
	isOverridden func(i *networkingv1.Ingress, key string) bool
	// replacedBy is the setting of the Ingress library that has the same purpose.
	replacedBy string
}

var off = []string{"false", "off", "0"}

var globalSettings = []globalSetting{
	{
		keys: "whitelist-source-range allowlist-source-range", protects: true, fix: "set the annotation allowlist-source-range on each Ingress",
		isOverridden: func(i *networkingv1.Ingress, _ string) bool {
			return hasAnnotation(i, "allowlist-source-range") || hasAnnotation(i, "whitelist-source-range")
		},
	},
	{
		keys: "global-auth-url", protects: true, fix: "set the annotation auth-url on each Ingress",
		isOverridden: func(i *networkingv1.Ingress, _ string) bool {
			return hasAnnotation(i, "auth-url") || annotation(i, "enable-global-auth") == "false"
		},
	},
	{keys: "denylist-source-range force-ssl-redirect", harmless: off, protects: true, isOverridden: hasAnnotation, fix: sameAnnotation},
	{keys: "block-cidrs block-user-agents block-referers", protects: true, fix: "deny these requests in the template's requestRules"},
	{keys: "enable-modsecurity enable-owasp-modsecurity-crs", harmless: off, protects: true, fix: "put a web application firewall in front of the fleet"},
	{keys: "http-snippet server-snippet location-snippet plugins", protects: true, fix: "review it, and move its access rules to the template's requestRules"},
	{keys: "proxy-body-size", harmless: off, isOverridden: hasAnnotation, fix: sameAnnotation},
	{keys: "proxy-read-timeout proxy-send-timeout", harmless: []string{"60"}, isOverridden: hasAnnotation, fix: sameAnnotation},
	{keys: "app-root upstream-hash-by", isOverridden: hasAnnotation, fix: sameAnnotation},
	{keys: "use-forwarded-headers enable-real-ip", harmless: off, replacedBy: "trustedProxies", fix: "set trustedProxies, or source lists apply to the load balancer's address"},
	{keys: "forwarded-for-header", harmless: []string{"x-forwarded-for"}, fix: "let the load balancer send X-Forwarded-For"},
	{keys: "use-proxy-protocol", harmless: off, replacedBy: "proxyProtocol", fix: "set proxyProtocol"},
	{keys: "ssl-redirect", harmless: []string{"true"}, replacedBy: "redirectToHTTPS", fix: "set redirectToHTTPS to false"},
	{keys: "hsts hsts-max-age hsts-preload", harmless: off, replacedBy: "hsts", fix: "set hsts"},
	{keys: "add-headers proxy-set-headers hide-headers", fix: "change these headers in the template's requestRules, or in a configuration-snippet"},
	{keys: "ssl-protocols ssl-ciphers ssl-ecdh-curve", harmless: []string{"tlsv1.2 tlsv1.3"}, fix: "change the TLS options in the template's global section"},
	{keys: "no-auth-locations no-tls-redirect-locations", harmless: []string{"/.well-known/acme-challenge"}, fix: "give these paths an Ingress of their own"},
	{
		keys: "use-gzip enable-brotli custom-http-errors limit-rate service-upstream use-geoip2 enable-opentelemetry main-snippet stream-snippet", harmless: off,
		fix: "Holdfast has no such setting, so check whether the applications depend on it",
	},
}

const sameAnnotation = "set the annotation of the same name on each Ingress that needs it"

func hasAnnotation(i *networkingv1.Ingress, name string) bool { return annotation(i, name) != "" }

// keysIn returns the keys that have a value that matters.
func (s *globalSetting) keysIn(c *corev1.ConfigMap) []string {
	return slices.DeleteFunc(strings.Fields(s.keys), func(key string) bool {
		value := strings.ToLower(strings.TrimSpace(c.Data[key]))
		return value == "" || slices.Contains(s.harmless, value)
	})
}

// isSet reports whether the operator has changed a setting of the Ingress library from its default.
func (p *preview) isSet(name string) bool {
	switch value := p.Settings[name].(type) {
	case bool:
		return value != (name == "redirectToHTTPS")
	case []any:
		return len(value) > 0
	case string:
		return value != ""
	}
	return p.Settings[name] != nil
}

// compareConfigMap reports each setting once. A protection, or a default for an annotation, is also reported on the
// Ingresses that lose it.
func (p *preview) compareConfigMap(c *corev1.ConfigMap) {
	for _, s := range globalSettings {
		if p.isSet(s.replacedBy) {
			continue
		}
		for _, key := range s.keysIn(c) {
			f := Finding{Differs, findingSetting, fmt.Sprintf("%s sets %s, which Holdfast does not read", configMapObject(c), key), s.fix}
			if s.protects {
				f.Reason = findingProtection
				f.Message += ", so any protection in it would be lost"
			}
			for _, i := range p.ingresses {
				if !p.shows(i.Namespace) || s.isOverridden != nil && s.isOverridden(i, key) {
					continue
				}
				p.addGlobal(f)
				if s.protects || s.isOverridden != nil {
					p.resultOf(i).add(f)
				}
			}
		}
	}
}
