package parse

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/policy"
)

// Auth is the authentication that an object asks for. Package resolve completes its policy from Passwords and URL.
type Auth struct {
	model.Authentication
	// Passwords is the Secret for Policy.Basic. PasswordsByKey is true if its keys are the users.
	Passwords      model.Object
	PasswordsByKey bool
	// URL is the server for Policy.External. SetsHost is true if its Host header is overridden.
	URL      *AuthURL
	SetsHost bool
	// HeadersFrom is the ConfigMap with further headers for that server, or the zero value.
	HeadersFrom model.Object
	// Err says why the annotations do not fit together.
	Err error
}

// authentication collects the annotations for both basic and external authentication, because they form a single policy.
type authentication struct {
	basic      basicAuth
	external   externalAuth
	satisfyAny bool
	// wantsDefault means that enable-global-auth is true, and optsOut that it is false. Neither is set if it is absent.
	wantsDefault, optsOut bool
}

var authenticationAnnotations = slices.Concat(basicAuthAnnotations, externalAuthAnnotations, authHeadersAnnotations, []annotation[authentication]{{
	keys: keys(ingressNginx, "satisfy"), parse: parseSatisfy,
	description: "`any` admits a request that passes the allow list, basic authentication or external authentication. The default is `all`. A deny list always applies.",
}, {
	keys:        keys(ingressNginx, "enable-global-auth"),
	description: "`false` skips the fleet's [default authentication](../tasks/custom-templates.md#set-defaults-for-all-ingresses), unless that is locked. `true` is invalid without such a default or `auth-url`.",
	parse: func(a *authentication, value string) (err error) {
		a.wantsDefault, err = parseBool(value)
		a.optsOut = !a.wantsDefault
		return err
	},
}})

func parseSatisfy(a *authentication, value string) error {
	choice, err := parseChoice(value, "all", "any")
	a.satisfyAny = choice == "any"
	return err
}

// result returns nil if no authentication is requested.
func (a *authentication) result(namespace string) *Auth {
	if !a.basic.isRequested() && !a.external.isRequested() {
		return nil
	}

	out := &Auth{Passwords: secretName(namespace, a.basic.secret), PasswordsByKey: a.basic.isMap, URL: a.external.url}
	out.Policy = policy.Policy{Namespace: namespace, Any: a.satisfyAny}
	out.AlwaysSetCookie = a.external.alwaysSetCookie
	_, out.SetsHost = a.external.requestHeaders["Host"]
	if a.external.isRequested() {
		out.Policy.External, out.Err = a.external.result()
		out.HeadersFrom = configMapName(namespace, a.external.headersReference)
	}
	if a.basic.isRequested() {
		out.Policy.Basic = &policy.Basic{Realm: a.basic.realm}
		if !a.basic.enabled || a.basic.secret == "" {
			out.Err = PasswordsError(errors.New("auth-type or auth-secret is missing; set both"))
		}
	}

	return out
}

// PasswordsError names the annotation behind Auth.Passwords in an error.
func PasswordsError(err error) error {
	return fmt.Errorf("annotation %sauth-secret is unusable: %w", ingressNginx, err)
}

// AuthURLError names the annotation behind Auth.URL in an error.
func AuthURLError(err error) error {
	return fmt.Errorf("annotation %sauth-url is unusable: %w", ingressNginx, err)
}

const maxRealmBytes = 256

type basicAuth struct {
	enabled       bool
	secret, realm string
	// isMap is true if the keys of the Secret are the users.
	isMap bool
}

var basicAuthAnnotations = []annotation[authentication]{
	{
		keys: keys(ingressNginx, "auth-type"), description: "`basic` turns on [basic authentication](../tasks/authentication.md#require-a-password). `digest` is not supported.",
		parse: func(a *authentication, value string) error {
			a.basic.enabled = true
			_, err := parseChoice(value, "basic")
			return err
		},
	},
	{
		keys: keys(ingressNginx, "auth-secret"), description: "The Secret with the users and their password hashes, in the namespace of the Ingress or in `spec.ingress.tenants.sharedAuthSecrets`.",
		parse: func(a *authentication, value string) error {
			a.basic.secret = value
			return nil
		},
	},
	{
		keys: keys(ingressNginx, "auth-secret-type"), description: "`auth-file`, the default, reads an htpasswd file from the key `auth`. With `auth-map`, each key is a user.",
		parse: func(a *authentication, value string) error {
			choice, err := parseChoice(value, "auth-file", "auth-map")
			a.basic.isMap = choice == "auth-map"
			return err
		},
	},
	{
		keys: keys(ingressNginx, "auth-realm"), description: "The realm in the `WWW-Authenticate` header.",
		parse: func(a *authentication, value string) error {
			if len(value) > maxRealmBytes || strings.ContainsFunc(value, unicode.IsControl) {
				return fmt.Errorf("expected one line of at most %d bytes", maxRealmBytes)
			}
			a.basic.realm = value
			return nil
		},
	},
}

func (b *basicAuth) isRequested() bool { return b.enabled || b.secret != "" }
