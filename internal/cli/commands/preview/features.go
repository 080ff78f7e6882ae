package preview

import (
	"cmp"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/routes"
	"github.com/holdfast-project/holdfast/internal/routes/model"
)

// noteBodyLimits points out that HAProxy cannot limit every body.
func (p *preview) noteBodyLimits(configMaps []*corev1.ConfigMap) {
	const key = keyBodySize
	sizes := []string{string(p.options.Defaults.Annotations[key])}
	for _, c := range configMaps {
		sizes = append(sizes, strings.TrimSpace(c.Data[key]))
	}

	for _, i := range p.ingresses {
		if p.shows(i.Namespace) {
			sizes = append(sizes, annotation(i, key))
		}
	}

	isLimit := func(size string) bool { return strings.ContainsAny(size, "123456789") } // unlike "0m" or "off"
	if slices.ContainsFunc(sizes, isLimit) {
		p.addGlobal(newFinding(Works, findingBodySize, key+" checks only the start of a body without Content-Length, so a larger chunked body can reach the application", ""))
	}
}

// noteBalancer reports whether a load balancer may terminate TLS, and adds the findings about that and about HSTS.
func (p *preview) noteBalancer(data map[string]string) bool {
	usesHeaders := isTrue(data["use-forwarded-headers"])
	if usesHeaders {
		p.noteWithValues(findingSetting, "ingress-nginx takes the host for applications and redirects from X-Forwarded-Host, but Holdfast uses Host", "let the load balancer keep the Host header")
	}

	hasCertificates := p.mayHaveFlag("--default-ssl-certificate")
	for _, i := range p.ingresses {
		for _, entry := range i.Spec.TLS {
			_, mayExist := p.keyPairs[model.Object{Kind: "Secret", Namespace: i.Namespace, Name: entry.SecretName}]
			hasCertificates = hasCertificates || mayExist
		}
	}

	if !hasCertificates && !p.balancerEndsTLS {
		p.noteWithValues(findingSetting, "ingress-nginx has no certificates", "if a network load balancer terminates TLS, set spec.ingress.listeners.tlsAtLoadBalancer")
	}

	mayTerminateTLS := hasCertificates && !p.balancerEndsTLS
	hasBalancer := usesHeaders || isTrue(data["enable-real-ip"]) || trustsProxies(&p.options) || !mayTerminateTLS

	const message = "HSTS is not carried over, because ingress-nginx sends none if a load balancer terminates TLS, but Holdfast would"
	const fix = "set spec.ingress.tls.hsts only if responses have Strict-Transport-Security today"
	isDecided := p.options.TLS.HSTS != "" || translateHSTS(data) == ""
	isExplicit := data["hsts"]+data["hsts-max-age"]+data["hsts-include-subdomains"] != "" || isTrue(data["hsts-preload"])
	switch {
	case isDecided:
	case hasBalancer && isExplicit && mayTerminateTLS:
		p.addGlobalWithValues(newFinding(Differs, findingSetting, message, fix).about("hsts"))
	case hasBalancer:
		p.noteWithValues(findingSetting, message, fix)
	case !isExplicit:
		p.noteWithValues(findingDefaultHSTS, "unlike ingress-nginx, the fleet sends no HSTS by default", fix)
	}
	return hasBalancer
}

var forwardsChain = regexp.MustCompile(`(?im)^[^#\n]*_set_header[\s"']+x-forwarded-for[\s"']+\$(http|proxy_add)_x_forwarded_for`)

// checkForwardedFor reports the snippets that pass a trusted proxy's X-Forwarded-For on. They have no effect in Holdfast.
func (p *preview) checkForwardedFor() {
	for _, i := range p.ingresses {
		if trustsProxies(&p.options) && forwardsChain.MatchString(annotation(i, "configuration-snippet")) {
			p.resultOf(i).add(newFinding(
				Differs, findingForwardedFor, "configuration-snippet passes on the chain of addresses, like "+keyFullChain,
				readChain,
			))
		}
	}
}

// checkOpenTracing reports the annotation with which releases of ingress-nginx before 1.10 trace requests. The decision
// ignores it, because later releases do not define it.
func (p *preview) checkOpenTracing() {
	const name = "enable-opentracing"
	for _, i := range p.ingresses {
		if isTrue(annotation(i, name)) {
			p.resultOf(i).add(newFinding(Differs, string(model.ReasonAnnotationNotApplied), name+" has no effect", traceInApplications).about(name))
		}
	}
}

// noteWithValues adds a note for the fleet, which is also printed with the chart values.
func (p *preview) noteWithValues(reason, message, fix string) {
	p.addGlobalWithValues(newFinding(Works, reason, message, fix))
}

// checkHeaderNames reports the Ingresses that would lose request headers such as api_key. Holdfast drops them where a
// snippet edits request headers, because some applications would take them for the edited ones.
func (p *preview) checkHeaderNames() {
	passesThem := func(c *corev1.ConfigMap) bool {
		return isTrue(c.Data["enable-underscores-in-headers"]) || isFalse(c.Data["ignore-invalid-headers"])
	}
	if !slices.ContainsFunc(p.configMaps, passesThem) {
		return
	}

	for r := range p.decision.Fleet.Routes {
		editsRequest := r.Traffic.Headers != nil && len(r.Traffic.Headers.RemoveRequest) > 0
		if result := p.results[r.From.Object]; result != nil && editsRequest {
			result.add(newFinding(Differs, findingHeaderNames,
				"request headers with names such as api_key are dropped, because a snippet edits request headers, "+
					"but ingress-nginx passes them on because of enable-underscores-in-headers or ignore-invalid-headers",
				"let clients send names with only letters, digits and dashes, such as api-key"))
		}
	}
}

var privateName = regexp.MustCompile(`\.svc(\.|$)|\.(local|internal|lan)\.?$`)

// allowPrivateNetwork is the fix for a private address. The preview never adds it to the suggested chart values,
// because tenants could then bypass the protections of other Services.
const allowPrivateNetwork = "move the Ingress to the target's namespace, or add the target's network to spec.ingress.tenants.externalNames.allowedNetworks, which replaces the default of all public addresses; " +
	"the namespaces in spec.ingress.tenants.externalNames.namespaces can then publish any Service in that network without its protections"

// checkExternalNames reports on the addresses of ExternalName Services, which the proxies check for each request.
func (p *preview) checkExternalNames() {
	names := map[model.Object]string{}
	namespaces := sets.New[string]()
	for _, s := range p.in.Services {
		namespaces.Insert(s.Namespace)
		if s.Spec.Type == corev1.ServiceTypeExternalName {
			names[model.Object{Kind: "Service", Namespace: s.Namespace, Name: s.Name}] = s.Spec.ExternalName
		}
	}

	for _, d := range routes.Dependencies(p.ingresses, &p.options) {
		name, isExternal := names[d.Object]
		result := p.results[d.User]
		if !isExternal || result == nil {
			continue
		}

		_, domain, _ := strings.Cut(name, ".")
		// The name of a namespace, such as dev, can also be a top-level domain, so NAME.NAMESPACE is only a suspicion.
		mayBeService := namespaces.Has(domain)
		address, _ := netip.ParseAddr(name) // the zero address is not private
		isPrivate := address.IsPrivate() || privateName.MatchString(name)
		if strings.HasSuffix(name, ".svc") {
			result.add(newFinding(
				Refused, findingExternalName, fmt.Sprintf("%s has a name that needs a DNS search domain", d.Object),
				"append the cluster's domain, such as .cluster.local",
			))
		}

		f := newFinding(Works, findingExternalName, fmt.Sprintf("%s must resolve to an address that spec.ingress.tenants.externalNames allows, which was not checked", d.Object), "")
		if isPrivate && len(p.options.Tenants.ExternalNames.AllowedNetworks) == 0 {
			f = newFinding(Refused, findingExternalName, fmt.Sprintf("%s leads to a private address", d.Object), allowPrivateNetwork)
		} else if mayBeService {
			f.Fix = "if it names a Service of this cluster, use the fully qualified name, and " + allowPrivateNetwork
		}

		result.add(f)
		// The chart values do not include the fix, so also list it in the comments that are printed with them.
		if f.Fix != "" && p.shows(d.Namespace) {
			p.printWithValues(f)
		}
	}
}

// checkTopology reports the Services that ask for nearby endpoints.
func (p *preview) checkTopology() {
	if !p.mayHaveFlag("--enable-topology-aware-routing") {
		return
	}

	prefersNearby := map[model.Object]bool{}
	for _, s := range p.in.Services {
		mode := cmp.Or(s.Annotations[corev1.DeprecatedAnnotationTopologyAwareHints], s.Annotations[corev1.AnnotationTopologyMode])
		prefersNearby[model.Object{Kind: "Service", Namespace: s.Namespace, Name: s.Name}] = s.Spec.TrafficDistribution != nil ||
			strings.EqualFold(mode, "auto")
	}

	for r := range p.decision.Fleet.Routes {
		primary := model.Split{From: r.From, Backend: r.Action.Backend}
		for _, split := range append([]model.Split{primary}, r.Action.Splits...) {
			b := split.Backend
			ignoresTopology := b != nil && prefersNearby[b.Service] && !b.Reference.Key.ClusterIP
			if result := p.results[split.From.Object]; result != nil && ignoresTopology {
				result.add(newFinding(Differs, findingTopology, fmt.Sprintf("%s prefers nearby endpoints, but requests go to all zones, unlike with --enable-topology-aware-routing", b.Service),
					"accept the traffic between zones, or set service-upstream"))
			}
		}
	}
}
