package resolve

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/routes/admit"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/parse"
	"github.com/holdfast-project/holdfast/internal/routes/policy"
)

var errAuthURLForbidden = errors.New("it is neither a Service nor a route of this namespace; ask the operator to add it to spec.ingress.tenants.authURLs")

// targetFinder decides which server an authentication URL leads to. A name that a tenant chose is never looked up in DNS,
// because the tenant could then make the proxy call any address.
//
// For an object in the namespace shop, auth-url can be:
//
//	http://sso.shop.svc/verify       a Service of shop, or one in Options.Tenants.AuthURLs (byService)
//	https://sso.example.org/verify   another server in Options.Tenants.AuthURLs, which is called by its name
//	https://$host/oauth2/auth        a path that an object of shop routes to a Service (byRoute), or that another
//	                                 namespace routes to its Service in Options.Tenants.AuthURLs (trustedRoute)
//
// The last form also works with a fixed host. Its Service is called directly, so the route must not redirect, rewrite or
// authenticate requests. Routes do not exist yet at this stage, so declaredPaths.match predicts which path gets the URL.
type targetFinder struct {
	*resolver
	member *admit.Member
	// url is the auth-url of member. Its Host is empty if the annotation uses $host.
	url *parse.AuthURL
	// backends collects the backends of the Services that were found.
	backends []*model.Backend
}

// MissingAuthURLs returns the entries that the operator would have to add to Options.Tenants.AuthURLs for an object.
func MissingAuthURLs(in Input, m *admit.Member) (entries []string) {
	if m.Auth == nil || m.Auth.URL == nil {
		return nil
	}

	r := &resolver{Input: in, problems: model.Problems{}, declared: map[string]map[model.SiteName]*declaredPaths{}}
	f := &targetFinder{resolver: r, member: m, url: m.Auth.URL}
	if f.hasFixedHost() {
		if _, err := f.byName(f.url); errors.Is(err, errAuthURLForbidden) {
			return []string{f.url.Entry()}
		}
		return nil
	}

	for _, rule := range m.Rules {
		if _, err := f.byRoute(rule.Site); err != nil && !m.Auth.SetsHost {
			if r.tlsPorts == nil {
				r.tlsPorts = r.passthroughPorts()
			}

			entries = append(entries, f.entriesForRoute(rule.Site)...)
		}
	}
	return entries
}

// entriesForRoute finds the oldest object of another namespace that routes the URL, and returns the entry of
// Options.Tenants.AuthURLs that would allow its Service.
func (f *targetFinder) entriesForRoute(site model.SiteName) []string {
	for _, other := range f.Members {
		if other.Namespace == f.member.Namespace || !other.Names(site) {
			continue
		}

		matched := f.declaredPathsOn(other.Namespace, site).match(f.url)
		if matched.isCatchAll() || !matched.isDirect() {
			continue
		}
		if !matched.ValidNames || f.Services.Get(matched.Target()) == nil {
			continue
		}
		if port := findPort(f.Services.Get(matched.Target()), matched.To.Port); port != nil {
			usesTLS := matched.Traffic.Protocol == "HTTPS" || f.needsTLSForPassthrough(matched.Draft)
			return []string{f.url.EntryFor(matched.Target(), port.Port, usesTLS)}
		}
	}
	return nil
}

// targets returns the server for each host of the object, or a single entry for policy.AllHosts if all have the same.
// A host without a usable server is left out and reported. It is an error if no host has one.
func (f *targetFinder) targets() (map[string]policy.Target, error) {
	inheritsDefault := f.member.Auth == f.Options.Defaults.Auth // the same pointer, not only equal settings
	if inheritsDefault {
		return f.defaultTargets()
	}
	if f.member.Auth.SetsHost && f.Options.AllowsAuthURL(f.url) {
		return nil, errors.New("auth-snippet sets Host, which could select another site of a server in spec.ingress.tenants.authURLs; set X-Forwarded-Host instead")
	}

	if f.hasFixedHost() {
		target, err := f.byName(f.url)
		if err != nil && f.mayLeadToRoute() {
			err = model.DependentError(err)
		}
		return map[string]policy.Target{policy.AllHosts: target}, err
	}
	return f.targetsByHost()
}

// defaultTargets returns the server in the default auth-url.
func (f *targetFinder) defaultTargets() (_ map[string]policy.Target, err error) {
	target := policy.Target{Address: f.url.Address(), TLS: f.url.Scheme == "https"}
	if service := f.Options.Defaults.AuthService(); service.Name != "" {
		target, err = f.byService(model.Origin{Object: service}, f.url.Backend(service), strings.ToUpper(f.url.Scheme))
	}
	return map[string]policy.Target{policy.AllHosts: target}, err
}

// targetsByHost implements targets for a URL with $host, which can lead to another Service on each host.
func (f *targetFinder) targetsByHost() (map[string]policy.Target, error) {
	sites := sets.New[model.SiteName]()
	for _, rule := range f.member.Rules {
		if !rule.Implicit && !rule.Site.IsZero() {
			sites.Insert(rule.Site)
		}
	}

	targets := map[string]policy.Target{}
	var failures []error
	for _, site := range slices.SortedFunc(maps.Keys(sites), model.SiteName.Compare) {
		if target, err := f.byRoute(site); err != nil {
			failures = append(failures, model.Errorf("host %s: %w", site, model.DependentError(err)))
		} else {
			targets[site.Host] = target
			for _, alias := range f.Hosts.AliasesOf(site.Host) {
				targets[alias] = target
			}
		}
	}

	switch distinctTargets := slices.Compact(slices.Collect(maps.Values(targets))); {
	case len(targets) == 0:
		return nil, cmp.Or(cmp.Or(failures...), errors.New("$host needs an Ingress with rules; name a Service instead"))
	case len(failures) > 0:
		f.problems.Report(f.member.At(parse.AnnotationsField), model.ReasonAnnotationInvalid,
			"requests for %d of the hosts get 403 because auth-url is unusable: %v", len(failures), failures[0])
	case len(distinctTargets) == 1:
		return map[string]policy.Target{policy.AllHosts: distinctTargets[0]}, nil
	}

	return targets, nil
}

// byName returns the target for a URL with a fixed host. It tries a Service, an entry of authURLs, a route of the
// same namespace, and a trusted route, in that order.
func (f *targetFinder) byName(u *parse.AuthURL) (policy.Target, error) {
	if service, ok := u.Service(f.member.Namespace, f.Options); ok {
		from := f.member.At(parse.AnnotationsField)
		if service.Namespace != from.Namespace {
			from = model.Origin{Object: service}
		}
		return f.byService(from, u.Backend(service), strings.ToUpper(u.Scheme))
	}

	if f.Options.AllowsAuthURL(u) {
		return policy.Target{Address: u.Address(), TLS: u.Scheme == "https"}, nil
	}

	host := cmp.Or(f.Hosts.ServerAlias(u.Host).Host, u.Host) // an alias has the routes of its host
	site := f.Hosts.SiteOf(u.Scheme, host)
	if f.declaredPathsOf(f.member.Namespace)[site] != nil {
		return f.byRoute(site)
	}
	if trusted := f.trustedRoute(site); trusted != nil {
		return f.byName(trusted)
	}
	return policy.Target{}, errAuthURLForbidden
}

// mayLeadToRoute reports whether another Ingress or route could make a URL with a fixed host usable. It affects no route,
// but only whether a check of this object alone reports the URL.
//
// A host that no namespace has yet is either an external server, or that of an Ingress which a chart has yet to apply. It
// counts as the latter if it is in the domain of one of the object's hosts. For shop.example.org, that is true of
// sso.example.org, but not of login.example.net.
func (f *targetFinder) mayLeadToRoute() bool {
	if f.namesOtherPort() {
		return false
	}

	host := f.url.Host
	owner := f.Hosts.OwnerOf(host)
	isOwnHost := owner.Namespace == f.member.Namespace || f.member.Names(model.HostSite(host))
	if isOwnHost || owner == model.AnyRoutes || f.Options.IsShared(host) {
		return true
	}

	isOfOwner := func(trusted *parse.AuthURL) bool {
		service, isService := trusted.Service("", f.Options)
		return isService && service.Namespace == owner.Namespace
	}
	if slices.ContainsFunc(f.Options.TrustedForms(f.url), isOfOwner) {
		return true
	}

	isNearby := func(rule parse.Rule) bool { return haveSameDomain(rule.Site.Host, host) }
	return f.Hosts.IsUnclaimed(host) && slices.ContainsFunc(f.member.Rules, isNearby)
}

// haveSameDomain reports whether two hosts end in the same two labels.
func haveSameDomain(a, b string) bool {
	lastLabels := func(host string) []string {
		labels := strings.Split(host, ".")
		return labels[max(0, len(labels)-2):]
	}
	return slices.Equal(lastLabels(a), lastLabels(b))
}

// hasFixedHost reports whether the URL names its host, instead of using $host.
func (f *targetFinder) hasFixedHost() bool { return f.url.Host != "" }

// namesOtherPort reports whether the URL has a port on which the fleet does not serve its host.
func (f *targetFinder) namesOtherPort() bool {
	return f.hasFixedHost() && f.url.Port != 80 && f.url.Port != 443
}

// trustedRoute looks for a Service in Options.Tenants.AuthURLs whose own namespace routes the URL's path to it in a site. It returns
// the URL for that Service, or nil. It ignores the routes of other namespaces, so that they cannot capture the requests.
func (f *targetFinder) trustedRoute(site model.SiteName) *parse.AuthURL {
	// A Host header of the tenant's choice could select another site of the trusted server. On another port than the fleet's,
	// the URL would not reach a route at all.
	if f.member.Auth.SetsHost || f.namesOtherPort() {
		return nil
	}

	for _, u := range f.Options.TrustedForms(f.url) {
		name, _ := u.Service("", f.Options)
		service := f.Services.Get(name)
		if service == nil || !f.Hosts.MayUse(name.Namespace, site) {
			continue
		}

		matched := f.declaredPathsOn(name.Namespace, site).match(f.url)
		if matched.isCatchAll() || !matched.served || !matched.isDirect() {
			continue
		}
		if matched.Action.Location != nil || matched.Target() != name {
			continue
		}
		if port := findPort(service, matched.To.Port); port != nil && int(port.Port) == u.Port {
			return u
		}
	}
	return nil
}

// byService returns the target for a Service in the namespace of from.
func (f *targetFinder) byService(from model.Origin, to *networkingv1.IngressServiceBackend, protocol string) (policy.Target, error) {
	if !parse.HasValidNames(to) {
		return policy.Target{}, errAuthURLForbidden
	}

	name := from.Sibling("Service", to.Name)
	switch service := f.Services.Get(name); {
	case service == nil:
		return policy.Target{}, model.Errorf("%s does not exist; create it", name)
	case service.Spec.Type == corev1.ServiceTypeExternalName:
		return policy.Target{}, model.Errorf("%s is of type ExternalName; name the server itself, and ask the operator to add it to spec.ingress.tenants.authURLs", name)
	case findPort(service, to.Port) == nil:
		return policy.Target{}, model.Errorf("%s has no such port; use one of %s", name, formatTCPPorts(service))
	}

	route := &model.Route{From: from, Traffic: model.Traffic{Protocol: protocol}}
	f.forward(route, to)
	if route.IsClosed() {
		return policy.Target{}, model.Errorf("%s has unsupported annotations; "+
			"first replace any protection that they give, and then remove them", name)
	}

	backend := route.Action.Backend
	f.backends = append(f.backends, backend)
	return policy.Target{Backend: backend.Name, TLS: slices.Contains(backend.ServerOptions, "ssl")}, nil
}

// byRoute returns the Service to which an object of the same namespace routes the URL. It returns an error if the route
// is uncertain: many applications answer every path with 200, so calling the wrong Service would admit everyone.
func (f *targetFinder) byRoute(site model.SiteName) (policy.Target, error) {
	m := f.member
	paths := f.declaredPathsOn(m.Namespace, site)
	matched := paths.match(f.url)
	if !matched.exists() || matched.isCatchAll() {
		if u := f.trustedRoute(site); u != nil {
			return f.byName(u)
		}
	}

	// The prefix "/" is certain to lead to the authentication server only if that server has the host to itself. If the
	// protected object has a rule for the same host, "/" may be the application.
	ownsHost := !site.IsTable() && !f.Options.IsShared(site.Host) && f.Hosts.OwnerOf(site.Host) == model.IngressesOf(m.Namespace)
	hasHostToItself := ownsHost && !paths.isIncomplete && !m.Names(site)
	switch {
	case !matched.exists(), matched.isCatchAll() && !hasHostToItself:
		return policy.Target{}, errors.New("no Ingress of this namespace has a literal path for it; add an Ingress for a path such as /oauth2, name the Service or, " +
			"if another namespace routes that path, ask the operator to add http://SERVICE.NAMESPACE.svc:PORT/PATH to spec.ingress.tenants.authURLs")
	case f.namesOtherPort():
		return policy.Target{}, errAuthURLForbidden // Another server may listen on that port.
	case !matched.served:
		return policy.Target{}, model.Errorf("it leads to %s, which is not served; see its events", matched.From.Object)
	case matched.Action.Location != nil:
		return policy.Target{}, model.Errorf("it leads to %s, which redirects; name the authentication server itself", matched.From.Object)
	case matched.Indirect, matched.closed:
		return policy.Target{}, model.Errorf("it leads to %s, which is closed, rewrites paths or requires authentication itself; name the Service instead", matched.From.Object)
	}

	protocol := matched.Traffic.Protocol
	if f.needsTLSForPassthrough(matched.Draft) {
		protocol = "HTTPS"
	} else if protocol != "HTTP" && protocol != "HTTPS" {
		protocol = ""
	}
	return f.byService(m.At(parse.AnnotationsField), matched.To, protocol)
}
