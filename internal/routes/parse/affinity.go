package parse

import (
	"cmp"
	"errors"
	"regexp"
	"strconv"
	"strings"

	"github.com/holdfast-project/holdfast/internal/routes/model"
)

// affinity holds the attributes of the affinity cookie.
type affinity struct {
	enabled bool
	model.Affinity
}

var affinityAnnotations = []annotation[affinity]{
	{
		keys: keys(ingressNginx, "affinity"), parse: parseAffinity,
		description: "`cookie` sends a client to the same pod for as long as that pod is an endpoint. All proxies accept the cookie.",
	},
	{
		keys: keys(ingressNginx, "session-cookie-name"), parse: parseCookieName,
		description: "Up to 64 letters, digits and `_.-`. The default is `INGRESSCOOKIE`. If the cookies of several Services have the same name and path on one host, " +
			"or in one namespace and `session-cookie-domain`, only the shortest path of the oldest Ingress keeps the name. The other Services get a suffix.",
	},
	{
		keys: keys(ingressNginx, "session-cookie-path"), parse: parseCookiePath,
		description: "Up to 256 letters, digits and `/_.~-`. The default is the path of the route, or `/` if that has other characters.",
	},
	{
		keys: keys(ingressNginx, "session-cookie-max-age session-cookie-expires"), parse: parseCookieMaxAge,
		description: "The lifetime of the cookie in seconds. `session-cookie-max-age` takes precedence. By default, the cookie ends with the browser session.",
	},
	{
		keys: keys(ingressNginx, "session-cookie-domain"), parse: parseCookieDomain,
		description: "The cookie's `Domain` attribute. By default, the cookie is valid for one host.",
	},
	{
		keys: keys(ingressNginx, "session-cookie-secure"), parse: parseCookieSecure,
		description: "`true` sets the cookie's `Secure` attribute on plain HTTP connections too.",
	},
	{
		keys: keys(ingressNginx, "session-cookie-samesite"), parse: parseCookieSameSite,
		description: "`Strict`, `Lax` or `None`. `None` also sets `Secure`.",
	},
}

func parseCookieDomain(s *affinity, value string) (err error) {
	s.Domain, err = canonicalHost(strings.TrimPrefix(value, "."))
	if err != nil || strings.HasPrefix(s.Domain, "*") {
		return withValue(value, errors.New("expected a DNS name"))
	}
	return nil
}

func parseAffinity(s *affinity, value string) error {
	_, err := parseChoice(value, "cookie")
	s.enabled = err == nil
	return err
}

var (
	cookieNamePattern = regexp.MustCompile(`^[A-Za-z0-9_.-]{1,64}$`)
	cookiePathPattern = regexp.MustCompile(`^/[A-Za-z0-9/_.~-]{0,255}$`)
)

func parseCookieName(s *affinity, value string) error {
	if !cookieNamePattern.MatchString(value) {
		return withValue(value, errors.New("expected 1 to 64 characters from A-Z a-z 0-9 _ . -"))
	}
	s.Name = value
	return nil
}

func parseCookiePath(s *affinity, value string) error {
	if !cookiePathPattern.MatchString(value) {
		return withValue(value, errors.New("expected a slash and up to 255 characters from A-Z a-z 0-9 / _ . ~ -"))
	}
	s.Path = value
	return nil
}

// parseCookieMaxAge parses session-cookie-expires and session-cookie-max-age. If both are set, session-cookie-max-age
// wins, because annotations are parsed in sorted order.
func parseCookieMaxAge(s *affinity, value string) (err error) {
	s.MaxAgeSeconds, err = strconv.ParseUint(value, 10, 32)
	if err != nil {
		return withValue(value, errors.New("expected a number of seconds"))
	}
	return nil
}

func parseCookieSecure(s *affinity, value string) (err error) {
	s.Secure, err = parseBool(value)
	return err
}

func parseCookieSameSite(s *affinity, value string) (err error) {
	s.SameSite, err = parseChoice(value, "Strict", "Lax", "None")
	return err
}

// cookieFor returns the cookie for a canonical path, or nil.
func (s *affinity) cookieFor(path string) *model.Affinity {
	if !s.enabled {
		return nil
	}

	path = cmp.Or(s.Path, strings.TrimSuffix(path, "/"))
	if !cookiePathPattern.MatchString(path) {
		path = "/"
	}

	cookie := s.Affinity
	cookie.Name = cmp.Or(s.Name, "INGRESSCOOKIE")
	cookie.Path = path
	cookie.Secure = s.Secure || s.SameSite == "None" // browsers reject SameSite=None without Secure
	return &cookie
}
