package resolve

import (
	"cmp"
	"slices"

	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/utils/ptr"

	"github.com/holdfast-project/holdfast/internal/routes/admit"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/parse"
	"github.com/holdfast-project/holdfast/internal/routes/rows"
	"github.com/holdfast-project/holdfast/internal/routes/urlpath"
)

// The operator can set default protections for the whole fleet, such as authentication or an allow list.
// parse.Inheritance says which of them an object gets. An object cannot opt out of a default that is locked.

// resolveDefaults resolves the fleet's default authentication, which all routes that inherit it share.
func (r *resolver) resolveDefaults() error {
	defaults := &r.Options.Defaults
	r.out.Defaults = defaults.Parsed
	if defaults.Auth == nil {
		return nil
	}

	// Resolve it like the authentication of an object in the namespace of the default password Secret.
	owner := &parse.Declaration{Origin: model.Origin{Object: defaults.Auth.Passwords}, Protections: parse.Protections{Auth: defaults.Auth}}
	a, err := r.authentication(&admit.Member{Declaration: owner})
	if err == nil {
		err = rows.Validate(&model.Route{Access: model.Access{Authentication: &a.Authentication}})
	}
	if err != nil {
		// A tenant reads this error but cannot change the defaults, so replace its advice with a referral to the operator.
		return model.Errorf("the fleet's default %s; ask the operator to correct it", model.WithoutFix(err))
	}

	r.out.Defaults.Route.Access.Authentication = &a.Authentication
	r.out.AuthBackends = append(r.out.AuthBackends, a.backends...)
	return nil
}

// applyDefaults adds the inherited protections to those that a route has. An error closes the route.
func (r *resolver) applyDefaults(route *model.Route, inherited parse.Inheritance) error {
	if inherited.Kinds == 0 {
		return nil
	}

	defaults := &r.Options.Defaults
	access := &route.Access
	access.Defaults.Exempt = defaults.ExemptionOf(route)
	switch {
	case access.Defaults.Exempt != "":
		return nil
	case inherited.Kinds.Has(parse.ClientCertificates) && urlpath.InACME(route.Path.Value):
		return model.Errorf("the fleet requires client certificates, and %s is not one ACME challenge; use another path", model.Quote(route.Path.Declared))
	}

	access.Defaults.Allow = inherited.Kinds.Has(parse.AllowList)
	access.Defaults.Deny = inherited.Kinds.Has(parse.DenyList)
	access.Limits = cmp.Or(inherited.Limits, access.Limits)

	err := r.inheritAuthentication(access, inherited)
	if access.Defaults.AuthFirst && route.Action.UpgradesScheme {
		route.Traffic.HTTPSOnly = true // otherwise browsers would send the password over plain HTTP to get the redirect
	}
	return err
}

// lockedHTTPSListeners returns the sorted hostnames of the HTTPS listeners that serve a route, if ssl-redirect is locked.
func (r *resolver) lockedHTTPSListeners(m *admit.Member) []string {
	if !r.Options.Defaults.Parsed.RedirectsRoutes {
		return nil
	}

	hostnames := sets.New[string]()
	for _, draft := range m.Admitted {
		if listener, found := r.Hosts.ListenerFor(model.HTTPS, draft.Site.Host); found && draft.Site.Scheme == model.HTTPS {
			hostnames.Insert(listener.Host)
		}
	}
	return sets.List(hostnames)
}

// redirectToHTTPS redirects a route of an HTTP listener for the hosts of the given HTTPS listeners.
func (r *resolver) redirectToHTTPS(route *model.Route, httpsListeners []string) {
	if len(httpsListeners) == 0 || route.Site.Scheme != model.HTTP || route.ServesChallenges() {
		return
	}

	listener, _ := r.Hosts.ListenerFor(model.HTTPS, route.Site.Host)
	if slices.Contains(httpsListeners, listener.Host) {
		route.Traffic.HTTPSOnly = true
	} else if route.Site.IsBroadTable() {
		route.Traffic.HTTPSListeners = httpsListeners // only some of the wildcard's hosts have HTTPS
	}
}

// inheritAuthentication adds the default authentication to a route's access, and decides how it combines with the allow list.
//
// Normally a client must pass every check. "satisfy: any" makes the allow list and the authentication methods alternatives:
//   - The fleet's "any" applies unless the object says "all", or has its own authentication or allow list.
//   - The object's "any" applies unless the default authentication is locked. It never bypasses a locked allow list.
func (r *resolver) inheritAuthentication(access *model.Access, inherited parse.Inheritance) error {
	defaults := &r.Options.Defaults
	const authMethods = parse.BasicAuth | parse.ExternalAuth
	ownSources := ptr.Deref(access.Sources, model.Sources{})

	// The default "satisfy: any" chooses only among the defaults.
	// For example, a client on the default allow list still needs the password that an object adds.
	inheritsAny := defaults.Auth != nil && defaults.Auth.Policy.Any && inherited.Satisfy != "all"
	hasOwnChecks := access.Authentication != nil || len(ownSources.Allow) > 0
	fleetAnyApplies := inheritsAny && !hasOwnChecks
	if inherited.Kinds.Has(authMethods) {
		if r.defaultAuthErr != nil {
			return r.defaultAuthErr
		}

		merged := r.withDefaultMethods(access.Authentication, inherited.Kinds)
		ownAnyApplies := inherited.Satisfy == "any" && !defaults.Locks(authMethods)
		merged.Policy.Any = fleetAnyApplies || ownAnyApplies
		access.Authentication = &merged
		access.Defaults.AuthFirst = defaults.Locks(authMethods | parse.AllowList)
	}

	// With "satisfy: any", the default allow list becomes the route's own, so that it is an alternative to authentication
	// instead of an additional check.
	authIsAlternative := access.Authentication != nil && access.Authentication.Policy.Any && len(ownSources.Allow) == 0
	mayBypassAllowList := fleetAnyApplies || !defaults.Locks(parse.AllowList)
	if access.Defaults.Allow && authIsAlternative && mayBypassAllowList {
		ownSources.Allow = defaults.Parsed.Route.Access.Sources.Allow
		access.Sources = &ownSources
		access.Defaults.Allow = false
	}
	return nil
}

// withDefaultMethods returns a copy of own, which may be nil, with the inherited methods of the default authentication.
func (r *resolver) withDefaultMethods(own *model.Authentication, inherited parse.Kinds) model.Authentication {
	base := r.out.Defaults.Route.Access.Authentication
	merged := ptr.Deref(own, model.Authentication{})
	if inherited.Has(parse.BasicAuth) {
		merged.Policy.Basic = base.Policy.Basic
	}
	if inherited.Has(parse.ExternalAuth) {
		merged.Policy.External = base.Policy.External
		merged.AlwaysSetCookie = base.AlwaysSetCookie
	}
	return merged
}
