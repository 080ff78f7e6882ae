package parse

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/holdfast-project/holdfast/internal/routes/model"
)

// The defaults of ingress-nginx.
const (
	defaultCORSMethods = "GET, PUT, POST, DELETE, PATCH, OPTIONS"
	defaultCORSHeaders = "DNT,Keep-Alive,User-Agent,X-Requested-With,If-Modified-Since,Cache-Control,Content-Type,Range,Authorization"
	defaultCORSMaxAge  = "1728000"
)

const (
	maxCORSOrigins = 200
	// maxCORSValueBytes keeps the headers within the space that HAProxy reserves for added ones.
	maxCORSValueBytes = 1500
)

var (
	corsOriginPattern = regexp.MustCompile(`^([a-z][a-z0-9+.-]{0,31}://((\*\.)?[a-z0-9_.-]{1,253}|\[[0-9a-f:]{2,39}\])(:[0-9]{1,5})?|null|\*)$`)
	corsListPattern   = regexp.MustCompile(`^[A-Za-z0-9_.*, -]*$`)
	corsMaxAgePattern = regexp.MustCompile(`^-?[0-9]{1,10}$`)
)

// cors holds the CORS annotations. As in ingress-nginx, an invalid value is skipped and does not close the route.
// Skipping is safe: if all listed origins are invalid, none is allowed, and the default "*" does not apply.
type cors struct {
	enabled, omitCredentials bool
	// onlyListedOrigins limits CORS to the entries of origins, which are in lower case. Otherwise any origin is allowed.
	onlyListedOrigins                 bool
	origins                           []string
	methods, headers, exposed, maxAge string
	// invalid has an error for each annotation whose value was skipped, fully or in part.
	invalid []error
	// skippedOrigin is the first invalid entry of cors-allow-origin.
	skippedOrigin string
}

var corsAnnotations = []annotation[cors]{
	corsAnnotation("enable-cors", (*cors).parseEnabled,
		"`true` sets CORS headers on the responses for allowed origins, and answers their `OPTIONS` requests with 204 before authentication. Invalid CORS values are skipped with an event."),
	corsAnnotation("cors-allow-origin", (*cors).parseOrigins,
		"`*` (the default), or up to 200 origins such as `https://a.example:8443, https://*.b.example`. A wildcard matches one label. With a list, responses get `Vary: Origin`."),
	corsAnnotation("cors-allow-credentials", (*cors).parseCredentials, "The default is `true`. Browsers honor it only if the origins are listed."),
	corsAnnotation("cors-allow-methods", func(s *cors, value string) bool { return setCORSValue(&s.methods, value, corsListPattern) },
		"The default is `"+defaultCORSMethods+"`."),
	corsAnnotation("cors-allow-headers", func(s *cors, value string) bool { return setCORSValue(&s.headers, value, corsListPattern) },
		"Up to 1,500 bytes. The default is `"+strings.ReplaceAll(defaultCORSHeaders, ",", ", ")+"`."),
	corsAnnotation("cors-expose-headers", func(s *cors, value string) bool { return setCORSValue(&s.exposed, value, corsListPattern) },
		"Up to 1,500 bytes. The default is none."),
	corsAnnotation("cors-max-age", func(s *cors, value string) bool { return setCORSValue(&s.maxAge, value, corsMaxAgePattern) },
		"How many seconds a browser may cache the response to a preflight request. The default is "+defaultCORSMaxAge+"."),
}

// corsAnnotation returns a row that never fails. If parse returns false, the row adds an error to cors.invalid instead.
func corsAnnotation(name string, parse func(*cors, string) (valid bool), description string) annotation[cors] {
	return annotation[cors]{keys: keys(ingressNginx, name), description: description, parse: func(s *cors, value string) error {
		if !parse(s, value) {
			fix := "correct them"
			if name == "cors-allow-origin" {
				value = s.skippedOrigin
				fix += ", and write origins without a path or a final slash"
			}

			s.invalid = append(s.invalid, withValue(value, fmt.Errorf("invalid values are skipped in %s; %s", ingressNginx+name, fix)))
		}
		return nil
	}}
}

func (s *cors) parseEnabled(value string) bool {
	enabled, err := parseBool(value)
	s.enabled = enabled
	return err == nil
}

func (s *cors) parseCredentials(value string) bool {
	allowed, err := parseBool(value)
	s.omitCredentials = !allowed
	return err == nil
}

func (s *cors) parseOrigins(value string) bool {
	for entry := range strings.SplitSeq(strings.ToLower(value), ",") {
		origin := strings.TrimSpace(entry)
		if origin == "" {
			continue
		}
		if len(s.origins) < maxCORSOrigins && corsOriginPattern.MatchString(origin) {
			s.origins = append(s.origins, origin)
		} else {
			s.skippedOrigin = cmp.Or(s.skippedOrigin, origin)
		}
	}

	s.onlyListedOrigins = value != "" && !slices.Contains(s.origins, "*")
	return s.skippedOrigin == ""
}

// setCORSValue stores the value of a header if it is valid. A list may span lines.
func setCORSValue(field *string, value string, pattern *regexp.Regexp) bool {
	value = strings.Join(strings.Fields(value), " ")
	if len(value) > maxCORSValueBytes || !pattern.MatchString(value) {
		return false
	}
	*field = value
	return true
}

func (s *cors) result() *model.CORS {
	if !s.enabled {
		return nil
	}
	return &model.CORS{
		AnyOrigin:   !s.onlyListedOrigins,
		Origins:     s.origins,
		Credentials: !s.omitCredentials,
		Exposed:     s.exposed,
		Methods:     cmp.Or(s.methods, defaultCORSMethods),
		Headers:     cmp.Or(s.headers, defaultCORSHeaders),
		MaxAge:      cmp.Or(s.maxAge, defaultCORSMaxAge),
	}
}
