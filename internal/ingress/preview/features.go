package preview

import (
	"cmp"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/holdfast-project/holdfast/internal/ingress"
	"github.com/holdfast-project/holdfast/internal/ingress/model"
)

// noteBodyLimits points out that HAProxy cannot limit every body.
func (p *preview) noteBodyLimits() {
	for _, i := range p.ingresses {
		if size := annotation(i, "proxy-body-size"); size != "" && size[0] != '0' {
			p.resultOf(i).add(Finding{Works, findingBodySize, "proxy-body-size limits only the requests that have a Content-Length header, so a larger chunked body reaches the application", ""})
		}
	}
}

// notePassthrough warns that removing or waiving ssl-passthrough alone can send plain HTTP to a TLS port.
func (p *preview) notePassthrough() {
	for _, i := range p.ingresses {
		if isTrue(annotation(i, "ssl-passthrough")) {
			p.resultOf(i).add(Finding{Works, findingPassthrough, "without ssl-passthrough, the proxy terminates TLS: provide a certificate and set backend-protocol to HTTPS or GRPCS, " +
				"or give the pods their own load balancer if they verify client certificates", ""})
		}
	}
}

var privateName = regexp.MustCompile(`\.svc(\.|$)|\.(local|internal|lan)\.?$`)

// checkExternalNames reports on the addresses of ExternalName Services, which the proxies check for each request.
func (p *preview) checkExternalNames() {
	names := map[model.Object]string{}
	for _, s := range p.in.Services {
		if s.Spec.Type == corev1.ServiceTypeExternalName {
			names[model.Object{Kind: "Service", Namespace: s.Namespace, Name: s.Name}] = s.Spec.ExternalName
		}
	}
	for _, d := range ingress.Dependencies(p.ingresses, &p.options) {
		name, isExternal := names[d.Object]
		result := p.results[d.Ingress]
		if !isExternal || result == nil {
			continue
		}
		address, _ := netip.ParseAddr(name) // the zero address is not private
		if len(p.options.ExternalNames.AllowedNetworks) == 0 && (address.IsPrivate() || privateName.MatchString(name)) {
			result.add(Finding{Refused, findingExternalName, fmt.Sprintf("%s leads to a private address", d.Object), "add its network to externalNames.allowedNetworks"})
			omission := fmt.Sprintf("Refused: %s leads to a private address; add its network to ingress.externalNames.allowedNetworks", d.Object)
			if p.shows(d.Namespace) && !slices.Contains(p.report.Omissions, omission) {
				p.report.Omissions = append(p.report.Omissions, omission)
			}
			continue
		}
		result.add(Finding{Works, findingExternalName, fmt.Sprintf("%s must resolve to an address that externalNames allows, which was not checked", d.Object), ""})
	}
}

// checkTopology reports the Services that ask for nearby endpoints.
func (p *preview) checkTopology() {
	prefersNearby := map[model.Object]bool{}
	for _, s := range p.in.Services {
		mode := cmp.Or(s.Annotations[corev1.DeprecatedAnnotationTopologyAwareHints], s.Annotations[corev1.AnnotationTopologyMode])
		prefersNearby[model.Object{Kind: "Service", Namespace: s.Namespace, Name: s.Name}] = s.Spec.TrafficDistribution != nil || strings.EqualFold(mode, "auto")
	}
	for r := range p.decision.Fleet.Routes {
		for _, split := range append([]model.Split{{From: r.From, Backend: r.Action.Backend}}, r.Action.Splits...) {
			b := split.Backend
			ignoresTopology := b != nil && prefersNearby[b.Service] && !b.Reference.Key.ClusterIP
			if result := p.results[split.From.Object]; result != nil && ignoresTopology {
				result.add(Finding{Differs, findingTopology, fmt.Sprintf("%s prefers nearby endpoints, but requests go to all zones, unlike with --enable-topology-aware-routing", b.Service),
					"accept the traffic between zones, or set service-upstream"})
			}
		}
	}
}
