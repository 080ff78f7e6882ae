package gateway

import (
	"cmp"
	"errors"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	v1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/parse"
	"github.com/holdfast-project/holdfast/internal/routes/secrets"
)

// BackendTLS decides which BackendTLSPolicy applies to each port of a Service, and whether it can be enforced.
//
// A policy can name only the Services, ConfigMaps and Secrets of its own namespace, and its status quotes none of their
// content. An invalid or oversized CA makes only the backends of that namespace respond with 500. That includes the
// routes of other namespaces that use them through a ReferenceGrant. If HAProxy rejects a CA file, the check finds all
// such files, and the leader renders again without them. Their policies then count as invalid.
//
// The kind has a second watch, which reads only the targets, in any version. Its objects close their routes, and are
// inputs only while the cluster does not serve v1.
//
// If the stored inputs are lost, a policy counts as new. The served Ingresses and routes are counted first, and then the
// policies, smallest first. A policy is charged for one backend of each target, although the routes to a Service can
// need several.
//
// For the limits that users notice, see docs/reference/limits.md#the-gateway-api.
type BackendTLS struct {
	graph *Graph
	// policies is sorted oldest first.
	policies []*tlsPolicy
	// winners has the oldest policy for each target.
	winners map[servicePort]*tlsPolicy
	// services has the rendered and the held revision of each Service.
	services map[model.Object][]*corev1.Service
	// mistyped has, by Service, a policy whose sectionName names none of its ports.
	mistyped map[model.Object]*tlsPolicy
}

// tlsPolicy is the state of one BackendTLSPolicy. It has the held revision if there is one.
type tlsPolicy struct {
	*BackendTLSPolicy
	// ports are the targets of the rendered and the held revision, except for the Services that waive the policy.
	ports []servicePort
	// verification is nil unless err is. reason is then that of the condition Accepted, or empty if that stays true.
	verification *model.Verification
	err          error
	reason       v1.PolicyConditionReason
	unresolved   fault
}

// BackendTLS evaluates the policies with the ConfigMaps and Secrets in index.
func (g *Graph) BackendTLS(index *secrets.Index) *BackendTLS {
	b := &BackendTLS{
		graph: g, policies: g.tlsPolicies(), winners: map[servicePort]*tlsPolicy{}, services: map[model.Object][]*corev1.Service{},
		mistyped: map[model.Object]*tlsPolicy{},
	}
	if len(b.policies) == 0 {
		return b
	}

	for _, s := range g.in.Services {
		name := model.Object{Kind: "Service", Namespace: s.Namespace, Name: s.Name}
		b.services[name] = append(b.services[name], s)
	}

	for _, p := range b.policies {
		b.evaluate(p, index)
		p.ports = slices.DeleteFunc(p.ports, func(port servicePort) bool { return b.waives(port.service, p) })
		for _, port := range p.ports {
			b.winners[port] = cmp.Or(b.winners[port], p)
			if !b.exists(port) {
				b.mistyped[port.service] = cmp.Or(b.mistyped[port.service], p)
			}
		}
	}
	return b
}

// tlsPolicies returns one entry for each BackendTLSPolicy, oldest first. A policy can have a rendered version and an
// edit that is held or waiting. The first of these rules that applies chooses the entry:
//
//  1. A held edit closes the Service ports that either version targets. For example, the edit may replace a
//     compromised CA, so the proxies must not keep trusting the old one.
//  2. The rendered version applies, even if an edit is waiting.
//  3. A new policy that is still waiting closes its ports until it is checked.
func (g *Graph) tlsPolicies() []*tlsPolicy {
	byName := map[model.Object]*tlsPolicy{}
	for _, p := range g.in.Waiting.BackendTLS {
		err := errors.New("it has not been checked yet; wait for the next configuration")
		byName[p.Object()] = &tlsPolicy{BackendTLSPolicy: p, ports: p.targets(), err: err, reason: "Pending"}
	}

	for _, p := range g.in.Rendered.BackendTLS {
		byName[p.Object()] = &tlsPolicy{BackendTLSPolicy: p, ports: p.targets()}
	}

	for _, p := range g.in.Held.BackendTLS {
		held := &tlsPolicy{BackendTLSPolicy: p, ports: p.targets()}
		held.refuse(v1.PolicyConditionReason(heldFault.reason), errors.New(heldFault.message))
		if rendered := byName[p.Object()]; rendered != nil {
			held.ports = append(held.ports, rendered.ports...)
		}

		byName[p.Object()] = held
	}
	return slices.SortedFunc(maps.Values(byName), func(a, b *tlsPolicy) int { return parse.ByAge(a.Charge, b.Charge) })
}

func (p *tlsPolicy) refuse(reason v1.PolicyConditionReason, err error) {
	p.reason = reason
	p.err = err
}

func (p *tlsPolicy) refuseCAs(reason v1.PolicyConditionReason, err error) {
	p.unresolved = newFault(reason, "%v", err)
	p.refuse(v1.BackendTLSPolicyReasonNoValidCACertificate, err)
}

// evaluate gives a policy its verification or its error. A fault of the policy or of a CA is reported instead of a hold.
//
// The backends of a policy that is not Accepted respond with 500. The reasons are:
//   - NoValidCACertificate: the CAs are missing, invalid, too large or held. If only some are unusable, the policy stays
//     Accepted, and ResolvedRefs is False.
//   - Invalid: a field is unknown or unsupported, or a target has a mistyped group or kind, or is no TCP port.
//   - TargetNotFound: a sectionName names no port. That affects all ports of the Service that have no policy.
//   - ChangeHeld: the policy's creation or edit is held.
func (b *BackendTLS) evaluate(p *tlsPolicy, index *secrets.Index) {
	cas, reason, err := p.readCAs(index)
	if err != nil {
		p.refuseCAs(reason, err)
	}
	if err != nil && len(cas) > 0 {
		p.reason = "" // the standard accepts a policy that has one valid CA, although its requests must fail
	}
	if err := p.validate(); err != nil {
		p.refuse(v1.PolicyReasonInvalid, err)
	}
	if p.err != nil {
		return
	}

	verification := &model.Verification{Hostname: string(p.Spec.Validation.Hostname), CAFile: model.SystemCAs}
	if len(cas) > 0 {
		verification, err = index.Verification(p.Namespace, caRefsField, verification.Hostname, cas)
	}
	if err != nil {
		p.refuseCAs(v1.BackendTLSPolicyReasonInvalidCACertificateRef, err)
		return
	}

	p.verification = verification
}

// waives reports whether a Service exists, and all its revisions list a policy as ignored.
func (b *BackendTLS) waives(service model.Object, p *tlsPolicy) bool {
	revisions := b.services[service]
	enforces := func(s *corev1.Service) bool { return !parse.WaivesPolicy(s.Annotations, p.Kind+"/"+p.Name) }
	return len(revisions) > 0 && !slices.ContainsFunc(revisions, enforces)
}

// exists reports whether the first revision of a Service, which is the rendered one if it has any, has a port.
func (b *BackendTLS) exists(port servicePort) bool {
	revisions := b.services[port.service]
	if len(revisions) == 0 {
		return false
	}
	return port.name == "" || slices.ContainsFunc(revisions[0].Spec.Ports, func(p corev1.ServicePort) bool { return p.Name == port.name })
}

// protocols returns those of the ports that a target names. A Service without ports has TCP.
func (b *BackendTLS) protocols(port servicePort) (hasTCP, hasOther bool) {
	for _, p := range b.services[port.service][0].Spec.Ports {
		if port.name == "" || p.Name == port.name {
			isTCP := cmp.Or(p.Protocol, corev1.ProtocolTCP) == corev1.ProtocolTCP
			hasTCP = hasTCP || isTCP
			hasOther = hasOther || !isTCP
		}
	}
	return hasTCP || !hasOther, hasOther
}

// Of returns how the pods behind a port of a Service are verified, or nil if no policy applies. After an error, the port
// must get no requests.
//
// HTTP/1.1 stays HTTP/1.1, and h2c or gRPC becomes HTTP/2 with TLS.
func (b *BackendTLS) Of(service model.Object, portName string) (*model.Verification, error) {
	p := cmp.Or(b.winners[servicePort{service: service, name: portName}], b.winners[servicePort{service: service}])
	switch mistyped := b.mistyped[service]; {
	case p != nil && p.err != nil:
		return nil, model.Errorf("%s cannot be enforced: %v", p.Object(), p.err)
	case p != nil:
		return p.verification, nil
	case mistyped != nil: // it may be meant for this port
		return nil, model.Errorf("a sectionName of %s names no port of %s; correct it", mistyped.Object(), service)
	}
	return nil, nil
}

// statuses returns the status of each policy. It has an ancestor for each Gateway whose routes may use one of its Services.
//
// A policy without such a route has no status. Beyond maxAncestors, it is still enforced.
func (b *BackendTLS) statuses() (all []ObjectStatus) {
	if len(b.policies) == 0 {
		return nil
	}

	gatewaysOf := b.graph.gatewaysByService()
	for _, p := range b.policies {
		faults := map[model.Object]fault{}
		for _, port := range p.ports {
			for gateway := range gatewaysOf[port.service] {
				if found := b.faultAt(p, port); !faults[gateway].exists() {
					faults[gateway] = cmp.Or(found, faults[gateway])
				}
			}
		}

		status := ObjectStatus{ObjectInfo: &p.ObjectInfo}
		for _, gateway := range slices.SortedFunc(maps.Keys(faults), model.Object.Compare) {
			status.Ancestors = append(status.Ancestors, v1.PolicyAncestorStatus{
				AncestorRef: v1.ParentReference{
					Group: new(v1.Group(v1.GroupName)), Kind: new(v1.Kind(gateway.Kind)),
					Namespace: new(v1.Namespace(gateway.Namespace)), Name: v1.ObjectName(gateway.Name),
				},
				ControllerName: v1.GatewayController(b.graph.in.Options.GatewayAPI.ControllerName()),
				Conditions:     []metav1.Condition{p.unless(accepted, faults[gateway]), p.unless(resolvedRefs, p.unresolved)},
			})
		}

		all = append(all, status)
	}
	return all
}

// faultAt says why a policy does not verify one of its targets. A warning has only a message.
func (b *BackendTLS) faultAt(p *tlsPolicy, port servicePort) fault {
	switch winner := b.winners[port]; {
	case winner != p:
		return newFault(v1.PolicyReasonConflicted, "%s has precedence for %s; remove that target from spec.targetRefs of one of them",
			winner.Object(), port.service)
	case p.err != nil:
		return newFault(p.reason, "%v", p.err)
	case len(b.services[port.service]) == 0:
		return newFault(v1.PolicyReasonTargetNotFound, "%s does not exist; create it, or correct spec.targetRefs", port.service)
	case !b.exists(port):
		return newFault(v1.PolicyReasonTargetNotFound, "%s has no port named %s, so its ports without a policy respond with 500; "+
			"correct the sectionName in spec.targetRefs", port.service, model.Quote(port.name))
	}

	switch hasTCP, hasOther := b.protocols(port); {
	case !hasTCP:
		return newFault(v1.PolicyReasonInvalid, "the target in %s is no TCP port; correct spec.targetRefs", port.service)
	case hasOther:
		return fault{message: "the policy applies only to the TCP ports of " + port.service.String()}
	}
	return fault{}
}

// gatewaysByService returns the Gateways of the attached routes that may send requests to each Service.
func (g *Graph) gatewaysByService() map[model.Object]sets.Set[model.Object] {
	found := map[model.Object]sets.Set[model.Object]{}
	for _, r := range g.in.Rendered.Routes {
		a := g.attach(r)
		var gateways []model.Object
		for _, p := range a.parents {
			if !p.refusal.exists() && model.UsesBackendTLS(r.Kind) {
				gateways = append(gateways, g.byName[parentOf(r.Namespace, p.ref)].root())
			}
		}

		for _, service := range r.services() {
			if found[service] == nil {
				found[service] = sets.New[model.Object]()
			}
			if !slices.Contains(a.forbidden, service) {
				found[service].Insert(gateways...)
			}
		}
	}
	return found
}
