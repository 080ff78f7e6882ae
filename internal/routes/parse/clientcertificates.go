package parse

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"strconv"

	"github.com/holdfast-project/holdfast/internal/routes/model"
)

// docs/reference/limits.md#client-certificates lists how the auth-tls-* annotations differ from those of ingress-nginx.
//
// The plugin names an expiring list by its file, such as ca/shop_client-ca_ID.crl for the Secret shop/client-ca.

// ClientAuth is a request for client certificates. It applies to whole hosts.
type ClientAuth struct {
	ClientAccess
	ErrorPage       string
	PassCertificate bool
	// Invalid is true if a value could not be parsed.
	Invalid bool
	secret  string
}

// ClientAccess has the values that decide which clients are admitted. CA is zero unless a valid name was given.
type ClientAccess struct {
	CA            model.Object
	Mode, Subject string
	Depth         int
}

const maxVerifyDepth = 100

var errorPagePattern = regexp.MustCompile(`^https?://[A-Za-z0-9][A-Za-z0-9._~:/?#@!&()*+,;=%-]{0,1000}$`)

var clientAuthAnnotations = []annotation[ClientAuth]{
	clientAnnotation("secret", "Requires a client certificate on all paths of the hosts. It names a Secret with `ca.crt` and optionally `ca.crl`, in the same namespace or in `spec.ingress.tenants.sharedClientCAs`. Needs HAProxy 3.4.4.",
		func(a *ClientAuth, value string) error {
			a.secret = value
			if value == "" {
				return errors.New("expected the name of a Secret")
			}
			return nil
		}),
	clientAnnotation("verify-client", "`on` (the default), `off`, `optional` or `optional_no_ca`.",
		func(a *ClientAuth, value string) (err error) {
			a.Mode, err = parseChoice(value, "on", "off", "optional", "optional_no_ca")
			return err
		}),
	clientAnnotation("verify-depth", "The number of intermediate certificates that a client's chain may have. The default is 1, which 0 also selects.",
		func(a *ClientAuth, value string) error {
			depth, err := strconv.Atoi(value)
			if err != nil || depth < 0 {
				return withValue(value, errors.New("expected a number that is not negative"))
			}
			a.Depth = min(depth, maxVerifyDepth)
			return nil
		}),
	clientAnnotation("error-page", "An absolute URL to which clients without a valid certificate are redirected.",
		func(a *ClientAuth, value string) error {
			a.ErrorPage = value
			if value != "" && !errorPagePattern.MatchString(value) {
				return withOrigin(value, errors.New("expected an http or https URL without variables"))
			}
			return nil
		}),
	clientAnnotation("pass-certificate-to-upstream", "Sends the client's certificate as URL-encoded PEM in the header `ssl-client-cert`.",
		func(a *ClientAuth, value string) (err error) {
			a.PassCertificate, err = parseBool(value)
			return err
		}),
	clientAnnotation("match-cn", "A regular expression, such as `CN=(alice\\|bob)`, that must occur in the client's subject.",
		func(a *ClientAuth, value string) (err error) {
			a.Subject, err = subjectPattern(value)
			return err
		}),
}

func clientAnnotation(name, description string, parse func(*ClientAuth, string) error) annotation[ClientAuth] {
	return annotation[ClientAuth]{
		keys:        keys(ingressNginx, "auth-tls-"+name),
		description: description,
		parse: func(a *ClientAuth, value string) error {
			err := parse(a, value)
			a.Invalid = a.Invalid || err != nil
			return err
		},
	}
}

// result returns the values with their defaults, or nil if they ask for no certificates. With an invalid value or
// with match-cn, the result is never nil, so that an intended protection is not silently dropped.
func (a ClientAuth) result(namespace string) *ClientAuth {
	isUnset := a.secret == "" && a.Mode == ""
	isOff := a.Mode == "off" || isUnset
	if isOff && !a.Invalid && a.Subject == "" {
		return nil
	}
	a.CA = secretName(namespace, a.secret)
	a.secret = ""
	a.Mode = cmp.Or(a.Mode, "on")
	a.Depth = cmp.Or(a.Depth, 1)
	return &a
}

// ClientCAError names the annotation behind ClientAccess.CA in an error.
func ClientCAError(err error) error {
	return fmt.Errorf("annotation %sauth-tls-secret cannot be enforced: %w", ingressNginx, err)
}
