package library

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
)

func TestIngressLibrary_HeaderSnippets(t *testing.T) {
	long := func(n int) string { return strings.Repeat("x", n) }
	tests := []struct {
		name, snippet, server, query string
		send                         []string
		// want has the values of each response header, joined with "|". Got-A is the request header A.
		want map[string]string
	}{
		{name: "set", snippet: `more_set_headers "App: first" "B: a; 'b' %[src] <x:id>"; more_set_headers "app: new";`, want: map[string]string{"App": "new", "B": "a; 'b' %[src] <x:id>"}},
		{name: "add", snippet: `add_header App more; add_header Empty "";`, want: map[string]string{"App": "own|more", "Empty": ""}},
		{name: "error", snippet: "add_header A a; add_header B b always; add_header C $host;", query: "?fail", want: map[string]string{"A": "", "B": "b", "C": ""}},
		{name: "clear", snippet: "more_clear_headers App;", want: map[string]string{"App": ""}},
		{name: "hide", snippet: "add_header App new; proxy_hide_header App;", want: map[string]string{"App": "new"}},
		{
			name: "lengths", snippet: fmt.Sprintf("add_header A %s; add_header B %s; add_header C %s;", long(239), long(240), long(2288)),
			want: map[string]string{"A": long(239), "B": long(240), "C": long(2288)},
		},
		{
			name: "request", snippet: `proxy_set_header A $service_name.${namespace}:$service_port; proxy_set_header X-User ""; more_set_input_headers "B: $request_method";`,
			send: []string{"A: 1", "a: 2", "X-User: root", "X_User: root"}, want: map[string]string{"Got-A": "web.shop:80", "Got-X-User": "", "Got-X_user": "", "Got-B": "GET", "A": ""},
		},
		{
			name: "defaults", snippet: `proxy_set_header Upgrade $http_upgrade; proxy_set_header Connection "upgrade"; proxy_set_header Host $host; add_header A a;`,
			want: map[string]string{"A": "a", "Got-Connection": ""},
		},
		{
			name: "variables", snippet: `more_set_headers "Ten-Bytes0: $host" "B: $scheme" "C: $http_origin"; add_header D $http_host;`,
			want: map[string]string{"Ten-Bytes0": "shop.example", "B": "http", "C": "", "D": "shop.example"},
		},
		{
			name: "hostile", snippet: `more_set_headers "A: $http_origin" "B: $host";`, send: []string{`Origin: %0d%0a?+;host=%01x<\1>é`},
			want: map[string]string{"A": `%0d%0a?+;host=%01x<\1>é`, "B": "shop.example"},
		},
		{name: "client", snippet: "add_header A $remote_addr;", send: []string{"X-Real-IP: 10.0.0.1"}, want: map[string]string{"A": "127.0.0.1"}},
		{name: "cut", snippet: "add_header A $http_origin;", send: []string{"Origin: " + long(300)}, want: map[string]string{"A": long(239)}},
		{name: "server", server: "add_header A a; proxy_hide_header App; proxy_set_header B b;", want: map[string]string{"A": "a", "App": "", "Got-B": ""}},
		{name: "inheritance", server: "add_header A a; more_set_headers 'B: b';", snippet: "add_header C c;", want: map[string]string{"A": "", "B": "b", "C": "c"}},
	}
	objects := startApp(t, func(w http.ResponseWriter, r *http.Request) {
		for name, values := range r.Header {
			w.Header()["Got-"+name] = values
		}
		w.Header().Set("App", "own")
		if r.URL.RawQuery == "fail" {
			w.WriteHeader(http.StatusNotFound)
		}
	})
	for _, tc := range tests {
		objects += annotatedYAML("/"+tc.name, fmt.Sprintf("configuration-snippet: %q", tc.snippet), fmt.Sprintf("server-snippet: %q", tc.server))
	}
	objects += annotatedYAML("/id", `configuration-snippet: 'more_set_headers "Request-Id: $req_id";'`) +
		annotatedYAML("/denied", "allowlist-source-range: 192.0.2.1", "configuration-snippet: 'add_header A a always;'")
	address := serveOnTCP(t, objects+annotatedYAML("/other", "proxy-read-timeout: '50'"), unchanged)
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			got := getFrom(t, "127.0.0.1", address, "/"+tc.name+tc.query, tc.send...)
			if got.header.Get("Got-Cdn-Loop") == "" || got.status == http.StatusForbidden {
				t.Fatalf("status = %d, want the application's response", got.status)
			}
			for name, want := range tc.want {
				if values := got.header.Values(name); strings.Join(values, "|") != want || want == "" && len(values) > 0 {
					t.Errorf("%s = %q, want %q", name, values, want)
				}
			}
		})
	}
	if got := getFrom(t, "127.0.0.1", address, "/id").header; got.Get("Request-Id") == "" || got.Get("Request-Id") != got.Get("Got-X-Request-Id") {
		t.Errorf("the client and the application got different request IDs: %v", got)
	}
	if got := getFrom(t, "127.0.0.1", address, "/denied"); got.status != http.StatusForbidden || got.header.Get("A") != "a" {
		t.Errorf("a denied client got %v, want 403 with the header", got)
	}
	if got := getFrom(t, "127.0.0.1", address, "/other"); got.header.Get("App") != "own" || got.header.Get("A") != "" {
		t.Errorf("another Ingress of the Service got the headers %v", got.header)
	}
}
