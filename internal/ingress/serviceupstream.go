package ingress

import (
	corev1 "k8s.io/api/core/v1"

	"github.com/holdfast-project/holdfast/internal/endpoints/addresses"
)

type serviceUpstream struct{ enabled bool }

var serviceUpstreamFeature = register(feature[serviceUpstream]{
	annotations: []annotation[serviceUpstream]{{
		keys: keys(ingressNginx, "service-upstream"),
		description: "`true` sends requests to the cluster IP, if the namespace is in [`serviceUpstreamNamespaces`](templating.md#ingress-settings) and the Service has a selector. " +
			"Otherwise, and while the Service has an endpoint with a forbidden address, they go to the pods.",
		parse: func(s *serviceUpstream, value string) (err error) {
			s.enabled, err = parseBool(value)
			return err
		},
	}},
	apply: func(s *serviceUpstream, r *routeConfig) { r.wantsClusterIP = s.enabled },
})

// mayUseClusterIP returns whether service-upstream applies, and reports why not. The operator must allow it,
// because a node forwards to a new endpoint before the controller has checked its address.
func (d *decision) mayUseClusterIP(subject Object, service *corev1.Service) bool {
	const effect = "annotation " + ingressNginx + "service-upstream has no effect, so requests go to the pods; "
	switch {
	case !d.options.allowsServiceUpstream(service.Namespace):
		d.report(subject, ReasonAnnotationNotApplied, effect+"ask the operator to add this namespace to serviceUpstreamNamespaces")
	case !addresses.ClusterIP(service).IsValid():
		d.report(subject, ReasonAnnotationNotApplied, effect+"give Service %s a cluster IP and a selector", service.Name)
	default:
		return true
	}
	return false
}
