package parse

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"strings"

	networkingv1 "k8s.io/api/networking/v1"

	"github.com/holdfast-project/holdfast/internal/ingress/model"
	"github.com/holdfast-project/holdfast/internal/ingress/urlpath"
)

// Kinds is a bit set of protections. Defaults.set has those for which the fleet has a default. Kinds.Has and Defaults.Locks
// test for any of the given kinds: d.Locks(BasicAuth|ExternalAuth) is true if either is locked.

// Inheritance says how the fleet's default protections apply to an Ingress. Package lookup adds them to each of its routes.
type Inheritance struct {
	// Kinds are the default protections that apply. Overridden are the ones that the Ingress replaces or turns off.
	Kinds, Overridden Kinds
	// Limits combines the default with the annotations. It is nil if nothing is limited.
	Limits *model.RateLimits
	// Satisfy is the value of the Ingress's satisfy annotation in lower case, such as "any" or "all".
	Satisfy string
	// Deviates is true if the Ingress overrides a protection, or how the protections combine.
	Deviates bool
}

// ForOperator returns the inheritance of a route without annotations, such as the operator's default backend.
func (d *Defaults) ForOperator() Inheritance {
	return Inheritance{Kinds: d.set, Limits: d.limitsFor(nil)}
}

// outrankedBy maps an annotation to another that takes precedence, and is therefore locked with it.
var outrankedBy = map[string]string{
	"session-cookie-expires": "session-cookie-max-age", "upstream-hash-by": "affinity", "custom-http-errors": "disable-proxy-intercept-errors",
}

// parseWithDefaults parses the annotations of an Ingress, and the defaults for traffic that it inherits.
//
// The fleet has two kinds of defaults:
//   - A traffic default, such as proxy-body-size, is copied into the annotations before they are parsed. The Ingress's own
//     value wins unless the default is locked. An own value that loses is reported as overruled.
//   - A default protection, such as auth-url, is not copied. Ingress.Inherited records it for package lookup.
//
// An Ingress that only solves ACME challenges gets no traffic defaults, and overrides no protection.
func (p *parser) parseWithDefaults(source *networkingv1.Ingress, options *Options) {
	d := &options.Defaults
	own := implementedValues(source.Annotations)
	isACMESolver := hasOnlyChallenges(source)

	// 1. Merge the traffic defaults into a copy of the annotations.
	merged := *source
	merged.Annotations = map[string]string{}
	maps.Copy(merged.Annotations, source.Annotations)
	overruled := d.dropOutranking(merged.Annotations, own)
	if !isACMESolver {
		overruled = append(overruled, d.copyTrafficDefaults(merged.Annotations, own)...)
	}

	// 2. Parse the result.
	p.annotations = parseAnnotations(merged.Annotations, source)
	p.overruled = overruled
	p.enforceLockedTimeouts(d)
	p.completeSnippets(options)
	p.complete(&merged)
	customErrorsAreOwn := merged.Annotations[AnnotationCustomErrors] == source.Annotations[AnnotationCustomErrors]
	p.completeCustomErrors(options.ErrorPages, customErrorsAreOwn)

	// 3. Decide on the protections. Options such as auth-signin cannot modify the default auth-url, so they are dropped.
	if d.set.Has(ExternalAuth) && p.auth.external.url == nil {
		p.auth.external = externalAuth{}
	}
	if p.auth.wantsDefault && d.Auth == nil && p.auth.external.url == nil {
		p.invalid = append(p.invalid, errors.New("annotation "+ingressNginx+"enable-global-auth is true, but the fleet has no default authentication; set auth-url"))
	}
	p.out.Protections = p.protections(source)
	p.out.Inherited = d.ForOperator()
	if !isACMESolver {
		p.inheritProtections(d, own)
	}
}

// implementedValues returns the implemented annotations that are not waived, keyed by their names without the prefix.
// The functions in this file call the result own.
func implementedValues(all map[string]string) map[string]string {
	own := map[string]string{}
	waived := splitList(all[AnnotationWaiver])
	for key, value := range all {
		if isImplemented(key) && !slices.Contains(waived, key) {
			own[strings.TrimPrefix(key, ingressNginx)] = strings.TrimSpace(value)
		}
	}
	return own
}

// dropOutranking deletes the annotations that would take precedence over a locked default from both maps, and returns
// their names.
func (d *Defaults) dropOutranking(merged, own map[string]string) (overruled []string) {
	for _, locked := range d.Locked {
		if name := outrankedBy[locked]; own[name] != "" && own[name] != string(d.Annotations[name]) {
			overruled = append(overruled, name)
			delete(own, name)
			delete(merged, ingressNginx+name)
		}
	}
	return overruled
}

// copyTrafficDefaults writes the traffic defaults that apply into merged, and takes them off its waiver list, which would
// turn them off. It returns the names of the annotations whose value a locked default has replaced.
func (d *Defaults) copyTrafficDefaults(merged, own map[string]string) (overruled []string) {
	waived := splitList(merged[AnnotationWaiver])
	for name, value := range d.Annotations {
		key := ingressNginx + name
		given, isOwn := own[name]
		overridesDefault := isOwn && !slices.Contains(d.Locked, name)
		if overridesDefault || !trafficDefault.MatchString(name) {
			continue
		}
		if isOwn && given != string(value) {
			overruled = append(overruled, name)
		}
		waived = slices.DeleteFunc(waived, func(other string) bool { return other == key })
		merged[AnnotationWaiver] = strings.Join(waived, ",")
		merged[key] = string(value)
		if name == "ssl-redirect" {
			delete(merged, key) // the frontend applies this default to whole hosts
		}
	}
	return overruled
}

// enforceLockedTimeouts applies a lock on the read or send timeout to both, because HAProxy uses the longer one for
// both directions. For example, a proxy-send-timeout of 3600 must not lift a proxy-read-timeout that is locked at 60.
func (p *parser) enforceLockedTimeouts(d *Defaults) {
	t := &d.Parsed.Route.Traffic
	limit := max(cmp.Or(t.ReadTimeout, model.DefaultReadTimeout), t.SendTimeout)
	if slices.Contains(d.Locked, "proxy-read-timeout") && p.traffic.SendTimeout > limit {
		p.traffic.SendTimeout = t.SendTimeout
		p.overruled = append(p.overruled, "proxy-send-timeout")
	}
	if slices.Contains(d.Locked, "proxy-send-timeout") && p.traffic.ReadTimeout > limit {
		p.traffic.ReadTimeout = t.ReadTimeout
		p.overruled = append(p.overruled, "proxy-read-timeout")
	}
}

// inheritProtections decides which default protections apply to the Ingress. own has its annotations, without their
// prefix.
//
//   - An Ingress overrides an unlocked default by setting its own protection of that kind, or by turning it off.
//   - A locked default always applies. An own source list applies in addition, but an own auth-secret, auth-url or
//     auth-tls-secret is invalid.
//   - Annotations that would modify an inherited authentication, such as auth-realm, are reported as overruled.
func (p *parser) inheritProtections(d *Defaults, own map[string]string) {
	replaced := p.replacedKinds(d, own)
	overridden := replaced & d.set &^ d.locked // replaced, has a default, and is not locked
	in := Inheritance{Kinds: d.set &^ overridden, Overridden: overridden, Limits: d.limitsFor(own), Satisfy: strings.ToLower(own["satisfy"])}
	in.Deviates = overridden != 0 || d.isRecombinedBy(in)
	// Use the default client certificate policy if the Ingress has none, or has tried to replace a locked one. An Ingress
	// with auth-tls annotations but no auth-tls-secret keeps its own policy, which has no CA, so its routes are closed.
	if in.Kinds.Has(ClientCertificates) && (p.out.Client == nil || replaced.Has(ClientCertificates)) {
		p.out.Client = d.client
	}
	p.overruleAuthOptions(d, own, in.Kinds)
	p.out.Inherited = in
}

// replacedKinds returns the protections that the Ingress sets itself or turns off. It records an error for each
// authentication method that conflicts with a locked default.
func (p *parser) replacedKinds(d *Defaults, own map[string]string) Kinds {
	var replaced Kinds
	for _, name := range []string{"allowlist-source-range", "whitelist-source-range", "denylist-source-range", "auth-secret", "auth-url", "auth-tls-secret"} {
		if own[name] == "" {
			continue
		}
		replaced |= kindOf(name)
		// Two source lists can both apply, but a route has only one method of each kind.
		if d.Locks(kindOf(name) &^ (AllowList | DenyList)) {
			p.invalid = append(p.invalid, errors.New("annotation "+ingressNginx+name+" conflicts with a locked default of the fleet; remove it"))
		}
	}
	if p.auth.optsOut {
		replaced |= BasicAuth | ExternalAuth
	}
	if p.client.Mode == "off" {
		replaced |= ClientCertificates
	}
	return replaced
}

// isRecombinedBy reports whether the annotation satisfy changes how the inherited protections combine. For example, if the
// fleet requires an allow list and a password, "satisfy: any" lets the listed clients skip the password.
func (d *Defaults) isRecombinedBy(in Inheritance) bool {
	defaultIsAny := d.Auth != nil && d.Auth.Policy.Any
	tightens := in.Satisfy == "all" && defaultIsAny
	loosens := in.Satisfy == "any" && !defaultIsAny && !d.Locks(BasicAuth|ExternalAuth)
	return (tightens || loosens) && in.Kinds.Has(AllowList|BasicAuth|ExternalAuth)
}

// overruleAuthOptions records the annotations that would weaken a locked authentication, or modify an inherited one.
func (p *parser) overruleAuthOptions(d *Defaults, own map[string]string, inherited Kinds) {
	authIsLocked := d.Locks(BasicAuth | ExternalAuth)
	for name := range own {
		optsOut := name == "enable-global-auth" && p.auth.optsOut
		satisfiesAny := name == "satisfy" && p.auth.satisfyAny
		weakensLocked := authIsLocked && (optsOut || satisfiesAny)
		configuresInherited := inherited.Has(kindOf(name) & (BasicAuth | ExternalAuth | ClientCertificates))
		if weakensLocked || configuresInherited {
			p.overruled = append(p.overruled, name)
		}
	}
}

// limitsFor returns the default rate limits as modified by the annotations of an Ingress, or nil if there is no default
// or nothing is limited. If the default is locked, the annotations can only lower the limits.
func (d *Defaults) limitsFor(own map[string]string) *model.RateLimits {
	if !d.set.Has(RateLimits) {
		return nil
	}
	base := d.Parsed.Route.Access.Limits
	s := settings{limits: *base}
	l := &s.limits
	l.Exempt = nil
	for name, value := range own {
		if kindOf(name) == RateLimits {
			_ = annotationsByKey[ingressNginx+name].parse(&s, value) // an invalid value has closed the Ingress
		}
	}
	if l.Exempt == nil || d.Locks(RateLimits) {
		l.Exempt = base.Exempt
	}
	if d.Locks(RateLimits) {
		// lower returns the stricter of two limits. Zero means no limit, so lower(0, 5) is 5.
		lower := func(a, b int64) int64 { return min(cmp.Or(a, b), cmp.Or(b, a)) }
		l.PerSecond = lower(l.PerSecond, base.PerSecond)
		l.PerMinute = lower(l.PerMinute, base.PerMinute)
		l.Connections = lower(l.Connections, base.Connections)
		l.BurstMultiplier = lower(l.BurstMultiplier, cmp.Or(base.BurstMultiplier, model.DefaultBurstMultiplier))
	}
	if max(l.PerSecond, l.PerMinute, l.Connections) == 0 {
		return nil
	}
	return new(*l)
}

// hasOnlyChallenges recognizes the Ingresses that cert-manager creates: all their paths are ACME challenges. Any implemented
// annotation other than an allow list disqualifies an Ingress, because a snippet, for example, could add other routes.
func hasOnlyChallenges(i *networkingv1.Ingress) bool {
	for key := range i.Annotations {
		if isImplemented(key) && kindOf(strings.TrimPrefix(key, ingressNginx)) != AllowList {
			return false
		}
	}
	return i.Spec.DefaultBackend == nil && !slices.ContainsFunc(i.Spec.Rules, func(r networkingv1.IngressRule) bool {
		return slices.ContainsFunc(pathsOf(&r), func(p networkingv1.HTTPIngressPath) bool { return !urlpath.IsChallenge(p.Path) })
	})
}
