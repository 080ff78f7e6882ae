package tenants

import (
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/holdfast-project/holdfast/internal/routes/parse"
)

const nginxPrefix = "nginx.ingress.kubernetes.io/"

// injected is part of each malicious annotation value. It must never appear in the configuration.
const injected = "injected"

// padding marks the argument of a snippet's directive that grows to a limit.
const padding = "…"

type annotationChoice struct {
	key    string
	values []string
}

var (
	sourceLists = []string{
		"10.0.0.0/8", "0.0.0.0/0,::/0", "::/0", "192.0.2.1, 2001:DB8::1/64,", "::ffff:10.0.0.0/104", "::ffff:0:0/95", "10.0.0.0/33", "010.0.0.1", "localhost",
		"fe80::1%" + injected, "-f /etc/" + injected, strings.Repeat("10.0.0.1,", 3000),
	}
	timeouts = []string{"1", "600", "600s", "1.5h", "0", "-1", "2147483648", "99999999999999999999", "1e3"}
	booleans = []string{"true", "false", "True", "yes"}
	numbers  = []string{"1", "2", "302", "308", "0", "-1", "4294967296"}
	urls     = []string{"https://$host/$1", "https://login.example/auth", "https://shop.victim.example/$request_uri", "https://$host/start?rd=$escaped_request_uri", "//x", "https://x/%[env(HOME)]|,a,"}
	headers  = []string{"X-User", "X-A, X-B", "Host", "Content-Length", "X-Forwarded-For", "*"}
	secrets  = []string{"credentials", "credentials", "tls0", "absent", victimNamespace + "/tls", "../credentials", "b-tenant/credentials"}
	snippets = []string{
		"add_header X-A b;", `more_set_headers "X-Victim: no";`, "proxy_set_header Host shop.victim.example;", "proxy_hide_header X-Victim;",
		"proxy_set_header X-Forwarded-Method $request_method;", `add_header X-A "b\r\nX-B: c";`, "add_header Content-Length 1;", "deny all;",
		"allow 10.0.0.0/8; deny all;", "return 404;", "return 301 https://x.example$request_uri;", "rewrite ^/(.*)$ /x/$1 break;", "rewrite (.*) https://$host/$1 permanent;",
		"location / { deny all; }", `location ~* "\.php$|/" { return 302 /%[env(HOME)]; }`, "location ~ /(.*)/(.*)x { rewrite ^ /x redirect; }", `rewrite "a)|(b" / break;`,
		"access_log off; proxy_cookie_flags ~ secure samesite=lax;", "location /x { access_log off; deny all; }", "proxy_redirect / /" + padding + ";",
		"return 200;", "location / { return 200 " + injected + "; }", `return 200 "%[env(HOME)]|,auth,>\1 <no value>\n\nbackend ` + injected + `";`,
		"limit_except GET { deny all; }", "if ($request_method !~ ^(GET|HEAD)$) { return 405; }", "if ($https = '') { return 301 https://$host$request_uri; }",
		`if ($host != "a)|(b %[env(HOME)] ` + injected + `") { return 302 https://x.example; }`, `if ($http_host ~* "[^a]*$|(.)") { rewrite ^/(.*) /x/$1 redirect; }`,
		"if ($request_uri != /) { return 404; }", "if ($uri !~ ^/(a|b)) { return 403; }", "if ($host = a" + padding + ") { return 403; }",
		`return 503 "Back at 18:00";`, `return 404 "%[env(HOME)]|,auth,>\1 <no value>\n\nbackend ` + injected + `";`, "return 410 a" + padding + ";",
		"location ~ acme-challenge { add_header Content-Type text/plain; return 200 " + strings.Repeat("a", 1024) + "; }", "server_tokens off; proxy_cache " + injected + ";",
		"expires 1h;", "expires -99999999999y;", "expires max; gzip on;", "expires " + injected + ";", "client_max_body_size 1k; grpc_read_timeout 1y; proxy_request_buffering on;",
		"proxy_read_timeout " + injected + ";", "satisfy any; allow 10.0.0.0/8; deny all;", "proxy_next_upstream " + injected + ";",
		"location /" + padding + " { deny all; }", "location ~ ^/" + padding + " { return 200 a; }", "return 200 a" + padding + ";", "rewrite ^/(.*)$ /" + padding + "$1 break;",
		"add_header X-A" + padding + " b;", "proxy_set_header X-A b" + padding + ";", "return 302 https://x.example/" + padding + ";",
	}

	// companions are the annotations without which the keys with a prefix have no effect.
	companions = []struct{ prefixes, key, value string }{
		{"session-cookie affinity-", "affinity", "cookie"},
		{"canary-", "canary", "true"},
		{"canary-by-header-", "canary-by-header", "Host"},
		{"cors-", "enable-cors", "true"},
		{"limit-", "limit-rpm", "1"},
		{"proxy-redirect-", "proxy-redirect-from", "http://"},
		{"proxy-redirect-", "proxy-redirect-to", "https://"},
		{"permanent-redirect", "permanent-redirect", "https://x.example"},
		{"temporal-redirect", "temporal-redirect", "https://x.example"},
		{"auth-tls-", "auth-tls-secret", "credentials"},
		{"proxy-ssl-", "backend-protocol", "HTTPS"},
		{"proxy-ssl-verify", "proxy-ssl-secret", "credentials"},
		{"proxy-ssl-verify proxy-ssl-server-name", "proxy-ssl-name", "pod.example"},
		{"auth-secret auth-realm satisfy", "auth-type", "basic"},
		{"auth-secret auth-realm satisfy auth-type", "auth-secret", "credentials"},
		{"auth-signin auth-method auth-res auth-req auth-snippet auth-always auth-proxy", "auth-url", "https://login.example/auth"},
	}

	// annotationValues has plausible values for each key.
	annotationValues = []annotationChoice{
		{nginxPrefix + "allowlist-source-range", sourceLists},
		{nginxPrefix + "whitelist-source-range", sourceLists},
		{nginxPrefix + "denylist-source-range", sourceLists},
		{nginxPrefix + "backend-protocol", []string{"HTTP", "https", "GRPC", "GRPCS", "FCGI"}},
		{nginxPrefix + "ssl-passthrough", booleans},
		{nginxPrefix + "ssl-redirect", booleans},
		{nginxPrefix + "force-ssl-redirect", booleans},
		{nginxPrefix + "proxy-read-timeout", timeouts},
		{nginxPrefix + "proxy-send-timeout", timeouts},
		{nginxPrefix + "affinity", []string{"cookie"}},
		{nginxPrefix + "session-cookie-name", []string{"route", "insert", "-", ".if", strings.Repeat("c", 64), strings.Repeat("c", 20000)}},
		{nginxPrefix + "session-cookie-path", []string{"/", "/a/../b", "/;Domain=" + injected}},
		{nginxPrefix + "session-cookie-domain", []string{".victim.example", "a.example; Secure"}},
		{nginxPrefix + "session-cookie-max-age", timeouts},
		{nginxPrefix + "session-cookie-expires", timeouts},
		{nginxPrefix + "session-cookie-secure", booleans},
		{nginxPrefix + "session-cookie-samesite", []string{"Lax", "none"}},
		{nginxPrefix + "auth-type", []string{"basic", "digest"}},
		{nginxPrefix + "auth-secret", secrets},
		{nginxPrefix + "auth-secret-type", []string{"auth-file", "auth-map"}},
		{nginxPrefix + "auth-realm", []string{"Staff only", "a\"b", "%[src]"}},
		{nginxPrefix + "satisfy", []string{"any", "all"}},
		{nginxPrefix + "auth-url", []string{"https://login.example/auth", "http://web.b-tenant.svc.cluster.local/auth", "http://web.m-victim.svc.cluster.local/", "https://$host/auth", "http://169.254.169.254/"}},
		{nginxPrefix + "auth-signin", urls},
		{nginxPrefix + "auth-signin-redirect-param", []string{"rd", "a&b"}},
		{nginxPrefix + "auth-method", []string{"GET", "POST", "CONNECT"}},
		{nginxPrefix + "auth-response-headers", headers},
		{nginxPrefix + "auth-snippet", snippets},
		{nginxPrefix + "auth-proxy-set-headers", configMapNames},
		{nginxPrefix + "custom-headers", configMapNames},
		{nginxPrefix + "auth-request-redirect", urls},
		{nginxPrefix + "auth-always-set-cookie", booleans},
		{nginxPrefix + "auth-tls-secret", secrets},
		{nginxPrefix + "auth-tls-verify-client", []string{"on", "off", "optional", "optional_no_ca"}},
		{nginxPrefix + "auth-tls-verify-depth", numbers},
		{nginxPrefix + "auth-tls-error-page", urls},
		{nginxPrefix + "auth-tls-match-cn", []string{"CN=(a|b)", "CN=a|.*", "CN=(a+)+$", "CN=a)|("}},
		{nginxPrefix + "auth-tls-pass-certificate-to-upstream", booleans},
		{nginxPrefix + "proxy-ssl-secret", append([]string{"tls0", "tls1"}, secrets...)},
		{nginxPrefix + "proxy-ssl-verify", []string{"on", "off", "true"}},
		{nginxPrefix + "proxy-ssl-name", []string{"shop.victim.example", "certificates.txt", "crt", "a) verify none", "$host"}},
		{nginxPrefix + "proxy-ssl-server-name", []string{"on", "off"}},
		{nginxPrefix + "configuration-snippet", snippets},
		{nginxPrefix + "server-snippet", snippets},
		{nginxPrefix + "canary-by-header-pattern", []string{".*", "a|.*", "(a+)+$", "a)|("}},
		{nginxPrefix + "default-backend", []string{"api", "fallback", "absent", victimNamespace + "/web"}},
		{nginxPrefix + "custom-http-errors", []string{"404,503", "401", "200", "404|503"}},
		{nginxPrefix + "disable-proxy-intercept-errors", booleans},
		{nginxPrefix + "service-upstream", booleans},
		{nginxPrefix + "use-regex", booleans},
		{nginxPrefix + "rewrite-target", []string{"/", "/$2", "/$1?a=$9", "/../$1", "https://shop.victim.example/$1", "/\\0"}},
		{nginxPrefix + "x-forwarded-prefix", []string{"/app", "/$1"}},
		{nginxPrefix + "upstream-vhost", []string{"shop.victim.example", "$service_name.$namespace:$service_port"}},
		{nginxPrefix + "permanent-redirect", urls},
		{nginxPrefix + "permanent-redirect-code", numbers},
		{nginxPrefix + "temporal-redirect", urls},
		{nginxPrefix + "temporal-redirect-code", numbers},
		{nginxPrefix + "app-root", []string{"/app", "/", "//shop.victim.example"}},
		{nginxPrefix + "from-to-www-redirect", booleans},
		{nginxPrefix + "enable-cors", booleans},
		{nginxPrefix + "cors-allow-origin", []string{"*", "https://origin.example", "https://*.example, http://a:1", "null"}},
		{nginxPrefix + "cors-allow-credentials", booleans},
		{nginxPrefix + "cors-allow-headers", headers},
		{nginxPrefix + "cors-expose-headers", headers},
		{nginxPrefix + "cors-allow-methods", []string{"GET, PUT", "*"}},
		{nginxPrefix + "cors-max-age", numbers},
		{nginxPrefix + "upstream-hash-by", []string{"$request_uri", "$remote_addr$host", "$http_x_user", "$cookie_a", "$arg_a", "$"}},
		{nginxPrefix + "proxy-redirect-from", []string{"http://", "/", "default", "~^(.*)$", "<r>|"}},
		{nginxPrefix + "proxy-redirect-to", urls},
		{nginxPrefix + "proxy-cookie-domain", []string{"web .victim.example", "off", "~. $host", `a \x0a` + injected}},
		{nginxPrefix + "proxy-cookie-path", []string{"/ /app/", `/ "/; Secure "`, "/ /" + padding, "/ /; deny all", `/ "%[env(HOME)]"`}},
		{nginxPrefix + "enable-access-log", booleans},
		{nginxPrefix + "proxy-body-size", []string{"0", "1", "8m", "99999999999999g"}},
		{nginxPrefix + "limit-rps", numbers},
		{nginxPrefix + "limit-rpm", numbers},
		{nginxPrefix + "limit-connections", numbers},
		{nginxPrefix + "limit-burst-multiplier", numbers},
		{nginxPrefix + "limit-allowlist", sourceLists},
		{nginxPrefix + "limit-whitelist", sourceLists},
		{"zalando.org/skipper-filter", []string{`basicAuth("/x")`}},
		{nginxPrefix + "server-alias", []string{
			"shop.victim.example", "two.apps.victim.example", "one.apps.victim.example,alias.example", "*.victim.example", "~^.*$",
		}},
		{"haproxy.org/backend-config-snippet", []string{"http-request deny"}},
		{"haproxy.org/ssl-redirect", booleans},
		{"haproxy-ingress.github.io/auth-tls-secret", []string{victimNamespace + "/tls"}},
		{"traefik.ingress.kubernetes.io/router.entrypoints", []string{"web", "websecure", "internal"}},
		{"kubernetes.io/ingress.class", []string{class}},
		{parse.AnnotationWaiver, []string{"*", nginxPrefix + "auth-url," + nginxPrefix + "server-snippet", nginxPrefix + "allowlist-source-range"}},
	}
)

// annotations returns up to limit random annotations, some with malicious values.
func (h hostile) annotations(limit int) map[string]string {
	out := map[string]string{}
	for range h.IntN(limit + 1) {
		choice := annotationChoices[h.IntN(len(annotationChoices))]
		value := h.oneOf(choice.values)
		if before, after, isPadded := strings.Cut(value, padding); isPadded {
			value = before + h.nearLimit("a")[1:] + after
		}
		if h.IntN(6) == 0 {
			// In these patterns, @ is a placeholder for the value.
			value = strings.ReplaceAll(h.oneOf([]string{
				"", " @\n", "@ " + injected, "@\nbackend " + injected, "@\r\n" + injected + ": x", "@ }" + injected, "@#" + injected, `@"` + injected,
				`@\` + injected, "@${" + injected + "}", "@%[" + injected + "]", "@\x00" + injected, "@|" + injected + "|,allow-http,", "@<no value>", "@\xff", "@\u2028",
				"@\n" + victimNamespace + "/cors|cors " + injected, "@" + strings.Repeat("a", 7000+h.IntN(10000)),
			}), "@", value)
		} else if h.IntN(5) == 0 {
			value = h.nearLimit(value)
		}
		out[choice.key] = value
		for _, c := range companions {
			for prefix := range strings.FieldsSeq(c.prefixes) {
				if _, set := out[nginxPrefix+c.key]; !set && strings.HasPrefix(choice.key, nginxPrefix+prefix) {
					out[nginxPrefix+c.key] = c.value
				}
			}
		}
	}
	return out
}

var annotationChoices = slices.Concat(annotationValues, unlistedAnnotations())

// unlistedAnnotations gives values of all kinds to each implemented annotation that annotationValues lacks. It reads the
// reference, which is generated from the table of annotations.
func unlistedAnnotations() (choices []annotationChoice) {
	_, section, _ := strings.Cut(string(must(os.ReadFile("../../../docs/reference/annotations.md"))), "\n## Implemented\n")
	section, _, _ = strings.Cut(section, "\n## ")
	implemented := map[string]bool{}
	for _, row := range regexp.MustCompile(`\*\*(\S+/)\*\* ([^|*<]+)`).FindAllStringSubmatch(section, -1) {
		for name := range strings.FieldsSeq(row[2]) {
			implemented[row[1]+strings.Trim(name, "`,")] = true
		}
	}
	if !implemented[nginxPrefix+"whitelist-source-range"] {
		panic("cannot read the implemented annotations from the reference")
	}
	for _, choice := range annotationValues {
		delete(implemented, choice.key)
	}
	for _, key := range slices.Sorted(maps.Keys(implemented)) {
		choices = append(choices, annotationChoice{key, slices.Concat(booleans, numbers, timeouts, urls, headers, secrets)})
	}
	return choices
}
