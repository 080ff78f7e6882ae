package library

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/holdfast-project/holdfast/test/framework/effort"
)

func TestIngressLibrary_UpstreamHashSelectsEndpoint(t *testing.T) {
	effort.SkipIfShort(t)
	// KEY is the part of a request that must select the endpoint, and NOISE must not.
	tests := []struct{ value, source, target, header string }{
		{"${request_uri}-text", "NOISE", "/a?b=KEY", "A: NOISE"},
		{"$host$uri", "NOISE", "/KEY?NOISE", "A: b"},
		{"$binary_remote_addr", "KEY", "/NOISE", "X-Real-IP: 192.0.2.NOISE"},
		{"$http_x_user", "NOISE", "/NOISE", "A-X-User: NOISE\r\nX-User-B: NOISE\r\nX-USER: \\1%[src];KEY\r\nB: NOISE"},
		{"$cookie_SID", "NOISE", "/", "Cookie: aSID=NOISE; SID=KEY; b=NOISE"},
		{"$cookie_first", "NOISE", "/", "Cookie: first=KEY; big=NOISE" + strings.Repeat("x", 12000)},
		{"$arg_room", "NOISE", "?xroom=NOISE&room=KEY&b=NOISE", "A: b"},
		{"$arg_room$cookie_absent$http_absent", "NOISE", "?room=KEY", "Cookie: a=NOISE"},
	}
	var objects string
	var endpoints []string
	for i := range 4 {
		site := startApp(t, func(w http.ResponseWriter, _ *http.Request) { _, _ = fmt.Fprint(w, i) })
		at := strings.LastIndex(site, "---")
		objects = site[:at]
		endpoints = append(endpoints, strings.Replace(site[at:], "name: web,", fmt.Sprintf("name: web-%d,", i), 1))
	}
	for i, tc := range tests {
		objects += annotatedYAML(fmt.Sprint("/app", i), "upstream-hash-by: '"+tc.value+"'")
	}
	all := serveOnTCP(t, objects+strings.Join(endpoints, ""), unchanged)
	fewer := serveOnTCP(t, objects+strings.Join(endpoints[1:], ""), unchanged)
	for i, tc := range tests {
		used := map[string]bool{}
		for key := range 20 {
			endpoint := func(address, noise string) string {
				fill := strings.NewReplacer("KEY", fmt.Sprint(key+1), "NOISE", noise).Replace
				return getFrom(t, fill("127.0.0."+tc.source), address, fmt.Sprint("/app", i)+fill(tc.target), fill(tc.header)).body
			}
			first := endpoint(all, "1")
			used[first] = true
			if got := endpoint(all, "2"); got != first {
				t.Fatalf("%s: one key reached the endpoints %q and %q", tc.value, first, got)
			}
			if got := endpoint(fewer, "3"); first != "0" && got != first {
				t.Fatalf("%s: a key moved from %q to %q when another endpoint was removed", tc.value, first, got)
			}
		}
		if len(used) < 2 {
			t.Errorf("%s: all keys reached %v", tc.value, used)
		}
	}
}
