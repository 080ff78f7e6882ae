package parse

import (
	"slices"
	"strings"

	networkingv1 "k8s.io/api/networking/v1"

	"github.com/holdfast-project/holdfast/internal/routes/model"
)

// AnnotationWaiver lists, separated by commas, the annotations of the same Ingress or Service that
// are treated as absent.
const AnnotationWaiver = haptic + "ignore-annotations"

// AnnotationPolicyWaiver lists, as KIND/NAME and separated by commas, the policies of other implementations without
// which a route, a Gateway or a Service is served.
const AnnotationPolicyWaiver = haptic + "ignore-policies"

// WaivesPolicy reports whether AnnotationPolicyWaiver has an entry.
func WaivesPolicy(annotations map[string]string, entry string) bool {
	return slices.Contains(splitList(annotations[AnnotationPolicyWaiver]), entry)
}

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
	zalando        = "zalando.org/"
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
	{
		"Skipper",
		[]string{
			zalando + "skipper-", zalando + "ratelimit", zalando + "aws-waf-", zalando + "aws-load-balancer-scheme",
			zalando + "aws-load-balancer-security-group",
		},
	},
	{"Citrix, Voyager, Higress, ngrok, BunkerWeb, Tyk and IBM Cloud", []string{
		"ingress.citrix.com/", "ingress.appscode.com/", "higress.io/", "k8s.ngrok.com/", "bunkerweb.io/", "tyk.io/", "ingress.bluemix.net/",
	}},
}

// hasVendorPrefix reports whether a key is meant for an ingress controller.
func hasVendorPrefix(key string) bool { return hasListedPrefix(key) || hasMisspelledPrefix(key) }

func hasListedPrefix(key string) bool {
	// With the dots, a prefix matches only at the start of a DNS label.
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
	// ignorable annotations can be ignored without any application noticing.
	ignorable
	// noticeable annotations can be ignored without exposing anything, but requests are then treated differently.
	noticeable
	implemented
)

// annotationGroup is a row of annotationTable.
type annotationGroup struct {
	support support
	keys    []string
	// description is Markdown for docs/reference/annotations.md.
	description string
	// parse stores the value of an implemented annotation. Its error names the value only through withValue.
	parse func(s *settings, value string) error
	// restrictsAccess marks an implemented annotation that is unsupported on a Service, where it
	// has no effect. The other implemented annotations are ignored there.
	restrictsAccess bool
	// onlyIf limits an ignorable or implemented annotation to some uses. All others are unsupported. i is nil
	// for the annotations of a Service.
	onlyIf func(value string, i *networkingv1.Ingress) bool
	// harmlessIf selects the uses of a noticeable annotation that are ignorable.
	harmlessIf func(value string, i *networkingv1.Ingress) bool
	// isTuning marks a noticeable annotation without which requests still work as declared. Its site stays Served.
	isTuning bool
}

// keys prefixes each of the space-separated names.
func keys(prefix, names string) (out []string) {
	for name := range strings.FieldsSeq(names) {
		out = append(out, prefix+name)
	}
	return out
}

// annotationTable classifies the annotations of other ingress controllers. docs/reference/annotations.md is
// generated from it.
var annotationTable = slices.Concat(implementedAnnotations, ignorableAnnotations, noticeableAnnotations, unsupportedAnnotations)

var unsupportedAnnotations = []annotationGroup{
	{
		support: unsupported, description: "Web application firewalls and TLS policies.",
		keys: keys(ingressNginx, "modsecurity-snippet stream-snippet ssl-ciphers"),
	},
	{
		support: unsupported, description: "Authentication, including external authentication and client certificates.",
		keys: slices.Concat(
			keys(nginx, "basic-auth-secret"),
			keys("nginx.com/", "jwt-key"), keys(haproxyTech, "auth-type auth-secret"),
			keys(haproxyIngress, "auth-secret auth-url auth-tls-secret oauth"),
			keys(haptic, "auth-type auth-secret"), keys(legacy, "auth-type auth-secret auth-url")),
	},
	{
		support: unsupported, description: "The source lists of other controllers. Use the implemented annotations instead.",
		keys: slices.Concat(
			keys(haproxyTech, "allow-list deny-list whitelist blacklist"),
			keys(haproxyIngress, "allowlist-source-range denylist-source-range whitelist-source-range"),
			keys(haptic, "allowlist-source-range denylist-source-range"), keys(traefik, "whitelist-source-range"),
			keys(legacy, "whitelist-source-range")),
	},
	{
		support: unsupported, description: "Snippets, middlewares and plugins, which can contain access rules.",
		keys: slices.Concat(
			keys(nginx, "location-snippets server-snippets"),
			keys(haproxyTech, "backend-config-snippet"), keys(haproxyIngress, "config-backend"), keys(traefik, "router.middlewares"),
			keys(kong, "plugins"),
			keys(zalando, "skipper-filter skipper-predicate skipper-routes")),
	},
	{
		support: unsupported, description: "Rate limits.",
		keys: slices.Concat(keys(haproxyTech, "rate-limit-requests"), keys(haproxyIngress, "limit-rps limit-connections")),
	},
	{
		support: unsupported, description: "Rewrites and redirects. Ignoring them would expose other paths of the application.",
		keys: slices.Concat(keys(nginx, "rewrites"), keys(haproxyTech, "path-rewrite request-redirect")),
	},
}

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

// usesPublicEntryPoints reports whether a list of Traefik entry points has only the usual names for HTTP and HTTPS. If
// it omits HTTP, all hosts must have TLS.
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

// rewritesNothing reports whether every path of the Ingress equals the target. An empty path counts as "/".
func rewritesNothing(target string, i *networkingv1.Ingress) bool {
	return i != nil && !slices.ContainsFunc(i.Spec.Rules, func(r networkingv1.IngressRule) bool {
		return r.HTTP != nil && slices.ContainsFunc(r.HTTP.Paths, func(p networkingv1.HTTPIngressPath) bool {
			equalsTarget := p.Path == target || (p.Path == "" && target == "/")
			return !equalsTarget
		})
	})
}

func isRootOrRewritesNothing(target string, i *networkingv1.Ingress) bool {
	return target == "/" || rewritesNothing(target, i)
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
		if host == "" || host == model.AnyHost {
			return false
		}
		return all || named[host] || named[model.WildcardOf(host)]
	}
}
