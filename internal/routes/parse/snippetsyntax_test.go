package parse

import (
	"errors"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestParseDirectives_SplitsWords(t *testing.T) {
	got, err := parseDirectives("# a; comment\n a \"b; #{\\\"\" '' ${c}d#e;e # f;\n'g\\n';")
	if diff := cmp.Diff([]directive{{words: []string{"a", `b; #{"`, "", "${c}d#e"}}, {words: []string{"e", "g\n"}}}, got, cmp.AllowUnexported(directive{})); err != nil || diff != "" {
		t.Errorf("error = %v, directives (-want +got):\n%s", err, diff)
	}
}

func TestParseDirectives_RejectsOtherSyntax(t *testing.T) {
	for _, text := range []string{"a", ";", "a;;", `a "b;`, `a "b"c;`, `a b"c;d";`, `a "b"#c;`, `a b\;`, "map $a { b; }", "if ($a) { if ($b) { c; } }", `a "b");`, "a; }", "location / { a;", "location / { location /a {} }", strings.Repeat("a;", maxSnippetBytes)} {
		if got, err := parseDirectives(text); err == nil {
			t.Errorf("parseDirectives(%.40q) = %.40v, want an error", text, got)
		}
	}
}

func TestBlock_NamesMissingSemicolon(t *testing.T) {
	for text, directive := range map[string]string{
		"allow 10.0.0.0/8\ndeny all;":        "1 (allow)",
		"allow 10.0.0.0/8; deny all":         "2 (deny)",
		"location /a { deny all }":           "1 (deny)",
		"deny ::1 location /a { deny all; }": "1 (deny)",
		"add_header A b\nadd_header C d;":    "1 (add_header)",
	} {
		want := "directive " + directive + " " + errNoSemicolon.Error()
		if err := new(block).parse(text, configurationSnippet); err == nil || err.Error() != want {
			t.Errorf("parse(%q) = %v, want %s", text, err, want)
		}
	}
}

func TestBlock_TellsUnsupportedFromMalformed(t *testing.T) {
	for text, want := range map[string]error{
		"if ($a) { return 403; }":                       errUnsupported,
		`if ($a = "b") { return 403; }`:                 errUnsupported,
		"location /a { if ($a ~ 'b') { return 403; } }": errUnsupported,
		"limit_except GET { allow ::1; deny all; }":     errUnsupported,
		`add_header A "b"c;`:                            errMalformed,
		"add_header A {b};":                             errMalformed,
	} {
		if err := new(block).parse(text, configurationSnippet); !errors.Is(err, want) {
			t.Errorf("parse(%q) = %v, want %v", text, err, want)
		}
	}
}

func TestBlock_AdvisesOnlyWhatItAccepts(t *testing.T) {
	for _, tc := range []struct{ text, want, unwanted string }{
		{"rewrite ^ $request_uri;", "variable $request_uri in", "break"},
		{"rewrite ^ /a${uri} last;", "variable ${uri} in", "break"},
		{"rewrite ^ /a?b=$arg_c break;", "variable $arg_c in", "redirect"},
		{"rewrite ^ /a?key=$hunter2;", "unsupported variable", "hunter2"},
		{"rewrite ^ /a%20b;", "without escapes", "break"},
		{"limit_except GET { allow ::1; deny all; }", "requestRules", "GET"},
		{"gzip on; location /a { limit_except GET { deny all; } }", "inside another block", "GET"},
		{"limit_except hunter2 { deny all; }", "needs methods among GET", "hunter2"},
		{"limit_except GET { deny all; } limit_except PUT { deny all; }", "list all methods in one", "PUT"},
		{"if ($request_method = 'OPTIONS') { return 204; }", "enable-cors", "OPTIONS"},
		{"if($request_method !~ ^(GET|POST)$ ) { return 405; }", "a space after if", "GET"},
		{"if ($host = a) { add_header A b; return 403; }", "use only return", "requestRules"},
		{"if ($host = a) { }", "use only return", "requestRules"},
		{"if ($host = a);", "use only return", "requestRules"},
		{"if ($host = a) { rewrite ^ /b break; }", "redirect or permanent", "requestRules"},
		{"if ($hunter2 = a) { return 403; }", "test one of $host", "hunter2"},
		{"if ($host > hunter2) { return 403; }", "use one of =", "hunter2"},
		{"if $host = hunter2 { return 403; }", "in parentheses", "hunter2"},
		{"if ( ) { return 403; }", "in parentheses", "hunter2"},
		{"if ($host != $hunter2) { return 403; }", "a fixed text", "hunter2"},
		{"if ($host ~ hunter2[) { return 403; }", "RE2", "hunter2"},
		{"if ($host = " + strings.Repeat("a", maxConditionBytes) + ") { return 403; }", "up to 256", "aaa"},
		{`if ($host ~ ^www\.(.*)) { return 301 https://$1$request_uri; }`, "from-to-www-redirect", "requestRules"},
		{"if ($host != a) { return 301 https://$server_name; }", "name the host", "requestRules"},
		{"if ($request_uri ~ token=hunter2) { return 403; }", "in $uri", "hunter2"},
		{"if ($request_uri ~* (union|select)) { return 403; }", "in $uri", "union"},
		{"if ($request_uri = /a?b) { return 301 /; }", "in $uri", "requestRules"},
	} {
		err := new(block).parse(tc.text, configurationSnippet)
		if err == nil || !strings.Contains(err.Error(), tc.want) || strings.Contains(err.Error(), tc.unwanted) {
			t.Errorf("parse(%q) = %v, want %q and not %q", tc.text, err, tc.want, tc.unwanted)
		}
	}
}
