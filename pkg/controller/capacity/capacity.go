// Package capacity decides what a fleet gives up when its checkpoint approaches the size limit.
//
// A checkpoint is one Kubernetes object, so a fleet can hold only so many routes. The
// rules keep what is being served working:
//
//  1. New routes are admitted only below a high-water mark. The space above it is reserved for the
//     certificates, edits and listed servers of admitted routes.
//  2. The larger a namespace's share of the fleet, the lower its mark. The largest consumer is
//     therefore refused first.
//  3. A few ACME challenges are admitted at any limit, because certificates would expire without them.
//
// The package is pure. Package core holds refused Ingresses back and retries them.
package capacity

import (
	"fmt"

	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/ingress"
)

// Fractions of the size limit.
const (
	// lowestMark is the high-water mark of a namespace that has the fleet to itself. highestMark is
	// that of a namespace with a negligible share.
	lowestMark  = 0.90
	highestMark = 0.95
	// tolerance is the distance from highestMark at which a fleet counts as nearly full.
	tolerance = 0.01
)

// Limit is the size limit of a checkpoint, in bytes.
type Limit int

// Bytes returns the limit as a number.
func (l Limit) Bytes() int { return int(l) }

func (l Limit) fraction(f float64) int { return int(float64(l) * f) }

// Scale converts the use of another limit to the size that uses as much of this one. The result
// exceeds this limit exactly if used exceeds available.
func (l Limit) Scale(used, available int) int {
	return int((int64(l)*int64(used) + int64(available) - 1) / int64(available))
}

// LowestMark returns the size up to which the fleet has room for the new routes of every namespace.
func (l Limit) LowestMark() int { return l.fraction(lowestMark) }

// IsNearlyFull reports whether an output of this size leaves little room for any namespace.
func (l Limit) IsNearlyFull(bytes int) bool { return bytes >= l.fraction(highestMark-tolerance) }

// refusal explains to its owner why a revision of an Ingress is not admitted, or returns "". before
// is the accepted revision, or nil. usage and bytes describe an output that contains after.
func (l Limit) refusal(before, after *networkingv1.Ingress, usage *ingress.Usage, bytes int) string {
	isNew := before == nil || usage.AddsLargeSecret(before, after)
	if n := usage.Namespaces[after.Namespace]; n.ExceedsRouteLimit() && (isNew || ingress.CountRoutes(after) > ingress.CountRoutes(before)) {
		return fmt.Sprintf("namespace %s would exceed its limit of %d routes; this Ingress counts as %d. It is admitted automatically when there is room. "+
			"Delete unused routes, or ask the operator to raise namespaceLimits", after.Namespace, n.RouteLimit, ingress.CountRoutes(after))
	}
	mark := highestMark - (highestMark-lowestMark)*usage.Share(after.Namespace)
	if bytes > l.fraction(mark) && (isNew || ingress.AddsRoutes(before, after)) {
		return fmt.Sprintf("the fleet is full: new routes of namespace %s may fill it to %.0f%% of what can be stored. The Ingress is admitted automatically when there is room. "+
			"Delete unused routes, or ask the operator for the class of another fleet", after.Namespace, 100*mark)
	}
	return ""
}

// SecretRefusal explains to its owner why a revision of a Secret is not admitted, or returns "". accepted is the result
// of ingress.CountSecretRoutes for the content that it replaces. usage describes an output that contains the revision.
func SecretRefusal(secret ingress.Object, accepted int, usage *ingress.Usage) string {
	n := usage.Namespaces[secret.Namespace]
	if !n.ExceedsRouteLimit() || usage.SecretRoutes[secret] <= accepted {
		return ""
	}
	return fmt.Sprintf("namespace %s would exceed its limit of %d routes; this Secret counts as %d because of its size. "+
		"Make it smaller, delete unused routes, or ask the operator to raise namespaceLimits", secret.Namespace, n.RouteLimit, usage.SecretRoutes[secret])
}

// MayBeServed reports whether an unknown earlier revision of an Ingress may be among the served routes.
// served and output are the routing map keys of the fleet and of an output that contains the Ingress.
func MayBeServed(i *networkingv1.Ingress, served, output sets.Set[string]) bool {
	matches := sets.New(ingress.Matches(i)...)
	routed := matches.Intersection(output)
	switch {
	case len(routed) == 0:
		return len(served) > 0 // the template routes in a way that cannot be compared
	case i.Generation == 1:
		return served.IsSuperset(routed) // its spec has never changed
	}
	return len(matches.Intersection(served)) > 0
}

// Describe summarizes the usage of an output. Route units are what namespaceLimits counts. They differ from the routes of the
// views, which are map rows.
func (l Limit) Describe(usage *ingress.Usage, bytes int) string {
	text := fmt.Sprintf("%d%% used", (100*bytes+l.Bytes()-1)/l.Bytes())
	if usage.Routes > 0 {
		text += fmt.Sprintf("; route units: %d, certificates: %d", usage.Routes, usage.Certificates)
	}
	if bytes > l.Bytes()/2 && usage.Routes > 0 {
		text += "; largest consumer: namespace " + usage.LargestNamespace()
	}
	return text
}
