package ingress

import (
	"fmt"
	"maps"
	"slices"
	"sort"

	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/util/sets"
)

const (
	// Every routeBytes bytes of a host and path, and every routeNetworks entries of a source list, count as one extra
	// route. Otherwise a limit on routes would not limit the size of the output.
	routeBytes    = 256
	routeNetworks = 32
)

// Limits bound what one namespace may use. Zero means no limit.
type Limits struct {
	// Routes bounds the sum of CountRoutes. Decide reports this limit but does not enforce it, because only the caller
	// knows which routes are already being served.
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
	Namespaces   map[string]NamespaceUsage
}

// NamespaceUsage is the part of a Usage that belongs to one namespace.
type NamespaceUsage struct {
	Routes, Servers int
	// RouteLimit is Limits.Routes of the namespace.
	RouteLimit int
}

// serversPerRoute is about how many servers take as much stored space as a route.
const serversPerRoute = 8

// Share estimates the fraction of the output that belongs to a namespace, from 0 to 1.
func (u *Usage) Share(namespace string) float64 {
	n := u.Namespaces[namespace]
	return float64(n.Routes*serversPerRoute+n.Servers) / float64(max(1, u.Routes*serversPerRoute+u.Servers))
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

// CountRoutes returns how many routes an Ingress counts as: one for each path, and one for a rule or
// an Ingress without paths. Long paths and long source lists count extra.
func CountRoutes(i *networkingv1.Ingress) int {
	return countRoutes(i, new(parseAnnotations(i.Annotations, i)))
}

func countRoutes(i *networkingv1.Ingress, a *annotations) (count int) {
	for _, rule := range i.Spec.Rules {
		if rule.HTTP == nil || len(rule.HTTP.Paths) == 0 {
			count++
			continue
		}
		for _, p := range rule.HTTP.Paths {
			count += 1 + (len(rule.Host)+len(p.Path))/routeBytes
		}
	}
	count = max(count, 1)
	return count + count*(sourceListsFeature.of(&a.settings).size()/routeNetworks)
}

// Matches returns the map keys by which requests reach the backends of an Ingress: Route.Match for
// each valid path, and each host that gets the default backend.
func Matches(i *networkingv1.Ingress) (matches []string) {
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
			if path, _, err := canonicalPath(&rule.HTTP.Paths[at]); err == nil {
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
		countBackends(after) > countBackends(before) || countSecrets(after) > countSecrets(before)
}

// countBackends returns the number of distinct Service ports that an Ingress refers to.
func countBackends(i *networkingv1.Ingress) int {
	backends := sets.New[networkingv1.IngressServiceBackend]()
	add := func(b *networkingv1.IngressBackend) {
		if b != nil && b.Service != nil {
			backends.Insert(*b.Service)
		}
	}
	add(i.Spec.DefaultBackend)
	for _, rule := range i.Spec.Rules {
		for at := 0; rule.HTTP != nil && at < len(rule.HTTP.Paths); at++ {
			add(&rule.HTTP.Paths[at].Backend)
		}
	}
	return len(backends)
}

// countSecrets returns the number of distinct TLS Secrets that an Ingress refers to.
func countSecrets(i *networkingv1.Ingress) int {
	secrets := sets.New[string]()
	for _, tls := range i.Spec.TLS {
		secrets.Insert(tls.SecretName)
	}
	return len(secrets.Delete(""))
}

// withinLimits returns the decision's result with its Usage, and without the servers that exceed
// their namespace's limit or maxServers. It does not modify d.result, which caches all servers.
//
// Omitting servers is safer than holding back an EndpointSlice, whose earlier revision lists pods that
// are about to be replaced. It also needs no state, so a new leader serves the same backends.
func (d *decision) withinLimits(maxServers int) *Result {
	r := *d.result
	r.Usage = Usage{Certificates: len(r.Certificates), Namespaces: make(map[string]NamespaceUsage, len(d.routeCounts))}
	for namespace, routes := range d.routeCounts {
		r.Usage.Routes += routes
		r.Usage.Namespaces[namespace] = NamespaceUsage{Routes: routes, RouteLimit: d.options.limitsOf(namespace).Routes}
	}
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
	u.Servers = u.Servers + count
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
