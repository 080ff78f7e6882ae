package ingress

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"unicode"
)

// expressionCases map a source to its pattern, prefix and path limit, or to a part of its error.
var expressionCases = map[string]string{
	`/App(/|$)(.*)`:                          `/App(/|$)(.*) /app/ 0`,
	`^/?(.*)`:                                `/?(.*) / 0`,
	`/a|/steal`:                              `/(?:a|steal) / 0`,
	`/a(/.*)?$`:                              `/a(?:(/.*))?$ /a 4096`,
	`/v\d+/[^/]+/[^/]+/x`:                    `/v[0-9]+/[^/]+/[^/]+/x /v 4096`,
	`/.*\.(js|css)$`:                         `/.*\.(js|css)$ / 4096`,
	`/(.*)/(.*)/x`:                           `/(.*)/(.*)/x / 256`,
	`/((?!api).*)`:                           `/((?!api).*) / 0`,
	`/(?P<id>[a-f-]{36})`:                    `/([\-a-f]{36,36}) / 0`,
	"/a #\\Q)\n":                             `/a\x20\x23\x29\x0a`,
	`/(a+)+`:                                 "repeats a group",
	`/(?:.|-x)*$`:                            "repeats a group",
	`/.*a.*a.*b`:                             "backtrack",
	`/[a-z]*[A-Z]*[a-z]*0`:                   "backtrack",
	"/" + strings.Repeat("(a|aa)", 30) + "b": "backtrack",
	"/" + strings.Repeat("a?", 30) + "b":     "backtrack",
	`/(*ACCEPT)`:                             "invalid",
	`/(a)\1`:                                 "invalid",
	`/a)|(`:                                  "invalid",
	`/[(?!]`:                                 "invalid",
	`/[ä-ü]`:                                 "not ASCII",
	`/a^`:                                    "after its start",
	strings.Repeat("/a", 300):                "longer than",
}

func TestParseExpression(t *testing.T) {
	for source, want := range expressionCases {
		e, err := parseExpression(source, false)
		got := fmt.Sprint(err)
		if err == nil {
			got = fmt.Sprint(e.pattern, " ", e.prefix, " ", e.maxPathBytes)
		}
		if !strings.Contains(got, want) {
			t.Errorf("parseExpression(%q) = %q, want %q", source, got, want)
		}
	}
}

func FuzzParseExpression(f *testing.F) {
	for source := range expressionCases {
		f.Add(source, "App/a/x")
	}
	f.Fuzz(func(t *testing.T, source, path string) {
		e, err := parseExpression(source, false)
		if err != nil {
			return
		}
		isUnusual := func(r rune) bool { return r <= ' ' || r >= unicode.MaxASCII }
		if strings.ContainsFunc(e.pattern, isUnusual) {
			t.Fatalf("pattern %q does not fit into a map key", e.pattern)
		}
		original, err := regexp.Compile("(?s)^(?:" + source + ")")
		path = "/" + path
		if err != nil || strings.ContainsFunc(path, isUnusual) || strings.Contains(path, "//") {
			return
		}
		printed := regexp.MustCompile(expressionMatch("a.example", e.pattern))
		matches := printed.MatchString("a.example|" + path)
		if matches != original.MatchString(path) || printed.MatchString("a.example.org|"+path) || matches && !strings.HasPrefix(lowerASCII(path)+"/", e.prefix) {
			t.Errorf("%q is printed as %q with the prefix %q, which differs for %q", source, e.pattern, e.prefix, path)
		}
	})
}

func TestDecide_ClosesProtectedExpressionsBeyondTheLimit(t *testing.T) {
	paths := "1 a/a"
	for i := range 8 {
		paths += fmt.Sprintf(" ~x.example/%d/.*/.*/x", i)
	}
	in := inputOf(t, paths+"; 2 b/b ~y.example/.*/.*/x")
	for _, i := range in.Ingresses {
		i.Annotations = annotationsOf("use-regex=true & allowlist-source-range=10.0.0.0/8")
	}
	r := decide(t, in, Options{})
	if closed := closedRoutes(r); len(closed) == 0 || len(closed)+len(r.expressions) != 9 || strings.Contains(summary(r), "b/b") {
		t.Errorf("%d expressions are served: %s", len(r.expressions), summary(r))
	}
}

func TestDecide_RejectsUnsafeRewrites(t *testing.T) {
	for _, annotation := range []string{
		`rewrite-target=/\0`, "rewrite-target=/a\nb c", "rewrite-target=/$request_uri", "rewrite-target=/a|b", "rewrite-target=https://$1.example/",
		"x-forwarded-prefix=/a\r\nX: y", "upstream-vhost=a b", "upstream-vhost=$cookie_x", "use-regex=maybe",
	} {
		in := inputOf(t, "1 a/a x.example/")
		in.Ingresses[0].Annotations = annotationsOf(annotation)
		if got := summary(decide(t, in, Options{})); got != "x.example/ closed_route; AnnotationInvalid a/a" {
			t.Errorf("%q: result = %s, want a closed route", annotation, got)
		}
	}
}
