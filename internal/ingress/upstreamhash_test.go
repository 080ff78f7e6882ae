package ingress

import (
	"fmt"
	"strings"
	"testing"
)

func TestUpstreamHash_KeepsOnlyKnownVariables(t *testing.T) {
	for value, want := range map[string]string{
		"${request_uri}-text": "map[path: query:]", "$host$binary_remote_addr": "map[client: host:]", "text": "map[]",
		"$http_X_User $cookie_a_b$arg_c": "map[arg:c cookie:a_b http:x-user]", "$arg_a\n%[src],(.*)": "map[arg:a]",
		"$": "", "${uri": "", "$pid": "", "$http_": "", "$arg_a$arg_b": "", "$arg_" + strings.Repeat("a", 300): "",
	} {
		var h upstreamHash
		got := ""
		if parseUpstreamHash(&h, value) == nil {
			got = fmt.Sprint(h.parts)
		}
		if got != want {
			t.Errorf("parts of %q = %q, want %q", value, got, want)
		}
	}
}
