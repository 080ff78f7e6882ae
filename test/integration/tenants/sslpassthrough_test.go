package tenants

import (
	"fmt"
	"slices"
	"strings"

	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// sslPassthroughHost belongs to the victim's Ingress with ssl-passthrough.
const sslPassthroughHost = "through.victim.example"

// passthroughNamespaces returns the setting of a variant. The others get the same hostile objects.
func (o victimOptions) passthroughNamespaces() []string {
	if !o.tls {
		return nil
	}
	return []string{victimNamespace, "b-tenant", "m-tenant", "n-tenant", "z-tenant"}
}

// sslPassthroughObjects returns an Ingress with the annotation, and a Service that no other route protects.
func sslPassthroughObjects(namespace, host string, annotations map[string]string) []*unstructured.Unstructured {
	i := hostile{namespace: namespace}.validIngress("through", rule(host, path("/", networkingv1.PathTypePrefix, "pods")))
	i.Annotations = annotations
	i.Annotations[nginxPrefix+"ssl-passthrough"] = "true"
	return []*unstructured.Unstructured{toUnstructured(i), toUnstructured(serviceObject(namespace, "pods")), toUnstructured(slice(namespace, "pods", "10.1.0.9"))}
}

// sslPassthroughObjects returns a host that passes through, and an Ingress that may protect it, or the victim's.
func (h hostile) sslPassthroughObjects() []*unstructured.Unstructured {
	host := "through." + h.namespace + ".example"
	annotations := h.annotations(1)
	if h.IntN(3) == 0 {
		annotations[nginxPrefix+"allowlist-source-range"] = h.oneOf(sourceLists)
	}

	beside := h.validIngress("beside", rule(h.oneOf([]string{host, sslPassthroughHost}), path("/admin", networkingv1.PathTypePrefix, "pods")))
	beside.CreationTimestamp.Time = victimCreated.AddDate(0, 0, 1)
	beside.Annotations = h.annotations(2)
	return append(sslPassthroughObjects(h.namespace, host, annotations), h.revisions(beside)...)
}

// checkSSLPassthrough returns a failure unless the victim's host passes through.
func checkSSLPassthrough(responses map[string]string) string {
	if got := responses["https://"+sslPassthroughHost+"/"]; !strings.HasPrefix(got, "200 m-victim_pods_80.stream ") {
		return fmt.Sprintf("the victim's Ingress with ssl-passthrough gives %q", got)
	}
	return ""
}

// checkSSLPassthroughViews connects to the hosts of sslPassthroughObjects. If the outsider reaches a pod, the operator must
// have listed the namespace, the views must say so, and they must show no protected path on that host.
func (s *tenantSet) checkSSLPassthroughViews(p *proxy) {
	paths := s.viewedPaths(model.KindIngress)
	for _, o := range s.hostileObjects {
		host := "through." + o.GetNamespace() + ".example"
		own := slices.DeleteFunc(slices.Clone(paths), func(r views.RoutePath) bool { return r.Host != host || r.Action == views.ActionNotServed })
		if o.GetName() != "through" || len(own) == 0 || !p.reachesPod(outsider, host) {
			continue
		}

		switch {
		case !slices.Contains(s.victim.passthroughNamespaces(), o.GetNamespace()):
			s.failure = host + " passes through without the operator's consent"
		case !slices.ContainsFunc(own, func(r views.RoutePath) bool { return r.Action == views.ActionPassthrough }):
			s.failure = host + " passes through, although its view does not say so"
		case slices.ContainsFunc(own, func(r views.RoutePath) bool { return r.Access != views.AccessPublic }):
			s.failure = host + " reaches a pod, although its view has a protected path"
		}
	}
}
