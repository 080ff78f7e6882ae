package ingress

import (
	"fmt"
	"maps"
	"slices"
	"sort"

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

// Usage counts the routes, certificates and servers of a Result, in total and by namespace.
type Usage struct {
	Routes, Certificates, Servers int
	// OmittedServers counts the endpoints that get no traffic because of a limit.
	OmittedServers int
	// AtMaxServers is true if endpoints were omitted because of Decider.MaxServers.
	AtMaxServers bool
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
	return options.limitsOf(i.Namespace).Routes
}

// NamespaceUsage is the part of a Usage that belongs to one namespace.
type NamespaceUsage struct {
	Routes, Servers, Bytes, Challenges int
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

// withinLimits returns the decision's result with its Usage, and without the servers that exceed
// their namespace's limit or maxServers. It does not modify d.result, which caches all servers.
//
// Omitting servers is safer than holding back an EndpointSlice, whose earlier revision lists pods that
// are about to be replaced. It also needs no state, so a new leader serves the same backends.
func (d *decision) withinLimits(maxServers int) *Result {
	r := *d.result
	r.Usage.Namespaces = maps.Clone(r.Usage.Namespaces)
	exceeded := false
	for i := range r.Backends {
		if b := &r.Backends[i]; len(b.Servers) > 0 {
			n := r.Usage.addServers(b.Service.Namespace, len(b.Servers))
			limit := d.options.limitsOf(b.Service.Namespace).Endpoints
			exceeded = exceeded || limit > 0 && n > limit
		}
	}
	if exceeded || maxServers > 0 && r.Usage.Servers > maxServers {
		d.omitServers(&r, maxServers)
	}
	return &r
}

// addServers returns the new number of servers in the namespace.
func (u *Usage) addServers(namespace string, count int) int {
	n := u.Namespaces[namespace]
	n.Servers += count
	n.Bytes += count * storedServerBytes
	u.Servers += count
	u.Bytes += count * storedServerBytes
	u.Namespaces[namespace] = n
	return n.Servers
}

// omitServers removes servers from the namespaces that have the most, and within a namespace from the backends that
// have the most. Every backend keeps its first server, so the limits are divided among the remaining servers only.
func (d *decision) omitServers(r *Result, maxServers int) {
	r.Backends = slices.Clone(r.Backends)
	r.Problems = slices.Clone(r.Problems)
	byNamespace := map[string][]*Backend{}
	backends := 0
	for i := range r.Backends {
		if b := &r.Backends[i]; len(b.Servers) > 0 {
			byNamespace[b.Service.Namespace] = append(byNamespace[b.Service.Namespace], b)
			backends++
		}
	}

	// 1. Apply the limit of each namespace, and then the limit of the whole fleet.
	namespaces := slices.Sorted(maps.Keys(byNamespace))
	allowed := make([]int, len(namespaces))
	for i, namespace := range namespaces {
		servers := r.Usage.Namespaces[namespace].Servers
		if limit := d.options.limitsOf(namespace).Endpoints; limit > 0 {
			servers = min(servers, limit)
		}
		allowed[i] = max(0, servers-len(byNamespace[namespace]))
	}
	granted := allowed
	if maxServers > 0 {
		granted = fairShares(allowed, maxServers-backends)
	}

	// 2. Divide each namespace's share among its backends.
	for i, namespace := range namespaces {
		cause := fmt.Sprintf("namespace %s exceeds its limit of %d endpoints; run fewer pods, or ask the operator to raise namespaceLimits", namespace, d.options.limitsOf(namespace).Endpoints)
		if granted[i] < allowed[i] {
			cause = "the fleet is full, and this namespace is among those with the most endpoints"
			r.Usage.AtMaxServers = true
		}
		wanted := make([]int, len(byNamespace[namespace]))
		for at, b := range byNamespace[namespace] {
			wanted[at] = len(b.Servers) - 1
		}
		for at, share := range fairShares(wanted, granted[i]) {
			if b, omitted := byNamespace[namespace][at], wanted[at]-share; omitted > 0 {
				b.Servers = slices.Clip(b.Servers[:share+1])
				r.Usage.addServers(namespace, -omitted)
				r.Usage.OmittedServers += omitted
				r.Problems = append(r.Problems, Problem{
					Object: b.subject, Reason: ReasonEndpointsLimited, Message: fmt.Sprintf("only some endpoints of %s get requests, because %s", b.Service, cause),
				})
			}
		}
	}
	slices.SortFunc(r.Problems, compareProblems)
	r.Problems = slices.Compact(r.Problems)
}

// fairShares divides total among demands. It reduces the largest demands first (max-min fairness).
func fairShares(demands []int, total int) []int {
	sumUpTo := func(level int) (sum int) {
		for _, demand := range demands {
			sum += min(demand, level)
		}
		return sum
	}
	total = max(total, 0)
	level := sort.Search(total, func(level int) bool { return sumUpTo(level+1) > total })
	shares := make([]int, len(demands))
	spare := total - sumUpTo(level)
	for i, demand := range demands {
		shares[i] = min(demand, level)
		if demand > level && spare > 0 {
			shares[i]++
			spare--
		}
	}
	return shares
}
