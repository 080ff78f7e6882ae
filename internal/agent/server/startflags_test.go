package server

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/holdfast-project/holdfast/internal/agent/api"
)

// Whether an unresolvable server name is accepted depends on the master's -dr option. The result
// and the error message must follow the master's actual options. See haproxy/haproxy #2176 and
// openshift/router #656.
func TestReload_UnresolvableNamesFollowMasterFlags(t *testing.T) {
	t.Parallel()
	tests := []struct {
		init    string // init-addr
		server  string
		withDR  bool
		without bool
	}{
		{"", "127.0.0.1:80", true, true},
		{"", "localhost:80", true, true},
		{"", "name.invalid:80", true, false},
		{" init-addr last,libc,none", "name.invalid:80", true, true},
		{" init-addr libc", "name.invalid:80", true, false},
	}
	for _, withDR := range []bool{true, false} {
		t.Run(fmt.Sprintf("master with -dr: %t", withDR), func(t *testing.T) {
			t.Parallel()
			p := newStoppedPod(t)
			if withDR {
				p.startHAProxy()
			} else {
				p.startHAProxyWith()
			}
			p.startAgent()
			if state := p.state(true); slices.Contains(state.StartFlags, "-dr") != withDR || !slices.Contains(state.StartFlags, "-W") {
				t.Errorf("start flags %q", state.StartFlags)
			}
			for _, tc := range tests {
				o := output{api.ConfigPath: p.output("x")[api.ConfigPath] +
					fmt.Sprintf("    use_backend b if { path /b }\nbackend b\n    server s %s%s\n", tc.server, tc.init)}
				want := tc.without
				if withDR {
					want = tc.withDR
				}
				result := p.apply(o)
				if result.OK != want {
					t.Errorf("server %s%s: loaded %t, want %t: %+v", tc.server, tc.init, result.OK, want, result.Error)
				}
				if !result.OK && !strings.Contains(result.Error.Message, "name.invalid") {
					t.Errorf("server %s%s: error %q does not name the host", tc.server, tc.init, result.Error.Message)
				}
			}
		})
	}
}
