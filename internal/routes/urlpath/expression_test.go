package urlpath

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
		e, err := ParseExpression(source, false)
		got := fmt.Sprint(err)
		if err == nil {
			got = fmt.Sprint(e.Pattern, " ", e.Prefix, " ", e.MaxPathBytes)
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
		e, err := ParseExpression(source, false)
		if err != nil {
			return
		}
		isUnusual := func(r rune) bool { return r <= ' ' || r >= unicode.MaxASCII }
		if strings.ContainsFunc(e.Pattern, isUnusual) {
			t.Fatalf("pattern %q does not fit into a map key", e.Pattern)
		}
		original, err := regexp.Compile("(?s)^(?:" + source + ")")
		path = "/" + path
		if err != nil || strings.ContainsFunc(path, isUnusual) || strings.Contains(path, "//") {
			return
		}
		printed := regexp.MustCompile(`(?s)^a\.example\|` + e.Pattern)
		matches := printed.MatchString("a.example|" + path)
		if matches != original.MatchString(path) || printed.MatchString("a.example.org|"+path) || matches && !strings.HasPrefix(Lower(path)+"/", e.Prefix) {
			t.Errorf("%q is printed as %q with the prefix %q, which differs for %q", source, e.Pattern, e.Prefix, path)
		}
	})
}

func TestLiteralPrefix(t *testing.T) {
	for expression, want := range map[string]string{
		"/a(/|$)(.*)": "/a/", "^/a/.*": "/a/", "/a/?(.*)": "/a", "/ab*": "/a", "/a.+": "/a", "/a$": "/a/", "/a|/b": "/", `/a\(|/b`: "/",
		"(?i)/a": "/", "/a b/(x)": "/a%20b/", "relative": "/", "/a/../b/(x)": "/b/",
		"/a[(]|/b": "/", "/a[](]|/b": "/", "/a[^](]|/b": "/", "/a[[:alpha:](]|/b": "/", `/a[\](]|/b`: "/", `/a\Q(\E|/b`: "/", "/a(?#()|/b": "/",
		"/a/[|]": "/a/", "/a(/|$)?x": "/a", "/a($|/)*x": "/a", "/a(/|$){0,1}x": "/a",
	} {
		if got := LiteralPrefix(expression); got != want {
			t.Errorf("literalPrefix(%q) = %q, want %q", expression, got, want)
		}
	}
}
