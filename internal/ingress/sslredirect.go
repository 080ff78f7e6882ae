package ingress

import "strings"

type sslRedirect struct {
	// redirectTLSHosts and allowHTTP are the two values of ssl-redirect.
	redirectTLSHosts, allowHTTP bool
	force                       bool
}

var _ = register(feature[sslRedirect]{
	annotations: []annotation[sslRedirect]{
		{
			keys: keys(ingressNginx, "ssl-redirect"), parse: parseSSLRedirect,
			description: "`true` redirects HTTP to HTTPS for the hosts in `spec.tls`, even if `redirectToHTTPS` is false. `false` serves the paths of this Ingress over HTTP too.",
		},
		{
			keys: keys(ingressNginx, "force-ssl-redirect"), parse: parseForceRedirect,
			description: "`true` redirects even without `spec.tls`. If a load balancer terminates TLS, it must be in `trustedProxies` and set `X-Forwarded-Proto`, or the redirect loops.",
		},
	},
	apply: (*sslRedirect).apply,
})

func (s *sslRedirect) apply(r *routeConfig) {
	// Never redirect ACME challenges to HTTPS, because a host needs plain HTTP to obtain its first certificate.
	if (s.force || s.redirectTLSHosts && r.ingress.hasTLS(r.host)) && !strings.HasPrefix(r.path, acmePath+"/") {
		r.frontendFlag("https-only")
	} else if s.allowHTTP {
		r.frontendFlag("allow-http")
	}
}

func parseSSLRedirect(s *sslRedirect, value string) (err error) {
	s.redirectTLSHosts, err = parseBool(value)
	s.allowHTTP = !s.redirectTLSHosts
	return err
}

func parseForceRedirect(s *sslRedirect, value string) (err error) {
	s.force, err = parseBool(value)
	return err
}
