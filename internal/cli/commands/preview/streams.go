package preview

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// This file reports the TCP and UDP ports that ingress-nginx forwards.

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
