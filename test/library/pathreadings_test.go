package library

import (
	"net/http"
	"net/url"
	"path"
	"regexp"
	"strings"
	"testing"

	"github.com/holdfast-project/holdfast/test/framework/effort"
)

var (
	servletParameters = regexp.MustCompile(`;[^/]*`)
	urlAuthority      = regexp.MustCompile(`^//+[^/]*`)
	escapedDot        = regexp.MustCompile(`(?i)%2e`)
)

// pathReadings model how servers derive the path that selects a handler. An empty result means
// that the server rejects the request.
var pathReadings = map[string]func(target string) string{
	"Express": func(target string) string { return target },
	"Go":      decodePath,
	"nginx":   func(target string) string { return cleanPath(decodePath(target)) },
	"Tomcat": func(target string) string {
		return cleanPath(decodePath(servletParameters.ReplaceAllString(target, "")))
	},
	"Node's URL parser": func(target string) string {
		target = urlAuthority.ReplaceAllString(strings.ReplaceAll(target, `\`, "/"), "")
		var segments []string
		for _, segment := range strings.Split(strings.TrimPrefix(target, "/"), "/") {
			switch escapedDot.ReplaceAllString(segment, ".") {
			case ".":
			case "..":
				segments = segments[:max(0, len(segments)-1)]
			default:
				segments = append(segments, segment)
			}
		}
		return "/" + strings.Join(segments, "/")
	},
}

func decodePath(target string) string {
	decoded, _ := url.PathUnescape(target)
	return decoded
}

func cleanPath(p string) string {
	if p == "" {
		return ""
	}
	return path.Clean(p)
}

func isBelow(p, prefix string) bool { return strings.HasPrefix(p+"/", prefix+"/") }

// spellings returns paths that have up to two special tokens at one place in the given path: after
// the first slash, or before or after one of its separators.
func spellings(plain string) (out []string) {
	tokens := []string{"", "/", "x/", "/x", ".", "/..", "%2e", ";", ";x", "%2F", "%2fx", "%%32Fx", "%2%46x", `\`, "%5C", "%3B"}
	for at := 1; at <= len(plain); at++ {
		if at < len(plain) && plain[at] != '/' && plain[at-1] != '/' {
			continue
		}
		for _, first := range tokens {
			for _, second := range tokens {
				out = append(out, plain[:at]+first+second+plain[at:])
			}
		}
	}
	return out
}

func TestIngressLibrary_NoReadingOfAPathBypassesProtection(t *testing.T) {
	const allowList = "allowlist-source-range: 192.0.2.0/24"
	objects := startApp(t, respondOK) + annotatedYAML("/admin", allowList) + withPath("/api/closed", annotatedYAML("/closed", "auth-type: basic")) +
		withPath("/admin/public", annotatedYAML("/exception", "proxy-read-timeout: '30'"))
	address := serveOnTCP(t, objects, unchanged)
	isProtected := func(p string) bool {
		return isBelow(p, "/api/closed") || isBelow(p, "/admin") && !isBelow(p, "/admin/public")
	}

	targets := []string{"/admin/%70ublic", "/admin/..%%32Fx", "/;%2Fx/admin", "/;%%32Fx/admin", "/;a%2fb/admin/users"}
	for _, plain := range []string{"/admin", "/api/closed", "/admin/public"} {
		targets = append(targets, spellings(plain)...)
	}
	for _, target := range targets {
		for server, read := range pathReadings {
			if !isProtected(read(target)) {
				continue
			}
			if got := getFrom(t, "127.0.0.1", address, target).status; got != http.StatusBadRequest && got != http.StatusForbidden {
				t.Errorf("%s, which %s reads as %s: status = %d, want 400 or 403", target, server, read(target), got)
			}
			break
		}
	}

	// A URL parser ends the host at a backslash, so it reads this target as /admin/.
	connection := dialTCP(t, "", address)
	defer func() { _ = connection.Close() }()
	if got := exchange(t, connection, `GET http://shop.example:1\admin/ HTTP/1.1`, `Host: shop.example:1\admin`).status; got != http.StatusBadRequest {
		t.Errorf("a backslash in the host: status = %d, want 400", got)
	}

	for _, target := range []string{
		"/", "/cart;jsessionid=1", "/a;v=1/b", "/projects/group%2Fname", "/fetch/https://example.com/a", "/%7Ebob/caf%C3%A9%20%25", "/.well-known/x", "/a/./b",
		"/x?next=//a/../b;%2F%%", "/admin/public", "/admin/public/", "/admin/public/a;v=1//b%2Fc",
	} {
		if got := getFrom(t, "127.0.0.1", address, target).status; got != http.StatusOK {
			t.Errorf("the ordinary path %s: status = %d, want 200", target, got)
		}
	}
}

func TestIngressLibrary_NoReadingOfAPathBypassesAnchoredLiteral(t *testing.T) {
	effort.SkipIfShort(t)
	snippet := inServer("location ~ ^/metrics { deny all; } location ~ ^/a/status { deny all; }")
	address := serveOnTCP(t, startApp(t, respondOK)+annotatedYAML("/snippet", snippet), unchanged)
	for _, target := range append(spellings("/metrics"), spellings("/a/status")...) {
		for server, read := range pathReadings {
			if !strings.HasPrefix(read(target), "/a/status") && !strings.HasPrefix(read(target), "/metrics") {
				continue
			}
			if got := getFrom(t, "127.0.0.1", address, target).status; got != http.StatusBadRequest && got != http.StatusForbidden {
				t.Errorf("%s, which %s reads as %s: status = %d, want 400 or 403", target, server, read(target), got)
			}
			break
		}
	}
}
