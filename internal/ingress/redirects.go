package ingress

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/holdfast-project/holdfast/internal/routing"
)

// maxLocationBytes bounds the target of a redirect.
const maxLocationBytes = 2000

// locationVariables are the nginx variables that a redirect can use, in the order in which the Ingress library expands them.
var locationVariables = []string{"scheme", "host", "http_host", "request_uri", "uri", "is_args", "args"}

var (
	locationAliases         = map[string]string{"best_http_host": "http_host", "query_string": "args"}
	locationVariablePattern = regexp.MustCompile(`^(?:\w+|\{\w+\})`)
	absoluteLocationPattern = regexp.MustCompile(`^((?i:https?)|\$scheme|\$\{scheme\})://[^/]`)
)

type redirects struct {
	// permanent and temporal are results of parseLocation.
	permanent, temporal         string
	permanentCode, temporalCode int
}

var _ = register(feature[redirects]{
	annotations: []annotation[redirects]{
		{
			keys: keys(ingressNginx, "permanent-redirect"),
			description: "Responds with a redirect to this URL. The Service need not exist. The URL can use each of `$scheme`, `$host`, `$http_host`, " +
				"`$request_uri`, `$uri`, `$is_args` and `$args` once, in this order. Source lists apply first, but authentication does not.",
			parse: func(s *redirects, value string) (err error) {
				s.permanent, err = parseLocation(value)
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
				s.temporal, err = parseLocation(value)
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
	},
	apply: (*redirects).apply,
})

func (s *redirects) apply(r *routeConfig) {
	switch {
	case s.temporal != "":
		r.redirect("redirect", cmp.Or(s.temporalCode, http.StatusFound), s.temporal)
	case s.permanent != "":
		r.redirect("redirect", cmp.Or(s.permanentCode, http.StatusMovedPermanently), s.permanent)
	}
}

// redirect makes the proxy answer the route's requests itself. The code and the location share one row, so that they
// change together.
func (r *routeConfig) redirect(name string, code int, location string) {
	r.redirects = true
	r.flag(name)
	r.set(name, strconv.Itoa(code)+"|"+location)
}

// redirectBackend returns the backend for the redirects of a namespace. It has no servers.
func redirectBackend(subject Object) Backend {
	return Backend{Name: subject.Namespace + routing.RedirectSuffix, Profile: featuresProfile}
}

// parseRedirectCode returns zero for a number that is not allowed, because ingress-nginx then uses its default.
func parseRedirectCode(value string, allowed ...int) (int, error) {
	code, err := strconv.Atoi(value)
	if err != nil {
		return 0, errors.New("expected a status code")
	}
	if !slices.Contains(allowed, code) {
		return 0, nil
	}
	return code, nil
}

// parseLocation splits a URL into fields that are separated by "|". The first has the text before all variables. Each
// of locationVariables then has a field, which is empty if it is not used, or else "+" and the text that follows it.
// HAProxy only concatenates these parts, so nothing that a client sends is ever expanded.
func parseLocation(value string) (string, error) {
	if value == "" {
		return "", nil
	}
	if len(value) > maxLocationBytes || !absoluteLocationPattern.MatchString(value) || strings.ContainsFunc(value, func(r rune) bool { return r <= ' ' }) {
		return "", fmt.Errorf("expected an http or https URL of up to %d bytes, without white space", maxLocationBytes)
	}
	parts := strings.Split(value, "$")
	fields := []string{escapeLocation(parts[0])}
	for _, part := range parts[1:] {
		spelling := locationVariablePattern.FindString(part)
		name := strings.Trim(spelling, "{}")
		at := 1 + slices.Index(locationVariables, cmp.Or(locationAliases[name], name))
		if at < len(fields) {
			return "", fmt.Errorf("it has an unsupported or misplaced variable; use each of $%s at most once, in this order", strings.Join(locationVariables, ", $"))
		}
		fields = append(fields, make([]string, at-len(fields))...)
		fields = append(fields, "+"+escapeLocation(part[len(spelling):]))
	}
	return strings.Join(fields, "|"), nil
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
