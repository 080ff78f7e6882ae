package parse

import (
	"cmp"
	"path"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"k8s.io/utils/ptr"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/policy"
)

// Client checks are the protections that choose among clients: source lists, authentication and client certificates. If
// several objects declare one path, only one object's checks are enforced. This file compares them.

// ownChecks are the protections that an object declares itself, without the fleet's defaults.
type ownChecks struct {
	Protections
	// isUnreadable is true if an invalid or unsupported annotation is meant as a client check.
	isUnreadable bool
	satisfyAny   bool
}

var (
	// checkName matches the name of a client check of any controller, in lower case and without punctuation.
	checkName = regexp.MustCompile(`auth|(allow|white|deny|black|block)list|sourcerange|jwt|oidc|mtls|clientcert`)
	// checkDirective finds a client check in a snippet that could not be parsed.
	checkDirective = regexp.MustCompile(`(?m)(^|[;{}])\s*(allow|deny|auth_basic|auth_request)\s`)
)

// namesClientCheck reports whether an annotation is meant as a client check. limit-allowlist only exempts from a rate limit.
func namesClientCheck(key string) bool {
	name := withoutPunctuation.Replace(strings.ToLower(path.Base(key)))
	return checkName.MatchString(name) && !strings.HasPrefix(name, "limit")
}

// ownChecksOf must be called before the object inherits the fleet's defaults.
func (p *parser) ownChecksOf(own ownAnnotations) ownChecks {
	hasUnreadableSnippet := p.closes() && checkDirective.MatchString(own["server-snippet"]+"\n"+own["configuration-snippet"])
	return ownChecks{
		Protections:  p.out.Protections,
		isUnreadable: p.hasInvalidCheck || hasUnreadableSnippet || slices.ContainsFunc(p.unsupported, namesClientCheck),
		satisfyAny:   p.auth.satisfyAny,
	}
}

// ChecksClients reports whether the object itself declares a client check, even one that cannot be enforced.
func (d *Declaration) ChecksClients() bool {
	return d.own.Sources != nil || d.own.Auth != nil || d.own.Client != nil || d.own.isUnreadable
}

// InheritsAllOf reports whether every default protection that applies to another object applies to this one too.
func (d *Declaration) InheritsAllOf(other *Declaration) bool {
	own, wanted := d.Inherited, other.Inherited
	lacksKind := wanted.Kinds&^own.Kinds != 0
	lacksLimits := wanted.Limits != nil && own.Limits == nil
	addsAlternative := own.Deviates && own.Satisfy == "any" && wanted.Satisfy != "any" && wanted.Kinds.Has(AllowList|anyUserAuth)
	return !lacksKind && !lacksLimits && !addsAlternative
}

// CheckMissingIn names a check that a canary declares, and that its main Ingress lacks or has with another value. It
// returns "" if there is none. It compares parsed values, so the order of a list does not matter, for example.
func (d *Declaration) CheckMissingIn(main *Declaration) string {
	own := d.own
	ownSources, mainSources := ptr.Deref(own.Sources, model.Sources{}), ptr.Deref(main.Sources, model.Sources{})
	ownMethods, mainMethods := methodsOf(own.Auth), methodsOf(main.Auth)

	// With "satisfy: any", each further check of the main Ingress is a way around those of the canary.
	hasSameAlternatives := own.satisfyAny && slices.Equal(ownSources.Allow, mainSources.Allow) && reflect.DeepEqual(ownMethods, mainMethods)
	mayBeSkipped := len(ownSources.Allow) > 0 || own.Auth != nil

	switch {
	case own.isUnreadable:
		return "an invalid or unsupported protection"
	case isMissing(ownSources.Allow, mainSources.Allow), isMissing(ownSources.Deny, mainSources.Deny):
		return "a source list"
	case own.Auth != nil && own.Auth.Err != nil, isMissing(ownMethods.basic, mainMethods.basic), isMissing(ownMethods.external, mainMethods.external):
		return "authentication"
	case own.Client != nil && (main.Client == nil || own.Client.ClientAccess != main.Client.ClientAccess):
		return "client certificates"
	case isMissing(d.BackendChecks(), main.BackendChecks()):
		return "a value of proxy-ssl-secret, -verify or -name"
	case isMissing(own.Refusals, main.Refusals):
		return "a snippet that refuses paths"
	case main.own.satisfyAny && mayBeSkipped && !hasSameAlternatives:
		return "a value of satisfy"
	}
	return ""
}

// isMissing reports whether a canary has a value, and its main Ingress has another one.
func isMissing[T any](own, main T) bool {
	var unset T
	return !reflect.DeepEqual(own, unset) && !reflect.DeepEqual(own, main)
}

// authMethods has the parts of an Auth that decide who is admitted, and as whom. It omits the realm and the sign-in page.
type authMethods struct {
	basic    basicAuth
	external *externalMethod
}

type externalMethod struct {
	url         *AuthURL
	headersFrom model.Object
	policy      policy.External
}

func methodsOf(a *Auth) (m authMethods) {
	a = cmp.Or(a, &Auth{})
	if a.Policy.Basic != nil {
		m.basic = basicAuth{enabled: true, secret: a.Passwords.String(), isMap: a.PasswordsByKey}
	}
	if a.Policy.External != nil {
		m.external = &externalMethod{url: a.URL, headersFrom: a.HeadersFrom, policy: *a.Policy.External}
		m.external.policy.SignIn = ""
	}
	return m
}
