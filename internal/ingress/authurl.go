package ingress

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"

	"github.com/holdfast-project/holdfast/internal/auth/policy"
)

// This file decides which server an auth-url leads to. A name that a tenant chose is never looked up in DNS.

const maxAuthURLBytes = 2048

// authURL is the value of auth-url, or an entry of Options.AuthURLs.
type authURL struct {
	scheme string
	// authority is the host and port as they were written.
	authority string
	// host is in lower case. It is empty for a variable that stands for the host of the request.
	host        string
	port        int
	path, query string
}

var (
	authURLPattern = regexp.MustCompile(`^(https?|\$scheme)://((?:([A-Za-z0-9](?:[A-Za-z0-9.-]*[A-Za-z0-9])?)\.?|(\[[0-9A-Fa-f:]+\])|` +
		`\$(?:host|\{host\}|http_host|best_http_host|server_name))(?::(\d{1,5}))?)((?:/|\$request_uri)[!$->@-~]*)?(?:\?([!$-~]*))?$`)
	clusterName = regexp.MustCompile(`^([^.]+)\.([^.]+)\.svc(?:\.cluster\.local)?$`)
)

func parseAuthURL(value string) (*authURL, error) {
	if len(value) > maxAuthURLBytes {
		return nil, fmt.Errorf("it exceeds %d bytes", maxAuthURLBytes)
	}
	parts := authURLPattern.FindStringSubmatch(value)
	if parts == nil {
		return nil, errors.New("expected an HTTP or HTTPS URL without credentials, whose host is a name, an address or $host")
	}
	u := &authURL{scheme: parts[1], authority: parts[2], host: strings.ToLower(parts[3] + parts[4]), port: 80, path: cmp.Or(parts[6], "/"), query: parts[7]}
	if u.scheme == "https" {
		u.port = 443
	}
	if parts[5] != "" {
		u.port, _ = strconv.Atoi(parts[5])
	}
	switch {
	case u.port < 1 || u.port > 65535:
		return nil, errors.New("the port is out of range")
	case u.scheme == "$scheme" && u.host != "":
		return nil, errors.New("$scheme is supported only with $host; use http or https")
	case policy.HasParentSegment(u.path):
		return nil, errors.New("the path has a .. segment or an invalid escape")
	case !policy.Template(u.path + "?" + u.query).Valid():
		return nil, errAuthVariable
	}
	return u, nil
}

func (o *Options) parseAuthURLs() error {
	o.authURLs = nil
	for i, given := range o.AuthURLs {
		u, err := parseAuthURL(given)
		if err != nil || strings.ContainsAny(given, "$?") {
			return fmt.Errorf("authURLs: entry %d: expected an HTTP or HTTPS URL without credentials, variables or a query", i+1)
		}
		o.authURLs = append(o.authURLs, u)
	}
	return nil
}

func (o *Options) allowsAuthURL(u *authURL) bool {
	// The value of $request_uri starts with a slash.
	path := strings.ReplaceAll(u.path, "$request_uri", "/$request_uri")
	return slices.ContainsFunc(o.authURLs, func(allowed *authURL) bool {
		return u.scheme == allowed.scheme && u.host == allowed.host && u.port == allowed.port &&
			(path == allowed.path || strings.HasSuffix(allowed.path, "/") && strings.HasPrefix(path, allowed.path))
	})
}

// address returns the host and port to connect to. A final dot turns off the DNS search path, in which the
// Service example of a namespace com would answer for example.com.
func (u *authURL) address() string {
	host := u.host
	if _, err := netip.ParseAddr(host); err != nil && strings.Contains(host, ".") {
		host += "."
	}
	return host + ":" + strconv.Itoa(u.port)
}

var errAuthURLForbidden = errors.New("it is neither a Service nor a route of this namespace; ask the operator to add it to the template's ingress.authURLs")

// resolveTargets returns the value of policy.External.Targets.
func (e *externalAuth) resolveTargets(d *decision, c *ingressInfo) (map[string]policy.Target, error) {
	if e.url.host != "" {
		target, err := e.namedTarget(d, c)
		return map[string]policy.Target{policy.AllHosts: target}, err
	}
	targets := map[string]policy.Target{}
	var failures []error
	for _, host := range slices.Compact(slices.Sorted(slices.Values(c.hosts))) {
		if target, err := e.routeTarget(d, c, host); err != nil {
			failures = append(failures, fmt.Errorf("host %s: %w", cmp.Or(host, AnyHost), err))
		} else {
			targets[cmp.Or(host, AnyHost)] = target
		}
	}
	distinct := slices.Compact(slices.Collect(maps.Values(targets)))
	switch {
	case len(targets) == 0:
		return nil, cmp.Or(cmp.Or(failures...), errors.New("$host needs an Ingress with rules; name a Service instead"))
	case len(failures) > 0:
		d.report(c.object(), ReasonAnnotationInvalid, "requests for %d of the hosts get 403 because auth-url is unusable: %v", len(failures), failures[0])
	case len(distinct) == 1:
		return map[string]policy.Target{policy.AllHosts: distinct[0]}, nil
	}
	return targets, nil
}

// service returns the Service that the URL names, if an Ingress in the namespace may use it.
func (u *authURL) service(namespace string, options *Options) (_ Object, ok bool) {
	if options.allowsAuthURL(u) {
		if parts := clusterName.FindStringSubmatch(u.host); parts != nil {
			return Object{"Service", parts[2], parts[1]}, true
		}
		return Object{}, false
	}
	// The cluster's domain is unknown, so anything may follow "svc".
	name, domain, _ := strings.Cut(u.host, ".")
	return Object{"Service", namespace, name}, domain == "" || domain == namespace || strings.HasPrefix(domain+".", namespace+".svc.")
}

func (u *authURL) servicePort() networkingv1.ServiceBackendPort {
	return networkingv1.ServiceBackendPort{Number: int32(u.port)}
}

func (e *externalAuth) namedTarget(d *decision, c *ingressInfo) (policy.Target, error) {
	u := e.url
	if service, ok := u.service(c.Namespace, d.options); ok {
		subject := c.object()
		if service.Namespace != c.Namespace {
			subject = service
		}
		return e.serviceTarget(d, subject, &networkingv1.IngressServiceBackend{Name: service.Name, Port: u.servicePort()}, strings.ToUpper(u.scheme))
	}
	if d.options.allowsAuthURL(u) {
		return policy.Target{Address: u.address(), TLS: u.scheme == "https"}, nil
	}
	if _, isOwnHost := d.declaredPathsOf(c.Namespace)[u.host]; isOwnHost {
		return e.routeTarget(d, c, u.host)
	}
	return policy.Target{}, errAuthURLForbidden
}

// authURLOf returns the auth-url of an Ingress, or nil if it is absent or invalid.
func authURLOf(i *networkingv1.Ingress) *authURL {
	u, _ := parseAuthURL(strings.TrimSpace(i.Annotations[ingressNginx+"auth-url"]))
	return u
}

// missingAuthURL returns the entry that Options.AuthURLs would need for an Ingress, if any.
func (d *decision) missingAuthURL(c *ingressInfo) (entry string, isMissing bool) {
	u := authURLOf(c.Ingress)
	if u == nil || u.host == "" {
		return "", false
	}
	_, err := (&externalAuth{url: u}).namedTarget(d, c)
	path, _, hasVariable := strings.Cut(strings.ReplaceAll(u.path, "$request_uri", "/$"), "$")
	if hasVariable {
		path = path[:strings.LastIndex(path, "/")+1]
	}
	return u.scheme + "://" + u.authority + path, errors.Is(err, errAuthURLForbidden)
}

// serviceTarget returns the target for a Service in the namespace of subject.
func (e *externalAuth) serviceTarget(d *decision, subject Object, to *networkingv1.IngressServiceBackend, protocol string) (policy.Target, error) {
	if to == nil || !hasValidNames(to) {
		return policy.Target{}, errAuthURLForbidden
	}
	name := Object{"Service", subject.Namespace, to.Name}
	switch service := d.services[name]; {
	case service == nil:
		return policy.Target{}, fmt.Errorf("%s does not exist; create it", name)
	case service.Spec.Type == corev1.ServiceTypeExternalName:
		return policy.Target{}, fmt.Errorf("%s is of type ExternalName; name the server itself, and ask the operator to add it to the template's ingress.authURLs", name)
	case findPort(service, to.Port) == nil:
		return policy.Target{}, fmt.Errorf("%s has no such port; use one of %s", name, formatTCPPorts(service))
	}
	backend := d.resolveBackend(subject, &networkingv1.IngressBackend{Service: to}, &routeConfig{d: d, protocol: protocol})
	if !backend.Reference.NamesPort() {
		return policy.Target{}, fmt.Errorf("%s has unsupported annotations; remove them", name)
	}
	if !slices.ContainsFunc(e.backends, func(b Backend) bool { return b.Name == backend.Name }) {
		e.backends = append(e.backends, backend)
	}
	return policy.Target{Backend: backend.Name, TLS: slices.Contains(backend.ServerOptions, "ssl")}, nil
}

// routeTarget returns the Service to which an Ingress of the same namespace routes the URL. Many applications answer
// every path with 200, so a wrong guess would admit everyone.
func (e *externalAuth) routeTarget(d *decision, c *ingressInfo, host string) (policy.Target, error) {
	paths := d.declaredPathsOf(c.Namespace)[host]
	literal, _, _ := strings.Cut(e.url.path, "$")
	to, isRoot := paths.match(literal)
	// Only on a host of its own is the prefix "/" certain to be the authentication server.
	if to.ingress == nil || isRoot && (paths.hasPatterns || slices.Contains(c.hosts, host) || d.options.isShared(host) || d.owners.ownerOf(host) != c.Namespace) {
		return policy.Target{}, errors.New("no Ingress of this namespace has a literal path for it; add an Ingress for a path such as /oauth2, or name the Service")
	}
	annotations := to.ingress.Annotations
	rewrite := annotations[ingressNginx+"rewrite-target"]
	switch {
	case e.url.port != 80 && e.url.port != 443 && e.url.host != "":
		return policy.Target{}, errAuthURLForbidden // Another server may listen on that port.
	case !to.ingress.isServed():
		return policy.Target{}, fmt.Errorf("it leads to %s, which is not served; see its events", to.ingress.object())
	case annotations[ingressNginx+"permanent-redirect"] != "", annotations[ingressNginx+"temporal-redirect"] != "":
		return policy.Target{}, fmt.Errorf("it leads to %s, which redirects; name the authentication server itself", to.ingress.object())
	case annotations[ingressNginx+"auth-url"] != "", annotations[ingressNginx+"auth-type"] != "", rewrite != "" && rewrite != to.path.Path, to.closed:
		return policy.Target{}, fmt.Errorf("it leads to %s, which is closed, rewrites paths or requires authentication itself; name the Service instead", to.ingress.object())
	}
	protocol, _ := parseChoice(strings.TrimSpace(annotations[ingressNginx+"backend-protocol"]), "HTTP", "HTTPS")
	return e.serviceTarget(d, c.object(), to.path.Backend.Service, protocol)
}

// declaredPaths are the paths that the Ingresses of one namespace declare for one host. Unlike decision.routes, they
// include those of newer Ingresses.
type declaredPaths struct {
	exact, prefixes map[string]declaredPath
	// hasPatterns is true if the host has further paths that are not literal.
	hasPatterns bool
	// hasExpressions is true if a path, which may be literal, is read as a regular expression.
	hasExpressions bool
}

type declaredPath struct {
	ingress *ingressInfo
	path    *networkingv1.HTTPIngressPath
	// closed is true if the Ingress has unsupported or invalid annotations.
	closed bool
}

// match returns the path that a request would be routed by, and whether that is the prefix "/". It returns no
// path if a string prefix may take the request, because that depends on routes that are not known yet.
func (p declaredPaths) match(path string) (found declaredPath, isRoot bool) {
	if found, ok := p.exact[path]; ok {
		return found, false
	}
	for end := len(path); end > 1; end-- {
		prefix := path[:end] + "/"
		declared, ok := p.prefixes[prefix]
		if !ok {
			continue
		}
		if end == len(path) || path[end] == '/' {
			return declared, false
		}
		if mode := stringPrefixModeOf(declared.path, prefix); mode == stringPrefixAlways || mode == stringPrefixBesideExpressions && (p.hasPatterns || p.hasExpressions) {
			return declaredPath{}, false
		}
	}
	return p.prefixes["/"], true
}

// declaredPathsOf returns the paths of a namespace by host. Once it has been called, a new Ingress in that namespace
// needs a new decision.
func (d *decision) declaredPathsOf(namespace string) map[string]declaredPaths {
	if hosts, known := d.declaredPaths[namespace]; known {
		return hosts
	}
	hosts := map[string]declaredPaths{}
	d.declaredPaths[namespace] = hosts
	for _, c := range d.ingresses {
		if c.Namespace != namespace {
			continue
		}
		parsed := parseAnnotations(c.Annotations, c.Ingress)
		closed := parsed.closes()
		for i, rule := range c.Spec.Rules[:len(c.hosts)] { // the other rules claim no host
			if rule.HTTP == nil {
				continue
			}
			paths, known := hosts[c.hosts[i]]
			if !known {
				paths = declaredPaths{exact: map[string]declaredPath{}, prefixes: map[string]declaredPath{}}
			}
			for at := range rule.HTTP.Paths {
				paths.add(declaredPath{c, &rule.HTTP.Paths[at], closed})
				if parsed.isExpression(&rule.HTTP.Paths[at]) {
					paths.hasExpressions = true
				}
			}
			hosts[c.hosts[i]] = paths
		}
	}
	return hosts
}

// add keeps the older of two equal paths.
func (p *declaredPaths) add(declared declaredPath) {
	path, exact, err := canonicalPath(declared.path)
	byPath := p.prefixes
	if exact {
		byPath = p.exact
	}
	if err != nil {
		p.hasPatterns = true
	} else if byPath[path].ingress == nil {
		byPath[path] = declared
	}
}
