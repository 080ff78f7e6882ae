package policy

import (
	"net/textproto"
	"net/url"
	"regexp"
	"strings"
)

// Template is a text with nginx variables, written as $name or ${name}.
type Template string

// MaxExpandedBytes bounds the values that Expand inserts into one template.
const MaxExpandedBytes = 64 << 10

var variablePattern = regexp.MustCompile(`\$(?:\{\w+\}|\w*)`)

// Expand replaces each variable with its value. ok is false if a variable is unknown or the values are too long.
func (t Template) Expand(lookup func(name string) (string, bool)) (text string, ok bool) {
	ok = true
	size := 0
	text = variablePattern.ReplaceAllStringFunc(string(t), func(variable string) string {
		if !ok {
			return ""
		}

		value, known := lookup(strings.Trim(variable, "${}"))
		size += len(value)
		ok = known && size <= MaxExpandedBytes
		return value
	})
	return text, ok
}

// Valid reports whether Request.Variable knows all variables of the template.
func (t Template) Valid() bool {
	_, ok := t.Expand(new(Request).Variable)
	return ok
}

// Request is a client's request, from which variables take their values.
type Request struct {
	Method string
	Scheme string
	// Host is in lower case, and has no port.
	Host string
	// URI is the path and the query, as the client sent them.
	URI    string
	Client string
	Header textproto.MIMEHeader
	// Response has the headers from the authentication server, once it has responded.
	Response textproto.MIMEHeader
}

// Variable returns the value that a variable has in ingress-nginx.
func (r *Request) Variable(name string) (value string, known bool) {
	_, query, _ := strings.Cut(r.URI, "?")
	switch name {
	case "scheme", "pass_access_scheme":
		return r.Scheme, true
	case "host", "server_name":
		return r.Host, true
	case "best_http_host":
		return r.Header.Get("Host"), true
	case "request_method":
		return r.Method, true
	case "request_uri":
		return r.URI, true
	case "escaped_request_uri":
		return url.QueryEscape(r.URI), true
	case "args", "query_string":
		return query, true
	case "is_args":
		if query == "" {
			return "", true
		}
		return "?", true
	case "remote_addr", "proxy_add_x_forwarded_for":
		return r.Client, true
	case "req_id", "request_id":
		return r.Header.Get("X-Request-Id"), true
	}

	dashed := strings.ReplaceAll(name, "_", "-")
	if header, ok := strings.CutPrefix(dashed, "http-"); ok {
		return r.Header.Get(header), true
	}
	if header, ok := strings.CutPrefix(dashed, "upstream-http-"); ok {
		return r.Response.Get(header), true
	}
	return "", false
}

// HasParentSegment reports whether a server could read a segment of the path as "..".
func HasParentSegment(path string) bool {
	decoded, err := url.PathUnescape(path)
	return err != nil || parentSegment.MatchString(decoded)
}

var parentSegment = regexp.MustCompile(`(?i)[/\\](?:\.|%2e){2}(?:$|[/\\;%])`)

// IsTransportHeader reports whether a header describes a connection or the framing of a message. Such a header must
// not be copied from one message to another.
func IsTransportHeader(name string) bool {
	switch strings.ToLower(name) {
	case "host", "connection", "proxy-connection", "keep-alive", "upgrade", "te", "trailer", "transfer-encoding", "content-length",
		"expect":
		return true
	}
	return false
}
