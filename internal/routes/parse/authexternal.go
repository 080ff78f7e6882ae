package parse

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/textproto"
	"regexp"
	"strings"
	"unicode"

	"github.com/holdfast-project/holdfast/internal/routes/policy"
)

// maxAuthHeaders bounds auth-response-headers, and the directives of auth-snippet.
const maxAuthHeaders = 32

// externalAuth collects the values of auth-url and its related annotations.
type externalAuth struct {
	url                           *AuthURL
	method, signIn, redirectParam string
	identityHeaders               []string
	identitySources               map[string]policy.HeaderSource
	requestHeaders                map[string]policy.Template
	// headersReference is the value of auth-proxy-set-headers.
	headersReference string
	// aliases maps the variables that auth_request_set defines to their values.
	aliases         map[string]string
	alwaysSetCookie bool
}

var (
	authName     = regexp.MustCompile(`^[\w-]{1,64}$`)
	signInURL    = regexp.MustCompile(`^(?:(?:https?|\$\w*scheme)://[^/\s]|/[^/\\$\s])[!-~]*$`)
	aliasPattern = regexp.MustCompile(`^\$(\w+) \$(upstream_http_\w{1,64})$`)

	errAuthVariable = errors.New("it has an unsupported variable; docs/tasks/authentication.md lists the supported ones")
)

var externalAuthAnnotations = []annotation[authentication]{
	{
		keys: keys(ingressNginx, "auth-url"),
		description: "The [authentication server](../tasks/authentication.md#use-an-authentication-server): a Service or a route of the same namespace, " +
			"or a URL in the template's `spec.ingress.tenants.authURLs`.",
		parse: func(a *authentication, value string) (err error) {
			a.external.url, err = parseAuthURL(value)
			return withOrigin(value, err)
		},
	},
	{
		keys: keys(ingressNginx, "auth-method"), description: "The method of the request to the authentication server. The default is `GET`.",
		parse: func(a *authentication, value string) (err error) {
			a.external.method, err = parseChoice(value, "GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS")
			return err
		},
	},
	{
		keys: keys(ingressNginx, "auth-signin"), description: "The URL to which clients are redirected if the authentication server responds with 401.",
		parse: func(a *authentication, value string) error {
			if len(value) > maxAuthURLBytes || !signInURL.MatchString(value) {
				return withOrigin(value, fmt.Errorf("expected an HTTP or HTTPS URL, or a path, of at most %d bytes", maxAuthURLBytes))
			}
			a.external.signIn = value
			return nil
		},
	},
	{
		keys: keys(ingressNginx, "auth-signin-redirect-param"), description: "The parameter with the requested URL, which is added to `auth-signin` unless it is there. The default is `rd`.",
		parse: func(a *authentication, value string) error {
			if !authName.MatchString(value) {
				return withValue(value, errors.New("expected up to 64 letters, digits, dashes and underscores"))
			}
			a.external.redirectParam = value
			return nil
		},
	},
	{
		keys: keys(ingressNginx, "auth-response-headers"), parse: parseIdentityHeaders,
		description: "Up to 32 headers that are copied from the authentication server's response to the request. Clients cannot supply them.",
	},
	{
		keys: keys(ingressNginx, "auth-request-redirect"), description: "The header `X-Auth-Request-Redirect` for the authentication server. The default is the requested path and query.",
		parse: func(a *authentication, value string) error {
			return a.external.setHeader("X-Auth-Request-Redirect", value)
		},
	},
	{
		keys: keys(ingressNginx, "auth-always-set-cookie"), description: "`true` also passes the authentication server's cookies to the client if the response is an error.",
		parse: func(a *authentication, value string) (err error) {
			a.external.alwaysSetCookie, err = parseBool(value)
			return err
		},
	},
	{
		keys: keys(ingressNginx, "auth-snippet"), parse: parseAuthSnippet,
		description: "Only `proxy_set_header NAME VALUE;`, and `auth_request_set $NAME $upstream_http_HEADER;` to define a variable for `auth-signin`.",
	},
}

func parseIdentityHeaders(a *authentication, value string) error {
	names := splitList(value)
	if len(names) > maxAuthHeaders {
		return fmt.Errorf("it has more than %d entries", maxAuthHeaders)
	}

	for i, name := range names {
		if !maySetAuthHeader(name) {
			return fmt.Errorf("entry %d is not a header that may be set", i+1)
		}
	}

	a.external.identityHeaders = names
	return nil
}

// maySetAuthHeader reports whether an annotation may set a header. It excludes transport headers and CDN-Loop,
// with which the built-in template breaks request loops.
func maySetAuthHeader(name string) bool {
	dashed := strings.ReplaceAll(name, "_", "-")
	return authName.MatchString(name) && !policy.IsTransportHeader(dashed) && !strings.EqualFold(dashed, "CDN-Loop")
}

func parseAuthSnippet(a *authentication, value string) error {
	directives, err := parseDirectives(value)
	if err != nil {
		return err
	}
	if len(directives) > maxAuthHeaders {
		return fmt.Errorf("it has more than %d directives", maxAuthHeaders)
	}

	a.external.aliases = map[string]string{}
	for i, d := range directives {
		words := d.words
		alias := aliasPattern.FindStringSubmatch(strings.Join(words[1:], " "))
		switch {
		case words[0] == "proxy_set_header" && len(words) == 3:
			if err := a.external.setHeader(words[1], words[2]); err != nil {
				return fmt.Errorf("directive %d%s: %w", i+1, directiveLabel(words[0]), err)
			}
		case words[0] == "auth_request_set" && alias != nil:
			a.external.aliases[alias[1]] = alias[2]
		default:
			return fmt.Errorf("directive %d%s is unsupported; use only proxy_set_header, and auth_request_set with a response header", i+1, directiveLabel(words[0]))
		}
	}
	return nil
}

// setHeader validates and records a header for the request to the authentication server.
func (e *externalAuth) setHeader(name, value string) error {
	name = textproto.CanonicalMIMEHeaderKey(name)
	switch {
	case policy.IsTransportHeader(name) && value == "":
		return nil // These are never passed on.
	case name != "Host" && !maySetAuthHeader(name):
		return errors.New("the header may not be set")
	case len(value) > maxAuthURLBytes || strings.ContainsFunc(value, unicode.IsControl):
		return fmt.Errorf("expected one line of at most %d bytes", maxAuthURLBytes)
	case !policy.Template(value).Valid():
		return errAuthVariable
	}

	if e.requestHeaders == nil {
		e.requestHeaders = map[string]policy.Template{}
	}

	e.requestHeaders[name] = policy.Template(value)
	return nil
}

// isRequested reports whether the object asks for an authentication server. Even auth-signin alone counts, because it
// suggests that the object relied on global-auth-url.
func (e *externalAuth) isRequested() bool { return e.url != nil || e.signIn != "" }

// signInTemplate returns auth-signin with its aliases expanded, and with a parameter for the requested URL.
func (e *externalAuth) signInTemplate() policy.Template {
	if e.signIn == "" {
		return ""
	}

	text, _ := policy.Template(e.signIn).Expand(func(name string) (string, bool) {
		return "${" + cmp.Or(e.aliases[name], name) + "}", true
	})
	parameter := cmp.Or(e.redirectParam, "rd") + "="
	separator := "?"
	if _, query, hasQuery := strings.Cut(text, "?"); hasQuery {
		if strings.Contains("&"+query, "&"+parameter) {
			return policy.Template(text)
		}

		separator = "&"
	}
	return policy.Template(text + separator + parameter + "$scheme://$http_host$escaped_request_uri")
}

func (e *externalAuth) result() (*policy.External, error) {
	if e.url == nil {
		return nil, AuthURLError(errors.New("it is missing; set it, because auth-signin alone protects nothing"))
	}

	p := &policy.External{
		Host:            policy.Template(e.url.authority),
		Path:            policy.Template(e.url.Path),
		Query:           policy.Template(e.url.query),
		Method:          e.method,
		RequestHeaders:  map[string]policy.Template{},
		IdentityHeaders: e.identityHeaders,
		IdentitySources: e.identitySources,
		SignIn:          e.signInTemplate(),
	}

	if !p.SignIn.Valid() {
		return nil, AuthURLError(fmt.Errorf("auth-signin is invalid: %w", errAuthVariable))
	}

	maps.Copy(p.RequestHeaders, e.requestHeaders)
	if host, ok := p.RequestHeaders["Host"]; ok {
		p.Host = host
		delete(p.RequestHeaders, "Host")
	}

	return p, nil
}
