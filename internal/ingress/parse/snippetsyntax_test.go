package parse

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestParseDirectives_SplitsWords(t *testing.T) {
	got, err := parseDirectives("# a; comment\n a \"b; #{\\\"\" '' ${c}d;e # f;\n'g\\n';")
	if diff := cmp.Diff([]directive{{words: []string{"a", `b; #{"`, "", "${c}d"}}, {words: []string{"e", "g\n"}}}, got, cmp.AllowUnexported(directive{})); err != nil || diff != "" {
		t.Errorf("error = %v, directives (-want +got):\n%s", err, diff)
	}
}

func TestParseDirectives_RejectsOtherSyntax(t *testing.T) {
	for _, text := range []string{"a", ";", "a;;", `a "b;`, `a "b"c;`, `a b"c;d";`, "a b#c; deny all;\n;", `a b\;`, "if ($a) { b; }", "a; }", "location / { a;", "location / { location /a {} }", strings.Repeat("a;", maxSnippetBytes)} {
		if got, err := parseDirectives(text); err == nil {
			t.Errorf("parseDirectives(%.40q) = %.40v, want an error", text, got)
		}
	}
}
