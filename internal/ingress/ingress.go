package ingress

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/utils/ptr"
)

// Input holds the objects from which routes are computed. Decide does not modify it.
type Input struct {
	Classes   []*networkingv1.IngressClass
	Ingresses []*networkingv1.Ingress
	// Omitted are Ingresses that must not be served. They still own their hosts, and the paths that they restrict
	// access to are closed.
	Omitted []*networkingv1.Ingress
	// RejectedIngresses and RejectedServices are the newest revisions of quarantined objects. The last accepted
	// revisions of these objects are in Ingresses and Services. A rejected revision can close and remove routes, but
	// never serves one.
	RejectedIngresses []*networkingv1.Ingress
	RejectedServices  []*corev1.Service
	// Namespaces may omit all namespaces except those that are being deleted.
	Namespaces []*corev1.Namespace
	Services   []*corev1.Service
	Secrets    []*Secret
	// RejectedSecrets are the newest revisions of the Secrets that are quarantined. Unless Secrets has an
	// earlier revision with the same UID, such a Secret exists but is unusable.
	RejectedSecrets []*Secret
	// Served are the certificates that hosts keep if the content of their Secret is unusable.
	Served ServedCertificates
	// Now is used to find certificates outside their validity period. It does not affect routes.
	Now time.Time
}

// decision is the working state from which a Result is built.
type decision struct {
	in      *Input
	options *Options
	owners  *hostOwners
	result  *Result
	// certificatesValidUntil is when the next certificate that was considered expires or becomes valid, or zero.
	certificatesValidUntil time.Time
	// ingresses are all Ingresses of the served class seen so far, oldest first.
	ingresses  []*ingressInfo
	references *secretReferences
	clients    clientPolicies

	hosts map[string]*Host
	// byWildcard maps a wildcard to the exact hosts that match it and have an owner: the pinned ones, and then the oldest first.
	byWildcard map[string][]string
	routes     map[string]Route
	backends   map[string]bool
	services   map[Object]*corev1.Service
	problems   map[Problem]bool
	// rowKeys has the settings and the network lists that are in the result.
	rowKeys map[string]bool

	serviceAnnotations map[*corev1.Service]annotations
	rejectedIngresses  map[Object]*networkingv1.Ingress
	rejectedServices   map[Object]*corev1.Service
	// rejectedBytes and networks count toward maxRejectedBytes and maxNamespaceNetworks, by namespace.
	rejectedBytes, networks map[string]int
	shadows                 map[namespaceHost][]shadow
	// protectedServices are the Services that a protected Ingress routes to.
	protectedServices map[Object]bool
	// protectedTargets has the Ingress that protects each target.
	protectedTargets map[protectedTarget]Object
	// protectedPatterns has the Ingresses that protect an expression with variable text before its end. The keys have no prefix.
	protectedPatterns map[protectedTarget][]Object
	// enforcedServices are the protectedServices that do not depend on a quarantined revision.
	enforcedServices map[Object]bool
	// respellings has Route.Match for the results of respelledPrefixes.
	respellings map[string]bool
	// expressions has the regular expressions by host. expressionSteps counts toward maxHostSteps.
	expressions     map[string][]scanRow
	expressionSteps map[namespaceHost]int
	// protectedPrefixes maps each protected host and prefix to the Ingress that protects it.
	protectedPrefixes map[string]Object
	// passwordFiles is keyed by file name, and declaredPaths by namespace and host.
	passwordFiles map[string]passwordFile
	declaredPaths map[string]map[string]declaredPaths
	// terminating has the names of the namespaces that are being deleted.
	terminating map[string]bool
	// hasWWWRedirects is true if an Ingress has from-to-www-redirect. A new Ingress can take the host of such a redirect.
	hasWWWRedirects bool
	// problemCounts count toward maxProblems. The keys have only an object and a reason.
	problemCounts map[Problem]int
	// heldHostBytes counts toward maxNamespaceHeldHostBytes, and allHeldHostBytes toward maxHeldHostBytes.
	heldHostBytes    map[string]int
	allHeldHostBytes int
}

// ingressInfo is an Ingress of the served class. hosts has the canonical host of each rule, or ""
// if the rule's host is absent or invalid.
type ingressInfo struct {
	*networkingv1.Ingress
	hosts   []string
	omitted bool
	// ignored is true for a canary Ingress, and if the namespace is being deleted. The Ingress then has no effect.
	ignored bool
	parsed  annotations
	// closed is true if all requests for the Ingress get 403.
	closed bool
	// clientAuthErr explains why the auth-tls annotations cannot be enforced.
	clientAuthErr error
	// hasTLS reports whether spec.tls covers a host.
	hasTLS func(host string) bool
	// hasHost is true if the Ingress is served for at least one host.
	hasHost bool
	// aliases maps hosts to the names that from-to-www-redirect leads to them.
	aliases map[string]string
	// accepted is the revision in the input. Ingress lacks the parts of it that a quarantined revision removes.
	accepted *networkingv1.Ingress
	// newestModes has the paths of the quarantined revision, if there is one. It can narrow a string prefix.
	newestModes map[pathKey]stringPrefixMode
	// tlsNames has the canonical names of each entry of spec.tls.
	tlsNames   [][]string
	cost       cost
	challenges []Challenge
}

func (c *ingressInfo) object() Object { return Object{"Ingress", c.Namespace, c.Name} }

// newDecision returns a decision with the operator's options applied and no Ingresses yet.
func newDecision(in *Input, options *Options) *decision {
	size := len(in.Ingresses)
	d := &decision{
		rowKeys: map[string]bool{}, protectedTargets: map[protectedTarget]Object{}, enforcedServices: map[Object]bool{},
		protectedPatterns: map[protectedTarget][]Object{},
		respellings:       map[string]bool{}, expressions: map[string][]scanRow{}, expressionSteps: map[namespaceHost]int{},
		in: in, options: options, problems: map[Problem]bool{}, byWildcard: map[string][]string{}, services: make(map[Object]*corev1.Service, len(in.Services)),
		result: &Result{Prefixes: make([]Route, 0, size), Backends: make([]Backend, 0, size)},
		hosts:  make(map[string]*Host, size), routes: make(map[string]Route, size), backends: make(map[string]bool, size),
		owners:             &hostOwners{pinned: options.HostOwners, oldest: make(map[string]*ingressInfo, size), below: map[namespaceHost][]string{}},
		serviceAnnotations: map[*corev1.Service]annotations{}, rejectedBytes: map[string]int{}, networks: map[string]int{}, terminating: map[string]bool{},
		shadows: map[namespaceHost][]shadow{}, protectedServices: map[Object]bool{}, problemCounts: map[Problem]int{}, heldHostBytes: map[string]int{},
		rejectedIngresses: map[Object]*networkingv1.Ingress{}, rejectedServices: map[Object]*corev1.Service{}, protectedPrefixes: map[string]Object{},
	}
	d.references = newSecretReferences()
	d.passwordFiles = map[string]passwordFile{}
	d.declaredPaths = map[string]map[string]declaredPaths{}
	for _, i := range in.RejectedIngresses {
		d.rejectedIngresses[Object{"Ingress", i.Namespace, i.Name}] = i
	}
	for _, s := range in.RejectedServices {
		d.rejectedServices[Object{"Service", s.Namespace, s.Name}] = s
	}
	for _, n := range in.Namespaces {
		d.terminating[n.Name] = n.DeletionTimestamp != nil
	}
	for _, s := range in.Services {
		d.services[Object{"Service", s.Namespace, s.Name}] = s
	}
	d.addHost(AnyHost)
	for _, host := range slices.Sorted(maps.Keys(options.HostOwners)) {
		d.addHost(host)
	}
	if to := options.DefaultBackend; to.Service != "" {
		service := Object{"Service", to.Namespace, to.Service}
		config := &routeConfig{d: d, host: AnyHost, path: "/", id: to.Namespace + "/_default"}
		d.hosts[AnyHost].setRoute(d.addTarget(AnyHost, &target{d.resolveBackend(service, to.backend(), config), config}))
	}
	d.addNetworks(networkList{value: "proxy", networks: options.trustedProxies})
	d.result.ExternalNetworks = options.ExternalNames.networks
	d.result.Addresses = d.addresses()
	return d
}

// selectIngresses returns the Ingresses of the served class, oldest first.
func (d *decision) selectIngresses(accepted, omitted []*networkingv1.Ingress) (out []*ingressInfo) {
	for at, i := range slices.Concat(accepted, omitted) {
		if d.matchesClass(i) {
			c := &ingressInfo{Ingress: i, accepted: i, omitted: at >= len(accepted), ignored: d.terminating[i.Namespace]}
			d.ignoreCanary(c)
			d.applyRemovals(c)
			out = append(out, c)
		}
	}
	slices.SortFunc(out, byAge)
	return out
}

func byAge(a, b *ingressInfo) int {
	return cmp.Or(a.CreationTimestamp.Compare(b.CreationTimestamp.Time), cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Name, b.Name))
}

func (c *ingressInfo) isServed() bool { return !c.omitted && !c.ignored }

// isAdmitted is like isServed, but includes canaries, which get events and count toward limits.
func (d *decision) isAdmitted(c *ingressInfo) bool { return !c.omitted && !d.terminating[c.Namespace] }

// served returns the Ingresses that are neither omitted nor ignored.
func (d *decision) served() []*ingressInfo {
	return slices.DeleteFunc(slices.Clone(d.ingresses), func(c *ingressInfo) bool { return !c.isServed() })
}

// classAnnotation is the deprecated way to set the class of an Ingress.
const classAnnotation = "kubernetes.io/ingress.class"

// SameClass reports whether two revisions of an Ingress request their class in the same way.
func SameClass(a, b *networkingv1.Ingress) bool {
	return a.Annotations[classAnnotation] == b.Annotations[classAnnotation] && ptr.Equal(a.Spec.IngressClassName, b.Spec.IngressClassName)
}

func (d *decision) matchesClass(i *networkingv1.Ingress) bool {
	return HasClass(i, d.options.Class, d.in.Classes)
}

// HasClass reports whether an Ingress has the served class. The deprecated annotation takes
// precedence over spec.ingressClassName, as the Ingress API recommends. An Ingress without a class
// matches if the served class is the cluster's default.
func HasClass(i *networkingv1.Ingress, served string, classes []*networkingv1.IngressClass) bool {
	if class, ok := i.Annotations[classAnnotation]; ok {
		return class == served
	}
	if i.Spec.IngressClassName != nil {
		return *i.Spec.IngressClassName == served
	}
	return slices.ContainsFunc(classes, func(c *networkingv1.IngressClass) bool {
		return c.Name == served && c.Annotations[networkingv1.AnnotationIsDefaultIngressClass] == "true"
	})
}

// addRoutes adds the paths and the default backend of one Ingress.
func (d *decision) addRoutes(c *ingressInfo) {
	d.applyAnnotations(c)
	d.parseTLSNames(c)
	// Removed parts still count, because undoing a quarantined edit brings them back without an admission.
	c.cost = costOf(c.accepted)
	_, c.challenges = SplitChallenges(c.accepted)
	for i := range c.Spec.Rules {
		rule := &c.Spec.Rules[i]
		host := c.hosts[i]
		if host == "" && rule.Host == "" && d.mayServeAnyHost(c) {
			host = AnyHost
		}
		if host == "" || !d.mayServe(c, host) {
			continue
		}
		c.hasHost = true
		if rule.HTTP != nil {
			for at := range rule.HTTP.Paths {
				d.addPath(c, host, &rule.HTTP.Paths[at])
			}
		} else if c.Spec.DefaultBackend == nil {
			d.report(c.object(), ReasonPathUnsupported, "host %s: the rule has no paths and the Ingress has no defaultBackend", host)
		}
		d.addAppRoot(c, host)
		d.setDefaultBackend(c, host)
	}
	if len(c.Spec.Rules) == 0 && c.Spec.DefaultBackend != nil && d.mayServeAnyHost(c) {
		c.hasHost = true
		d.setDefaultBackend(c, AnyHost)
	}
}

func (d *decision) mayServeAnyHost(c *ingressInfo) bool {
	if d.options.allowsHostless(c.Namespace) {
		return true
	}
	d.report(c.object(), ReasonHostMissing, "rules without a host are not allowed in namespace %s; set a host, or add the namespace to hostlessNamespaces", c.Namespace)
	return false
}

func (d *decision) mayServe(c *ingressInfo, host string) bool {
	owner := d.owners.ownerOf(host)
	if host == AnyHost || owner == c.Namespace || d.options.isShared(host) {
		return true
	}
	d.reportHostTaken(c, host, owner)
	return false
}

func (d *decision) reportHostTaken(c *ingressInfo, host, owner string) {
	message := fmt.Sprintf("host %s belongs to namespace %s, so this Ingress is ignored for that host", host, owner)
	// maxProblems does not apply, because the end of this problem is reported as the gain of the host.
	d.problems[Problem{Object: c.object(), Reason: ReasonHostTaken, Message: message, Host: host}] = true
}

func (d *decision) addPath(c *ingressInfo, host string, p *networkingv1.HTTPIngressPath) {
	e, expressionErr := c.parsed.expressionOf(p)
	if e != nil {
		d.addExpression(c, host, p, e)
		return
	}
	path, exact, err := canonicalPath(p)
	if err := cmp.Or(expressionErr, err); err != nil {
		d.report(c.object(), ReasonPathUnsupported, "host %s, path %s: %v", host, quoteTruncated(p.Path), err)
		return
	}
	d.addOrdinaryPath(c, host, p, path, exact)
}

// addOrdinaryPath adds a path that is not a regular expression. path and exact are results of canonicalPath.
func (d *decision) addOrdinaryPath(c *ingressInfo, host string, p *networkingv1.HTTPIngressPath, path string, exact bool) {
	if d.isReserved(c.Namespace, host, path) {
		d.report(c.object(), ReasonHostTaken, "host %s, path %s: ACME challenge paths are reserved for namespace %s, which owns the shared host", host, quoteTruncated(p.Path), d.owners.ownerOf(host))
		return
	}
	key, routes := d.routeKey(host+path, exact)
	to := d.resolveTarget(&routeConfig{ingress: c, host: host, path: path, key: key}, &p.Backend)
	if first, ok := d.routes[key]; ok {
		if to.conflictsWith(&first) {
			d.report(c.object(), ReasonPathTaken, "host %s, path %s: already used by %s", host, quoteTruncated(p.Path), first.Ingress)
		}
		return
	}
	if route := d.addTarget(host+path, to); route.Backend != "" {
		route.stringPrefixMode = stringPrefixModeOf(p, path)
		if c.newestModes != nil {
			route.stringPrefixMode = min(route.stringPrefixMode, c.newestModes[pathKey{host, path, exact}])
		}
		d.routes[key] = route
		*routes = append(*routes, route)
	}
}

const acmePath = "/.well-known/acme-challenge"

// isReserved reports whether only the owner of a shared host may use a path. Whoever controls the
// ACME path can obtain a public certificate for the host.
func (d *decision) isReserved(namespace, host, path string) bool {
	return host != AnyHost && d.owners.ownerOf(host) != namespace && strings.HasPrefix(path, acmePath)
}

// routeKey returns the key of a route in d.routes, and the list of the result that it belongs to.
func (d *decision) routeKey(match string, exact bool) (string, *[]Route) {
	if exact {
		return "exact " + match, &d.result.Exact
	}
	return "prefix " + match, &d.result.Prefixes
}

// resolveTarget applies the features of an Ingress to one of its routes, and resolves the backend.
func (d *decision) resolveTarget(r *routeConfig, b *networkingv1.IngressBackend) *target {
	c := r.ingress
	r.d = d
	r.backend = b
	r.id = settingsID(c.object())
	if c.parsed.hasAccessRules() {
		// Changed protections get new rows, so that a request never meets a mixture of two revisions.
		r.id += "/" + c.parsed.accessDigest[:accessDigestBytes]
	}
	if !c.closed {
		for _, f := range c.parsed.features {
			f.apply(r)
		}
	}
	d.applyClientPolicy(r)
	backend := d.resolveBackend(c.object(), b, r)
	if r.err != nil {
		d.report(c.object(), ReasonAnnotationInvalid, "requests get 403 because %v", r.err)
	}
	if c.closed || r.err != nil || backend.Name == "" && c.parsed.protects() {
		backend = Backend{Name: Forbidden}
	}
	return &target{backend, r}
}

// setDefaultBackend makes the Ingress's default backend serve the requests for host that match no
// path, if its namespace owns the host and no older Ingress has set one.
func (d *decision) setDefaultBackend(c *ingressInfo, host string) {
	if c.Spec.DefaultBackend == nil {
		return
	}
	at := d.hosts[host]
	isOwn := host == AnyHost || d.owners.ownerOf(host) == c.Namespace
	to := d.resolveTarget(&routeConfig{ingress: c, host: host, path: "/", key: host}, c.Spec.DefaultBackend)
	if isOwn && at.Backend == "" {
		at.setRoute(d.addTarget(host, to))
	} else if !isOwn || to.conflictsWith(&at.route) {
		d.report(c.object(), ReasonPathTaken, "host %s: defaultBackend is ignored because the host already has one or belongs to another namespace", host)
	}
}

func (d *decision) reportAll(problems []Problem) {
	for _, p := range problems {
		d.addProblem(p)
	}
}

func (d *decision) report(subject Object, reason Reason, format string, args ...any) {
	if d.problemCounts[Problem{Object: subject, Reason: reason}] < maxProblems {
		d.addProblem(Problem{Object: subject, Reason: reason, Message: fmt.Sprintf(format, args...)})
	}
}

// maxProblems bounds the problems of one object that have the same reason. Each becomes an event.
const maxProblems = 16

func (d *decision) addProblem(p Problem) {
	if kind := (Problem{Object: p.Object, Reason: p.Reason}); !d.problems[p] && d.problemCounts[kind] < maxProblems {
		d.problems[p] = true
		d.problemCounts[kind]++
	}
}

func (d *decision) sortResult() {
	r := d.result
	r.SecretFiles = maps.Clone(d.references.files)
	r.Hosts = make([]Host, 0, len(d.hosts))
	for _, host := range slices.Sorted(maps.Keys(d.hosts)) {
		r.Hosts = append(r.Hosts, *d.hosts[host])
	}
	slices.SortFunc(r.Backends, func(a, b Backend) int { return cmp.Compare(a.Name, b.Name) })
	r.Problems = slices.SortedFunc(maps.Keys(d.problems), compareProblems)
}

// addresses returns the addresses for the Ingresses' status: publishAddresses if set, otherwise
// those of publishService. Cluster IPs are never published: clients cannot reach them, but tools
// such as external-dns would put them into DNS.
func (d *decision) addresses() (out []networkingv1.IngressLoadBalancerIngress) {
	found := d.options.PublishAddresses
	if name := d.options.PublishService; name.Name != "" && len(found) == 0 {
		service := d.services[name]
		if service == nil {
			d.report(name, ReasonServiceNotFound, "publishService: %s does not exist, so Ingresses get no address", name)
			return nil
		}
		for _, at := range service.Status.LoadBalancer.Ingress {
			out = append(out, networkingv1.IngressLoadBalancerIngress{IP: at.IP, Hostname: at.Hostname})
		}
		found = service.Spec.ExternalIPs
	}
	for _, given := range found {
		out = append(out, addressOf(given))
	}
	return out
}

func addressOf(given string) networkingv1.IngressLoadBalancerIngress {
	if _, err := netip.ParseAddr(given); err != nil {
		return networkingv1.IngressLoadBalancerIngress{Hostname: given}
	}
	return networkingv1.IngressLoadBalancerIngress{IP: given}
}
