package parse

import (
	"errors"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/holdfast-project/holdfast/internal/routes/model"
)

// MaxTimeout equals hard-stop-after in the built-in template.
const MaxTimeout = 24 * time.Hour

// parseTimeout accepts seconds, such as "90", or a duration, such as "5m". It caps the result at MaxTimeout.
func parseTimeout(value string) (time.Duration, error) {
	timeout, err := time.ParseDuration(value)
	if seconds, numberErr := strconv.ParseUint(value, 10, 64); numberErr == nil {
		timeout = time.Duration(min(seconds, uint64(MaxTimeout.Seconds()))) * time.Second
		err = nil
	}
	if err != nil || timeout < time.Second {
		return 0, withValue(value, errors.New("expected a positive number of seconds"))
	}
	return min(timeout, MaxTimeout), nil
}

func parseReadTimeout(s *model.Traffic, value string) (err error) {
	s.ReadTimeout, err = parseTimeout(value)
	return err
}

func parseSendTimeout(s *model.Traffic, value string) (err error) {
	s.SendTimeout, err = parseTimeout(value)
	return err
}

func parseProtocol(t *model.Traffic, value string) (err error) {
	t.Protocol, err = parseChoice(value, "HTTP", "HTTPS", "GRPC", "GRPCS")
	return err
}

var upstreamVhostPattern = regexp.MustCompile(`^(?:[A-Za-z0-9_.-]|\$(?:service_name|namespace|ingress_name)\b)+(?::(?:[0-9]{1,5}|\$service_port))?$`)

// IsHostHeader reports whether a value is a host name with an optional port.
func IsHostHeader(value string) bool {
	return len(value) <= validation.DNS1123SubdomainMaxLength && !strings.Contains(value, "$") && upstreamVhostPattern.MatchString(value)
}

func parseUpstreamVhost(t *model.Traffic, value string) error {
	if slices.Contains([]string{"", "$host", "$http_host", "$best_http_host"}, value) {
		return nil // the pods get the request's own Host header
	}
	if len(value) > validation.DNS1123SubdomainMaxLength || strings.Count(value, "$") > 4 || !upstreamVhostPattern.MatchString(value) {
		return errors.New("expected a host name and an optional port; use no variables other than $service_name, $service_port, $namespace and $ingress_name")
	}
	t.Host = value
	return nil
}

const maxHashValueBytes = 256

// hashedParts has the parts of a request that each nginx variable contains.
var hashedParts = map[string][]string{
	"request_uri": {"path", "query"}, "uri": {"path"}, "document_uri": {"path"}, "args": {"query"}, "query_string": {"query"},
	"host": {"host"}, "http_host": {"host"}, "best_http_host": {"host"}, "scheme": nil, "is_args": nil,
	"remote_addr": {"client"}, "binary_remote_addr": {"client"}, "http_x_forwarded_for": {"client"}, "proxy_protocol_addr": {"client"},
}

// parseUpstreamHash sets HashBy to the parts of a request that the variables in value name. For example,
// "$host-$http_x_user" gives {"host": "", "http": "x-user"}. It drops the order of the variables and the text between
// them, which do not affect whether two requests have the same hash key.
func parseUpstreamHash(t *model.Traffic, value string) error {
	if len(value) > maxHashValueBytes {
		return errors.New("the value is too long")
	}
	if value == "" {
		return nil
	}

	t.HashBy = map[string]string{}
	for _, found := range nginxVariable.FindAllString(value, -1) {
		variable := strings.ToLower(strings.Trim(found, "${}"))
		if parts, known := hashedParts[variable]; known {
			for _, part := range parts {
				t.HashBy[part] = ""
			}

			continue
		}

		part, name, _ := strings.Cut(variable, "_")
		if part == "http" {
			name = strings.ReplaceAll(name, "_", "-")
		}

		isSecondOfKind := t.HashBy[part] != "" && t.HashBy[part] != name
		if !slices.Contains([]string{"http", "cookie", "arg"}, part) || name == "" || isSecondOfKind {
			return withValue(found, errors.New("expected $request_uri, $uri, $args, $host, $remote_addr, and at most one each of $http_NAME, $cookie_NAME and $arg_NAME"))
		}

		t.HashBy[part] = name
	}
	return nil
}
