package redact

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
)

func TestForOutput_KeepsOnlyPublicQuotations(t *testing.T) {
	const template = "frontend main\n  timeout sever 5s\n  # admin pass\n  stats auth root:Literal9\n"
	output := &checkpoint.Output{
		Configuration: []byte(template + "  Hunter2-pass admin-pass swordfish ab'cd Op\"en\"Sesame 12 4711 correct horse\n" +
			`  acl ok hdr(Authorization) "Bearer Zq7.t0ken"`),
		Artifacts: []checkpoint.Artifact{{
			Descriptor: checkpoint.Descriptor{RuntimePath: "maps/a.map"}, Content: []byte("198.51.100.0/24 wJalrXUtnFEMIbPxRfiCY\n"),
		}},
	}
	tests := []struct{ name, text, want string }{
		{"template text", "parsing [haproxy.cfg:12] : 'timeout' supports 'client' (got 'sever')", ""},
		{"file and line", "at line 12 of file 'maps/a.map'", ""},
		{"rendered word", "unknown keyword 'Hunter2-pass' in 'frontend' section", "unknown keyword '[redacted]' in 'frontend' section"},
		{"made of template words", "got 'admin-pass', admin-pass.", "got '[redacted]', [redacted]."},
		{"looks like a keyword", "got 'swordfish' and 'sword'", "got '[redacted]' and '[redacted]'"},
		{"changed case", "header hunter2-PASS", "header [redacted]"},
		{"contains a quotation mark", "got 'ab'cd' here", "got '[redacted]'[redacted]' here"},
		{"unquoted by HAProxy", "proxy OpenSesame", "proxy [redacted]"},
		{"unquoted words", "near correct horse, port 4711", "near [redacted] [redacted], port [redacted]"},
		{"joined to other text", "server main/swordfish:80", "server [redacted]"},
		{"one character", "unexpected character 'H'", "unexpected character '[redacted]'"},
		{"file content", "<198.51.100.0/24> near alrXUtnFEM", "<[redacted]> near [redacted]"},
		{"cut off", "near ...fish Hunt …", "near [redacted] [redacted] …"},
		{"long list of keywords", "expects " + strings.Repeat("'sc-inc-gpc0(*)', ", 300) + "but got 'sever'. Did you mean 'server' maybe ?",
			"expects a valid keyword, but got 'sever'. Did you mean 'server' maybe ?"},
		{"bearer token", "got 'Bearer Zq7.t0ken' near Zq7.t0ken", "got '[redacted]' near [redacted]"},
		{"literal credential", "got 'root:Literal9'", "got '[redacted]'"},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			if tc.want == "" {
				tc.want = tc.text
			}
			if diff := cmp.Diff(tc.want, ForOutput(output, template).Message(tc.text)); diff != "" {
				t.Errorf("Message() (-want +got):\n%s", diff)
			}
		})
	}
}

func FuzzMessage(f *testing.F) {
	f.Add("unknown keyword '", "' in section")
	f.Add(`"`, strings.Repeat("ä", maxTextBytes))
	f.Add("can't use `", "")
	f.Fuzz(func(t *testing.T, before, after string) {
		const secret = "Zq7Hunter2"
		if got := ForTemplate(nil, []string{"alice:" + secret}).Message(before + " " + secret + " " + after); strings.Contains(got, secret) {
			t.Errorf("Message() = %q", got)
		}
	})
}
