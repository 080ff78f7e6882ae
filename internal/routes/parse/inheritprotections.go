package parse

import (
	"cmp"
	"errors"
	"strings"

	"github.com/holdfast-project/holdfast/internal/routes/model"
)

const (
	anyUserAuth = BasicAuth | ExternalAuth
	anyAuth     = anyUserAuth | ClientCertificates
)

// Inheritance says how the fleet's default protections apply to an object. Package resolve adds them to each of its routes.
type Inheritance struct {
	// Kinds are the default protections that apply. Overridden are the ones that the object replaces or turns off.
	Kinds, Overridden Kinds
	// Limits combines the default with the annotations. It is nil if nothing is limited.
	Limits *model.RateLimits
	// Satisfy is the value of the object's satisfy annotation in lower case, such as "any" or "all".
	Satisfy string
	// Deviates is true if the object overrides a protection, or how the protections combine.
	Deviates bool
}

// ForOperator returns the inheritance of a route without annotations, such as the operator's default backend.
func (d *Defaults) ForOperator() Inheritance {
	return Inheritance{Kinds: d.set, Limits: d.limitsFor(nil)}
}

// inheritProtections decides which default protections apply to the object.
//
//   - An object overrides an unlocked default by setting its own protection of that kind, or by turning it off.
//   - A locked default always applies. An own source list applies in addition, but an own auth-secret, auth-url or
//     auth-tls-secret is invalid.
//   - Annotations that would modify an inherited authentication, such as auth-realm, are reported as overruled.
func (p *parser) inheritProtections(d *Defaults, own ownAnnotations) {
	ownOrDisabled := p.ownOrDisabledKinds(d, own)
	overridable := d.set &^ d.locked
	overridden := ownOrDisabled & overridable
	in := Inheritance{
		Kinds:      d.set &^ overridden,
		Overridden: overridden,
		Limits:     d.limitsFor(own),
		Satisfy:    strings.ToLower(own["satisfy"]),
	}
	in.Deviates = overridden != 0 || d.satisfyDeviates(in)

	// Use the default client certificate policy if the object has none, or has tried to replace a locked one. An object
	// with auth-tls annotations but no auth-tls-secret keeps its own policy, which has no CA, so its routes are closed.
	if in.Kinds.Has(ClientCertificates) && (p.out.Client == nil || ownOrDisabled.Has(ClientCertificates)) {
		p.out.Client = d.client
	}

	p.overruleAuthOptions(d, own, in.Kinds)
	p.out.Inherited = in
}

// ownOrDisabledKinds returns the protections that the object sets itself or turns off. It records an error for each
// authentication method that conflicts with a locked default.
func (p *parser) ownOrDisabledKinds(d *Defaults, own ownAnnotations) Kinds {
	var ownOrDisabled Kinds
	protections := []string{
		"allowlist-source-range", "whitelist-source-range", "denylist-source-range", "auth-secret", "auth-url", "auth-tls-secret",
	}
	for _, name := range protections {
		if own[name] == "" {
			continue
		}

		ownOrDisabled |= kindOf(name)
		// Two source lists can both apply, but a route has only one method of each kind.
		if d.Locks(kindOf(name) & anyAuth) {
			p.invalid = append(p.invalid, errors.New("annotation "+ingressNginx+name+" conflicts with a locked default of the fleet; "+
				"ask the operator to unlock it, unless that default alone is enough protection"))
		}
	}

	if p.auth.optsOut {
		ownOrDisabled |= anyUserAuth
	}
	if p.client.Mode == "off" {
		ownOrDisabled |= ClientCertificates
	}
	return ownOrDisabled
}

// satisfyDeviates reports whether the annotation satisfy changes how the inherited protections combine. For example, if the
// fleet requires an allow list and a password, "satisfy: any" lets the listed clients skip the password.
func (d *Defaults) satisfyDeviates(in Inheritance) bool {
	defaultIsAny := d.Auth != nil && d.Auth.Policy.Any
	tightens := in.Satisfy == "all" && defaultIsAny
	loosens := in.Satisfy == "any" && !defaultIsAny && !d.Locks(anyUserAuth)
	return (tightens || loosens) && in.Kinds.Has(AllowList|anyUserAuth)
}

// overruleAuthOptions records the annotations that would weaken a locked authentication, or modify an inherited one.
func (p *parser) overruleAuthOptions(d *Defaults, own ownAnnotations, inherited Kinds) {
	authIsLocked := d.Locks(anyUserAuth)
	for name := range own {
		optsOut := name == "enable-global-auth" && p.auth.optsOut
		satisfiesAny := name == "satisfy" && p.auth.satisfyAny
		weakensLocked := authIsLocked && (optsOut || satisfiesAny)
		configuresInherited := inherited.Has(kindOf(name) & anyAuth)
		if weakensLocked || configuresInherited {
			p.overruled = append(p.overruled, name)
		}
	}
}

// limitsFor returns the default rate limits as modified by the annotations of an object, or nil if there is no default
// or nothing is limited. If the default is locked, the annotations can only lower the limits.
func (d *Defaults) limitsFor(own ownAnnotations) *model.RateLimits {
	if !d.set.Has(RateLimits) {
		return nil
	}

	fleet := d.Parsed.Route.Access.Limits
	s := settings{limits: *fleet}
	l := &s.limits
	l.Exempt = nil
	for name, value := range own {
		if kindOf(name) == RateLimits {
			_ = annotationsByKey[ingressNginx+name].parse(&s, value) // an invalid value has closed the object
		}
	}

	if l.Exempt == nil || d.Locks(RateLimits) {
		l.Exempt = fleet.Exempt
	}
	if d.Locks(RateLimits) {
		l.PerSecond = stricterLimit(l.PerSecond, fleet.PerSecond)
		l.PerMinute = stricterLimit(l.PerMinute, fleet.PerMinute)
		l.Connections = stricterLimit(l.Connections, fleet.Connections)
		l.BurstMultiplier = stricterLimit(l.BurstMultiplier, cmp.Or(fleet.BurstMultiplier, model.DefaultBurstMultiplier))
	}
	if max(l.PerSecond, l.PerMinute, l.Connections) == 0 {
		return nil
	}
	return new(*l)
}

// stricterLimit treats zero as unlimited.
func stricterLimit(a, b int64) int64 { return min(cmp.Or(a, b), cmp.Or(b, a)) }
