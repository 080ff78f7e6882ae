package ingress

import (
	"fmt"
	"math"
	"net/url"
	"regexp"
	"slices"
	"strings"

	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/utils/ptr"

	"github.com/holdfast-project/holdfast/internal/routing"
)

// Forbidden is the backend of closed routes. It responds with 403, and is in Result.Backends only
// if a route needs it.
const Forbidden = routing.ClosedBackend

// maxRejectedBytes bounds the total size of the closed routes that are added for the quarantined Ingresses of one
// namespace. These Ingresses may have been quarantined for their size, and their closed routes must not make the
// output too large again. The limit is therefore below the space that a full fleet keeps in reserve.
const maxRejectedBytes = 32 << 10

// maxRejectedPaths bounds the work for the protected paths of one quarantined revision.
const maxRejectedPaths = 1000

const tooManyRejectedPaths = "the quarantined Ingresses of this namespace have too many paths to close them all"

// addForbidden adds the Forbidden backend unless it exists, and returns its name.
func (d *decision) addForbidden() string {
	if !d.backends[Forbidden] {
		d.backends[Forbidden] = true
		d.result.Backends = append(d.result.Backends, Backend{Name: Forbidden, Profile: closedProfile, Options: []string{
			`http-request return status 403 content-type text/plain string "this route is closed; see the events of its Ingress\n"`,
		}})
	}
	return Forbidden
}

// applyAnnotations parses the annotations of a served Ingress, and decides whether it is closed.
func (d *decision) applyAnnotations(c *ingressInfo) {
	c.parsed = parseAnnotations(c.Annotations, c.accepted)
	c.hasTLS = tlsMatcher(c.Ingress)
	if d.options.TLSForUnlistedHosts && len(c.Spec.TLS) > 0 {
		c.hasTLS = func(host string) bool { return host != AnyHost }
	}
	for _, f := range c.parsed.features {
		if c.parsed.closes() {
			break
		}
		if err := f.resolve(d, c); err != nil {
			c.parsed.invalid = append(c.parsed.invalid, err.Error())
		}
	}
	d.reportAll(c.parsed.problems(c.object(), c.object()))
	c.closed = c.parsed.closes()
	if rejected := d.rejectedIngresses[c.object()]; rejected != nil {
		if newest := parseAnnotations(rejected.Annotations, rejected); newest.changesAccess(new(parseAnnotations(c.Annotations, c.Ingress))) {
			c.closed = true
			d.report(c.object(), ReasonAccessRuleRejected, "requests get 403 because the newest revision is quarantined and adds or changes an access rule; see the InputQuarantined event")
		}
	}
}

// backendsOf returns the backend of each path, and the default backend once for each rule.
func backendsOf(i *networkingv1.Ingress) (out []*networkingv1.IngressBackend) {
	if i.Spec.DefaultBackend != nil {
		out = slices.Repeat([]*networkingv1.IngressBackend{i.Spec.DefaultBackend}, max(1, len(i.Spec.Rules)))
	}
	for _, rule := range i.Spec.Rules {
		for at := 0; rule.HTTP != nil && at < len(rule.HTTP.Paths); at++ {
			out = append(out, &rule.HTTP.Paths[at].Backend)
		}
	}
	return out
}

// closeBypasses adds closed routes for requests that an Ingress restricts access to, but that its own routes do not
// match. Otherwise a shorter prefix or a default backend would serve those requests without the restriction.
func (d *decision) closeBypasses(c *ingressInfo) {
	if !c.omitted {
		d.closeRevision(c.Ingress, &c.parsed, c.closed || c.parsed.protects(), false)
	}
	rejected := d.rejectedIngresses[c.object()]
	if c.omitted {
		rejected = c.Ingress
	}
	if rejected != nil {
		newest := parseAnnotations(rejected.Annotations, rejected)
		d.closeRevision(rejected, &newest, newest.protects(), true)
	}
}

// closeRevision implements closeBypasses for one revision. If protected is false, it handles only the paths whose
// Service has annotations that close its routes.
func (d *decision) closeRevision(i *networkingv1.Ingress, a *annotations, protected, rejected bool) {
	subject := Object{"Ingress", i.Namespace, i.Name}
	if protected {
		for _, b := range backendsOf(i) {
			if b.Service != nil {
				service := Object{"Service", i.Namespace, b.Service.Name}
				d.protectedServices[service] = true
				d.enforcedServices[service] = d.enforcedServices[service] || !rejected && a.protects()
			}
		}
	}
	closePath := func(host, path string, exact bool) {
		if rejected {
			d.rejectedBytes[i.Namespace] += len(host) + len(path) + len(Forbidden) + len(i.Namespace) + len(i.Name)
			if d.rejectedBytes[i.Namespace] > maxRejectedBytes {
				d.report(subject, ReasonAccessRuleRejected, tooManyRejectedPaths)
				return
			}
		}
		key, routes := d.routeKey(host+path, exact)
		if _, taken := d.routes[key]; !taken && !d.isReserved(i.Namespace, host, path) {
			d.routes[key] = Route{Match: host + path, Backend: d.addForbidden(), Ingress: subject}
			*routes = append(*routes, d.routes[key])
		}
	}
	paths := 0
	hostWide := a.invalidForHost || slices.ContainsFunc(a.unsupported, appliesToHost)
	for _, rule := range i.Spec.Rules {
		if protected && i.Spec.DefaultBackend != nil {
			if host, ok := d.usableHost(i.Namespace, rule.Host); ok {
				d.addProtectedPrefix(host+"/", subject)
			}
		}
		if hostWide {
			if host, ok := d.usableHost(i.Namespace, rule.Host); ok {
				d.addShadow(host, shadow{subject, "/", math.MaxInt})
				// Close the whole host only if the namespace owns it, because only the owner can have a default
				// backend there.
				if host != AnyHost && d.owners.ownerOf(host) == i.Namespace {
					closePath(host, "/", false)
				}
			}
		}
		for at := 0; rule.HTTP != nil && at < len(rule.HTTP.Paths); at++ {
			p := &rule.HTTP.Paths[at]
			if !protected && (p.Backend.Service == nil || !d.serviceCloses(subject, Object{"Service", i.Namespace, p.Backend.Service.Name})) {
				continue
			}
			paths++
			if rejected && paths > maxRejectedPaths {
				d.report(subject, ReasonAccessRuleRejected, tooManyRejectedPaths)
				return
			}
			if host, ok := d.usableHost(i.Namespace, rule.Host); ok {
				d.protectPath(subject, a, host, p, closePath)
			}
		}
	}
}

// protectPath implements closeRevision for one path.
func (d *decision) protectPath(subject Object, a *annotations, host string, p *networkingv1.HTTPIngressPath, closePath func(host, path string, exact bool)) {
	e, expressionErr := a.expressionOf(p)
	if e != nil {
		if _, served := d.routes[expressionMatch(host, e.pattern)]; served {
			if e.maxPathBytes > 0 && p.Backend.Service != nil {
				key := protectedTarget{host: host, service: Object{"Service", subject.Namespace, p.Backend.Service.Name}}
				d.protectedPatterns[key] = append(d.protectedPatterns[key], subject)
			}
			d.addProtectedPrefix(host+escape(cleanPrefix(e.prefix+"/")), subject)
			for _, prefix := range rewriteFeature.of(&a.settings).targetPrefixes(e) {
				d.addProtectedTarget(host, prefix, p, subject)
			}
			return
		}
	}
	path, exact, err := canonicalPath(p)
	if e != nil || expressionErr != nil || err != nil {
		// The expression is not served, so close everything that it could match.
		path = literalPrefix(p.Path)
		exact = false
		d.addShadow(host, shadow{subject, path, len(p.Path)})
		d.report(subject, ReasonPathUnsupported, "host %s: requests that could match the protected path %s get 403", host, quoteTruncated(p.Path))
	} else if !exact && path != "/" && ptr.Deref(p.PathType, "") != networkingv1.PathTypePrefix && !strings.HasSuffix(strings.TrimSuffix(p.Path, "*"), "/") {
		// Other controllers match an ImplementationSpecific /admin against /admin.php too.
		closePath(host, strings.TrimSuffix(path, "/"), false)
	}
	closePath(host, path, exact)
	key, _ := d.routeKey(host+path, exact)
	if _, routed := d.routes[key]; routed {
		d.addProtectedTarget(host, ordinaryRow(Route{}, path, exact).prefix, p, subject)
	}
	if !exact {
		d.addProtectedPrefix(host+path, subject)
	}
	for _, prefix := range respelledPrefixes(path) {
		routes := len(d.routes)
		closePath(host, prefix, false)
		if len(d.routes) > routes {
			d.respellings[host+prefix] = true
		}
	}
}

// addProtectedPrefix records a prefix, unless an older Ingress protects it too.
func (d *decision) addProtectedPrefix(match string, ingress Object) {
	match = strings.ToLower(match)
	if _, ok := d.protectedPrefixes[match]; !ok {
		d.protectedPrefixes[match] = ingress
	}
}

// maxRespellings bounds the routes that respelledPrefixes adds for one path.
const maxRespellings = 4

// reservedCharacter matches the characters that routing distinguishes from their escapes, although
// most applications do not.
var reservedCharacter = regexp.MustCompile(`[!$&'()*+,:=@\[\]^|]|%(2[146789ABC]|3[AD]|40|5[BDE]|7C)`)

// respelledPrefixes returns prefixes that match every other spelling of the reserved characters
// in a canonical path, such as /%40 for /@me.
func respelledPrefixes(path string) (out []string) {
	for _, at := range reservedCharacter.FindAllStringIndex(path, maxRespellings) {
		before := path[:at[0]]
		spelling := path[at[0]:at[1]]
		other, _ := url.PathUnescape(spelling) // the pattern matches only valid escapes
		switch {
		case len(out) == maxRespellings-1:
			other = ""
		case other == spelling:
			other = fmt.Sprintf("%%%02X", spelling[0])
		}
		out = append(out, before+other)
	}
	return out
}

// shadow selects routes to close because the Ingress named in it restricts access to them with a regular expression that
// is not served, or with a host-wide annotation. It matches the routes of other Ingresses in the same namespace whose path starts with prefix
// and has at most length bytes. Longer paths stay open, because ingress-nginx tries them first.
type shadow struct {
	ingress Object
	prefix  string
	length  int
}

// namespaceHost identifies the routes of one namespace on one host.
type namespaceHost struct{ namespace, host string }

// maxShadows bounds the shadows that are tested against a route. At the limit, the last shadow is widened to cover the
// whole host.
const maxShadows = 64

func (d *decision) addShadow(host string, s shadow) {
	key := namespaceHost{s.ingress.Namespace, host}
	switch count := len(d.shadows[key]); {
	case count == maxShadows:
		return
	case count == maxShadows-1:
		s.prefix = "/"
		s.length = math.MaxInt
	}
	d.shadows[key] = append(d.shadows[key], s)
}

// closeShadowed returns the routes, with those that a shadow matches closed. It does not modify the list, which
// earlier results share. ACME challenges stay open, so that certificates are renewed.
func (d *decision) closeShadowed(routes []Route) []Route {
	if len(d.shadows) == 0 {
		return routes
	}
	routes = slices.Clone(routes)
	for i, route := range routes {
		slash := strings.Index(route.Match, "/")
		routes[i] = d.closeIfShadowed(route, route.Match[:slash], route.Match[slash:], len(route.Match)-slash)
	}
	return routes
}

func (d *decision) closeIfShadowed(route Route, host, path string, length int) Route {
	if route.Backend == Forbidden || strings.HasPrefix(path, acmePath+"/") {
		return route
	}
	for _, s := range d.shadows[namespaceHost{route.Ingress.Namespace, host}] {
		if s.ingress != route.Ingress && length <= s.length && strings.HasPrefix(lowerASCII(path), lowerASCII(s.prefix)) {
			d.report(route.Ingress, ReasonPathTaken, "host %s, path %s: requests get 403, because %s protects them with a regular expression or an annotation for the whole host",
				host, quoteTruncated(path), s.ingress)
			return Route{Match: route.Match, Backend: d.addForbidden(), Ingress: route.Ingress}
		}
	}
	return route
}

// guardProtectedServices marks all routes to the Services that have a protected route. The Ingress library rejects
// their requests if servers could read the path differently than the router does.
func (d *decision) guardProtectedServices() {
	if len(d.protectedServices) == 0 {
		return
	}
	guard := func(route *Route, path string) {
		route.guarded = d.protectedServices[route.service]
		route.needsGuard = d.enforcedServices[route.service]
		if route.guarded {
			route.literalSegments = d.exceptionDepth(route.Ingress, path)
			host, _, _ := strings.Cut(path, "/")
			route.literalSeparators = d.needsLiteralSeparators(host, route)
		}
	}
	r := d.result
	r.Exact = slices.Clone(r.Exact)
	r.Prefixes = slices.Clone(r.Prefixes)
	for i := range r.Exact {
		guard(&r.Exact[i], r.Exact[i].Match)
	}
	for i := range r.Prefixes {
		guard(&r.Prefixes[i], strings.TrimSuffix(r.Prefixes[i].Match, "/"))
	}
	for _, host := range d.hosts {
		guard(&host.route, host.Name)
	}
}

// needsLiteralSeparators reports whether another Ingress protects an expression such as /users/[^/]+/edit for the
// route's Service. Many servers match /users/;a/edit and /users/a%2Fb/edit against it, but the router does not.
func (d *decision) needsLiteralSeparators(host string, route *Route) bool {
	return slices.ContainsFunc(d.protectedPatterns[protectedTarget{host: host, service: route.service}], func(o Object) bool { return o != route.Ingress })
}

// exceptionDepth returns the number of segments of a route that is an exception to another Ingress's protected prefix,
// such as an open /healthz below a protected /, and otherwise 0. These segments must be spelled literally. Otherwise an
// application that does not recognize /healthz;x would pass it to its protected handler for /.
func (d *decision) exceptionDepth(ingress Object, match string) int {
	match = strings.ToLower(match)
	for at := range len(match) {
		if match[at] != '/' {
			continue
		}
		if owner, ok := d.protectedPrefixes[match[:at+1]]; ok && owner != ingress {
			return strings.Count(match, "/")
		}
	}
	return 0
}

// usableHost returns the canonical host of a rule, if the host is served and the namespace may
// have paths on it.
func (d *decision) usableHost(namespace, given string) (host string, ok bool) {
	if given == "" {
		return AnyHost, d.options.allowsHostless(namespace)
	}
	host, err := canonicalHost(given)
	return host, err == nil && d.hosts[host] != nil && (d.owners.ownerOf(host) == namespace || d.options.isShared(host))
}

// literalPrefix returns a canonical prefix of all paths that a regular expression can match. It
// does not end with a slash if the expression can continue its last segment.
func literalPrefix(expression string) string {
	expression = strings.TrimPrefix(expression, "^")
	depth := 0
	for i := 0; i < len(expression); i++ {
		switch expression[i] {
		case '\\':
			i++
		case '(':
			depth++
		case ')':
			depth--
		case '|':
			if depth <= 0 {
				return "/"
			}
		}
	}
	end := strings.IndexAny(expression, `()[]{}|^$*+?\#`)
	if end < 0 {
		end = len(expression)
	}
	literal := expression[:end]
	rest := expression[end:]
	switch {
	case strings.HasPrefix(rest, "(/|$)"), strings.HasPrefix(rest, "($|/)"), rest == "$":
		literal += "/"
	case rest != "" && literal != "" && (strings.Contains("*?{", rest[:1]) || strings.HasSuffix(literal, ".")):
		literal = literal[:len(literal)-1] // the last character is optional or a wildcard
	}
	if literal = escape(literal); !strings.HasPrefix(literal, "/") || len(literal) > maxPathBytes {
		return "/"
	}
	return normalizePath(literal)
}
