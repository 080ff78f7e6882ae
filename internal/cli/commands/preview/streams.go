package preview

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	networkingv1 "k8s.io/api/networking/v1"

	"github.com/holdfast-project/holdfast/internal/routes/parse"
)

// This file reports the connections that ingress-nginx forwards without reading them.

const flagPassthrough = "--enable-ssl-passthrough"

// useTLSRoute moves the Ingress to another class instead of deleting it, because ingress-nginx still serves it.
const useTLSRoute = "set spec.ingress.gatewayAPI.passthrough, and serve the host with a TLSRoute; the host's Ingresses would keep it from that route, " +
	"so give them a second IngressClass with the spec.controller of ingress-nginx, which Holdfast does not serve"

// checkPassthrough judges the annotation ssl-passthrough. Holdfast ignores it, and so does ingress-nginx without its flag.
func (p *preview) checkPassthrough() {
	for _, i := range p.ingresses {
		if !isTrue(annotation(i, "ssl-passthrough")) {
			continue
		}
		if !p.mayHaveFlag(flagPassthrough) {
			p.resultOf(i).add(newFinding(Works, findingPassthrough, "ssl-passthrough has no effect, as today, because ingress-nginx runs without "+flagPassthrough, ""))
			continue
		}

		message := "ingress-nginx passes TLS through to the pods of " + parse.ObjectOf(i).String()
		f := newFinding(Refused, findingPassthrough, message+", but Holdfast ignores ssl-passthrough and terminates TLS", useTLSRoute)
		if !p.hasFlag(flagPassthrough) {
			f.Verdict = Differs
			f.Message = "if it runs with " + flagPassthrough + ", " + f.Message
			f.Fix = "repeat the preview with the Deployment or DaemonSet of ingress-nginx; with that flag, " + useTLSRoute
		}

		// The annotation applies to whole hosts, so Holdfast would also start to serve the paths of their other Ingresses.
		for _, other := range p.ingresses {
			if (other == i || shareHost(i, other)) && p.shows(other.Namespace) {
				p.resultOf(other).add(f.about("ssl-passthrough"))
				p.printWithValues(f)
			}
		}
	}
}

func shareHost(a, b *networkingv1.Ingress) bool {
	return slices.ContainsFunc(a.Spec.Rules, func(rule networkingv1.IngressRule) bool { return rule.Host != "" && hasRuleFor(b, rule.Host) })
}

func hasRuleFor(i *networkingv1.Ingress, host string) bool {
	return slices.ContainsFunc(i.Spec.Rules, func(rule networkingv1.IngressRule) bool { return rule.Host == host })
}

// streamTarget matches "namespace/service:port". A first PROXY after it decodes that protocol, and a second one sends it.
var streamTarget = regexp.MustCompile(`^([a-z0-9-]+/[a-z0-9-]+):([a-z0-9-]+)(?::[^:]*(?::([^:]*))?)?$`)

// isStreamPort reports whether reportStreams has a finding for a port.
func (p *preview) isStreamPort(port string) bool {
	return slices.ContainsFunc(p.controllers, func(flags map[string]string) bool {
		return p.in.entriesOf(flags["--tcp-services-configmap"])[port]+p.in.entriesOf(flags["--udp-services-configmap"])[port] != ""
	})
}

// reportStreams reports each port in the ConfigMap of TCP or UDP services. protocol is "tcp" or "udp".
func (p *preview) reportStreams(flags map[string]string, protocol string) {
	flag := protocol + "-services-configmap"
	name := flags["--"+flag]
	if name == "" {
		return
	}

	entries := p.in.entriesOf(name)
	if entries == nil {
		message := fmt.Sprintf("ingress-nginx runs with --%s=%s, whose ports Holdfast does not serve", flag, name)
		p.addGlobalWithValues(newFinding(Differs, findingSetting, message, "include that ConfigMap in the input, if it exists, to see the ports").about(flag))
	}

	for _, port := range slices.Sorted(maps.Keys(entries)) {
		target := "a target that is not of the form NAMESPACE/SERVICE:PORT"
		fix := "give the pods a load balancer of their own that admits the same clients, and a DNS name that does not move to the fleet"
		if parts := streamTarget.FindStringSubmatch(entries[port]); parts != nil {
			target = fmt.Sprintf("port %s of the Service %s", parts[2], parts[1])
			if strings.EqualFold(parts[3], "PROXY") {
				fix += "; that load balancer must send the PROXY protocol"
			}
		}

		message := fmt.Sprintf("ingress-nginx forwards %s port %s to %s because of --%s, but Holdfast does not", strings.ToUpper(protocol), port, target, flag)
		p.addGlobalWithValues(newFinding(Differs, findingSetting, message, fix).about(protocol + "/" + port))
	}
}
