package ingress

import (
	"errors"
	"maps"
	"regexp"
	"slices"
	"strings"
)

const (
	hashProfile       = "hash"
	maxHashValueBytes = 256
)

// upstreamHash has the parts of a request that select its endpoint. The value is the name of the header, cookie or
// argument, and empty for other parts. The order of variables and the text between them are omitted, because requests
// with equal variables have equal keys in any case.
type upstreamHash struct{ parts map[string]string }

var _ = register(feature[upstreamHash]{
	annotations: []annotation[upstreamHash]{
		{
			keys: keys(ingressNginx, "upstream-hash-by"), parse: parseUpstreamHash,
			description: "Requests with equal values of these variables reach the same pod, through any proxy: `$request_uri`, `$uri`, `$args`, `$host`, `$remote_addr`, " +
				"their aliases, and one each of `$http_NAME`, `$cookie_NAME` and `$arg_NAME`. `affinity` takes precedence.",
		},
	},
	apply: (*upstreamHash).apply,
})

// hashedParts has the parts of a request that each nginx variable contains.
var hashedParts = map[string][]string{
	"request_uri": {"path", "query"}, "uri": {"path"}, "document_uri": {"path"}, "args": {"query"}, "query_string": {"query"},
	"host": {"host"}, "http_host": {"host"}, "best_http_host": {"host"}, "scheme": nil, "is_args": nil,
	"remote_addr": {"client"}, "binary_remote_addr": {"client"}, "http_x_forwarded_for": {"client"}, "proxy_protocol_addr": {"client"},
}

var hashVariable = regexp.MustCompile(`\$(?:\{(\w+)\}|(\w*))`)

func parseUpstreamHash(h *upstreamHash, value string) error {
	if len(value) > maxHashValueBytes {
		return errors.New("the value is too long")
	}
	if value == "" {
		return nil
	}
	h.parts = map[string]string{}
	for _, found := range hashVariable.FindAllStringSubmatch(value, -1) {
		variable := strings.ToLower(found[1] + found[2])
		if parts, known := hashedParts[variable]; known {
			for _, part := range parts {
				h.parts[part] = ""
			}
			continue
		}
		part, name, _ := strings.Cut(variable, "_")
		if part == "http" {
			name = strings.ReplaceAll(name, "_", "-")
		}
		if !slices.Contains([]string{"http", "cookie", "arg"}, part) || name == "" || h.parts[part] != "" && h.parts[part] != name {
			return errors.New("expected $request_uri, $uri, $args, $host, $remote_addr, and at most one each of $http_NAME, $cookie_NAME and $arg_NAME")
		}
		h.parts[part] = name
	}
	return nil
}

func (h *upstreamHash) apply(r *routeConfig) {
	if h.parts == nil || r.profile == "affinity" {
		return
	}
	r.profile = hashProfile
	r.flag("hash")
	for _, part := range slices.Sorted(maps.Keys(h.parts)) {
		r.flag("hash-" + part)
		if name := h.parts[part]; name != "" {
			r.set("hash-"+part, name)
		}
	}
}
