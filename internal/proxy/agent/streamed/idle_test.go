package streamed

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/internal/endpoints"
)

func TestWithIdleKeywords(t *testing.T) {
	// A + marks where the keywords belong.
	for name, marked := range map[string]string{
		"backend":                    "backend a\n    server s /run/a.sock+\n    server t 192.0.2.1:80 ssl+\n",
		"listen":                     "listen a\n\tserver s 192.0.2.1:80+",
		"comment":                    "backend a\n    server s 192.0.2.1:80+ # it's the first\r\n    # server t 192.0.2.1:80\n",
		"quoted number sign":         "backend a\n    server s 192.0.2.1:80 cookie \"a#b\"\n",
		"quoted address":             "backend a\n    server s \"${POD_IP}:80\"+\n",
		"other section":              "backend a\nring logs\n    server s 192.0.2.1:514\n",
		"own delay":                  "backend a\n    server s 192.0.2.1:80 pool-purge-delay 1m\n    server t 192.0.2.1:81+\n",
		"own default":                "backend a\n    default-server pool-purge-delay 0\n    server s 192.0.2.1:80\nbackend b\n    server s 192.0.2.1:80+\n",
		"a tenant uses it as a name": "backend pool-purge-delay\n    default-server sni str(pool-purge-delay)\n    server s 192.0.2.1:80+\n",
	} {
		t.Run(name, func(t *testing.T) {
			got := withIdleKeywords([]byte(strings.ReplaceAll(marked, "+", "")))
			if diff := cmp.Diff(strings.ReplaceAll(marked, "+", IdleKeywords), string(got)); diff != "" {
				t.Errorf("configuration (-want +got):\n%s", diff)
			}
		})
	}
}

func TestDerives_AcceptsTheFillOfThePreviousRelease(t *testing.T) {
	const config = "backend a\n    server s 192.0.2.9:80\nbackend b\n    # holdfast:service web/shop:80 limit=0\n"
	o, err := ParseOutput([]byte(config))
	if err != nil {
		t.Fatal(err)
	}

	answer := endpoints.Answer{Ready: []netip.AddrPort{netip.MustParseAddrPort("192.0.2.1:80")}}
	current := string(o.fill(func(string) endpoints.Answer { return answer }, map[string]serverLines{}))
	for filled, want := range map[string]bool{
		current: true,
		config + "    server srv-192-0-2-1-80 192.0.2.1:80 weight 1\n":     true,
		strings.ReplaceAll(current, "200ms", "1h"):                         false,
		strings.Replace(current, "backend a", "backend a"+IdleKeywords, 1): false,
	} {
		if got := o.Derives([]byte(filled)); got != want {
			t.Errorf("Derives(%q) = %t, want %t", filled, got, want)
		}
	}
}
