package gateway

import (
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/utils/ptr"
	v1 "sigs.k8s.io/gateway-api/apis/v1"
)

// A TLSRoute is an ordinary route for "/", whose backend forwards bytes. A listener with the protocol TLS is like an HTTPS
// listener that admits only such routes. The rules for owners, access and capacity therefore apply unchanged.

func decodeTLSRoute(object map[string]any) (*Route, error) {
	var spec v1.TLSRouteSpec
	out := &Route{}
	if err := out.decode(object, &spec); err != nil {
		return nil, err
	}

	out.CommonRouteSpec = spec.CommonRouteSpec
	out.hostnames = canonicalHostnames(spec.Hostnames)
	for _, given := range orZeroValue(spec.Rules) {
		converted := rule[match]{Matches: []match{httpMatch(v1.HTTPRouteMatch{})}}
		for _, ref := range given.BackendRefs {
			converted.BackendRefs = append(converted.BackendRefs, v1.HTTPBackendRef{BackendRef: ref})
		}

		out.rules = append(out.rules, converted)
	}
	return out, nil
}

func (l *listener) isTLS() bool { return l.spec.Protocol == v1.TLSProtocolType }

func modeOf(spec *v1.Listener) v1.TLSModeType {
	return ptr.Deref(ptr.Deref(spec.TLS, v1.ListenerTLSConfig{}).Mode, v1.TLSModeTerminate)
}

// checkPassthrough says why a listener cannot have the protocol TLS, if it has it. Its hosts escape the operator's rules for
// requests, so both the operator and the Gateway's owner must agree.
//
// A tenant's own ListenerSet cannot provide such a listener.
func (g *Graph) checkPassthrough(l *listener) fault {
	switch {
	case !l.isTLS():
		return fault{}
	case modeOf(l.spec) != v1.TLSModePassthrough:
		return newFault(v1.ListenerReasonUnsupportedValue, "the protocol TLS is supported only with tls.mode: Passthrough; set that, or use HTTPS")
	case l.tenant != "":
		return newFault(v1.ListenerReasonUnsupportedProtocol, "only the Gateway's namespace may use the protocol TLS; ask its owner for a listener")
	case !g.in.Options.PassesThrough():
		return newFault(v1.ListenerReasonUnsupportedProtocol,
			"the fleet decrypts all connections; use HTTPS, or ask the operator to set spec.ingress.gatewayAPI.passthrough")
	}
	return fault{}
}

// TLSListeners returns the hostnames of the served listeners with the protocol TLS.
func (g *Graph) TLSListeners() sets.Set[string] {
	hostnames := sets.New[string]()
	for key, l := range g.servedByKey {
		if l.isTLS() {
			hostnames.Insert(key.Host)
		}
	}
	return hostnames
}
