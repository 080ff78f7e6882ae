// Package capacity decides what a fleet gives up when its checkpoint approaches the size limit.
//
// A checkpoint is one Kubernetes object, so a fleet can hold only so many routes and servers. The
// rules keep what is being served working:
//
//  1. New routes are admitted only below a high-water mark. The space above it is reserved for the
//     endpoints and certificates of admitted routes.
//  2. The larger a namespace's share of the fleet, the lower its mark. The largest consumer is
//     therefore refused first.
//  3. If endpoints use up the reserve too, the fleet gets a server budget. Package ingress divides it
//     fairly, and leaves every backend at least one current endpoint.
//
// The package is pure. Package quarantine holds refused Ingresses back and retries them.
package capacity

import (
	"fmt"

	networkingv1 "k8s.io/api/networking/v1"

	"github.com/holdfast-project/holdfast/internal/ingress"
)

// Fractions of the size limit.
const (
	// lowestMark is the high-water mark of a namespace that has the fleet to itself. highestMark is
	// that of a namespace with a negligible share.
	lowestMark  = 0.90
	highestMark = 0.95
	// fitTarget is the size that a server budget aims for.
	fitTarget = 0.98
	// tolerance is the smallest difference in size that is worth more renders.
	tolerance = 0.01
)

// Limit is the size limit of a checkpoint, in bytes.
type Limit int

// Bytes returns the limit as a number.
func (l Limit) Bytes() int { return int(l) }

func (l Limit) fraction(f float64) int { return int(float64(l) * f) }

// LowestMark returns the size up to which the fleet has room for the new routes of every namespace.
func (l Limit) LowestMark() int { return l.fraction(lowestMark) }

// IsNearlyFull reports whether an output of this size leaves little room for any namespace.
func (l Limit) IsNearlyFull(bytes int) bool { return bytes >= l.fraction(highestMark-tolerance) }

// Refusal explains to its owner why a revision of an Ingress is not admitted, or returns "". before
// is the accepted revision, or nil. usage and bytes describe an output that contains after.
func (l Limit) Refusal(before, after *networkingv1.Ingress, usage *ingress.Usage, bytes int) string {
	if before != nil && !ingress.SameClass(before, after) {
		before = nil // it may have belonged to another fleet
	}
	if n := usage.Namespaces[after.Namespace]; n.RouteLimit > 0 && n.Routes > n.RouteLimit && (before == nil || ingress.CountRoutes(after) > ingress.CountRoutes(before)) {
		return fmt.Sprintf("namespace %s would exceed its limit of %d routes. The Ingress is admitted automatically when there is room. "+
			"Delete unused routes, or ask the operator to raise namespaceLimits", after.Namespace, n.RouteLimit)
	}
	mark := highestMark - (highestMark-lowestMark)*usage.Share(after.Namespace)
	if bytes > l.fraction(mark) && (before == nil || ingress.AddsRoutes(before, after)) {
		return fmt.Sprintf("the fleet is full: new routes of namespace %s may fill it to %.0f%% of what can be stored. The Ingress is admitted automatically when there is room. "+
			"Delete unused routes, or ask the operator for the class of another fleet", after.Namespace, 100*mark)
	}
	return ""
}

// Describe summarizes the usage of an output. It omits the number of servers, so that endpoint changes
// rarely change the text.
func (l Limit) Describe(usage *ingress.Usage, bytes int) string {
	text := fmt.Sprintf("%d%% used", (100*bytes+l.Bytes()-1)/l.Bytes())
	if usage.Routes > 0 {
		text += fmt.Sprintf("; routes: %d, certificates: %d", usage.Routes, usage.Certificates)
	}
	if bytes > l.Bytes()/2 && usage.Routes > 0 {
		text += "; largest consumer: namespace " + usage.LargestNamespace()
	}
	return text
}
