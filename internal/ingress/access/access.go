// Package access computes who can reach each host and path of an output, and what another output weakens. It reads only
// map rows, and assumes the rules of the shipped Ingress library. The package is pure.
package access

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/holdfast-project/holdfast/internal/ingress/model"
	"github.com/holdfast-project/holdfast/internal/ingress/rows"
	"github.com/holdfast-project/holdfast/internal/proxy/auth/policy"
)

// Level says who can use a route. A lower level is more open.
type Level int

const (
	// Public routes admit anonymous clients from a large part of the internet.
	Public Level = iota
	// Restricted routes admit anonymous clients only from some networks.
	Restricted
	// Authenticated routes run a check of every client's credentials. That check need not be sound.
	Authenticated
	// None means that the route is closed, or that there is no route.
	None
)

func (l Level) String() string {
	return [...]string{"Public", "Restricted", "Authenticated", "None"}[l]
}

// clientModes are the modes of client certificate verification, from none to the strictest.
var clientModes = []string{"", "optional_no_ca", "optional", "on"}

// Access is the effective access of a route. It shares no memory with the output.
type Access struct {
	// Namespace is empty if there is no route. Ingress is also empty for the operator's default backend.
	Namespace, Ingress string
	Level              Level
	// Kinds lists the protections that have an effect.
	Kinds []string
	// AllowListSkipsAuth is true if some clients need neither the route's password nor its authentication server.
	AllowListSkipsAuth bool
	// AddressForgeable is true if the route has a source list, but the fleet's trusted proxies cover a large part of the
	// internet. A client there can pass the list with a forged X-Forwarded-For header.
	AddressForgeable bool
	// Redirects is true if the route responds with a redirect, so that no request reaches a pod.
	Redirects bool
	// AuthBackend is the backend of the authentication server, if that is a Service.
	AuthBackend string

	// revision identifies the protections that the Ingress declares.
	revision string
	// suspended is true if the route is closed only until its protections can be enforced, for example until its password
	// Secret exists.
	suspended bool
	// listed is the number of networks in the route's source lists (its allow and deny lists). It estimates the cost of a
	// comparison.
	listed int
	// admitted are the clients whose address may use the route. exempt are the admitted clients that need no login,
	// which is a password or the approval of an authentication server. Client certificates affect neither set.
	// For a route with the allow list 10.0.0.0/8:
	//
	//	                              admitted     exempt
	//	without a login               10.0.0.0/8   10.0.0.0/8
	//	with a login                  10.0.0.0/8   nobody
	//	with a login, satisfy: any    everyone     10.0.0.0/8
	admitted, exempt clients
	// proxies are the networks whose X-Forwarded-For header is trusted, so they can claim any address.
	proxies networks
	// methods has a digest for each authentication method. If either is true, a request must pass only one method.
	methods []string
	either  bool
	// clientMode is an index of clientModes.
	clientMode              int
	clientCA, clientSubject string
}

// String returns a text such as "Authenticated (AllowList, BasicAuth)". It contains no annotation values.
func (a *Access) String() string {
	if len(a.Kinds) == 0 {
		return a.Level.String()
	}
	return fmt.Sprintf("%s (%s)", a.Level, strings.Join(a.Kinds, ", "))
}

// newAccess combines a route's checks with the fleet's default source lists.
func newAccess(host string, route rows.Route, c rows.Checks, defaults clients) *Access {
	a := &Access{Namespace: strings.Clone(route.Namespace), Ingress: strings.Clone(route.Ingress), Level: None, listed: len(c.Allow) + len(c.Deny)}
	a.revision = strings.Clone(route.Revision())
	a.suspended = route.IsSuspended()
	passing, admitted, exempt := clientsOf(&c, defaults)
	a.admitted = admitted
	a.exempt = exempt
	hasBackend := route.Backend != "" && route.Backend != rows.NoRoute
	if c.Closed || !hasBackend || a.admitted.isEmpty() {
		return a
	}

	p := cmp.Or(c.Policy, &policy.Policy{})
	a.methods = methodsOf(p, host)
	a.AllowListSkipsAuth = len(a.methods) > 0 && !a.exempt.isEmpty()
	a.either = p.Any && len(a.methods) > 1
	a.proxies = union(c.Proxies)
	a.clientMode = slices.Index(clientModes, c.ClientMode)
	a.clientCA = strings.Clone(c.ClientCA)
	a.clientSubject = strings.Clone(c.ClientSubject)

	a.Redirects = rows.RespondsItself(route.Backend)
	if p.External != nil {
		a.AuthBackend = targetOf(p.External, host).Backend
	}

	a.AddressForgeable = clients{allow: a.proxies}.arePublic(nil)
	publicWithoutLogin := a.exempt.arePublic(a.proxies)
	requiresCertificate := c.ClientMode == "on"
	allMustLogIn := a.exempt.isEmpty()
	switch {
	case requiresCertificate || allMustLogIn:
		a.Level = Authenticated
	case publicWithoutLogin:
		a.Level = Public
	default:
		a.Level = Restricted
	}

	// List a protection only if it has an effect. For example, an allow list of 0.0.0.0/0 has none.
	hasAllowList := c.HasAllow || c.DefaultAllow
	keepsPublicOut := hasAllowList && !passing.arePublic(a.proxies)
	deniesAllowedClients := len(intersection(a.admitted.allow, passing.deny)) > 0
	a.addKind("AllowList", keepsPublicOut)
	a.addKind("DenyList", deniesAllowedClients && !a.AddressForgeable)
	a.addKind("BasicAuth", p.Basic != nil && !publicWithoutLogin)
	a.addKind("ExternalAuth", p.External != nil && !publicWithoutLogin)
	a.addKind("ClientCertificate", requiresCertificate)
	return a
}

// clientsOf applies the source lists of a route, and the defaults that it inherits. passing are the clients that pass all
// lists, admitted are those that may use the route, and exempt are those that may use it without authentication.
func clientsOf(c *rows.Checks, defaults clients) (passing, admitted, exempt clients) {
	passing = clients{allow: everyone, deny: union(c.Deny)}
	if c.HasAllow {
		passing.allow = union(c.Allow)
	}
	limit := everyone
	if c.DefaultAllow {
		limit = defaults.allow
		passing.allow = intersection(passing.allow, limit)
	}
	if c.DefaultDeny {
		passing.deny = defaults.deny.plus(passing.deny)
	}

	admitted = passing
	switch {
	case c.Policy == nil:
		exempt = passing
	case c.Policy.Any && c.HasAllow:
		// With "satisfy: any", the allow list only says who skips authentication. Other clients may still log in.
		exempt = passing
		admitted.allow = limit
	}
	return passing, admitted, exempt
}

func (a *Access) addKind(kind string, effective bool) {
	if effective {
		a.Kinds = append(a.Kinds, kind)
	}
}

func targetOf(e *policy.External, host string) policy.Target {
	return cmp.Or(e.Targets[host], e.Targets[policy.AllHosts])
}

// methodsOf returns a digest of the settings that decide each method's verdict.
func methodsOf(p *policy.Policy, host string) (methods []string) {
	if p.Basic != nil {
		methods = append(methods, model.Digest(p.Basic.File))
	}
	if e := p.External; e != nil {
		target := targetOf(e, host)
		methods = append(methods, model.Digest(fmt.Sprintf("%v %q %q %q %q %q", target, e.Host, e.Path, e.Query, e.Method, e.RequestHeaders)))
	}
	return methods
}

// isProtected reports whether a route exists and can refuse a client.
func (a *Access) isProtected() bool {
	if a.Namespace == "" {
		return false
	}
	hasSourceList := len(a.exempt.deny) > 0 || !slices.Equal(a.exempt.allow, everyone)
	return a.Level != Public || a.clientMode > 0 || hasSourceList
}

func (a *Access) ingress() model.Object {
	return model.Object{Kind: kindIngress, Namespace: a.Namespace, Name: a.Ingress}
}

func (a *Access) declaresSameAs(other *Access) bool {
	return a.ingress() == other.ingress() && a.revision == other.revision
}

// isClosedLike reports whether a is closed in the same way as another closed route: both have the same Ingress and
// declared protections, and both or neither are suspended. Later comparisons can then use either route.
func (a *Access) isClosedLike(closed *Access) bool {
	return a.Level == None && a.suspended == closed.suspended && a.declaresSameAs(closed)
}

// resumesAs reports whether a is suspended, and next serves with the protections that a was waiting for.
func (a *Access) resumesAs(next *Access) bool {
	if !a.suspended || !a.declaresSameAs(next) {
		return false
	}
	if next.Level == Public && next.AllowListSkipsAuth {
		return false // the route waited for credentials that almost nobody needs
	}
	// Without protections of its own, the route waited for those of its host or of the defaults.
	return next.revision != "" || next.isProtected()
}

// weakenedBy says why next may admit a request that the protected route a refuses. It returns "" if next cannot.
func (a *Access) weakenedBy(next *Access) string {
	switch {
	case next.Level == None || a.resumesAs(next):
		return ""
	case a.Level == None:
		return "Opened"
	case next.clientMode < a.clientMode || a.loginDroppedBy(next):
		return "AuthenticationRemoved"
	case a.sourcesWidenedBy(next):
		return "SourcesWidened"
	case a.dependsOnSource() && !a.proxies.containsAll(next.proxies):
		return "TrustedProxiesWidened"
	case a.credentialsChangedBy(next):
		return "AuthenticationChanged"
	}
	return ""
}

// loginDroppedBy reports whether a makes some clients log in, while next has no login and lets further clients in without one.
func (a *Access) loginDroppedBy(next *Access) bool {
	if len(next.methods) > 0 {
		return false
	}
	someMustLogIn := !a.exempt.containsAll(a.admitted)
	return someMustLogIn && a.exemptionWidenedBy(next)
}

// sourcesWidenedBy reports whether next admits or exempts a client that a does not.
func (a *Access) sourcesWidenedBy(next *Access) bool {
	admitsNewClients := !a.admitted.containsAll(next.admitted)
	return admitsNewClients || a.exemptionWidenedBy(next)
}

// exemptionWidenedBy reports whether some client gets in without a login under next, but not under a.
func (a *Access) exemptionWidenedBy(next *Access) bool { return !a.exempt.containsAll(next.exempt) }

// credentialsChangedBy reports whether next may accept a client certificate or a login that a refuses.
func (a *Access) credentialsChangedBy(next *Access) bool {
	caChanged := a.clientCA != "" && a.clientCA != next.clientCA
	subjectChanged := a.clientSubject != "" && a.clientSubject != next.clientSubject
	if caChanged || subjectChanged {
		return true
	}
	if a.exempt.containsAll(next.admitted) {
		return false // none of the clients of next had to log in before
	}
	return !a.acceptsUsersOf(next)
}

// dependsOnSource reports whether a client's address affects its access.
func (a *Access) dependsOnSource() bool {
	admitsOnlySome := len(a.admitted.deny) > 0 || !slices.Equal(a.admitted.allow, everyone)
	exemptsOnlySome := !a.exempt.isEmpty() && !slices.Equal(a.exempt.allow, everyone)
	return admitsOnlySome || exemptsOnlySome
}

// acceptsUsersOf reports whether every request that passes the authentication of next also passes that of a.
func (a *Access) acceptsUsersOf(next *Access) bool {
	sharedMethods := len(slices.DeleteFunc(slices.Clone(a.methods), func(m string) bool { return !slices.Contains(next.methods, m) }))
	switch {
	case next.either:
		return a.either && sharedMethods == len(next.methods)
	case a.either:
		return sharedMethods > 0
	}
	return sharedMethods == len(a.methods)
}
