package tenants

import (
	"strings"

	"github.com/holdfast-project/holdfast/internal/ingress"
)

const nginxPrefix = "nginx.ingress.kubernetes.io/"

// injected is part of each malicious annotation value. It must never appear in an output.
const injected = "injected"

var (
	sourceLists = []string{
		"10.0.0.0/8", "0.0.0.0/0,::/0", "::/0", "192.0.2.1, 2001:DB8::1/64,", "::ffff:10.0.0.0/104", "::ffff:0:0/95", "10.0.0.0/33", "010.0.0.1", "localhost",
		"fe80::1%" + injected, "-f /etc/" + injected, strings.Repeat("10.0.0.1,", 3000),
	}
	timeouts = []string{"1", "600", "600s", "1.5h", "0", "-1", "2147483648", "99999999999999999999", "1e3"}
	booleans = []string{"true", "false", "True", "yes"}

	// annotationValues has plausible values for each key.
	annotationValues = []struct {
		key    string
		values []string
	}{
		{nginxPrefix + "allowlist-source-range", sourceLists},
		{nginxPrefix + "whitelist-source-range", sourceLists},
		{nginxPrefix + "denylist-source-range", sourceLists},
		{nginxPrefix + "backend-protocol", []string{"HTTP", "https", "GRPC", "GRPCS", "FCGI"}},
		{nginxPrefix + "ssl-redirect", booleans},
		{nginxPrefix + "force-ssl-redirect", booleans},
		{nginxPrefix + "proxy-read-timeout", timeouts},
		{nginxPrefix + "proxy-send-timeout", timeouts},
		{nginxPrefix + "affinity", []string{"cookie"}},
		{nginxPrefix + "session-cookie-name", []string{"route", "insert", "-", ".if", strings.Repeat("c", 64), strings.Repeat("c", 20000)}},
		{nginxPrefix + "session-cookie-path", []string{"/", "/a/../b", "/;Domain=" + injected}},
		{nginxPrefix + "session-cookie-max-age", timeouts},
		{nginxPrefix + "session-cookie-expires", timeouts},
		{nginxPrefix + "session-cookie-secure", booleans},
		{nginxPrefix + "session-cookie-samesite", []string{"Lax", "none"}},
		{nginxPrefix + "auth-url", []string{"http://" + injected}},
		{nginxPrefix + "server-snippet", []string{"deny all;"}},
		{nginxPrefix + "server-alias", []string{"shop.victim.example"}},
		{nginxPrefix + "rewrite-target", []string{"/", "/$2"}},
		{"haproxy.org/backend-config-snippet", []string{"http-request deny"}},
		{"haproxy.org/ssl-redirect", booleans},
		{"haproxy-ingress.github.io/auth-tls-secret", []string{victimNamespace + "/tls"}},
		{"traefik.ingress.kubernetes.io/router.entrypoints", []string{"web", "websecure", "internal"}},
		{"kubernetes.io/ingress.class", []string{class}},
		{ingress.AnnotationWaiver, []string{"*", nginxPrefix + "auth-url," + nginxPrefix + "server-snippet", nginxPrefix + "allowlist-source-range"}},
	}
)

// annotations returns up to limit random annotations, some with malicious values.
func (h hostile) annotations(limit int) map[string]string {
	out := map[string]string{}
	for range h.IntN(limit + 1) {
		choice := annotationValues[h.IntN(len(annotationValues))]
		value := h.oneOf(choice.values)
		if h.IntN(6) == 0 {
			// In these patterns, @ is a placeholder for the value.
			value = strings.ReplaceAll(h.oneOf([]string{
				"", " @\n", "@ " + injected, "@\nbackend " + injected, "@\r\n" + injected + ": x", "@ }" + injected, "@#" + injected, `@"` + injected,
				`@\` + injected, "@${" + injected + "}", "@%[" + injected + "]", "@\x00" + injected,
			}), "@", value)
		}
		out[choice.key] = value
		if strings.Contains(choice.key, "session-cookie") {
			out[nginxPrefix+"affinity"] = "cookie"
		}
	}
	return out
}
