package library

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/holdfast-project/holdfast/internal/haproxy/inherit"
	"github.com/holdfast-project/holdfast/internal/inspect/contents"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/runtimeops"
	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/effort"
)

// annotationEdits are the states of one Ingress. Each has the arguments of annotatedYAML. Add a row for each feature.
var annotationEdits = [][]string{
	{"affinity: cookie"},
	{"affinity: cookie", "session-cookie-name: route", "session-cookie-max-age: '60'", "backend-protocol: GRPCS"},
	{"allowlist-source-range: 192.0.2.0/24"},
	{"allowlist-source-range: invalid"},
	{"auth-url: 'http://web/check'", "auth-signin: /login", "auth-response-headers: X-User"},
	{"app-root: /app", "from-to-www-redirect: 'true'"},
	{"server-alias: alias.example"},
	{"backend-protocol: GRPC"},
	{"backend-protocol: HTTP"},
	{"backend-protocol: HTTPS"},
	{"backend-protocol: HTTPS", "proxy-ssl-name: pod.example", "proxy-ssl-server-name: 'on'"},
	{"server-snippet: 'location /x { return 404; }'", "configuration-snippet: 'deny 192.0.2.1; rewrite ^/y/(.*) /$1 break; rewrite ^/z / permanent;'"},
	{"configuration-snippet: 'add_header A b; proxy_set_header C $host;'"},
	{"configuration-snippet: 'expires max; client_max_body_size 8m; grpc_read_timeout 2h;'"},
	{"server-snippet: 'location /x { return 200 text; }'"},
	{"server-snippet: 'location /x { return 503 text; }'"},
	{"configuration-snippet: 'if ($request_method = DELETE) { return 405; }'"},
	{"denylist-source-range: '192.0.2.1, 2001:db8::/32'"},
	{"enable-cors: 'true'", "cors-allow-origin: 'https://*.example'", "proxy-body-size: 8m"},
	{"connection-proxy-header: close", "proxy-request-buffering: 'on'"},
	{"force-ssl-redirect: 'true'"},
	{"enable-access-log: 'false'", "proxy-cookie-path: / /app/", "proxy-redirect-from: 'http://'", "proxy-redirect-to: 'https://'"},
	{"permanent-redirect: 'https://new.example$request_uri'"},
	{"limit-rps: '5'", "limit-connections: '2'", "limit-allowlist: 192.0.2.0/24"},
	{"upstream-hash-by: $cookie_id", "backend-protocol: HTTPS"},
	{"proxy-read-timeout: '5'"},
	{"proxy-read-timeout: '7200'", "backend-protocol: HTTPS"},
	{"rewrite-target: /x", "x-forwarded-prefix: /app", "upstream-vhost: inner.example"},
	{"ssl-redirect: 'false'"},
	{"use-regex: 'true'"},
}

func TestIngressLibrary_AnnotationEditsNeedNoReload(t *testing.T) {
	site := servingYAML(8000, "{addresses: [192.0.2.1]}")
	plans := map[string]*plan.Plan{
		"no Ingress":  renderObjects(t, site).Plan,
		"appProtocol": renderObjects(t, strings.Replace(site, "ports: [{port: 80}]", "ports: [{port: 80, appProtocol: https}]", 1)).Plan,
	}
	for _, annotations := range effort.Sample(annotationEdits) {
		plans[strings.Join(annotations, ", ")] = renderObjects(t, site+annotatedYAML("/app", annotations...)).Plan
	}
	for from, before := range plans {
		for to, after := range plans {
			if _, ok := runtimeops.Diff(before, after); !ok {
				t.Errorf("the edit from %q to %q needs a reload", from, to)
				break
			}
		}
	}
}

func TestIngressLibrary_EditsOfSettingsAreChangedRoutes(t *testing.T) {
	effort.SkipIfShort(t)
	render := func(annotations ...string) *render.RenderedOutput {
		return renderObjects(t, servingYAML(8000, "{addresses: [192.0.2.1]}")+annotatedYAML("/app", annotations...))
	}
	for _, tc := range []struct {
		key, from, to string
		checked       bool
	}{
		{"proxy-read-timeout", "'5'", "'6'", false},
		{"allowlist-source-range", "192.0.2.1", "192.0.2.2", false},
		{"upstream-vhost", "a.example", "shop_web_80", false}, // the name of a backend
		{"proxy-cookie-path", "/ /a/", "/ /b/", false},
		{"rewrite-target", "/a", "/b", true},
	} {
		before := render(tc.key + ": " + tc.from)
		after := render(tc.key + ": " + tc.to)
		table := contents.Of(after.Output, nil)
		changes := contents.Diff(contents.Of(before.Output, nil), table).Routes
		if len(changes.Changed) != 1 || len(changes.Added)+len(changes.Removed) != 0 || table.Counts().Routes != contents.Of(before.Output, nil).Counts().Routes {
			t.Errorf("%s: changes = %+v, want one changed route", tc.key, changes)
		}
		if inherit.Validation(before.Plan, before.Configuration, after.Plan, after.Configuration) == tc.checked {
			t.Errorf("%s: needs a check = %t, want %t", tc.key, !tc.checked, tc.checked)
		}
	}
}

func TestIngressLibrary_MissingRowsDeny(t *testing.T) {
	effort.SkipIfShort(t)
	objects := startApp(t, respondOK) + annotatedYAML("/allow", "allowlist-source-range: 127.0.0.1") + annotatedYAML("/deny", "denylist-source-range: 192.0.2.1")
	address := serveOnTCP(t, objects, func(template *v1alpha1.HAProxyTemplateConfig) {
		template.Spec.Maps["sources.map"] = v1alpha1.Template{Template: "\n"}
	})
	for path, want := range map[string]int{"/": 200, "/allow": 403, "/deny": 403} {
		if got := getFrom(t, "127.0.0.1", address, path).status; got != want {
			t.Errorf("%s: status = %d, want %d", path, got, want)
		}
	}
}

func TestIngressLibrary_EditsTakeEffectInPlace(t *testing.T) {
	effort.SkipIfShort(t)
	p := startProtocolPod(t)
	site := startApp(t, func(w http.ResponseWriter, r *http.Request) { _, _ = io.WriteString(w, r.RequestURI) })
	const strip = "rewrite-target: /$2"
	// Older versions of HAProxy reload for new backends, so keep one of each profile.
	site += annotatedYAML("/timeout", "proxy-read-timeout: '5'") + annotatedYAML("/sticky", "affinity: cookie")
	p.objects = site
	p.deploy()
	for _, tc := range []struct {
		annotations []string
		want        string
	}{
		{[]string{strip}, "200 /x"},
		{[]string{"rewrite-target: /v2/$2"}, "200 /v2/x"},
		{[]string{strip, onlyOthers}, "403"},
		{[]string{strip, "allowlist-source-range: 127.0.0.0/8"}, "200 /x"},
		{[]string{strip, "affinity: cookie", "session-cookie-name: a.b"}, "200 /x a.b="},
		{[]string{"use-regex: 'false'"}, "200 /app/x"},
	} {
		p.objects = site + strings.Replace(annotatedYAML("/app", tc.annotations...), "path: /app", "path: '/app(/|$)(.*)'", 1)
		if p.deploy() {
			t.Errorf("%s: HAProxy was reloaded", tc.annotations)
		}
		r := getFrom(t, "127.0.0.1", fmt.Sprint("127.0.0.1:", p.httpPort), "/app/x")
		if got := fmt.Sprint(r.status, " ", r.body, " ", r.header.Get("Set-Cookie")); !strings.HasPrefix(got, tc.want) {
			t.Errorf("%s: got %q, want %q", tc.annotations, got, tc.want)
		}
	}
}
