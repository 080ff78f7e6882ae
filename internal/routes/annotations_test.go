package routes

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/parse"
	"github.com/holdfast-project/holdfast/internal/routes/rows"
)

const ingressNginx = "nginx.ingress.kubernetes.io/"

// annotationsOf parses "KEY=VALUE" pairs that are separated by " & ". A key without a dot gets the
// prefix of ingress-nginx.
func annotationsOf(text string) map[string]string {
	out := map[string]string{}
	for pair := range strings.SplitSeq(text, " & ") {
		if key, value, ok := strings.Cut(pair, "="); ok && strings.Contains(key, ".") {
			out[key] = value
		} else if ok {
			out[ingressNginx+key] = value
		}
	}
	return out
}

func TestDecide_ClassifiesAnnotations(t *testing.T) {
	const (
		open    = "x.example/ a_web_80"
		ignored = open + "; AnnotationIgnored a/a"
		differs = open + "; AnnotationNotApplied a/a"
		sticky  = open + ".affinity; AnnotationNotApplied a/a"
		closed  = "x.example/ closed_route; AnnotationUnsupported a/a"
		invalid = "x.example/ closed_route; AnnotationInvalid a/a"
	)
	tests := []struct{ ingress, service, want string }{
		{ingress: "cert-manager.io/cluster-issuer=x & meta.helm.sh/release-name=x & notnginx.org/x=y", want: open},
		{ingress: "whitelist-source-range=0.0.0.0/0,::/0", want: open},
		{ingress: "proxy-buffering=off & proxy-buffer-size=16k & service-upstream=false", want: ignored},
		{ingress: "affinity=cookie & session-cookie-domain=a; Secure", want: sticky},
		{ingress: "service-upstream=true", want: differs},
		{ingress: "proxy-buffer-size=128k", want: differs},
		{ingress: "server-alias=*.y.example", want: differs},
		{ingress: "haproxy.org/cors-enable=true", want: differs},
		{ingress: "zalando.org/skipper-filter=x", want: closed},
		{ingress: "zalando.org/owner=x", want: open},
		{ingress: "rewrite-target=/", want: open},
		{ingress: "ssl-passthrough=false", want: ignored},
		{ingress: "traefik.ingress.kubernetes.io/router.entrypoints=web, websecure", want: ignored},
		{ingress: "auth-url=x & " + parse.AnnotationWaiver + "=a, " + ingressNginx + "auth-url", want: differs},
		{ingress: "auth-url=x & " + parse.AnnotationWaiver + "=*", want: invalid},
		{ingress: "auth-type=basic", want: invalid},
		{ingress: "set-real-ip-from=x", want: ignored},
		{ingress: "whitelist-source-ranges=x", want: closed},
		{ingress: "NGINX.ingress.kubernetes.io/Auth-URL=x", want: closed},
		{ingress: "ingress.kubernetes.io/rewrite-target=/public", want: closed},
		{ingress: "proxy-buffers-number=4", want: ignored},
		{ingress: "server-snippet=server_tokens off; & configuration-snippet=proxy_cache auth_cache; proxy_cache_use_stale error timeout;", want: ignored},
		{ingress: "ssl-passthrough=true", want: differs},
		{ingress: "ssl-passtrough=true", want: ignored},
		{ingress: "ssl-passthrough=true & whitelist-source-range=x", want: "x.example/ closed_route; AnnotationInvalid a/a; AnnotationNotApplied a/a"},
		{ingress: "haproxy.org/ssl-passthrough=true", want: closed},
		{ingress: "nginx.com/jwt-key=x", want: closed},
		{ingress: "appprotect.f5.com/app-protect-enable=True", want: closed},
		{ingress: "haproxy.com/allow-list=10.0.0.0/8", want: closed},
		{ingress: "haproxy-ingress.github.io/oauth=oauth2_proxy", want: closed},
		{ingress: "haproxy-haptic.org/allowlist-source-range=10.0.0.0/8", want: closed},
		{ingress: "alb.ingress.kubernetes.io/scheme=internal", want: closed},
		{ingress: "traefik.ingress.kubernetes.io/router.entrypoints=web,internal", want: closed},
		{ingress: "traefik.ingress.kubernetes.io/router.entrypoints=websecure", want: closed},
		{ingress: "kubernetes.io/ingress.allow-http=false", want: closed},
		{service: "haproxy.org/allow-list=10.0.0.0/8", want: closed},
		{service: "whitelist-source-range=10.0.0.0/8", want: closed},
		{service: "traefik.frontend.auth.basic=x", want: closed},
		{service: "proxy-read-timeout=5", want: ignored},
		{service: "haproxy.org/auth-type=x & " + parse.AnnotationWaiver + "=" + "haproxy.org/auth-type", want: differs},
		{ingress: "whitelist-source-range=", want: invalid},
		{ingress: "whitelist-source-range=10.0.0.0/8,10.0.0.0/88", want: invalid},
		{ingress: "whitelist-source-range=10.0.0.0/8 & allowlist-source-range=0.0.0.0/0", want: invalid},
		{ingress: "denylist-source-range=fe80::1%x", want: invalid},
		{ingress: "denylist-source-range=" + strings.Repeat("::1,", 2000+1), want: invalid},
		{ingress: "backend-protocol=FCGI", want: invalid},
		{ingress: "ssl-redirect=maybe", want: invalid},
		{ingress: "proxy-read-timeout=-1", want: differs},
		{ingress: "affinity=cookie & session-cookie-name=a\n  server x 10.0.0.1", want: sticky},
		{ingress: "affinity=cookie & session-cookie-path=/${POD_IP}", want: sticky},
		{ingress: `rewrite-target=/\0`, want: invalid},
		{ingress: "rewrite-target=/a\nb c", want: invalid},
		{ingress: "rewrite-target=/$request_uri", want: invalid},
		{ingress: "rewrite-target=/a|b", want: invalid},
		{ingress: "rewrite-target=https://$1.example/", want: invalid},
		{ingress: "x-forwarded-prefix=/a\r\nX: y", want: invalid},
		{ingress: "upstream-vhost=a b", want: invalid},
		{ingress: "upstream-vhost=$cookie_x", want: invalid},
		{ingress: "use-regex=maybe", want: invalid},

		{ingress: "enable-cors=yes", want: differs},
		{ingress: "cors-allow-origin=https://a.example/", want: differs},
		{ingress: "cors-allow-origin=" + strings.Repeat("null,", 200+1), want: differs},
		{ingress: "cors-allow-headers=" + strings.Repeat("a", 1500+1), want: differs},
		{ingress: "cors-allow-credentials=no", want: differs},
		{ingress: "cors-max-age=1h", want: differs},
		{ingress: "proxy-body-size=1Gi", want: differs},
		{ingress: "proxy-body-size=-1", want: differs},
		{ingress: "proxy-body-size=99999999999g", want: differs},
	}
	for _, tc := range tests {
		t.Run(fmt.Sprintf("%.80s", tc.ingress+tc.service), func(t *testing.T) {
			in := inputOf(t, "1 a/a x.example/")
			in.Ingresses[0].Annotations = annotationsOf(tc.ingress)
			in.Services[0].Annotations = annotationsOf(tc.service)
			if diff := cmp.Diff(tc.want, summary(decide(t, in, parse.Options{}))); diff != "" {
				t.Errorf("result (-want +got):\n%s", diff)
			}
		})
	}
}

func closedRoutes(r *Result) (out []string) {
	for item := range strings.SplitSeq(summary(r), "; ") {
		if match, ok := strings.CutSuffix(item, " "+rows.ClosedBackend); ok {
			out = append(out, match)
		}
	}
	return out
}

func TestDecide_BoundsSourceListsPerNamespace(t *testing.T) {
	var networks []string
	for i := range 2000 {
		networks = append(networks, fmt.Sprintf("2001:db8::%x", i))
	}
	in := inputOf(t, strings.Repeat("1 a/a x.example/; ", 50000/2000)+"2 a/b x.example/b; 3 b/a y.example/")
	for _, i := range in.Ingresses {
		i.Annotations = annotationsOf("allowlist-source-range=" + strings.Join(networks, ","))
	}
	if diff := cmp.Diff([]string{"x.example/b/"}, closedRoutes(decide(t, in, parse.Options{}))); diff != "" {
		t.Errorf("closed routes (-want +got):\n%s", diff)
	}
}

func TestDecide_ClosesProtectedExpressionsBeyondTheLimit(t *testing.T) {
	paths := "1 a/a"
	for i := range 8 {
		paths += fmt.Sprintf(" ~x.example/%d/.*/.*/x", i)
	}
	in := inputOf(t, paths+"; 2 b/b ~y.example/.*/.*/x")
	for _, i := range in.Ingresses {
		i.Annotations = annotationsOf("use-regex=true & allowlist-source-range=10.0.0.0/8")
	}
	r := decide(t, in, parse.Options{})
	served := slices.DeleteFunc(slices.Collect(r.Fleet.Routes), func(r *model.Route) bool { return r.Path.Kind != model.Expression })
	if closed := closedRoutes(r); len(closed) == 0 || len(closed)+len(served) != 9 || strings.Contains(summary(r), "b/b") {
		t.Errorf("%d expressions are served: %s", len(served), summary(r))
	}
}

func TestSnippets_AnythingElseClosesRoute(t *testing.T) {
	for _, snippet := range []string{
		"deny hunter2;", "return 201 hunter2;", "return 301;", "return 301 '';", "rewrite ^/a /b;", "rewrite ^/a /b last;", "rewrite ^/a b redirect;", "rewrite a)(b /b break;",
		"location /a { proxy_pass http://hunter2; }", "location /a { rewrite ^ /b break; }", "location @a { deny all; }", "allow 10.0.0.1; deny 10.0.0.0/8;",
		"return 200 $hunter2;", "return 200 'a\x00';", "return 200 " + strings.Repeat("a", 1024+1) + ";", "location /.well-known/acme-challenge/a { return 200 a; }",
		"location /a { default_type text/html; return 200 a; }", "location /a { add_header Content-Type text/html; return 200 a; }", "add_header Content-Type text/html; return 200 a;",
		"proxy_cache_purge a;", "server_tokens off\ndeny all;", "proxy_cache_bypass $a\ndeny all;", "server_tokens off; internal;", "location /a { proxy_cache a; }",
		"if ($a) { add_header A b; }", "add_header A;", "add_header A b never;", "more_set_headers;",
		`add_header A "b\r\nC: d";`, "add_header A \"b\nC: d\";", "add_header A \"b\x00\";", `add_header "A: b" c;`, "add_header :status 200;",
		`more_set_headers -s 404 "A: b";`, `more_clear_headers "X-*";`, "add_header Content-Length 0;", "proxy_hide_header transfer_encoding;",
		"proxy_set_header Host y.example;", "proxy_set_header Upgrade h2c;", "proxy_set_header Connection X-Real-IP;", `proxy_set_header CDN-Loop "";`,
		"proxy_set_header X-Forwarded-For 10.0.0.1;", "more_set_input_headers 'X-Holdfast-Handover: 1';", "add_header A $hunter2;", "add_header A x$host;", "add_header A $$host;",
		strings.Repeat("add_header A b;", 32+1), "add_header A " + strings.Repeat("b", 5000) + ";",
	} {
		in := inputOf(t, "1 a/a x.example/")
		in.Ingresses[0].Annotations = map[string]string{ingressNginx + "configuration-snippet": snippet}
		if r := decide(t, in, parse.Options{}); len(closedRoutes(r)) != 1 || strings.Contains(fmt.Sprint(r.Problems), "hunter2") {
			t.Errorf("%.60q: result = %s with %v, want a closed route and no quotation", snippet, summary(r), r.Problems)
		}
	}
}

// settingFor returns a setting of an Ingress with one annotation, or "" if there is none.
func settingFor(t *testing.T, name, key, value string) string {
	in := inputOf(t, "1 a/a x.example/")
	in.Ingresses[0].Annotations = map[string]string{ingressNginx + key: value}
	text, _ := decide(t, in, parse.Options{}).Map("settings")
	_, setting, _ := strings.Cut(text, "|"+name+" ")
	return setting
}

func TestDecide_SendTimeoutLiftsNoLockedReadTimeout(t *testing.T) {
	in := inputOf(t, "1 a/a x.example/")
	in.Ingresses[0].Annotations = annotationsOf("proxy-send-timeout=3600")
	r := decide(t, in, optionsOf(t, "defaults: {annotations: {proxy-read-timeout: '30'}, locked: [proxy-read-timeout]}"))
	if settings, _ := r.Map("settings"); strings.Contains(settings, "a/a|timeout") || !strings.Contains(fmt.Sprint(r.Problems), "proxy-send-timeout") {
		t.Errorf("settings = %q with problems %v, want only the default timeout and a warning", settings, r.Problems)
	}
}

func TestDecide_RelatedAnnotationLiftsNoLock(t *testing.T) {
	for own, defaults := range map[string]string{
		"proxy-read-timeout=3600":     "{annotations: {proxy-send-timeout: 90}, locked: [proxy-send-timeout]}",
		"session-cookie-max-age=3600": "{annotations: {affinity: cookie, session-cookie-expires: 60}, locked: [session-cookie-expires]}",
		"affinity=cookie":             "{annotations: {upstream-hash-by: $uri}, locked: [upstream-hash-by]}",
	} {
		options := optionsOf(t, "defaults: "+defaults)
		want, _ := decide(t, inputOf(t, "1 a/a x.example/"), options).Map("settings")
		in := inputOf(t, "1 a/a x.example/")
		in.Ingresses[0].Annotations = annotationsOf(own)
		r := decide(t, in, options)
		name, _, _ := strings.Cut(own, "=")
		if got, _ := r.Map("settings"); got != want || !strings.Contains(fmt.Sprint(r.Problems), name) {
			t.Errorf("%s: settings = %q with problems %v, want %q and a warning", own, got, r.Problems, want)
		}
	}
}

func TestParseLocation_SplitsAtVariables(t *testing.T) {
	// An empty result stands for an error.
	for value, want := range map[string]string{
		"https://a.example/b|c":                "https://a.example/b%7Cc",
		"https://a.example$request_uri":        "https://a.example||||+",
		"$scheme://${best_http_host}/x":        "|+://||+/x",
		"https://$1.example/":                  "",
		"https://a.example/$":                  "",
		"https://$hostname":                    "",
		"https://$host/$host":                  "",
		"https://a.example$uri?from=$host":     "",
		"https://a.example/a b":                "",
		"javascript:alert(1)":                  "",
		"/relative":                            "",
		"https://" + strings.Repeat("a", 2000): "",
	} {
		if got := strings.TrimPrefix(settingFor(t, "redirect", "permanent-redirect", value), "301|"); got != want {
			t.Errorf("the location for %.50q is %q, want %q", value, got, want)
		}
	}
}

func TestRateLimits_BucketFitsHAProxysCounter(t *testing.T) {
	for value, want := range map[string]string{
		"0": "", "10": "60000:10:3000000", "9223372036854775807": "60000:1000000000:4294860000",
		"-1": "", "1.5": "", "10r/s": "", "1,2": "", "1\n2": "", "": "",
	} {
		got := strings.TrimSuffix(strings.TrimPrefix(settingFor(t, "limits", "limit-rpm", value), "0:0:0:"), ":1000000000")
		if got != want {
			t.Errorf("bucket for %q = %q, want %q", value, got, want)
		}
	}
}

func FuzzSnippets(f *testing.F) {
	f.Add(`more_set_headers "A: b" 'C: $host'; # c` + "\nproxy_set_header D ${namespace};")
	f.Fuzz(func(t *testing.T, text string) {
		if row := settingFor(t, "headers", "configuration-snippet", text); row != "" && (strings.Count(row, "|") != 8 || strings.ContainsAny(row, "; \r\n")) {
			t.Errorf("row = %q, want nine fields without separators", row)
		}
	})
}
