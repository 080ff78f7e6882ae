package parse

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/holdfast-project/holdfast/internal/routes/model"
)

// maxLocationBytes bounds the target of a redirect.
const maxLocationBytes = 2000

var (
	locationAliases         = map[string]string{"best_http_host": "http_host", "query_string": "args", "server_name": "host"}
	locationVariablePattern = regexp.MustCompile(`^(?:\w+|\{\w+\})`)
	absoluteLocationPattern = regexp.MustCompile(`^((?i:https?)|\$scheme|\$\{scheme\})://[^/]`)
)

type redirects struct {
	permanent, temporal         destination
	permanentCode, temporalCode int
	appRoot                     *model.Location
	// redirectTLSHosts is set if ssl-redirect is true, and allowHTTP if it is false. Neither is set if it is absent.
	redirectTLSHosts, allowHTTP bool
	forceHTTPS, www             bool
}

var redirectsAnnotations = []annotation[redirects]{
	{
		keys: keys(ingressNginx, "permanent-redirect"),
		description: "Responds with a redirect to this URL. The Service need not exist. The URL can use each of `$scheme`, `$host`, `$http_host`, " +
			"`$request_uri`, `$uri`, `$is_args` and `$args` once, in this order. Its path can instead have `$1` to `$9`, as in `rewrite-target`. " +
			"Source lists apply first, and authentication only if the URL has such a group. A rule without paths redirects its whole host.",
		parse: func(s *redirects, value string) (err error) {
			s.permanent, err = parseRedirect(value, 0)
			return err
		},
	},
	{
		keys: keys(ingressNginx, "permanent-redirect-code"), description: "301, 302, 303, 307 or 308. Any other number means 301.",
		parse: func(s *redirects, value string) (err error) {
			s.permanentCode, err = parseRedirectCode(value, 301, 302, 303, 307, 308)
			return err
		},
	},
	{
		keys: keys(ingressNginx, "temporal-redirect"), description: "Like `permanent-redirect`, over which it takes precedence.",
		parse: func(s *redirects, value string) (err error) {
			s.temporal, err = parseRedirect(value, 0)
			return err
		},
	},
	{
		keys: keys(ingressNginx, "temporal-redirect-code"), description: "301, 302, 303 or 307. Any other number means 302.",
		parse: func(s *redirects, value string) (err error) {
			s.temporalCode, err = parseRedirectCode(value, 301, 302, 303, 307)
			return err
		},
	},
	{
		keys: keys(ingressNginx, "app-root"), parse: parseAppRoot,
		description: "Redirects `/` to this path with 302, on each host of the Ingress. It counts as the exact path `/`, so an older Ingress with that exact path wins.",
	},
	{
		keys: keys(ingressNginx, "ssl-redirect"), parse: parseSSLRedirect,
		description: "`true` redirects HTTP to HTTPS for the hosts in `spec.tls`, even if the fleet's default is `false`. `false` serves the paths of this Ingress over HTTP too.",
	},
	{
		keys: keys(ingressNginx, "force-ssl-redirect"), parse: parseForceRedirect,
		description: "`true` redirects even without `spec.tls`. If a load balancer terminates TLS, it must be in `spec.ingress.listeners.trustedProxies` and set `X-Forwarded-Proto`, or the redirect loops.",
	},
	{
		keys: keys(ingressNginx, "from-to-www-redirect"),
		description: "`true` redirects `www.HOST` to each host with 308, or the name without `www.` if the host has it. The other name gets the host's certificate if that covers it. " +
			"There is no redirect if any Ingress has a rule for that name, or if it belongs to another namespace through a wildcard or `spec.ingress.tenants.hostOwners`.",
		parse: func(s *redirects, value string) (err error) {
			s.www, err = parseBool(value)
			return err
		},
	},
}

// parseRedirectCode returns zero for a number that is not allowed, because ingress-nginx then uses its default.
func parseRedirectCode(value string, allowed ...int) (int, error) {
	code, err := strconv.Atoi(value)
	if err != nil {
		return 0, withValue(value, errors.New("expected a status code"))
	}
	if !slices.Contains(allowed, code) {
		return 0, nil
	}
	return code, nil
}

// parseLocation splits a URL at its variables. It returns nil for an empty value.
func parseLocation(value string) (*model.Location, error) {
	if value == "" {
		return nil, nil
	}

	hasSpaceOrControl := strings.ContainsFunc(value, func(r rune) bool { return r <= ' ' })
	if len(value) > maxLocationBytes || !absoluteLocationPattern.MatchString(value) || hasSpaceOrControl {
		return nil, withOrigin(value, fmt.Errorf("expected an http or https URL of up to %d bytes, without white space", maxLocationBytes))
	}

	parts := strings.Split(value, "$")
	location := &model.Location{Code: http.StatusFound, Start: escapeLocation(parts[0])}
	// A map row has one field for each variable, in a fixed order. So only the variables after the last one used remain allowed.
	allowedVariables := model.LocationVariables
	for _, part := range parts[1:] {
		spelling := locationVariablePattern.FindString(part)
		name := strings.Trim(spelling, "{}")
		at := slices.Index(allowedVariables, cmp.Or(locationAliases[name], name))
		if at < 0 {
			return nil, withOrigin(value, fmt.Errorf("it has an unsupported or misplaced variable; use each of $%s at most once, in this order", strings.Join(model.LocationVariables, ", $")))
		}

		location.Parts = append(location.Parts,
			model.LocationPart{Variable: allowedVariables[at], Text: escapeLocation(part[len(spelling):])})
		allowedVariables = allowedVariables[at+1:]
	}

	return location, nil
}

// escapeLocation encodes the bytes that a URL must not contain.
func escapeLocation(text string) string {
	var out []byte
	for _, b := range []byte(text) {
		if b > '~' || strings.IndexByte(`|"<>\`, b) >= 0 {
			out = fmt.Appendf(out, "%%%02X", b)
		} else {
			out = append(out, b)
		}
	}
	return string(out)
}

// destination sets the status code of the redirect that applies, and returns it. temporal-redirect takes precedence.
func (s *redirects) destination() destination {
	switch {
	case s.temporal.redirectTo != nil:
		s.temporal.redirectTo.Code = cmp.Or(s.temporalCode, http.StatusFound)
	case s.permanent.redirectTo != nil:
		s.permanent.redirectTo.Code = cmp.Or(s.permanentCode, http.StatusMovedPermanently)
	}

	return cmp.Or(s.temporal, s.permanent)
}

func parseAppRoot(s *redirects, value string) (err error) {
	if value == "" || value == "/" {
		return nil // a redirect would loop
	}
	s.appRoot, err = parseLocation("$scheme://${http_host}" + value)
	if err != nil || !strings.HasPrefix(value, "/") {
		return withValue(value, errors.New("expected a path such as /app"))
	}
	return nil
}

func parseSSLRedirect(s *redirects, value string) (err error) {
	s.redirectTLSHosts, err = parseBool(value)
	s.allowHTTP = !s.redirectTLSHosts
	return err
}

func parseForceRedirect(s *redirects, value string) (err error) {
	s.forceHTTPS, err = parseBool(value)
	return err
}
