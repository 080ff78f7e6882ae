package syntax

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestReaders_AgreeOnComments(t *testing.T) {
	type reading struct{ Keyword, Words, Fields string }
	tests := []struct {
		name, line string
		want       reading
	}{
		{"blank", " \t\n", reading{}},
		{"comment", " #bind :80", reading{}},
		{"comment within a word", "\tdefaults#a b", reading{"defaults", "defaults", "defaults"}},
		{"quoted", `crt "a #b" # c`, reading{"crt", "crt|a #b", `crt|"a|#b"`}},
		{"quoted within a word", `a b'c d'e "" f$!\ g`, reading{"a", "a|bc de|f$! g", `a|b'c|d'e|""|f$!\|g`}},
		{"escaped", `crt a\#b`, reading{"crt", "crt|a#b", `crt|a\#b`}},
		{"variables", `bind "${A-"#}:$B" # c`, reading{"bind", `bind|${A-"#}:$B`, `bind|"${A-"#}:$B"`}},
		{"unterminated variable", `bind "${A`, reading{"bind", "bind|${A", `bind|"${A`}},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			got := reading{Keyword(tc.line), strings.Join(Words(tc.line), "|"), strings.Join(Fields(tc.line), "|")}
			if diff := cmp.Diff(tc.want, got); diff != "" {
				t.Errorf("reading %q (-want +got):\n%s", tc.line, diff)
			}
		})
	}
}
