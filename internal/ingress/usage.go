package ingress

import (
	"maps"
	"slices"

	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/util/sets"
)

// defaultLimits apply unless Options.NamespaceLimits has an entry for the namespace or for "*".
var defaultLimits = Limits{Routes: 1000, Endpoints: 3000}

// Limits bound what one namespace may use. Zero means no limit.
type Limits struct {
	// Routes bounds the sum of CountRoutes and CountSecretRoutes. Decide reports this limit but does not enforce it,
	// because only the caller knows which routes are already being served.
	Routes int `json:"routes"`
	// Endpoints bounds the servers of the namespace's backends. Each backend keeps at least one.
	Endpoints int `json:"endpoints"`
}

// Usage counts the routes and certificates of a Result, in total and by namespace.
type Usage struct {
	Routes, Certificates int
	// Bytes estimates the stored size. Unlike Routes, it excludes Ingresses that are served on none of their hosts.
	Bytes      int
	Namespaces map[string]NamespaceUsage
	// SecretRoutes has the result of CountSecretRoutes for each referenced Secret, unless it is zero.
	SecretRoutes map[Object]int
	// Renewals are the challenges for hosts that their namespace owns, and also names apart from challenges.
	Renewals sets.Set[Challenge]
	Quota    Quota
}

// Quota tells which limits apply to an Ingress that has not been rendered. The zero value has no limits.
type Quota struct {
	Class   string
	Classes []*networkingv1.IngressClass
	Limits  map[string]Limits
}

// RouteLimit returns the limit of the Ingress's namespace, or 0 if there is none or the Ingress has another class.
func (q Quota) RouteLimit(i *networkingv1.Ingress) int {
	if q.Class == "" || !HasClass(i, q.Class, q.Classes) {
		return 0
	}
	options := Options{NamespaceLimits: q.Limits}
	return options.LimitsOf(i.Namespace).Routes
}

// NamespaceUsage is the part of a Usage that belongs to one namespace.
type NamespaceUsage struct {
	Routes, Bytes, Challenges int
	// RouteLimit is Limits.Routes of the namespace.
	RouteLimit int
}

// ExceedsRouteLimit reports whether the namespace has more routes than its limit allows.
func (n NamespaceUsage) ExceedsRouteLimit() bool { return n.RouteLimit > 0 && n.Routes > n.RouteLimit }

// Share estimates the fraction of the output that belongs to a namespace, from 0 to 1.
func (u *Usage) Share(namespace string) float64 {
	return float64(u.Namespaces[namespace].Bytes) / float64(max(1, u.Bytes))
}

// LargestNamespace returns the namespace with the largest Share, or "" if there is none.
func (u *Usage) LargestNamespace() (largest string) {
	for _, namespace := range slices.Sorted(maps.Keys(u.Namespaces)) {
		if u.Share(namespace) > u.Share(largest) {
			largest = namespace
		}
	}
	return largest
}

// Matches returns the map keys by which requests reach the backends of an Ingress: Route.Match for
// each valid path, and each host that gets the default backend.
func Matches(i *networkingv1.Ingress) (matches []string) {
	a := parseAnnotations(i.Annotations, i)
	for _, rule := range i.Spec.Rules {
		host, err := canonicalHost(rule.Host)
		if err != nil {
			continue
		}
		if host == "" {
			host = AnyHost
		}
		if i.Spec.DefaultBackend != nil {
			matches = append(matches, host)
		}
		for at := 0; rule.HTTP != nil && at < len(rule.HTTP.Paths); at++ {
			if e, _ := a.expressionOf(&rule.HTTP.Paths[at]); e != nil {
				matches = append(matches, expressionMatch(host, e.pattern))
			} else if path, _, err := canonicalPath(&rule.HTTP.Paths[at]); err == nil {
				matches = append(matches, host+path)
			}
		}
	}
	return matches
}

// AddsRoutes reports whether a revision of an Ingress has a host, a path or a TLS host that an earlier
// one lacks, counts as more routes, or refers to more backends or Secrets. Replacing a path adds a route
// too, because the new path may compress less well.
func AddsRoutes(before, after *networkingv1.Ingress) bool {
	names := func(i *networkingv1.Ingress) sets.Set[string] {
		all := sets.New(Matches(i)...)
		for _, rule := range i.Spec.Rules {
			all.Insert(rule.Host)
		}
		for _, tls := range i.Spec.TLS {
			for _, host := range tls.Hosts {
				all.Insert("tls " + host)
			}
		}
		return all
	}
	return CountRoutes(after) > CountRoutes(before) || !names(before).IsSuperset(names(after)) ||
		len(servicePortsOf(after)) > len(servicePortsOf(before)) || len(secretsOf(after)) > len(secretsOf(before))
}
