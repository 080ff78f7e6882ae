package ingress

import (
	"slices"
	"strings"

	networkingv1 "k8s.io/api/networking/v1"
)

// AnnotationWaiver lists, separated by commas, the annotations of the same Ingress or Service that
// are treated as absent.
const AnnotationWaiver = haptic + "ignore-annotations"

// Annotation prefixes that annotationTable refers to.
const (
	ingressNginx   = "nginx.ingress.kubernetes.io/"
	nginx          = "nginx.org/"
	haproxyTech    = "haproxy.org/"
	haproxyIngress = "haproxy-ingress.github.io/"
	haptic         = "haproxy-haptic.org/"
	traefik        = "traefik.ingress.kubernetes.io/"
	legacy         = "ingress.kubernetes.io/"
	awsALB         = "alb.ingress.kubernetes.io/"
	kong           = "konghq.com/"
)

// vendor is an ingress controller. Keys with one of its prefixes are unsupported unless
// annotationTable says otherwise. A prefix also matches its subdomains.
type vendor struct {
	name     string
	prefixes []string
}

var vendors = []vendor{
	{"ingress-nginx", []string{ingressNginx}},
	{"NGINX", []string{nginx, "nginx.com/", "f5.com/"}},
	{"HAProxy Kubernetes Ingress Controller", []string{haproxyTech, "haproxy.com/"}},
	{"HAProxy Ingress", []string{haproxyIngress}},
	{"HAPTIC", []string{haptic}},
	{"Traefik", []string{traefik, "traefik.io/", "traefik.frontend.", "traefik.backend."}},
	{"Older releases of these, and cloud load balancers", []string{legacy}},
	{"Kong, APISIX, Pomerium and OpenShift", []string{kong, "apisix.apache.org/", "ingress.pomerium.io/", "router.openshift.io/"}},
}

func hasVendorPrefix(key string) bool {
	key = "." + strings.ToLower(key)
	return slices.ContainsFunc(vendors, func(v vendor) bool {
		return slices.ContainsFunc(v.prefixes, func(prefix string) bool { return strings.Contains(key, "."+prefix) })
	})
}

// appliesToHost reports whether other controllers apply an annotation to all Ingresses of a host.
func appliesToHost(key string) bool {
	_, name, _ := strings.Cut(key, "/")
	return strings.HasPrefix(name, "auth-tls-") || name == "server-snippet" || name == "server-snippets"
}

// support says how an annotation is treated.
type support int

const (
	// unsupported annotations close the routes that they apply to.
	unsupported support = iota
	// ignorable annotations can be ignored without exposing anything.
	ignorable
	implemented
)

// annotationGroup is a row of annotationTable.
type annotationGroup struct {
	support support
	keys    []string
	// description is Markdown for docs/reference/annotations.md.
	description string
	// parse stores the value of an implemented annotation. Its error must not quote the value.
	parse func(s *settings, value string) error
	// restrictsAccess marks an implemented annotation that is unsupported on a Service, where it
	// has no effect. The other implemented annotations are ignored there.
	restrictsAccess bool
	// onlyIf limits an ignorable annotation to some uses. All others are unsupported. i is nil
	// for the annotations of a Service.
	onlyIf func(value string, i *networkingv1.Ingress) bool
}

// keys prefixes each of the space-separated names.
func keys(prefix, names string) (out []string) {
	for name := range strings.FieldsSeq(names) {
		out = append(out, prefix+name)
	}
	return out
}

// annotationTable classifies the annotations of other ingress controllers. docs/reference/annotations.md is
// generated from it. register appends the implemented annotations.
var annotationTable = []annotationGroup{
	{
		support: ignorable, description: "Buffers and size limits. HAProxy streams bodies of any size.",
		keys: slices.Concat(
			keys(ingressNginx, `proxy-body-size client-max-body-size client-body-buffer-size proxy-buffering proxy-buffer-size proxy-buffers-number
				proxy-busy-buffers-size proxy-max-temp-file-size proxy-request-buffering`),
			keys(nginx, "client-max-body-size client-body-buffer-size proxy-buffering proxy-buffers proxy-buffer-size proxy-busy-buffers-size proxy-max-temp-file-size"),
			keys(haproxyIngress, "proxy-body-size"), keys(legacy, "proxy-body-size proxy-buffering proxy-buffer-size proxy-request-buffering")),
	},
	{
		support: ignorable, description: "Timeouts, retries and connection handling. The template's settings apply, and WebSockets work without an annotation.",
		keys: slices.Concat(
			keys(ingressNginx, `proxy-connect-timeout proxy-next-upstream proxy-next-upstream-timeout proxy-next-upstream-tries proxy-http-version
				connection-proxy-header http2-push-preload websocket-services enable-websocket enable-websocket-upgrade send-timeout client-body-timeout`),
			keys(nginx, "proxy-connect-timeout proxy-read-timeout proxy-send-timeout keepalive max-fails fail-timeout websocket-services"),
			keys(haproxyTech, "timeout-check timeout-client timeout-connect timeout-http-request timeout-http-keep-alive timeout-queue timeout-server timeout-server-fin timeout-tunnel forwarded-for"),
			keys(haproxyIngress, "timeout-client timeout-client-fin timeout-connect timeout-http-request timeout-keep-alive timeout-queue timeout-server timeout-server-fin timeout-tunnel"),
			keys(haptic, "timeout-check timeout-connect timeout-http-request timeout-keep-alive timeout-queue timeout-server timeout-tunnel"),
			keys(legacy, "proxy-connect-timeout proxy-read-timeout proxy-send-timeout timeout-connect timeout-queue timeout-server timeout-tunnel"),
			keys(kong, "connect-timeout read-timeout write-timeout retries")),
	},
	{
		support: ignorable, description: "Load balancing, affinity and health checks. Requests go to the ready endpoints in turn, unless the implemented `affinity` annotation is set.",
		keys: slices.Concat(
			keys(ingressNginx, `load-balance service-upstream upstream-hash-by upstream-hash-by-subset upstream-hash-by-subset-size affinity-mode
				affinity-canary-behavior session-cookie-hash session-cookie-domain session-cookie-change-on-failure session-cookie-conditional-samesite-none`),
			keys(nginx, "lb-method use-cluster-ip"), keys("nginx.com/", "health-checks health-checks-mandatory slow-start sticky-cookie-services"),
			keys(haproxyTech, "load-balance check check-http check-interval cookie-persistence cookie-persistence-no-dynamic scale-server-slots standalone-backend"),
			keys(haproxyIngress, `balance-algorithm affinity session-cookie-name session-cookie-strategy session-cookie-dynamic dynamic-scaling service-upstream
				backend-check-interval backend-server-slots-increment slots-min-free health-check-uri health-check-interval health-check-port`),
			keys(haptic, "load-balance affinity session-cookie-name"),
			keys(traefik, "affinity session-cookie-name service.nativelb service.sticky.cookie service.sticky.cookie.name service.sticky.cookie.secure service.sticky.cookie.httponly service.sticky.cookie.samesite"),
			keys(legacy, "affinity session-cookie-name session-cookie-hash balance-algorithm"),
			keys(awsALB, "target-type healthcheck-path healthcheck-port healthcheck-protocol healthcheck-interval-seconds success-codes")),
	},
	{
		support: ignorable, description: "CORS. No headers are added, so browsers block cross-origin requests unless the application allows them.",
		keys: slices.Concat(
			keys(ingressNginx, "enable-cors "+corsOptions), keys(haproxyTech, "cors-enable "+corsOptions), keys(haproxyIngress, "cors-enable "+corsOptions),
			keys(haptic, "cors-enable "+corsOptions), keys(legacy, "enable-cors cors-enable "+corsOptions)),
	},
	{
		support: ignorable, description: "Logs, traces, error pages, and the status that other controllers write.",
		keys: slices.Concat(
			keys(ingressNginx, "enable-access-log enable-rewrite-log enable-opentracing enable-opentelemetry opentracing-trust-incoming-span opentelemetry-trust-incoming-span default-backend"),
			keys(nginx, "server-tokens"), keys(haproxyTech, "request-capture request-capture-len"),
			keys(legacy, "backends url-map forwarding-rule https-forwarding-rule target-proxy https-target-proxy ssl-cert static-ip")),
	},
	{
		support: ignorable, description: "Routing and redirect details. Paths are matched as the Ingress API defines, and the `Host` header is passed on. A path that is a regular expression is not served.",
		keys: slices.Concat(
			keys(ingressNginx, "use-regex app-root from-to-www-redirect preserve-trailing-slash use-port-in-redirects satisfy"),
			keys(haproxyTech, "ssl-redirect-code ssl-redirect-port"), keys(haproxyIngress, "app-root"), keys(haptic, "root-redirect"),
			keys(traefik, "router.priority priority app-root service.passhostheader"), keys(legacy, "app-root"), keys(kong, "preserve-host")),
	},
	{
		support: ignorable, onlyIf: isOneOf("false", "off"), description: "Only with the value `false` or `off`.",
		keys: slices.Concat(
			keys(ingressNginx, `ssl-passthrough canary enable-modsecurity enable-owasp-core-rules enable-global-auth proxy-ssl-verify secure-backends
				proxy-redirect-from proxy-redirect-to add-base-url`),
			keys(haproxyTech, "ssl-passthrough server-ssl"), keys(haproxyIngress, "ssl-passthrough secure-backends hsts"), keys(nginx, "hsts"),
			keys(legacy, "ssl-passthrough secure-backends"), keys(kong, "strip-path")),
	},
	{
		support: ignorable, onlyIf: isOneOf("http", "h1"), description: "Only with the value `http` or `h1`. For other protocols, set `appProtocol` on the Service.",
		keys: []string{traefik + "service.serversscheme", haproxyIngress + "backend-protocol", legacy + "protocol", awsALB + "backend-protocol", kong + "protocol"},
	},
	{
		support: ignorable, onlyIf: isFalseOrHasTLS,
		description: "Only with the value `false`, or if `spec.tls` covers every host of the Ingress, because the Ingress library redirects those hosts by default.",
		keys: slices.Concat(
			keys(nginx, "redirect-to-https ssl-redirect"), keys(haproxyTech, "ssl-redirect"), keys(haproxyIngress, "ssl-redirect"), keys(haptic, "https-redirect"),
			keys(traefik, "router.tls"), keys(legacy, "ssl-redirect force-ssl-redirect")),
	},
	{
		support: ignorable, onlyIf: allowsHTTPOrHasTLS, keys: []string{"kubernetes.io/ingress.allow-http"},
		description: "Only with the value `true`, or if `spec.tls` covers every host of the Ingress.",
	},
	{
		support: ignorable, onlyIf: usesPublicEntryPoints, keys: keys(traefik, "router.entrypoints frontend-entry-points"),
		description: "Only for the entry points `web`, `http`, `websecure` and `https`, because others may be private. Without one of the first two, `spec.tls` must cover every host.",
	},
	{
		support: ignorable, onlyIf: isOneOf("internet-facing"), keys: keys(awsALB, "scheme"), description: "Only with the value `internet-facing`.",
	},
	{
		support: ignorable, onlyIf: rewritesNothing, keys: []string{ingressNginx + "rewrite-target", haproxyIngress + "rewrite-target", legacy + "rewrite-target"},
		description: "Only if the value equals every path of the Ingress, as with the target `/` for the path `/`.",
	},

	{
		support: unsupported, description: "Authentication, including external authentication and client certificates.",
		keys: slices.Concat(
			keys(ingressNginx, "auth-type auth-secret auth-url auth-signin auth-tls-secret auth-tls-verify-client"), keys(nginx, "basic-auth-secret"),
			keys("nginx.com/", "jwt-key"), keys(haproxyTech, "auth-type auth-secret"), keys(haproxyIngress, "auth-secret auth-url auth-tls-secret oauth"),
			keys(haptic, "auth-type auth-secret"), keys(legacy, "auth-type auth-secret auth-url")),
	},
	{
		support: unsupported, description: "The source lists of other controllers. Use the implemented annotations instead.",
		keys: slices.Concat(
			keys(haproxyTech, "allow-list deny-list whitelist blacklist"), keys(haproxyIngress, "allowlist-source-range denylist-source-range whitelist-source-range"),
			keys(haptic, "allowlist-source-range denylist-source-range"), keys(traefik, "whitelist-source-range"), keys(legacy, "whitelist-source-range")),
	},
	{
		support: unsupported, description: "Snippets, middlewares and plugins, which can contain access rules.",
		keys: slices.Concat(
			keys(ingressNginx, "configuration-snippet server-snippet auth-snippet modsecurity-snippet"), keys(nginx, "location-snippets server-snippets"),
			keys(haproxyTech, "backend-config-snippet"), keys(haproxyIngress, "config-backend"), keys(traefik, "router.middlewares"), keys(kong, "plugins")),
	},
	{
		support: unsupported, description: "Rate limits.",
		keys: slices.Concat(keys(ingressNginx, "limit-rps limit-rpm limit-connections"), keys(haproxyTech, "rate-limit-requests"), keys(haproxyIngress, "limit-rps limit-connections")),
	},
	{
		support: unsupported, description: "Rewrites and redirects. Ignoring them would expose other paths of the application.",
		keys: slices.Concat(keys(ingressNginx, "permanent-redirect temporal-redirect upstream-vhost"), keys(nginx, "rewrites"), keys(haproxyTech, "path-rewrite request-redirect")),
	},
}

const corsOptions = "cors-allow-origin cors-allow-methods cors-allow-headers cors-allow-credentials cors-expose-headers cors-max-age"

// annotationsByKey indexes annotationTable.
var annotationsByKey = indexAnnotations()

func indexAnnotations() map[string]*annotationGroup {
	index := map[string]*annotationGroup{}
	for i := range annotationTable {
		for _, key := range annotationTable[i].keys {
			index[key] = &annotationTable[i]
		}
	}
	return index
}

func isOneOf(values ...string) func(string, *networkingv1.Ingress) bool {
	return func(value string, _ *networkingv1.Ingress) bool {
		return slices.Contains(values, strings.ToLower(value))
	}
}

func isFalseOrHasTLS(value string, i *networkingv1.Ingress) bool {
	return strings.EqualFold(value, "false") || hasTLSForAllHosts(i)
}

func allowsHTTPOrHasTLS(value string, i *networkingv1.Ingress) bool {
	return strings.EqualFold(value, "true") || hasTLSForAllHosts(i)
}

func usesPublicEntryPoints(value string, i *networkingv1.Ingress) bool {
	plain := false
	for _, name := range splitList(value) {
		switch name {
		case "web", "http":
			plain = true
		case "websecure", "https":
		default:
			return false
		}
	}
	return plain || hasTLSForAllHosts(i)
}

func rewritesNothing(target string, i *networkingv1.Ingress) bool {
	return i != nil && !slices.ContainsFunc(i.Spec.Rules, func(r networkingv1.IngressRule) bool {
		return r.HTTP != nil && slices.ContainsFunc(r.HTTP.Paths, func(p networkingv1.HTTPIngressPath) bool {
			return p.Path != target && (p.Path != "" || target != "/")
		})
	})
}

func hasTLSForAllHosts(i *networkingv1.Ingress) bool {
	if i == nil || len(i.Spec.Rules) == 0 {
		return false
	}
	hasTLS := tlsMatcher(i)
	return !slices.ContainsFunc(i.Spec.Rules, func(r networkingv1.IngressRule) bool { return !hasTLS(r.Host) })
}

// tlsMatcher returns a function that reports whether spec.tls covers the host of a rule.
func tlsMatcher(i *networkingv1.Ingress) func(host string) bool {
	all := false
	named := map[string]bool{}
	for _, entry := range i.Spec.TLS {
		all = all || len(entry.Hosts) == 0
		for _, host := range entry.Hosts {
			named[strings.ToLower(host)] = true
		}
	}
	return func(host string) bool {
		host = strings.ToLower(host)
		return host != "" && host != AnyHost && (all || named[host] || named[wildcardOf(host)])
	}
}
