package parse

import (
	"errors"
	"slices"
	"strconv"
	"strings"

	networkingv1 "k8s.io/api/networking/v1"

	"github.com/holdfast-project/holdfast/internal/routes/model"
)

// takePassthrough reports whether an Ingress asks for ssl-passthrough, and may do so. For all other objects, the annotation
// stays noticeable, so none of its values closes a route.
func (a *annotations) takePassthrough(i *networkingv1.Ingress, options *Options) bool {
	at := slices.Index(a.noticeable, AnnotationPassthrough)
	isOn, _ := strconv.ParseBool(strings.TrimSpace(i.Annotations[AnnotationPassthrough])) // as in ingress-nginx, an invalid value is false
	if at < 0 || !isOn || !options.Tenants.PassthroughNamespaces.Has(i.Namespace) {
		return false
	}

	a.noticeable = slices.Delete(a.noticeable, at, at+1)
	return true
}

func (o *Options) validatePassthrough() error {
	if len(o.Tenants.PassthroughNamespaces) > 0 && o.Listeners.TLSAtLoadBalancer {
		return errors.New("tenants.passthroughNamespaces: no TLS connection reaches a fleet with listeners.tlsAtLoadBalancer; remove one of them, or use two fleets")
	}
	return nil
}

// LockedForRequests returns a locked default that has no effect on a connection that passes through, or "". It ignores the
// protections, because a route can be exempt from them.
func (d *Defaults) LockedForRequests() string {
	for _, name := range d.Locked {
		isProtection := kindOf(name) != 0 || name == "satisfy"
		concernsPlainHTTP := strings.HasSuffix(name, "ssl-redirect")
		if !isProtection && !concernsPlainHTTP {
			return name
		}
	}
	return ""
}

// RootOf returns the element that gets the connections of a host with ssl-passthrough: the first with the prefix "/", or
// else the first default backend. An exact "/" does not count, because a connection reaches every path.
func RootOf[T any](all []T, routeOf func(T) *model.Route) (root T, found bool) {
	isRoot := func(each T) bool {
		p := &routeOf(each).Path
		return p.Snippet == nil && (p.Kind == model.Segments && p.Value == "/" || p.Kind == model.Expression && p.Declared == "/")
	}
	at := slices.IndexFunc(all, isRoot)
	if at < 0 {
		at = slices.IndexFunc(all, func(each T) bool { return routeOf(each).Path.Kind == model.Fallback })
	}
	if at < 0 {
		return root, false
	}
	return all[at], true
}

// addPassthrough charges for the row and the backend that take the connections of a host. Both can be those of another
// Ingress of the namespace, so the size allows for the longest names.
func (m *meter) addPassthrough(d *Declaration, host string) {
	const nameBytes, serviceBytes, portBytes, settingsBytes = 253, 63, 15, 200
	m.StoredBytes += len(host) + serviceBytes
	m.addRows(1, len(host)+3*len(d.Namespace)+nameBytes+2*serviceBytes+portBytes+settingsBytes)
	m.addBackend(d, networkingv1.IngressServiceBackend{Name: strings.Repeat("x", serviceBytes+portBytes)})
}
