package lookup

import (
	"cmp"
	"fmt"
	"strings"

	"k8s.io/utils/ptr"

	"github.com/holdfast-project/holdfast/internal/ingress/admit"
	"github.com/holdfast-project/holdfast/internal/ingress/model"
	"github.com/holdfast-project/holdfast/internal/ingress/parse"
	"github.com/holdfast-project/holdfast/internal/ingress/rows"
	"github.com/holdfast-project/holdfast/internal/ingress/urlpath"
	"github.com/holdfast-project/holdfast/internal/proxy/auth/policy"
)

// The operator can set default protections for the whole fleet, such as authentication or an allow list.
// parse.Inheritance says which of them an Ingress gets. An Ingress cannot opt out of a default that is locked.

// resolveDefaults looks up the default authentication once, and without regard to any Ingress.
func (r *resolver) resolveDefaults() error {
	d := &r.Options.Defaults
	r.out.Defaults = d.Parsed
	if d.Auth == nil {
		return nil
	}
	// Resolve it like the authentication of an Ingress in the namespace of the default password Secret.
	owner := &parse.Ingress{Origin: model.Origin{Object: d.Auth.Passwords}, Protections: parse.Protections{Auth: d.Auth}}
	a, err := r.authentication(&admit.Ingress{Ingress: owner})
	if err == nil {
		err = rows.Validate(&model.Route{Access: model.Access{Authentication: &a.Authentication}})
	}
	if err != nil {
		// Messages have the form "cause; remedy". Replace the remedy, because a tenant cannot change the defaults.
		cause, _, _ := strings.Cut(err.Error(), "; ")
		return fmt.Errorf("the fleet's default %s; ask the operator to correct it", cause)
	}
	r.out.Defaults.Route.Access.Authentication = &a.Authentication
	r.out.AuthBackends = append(r.out.AuthBackends, a.backends...)
	return nil
}

// defaultTargets returns the server in the default auth-url.
func (f *targetFinder) defaultTargets() (_ map[string]policy.Target, err error) {
	target := policy.Target{Address: f.url.Address(), TLS: f.url.Scheme == "https"}
	if service := f.Options.Defaults.AuthService(); service.Name != "" {
		target, err = f.byService(model.Origin{Object: service}, f.url.Backend(service), strings.ToUpper(f.url.Scheme))
	}
	return map[string]policy.Target{policy.AllHosts: target}, err
}

// applyDefaults adds the inherited protections to those that a route has. An error closes the route.
func (r *resolver) applyDefaults(route *model.Route, in parse.Inheritance) error {
	if in.Kinds == 0 {
		return nil
	}
	d := &r.Options.Defaults
	access := &route.Access
	access.Defaults.Exempt = d.ExemptionOf(route)
	switch {
	case access.Defaults.Exempt != "":
		return nil
	case in.Kinds.Has(parse.ClientCertificates) && urlpath.InACME(route.Path.Value):
		return fmt.Errorf("the fleet requires client certificates, and %s is not one ACME challenge; use another path", model.Quote(route.Path.Declared))
	}
	access.Defaults.Allow = in.Kinds.Has(parse.AllowList)
	access.Defaults.Deny = in.Kinds.Has(parse.DenyList)
	access.Limits = cmp.Or(in.Limits, access.Limits)

	if err := r.inheritAuthentication(access, in); err != nil {
		return err
	}
	return r.reserveNetworks(route.From.Namespace, 0) // reserves nothing, but fails if trustedProxies is invalid
}

// inheritAuthentication adds the default authentication to a route's access, and decides how it combines with the allow list.
//
// Normally a client must pass every check. "satisfy: any" makes the allow list and the authentication methods alternatives:
//   - The fleet's "any" applies unless the Ingress says "all", or has its own authentication or allow list.
//   - The Ingress's "any" applies unless the default authentication is locked. It never bypasses a locked allow list.
func (r *resolver) inheritAuthentication(access *model.Access, in parse.Inheritance) error {
	d := &r.Options.Defaults
	const methods = parse.BasicAuth | parse.ExternalAuth
	ownSources := ptr.Deref(access.Sources, model.Sources{})
	// The default "satisfy: any" chooses only among the defaults.
	// For example, a client on the default allow list still needs the password that an Ingress adds.
	inheritsAny := d.Auth != nil && d.Auth.Policy.Any && in.Satisfy != "all"
	hasOwnChecks := access.Authentication != nil || len(ownSources.Allow) > 0
	fleetAnyApplies := inheritsAny && !hasOwnChecks
	if in.Kinds.Has(methods) {
		if r.defaultsErr != nil {
			return r.defaultsErr
		}
		merged := r.withDefaultMethods(access.Authentication, in.Kinds)
		ingressAnyApplies := in.Satisfy == "any" && !d.Locks(methods)
		merged.Policy.Any = fleetAnyApplies || ingressAnyApplies
		access.Authentication = &merged
		access.Defaults.AuthFirst = d.Locks(methods | parse.AllowList)
	}

	// With "satisfy: any", the default allow list becomes the route's own, so that it is an alternative to authentication
	// instead of an additional check.
	hasAlternative := access.Authentication != nil && access.Authentication.Policy.Any && len(ownSources.Allow) == 0
	mayBypassList := fleetAnyApplies || !d.Locks(parse.AllowList)
	if access.Defaults.Allow && hasAlternative && mayBypassList {
		ownSources.Allow = d.Parsed.Route.Access.Sources.Allow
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
