package server

import (
	"fmt"
	"net"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/test/framework/effort"
)

func TestParseListeners(t *testing.T) {
	tests := []struct {
		name   string
		config string
		podIP  string
		want   []string
	}{
		{name: "address", config: "frontend a\n  bind 10.0.0.1:80 ssl\n", want: []string{"2 10.0.0.1:80"}},
		{name: "wildcards", config: "bind :80,*:81,:::82,[::]:83", want: []string{"1 0.0.0.0:80", "1 0.0.0.0:81", "1 [::]:82", "1 [::]:83"}},
		{name: "range", config: "bind :65534-65535", want: []string{"1 0.0.0.0:65534", "1 0.0.0.0:65535"}},
		{name: "pod address", config: `bind "${POD_IP}:80"`, podIP: "fd00::1", want: []string{"1 [fd00::1]:80"}},
		{name: "unknown pod address", config: `bind "${POD_IP}:80"`},
		{name: "other variable", config: `bind "${OTHER}:80"`},
		{name: "host name", config: "bind localhost:80"},
		{name: "other protocols", config: "bind unix@/run/a.sock\nbind quic4@:443"},
		{name: "foreign address", config: "bind 192.0.2.1:80 transparent"},
		{name: "comment and other keyword", config: "# bind :80\nbind-process 1"},
		{name: "quotes and trailing comment", config: "bind ':80' # not disabled", want: []string{"1 0.0.0.0:80"}},
		{name: "conditional block", config: ".if 0\n.if 1\n.endif\nbind :80\n.endif\nbind :81", want: []string{"6 0.0.0.0:81"}},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			var got []string
			for _, l := range parseListeners(tc.config, tc.podIP) {
				got = append(got, fmt.Sprint(l.Line, " ", l.Address))
			}
			if diff := cmp.Diff(tc.want, got); diff != "" {
				t.Errorf("parseListeners (-want +got):\n%s", diff)
			}
		})
	}
}

func FuzzParseListeners(f *testing.F) {
	f.Add("bind :1-65535,[::]:1-65535\n.endif\nbind \"${POD_IP}:80\"", "10.0.0.1")
	f.Fuzz(func(t *testing.T, config, podIP string) {
		if got := len(parseListeners(config, podIP)); got > maxListeners {
			t.Errorf("got %d listeners, want at most %d", got, maxListeners)
		}
	})
}

// HAProxy would refuse connections for two seconds while it retries the address.
func TestApply_RejectsUnbindableAddressWithoutReload(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	p := newPod(t)
	p.mustLoad(p.withLiteralAddress("before"))
	held, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	defer held.Close()
	reloads := func() int64 {
		seen, err := p.agent.haproxy.Observe(t.Context())
		must(t, err)
		return int64(seen.Reloads)
	}
	neighbor, err := net.Listen("tcp", fmt.Sprint("127.0.0.77:", p.port))
	must(t, err)
	defer neighbor.Close()
	for _, address := range []string{
		held.Addr().String(), fmt.Sprint(":", held.Addr().(*net.TCPAddr).Port), "192.0.2.1:8080", "fe80::1:8080",
		// Other addresses for a port on which HAProxy already listens.
		fmt.Sprintf(`"192.0.2.77:%d" v6only`, p.port), fmt.Sprintf(`"2001:db8::77:%d" v6only`, p.port), neighbor.Addr().String(), fmt.Sprint(":", p.port),
	} {
		before := p.state(true)
		want := reloads()
		result := p.apply(output{api.ConfigPath: p.output("after")[api.ConfigPath] + "    bind " + address + "\n"})
		checkRejected(t, before, result, p.state(true), "cannot bind")
		if got := reloads(); got != want {
			t.Errorf("bind %s: HAProxy was reloaded %d times, want %d", address, got, want)
		}
	}
}

func TestApply_AddsAddressToPortInUseByHAProxy(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	p := newPod(t)
	p.mustLoad(p.withLiteralAddress("before"))
	p.mustLoad(output{api.ConfigPath: fmt.Sprintf("%s    bind 127.0.0.77:%d\n", p.config("after"), p.port)})
}

// withLiteralAddress returns an output whose listener the agent recognizes, although it is not told the pod's IP.
func (p *pod) withLiteralAddress(body string) output {
	return output{api.ConfigPath: strings.ReplaceAll(p.config(body), "${POD_IP}", "127.0.0.1")}
}
