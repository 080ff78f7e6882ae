package ingress

import (
	"strings"

	networkingv1 "k8s.io/api/networking/v1"

	"github.com/holdfast-project/holdfast/internal/routing"
)

// secureMap is the Ingress library's map of Result.Secure.
const secureMap = "maps/tls.map"

// Serving tells what a namespace serves in an output of the Ingress library.
//
// A table does not show whose a closed route is, so it counts for every namespace. That errs on the side of keeping
// protected paths closed.
type Serving struct {
	Table     *routing.Table
	Namespace string
}

// RuleHost returns the name under which the output knows a host of an Ingress. It is AnyHost for a rule
// without a host, and empty for an invalid host.
func RuleHost(given string) string {
	if given == "" {
		return AnyHost
	}
	host, _ := canonicalHost(given) // the host is empty on error
	return host
}

// MatchesTLSHost reports whether a host in spec.tls applies to the host of a rule. Both are results of RuleHost.
func MatchesTLSHost(tlsHost, ruleHost string) bool {
	return tlsHost == ruleHost || tlsHost == wildcardOf(ruleHost)
}

// ownsName reports whether the name of a backend or a certificate file belongs to the namespace.
func (s Serving) ownsName(name string) bool {
	if len(s.Namespace) >= shortenedPrefixBytes && strings.Contains(name, "__") {
		return strings.HasPrefix(name, s.Namespace[:shortenedPrefixBytes])
	}
	rest, ok := strings.CutPrefix(name, s.Namespace)
	return ok && strings.HasPrefix(rest, "_")
}

func (s Serving) routes(key string) bool {
	return s.Table.Routes(key, func(backend string) bool { return backend == Forbidden || s.ownsName(backend) })
}

// Path reports whether a path is routed to the namespace or is closed. host is a result of RuleHost.
func (s Serving) Path(host string, p *networkingv1.HTTPIngressPath) bool {
	if s.Table.HasRow(routing.SettingsMap, host+"|regex") {
		if e, err := parsePathExpression(p); err == nil && s.routes(expressionMatch(host, e.pattern)) {
			return true
		}
	}
	path, _, err := canonicalPath(p)
	if err != nil {
		return s.Table.Routes(host+literalPrefix(p.Path), func(backend string) bool { return backend == Forbidden })
	}
	return s.routes(host + path)
}

// DefaultBackend reports whether the host's default backend belongs to the namespace or is closed.
func (s Serving) DefaultBackend(host string) bool { return s.routes(host) }

// Certificate reports whether the host has a certificate from one of the namespace's Secrets.
func (s Serving) Certificate(host string) bool {
	c, ok := s.Table.Certificate(host)
	return ok && s.ownsName(strings.TrimPrefix(c.Path, CertificateDir))
}

// AsksForTLS reports whether any namespace asks for TLS on the host, with or without a certificate.
func (s Serving) AsksForTLS(host string) bool { return s.Table.HasRow(secureMap, host) }
