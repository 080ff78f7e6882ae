package ingress

import (
	"strconv"
	"strings"

	networkingv1 "k8s.io/api/networking/v1"
)

const canaryAnnotation = ingressNginx + "canary"

// isCanary reports whether ingress-nginx would give an Ingress only a share of another Ingress's requests.
func isCanary(i *networkingv1.Ingress) bool {
	canary, err := strconv.ParseBool(strings.TrimSpace(i.Annotations[canaryAnnotation]))
	return err == nil && canary
}

// ignoreCanary keeps a canary Ingress from owning hosts and paths. It would otherwise take over the site as soon as
// it is the older Ingress.
func (d *decision) ignoreCanary(c *ingressInfo) {
	if c.ignored || !isCanary(c.Ingress) {
		return
	}
	if newest := d.rejectedIngresses[c.object()]; newest != nil && !isCanary(newest) && d.matchesClass(newest) {
		// No revision can be served, but the paths that the quarantined one protects must be closed.
		c.Ingress = newest
		c.omitted = true
		return
	}
	c.ignored = true
	if c.omitted {
		return
	}
	c.cost = costOf(c.accepted)
	d.report(c.object(), ReasonAnnotationUnsupported,
		"this Ingress gets no requests because annotation %s is unsupported; delete the Ingress, or remove the annotation to serve its paths", canaryAnnotation)
}
