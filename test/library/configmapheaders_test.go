package library

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

func configMapYAML(name string, data map[string]string) string {
	encoded, _ := json.Marshal(data) // strings always encode
	return fmt.Sprintf("---\n{apiVersion: v1, kind: ConfigMap, metadata: {namespace: shop, name: %s}, data: %s}\n", name, encoded)
}

func TestIngressLibrary_HeadersFromConfigMapsMatchNginx(t *testing.T) {
	app := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header()["X-Frame-Options"] = []string{"first", "second"}
		w.Header().Set("X-Locked", "application")
		w.Header().Set("X-Request-Token", r.Header.Get("X-Token"))
		w.Header().Set("X-Login-Saw", r.Header.Get("X-Seen"))
		if r.URL.Query().Has("missing") {
			w.WriteHeader(http.StatusNotFound)
		}
	}))
	defer app.Close()
	loginPort := startLogin(t, fakeLogin)

	// For each key of custom-headers, ingress-nginx writes more_set_headers with an escaped dollar sign. Debian's nginx has
	// that directive only in another package, so the test uses the two that have the same effect.
	custom := map[string]string{"X-Frame-Options": "DENY", "X-Text": `a "b" \ %[src] | $host; #c`, "X_Under": "score", "Content-Type": "application/json"}
	var setHeaders string
	for _, name := range slices.Sorted(maps.Keys(custom)) {
		setHeaders += fmt.Sprintf("proxy_hide_header %s; add_header %[1]s %q always;", name, strings.ReplaceAll(custom[name], "$", "${dollar}"))
	}

	forLogin := map[string]string{"X-Token": `Bearer "a" %[src]|b`, "X-Where": "$scheme://$host$request_uri", "X-Dropped": ""}
	var setLoginHeaders string
	for name, value := range forLogin {
		setLoginHeaders += fmt.Sprintf("proxy_set_header %q %q;", name, value)
	}

	nginxPort := startNginx(t, fmt.Sprintf(`
		location /custom { set $dollar $arg_dollar; %[2]s proxy_pass %[1]s; }
		location /missing { return 503; }
		location /login {
			set $dollar $arg_dollar; %[2]s
			auth_request /_auth; auth_request_set $seen $upstream_http_x_seen; proxy_set_header X-Seen $seen; proxy_pass %[1]s;
		}
		location = /_auth { internal; proxy_set_header Host login; %[3]s proxy_pass http://127.0.0.1:%[4]d/check; }`,
		app.URL, setHeaders, setLoginHeaders, loginPort))

	site := servingYAML(portOf(t, app), "{addresses: [127.0.0.1]}") + loginYAML("shop", loginPort) +
		annotatedYAML("/custom", "custom-headers: shop/custom", `configuration-snippet: 'more_set_headers "X-Frame-Options: snippet";'`) +
		annotatedYAML("/missing", "custom-headers: shop/missing") + annotatedYAML("/locked", "custom-headers: locked") +
		annotatedYAML("/login", "custom-headers: custom", "auth-url: 'http://login/check'", "auth-proxy-set-headers: shop/login", "auth-response-headers: X-Seen") +
		configMapYAML("locked", map[string]string{"X-Locked": "tenant", "Access-Control-Allow-Origin": "https://tenant.example"})
	p := startAuthPod(t)
	p.edit = withSetting("defaults: {responseHeaders: {X-Locked: fleet}, annotations: {enable-cors: 'false'}, locked: [responseHeaders, enable-cors]}")
	out := p.render(site + configMapYAML("custom", custom) + configMapYAML("login", forLogin))
	p.Deploy(out.Output)

	for id, want := range map[string]views.RouteState{"shop/login": views.RouteServed, "shop/missing": views.RouteUnavailable} {
		view := settledView(t, out, id)
		if text, _ := json.Marshal(view); view.State != want || strings.Contains(string(text), "Bearer") {
			t.Errorf("%s: want the state %s and no header's value, got %s", id, want, text)
		}
	}

	proxies := nginxComparison{
		nginxPort: nginxPort, haproxy: fmt.Sprint("127.0.0.1:", p.port), ignoreBody: true,
		headers: []string{"X-Frame-Options", "X-Text", "X_Under", "X-Request-Token", "X-Login-Saw"},
	}
	// Outside its http block, nginx can get a dollar sign only from the request.
	const query, report = "?dollar=$", "Report: X-Token X-Where X-Dropped"
	for _, tc := range []struct {
		name, target string
		headers      []string
		status       int
	}{
		{name: "success", target: "/custom" + query, status: 200},
		{name: "error of the application", target: "/custom" + query + "&missing", status: 404},
		{name: "missing ConfigMap", target: "/missing", status: 503},
		{name: "accepted", target: "/login" + query, headers: []string{"Verdict: 200", report}, status: 200},
		{name: "forged headers", target: "/login" + query, headers: []string{"Verdict: 200", report, "X-Token: forged", "X-Dropped: forged"}, status: 200},
		{name: "denied", target: "/login" + query, headers: []string{"Verdict: 403"}, status: 403},
	} {
		t.Run(tc.name, func(t *testing.T) {
			if got := proxies.same(t, http.MethodGet, "shop.example", tc.target, tc.headers...); got.Status != tc.status {
				t.Errorf("status = %d, want %d", got.Status, tc.status)
			}
		})
	}

	accepted := []string{"Verdict: 200", report}
	p.expect(
		authCase{name: "content type", path: "/custom", status: 200, has: []string{"Content-Type: application/json"}},
		authCase{name: "login", path: "/login", send: accepted, status: 200, has: []string{forLogin["X-Token"] + " http://shop.example/login"}},
		authCase{name: "another Ingress", path: "/", status: 200, lacks: []string{"DENY"}},
		authCase{name: "locked default", path: "/locked", status: 200, has: []string{"X-Locked: fleet"}, lacks: []string{"tenant"}})

	edited := configMapYAML("custom", map[string]string{"X-New": "new"}) + configMapYAML("login", map[string]string{"X-Token": "rotated"})
	if p.deploy(site + edited) {
		t.Error("editing the ConfigMaps reloads HAProxy")
	}
	p.expect(
		authCase{name: "edited", path: "/custom", status: 200, has: []string{"X-New: new", "X-Frame-Options: snippet"}, lacks: []string{"X-Text"}},
		authCase{name: "rotated", path: "/login", send: accepted, status: 200, has: []string{"rotated"}, lacks: []string{"Bearer"}})
}
