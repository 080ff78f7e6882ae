package parse

import (
	"path"
	"regexp"
	"slices"
	"strings"
)

// An annotation is undefined if it is meant for ingress-nginx, but ingress-nginx does not know it. Holdfast ignores it
// too, unless it resembles a protection, such as the misspelled whitelist-source-rang.

// definedByIngressNginx has the annotations of the last release of ingress-nginx.
var definedByIngressNginx = strings.Fields(`
	affinity affinity-canary-behavior affinity-mode alias allowlist-source-range app-root auth-always-set-cookie auth-cache-duration auth-cache-key
	auth-keepalive auth-keepalive-requests auth-keepalive-share-vars auth-keepalive-timeout auth-method auth-proxy-set-headers auth-realm
	auth-request-redirect auth-response-headers auth-secret auth-secret-type auth-signin auth-signin-redirect-param auth-snippet
	auth-tls-error-page auth-tls-match-cn auth-tls-pass-certificate-to-upstream auth-tls-secret auth-tls-verify-client auth-tls-verify-depth
	auth-type auth-url backend-protocol canary canary-by-cookie canary-by-header canary-by-header-pattern canary-by-header-value canary-weight
	canary-weight-total client-body-buffer-size configuration-snippet connection-proxy-header cors-allow-credentials cors-allow-headers
	cors-allow-methods cors-allow-origin cors-expose-headers cors-max-age custom-headers custom-http-errors default-backend
	denylist-source-range disable-proxy-intercept-errors enable-access-log enable-cors enable-global-auth enable-modsecurity
	enable-opentelemetry enable-owasp-core-rules enable-rewrite-log fastcgi-index fastcgi-params-configmap force-ssl-redirect
	from-to-www-redirect http2-push-preload limit-allowlist limit-burst-multiplier limit-connections limit-rate limit-rate-after limit-rpm
	limit-rps limit-whitelist load-balance mirror-host mirror-request-body mirror-target modsecurity-snippet modsecurity-transaction-id
	opentelemetry-operation-name opentelemetry-trust-incoming-span permanent-redirect permanent-redirect-code preserve-trailing-slash
	proxy-body-size proxy-buffer-size proxy-buffering proxy-buffers-number proxy-busy-buffers-size proxy-connect-timeout proxy-cookie-domain
	proxy-cookie-path proxy-http-version proxy-max-temp-file-size proxy-next-upstream proxy-next-upstream-timeout proxy-next-upstream-tries
	proxy-read-timeout proxy-redirect-from proxy-redirect-to proxy-request-buffering proxy-send-timeout proxy-ssl-ciphers proxy-ssl-name
	proxy-ssl-protocols proxy-ssl-secret proxy-ssl-server-name proxy-ssl-verify proxy-ssl-verify-depth relative-redirects rewrite-target
	satisfy server-alias server-snippet service-upstream session-cookie-change-on-failure session-cookie-conditional-samesite-none
	session-cookie-domain session-cookie-expires session-cookie-max-age session-cookie-name session-cookie-path session-cookie-samesite
	session-cookie-secure ssl-ciphers ssl-passthrough ssl-prefer-server-ciphers ssl-redirect stream-snippet temporal-redirect
	temporal-redirect-code upstream-hash-by upstream-hash-by-subset upstream-hash-by-subset-size upstream-vhost use-port-in-redirects use-regex
	whitelist-source-range x-forwarded-prefix
`)

// These match names in lower case and without punctuation.
var (
	// protectiveWords covers invented names, and the protections of earlier releases.
	protectiveWords = regexp.MustCompile(`auth|(allow|white|deny|black|block)list|^(allow(ed)?|deny|block(ed)?)($|ip|cidr|source|user|referer)|sourcerange|` +
		`snippet|modsec|owasp|waf|jwt|oidc|mtls|passw|apikey|clientcert|verify|globalratelimit`)
	// protectiveNames are the annotations whose absence can expose an application.
	protectiveNames = strings.Fields(`authurl authtype authsecret authsignin authtlssecret authtlsverifyclient authtlsmatchcn allowlistsourcerange
		whitelistsourcerange denylistsourcerange configurationsnippet serversnippet enablemodsecurity enableowaspcorerules limitrps limitrpm
		limitconnections sslredirect forcesslredirect proxysslsecret proxysslverify rewritetarget`)

	withoutPunctuation = strings.NewReplacer("-", "", "_", "", ".", "")
)

// maxTypos is the number of edits within which a name counts as a misspelling.
const maxTypos = 2

// isUndefined reports whether ingress-nginx ignores a key that is meant for it.
func isUndefined(key string) bool {
	name, ok := strings.CutPrefix(key, ingressNginx)
	if !ok {
		return hasMisspelledPrefix(key)
	}
	return !slices.Contains(definedByIngressNginx, name)
}

// hasMisspelledPrefix reports whether a key has a prefix such as nginx.ingress.kubernets.io or nginx.ingress.k8s.io.
func hasMisspelledPrefix(key string) bool {
	prefix, name := path.Split(key)
	hasTypo := isWithinEdits(prefix, ingressNginx, maxTypos) || isWithinEdits(prefix, legacy, maxTypos)
	isVariant := strings.Contains(prefix, "nginx") && slices.Contains(definedByIngressNginx, name)
	return (hasTypo || isVariant) && !hasListedPrefix(key)
}

// resemblesProtection reports whether the author of an undefined key probably believes that it protects the route.
func resemblesProtection(key string) bool {
	name := withoutPunctuation.Replace(strings.ToLower(path.Base(key)))
	if name == "allowsnippetannotations" {
		return false // a setting of the ConfigMap that is often misplaced
	}
	return protectiveWords.MatchString(name) ||
		slices.ContainsFunc(protectiveNames, func(known string) bool { return isWithinEdits(name, known, maxTypos) })
}

// isWithinEdits reports whether at most n insertions, deletions and replacements turn a into b.
func isWithinEdits(a, b string, n int) bool {
	for a != "" && b != "" && a[0] == b[0] {
		a = a[1:]
		b = b[1:]
	}

	if a == "" || b == "" {
		return len(a)+len(b) <= n
	}
	if n <= 0 {
		return false
	}
	return isWithinEdits(a[1:], b, n-1) || isWithinEdits(a, b[1:], n-1) || isWithinEdits(a[1:], b[1:], n-1)
}
