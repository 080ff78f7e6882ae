package selection

import "testing"

func TestSummarizeAlerts(t *testing.T) {
	tests := []struct{ name, output, want string }{
		{
			name: "keeps only alerts and removes process IDs",
			output: "[NOTICE]   (15001) : haproxy version is 2.6.12\n[ALERT]    (15001) : config : parsing [haproxy.cfg:3] : unknown keyword 'x'\n" +
				"[ALERT]    (15001) : config : Fatal errors found in configuration.\n",
			want: "parsing [haproxy.cfg:3] : unknown keyword 'x'; Fatal errors found in configuration.",
		},
		{name: "keeps text in another format", output: "cannot bind socket\n", want: "cannot bind socket"},
		{name: "keeps notices if there are no alerts", output: "[NOTICE]   (1) : a\n\n[WARNING]  (2) : b\n", want: "a; b"},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			if got := SummarizeAlerts(tc.output); got != tc.want {
				t.Errorf("SummarizeAlerts() = %q, want %q", got, tc.want)
			}
		})
	}
}
