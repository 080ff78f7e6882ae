package access

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/policy"
	"github.com/holdfast-project/holdfast/internal/routes/rows"
)

// Level says who can use a route. A lower level is more open.
//
// A redirect or a snippet's "return 200" affects the level of an Ingress only if that Ingress has no route to a Service. An
// allow list that includes an untrusted load balancer admits everyone, which the level cannot show.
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
// If a comparison reads a field of the earlier route, storedAccess must have it too.
type Access struct {
	// Object declares the route. Its namespace is empty if there is no route, and its name also for the operator's default backend.
	model.Object
	Level Level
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

	// revision identifies the protections that the object declares.
	revision string
	// suspended is true if the route is closed only until its protections can be enforced, for example until its password
	// Secret exists.
	suspended bool
	// isRefusal is true if the request goes to another route, which refuses it because Object protects it.
	isRefusal bool
	// isExempt is true if the operator lets the route skip the fleet's default protections.
	isExempt bool
	// isStream is true if the route gets whole TLS connections.
	isStream bool
	// awaitsBackend is true if it is suspended until its Service exists or is granted.
	awaitsBackend         bool
	httpsOnly, allowsHTTP bool
	// servicePort is a result of rows.Route.ServicePort. verificationID is empty unless the certificates of its pods are verified.
	servicePort, verificationID string
	// listedNetworks is the size of the allow and deny lists. It estimates the cost of a comparison.
	listedNetworks int
	audience
	// trustedProxies are the networks whose X-Forwarded-For header is trusted, so they can claim any address.
	trustedProxies networks
	// loginMethods has the annotation and a digest of each authentication method.
	loginMethods      []string
	oneMethodSuffices bool
	// clientCertStrictness is an index of clientModes.
	clientCertStrictness int
	// clientCA and clientSubject are digests.
	clientCA, clientSubject string
}

// audience says which client addresses may use a route. A login is a password or the approval of an authentication
// server, but not a client certificate. For a route with the allow list 10.0.0.0/8:
//
//	                              admitted     anonymous
//	without a login               10.0.0.0/8   10.0.0.0/8
//	with a login                  10.0.0.0/8   nobody
//	with a login, satisfy: any    everyone     10.0.0.0/8
type audience struct {
	admitted clients
	// anonymous are the admitted clients that need no login.
	anonymous clients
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
	a := &Access{Object: route.Object().Clone(), Level: None, listedNetworks: len(c.Allow) + len(c.Deny)}
	a.revision = strings.Clone(route.Revision())
	a.suspended = route.IsSuspended()
	a.isRefusal = route.IsRefusal()
	a.isExempt = route.IsExempt()
	a.isStream = route.PassesThrough()
	a.awaitsBackend = route.AwaitsBackend()
	a.httpsOnly = c.HTTPSOnly
	a.allowsHTTP = c.AllowHTTP
	a.servicePort = strings.Clone(route.ServicePort())
	a.verificationID = strings.Clone(rows.VerificationID(route.Backend))
	passing := clientsPassingLists(&c, defaults)
	a.audience = audienceOf(&c, passing, defaults)
	hasBackend := route.Backend != "" && route.Backend != rows.NoRoute
	if c.Closed || !hasBackend || a.admitted.isEmpty() {
		return a
	}

	p := cmp.Or(c.Policy, &policy.Policy{})
	a.loginMethods = methodsOf(p, host)
	a.AllowListSkipsAuth = len(a.loginMethods) > 0 && !a.anonymous.isEmpty()
	a.oneMethodSuffices = p.Any && len(a.loginMethods) > 1
	a.trustedProxies = union(c.Proxies)
	a.clientCertStrictness = slices.Index(clientModes, c.ClientMode)
	a.clientCA = strings.Clone(c.ClientCA)
	if c.ClientSubject != "" {
		a.clientSubject = model.Digest(c.ClientSubject)
	}

	a.Redirects = rows.RespondsItself(route.Backend)
	if p.External != nil {
		a.AuthBackend = targetOf(p.External, host).Backend
	}

	a.AddressForgeable = clients{allow: a.trustedProxies}.arePublic(nil)
	publicWithoutLogin := a.anonymous.arePublic(a.trustedProxies)
	requiresCertificate := c.ClientMode == "on"
	allMustLogIn := a.anonymous.isEmpty()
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
	keepsPublicOut := hasAllowList && !passing.arePublic(a.trustedProxies)
	deniesAllowedClients := len(intersection(a.admitted.allow, passing.deny)) > 0
	a.addKind("AllowList", keepsPublicOut)
	a.addKind("DenyList", deniesAllowedClients && !a.AddressForgeable)
	a.addKind("BasicAuth", p.Basic != nil && !publicWithoutLogin)
	a.addKind("ExternalAuth", p.External != nil && !publicWithoutLogin)
	a.addKind("ClientCertificate", requiresCertificate)
	return a
}

// clientsPassingLists applies the source lists of a route, and the defaults that it inherits.
func clientsPassingLists(c *rows.Checks, defaults clients) clients {
	passing := clients{allow: everyone, deny: union(c.Deny)}
	if c.HasAllow {
		passing.allow = union(c.Allow)
	}
	if c.DefaultAllow {
		passing.allow = intersection(passing.allow, defaults.allow)
	}
	if c.DefaultDeny {
		passing.deny = defaults.deny.plus(passing.deny)
	}
	return passing
}

func audienceOf(c *rows.Checks, passing, defaults clients) audience {
	switch {
	case c.Policy == nil:
		return audience{admitted: passing, anonymous: passing}
	case c.Policy.Any && c.HasAllow:
		// With "satisfy: any", the route's allow list only says who skips the login.
		mayLogIn := clients{allow: everyone, deny: passing.deny}
		if c.DefaultAllow {
			mayLogIn.allow = defaults.allow
		}
		return audience{admitted: mayLogIn, anonymous: passing}
	}
	return audience{admitted: passing}
}

func (a *Access) addKind(kind string, effective bool) {
	if effective {
		a.Kinds = append(a.Kinds, kind)
	}
}

func targetOf(e *policy.External, host string) policy.Target {
	return cmp.Or(e.Targets[host], e.Targets[policy.AllHosts])
}

// methodSeparator follows the name of the annotation in a result of methodsOf.
const methodSeparator = "="

// methodsOf returns a digest of the settings that decide each method's verdict.
func methodsOf(p *policy.Policy, host string) (methods []string) {
	if p.Basic != nil {
		methods = append(methods, "auth-secret"+methodSeparator+model.Digest(p.Basic.File))
	}
	if e := p.External; e != nil {
		target := targetOf(e, host)
		methods = append(methods, "auth-url"+methodSeparator+
			model.Digest(fmt.Sprintf("%v %q %q %q %q %q", target, e.Host, e.Path, e.Query, e.Method, e.RequestHeaders)))
	}
	return methods
}

// isProtected reports whether a route exists and can refuse a client.
func (a *Access) isProtected() bool {
	hasNoRoute := a.Namespace == ""
	// Such a route has the level None only because its Service is missing. It declares no protection that it could lose.
	onlyAwaitsBackend := a.awaitsBackend && a.revision == ""
	if hasNoRoute || onlyAwaitsBackend {
		return false
	}
	hasSourceList := len(a.anonymous.deny) > 0 || !slices.Equal(a.anonymous.allow, everyone)
	return a.Level != Public || a.clientCertStrictness > 0 || hasSourceList
}

func (a *Access) reachesPods() bool { return a.Level != None && !a.Redirects }

// passesThrough reports whether the route is open, and only its pods decrypt the connections.
func (a *Access) passesThrough() bool { return a.isStream && a.Level != None }

func (a *Access) declaresSameAs(other *Access) bool {
	return a.Object == other.Object && a.revision == other.revision
}

// isClosedLike reports whether a is closed in the same way as another closed route: both have the same object and
// declared protections, and both or neither are suspended. Later comparisons can then use either route.
func (a *Access) isClosedLike(closed *Access) bool {
	return a.Level == None && a.suspended == closed.suspended && a.declaresSameAs(closed)
}
