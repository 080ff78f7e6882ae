package gateway

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime/schema"
	v1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/parse"
)

// kindGCPBackendPolicy protects the requests from a Gateway to a Service.
const kindGCPBackendPolicy = "GCPBackendPolicy"

// PolicyKinds are the kinds with which other implementations protect a route from outside. None is enforced, so each
// closes its targets. Otherwise, changing the class of a Gateway would silently remove authentication.
//
// BackendTLSPolicy is listed for the clusters that do not serve it in v1. See FallbackWatchOf.
//
// GCPBackendPolicy and BackendTLSPolicy close the routes to the Service that they target. The others close routes if they
// target the route, its Gateway or its listener. Only their targets are read, in any API version.
var PolicyKinds = map[string]schema.GroupVersionResource{
	model.KindBackendTLSPolicy: {Group: v1.GroupName, Version: "v1", Resource: "backendtlspolicies"},
	"SecurityPolicy":           {Group: "gateway.envoyproxy.io", Version: "v1alpha1", Resource: "securitypolicies"},
	"AuthorizationPolicy":      {Group: "security.istio.io", Version: "v1beta1", Resource: "authorizationpolicies"},
	"RequestAuthentication":    {Group: "security.istio.io", Version: "v1beta1", Resource: "requestauthentications"},
	"TrafficPolicy":            {Group: "gateway.kgateway.dev", Version: "v1alpha1", Resource: "trafficpolicies"},

	// These can have a web application firewall, or ask for client certificates.
	"EnvoyExtensionPolicy":         {Group: "gateway.envoyproxy.io", Version: "v1alpha1", Resource: "envoyextensionpolicies"},
	"ClientTrafficPolicy":          {Group: "gateway.envoyproxy.io", Version: "v1alpha1", Resource: "clienttrafficpolicies"},
	"WasmPlugin":                   {Group: "extensions.istio.io", Version: "v1alpha1", Resource: "wasmplugins"},
	"ListenerPolicy":               {Group: "gateway.kgateway.dev", Version: "v1alpha1", Resource: "listenerpolicies"},
	"WAFPolicy":                    {Group: "gateway.nginx.org", Version: "v1alpha1", Resource: "wafpolicies"},
	"WebApplicationFirewallPolicy": {Group: "alb.networking.azure.io", Version: "v1", Resource: "webapplicationfirewallpolicy"},
	"FrontendTLSPolicy":            {Group: "alb.networking.azure.io", Version: "v1", Resource: "frontendtlspolicies"},
	kindGCPBackendPolicy:           {Group: "networking.gke.io", Version: "v1", Resource: "gcpbackendpolicies"},
}

// PolicyWatchPrefix starts the names under which the built-in template watches PolicyKinds.
const PolicyWatchPrefix = "holdfast.policy-"

// IsPolicyWatch reports whether a name in watchedResources is that of a policy, whose CRD may be absent.
func IsPolicyWatch(name string) bool { return strings.HasPrefix(name, PolicyWatchPrefix) }

// FallbackWatchOf returns the name under which one of model.InputKinds is watched as a policy, in any version. Those objects
// are inputs only while the cluster does not serve the kind's own version. Most kinds have no such watch.
func FallbackWatchOf(kind model.Kind) string { return PolicyWatchPrefix + kind.Resource }

// IsPolicy reports whether a kind is one of PolicyKinds.
func IsPolicy(kind schema.GroupVersionKind) bool {
	resource, isListed := PolicyKinds[kind.Kind]
	return isListed && resource.Group == kind.Group
}

// TrimPolicy reduces an unstructured policy to its name and its targets. The rest can contain credentials.
func TrimPolicy(object map[string]any) {
	spec, _ := object["spec"].(map[string]any)
	for field := range spec {
		if !strings.HasPrefix(field, "target") && field != "selector" {
			delete(spec, field)
		}
	}

	metadata, _ := object["metadata"].(map[string]any)
	delete(metadata, "annotations")
	delete(object, "status")
}

// Policy is one revision of a policy. It applies only to objects in its own namespace.
type Policy struct {
	model.Object
	targets []policyTarget
}

// policyTarget selects objects of a kind by Name or, without one, by their labels.
type policyTarget struct {
	Kind, Name, SectionName string
	metav1.LabelSelector
}

// DecodePolicy reads the targets of an unstructured policy. It skips malformed fields.
func DecodePolicy(object map[string]any) *Policy {
	var decoded struct {
		metav1.PartialObjectMetadata
		Spec struct {
			TargetRef                   policyTarget
			TargetRefs, TargetSelectors []policyTarget
			Selector                    metav1.LabelSelector
		}
	}
	text, _ := json.Marshal(object) // the object was decoded from JSON
	_ = json.Unmarshal(text, &decoded)

	spec := &decoded.Spec
	targets := slices.Concat(spec.TargetRefs, spec.TargetSelectors, []policyTarget{spec.TargetRef})

	// Istio's policies can also select the pods of a Gateway.
	if name := spec.Selector.MatchLabels[v1.GroupName+"/gateway-name"]; name != "" {
		targets = append(targets, policyTarget{Kind: model.KindGateway, Name: name})
	}
	return &Policy{Object: model.Object{Kind: decoded.Kind, Namespace: decoded.Namespace, Name: decoded.Name}, targets: targets}
}

// selects reports whether the target includes an object or, if listener is set, that listener of it.
func (t policyTarget) selects(kind string, meta *metav1.ObjectMeta, listener string) bool {
	namesOtherListener := listener != "" && t.SectionName != "" && t.SectionName != listener
	if t.Kind != kind || namesOtherListener {
		return false
	}
	if t.Name != "" {
		return t.Name == meta.Name
	}

	selector, err := metav1.LabelSelectorAsSelector(&t.LabelSelector)
	return err != nil || selector.Matches(labels.Set(meta.Labels))
}

// addPolicies indexes all revisions of the policies, so that one closes its targets even while it waits or is held.
func (g *Graph) addPolicies() {
	all := slices.Concat(g.in.Rendered.Policies, g.in.Waiting.Policies, g.in.Held.Policies)
	slices.SortFunc(all, func(a, b *Policy) int { return a.Compare(b.Object) })
	g.policies = map[string][]*Policy{}
	for _, p := range all {
		g.policies[p.Namespace] = append(g.policies[p.Namespace], p)
	}

	g.closedServices = map[model.Object]string{}
	for _, s := range g.in.Services {
		if why := g.closureByPolicy("Service", &s.ObjectMeta, ""); why != "" {
			g.closedServices[model.Object{Kind: "Service", Namespace: s.Namespace, Name: s.Name}] = why
		}
	}
}

// noListener is no valid name of a listener, so only the policies without a sectionName apply to it.
const noListener = "/"

// closureByPolicy says which policy closes an object or one of its listeners, or returns "".
func (g *Graph) closureByPolicy(kind string, meta *metav1.ObjectMeta, listener string) string {
	for _, p := range g.policies[meta.Namespace] {
		// A service mesh still enforces its own policies for a Service.
		isEnforcedElsewhere := kind == "Service" && p.Kind != model.KindBackendTLSPolicy && p.Kind != kindGCPBackendPolicy
		if isEnforcedElsewhere || !slices.ContainsFunc(p.targets, func(t policyTarget) bool { return t.selects(kind, meta, listener) }) {
			continue
		}
		if name := p.Kind + "/" + p.Name; !parse.WaivesPolicy(meta.Annotations, name) {
			return fmt.Sprintf("%s targets the %s %s, and is not enforced; replace its protection, and then list it in that object's annotation %s", name, kind, meta.Name, parse.AnnotationPolicyWaiver)
		}
	}
	return ""
}
