package ingress

import (
	"errors"
	"fmt"
	"net/url"
	stdpath "path"
	"regexp"
	"strconv"
	"strings"

	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/utils/ptr"
)

// maxPathBytes keeps a route's row within one command of HAProxy's runtime API. A longer row would turn every
// change of its map into a reload.
const maxPathBytes = 8192

// canonicalPath validates an Ingress path and normalizes it the way request paths are normalized
// for matching. A prefix matches whole segments, so it is returned with a trailing slash.
func canonicalPath(p *networkingv1.HTTPIngressPath) (path string, exact bool, err error) {
	kind := ptr.Deref(p.PathType, networkingv1.PathTypeImplementationSpecific)
	path = p.Path
	regexpChars := "" // characters that indicate a regular expression
	switch kind {
	case networkingv1.PathTypeImplementationSpecific:
		regexpChars = `()[]{}|^$*\`
		// Cloud load balancers use a trailing /* to mean a prefix.
		if strings.HasSuffix(path, "/*") {
			path = strings.TrimSuffix(path, "*")
		}
	case networkingv1.PathTypePrefix:
		regexpChars = `|^*{}\` // ordinary paths can contain parentheses
	}
	if strings.ContainsAny(path, regexpChars) || regexpChars != "" && strings.Contains(path, ".+") {
		return "", false, errors.New("the path looks like a regular expression; set the annotation " + ingressNginx + "use-regex to true, or use a prefix")
	}
	if strings.ContainsAny(path, "?#") {
		return "", false, errors.New("the path must not contain a query (?) or a fragment (#)")
	}
	if path == "" {
		path = "/"
	}
	if path[0] != '/' {
		return "", false, errors.New("the path must start with a slash")
	}
	if path = normalizePath(escape(path)); len(path) > maxPathBytes {
		return "", false, fmt.Errorf("the path has %d bytes, the limit is %d", len(path), maxPathBytes)
	}
	if kind == networkingv1.PathTypeExact {
		return path, true, nil
	}
	return strings.TrimRight(path, "/") + "/", false, nil
}

// pathParameters matches the ";key=value" part of a path segment, which many servers ignore.
var pathParameters = regexp.MustCompile(`;[^/]*`)

// normalizePath decodes %2F, removes path parameters and resolves dot segments and repeated
// slashes. It must match the request rules in manifests/examples/ingress.yaml.
func normalizePath(path string) string {
	if strings.ContainsAny(path, "%;") {
		path = pathParameters.ReplaceAllString(strings.ReplaceAll(path, "%2F", "/"), "")
	}
	if clean := stdpath.Clean(path); clean == "/" || !strings.HasSuffix(path, "/") {
		return clean
	}
	return stdpath.Clean(path) + "/"
}

// escape percent-encodes a path to match the result of the template's normalize-uri rules:
// unreserved characters are decoded, and other escapes are upper-cased.
func escape(path string) string {
	var out strings.Builder
	for i := 0; i < len(path); i++ {
		c := path[i]
		switch {
		case c == '%' && i+2 < len(path) && isHex(path[i+1]) && isHex(path[i+2]):
			if plain, _ := url.PathUnescape(path[i : i+3]); isUnreserved(plain[0]) {
				out.WriteByte(plain[0])
			} else {
				out.WriteString(strings.ToUpper(path[i : i+3]))
			}
			i += 2
		case c <= ' ' || c >= 0x7f || strings.IndexByte("%\"#<>?`{}", c) >= 0:
			fmt.Fprintf(&out, "%%%02X", c)
		default:
			out.WriteByte(c)
		}
	}
	return out.String()
}

func isUnreserved(c byte) bool {
	return 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' || '0' <= c && c <= '9' || strings.IndexByte("-._~", c) >= 0
}

func isHex(c byte) bool { return strings.IndexByte("0123456789abcdefABCDEF", c) >= 0 }

// quoteTruncated quotes at most 80 bytes of a string for use in a message.
func quoteTruncated(path string) string {
	const maxBytes = 80
	if len(path) > maxBytes {
		return fmt.Sprintf("%q…", path[:maxBytes])
	}
	return strconv.Quote(path)
}
