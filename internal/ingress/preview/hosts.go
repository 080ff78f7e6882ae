package preview

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/utils/ptr"

	"github.com/holdfast-project/holdfast/internal/ingress/model"
	"github.com/holdfast-project/holdfast/internal/ingress/parse"
)

const acmePrefix = "/.well-known/acme-challenge/"

func annotation(i *networkingv1.Ingress, name string) string {
	return strings.TrimSpace(i.Annotations["nginx.ingress.kubernetes.io/"+name])
}

func isTrue(value string) bool {
	parsed, err := strconv.ParseBool(value)
	return err == nil && parsed
}

// location is a path of an Ingress. ingress-nginx merges the locations of all Ingresses of a host.
type location struct {
	networkingv1.HTTPIngressPath
	owner *networkingv1.Ingress
}

// needsRegex reports whether the location makes ingress-nginx read all paths of its host as regular expressions.
func (l location) needsRegex() bool {
	target := annotation(l.owner, "rewrite-target")
	rewrites := target != "" && target != l.Path
	return rewrites || isTrue(annotation(l.owner, "use-regex"))
}

// compareHosts reports where ingress-nginx treats the paths of a host differently.
func (p *preview) compareHosts() {
	byHost := map[string][]location{}
	for _, i := range p.ingresses {
		if isTrue(annotation(i, "canary")) {
			continue // it adds no location
		}
		for _, rule := range i.Spec.Rules {
			host := parse.RuleHost(rule.Host)
			if rule.HTTP != nil && len(rule.HTTP.Paths) == 0 {
				p.resultOf(i).add(Finding{Refused, string(model.ReasonPathUnsupported), "a rule has an empty list of paths, which the API server rejects", "add a path"})
			}
			for at := 0; rule.HTTP != nil && at < len(rule.HTTP.Paths); at++ {
				byHost[host] = append(byHost[host], location{rule.HTTP.Paths[at], i})
			}
		}
	}
	delete(byHost, "") // invalid hosts, which are already refused
	certified := sets.New[string]()
	for _, c := range p.decision.Certificates {
		certified.Insert(c.Hosts...)
	}
	for _, host := range slices.Sorted(maps.Keys(byHost)) {
		locations := byHost[host]
		p.comparePaths(host, locations)
		p.compareHostWide(host, locations)
		p.reportSnippets(host, locations)
		p.compareRedirects(host, locations)
		_, domain, _ := strings.Cut(host, ".")
		if !certified.HasAny(host, "*."+domain) && p.options.DefaultCertificate.Name == "" {
			p.reportNoCertificate(host, locations)
		}
	}
}

// isStringPrefix reports whether Holdfast lets a path such as /app also match /apple. host is a result of parse.RuleHost.
func (p *preview) isStringPrefix(host, path string) bool {
	site := p.decision.Fleet.Site(host)
	return site != nil && slices.ContainsFunc(site.Routes, func(r *model.Route) bool { return r.Path.Widened && r.Path.Declared == path })
}

const lastSlashDifference = "ingress-nginx redirects a request without the last slash, but Holdfast passes it on"

// comparePaths reports the paths of a host that match other requests in ingress-nginx than in Holdfast.
func (p *preview) comparePaths(host string, locations []location) {
	if slices.ContainsFunc(locations, location.needsRegex) {
		p.compareRegexPaths(host, locations)
		return
	}
	for _, l := range locations {
		pathType := ptr.Deref(l.PathType, networkingv1.PathTypeImplementationSpecific)
		if pathType == networkingv1.PathTypePrefix && l.Path != "/" && strings.HasSuffix(l.Path, "/") {
			p.resultOf(l.owner).add(Finding{Works, findingPathMatching, fmt.Sprintf("Prefix path %.80q: %s, as the Ingress API specifies", l.Path, lastSlashDifference), ""})
		}
		if pathType != networkingv1.PathTypeImplementationSpecific || l.Path == "" || l.Path == "/" {
			continue
		}
		message := fmt.Sprintf("ingress-nginx also matches %.80q, but Holdfast matches whole segments on shared hosts and beside protections", l.Path+"x")
		switch {
		case strings.HasPrefix(l.Path, acmePrefix):
			continue
		case strings.ContainsAny(l.Path, `*()[]|$`):
			message = "ingress-nginx reads it literally without use-regex, but Holdfast does not"
		case p.isStringPrefix(host, l.Path):
			continue
		case strings.HasSuffix(l.Path, "/"):
			p.resultOf(l.owner).add(Finding{Works, findingPathMatching, fmt.Sprintf("ImplementationSpecific path %.80q: %s", l.Path, lastSlashDifference), ""})
			continue
		}
		p.resultOf(l.owner).add(Finding{Differs, findingPathMatching, fmt.Sprintf("host %s, ImplementationSpecific path %.80q: %s", host, l.Path, message),
			"use the path type Prefix, or set use-regex"})
	}
}

// compareRegexPaths handles a host on which ingress-nginx reads every path as an expression, and tries the longest first.
func (p *preview) compareRegexPaths(host string, locations []location) {
	for _, l := range locations {
		if message, fix := p.regexPathDifference(host, l); message != "" {
			p.resultOf(l.owner).add(Finding{Differs, findingPathMatching, fmt.Sprintf("host %s, path %.80q: %s", host, l.Path, message), fix})
		}
		if l.needsRegex() {
			p.reportOverlaps(host, l, locations)
		}
	}
}

// regexPathDifference says how Holdfast matches a path differently on a host with regular expressions.
// The message is empty if it does not.
func (p *preview) regexPathDifference(host string, l location) (message, fix string) {
	if strings.HasPrefix(l.Path, acmePrefix) {
		return "", ""
	}
	if ptr.Deref(l.PathType, "") == networkingv1.PathTypeExact && !strings.HasSuffix(l.Path, "$") {
		return "ingress-nginx ignores the type Exact on a host with regular expressions, but Holdfast does not", "change the type if longer paths must match too"
	}
	site := p.decision.Fleet.Site(host)
	// ingress-nginx reads /app as the expression ^/app and ignores case, so it also matches /apple and /APP. Holdfast
	// agrees if the site has expressions, the path has no special characters, and one of these holds:
	//   - The path ends with a slash, so that both match whole segments. A shared host does not qualify, because another
	//     namespace's expression does not make Holdfast ignore case.
	//   - Holdfast also reads the path as a string prefix.
	matchesSegments := strings.HasSuffix(l.Path, "/") && site != nil && !site.Shared
	endsAlike := matchesSegments || p.isStringPrefix(host, l.Path)
	matchesAlike := endsAlike && site.HasExpressions() && !strings.ContainsAny(l.Path, `()[]$+`)
	if matchesAlike || l.needsRegex() || len(l.Path) <= 1 {
		return "", ""
	}
	return "another path of the host makes ingress-nginx read this one as a regular expression, but Holdfast matches whole segments", "set use-regex on this Ingress too"
}

// reportOverlaps reports the paths of other Ingresses that an expression hides in ingress-nginx. Holdfast may serve
// them, because it prefers protected paths and, on a shared host, specific ones.
func (p *preview) reportOverlaps(host string, l location, locations []location) {
	expression, err := regexp.Compile("(?i)^" + l.Path)
	if err != nil {
		return
	}
	for _, other := range locations {
		literalPrefix := other.Path[:strings.IndexAny(other.Path+"$", `()[]{}|$*+?\`)]
		isDuplicate := other.Path == l.Path && other.needsRegex() && ptr.Equal(other.PathType, l.PathType)
		if other.owner == l.owner || isDuplicate {
			continue
		}
		// ingress-nginx tries longer paths first, so an expression cannot hide a path that is longer than itself.
		isHidden := len(other.Path) <= len(l.Path) && expression.MatchString(literalPrefix)
		if !isHidden {
			continue
		}
		f := Finding{Differs, findingPathMatching, fmt.Sprintf("host %s: the expression %.80q of %s also matches the path %.80q of %s, and only one of them gets those requests",
			host, l.Path, objectOf(l.owner), other.Path, objectOf(other.owner)), "change the paths so that they do not overlap, because Holdfast may choose the other one"}
		p.resultOf(l.owner).add(f)
		p.resultOf(other.owner).add(f)
	}
}

// reportSnippets tells each Ingress how many routes its snippets have on a host.
func (p *preview) reportSnippets(host string, locations []location) {
	counts := map[model.Object]int{}
	for _, r := range ptr.Deref(p.decision.Fleet.Site(host), model.Site{}).Routes {
		if r.Path.Snippet != nil {
			counts[r.From.Object]++
		}
	}
	for _, l := range locations {
		if count := counts[objectOf(l.owner)]; count > 0 {
			p.resultOf(l.owner).add(Finding{Works, findingPathMatching, fmt.Sprintf("host %s: the location, return and rewrite directives of the snippets become routes (%d)", host, count), ""})
		}
	}
}

// compareHostWide reports the annotations that ingress-nginx takes from the oldest Ingress for the whole host.
func (p *preview) compareHostWide(host string, locations []location) {
	for _, name := range []string{"server-snippet", "ssl-ciphers", "ssl-passthrough", "auth-tls-secret"} {
		at := slices.IndexFunc(locations, func(l location) bool { return annotation(l.owner, name) != "" && annotation(l.owner, name) != "false" })
		if at < 0 {
			continue
		}
		source := locations[at].owner
		for _, l := range locations {
			// Within one namespace, Holdfast also applies auth-tls-secret and a server-snippet to the whole host, so they need
			// no finding. That does not hold for a snippet's header directives, such as add_header.
			inheritsSnippet := name == "server-snippet" && annotation(l.owner, name) == "" && !strings.Contains(annotation(source, name), "_header")
			isInherited := l.owner.Namespace == source.Namespace && (name == "auth-tls-secret" || inheritsSnippet)
			if !isInherited && annotation(l.owner, name) != annotation(source, name) {
				p.resultOf(l.owner).add(Finding{Differs, findingHostWide, fmt.Sprintf("host %s: ingress-nginx applies the %s of %s to this Ingress too", host, name, objectOf(source)),
					"keep the Ingresses of the host in one namespace and give them the same annotation, or remove it"})
			}
		}
	}
}

// compareRedirects reports the paths that only ingress-nginx redirects to HTTPS. It redirects every host of an Ingress
// that has spec.tls, even a host that is not listed there.
func (p *preview) compareRedirects(host string, locations []location) {
	hasTLS := slices.ContainsFunc(locations, func(l location) bool { return len(l.owner.Spec.TLS) > 0 })
	if !hasTLS || host == model.AnyHost || slices.Contains(p.decision.Secure, host) {
		return
	}
	for _, l := range locations {
		nginxRedirects, err := strconv.ParseBool(annotation(l.owner, "ssl-redirect"))
		if err != nil {
			nginxRedirects = !p.options.Defaults.Parsed.AllowHTTP
		}
		holdfastRedirects := isTrue(cmp.Or(annotation(l.owner, "force-ssl-redirect"), string(p.options.Defaults.Annotations["force-ssl-redirect"])))
		if nginxRedirects && !holdfastRedirects && !strings.HasPrefix(l.Path, acmePrefix) {
			p.resultOf(l.owner).add(Finding{Differs, findingNoRedirect, fmt.Sprintf("host %s: ingress-nginx redirects to HTTPS, but Holdfast serves plain HTTP too", host),
				"list the host in spec.tls of an Ingress in the namespace that owns it, or set force-ssl-redirect"})
			if p.shows(l.owner.Namespace) && !p.options.TLSForUnlistedHosts {
				p.report.SuggestedSettings["tlsForUnlistedHosts"] = true
			}
		}
	}
}

// reportNoCertificate reports the Ingresses that expect HTTPS on a host without a certificate, unless they have a
// finding that explains it.
func (p *preview) reportNoCertificate(host string, locations []location) {
	for _, l := range locations {
		result := p.resultOf(l.owner)
		explained := slices.ContainsFunc(result.Findings, func(f Finding) bool {
			return f.Verdict == Refused || f.Reason == string(model.ReasonSecretNotFound) || f.Reason == string(model.ReasonCertificateInvalid)
		})
		if explained {
			continue
		}
		switch {
		case len(l.owner.Spec.TLS) > 0 && host != model.AnyHost, hasAnnotation(l.owner, "auth-tls-secret"):
			// ingress-nginx uses any certificate of the Ingress that is valid for the host.
			result.add(Finding{Differs, findingNoCertificate, fmt.Sprintf("host %s gets no trusted certificate", host),
				"list the host in spec.tls of an Ingress in the namespace that owns it, or set defaultCertificate"})
		case isTrue(annotation(l.owner, "force-ssl-redirect")) && !trustsProxies(&p.options):
			result.add(Finding{Differs, findingNoCertificate, fmt.Sprintf("host %s is redirected to HTTPS, but gets no trusted certificate", host),
				"set defaultCertificate or, if a load balancer terminates TLS, add it to trustedProxies"})
		}
	}
}
