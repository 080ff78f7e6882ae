package library

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
)

func TestIngressLibrary_CORS(t *testing.T) {
	const enable = "enable-cors: 'true'"
	objects := startApp(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header()["Access-Control-Allow-Origin"] = r.URL.Query()["own"]
	}) +
		annotatedYAML("/any", enable) + annotatedYAML("/disabled", "cors-allow-origin: '*'") +
		annotatedYAML("/list", enable, "cors-allow-origin: 'https://A.example, https://*.b.example:8443, tauri://localhost, null, https://c.example/,'") +
		annotatedYAML("/custom", enable, "cors-allow-credentials: 'false'", "cors-allow-methods: 'GET, POST'", `cors-allow-headers: "X-A,\n X-B"`, "cors-expose-headers: '*, X-C'", "cors-max-age: '0'") +
		annotatedYAML("/hostile", enable, `cors-allow-methods: "GET\r\nSet-Cookie: a"`, "cors-allow-headers: 'a|b'", "cors-expose-headers: '%[env(HOME)]'", "cors-max-age: $pid") +
		annotatedYAML("/typo", enable, "cors-allow-origin: 'https://* .example, .*'") +
		annotatedYAML("/moved", enable, "permanent-redirect: 'https://new.example'") + annotatedYAML("/private", enable, "allowlist-source-range: 192.0.2.1")
	p := serveBothSchemes(t, objects, unchanged)
	const defaults = " true GET, PUT, POST, DELETE, PATCH, OPTIONS DNT,Keep-Alive,User-Agent,X-Requested-With,If-Modified-Since,Cache-Control,Content-Type,Range,Authorization 1728000"
	// want has the status, Vary and the CORS headers.
	type testCase struct{ method, path, origin, want string }
	tests := []testCase{
		{"GET", "/any", "", "200 *" + defaults},
		{"GET", "/any?own=x", "https://a.example", "200 *" + defaults},
		{"OPTIONS", "/any", "https://a.example", "204 *" + defaults},
		{"OPTIONS", "/disabled", "https://a.example", "200"},
		{"GET", "/custom", "https://a.example", "200 * GET, POST X-A, X-B *, X-C 0"},
		{"GET", "/hostile", "https://a.example", "200 *" + defaults},
		{"GET", "/typo", "https://a.example", "200 Origin"},
		{"GET", "/moved", "https://a.example", "301 *" + defaults},
		{"OPTIONS", "/moved", "https://a.example", "204 *" + defaults},
		{"OPTIONS", "/private", "https://a.example", "403"},
	}
	for _, origin := range []string{"https://a.example", "https://A.EXAMPLE", "https://x-1.b.example:8443", "tauri://localhost", "null"} {
		tests = append(tests, testCase{"POST", "/list", origin, "200 Origin " + origin + defaults}, testCase{"OPTIONS", "/list", origin, "204 Origin " + origin + defaults})
	}
	for _, origin := range []string{
		"", "*", "http://a.example", "https://a.example:1", "https://a.example.evil", "https://aXexample", "xhttps://a.example", "https://evil, https://a.example", "https://c.example",
		"https://b.example:8443", "https://xb.example:8443", "https://x.y.b.example:8443", "https://x.b.example", "https://*.b.example:8443", "https://evil/.b.example:8443",
	} {
		tests = append(tests, testCase{"OPTIONS", "/list", origin, "200 Origin"})
	}
	for _, tc := range tests {
		var headers []string
		if tc.origin != "" {
			headers = []string{"Origin: " + tc.origin}
		}
		response := p.roundTrip(t, tc.method, "http://shop.example"+tc.path, "", headers...)
		values := append([]string{fmt.Sprint(response.status)}, response.header["Vary"]...)
		for _, name := range strings.Fields("Allow-Origin Allow-Credentials Allow-Methods Allow-Headers Expose-Headers Max-Age") {
			values = append(values, response.header["Access-Control-"+name]...)
		}
		if got := strings.Join(values, " "); got != tc.want {
			t.Errorf("%s %s from %q: response = %q, want %q", tc.method, tc.path, tc.origin, got, tc.want)
		}
	}
}
