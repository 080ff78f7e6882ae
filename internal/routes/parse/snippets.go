package parse

import (
	"errors"
	"regexp"
	"slices"
	"strings"

	networkingv1 "k8s.io/api/networking/v1"
)

// snippets has the directives of configuration-snippet and of server-snippet.
type snippets struct {
	configuration, server block
}

var snippetsAnnotations = []annotation[snippets]{{
	keys:        keys(ingressNginx, "configuration-snippet"),
	description: "Only the directives for [headers](#header-snippets), and [those for access, redirects and tuning](snippets.md).",
	parse:       func(s *snippets, value string) error { return s.configuration.parse(value, configurationSnippet) },
}, {
	keys:        keys(ingressNginx, "server-snippet"),
	description: "Like `configuration-snippet`, but for the whole host. Headers apply only to the paths of this Ingress.",
	parse:       func(s *snippets, value string) error { return s.server.parse(value, serverSnippet) },
}}

// merged applies nginx's rules of inheritance from a server to a location. Request headers are never inherited,
// because every location of ingress-nginx sets some.
func (s *snippets) merged() *headerEdits {
	e := s.configuration.headerEdits
	e.replaced = slices.Concat(s.server.replaced, e.replaced)
	if len(e.hidden) == 0 {
		e.hidden = s.server.hidden
	}
	if len(e.added)+len(e.addedOnSuccess) == 0 {
		e.added = s.server.added
		e.addedOnSuccess = s.server.addedOnSuccess
	}
	return &e
}

// wantUnusualNames reports whether a directive asks nginx to pass on request headers such as api_key.
func (s *snippets) wantUnusualNames() bool {
	return slices.ContainsFunc(slices.Concat(s.server.ignored, s.configuration.ignored), func(name string) bool {
		return name == "underscores_in_headers" || name == "ignore_invalid_headers"
	})
}

// staticVariables returns the nginx variables that have the same value for all requests of an Ingress.
func staticVariables(i *networkingv1.Ingress) map[string]string {
	values := map[string]string{"namespace": i.Namespace, "ingress_name": i.Name}
	if ports := slices.Compact(servicePortsOf(i)); len(ports) == 1 {
		values["service_name"] = ports[0].Name
		values["service_port"] = PortName(ports[0].Port)
	}
	return values
}

// addHeaderEdit applies a directive that edits headers. A location may only set some, which checkTextHeaders limits further.
func (b *block) addHeaderEdit(name string, args []string) error {
	if b.kind == locationBlock && name != "add_header" && name != "more_set_headers" {
		return errNotInLocation
	}
	return b.addHeaderDirective(name, args, b.kind)
}

// addHeaderDirective records one nginx directive that edits headers.
func (e *headerEdits) addHeaderDirective(name string, args []string, in blockKind) error {
	editsInput := name == "more_set_input_headers" || name == "more_clear_input_headers"
	switch {
	case name == "add_header" && len(args) == 2:
		return e.addedOnSuccess.add(args[0], args[1])
	case name == "add_header" && len(args) == 3 && args[2] == "always":
		return e.added.add(args[0], args[1])
	case (name == "proxy_hide_header" || name == "grpc_hide_header") && len(args) == 1:
		return e.hidden.add(args[0], "")
	case (name == "proxy_set_header" || name == "grpc_set_header") && len(args) == 2:
		if restatesDefault(args[0], args[1]) {
			e.passesAuthorization = e.passesAuthorization || strings.EqualFold(args[0], "Authorization")
			return nil
		}
		return e.request.add(args[0], args[1])
	case (name == "more_set_headers" || name == "more_clear_headers") && len(args) > 0:
		return e.replaced.addLines(args, name == "more_clear_headers")
	// In a server block, the directive could protect the host's other Ingresses, for example by clearing X-User.
	// Header edits apply only to this Ingress, so it is rejected there.
	case editsInput && len(args) > 0 && in != serverSnippet:
		return e.request.addLines(args, name == "more_clear_input_headers")
	}
	return errUnsupported
}

// defaultRequestHeaders has, in lower case, the proxy_set_header values that only repeat the built-in template's behavior.
var defaultRequestHeaders = map[string][]string{
	"host":              {"$host", "$http_host", "$best_http_host"},
	"connection":        {"upgrade", "$connection_upgrade", "keep-alive", ""},
	"x-real-ip":         {"$remote_addr"},
	"x-forwarded-for":   {"$remote_addr", "$proxy_add_x_forwarded_for"},
	"x-forwarded-host":  {"$host", "$http_host", "$best_http_host"},
	"x-forwarded-port":  {"$server_port", "$pass_port"},
	"x-forwarded-proto": {"$scheme", "$pass_access_scheme"},
	"x-request-id":      {"$req_id", "$request_id"},
}

func restatesDefault(name, value string) bool {
	name = strings.ToLower(name)
	value = strings.ToLower(value)
	return slices.Contains(defaultRequestHeaders[name], value) || value == "$http_"+strings.ReplaceAll(name, "-", "_")
}

var (
	editableHeaderName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9_.-]{0,99}$`)
	// proxyHeaderName matches the headers that frame a message, control its connection, or that proxies rely on.
	proxyHeaderName = regexp.MustCompile(`(?i)^(content-length|transfer-encoding|te|trailer|expect|(proxy-)?connection|keep-alive|upgrade|` +
		`http2-settings|sec-websocket-(key|accept)|host|cdn-loop|x-forwarded-for|x-holdfast-.*)$`)
	printableASCII = regexp.MustCompile(`^[\t -~]*$`)
)

func (l *headerList) add(name, value string) error {
	switch {
	case !editableHeaderName.MatchString(name):
		return errors.New("has an option, a wildcard or an invalid header name")
	case proxyHeaderName.MatchString(strings.ReplaceAll(name, "_", "-")):
		return withValue(name, errors.New("changes a header that the proxy controls"))
	case !printableASCII.MatchString(value):
		return withValue(name, errors.New("has a value that is not one line of ASCII text"))
	}
	*l = append(*l, editedHeader{strings.ToLower(name), strings.TrimSpace(value)})
	return nil
}

// addLines adds arguments of the form "Name: value" or "Name".
func (l *headerList) addLines(lines []string, withoutValues bool) error {
	for _, line := range lines {
		name, value, _ := strings.Cut(line, ":")
		if withoutValues {
			value = ""
		}
		if err := l.add(strings.TrimRight(name, " "), value); err != nil {
			return err
		}
	}
	return nil
}

// directiveName matches the names of common nginx directives. Errors quote only these, because any other word may be
// a misplaced credential.
var directiveName = regexp.MustCompile(`^(allow|deny|return|rewrite|set|expires|internal|include|satisfy|gzip|root|alias|if|location|map|break|charset|etag|index|resolver|mirror|modsecurity|` +
	`brotli|types|autoindex|sendfile|http2|` +
	`(add|more|proxy|grpc|auth|ssl|limit|client|gzip|sub|error|access|try|real|set|keepalive|large|rewrite|content|header|body|log|default|server|send|chunked|fastcgi|modsecurity|` +
	`mirror|brotli|http2|underscores|ignore|absolute|port|merge|tcp|opentracing|opentelemetry|uwsgi|lua|charset|valid)_[a-z_]{1,32})$`)

func isDirectiveName(word string) bool {
	return directivesByName[word] != nil || directiveName.MatchString(word)
}

// directiveLabel returns " (WORD)" for an error message, or "" if the word is not safe to quote.
func directiveLabel(word string) string {
	if !isDirectiveName(word) {
		return ""
	}
	return " (" + word + ")"
}
