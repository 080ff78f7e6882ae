package preview

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/utils/ptr"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/parse"
)

const acmePrefix = "/.well-known/acme-challenge/"

func annotation(i *networkingv1.Ingress, name string) string {
	return strings.TrimSpace(parse.AnnotationOf(i, "nginx.ingress.kubernetes.io/"+name))
}

func isTrue(value string) bool {
	parsed, err := strconv.ParseBool(value)
	return err == nil && parsed
}

func isFalse(value string) bool {
	parsed, err := strconv.ParseBool(value)
	return err == nil && !parsed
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
	byHost := p.collectLocations()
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
		hasCertificate := certified.HasAny(host, "*."+domain) || p.options.DefaultCertificate.Name != ""
		if !hasCertificate && !p.options.Listeners.TLSAtLoadBalancer {
			p.reportNoCertificate(host, locations)
		}
	}
}

// collectLocations returns the locations of each host, and reports the rules that have an empty list of paths.
func (p *preview) collectLocations() map[string][]location {
	byHost := map[string][]location{}
	for _, i := range p.ingresses {
		if isTrue(annotation(i, "canary")) {
			continue // it adds no location
		}

		for _, rule := range i.Spec.Rules {
			if rule.HTTP == nil {
				continue
			}

			host := parse.RuleHost(rule.Host)
			if len(rule.HTTP.Paths) == 0 {
				p.resultOf(i).add(newFinding(
					Refused, string(model.ReasonPathUnsupported), "a rule has an empty list of paths, which the API server rejects", "add a path",
				))
			}

			for _, path := range rule.HTTP.Paths {
				byHost[host] = append(byHost[host], location{path, i})
			}
		}
	}

	delete(byHost, "") // invalid hosts, which are already refused
	return byHost
}

// compareHostWide reports the annotations that ingress-nginx takes from the oldest Ingress for the whole host.
func (p *preview) compareHostWide(host string, locations []location) {
	for _, name := range []string{"server-snippet", "ssl-ciphers", "auth-tls-secret"} {
		at := slices.IndexFunc(locations, func(l location) bool {
			return annotation(l.owner, name) != "" && annotation(l.owner, name) != "false"
		})
		hasNoEffect := name == "server-snippet" && p.whySnippetsAreOff() != ""
		if at < 0 || hasNoEffect {
			continue
		}

		source := locations[at].owner
		for _, l := range locations {
			if !inheritsInHoldfast(l.owner, source, name) && annotation(l.owner, name) != annotation(source, name) {
				p.resultOf(l.owner).add(newFinding(Differs, findingHostWide,
					fmt.Sprintf("host %s: ingress-nginx applies the %s of %s to this Ingress too", host, name, parse.ObjectOf(source)),
					"keep the Ingresses of the host in one namespace and give them the same annotation").about(name))
			}
		}
	}
}

// inheritsInHoldfast reports whether Holdfast also applies the named annotation of source to i, which has the same host.
func inheritsInHoldfast(i, source *networkingv1.Ingress, name string) bool {
	if i.Namespace != source.Namespace {
		return false
	}
	if name == "server-snippet" {
		return annotation(i, name) == "" && !parse.HasDirectivesForOwnPaths(annotation(source, name))
	}
	return name == "auth-tls-secret"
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
		if count := counts[parse.ObjectOf(l.owner)]; count > 0 {
			p.resultOf(l.owner).add(newFinding(
				Works, findingPathMatching, fmt.Sprintf("host %s: the location, return and rewrite directives of the snippets become routes (%d)", host, count), "",
			))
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

		holdfastRedirects := isTrue(cmp.Or(annotation(l.owner, "force-ssl-redirect"),
			string(p.options.Defaults.Annotations["force-ssl-redirect"])))
		if nginxRedirects && !holdfastRedirects && !l.isChallenge() {
			p.resultOf(l.owner).add(newFinding(Differs, findingNoRedirect,
				fmt.Sprintf("host %s: ingress-nginx redirects to HTTPS, but Holdfast serves plain HTTP too", host),
				cmp.Or(p.adviseOnOwner(host), "list the host in spec.tls of an Ingress in the namespace that owns it, or set force-ssl-redirect")))
			if p.shows(l.owner.Namespace) && !p.options.TLS.IncludeUnlistedHosts && p.adviseOnOwner(host) == "" {
				p.suggested["tls.includeUnlistedHosts"] = true
			}
		}
	}
}

// reportNoCertificate reports the Ingresses that expect HTTPS on a host without a certificate, unless they have a
// finding that explains it.
func (p *preview) reportNoCertificate(host string, locations []location) {
	hasHost := func(r networkingv1.IngressRule) bool { return strings.EqualFold(r.Host, host) }
	certifies := func(i *networkingv1.Ingress) bool {
		return slices.ContainsFunc(i.Spec.Rules, hasHost) && p.nginxMayCertify(i, host)
	}
	for _, l := range locations {
		result := p.resultOf(l.owner)
		explained := slices.ContainsFunc(result.Findings, func(f Finding) bool {
			concernsSecret := f.Reason == string(model.ReasonSecretNotFound) || f.Reason == string(model.ReasonCertificateInvalid)
			return f.Verdict == Refused || (f.Verdict == Differs && concernsSecret)
		})
		if explained {
			continue
		}

		switch {
		case len(l.owner.Spec.TLS) > 0 && host != model.AnyHost, hasAnnotation(l.owner, "auth-tls-secret"):
			isLoss := hasAnnotation(l.owner, "auth-tls-secret") || slices.ContainsFunc(p.ingresses, certifies)
			result.add(newFinding(differsIf(isLoss), findingNoCertificate, fmt.Sprintf("host %s gets no trusted certificate", host),
				cmp.Or(p.adviseOnOwner(host), "list the host in spec.tls of an Ingress in the namespace that owns it, or set spec.ingress.tls.defaultCertificate")))
		case isTrue(annotation(l.owner, "force-ssl-redirect")) && !trustsProxies(&p.options):
			result.add(newFinding(Differs, findingNoCertificate,
				fmt.Sprintf("host %s is redirected to HTTPS, but gets no trusted certificate", host),
				cmp.Or(p.adviseOnOwner(host), "set spec.ingress.tls.defaultCertificate or, if a load balancer terminates TLS, listeners.tlsAtLoadBalancer for a network load balancer and listeners.trustedProxies for an HTTP one")))
		}
	}
}

// nginxMayCertify reports whether ingress-nginx may have a certificate for an Ingress: its default, a Secret that Holdfast
// could not parse, or one that covers host, which may be empty. ingress-nginx tries all Secrets of an Ingress for each host.
func (p *preview) nginxMayCertify(i *networkingv1.Ingress, host string) bool {
	return p.mayHaveFlag("--default-ssl-certificate") || slices.ContainsFunc(i.Spec.TLS, func(entry networkingv1.IngressTLS) bool {
		pair, mayExist := p.keyPairs[model.Object{Kind: "Secret", Namespace: i.Namespace, Name: entry.SecretName}]
		return mayExist && (pair == nil || pair.Covers(host))
	})
}
