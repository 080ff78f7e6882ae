package syntax

import (
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestParseCRTListLine(t *testing.T) {
	type result struct {
		Certificate, Options, Filters string
		IsPlain                       bool
	}
	const verify = "verify optional ca-file ca.crt"
	for name, tc := range map[string]struct {
		line string
		want result
	}{
		"blank":                   {" \t\n", result{}},
		"comment":                 {"#a.pem a.example\n", result{}},
		"leading carriage return": {"\ra.pem a.example\n", result{}},
		"no filter":               {"a.pem\n", result{"a.pem", "", "", true}},
		"filters":                 {" a.pem\t*.example  !b.example\r\n", result{"a.pem", "", "*.example !b.example", true}},
		"default certificate":     {"a.pem *\n", result{"a.pem", "", "*", false}},
		"no trailing comment":     {"a.pem # b.example\n", result{"a.pem", "", "# b.example", false}},
		"no Unicode spaces":       {"a.pem a\u00a0b\n", result{"a.pem", "", "a\u00a0b", false}},
		"client CA":               {"a.pem[" + verify + "]a.example\n", result{"a.pem", verify, "a.example", true}},
		"revocation list":         {"a.pem [" + verify + " crl-file ca.crl] a\n", result{"a.pem", verify + " crl-file ca.crl", "a", true}},
		"other option":            {"a.pem [" + verify + " alpn h2] a\n", result{"a.pem", verify + " alpn h2", "a", false}},
		"filter before options":   {"a.pem b [" + verify + "] a\n", result{"a.pem", verify, "a", false}},
		"unclosed bracket":        {"a.pem [a\n", result{"a.pem", "", "a", false}},
		"second bracket":          {"a.pem [" + verify + "] a]\n", result{"a.pem", verify, "a", false}},
		"options first":           {"[a.pem] a\n", result{"a.pem", "", "a", false}},
	} {
		t.Run(name, func(t *testing.T) {
			line := ParseCRTListLine(tc.line)
			got := result{line.Certificate, strings.Join(line.Options, " "), strings.Join(line.Filters, " "), line.IsPlain()}
			if diff := cmp.Diff(tc.want, got); diff != "" {
				t.Errorf("ParseCRTListLine(%q) (-want +got):\n%s", tc.line, diff)
			}
		})
	}
}

// FuzzParseCRTListLine checks that String keeps the meaning of a plain line.
func FuzzParseCRTListLine(f *testing.F) {
	f.Add(" a.pem[verify required ca-file ca.crt ]*.example\t!b.example\n")
	f.Fuzz(func(t *testing.T, text string) {
		line := ParseCRTListLine(text)
		if !line.IsPlain() {
			return
		}

		again := ParseCRTListLine(line.String())
		if !again.IsPlain() || !slices.Equal(line.Words, again.Words) || !slices.Equal(line.Options, again.Options) {
			t.Errorf("line %q becomes %q", text, line)
		}
	})
}
